//! Passes calls on to the lab's node: those under `/lab`, and those on an intent that it manages.

use agent::{Command, Managers};
use axum::{
    Extension, RequestExt as _,
    extract::{MatchedPath, RawPathParams, Request},
    http::{HeaderValue, Method, StatusCode, header},
    middleware::Next,
    response::{IntoResponse as _, Response},
};
use daemon_http::problem::Problem;
use handover::Stage;
use hyper_util::rt::TokioIo;
use kernel::IntentId;

use super::{
    calling::{LabNode, SCOPE_HEADER},
    following, intents, ports,
};
use crate::{
    State,
    callers::caller::Caller,
    schema::{Intent, IntentServices, LAB_PREFIX, Submitted},
    tables::resolve,
};

const INTENTS_ROUTE: &str = "/v1/intents";
const INTENT_ROUTE: &str = "/v1/intents/{id}";
const SERVICES_ROUTE: &str = "/v1/intents/{id}/services";
/// The calls that open a port to other machines, which the lab's node must not do for a member.
const PORT_ROUTES: &str = "/v1/intents/{id}/ports";

/// The node that answers a call on an intent.
enum Destination {
    Here,
    Lab,
    /// This node, from what is left of a job that the lab's node has lost.
    Lost(IntentId),
}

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
    let is_submission = request.method() == Method::POST && request.uri().path() == INTENTS_ROUTE;
    let response = forward(&state, &lab, caller, request).await?;
    if is_submission && response.status().is_success() {
        // The user may close the laptop as soon as the command has ended. The lab's node has the job even if this fails.
        let _ = following::refresh(&state, &lab).await;
    }
    Ok(response)
}

/// Sends a call on an intent to the node that manages that intent.
pub(crate) async fn route(
    state: State,
    Extension(caller): Extension<Caller>,
    mut request: Request,
    next: Next,
) -> Result<Response, Problem> {
    let route = request.extensions().get::<MatchedPath>().map_or("", MatchedPath::as_str);
    let is_whole_intent = route == INTENT_ROUTE;
    let shows_intent = is_whole_intent && request.method() == Method::GET;
    let shows_services = route == SERVICES_ROUTE;
    let publishes_port = route.starts_with(PORT_ROUTES);
    let lab = if route.starts_with(INTENT_ROUTE) { LabNode::in_use(&state).await } else { None };
    let Some(lab) = lab else { return Ok(next.run(request).await) };
    let parameters = request.extract_parts::<RawPathParams>().await.ok();
    let wanted = parameters.as_ref().and_then(|all| all.iter().next()).map_or("", |(_, value)| value);
    match destination(&state, wanted).await? {
        Destination::Here => return Ok(next.run(request).await),
        Destination::Lost(id) => return answer_for_lost(&state, id, is_whole_intent.then_some(request.method())).await,
        Destination::Lab => {}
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
        ports::localise(&state, &lab, &mut intent).await;
        ports::show_local(&intent, &mut services.ports);
        return Ok(axum::Json(services).into_response());
    }
    let mut intent: Intent = lab.parse(response.into_body()).await?;
    ports::localise(&state, &lab, &mut intent).await;
    Ok(axum::Json(intent).into_response())
}

/// Resolves a text among the intents of both nodes.
async fn destination(state: &State, wanted: &str) -> Result<Destination, Problem> {
    let own = state.0.reader.intents().await?;
    let id = match resolve::intent(state, wanted).await {
        // Neither an id nor a command for one of this node's servers has to wait for the lab.
        Ok(id) if wanted.trim().parse() == Ok(id) => id,
        Ok(id) if own.get(&id).is_some_and(|here| here.tasks.is_none() && !here.phase.has_ended()) => id,
        Ok(_) | Err(_) => match resolve::intent_among(state, wanted, &intents::current(state).await).await {
            Ok(id) => id,
            // The copy may be out of date, and the lab's node resolves texts in the same way.
            Err(problem) if problem.is_not_found() => return Ok(Destination::Lab),
            Err(problem) => return Err(problem),
        },
    };
    if own.get(&id).is_some() {
        return Ok(Destination::Here);
    }
    let stage = state.0.agent.read(move |managers: &Managers, _| managers.handover.job(&id).map(|job| job.stage));
    Ok(if stage.await? == Some(Stage::Lost) { Destination::Lost(id) } else { Destination::Lab })
}

/// Shows or deletes a lost job, given the `method` of a call on the intent itself. Any other call gets the reason of the loss.
async fn answer_for_lost(state: &State, id: IntentId, method: Option<&Method>) -> Result<Response, Problem> {
    let intent = intents::known(state).await.into_iter().find(|intent| intent.id == id);
    let intent = intent.ok_or_else(|| Problem::not_found(format!("there is no workload {id}")))?;
    match method {
        Some(&Method::GET) => Ok(axum::Json(intent).into_response()),
        Some(&Method::DELETE) => {
            state.0.agent.command(Command::Handover(handover::Command::Forget(id))).await?;
            Ok(axum::Json(Submitted { id }).into_response())
        }
        Some(_) | None => {
            Err(Problem::not_found(format!("job '{}' was {}", intent.name, intent.reason.unwrap_or_default())))
        }
    }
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
