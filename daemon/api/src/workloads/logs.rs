//! Reads the log of a replica: its present run from its provider, and the runs that are over from the intent.

use agent::{Command, CommandResponse, Managers};
use daemon_http::{
    body::{Path, UrlQuery},
    problem::Problem,
};
use daemon_views::tables as view;
use kernel::{IntentId, Span};
use orchestrator::{
    Phase,
    view::{Continuation, LaterLines, WholeLog},
};
use rear_proto::{Code, local::Placement, workload::LogLine};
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
#[derive(Default)]
struct Which {
    log: WholeLog,
    placement: Option<String>,
    /// The services that write to its log.
    services: Vec<String>,
}

/// Returns lines of a service or a replica, starting with number `from`. Waits a while if there are none yet.
async fn read(state: &State, intent: IntentId, name: Option<String>, from: u64, wait: Span) -> Answer<Logs> {
    let find = move |managers: &Managers, _| {
        let Some(name) = name else { return Ok(None) };
        let definition = managers.orchestrator.definition_for_logs(&intent);
        let place = match definition.and_then(|definition| definition.find_service(&name)) {
            Some(place) => place,
            None => services::find(managers, &intent, &name)?,
        };
        let has_log = managers.orchestrator.whole_log(&intent, Some(&place.workload), u64::MAX).is_some();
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
    let (before, _) = look_up(state, intent, workload.clone(), from).await?;
    let run = match before {
        Some(Which { log: WholeLog { ref kept, later: LaterLines::Live(_, ref run), .. }, .. }) if kept.is_empty() => {
            run.clone()
        }
        Some(which) => return Ok(axum::Json(which.kept_chunk(service, from))),
        // The agent's refusal says why there is no log.
        None => Continuation::default(),
    };
    let first = run.number(0);
    let command = Command::Logs { intent, workload: workload.clone(), from: from.saturating_sub(first), wait };
    let response = state.0.agent.command(command).await;

    // The run may have ended during the request. The response could then be about the next run.
    let (after, is_deleted) = look_up(state, intent, workload, from).await?;
    let was_there = before.is_some();
    let chunk = match (response, after) {
        (_, Some(which)) if which.log.kept_until != first => which.kept_chunk(service, from),
        (Ok(CommandResponse::Logs(lines, next)), after) => {
            let lines: Vec<_> = lines.iter().map(|line| run.place(line)).collect();
            after.or(before).unwrap_or_default().chunk(&lines, run.number(next), service)
        }
        (Ok(other), _) => return Err(unexpected(&other)),
        (Err(_), Some(which)) if which.log.later == LaterLines::None => which.kept_chunk(service, from),
        // One run has just stopped, or the next one has yet to start.
        (Err(refusal), Some(which)) if refusal.code() == Code::NotFound && which.log.has_earlier_run => {
            which.chunk(&[], from, service)
        }
        // The intent was deleted during the request, which is the end of its log.
        (Err(_), None) if was_there && is_deleted && wait > Span::ZERO => {
            Logs { lines: Vec::new(), next: from, ended: true, workload: None, placement: None, skipped: None }
        }
        (Err(refusal), _) => suspension::explain(state, intent, Err(refusal)).await?,
    };
    Ok(axum::Json(chunk))
}

impl Which {
    /// Returns the lines that this node has itself.
    fn kept_chunk(&self, service: Option<&str>, from: u64) -> Logs {
        // A log without any line repeats the number of the request.
        let next = if self.log.kept_until == 0 { from } else { self.log.kept_until };
        Logs { ended: self.log.later == LaterLines::None, ..self.chunk(&self.log.kept, next, service) }
    }

    /// Returns the lines, without those of other services than the requested one.
    fn chunk(&self, lines: &[LogLine], next: u64, service: Option<&str>) -> Logs {
        let lines = lines.iter().map(|line| attributed(line, &self.services));
        let (lines, others): (Vec<_>, Vec<_>) =
            lines.partition(|line| service.zip(line.service.as_deref()).is_none_or(|(wanted, own)| wanted == own));
        let skipped = (service.is_some() && self.services.len() > 1).then_some(others.len() as u64);
        let workload = Some(self.log.replica.clone());
        Logs { lines, next, ended: false, placement: self.placement.clone(), skipped, workload }
    }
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

/// Returns the log from line number `from` on, and whether the intent is deleted.
async fn look_up(
    state: &State,
    intent: IntentId,
    workload: Option<String>,
    from: u64,
) -> Result<(Option<Which>, bool), Problem> {
    let find = move |managers: &Managers, _| {
        let is_deleted = managers.orchestrator.phase(&intent).is_none_or(|phase| phase == Phase::Deleted);
        (which(managers, &intent, workload.as_deref(), from), is_deleted)
    };
    Ok(state.0.agent.read(find).await?)
}

fn which(managers: &Managers, intent: &IntentId, workload: Option<&str>, from: u64) -> Option<Which> {
    let log = managers.orchestrator.whole_log(intent, workload, from)?;
    let placement = match log.later {
        LaterLines::Live(request, _) => managers.vfabric.borrower().placement_of(request),
        LaterLines::AfterStart | LaterLines::None => None,
    };
    let placement = placement.map(|placement| match placement {
        Placement::Local(allocation) => allocation.to_string(),
        Placement::Remote(contract) => contract.to_string(),
    });
    let mut services = Vec::new();
    if let Some(component) = managers.orchestrator.definition_for_logs(intent)?.component(&log.component) {
        services.extend(component.service_names().into_iter().map(str::to_owned));
    }
    Some(Which { log, placement, services })
}
