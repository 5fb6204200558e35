//! `/v1/users`: lists the users of this node, and changes their limits.

use std::collections::{BTreeMap, BTreeSet};

use agent::Managers;
use axum::Extension;
use daemon_http::{
    body::{Json, Path, UrlQuery, parsed},
    problem::Problem,
};
use federation::commands::OperatorCommand;
use kernel::{Quantity, Resource, Resources};
use orchestrator::Phase;
use rear_proto::{operator::Quota, user::UserName};

use super::caller::Caller;
use crate::{
    State,
    answer::{Answer, operate},
    lab::figures,
    schema::{Amounts, AmountsBody, HereQuery, User, routes::CALLS},
};

pub(crate) async fn list(
    state: State,
    Extension(caller): Extension<Caller>,
    UrlQuery(query): UrlQuery<HereQuery>,
) -> Answer<Vec<User>> {
    let at_lab: Vec<User> = figures::list_unless_refused(&state, CALLS.users.path, query.here).await?;
    let mut users = rows(&state, None).await?;
    if let Some(member) = caller.member {
        // The member adds its own workloads, and these include what it holds here.
        let held = state.0.agent.read(move |managers, _| daemon_views::queue::held_by_member(managers, member)).await?;
        for user in users.iter_mut().filter(|user| Some(user.name) == caller.user) {
            user.used = Amounts(user.used.0.saturating_sub(&held));
        }
    }
    if !at_lab.is_empty() {
        users = state.0.agent.read(move |managers, _| with_lab(managers, users, at_lab)).await?;
    }
    Ok(axum::Json(users))
}

pub(crate) async fn limit(state: State, Path(name): Path<String>, Json(change): Json<AmountsBody>) -> Answer<User> {
    let name: UserName = parsed(&name)?;
    if change.pods.is_some() {
        return Err(Problem::malformed(
            "the number of pods can't be limited for a user: set cpu, memory, gpu or storage",
        ));
    }
    // Of two changes at the same time, the second one must see the first.
    let _turn = state.0.applying.lock().await;
    let before = state.0.agent.read(move |managers, _| limit_of(managers, name)).await?;
    operate(&state, OperatorCommand::LimitUser(name, change.over(before))).await?;
    let changed = rows(&state, Some(name)).await?.into_iter().find(|user| user.name == name);
    changed.map(axum::Json).ok_or_else(|| Problem::not_found(format!("there is no user '{name}'")))
}

/// Returns all known users, and `extra`.
async fn rows(state: &State, extra: Option<UserName>) -> Result<Vec<User>, Problem> {
    let tokens = state.0.tokens.users();
    let intents = state.0.reader.intents().await?;
    let stored = intents.views().filter(|intent| intent.phase != Phase::Deleted);
    let stored: Vec<_> = stored.map(|intent| (intent.user, intent.phase)).collect();
    let read = move |managers: &Managers, _| {
        // The number of active intents of each user who has any intent.
        let mut active = BTreeMap::<UserName, usize>::new();
        for (user, phase) in stored {
            if let Some(user) = managers.federation.rosters().node_user().or(user) {
                *active.entry(user).or_default() += usize::from(!phase.has_ended());
            }
        }
        let limits = managers.federation.rosters().effective_limits();
        let mut members = managers.federation.rosters().member_users();
        members.retain(|node, _| !managers.federation.own_domain().is_revoked(node));
        let names: BTreeSet<_> =
            limits.keys().chain(members.values()).chain(&tokens).chain(active.keys()).copied().chain(extra).collect();
        let row = |name: UserName| {
            let kept = managers.orchestrator.stored_by(name);
            User {
                name,
                tokens: tokens.iter().filter(|token| **token == name).count(),
                intents: active.get(&name).copied().unwrap_or_default(),
                used: Amounts(managers.orchestrator.held_by(name).saturating_add(&managers.contract.sold_to(name))),
                limit: limits.get(&name).map(limited_amounts).unwrap_or_default(),
                jobs: kept.jobs,
                results: Quantity::bytes(kept.results),
            }
        };
        names.into_iter().map(row).collect::<Vec<_>>()
    };
    Ok(state.0.agent.read(read).await?)
}

/// Returns the users of the lab's node, with this member's own workloads added to those of its user.
fn with_lab(managers: &Managers, here: Vec<User>, at_lab: Vec<User>) -> Vec<User> {
    let node_user = managers.federation.rosters().node_user();
    let mut users: BTreeMap<_, _> = at_lab.into_iter().map(|user| (user.name, user)).collect();
    for own in here {
        match users.get_mut(&own.name) {
            Some(user) if Some(own.name) == node_user => {
                user.intents += own.intents;
                // `own.used` also has the lab's workloads on this machine, which the lab's node has counted.
                user.used = Amounts(user.used.0.saturating_add(&managers.orchestrator.held_by(own.name)));
                user.limit = own.limit;
                user.jobs += own.jobs;
                user.results = user.results.saturating_add(own.results);
            }
            Some(_) => {}
            None => {
                users.insert(own.name, own);
            }
        }
    }
    users.into_values().collect()
}

fn limit_of(managers: &Managers, user: UserName) -> Resources {
    managers.federation.rosters().user_limits().get(&user).copied().unwrap_or(Quota::whole().limit)
}

fn limited_amounts(limit: &Resources) -> AmountsBody {
    let mut amounts = AmountsBody::default();
    for resource in Resource::ALL {
        *amounts.of_mut(resource) = Some(limit.of(resource)).filter(|amount| *amount != Quota::UNLIMITED);
    }
    amounts
}
