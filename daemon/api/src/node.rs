//! The calls about this node and the members of its domain.

pub(super) mod doctor;
pub(super) mod overview;
pub(super) mod process;
pub(super) mod queue;
pub(super) mod reachability;
mod warnings;

use std::collections::BTreeMap;

use agent::{Command, CommandResponse};
use axum::{
    http::{StatusCode, header},
    response::{IntoResponse, Response},
};
use daemon_http::{
    body::{Json, Path, UrlQuery},
    problem::Problem,
};
use daemon_views::{page::Page, tables as view};
use kernel::NodeId;
use rear_proto::membership::Role;

use super::{
    State,
    answer::{Answer, unexpected},
    operation::{Operation, Output},
    partners::{federations, invitations},
    schema::{self, InviteBody, Invited, Removed, StatusQuery, routes},
    tables::resolve,
};

pub(crate) async fn status(state: State) -> Result<Page<[schema::Status; 1]>, Problem> {
    let report = crate::supernode::report(&state).await;
    let host = view::Host {
        other_versions: crate::versions::known(&state, report.as_ref()),
        id: state.0.id,
        domain: state.0.domain,
        starts: state.0.starts,
        refused_requests: state.0.agent.overloaded(),
        warnings: warnings::of_executors(&state).await,
        cluster: state.0.surroundings.as_ref().and_then(|surroundings| Some(surroundings.cluster.as_ref()?.status())),
    };
    let page = state.0.reader.table("status", move |managers, now| view::status(managers, now, &host)).await?;
    Ok(federations::added_to_status(page, report))
}

/// Only asks the lab's node on request, since many commands and pages read the status again and again.
pub(crate) async fn status_with_lab(
    state: State,
    UrlQuery(query): UrlQuery<StatusQuery>,
) -> Result<Page<[schema::Status; 1]>, Problem> {
    let lab = if query.lab { crate::lab::figures::summary(&state).await } else { None };
    let page = status(state).await?;
    if lab.is_none() {
        return Ok(page);
    }
    let [own]: [schema::Status; 1] = serde_json::from_value(page.to_value())
        .map_err(|error| Problem::internal(format!("cannot read this node's status: {error}")))?;
    Ok(Page::of(&[schema::Status { lab, ..own }]))
}

pub(crate) async fn peers(state: State) -> Result<Page<Vec<schema::Peer>>, Problem> {
    let connections =
        state.0.surroundings.as_ref().map(|surroundings| surroundings.net.connections()).unwrap_or_default();
    let versions = crate::versions::known(&state, crate::supernode::report(&state).await.as_ref());
    Ok(state.0.reader.table("peers", move |managers, now| view::peers(managers, now, &connections, &versions)).await?)
}

pub(crate) async fn members(state: State) -> Result<Page<Vec<schema::Member>>, Problem> {
    Ok(state.0.reader.table("members", view::members).await?)
}

/// Returns the metrics for Prometheus.
pub(crate) async fn metrics(state: State) -> Result<MetricsText, Problem> {
    let surroundings = state.0.surroundings.as_ref().ok_or_else(|| Problem::not_found("this node has no metrics"))?;
    let warnings = warnings::of_executors(&state).await.into_iter().map(|warning| warning.kind).collect();
    let (relayed_connections, relayed_bytes) = surroundings.net.relayed();
    let (library_size, library_used) = match &state.0.library {
        Some(library) => (library.store().capacity(), library.store().used()),
        None => (0, 0),
    };
    let readings =
        daemon_metrics::Readings { warnings, relayed_connections, relayed_bytes, library_size, library_used };
    Ok(MetricsText(surroundings.metrics.text(&state.0.agent, readings).await?))
}

/// Metrics in the format OpenMetrics.
pub(crate) struct MetricsText(String);

impl IntoResponse for MetricsText {
    fn into_response(self) -> Response {
        let kind = "application/openmetrics-text; version=1.0.0; charset=utf-8";
        ([(header::CONTENT_TYPE, kind)], self.0).into_response()
    }
}

impl Output<routes::Text> for MetricsText {
    fn describe(operation: &mut Operation<'_>) {
        operation.returns_text("application/openmetrics-text");
    }
}

/// Returns the last lines of the log, without the colours of a terminal.
pub(crate) async fn log() -> String {
    daemon_host::recent_log::lines()
}

pub(crate) async fn names(state: State) -> Result<Page<BTreeMap<NodeId, String>>, Problem> {
    Ok(state.0.reader.table("names", view::names).await?)
}

pub(crate) async fn invite(state: State, Json(body): Json<InviteBody>) -> Answer<Invited> {
    let command = match (body.role.unwrap_or(Role::Node), body.user) {
        (Role::Node, user) if body.temporary => {
            Command::Operate(federation::commands::OperatorCommand::InviteTemporary(user, body.ttl()))
        }
        (Role::Supernode | Role::Catalogue, _) if body.temporary => {
            return Err(Problem::malformed("supernodes and catalogues can't be temporary: leave out the role"));
        }
        (role, None) => Command::Invite { role, ttl: body.ttl() },
        (Role::Node, Some(user)) => {
            Command::Operate(federation::commands::OperatorCommand::InviteUser(user, body.ttl()))
        }
        (Role::Supernode | Role::Catalogue, Some(_)) => {
            return Err(Problem::malformed(
                "supernodes and catalogues serve all users, so they can't be invited for one user: leave out either the \
                 user or the role",
            ));
        }
    };
    match state.0.agent.command(command).await? {
        CommandResponse::Invited(token) => Ok(axum::Json(Invited {
            command: Some(invitations::join_command(&token)),
            warning: invitations::warning(&token.issuer.addresses),
            token: token.to_string(),
            role: token.role.name().into(),
            issuer: token.issuer.node,
            domain: token.domain.name,
        })),
        other => Err(unexpected(&other)),
    }
}

pub(crate) async fn remove(state: State, Path(node): Path<String>) -> Answer<Removed> {
    let node = resolve::node(&state, &node).await?;
    state.0.agent.command(Command::Remove(node)).await?;
    Ok(axum::Json(Removed { node, removed: true }))
}

/// Withdraws the tokens for temporary nodes.
pub(crate) async fn revoke(state: State, Json(body): Json<crate::schema::RevokeBody>) -> Answer<crate::schema::Done> {
    state.0.agent.command(Command::Operate(federation::commands::OperatorCommand::RevokeTemporary(body.user))).await?;
    Ok(axum::Json(crate::schema::Done { done: true, reason: None, note: None }))
}

pub(crate) async fn healthy() -> &'static str {
    "ok\n"
}

/// Returns 200 when the agent responds.
pub(crate) async fn ready(state: State) -> Result<&'static str, StatusCode> {
    state.0.agent.read(|_, _| ()).await.map_err(|_| StatusCode::SERVICE_UNAVAILABLE)?;
    Ok("ready\n")
}
