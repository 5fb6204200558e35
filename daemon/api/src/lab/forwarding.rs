//! Passes calls on to the lab's node: those under `/lab`, and those on an intent that it manages.

use axum::{
    Extension, RequestExt as _,
    extract::{MatchedPath, RawPathParams, Request},
    http::{HeaderValue, Method, StatusCode, header},
    middleware::Next,
    response::{IntoResponse as _, Response},
};
use daemon_http::problem::Problem;
use hyper_util::rt::TokioIo;
use orchestrator::intent::split_name;

use super::{
    calling::{LabNode, SCOPE_HEADER},
    intents, ports,
};
use crate::{
    State,
    callers::caller::Caller,
    schema::{Intent, IntentServices, LAB_PREFIX},
    tables::resolve::{self, Liveness},
};

const INTENT_ROUTE: &str = "/v1/intents/{id}";
const SERVICES_ROUTE: &str = "/v1/intents/{id}/services";
/// The calls that open a port to other machines, which the lab's node must not do for a member.
const PORT_ROUTES: &str = "/v1/intents/{id}/ports";

/// `/lab/…`: makes any call at the lab's node.
pub(crate) async fn call(
    state: State,
    Extension(caller): Extension<Caller>,
    mut request: Request,
) -> Result<Response, Problem> {
    let lab = LabNode::in_use(&state).await;
    let lab = lab.ok_or_else(|| Problem::not_found("no lab's node manages this node's jobs"))?;
    let path = request.uri().path_and_query().and_then(|path| path.as_str().strip_prefix(LAB_PREFIX)?.parse().ok());
    *request.uri_mut() = path.ok_or_else(|| Problem::not_found("unknown path"))?;
    forward(&state, &lab, caller, request).await
}

/// Sends a call on an intent to the node that manages that intent.
pub(crate) async fn route(
    state: State,
    Extension(caller): Extension<Caller>,
    mut request: Request,
    next: Next,
) -> Result<Response, Problem> {
    let route = request.extensions().get::<MatchedPath>().map_or("", MatchedPath::as_str);
    let shows_intent = route == INTENT_ROUTE && request.method() == Method::GET;
    let shows_services = route == SERVICES_ROUTE;
    let publishes_port = route.starts_with(PORT_ROUTES);
    let lab = if route.starts_with(INTENT_ROUTE) { LabNode::in_use(&state).await } else { None };
    let Some(lab) = lab else { return Ok(next.run(request).await) };
    let parameters = request.extract_parts::<RawPathParams>().await.ok();
    let wanted = parameters.as_ref().and_then(|all| all.iter().next()).map_or("", |(_, value)| value);
    if !is_at_lab(&state, wanted).await? {
        return Ok(next.run(request).await);
    }

    if publishes_port {
        return Err(Problem::not_found(format!(
            "this node has no workload '{wanted}': to open a job's port to other machines, start the job with --here"
        )));
    }

    let intent_path = request.uri().path().trim_end_matches("/services").to_owned();
    let response = forward(&state, &lab, caller, request).await?;
    if !(shows_intent || shows_services) || response.status() != StatusCode::OK {
        return Ok(response);
    }
    if shows_services {
        let mut services: IntentServices = lab.parse(response.into_body()).await?;
        let mut intent: Intent = lab.read(&state, &intent_path).await?;
        intents::localise(&state, &lab, &mut intent).await;
        ports::show_local(&intent, &mut services.ports);
        return Ok(axum::Json(services).into_response());
    }
    let mut intent: Intent = lab.parse(response.into_body()).await?;
    intents::localise(&state, &lab, &mut intent).await;
    Ok(axum::Json(intent).into_response())
}

/// Returns whether a text refers to an intent of the lab's node, rather than to one of this node.
async fn is_at_lab(state: &State, wanted: &str) -> Result<bool, Problem> {
    let own = state.0.reader.intents().await?;
    let Some(here) = resolve::intent(state, wanted).await.ok().and_then(|id| own.get(&id)) else {
        // A text that matches several intents here gets its error from this node.
        return Ok(!own.views().any(|view| view.id.to_string().starts_with(wanted.trim())));
    };
    // Commands for this node's servers must not wait for the lab.
    let is_live_server = here.tasks.is_none() && !here.phase.has_ended();
    if here.name != split_name(wanted.trim()).0 || is_live_server {
        return Ok(false);
    }
    // The intents of both nodes are ranked as those of one node are.
    let rank_here = (Liveness::of_intent(&here.phase.into(), !here.kept.is_empty()), Some(here.arrived));
    let mut namesakes = intents::current(state).await.into_iter().filter(|intent| intent.name == here.name);
    Ok(namesakes
        .any(|intent| (Liveness::of_intent(&intent.phase, !intent.kept.is_empty()), intent.created_at) > rank_here))
}

async fn forward(state: &State, lab: &LabNode, caller: Caller, mut request: Request) -> Result<Response, Problem> {
    let client = hyper::upgrade::on(&mut request);
    let scope =
        HeaderValue::try_from(caller.scope.to_string()).map_err(|error| Problem::internal(error.to_string()))?;
    request.headers_mut().remove(header::AUTHORIZATION);
    request.headers_mut().insert(SCOPE_HEADER, scope);
    let mut response = lab.send(state, request).await?;

    if response.status() == StatusCode::SWITCHING_PROTOCOLS {
        let server = hyper::upgrade::on(&mut response);
        let state = state.clone();
        tokio::spawn(state.0.stop.clone().run_until_cancelled_owned(async move {
            let Ok((client, server)) = tokio::try_join!(client, server) else { return };
            let mut client = TokioIo::new(client);
            let mut server = TokioIo::new(server);
            tokio::select! {
                _ = proxying::forward(&mut client, &mut server) => {}
                () = state.ended(&caller) => {}
            }
        }));
    }
    Ok(response)
}
