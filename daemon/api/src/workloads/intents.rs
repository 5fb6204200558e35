//! The calls that list, show, delete and restore intents.

use std::time::Duration;

use agent::{Command, Managers};
use daemon_http::{
    body::{Path, UrlQuery},
    problem::Problem,
};
use daemon_views::{consequences, page::Page};
use orchestrator::intent::split_name;
use rear_proto::{Code, Refusal};
use schemars::JsonSchema;
use serde::Deserialize;

use crate::{
    State,
    answer::{Answer, MAX_WAIT},
    lab,
    library::folders,
    schema::{self, DeleteQuery, Submitted},
    tables::resolve,
};

#[derive(Deserialize, JsonSchema)]
pub(crate) struct IntentsQuery {
    /// Only the caller's intents with this name, or those of a user if it has the form `NAME@USER`.
    name: Option<String>,
}

pub(crate) async fn list(
    state: State,
    UrlQuery(query): UrlQuery<IntentsQuery>,
) -> Result<Page<Vec<schema::Intent>>, Problem> {
    let mut at_lab = lab::intents::current(&state).await;
    at_lab.retain(|intent| query.name.as_ref().is_none_or(|name| intent.name == split_name(name).0));
    let intents = state.0.reader.intents().await?;
    let name = match &query.name {
        Some(name) => Some(state.full_name(resolve::without_node_user(&state, name).await?)),
        None => None,
    };
    if name.is_none() && state.user().is_none() {
        return Ok(with_lab(intents.page(), &at_lab));
    }
    let own =
        intents.list(|view| state.has_access(view.user) && name.as_ref().is_none_or(|name| view.full_name() == *name));
    Ok(with_lab(own, &at_lab))
}

/// Adds the intents that the lab's node manages to a list of this node's own, in the order of their submission.
pub(crate) fn with_lab(own: Page<Vec<schema::Intent>>, at_lab: &[schema::Intent]) -> Page<Vec<schema::Intent>> {
    if at_lab.is_empty() {
        return own;
    }
    let mut all: Vec<schema::Intent> = serde_json::from_value(own.to_value()).unwrap_or_default();
    all.extend_from_slice(at_lab);
    all.sort_by_key(|intent| intent.created_at);
    Page::of(&all)
}

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct Wait {
    /// Responds as soon as the intent's `version` exceeds this; one from an earlier run of the daemon counts as old.
    after: Option<u64>,
    /// How long to wait for that in milliseconds, at most 30,000.
    wait_ms: Option<u64>,
}

pub(crate) async fn show(
    state: State,
    Path(id): Path<String>,
    UrlQuery(wait): UrlQuery<Wait>,
) -> Answer<schema::Intent> {
    let id = resolve::intent(&state, &id).await?;
    if let Some(after) = wait.after {
        let time = Duration::from_millis(wait.wait_ms.unwrap_or(0)).min(MAX_WAIT);
        state.0.seen.wait(&id, after, time).await;
    }
    // Read before the intents: a change in between is then reported again instead of missed.
    let version = state.0.seen.of(&id);
    let intents = state.0.reader.intents().await?;
    let Some(mut intent) = intents.shown(&id, version) else {
        return Err(Problem::not_found(format!("there is no workload {id}")));
    };
    intent.sending = state.0.library.as_ref().and_then(|library| library.sending(id));
    // Commands that follow an intent must not wait for the supernode's report at each change.
    if wait.after.is_none() && (intent.state != schema::Condition::Running || !intent.kept.is_empty()) {
        intent.incompatible = crate::versions::of_intent(&state, id, false).await?;
    }
    Ok(axum::Json(intent))
}

pub(crate) async fn events(state: State, Path(id): Path<String>) -> Answer<Vec<schema::IntentEvent>> {
    let id = resolve::intent(&state, &id).await?;
    Ok(axum::Json(state.0.agent.read(move |managers, now| daemon_views::events::of_intent(managers, now, &id)).await?))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ConsequencesQuery {
    /// `stop`, `start` or `restart` for all its services, or `delete` without `deleteData`.
    of: Action,
}

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(inline)]
enum Action {
    Stop,
    Start,
    Restart,
    Delete,
}

pub(crate) async fn consequences(
    state: State,
    Path(id): Path<String>,
    UrlQuery(query): UrlQuery<ConsequencesQuery>,
) -> Answer<schema::Consequences> {
    let id = resolve::intent(&state, &id).await?;
    let view = move |managers: &Managers, now| match query.of {
        Action::Stop => consequences::of_stop(managers, now, &id),
        Action::Start => consequences::of_start(managers, now, &id),
        Action::Restart => consequences::of_restart(managers, now, &id, None),
        Action::Delete => consequences::of_deletion(managers, now, &id),
    };
    Ok(axum::Json(state.0.agent.read(view).await?))
}

pub(crate) async fn delete(
    state: State,
    Path(id): Path<String>,
    UrlQuery(query): UrlQuery<DeleteQuery>,
) -> Answer<Submitted> {
    let id = resolve::intent(&state, &id).await?;
    if query.delete_data {
        let mounted = folders::of_intent(&state, id).await?;
        state.0.agent.command(Command::DeleteWithData(id)).await?;
        folders::delete_own(&state, &mounted).await;
    } else {
        if let Some(text) = state.0.agent.read(move |managers, _| consequences::unfetched(managers, &id)).await? {
            return Err(Refusal::new(Code::Closed, text).into());
        }
        state.0.agent.command(Command::Delete(id)).await?;
    }
    super::jobs::records::remove(&state, id).await;
    Ok(axum::Json(Submitted { id }))
}

pub(crate) async fn delete_data(state: State, Path(id): Path<String>) -> Answer<Submitted> {
    let id = resolve::intent(&state, &id).await?;
    state.0.agent.command(Command::DeleteData(id)).await?;
    Ok(axum::Json(Submitted { id }))
}

pub(crate) async fn restore(state: State, Path(id): Path<String>) -> Answer<Submitted> {
    let id = resolve::restored(&state, &id).await?;
    state.0.agent.command(Command::Restore(id)).await?;
    Ok(axum::Json(Submitted { id }))
}
