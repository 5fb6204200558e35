//! Reads the log of a replica: from its provider, or from the intent once the replica has ended.

use agent::{Command, CommandResponse, Managers};
use daemon_http::problem::Problem;
use daemon_views::tables as view;
use kernel::{IntentId, Span};
use orchestrator::{Phase, view::LogPlace};
use rear_proto::{local::Placement, workload::LogLine};

use super::{
    State,
    answer::{Answer, unexpected},
    schema::Logs,
};

/// The replica whose log is read.
struct Which {
    replica: String,
    placement: Option<String>,
    /// The stored lines, if the replica has ended.
    kept: Option<Vec<LogLine>>,
}

/// Returns lines of a replica's log, starting with number `from`. Waits a while if there are none yet.
pub(crate) async fn read(
    state: &State,
    intent: IntentId,
    workload: Option<String>,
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
            }));
        }
        (Err(refusal), None) => return Err(Problem::from(refusal)),
    };
    let ended = kept.is_some_and(|kept| LogLine::read_from(kept, next).0.is_empty());
    let lines = lines.iter().map(view::log_line).collect();
    let placement = which.as_ref().and_then(|which| which.placement.clone());
    Ok(axum::Json(Logs { lines, next, ended, placement, workload: which.map(|which| which.replica) }))
}

fn which(managers: &Managers, intent: &IntentId, workload: Option<&str>) -> Option<Which> {
    let log = managers.orchestrator.log_of(intent, workload)?;
    let (placement, kept) = match log.place {
        LogPlace::Live(request) => (managers.vfabric.placement_of(request), None),
        LogPlace::Kept(lines) => (None, Some(lines.to_vec())),
    };
    let placement = placement.map(|placement| match placement {
        Placement::Local(allocation) => allocation.to_string(),
        Placement::Remote(contract) => contract.to_string(),
    });
    Some(Which { replica: log.replica.to_owned(), placement, kept })
}
