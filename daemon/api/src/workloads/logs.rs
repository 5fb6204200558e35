//! Reads the log of a replica: from its provider, or from the intent once the replica has ended.

use agent::{Command, CommandResponse, Managers};
use daemon_http::body::{Path, UrlQuery};
use daemon_views::tables as view;
use kernel::{IntentId, Span};
use orchestrator::{Phase, view::LogPlace};
use rear_proto::{local::Placement, workload::LogLine};
use schemars::JsonSchema;
use serde::Deserialize;

use super::{services, suspension};
use crate::{
    State,
    answer::{Answer, MAX_WAIT, unexpected},
    schema::{self, Logs},
    tables::resolve,
};

/// The most chunks with only lines of other services that one call reads: several times the default size of a log.
const MAX_SKIPPED_CHUNKS: usize = 32;

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct LogsQuery {
    /// The service or the replica; by default the first replica.
    workload: Option<String>,
    /// The number of the first line.
    #[serde(default)]
    from: u64,
    /// How long to wait for a line in milliseconds, at most 30,000.
    #[serde(default)]
    wait_ms: u64,
}

pub(crate) async fn show(state: State, Path(id): Path<String>, UrlQuery(query): UrlQuery<LogsQuery>) -> Answer<Logs> {
    let intent = resolve::intent(&state, &id).await?;
    if let Some(workload) = &query.workload {
        resolve::not_empty("workload", workload)?;
    }
    let longest = u64::try_from(MAX_WAIT.as_millis()).unwrap_or(u64::MAX);
    let wait = Span::millis(query.wait_ms.min(longest));
    read(&state, intent, query.workload, query.from, wait).await
}

/// The replica whose log is read.
struct Which {
    replica: String,
    placement: Option<String>,
    /// The services that write to its log.
    services: Vec<String>,
    /// The stored lines, if the replica has ended.
    kept: Option<Vec<LogLine>>,
}

/// Returns lines of a service or a replica, starting with number `from`. Waits a while if there are none yet.
async fn read(state: &State, intent: IntentId, name: Option<String>, from: u64, wait: Span) -> Answer<Logs> {
    let find = move |managers: &Managers, _| {
        let Some(name) = name else { return Ok(None) };
        let place = services::find(managers, &intent, &name)?;
        let has_log = managers.orchestrator.log_of(&intent, Some(&place.workload)).is_some();
        let is_waiting = || managers.orchestrator.waiting_hint(&intent, Some(&place.workload)).is_some();
        if !has_log && !is_waiting() && services::is_compose(managers, &intent) {
            Err(services::stopped(&name))
        } else {
            Ok(Some(place))
        }
    };
    let (workload, service) =
        state.0.agent.read(find).await??.map(|service| (service.workload, service.container)).unzip();
    let service = service.flatten();
    let mut log = read_chunk(state, intent, workload.clone(), service.as_deref(), from, wait).await?;
    // Clients take a response without lines for the end of the log.
    let mut earlier = 0;
    for _ in 0..MAX_SKIPPED_CHUNKS {
        let Some(skipped @ 1..) = log.skipped.filter(|_| log.lines.is_empty() && !log.ended) else { break };
        earlier += skipped;
        log = read_chunk(state, intent, workload.clone(), service.as_deref(), log.next, Span::ZERO).await?;
    }
    log.skipped = log.skipped.map(|skipped| skipped + earlier);
    Ok(log)
}

async fn read_chunk(
    state: &State,
    intent: IntentId,
    workload: Option<String>,
    service: Option<&str>,
    from: u64,
    wait: Span,
) -> Answer<Logs> {
    let name = workload.clone();
    let find = move |managers: &Managers, _| which(managers, &intent, name.as_deref()).is_some();
    let was_there = wait > Span::ZERO && state.0.agent.read(find).await?;
    let command = Command::Logs { intent, workload: workload.clone(), from, wait };
    let response = state.0.agent.command(command).await;
    // Looked up after the response: the replica may have ended during the request.
    let find = move |managers: &Managers, _| {
        let is_deleted = managers.orchestrator.phase(&intent).is_none_or(|phase| phase == Phase::Deleted);
        (which(managers, &intent, workload.as_deref()), is_deleted)
    };
    let (which, is_deleted) = state.0.agent.read(find).await?;
    let kept = which.as_ref().and_then(|which| which.kept.as_deref());
    let (lines, next) = match (response, kept) {
        (Ok(CommandResponse::Logs(lines, next)), kept) if kept.is_none() || !lines.is_empty() => (lines, next),
        (Ok(CommandResponse::Logs(..)) | Err(_), Some(kept)) => LogLine::read_from(kept, from),
        (Ok(other), _) => return Err(unexpected(&other)),
        // The intent was deleted during the request, which is the end of its log.
        (Err(_), None) if was_there && is_deleted => {
            return Ok(axum::Json(Logs {
                lines: Vec::new(),
                next: from,
                ended: true,
                workload: None,
                placement: None,
                skipped: None,
            }));
        }
        (Err(refusal), None) => suspension::explain(state, intent, Err(refusal)).await?,
    };
    let ended = kept.is_some_and(|kept| LogLine::read_from(kept, next).0.is_empty());
    let names = which.as_ref().map_or(&[][..], |which| &which.services);
    if let Some(service) = service.filter(|service| !names.iter().any(|name| name == service)) {
        return Err(services::stopped(service).into());
    }
    let lines = lines.iter().map(|line| attributed(line, names));
    let (lines, others): (Vec<_>, Vec<_>) =
        lines.partition(|line| service.zip(line.service.as_deref()).is_none_or(|(wanted, own)| wanted == own));
    let skipped = (service.is_some() && names.len() > 1).then_some(others.len() as u64);
    let placement = which.as_ref().and_then(|which| which.placement.clone());
    Ok(axum::Json(Logs { lines, next, ended, placement, skipped, workload: which.map(|which| which.replica) }))
}

/// Moves the name with which the provider starts a line of a shared log into its own field.
fn attributed(line: &LogLine, services: &[String]) -> schema::LogLine {
    match line.text.split_once(LogLine::SERVICE_SEPARATOR) {
        Some((name, text)) if services.len() > 1 && services.iter().any(|known| known == name) => {
            schema::LogLine { service: Some(name.to_owned()), text: text.to_owned(), ..view::log_line(line) }
        }
        Some(_) | None => view::log_line(line),
    }
}

/// Returns the services of a replica, without the stopped ones.
fn services_of(managers: &Managers, id: &IntentId, replica: &str, on: Option<Placement>) -> Option<Vec<String>> {
    let view = managers.orchestrator.workloads(id).into_iter().find(|view| view.name == replica)?;
    let mut names = managers.orchestrator.definition(id)?.component(&view.component)?.service_names();
    if names.len() > 1
        && let Some(deployment) = on.and_then(|on| managers.vfabric.consumer().deployment_at(on, replica))
        && let Some(pod) = deployment.pod()
    {
        names.retain(|name| pod.all_containers().any(|container| container.name == *name));
    }
    Some(names.into_iter().map(str::to_owned).collect())
}

fn which(managers: &Managers, intent: &IntentId, workload: Option<&str>) -> Option<Which> {
    let log = managers.orchestrator.log_of(intent, workload)?;
    let (placement, kept) = match log.place {
        LogPlace::Live(request) => (managers.vfabric.consumer().placement_of(request), None),
        LogPlace::Kept(lines) => (None, Some(lines.to_vec())),
    };
    let services = services_of(managers, intent, log.replica, placement).unwrap_or_default();
    let placement = placement.map(|placement| match placement {
        Placement::Local(allocation) => allocation.to_string(),
        Placement::Remote(contract) => contract.to_string(),
    });
    Some(Which { replica: log.replica.to_owned(), placement, services, kept })
}
