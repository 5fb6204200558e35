//! Sends each intent to an OpenTelemetry collector, as one trace (OTLP over HTTP, in JSON).
//!
//! The node that owns an intent knows all of its steps, also those of other nodes. So one trace covers all nodes, and no
//! message carries a trace's context. Nodes of other domains appear only as the letter of their role.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use agent::{Managers, Watch};
use anyhow::anyhow;
use daemon_host::host::AgentHandle;
use hyper::Uri;
use kernel::{Backoff, IntentId, Span, Time};
use orchestrator::{IntentView, Phase, view::PHASES};
use reqwest::{Client, StatusCode, header::CONTENT_TYPE, redirect::Policy};
use serde_json::{Value, json};
use tokio::{
    sync::{Semaphore, broadcast::error::RecvError},
    task::JoinSet,
};

/// Time for sending a trace.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The pauses before a trace is sent again. Together they last two minutes.
const BACKOFF: Backoff = Backoff { first: Span::secs(1), longest: Span::secs(64) };
const MAX_RETRIES: u32 = 7;
/// The most traces that wait for the collector.
const MOST_WAITING: usize = 256;
/// The kind of all spans: work inside of one service.
const INTERNAL: u8 = 1;
/// The status of a failed span.
const ERROR: u8 = 2;

/// Sends the trace of each new intent once it runs or has failed, for ever.
pub async fn export(collector: Uri, agent: AgentHandle, node: String) {
    let mut changes = agent.watch();
    let Ok(started) = agent.read(|_, now| now).await else { return };
    let mut sent = BTreeSet::new();
    // Its tasks end with this function.
    let mut sending = JoinSet::new();
    let waiting = Arc::new(Semaphore::new(MOST_WAITING));
    loop {
        let id = match changes.recv().await {
            Ok(Watch::Intent(id)) => id,
            Ok(_) => continue,
            Err(RecvError::Lagged(missed)) => {
                tracing::debug!(missed, "too many changes at once: some traces are lost");
                continue;
            }
            Err(RecvError::Closed) => return,
        };
        let is_new = !sent.contains(&id);
        let Ok(found) = agent.read(move |managers, _| result(managers, &id, started, is_new)).await else { return };
        match found {
            Found::Gone => {
                sent.remove(&id);
            }
            Found::NoResult => {}
            Found::Result(view, arrived) => {
                sent.insert(id);
                let body = trace(&view, arrived, &node).to_string().into_bytes();
                match Arc::clone(&waiting).try_acquire_owned() {
                    Ok(slot) => {
                        let collector = collector.clone();
                        sending.spawn(async move {
                            let _slot = slot;
                            repeat(&collector, body).await;
                        });
                    }
                    Err(_) => tracing::warn!(%collector, "too many traces are queued for the collector: dropping one"),
                }
                while sending.try_join_next().is_some() {}
            }
        }
    }
}

/// Sends a trace, and repeats it while the collector may come back.
async fn repeat(collector: &Uri, body: Vec<u8>) {
    for failures in 0.. {
        match send(collector, body.clone()).await {
            Ok(()) => return,
            Err(SendError::Passing(error)) if failures < MAX_RETRIES => {
                tracing::debug!(%collector, "cannot send a trace yet: {error:#}");
            }
            Err(SendError::Passing(error) | SendError::Final(error)) => {
                return tracing::warn!(%collector, "cannot send a trace: {error:#}");
            }
        }
        tokio::time::sleep(BACKOFF.wait(failures).to_std()).await;
    }
}

/// Why a trace was not sent.
enum SendError {
    /// Another attempt may succeed.
    Passing(anyhow::Error),
    /// The collector refuses it.
    Final(anyhow::Error),
}

/// The state of an intent whose trace may be sent.
enum Found {
    Gone,
    /// It has no result yet, or its trace was sent, or it is older than this run of the daemon.
    NoResult,
    Result(Box<IntentView>, Time),
}

fn result(managers: &Managers, id: &IntentId, started: Time, is_new: bool) -> Found {
    let orchestrator = &managers.orchestrator;
    let (Some(phase), Some(arrived)) = (orchestrator.phase(id), orchestrator.arrived(id)) else { return Found::Gone };
    let has_result = matches!(phase, Phase::Running | Phase::Succeeded | Phase::Failed);
    let view = if is_new && has_result && arrived >= started { orchestrator.intent(id) } else { None };
    view.map_or(Found::NoResult, |view| Found::Result(Box::new(view), arrived))
}

async fn send(collector: &Uri, body: Vec<u8>) -> Result<(), SendError> {
    let status = post(collector, body).await.map_err(|error| SendError::Passing(error.into()))?;
    let answer = || anyhow!("the collector responded with {status}");
    match status.as_u16() {
        200..=299 => Ok(()),
        // OTLP names these.
        429 | 502 | 503 | 504 => Err(SendError::Passing(answer())),
        _ => Err(SendError::Final(answer())),
    }
}

async fn post(collector: &Uri, body: Vec<u8>) -> reqwest::Result<StatusCode> {
    let client = Client::builder().no_proxy().redirect(Policy::none()).timeout(TIMEOUT).build()?;
    let request = client.post(collector.to_string()).header(CONTENT_TYPE, "application/json").body(body);
    Ok(request.send().await?.status())
}

/// A time span of a trace.
struct Part<'a> {
    name: &'a str,
    from: Span,
    to: Span,
    parent: Option<u64>,
    attributes: Vec<Value>,
}

/// Returns an intent's trace: the whole, its phases, and their steps.
fn trace(view: &IntentView, arrived: Time, node: &str) -> Value {
    let times = &view.times;
    let last = Span(view.steps.iter().map(|step| step.at_ms).max().unwrap_or_default());
    let end = times.running.unwrap_or_default().max(last);
    let contracts = view.workloads.iter().filter_map(|workload| workload.contract);
    let contracts: Vec<_> = contracts.map(|contract| json!({ "stringValue": contract.to_string() })).collect();
    let contracts = json!({ "key": "tombolo.contracts", "value": { "arrayValue": { "values": contracts } } });
    let mut parts =
        vec![Part { name: &view.name, from: Span::ZERO, to: end, parent: None, attributes: vec![contracts] }];
    let mut from = Span::ZERO;
    for (name, start, to) in times.phases() {
        // The last steps may be reported after the intent runs.
        let to = if times.running == Some(to) { end } else { to };
        parts.push(Part { name, from: start, to, parent: Some(1), attributes: Vec::new() });
        from = to;
    }
    if times.running.is_none() {
        // The intent has failed in the phase after these.
        let name = PHASES[parts.len() - 1];
        parts.push(Part { name, from, to: end.max(from), parent: Some(1), attributes: Vec::new() });
    }
    let phases = parts.len();
    let mut from = Span::ZERO;
    for step in &view.steps {
        let to = Span(step.at_ms);
        let phase = (1..phases).find(|phase| parts[*phase].to >= to).unwrap_or(phases - 1);
        let attributes = vec![
            text("tombolo.node", &step.node),
            text("tombolo.manager", &format!("{:?}", step.manager)),
            text("tombolo.workload", step.workload.as_deref().unwrap_or("all")),
        ];
        parts.push(Part {
            name: step.action.sentence(),
            from: from.min(to),
            to,
            parent: Some(phase as u64 + 1),
            attributes,
        });
        from = to;
    }
    let spans: Vec<_> = (1..).zip(&parts).map(|(number, part)| span(&view.id, number, part, arrived, view)).collect();
    let resource = [text("service.name", "tombolo"), text("service.instance.id", node)];
    let scope = json!({ "name": "tombolo", "version": env!("CARGO_PKG_VERSION") });
    json!({ "resourceSpans": [{
        "resource": { "attributes": resource },
        "scopeSpans": [{ "scope": scope, "spans": spans }],
    }] })
}

fn span(id: &IntentId, number: u64, part: &Part<'_>, arrived: Time, view: &IntentView) -> Value {
    let nanos = |at: Span| (u128::from((arrived + at).0) * 1_000_000).to_string();
    let has_failed = part.parent.is_none() && view.phase == Phase::Failed;
    let status = if has_failed {
        json!({ "code": ERROR, "message": view.reason.as_deref().unwrap_or_default() })
    } else {
        json!({})
    };
    json!({
        "traceId": hex::encode(id.as_bytes()),
        "spanId": format!("{number:016x}"),
        "parentSpanId": part.parent.map(|parent| format!("{parent:016x}")).unwrap_or_default(),
        "name": part.name,
        "kind": INTERNAL,
        "startTimeUnixNano": nanos(part.from),
        "endTimeUnixNano": nanos(part.to),
        "attributes": part.attributes,
        "status": status,
    })
}

fn text(key: &str, value: &str) -> Value {
    json!({ "key": key, "value": { "stringValue": value } })
}
