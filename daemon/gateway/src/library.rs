//! Serves the library to partners that use HTTP: its changes, and the reading calls of the OCI Distribution API.

use agent::Managers;
use axum::{
    Router,
    extract::{ConnectInfo, Query, Request, State},
    response::{IntoResponse as _, Response},
    routing::{any, get},
};
use daemon_host::host::AgentHandle;
use daemon_http::{
    partners::{
        changes::{ChangeList, position},
        tls::Caller,
    },
    problem::Problem,
};
use daemon_library::Library;
use kernel::{DomainKey, Time};
use rear_proto::{Code, Refusal, library::LibraryAnswer};
use serde::Deserialize;

#[derive(Clone)]
struct Served {
    agent: AgentHandle,
    library: Library,
}

/// Returns the routes of the library.
pub(super) fn routes(agent: AgentHandle, library: Library) -> Router {
    let registry = any(read);
    Router::new()
        .route("/library", get(changes))
        .route("/v2", registry.clone())
        .route("/v2/", registry.clone())
        .route("/v2/{*path}", registry)
        .with_state(Served { agent, library })
}

/// Returns the partner with the caller's certificate: a request without a body has nothing else that names it.
async fn partner(agent: &AgentHandle, caller: Caller) -> Result<DomainKey, Problem> {
    let find_partner = move |managers: &Managers, now: Time| {
        managers.federation.interconnect().with_certificate(&caller.fingerprint, now)
    };
    agent.read(find_partner).await?.ok_or_else(|| Refusal::from(Code::NotAMember).into())
}

/// Answers a call of the OCI Distribution API.
async fn read(
    State(Served { agent, library }): State<Served>,
    ConnectInfo(caller): ConnectInfo<Caller>,
    request: Request,
) -> Response {
    match partner(&agent, caller).await {
        Ok(partner) => library.answer_partner(partner, request).await,
        Err(problem) => problem.into_response(),
    }
}

/// The query of `/library`.
#[derive(Deserialize)]
struct Wanted {
    after: Option<String>,
    pattern: Option<String>,
}

/// Returns the changes that the partner may see.
async fn changes(
    State(Served { agent, .. }): State<Served>,
    ConnectInfo(caller): ConnectInfo<Caller>,
    Query(Wanted { after, pattern }): Query<Wanted>,
) -> Result<axum::Json<ChangeList>, Problem> {
    let partner = partner(&agent, caller).await?;
    let after = position(after.as_deref().unwrap_or_default())?;
    let pattern = pattern.unwrap_or_else(|| "*".to_owned());
    let read = move |managers: &Managers, _: Time| managers.library.changes(&partner, after, &pattern);
    match agent.read(read).await? {
        LibraryAnswer::Changes { changes, next, more } => Ok(axum::Json(ChangeList::new(changes, next, more))),
        LibraryAnswer::Refused(refusal) => Err(refusal.into()),
        LibraryAnswer::Blob(_)
        | LibraryAnswer::Proof(_)
        | LibraryAnswer::Found(_)
        | LibraryAnswer::Terms(_)
        | LibraryAnswer::Grant(_)
        | LibraryAnswer::Tag(_) => Err(Refusal::from(Code::Unavailable).into()),
    }
}
