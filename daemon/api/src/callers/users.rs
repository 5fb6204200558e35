//! `/v1/users`: lists the users of this node, and changes their limits.

use std::collections::BTreeSet;

use agent::Managers;
use daemon_http::{
    body::{Json, Path, parsed},
    problem::Problem,
};
use federation::commands::OperatorCommand;
use kernel::{Resource, Resources};
use rear_proto::{operator::Quota, user::UserName};

use crate::{
    State,
    answer::{Answer, operate},
    schema::{Amounts, AmountsBody, User},
};

pub(crate) async fn list(state: State) -> Answer<Vec<User>> {
    rows(&state, None).await.map(axum::Json)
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
    let intents: Vec<_> =
        intents.views().filter(|intent| !intent.phase.has_ended()).map(|intent| intent.user).collect();
    let read = move |managers: &Managers, _| {
        let intents: Vec<_> =
            intents.iter().filter_map(|user| managers.federation.rosters().node_user().or(*user)).collect();
        let limits = managers.federation.rosters().effective_limits();
        let mut members = managers.federation.rosters().member_users();
        members.retain(|node, _| !managers.federation.own_domain().is_revoked(node));
        let names: BTreeSet<_> =
            limits.keys().chain(members.values()).chain(&tokens).chain(&intents).copied().chain(extra).collect();
        let row = |name| User {
            name,
            tokens: tokens.iter().filter(|token| **token == name).count(),
            intents: intents.iter().filter(|intent| **intent == name).count(),
            used: Amounts(managers.orchestrator.held_by(name).saturating_add(&managers.contract.sold_to(name))),
            limit: limits.get(&name).map(limited_amounts).unwrap_or_default(),
        };
        names.into_iter().map(row).collect::<Vec<_>>()
    };
    Ok(state.0.agent.read(read).await?)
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
