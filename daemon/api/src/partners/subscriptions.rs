//! Subscriptions that poll partners without their knowledge: the handlers, and their JSON.

use std::collections::BTreeSet;

use agent::{Command, CommandResponse, Managers};
use daemon_http::{
    body::{Json, Path, parsed},
    problem::Problem,
};
use daemon_views::page::{Page, small};
use discovery::{
    messages::PullCommand,
    pulls::{self, Detail, Interval, Pull, PullId, PullState},
};
use kernel::{FlavourId, Span, Time};
use rear_proto::Selector;

use crate::{
    State,
    answer::{Answer, unexpected},
    schema::{self, SubscribeBody, Subscription},
    tables::resolve,
};

pub(crate) async fn list(state: State) -> Result<Page<Vec<Subscription>>, Problem> {
    Ok(state.0.reader.table("subscriptions", |managers, now| small(table(managers, now))).await?)
}

pub(crate) async fn create(state: State, Json(body): Json<SubscribeBody>) -> Answer<schema::SubscriptionChanged> {
    let partner = resolve::partner_with_nodes(&state, &body.partner).await?.key;
    let interval = match body.interval.as_deref() {
        None | Some("manual") => Interval::Manual,
        Some("once") => Interval::Once,
        Some(span) => Interval::Every(parsed::<Span>(span)?),
    };
    let detail = match body.detail.as_deref() {
        None | Some("offers") => Detail::Offers,
        Some("names") => Detail::Names,
        Some(other) => return Err(Problem::malformed(format!("invalid detail '{other}': use 'names' or 'offers'"))),
    };
    let pull = Pull {
        partner,
        selector: parsed::<Selector>(&body.selector)?,
        interval,
        detail,
        flavour: match &body.flavour {
            Some(flavour) => Some(resolve::flavour(&state, flavour).await?),
            None => None,
        },
    };
    follow(&state, PullCommand::Put(pull)).await
}

pub(crate) async fn remove(state: State, Path(id): Path<u64>) -> Answer<schema::SubscriptionChanged> {
    follow(&state, PullCommand::Remove(PullId(id))).await
}

/// Runs a subscription now, and returns the result.
pub(crate) async fn run(state: State, Path(id): Path<u64>) -> Answer<Subscription> {
    drop(follow(&state, PullCommand::Run(PullId(id))).await?);
    let query = move |managers: &Managers, now: Time| {
        managers.discovery.pulls().get(PullId(id)).map(|pull| subscription(managers, now, PullId(id), pull))
    };
    let shown = state.0.agent.read(query).await?;
    shown.map(axum::Json).ok_or_else(|| Problem::not_found(format!("there is no subscription {id}")))
}

async fn follow(state: &State, what: PullCommand) -> Answer<schema::SubscriptionChanged> {
    match state.0.agent.command(Command::Follow(what)).await? {
        CommandResponse::Followed(id) => Ok(axum::Json(schema::SubscriptionChanged { id: id.0 })),
        other => Err(unexpected(&other)),
    }
}

/// Returns the rows of the table of subscriptions.
fn table(managers: &Managers, now: Time) -> Vec<Subscription> {
    managers.discovery.pulls().iter().map(|(id, pull)| subscription(managers, now, *id, pull)).collect()
}

fn subscription(managers: &Managers, now: Time, id: PullId, pull: &PullState) -> Subscription {
    let partner = managers.federation.partners(now).find(|partner| partner.domain.key == pull.pull.partner);
    let (last, failure) = match &pull.last {
        None => (None, None),
        Some(Ok(last)) => (Some(changes(last)), None),
        Some(Err(failure)) => (None, Some(failure.0.clone())),
    };
    Subscription {
        id: id.0,
        partner: partner.map_or_else(|| pull.pull.partner.to_string(), |partner| partner.name),
        selector: pull.pull.selector.to_string(),
        flavour: pull.pull.flavour,
        interval: match pull.pull.interval {
            Interval::Manual => "manual".to_owned(),
            Interval::Once => "once".to_owned(),
            Interval::Every(span) => span.to_string(),
        },
        detail: match pull.pull.detail {
            Detail::Names => "names".into(),
            Detail::Offers => "offers".into(),
        },
        ran_s_ago: pull.processed.map(|at| now.since(at).as_secs()),
        ran_at: pull.processed,
        offers: pull.seen.len(),
        last,
        failure,
    }
}

fn changes(changes: &pulls::Changes) -> schema::Changes {
    let ids = |ids: &BTreeSet<FlavourId>| ids.iter().copied().collect();
    schema::Changes { new: ids(&changes.new), changed: ids(&changes.changed), vanished: ids(&changes.vanished) }
}
