//! Reads the figures that only the lab's node has, for a member's queue, usage, users and status.
//!
//! The lab's node leaves out the contracts of the member that asks, so a member can add its own figures to the lab's
//! without counting anything twice.

use std::time::Duration;

use serde::de::DeserializeOwned;
use tokio::time::timeout;

use super::{
    calling::{LIST_TIMEOUT, LabError, LabNode},
    intents,
};
use crate::{
    State,
    schema::{Intent, LabSummary, Phase, QueueEntry, routes::CALLS},
};

/// How long a list waits that fails without the lab's figures: long enough for a busy node.
const FIGURES_TIMEOUT: Duration = Duration::from_secs(10);
const REMEDY: &str = "to see only this machine's figures, pass --here";

/// Returns a list of the lab's node; `None` if this node has no lab, or if the caller only wants what is `here`.
pub(crate) async fn list<T: DeserializeOwned>(
    state: &State,
    path: &str,
    here: bool,
) -> Result<Option<Vec<T>>, LabError> {
    if here {
        return Ok(None);
    }
    let Some(lab) = LabNode::in_use(state).await else { return Ok(None) };
    match read(state, &lab, path, FIGURES_TIMEOUT).await {
        Ok(rows) => Ok(Some(rows)),
        Err(LabError::Unreachable(text)) => Err(LabError::Unreachable(format!("{text}; {REMEDY}"))),
        Err(LabError::Refused(text)) => Err(LabError::Refused(format!("{text}; {REMEDY}"))),
    }
}

/// Like [`list`], but returns no rows for a lab's node that refuses this member, which then manages all its jobs itself.
pub(crate) async fn list_unless_refused<T: DeserializeOwned>(
    state: &State,
    path: &str,
    here: bool,
) -> Result<Vec<T>, LabError> {
    match list(state, path, here).await {
        Ok(rows) => Ok(rows.unwrap_or_default()),
        Err(LabError::Refused(_)) => Ok(Vec::new()),
        Err(error @ LabError::Unreachable(_)) => Err(error),
    }
}

/// Returns the work at the lab's node; `None` if this node has no lab.
pub(crate) async fn summary(state: &State) -> Option<LabSummary> {
    let lab = LabNode::in_use(state).await?;
    let reading = Box::pin(read::<QueueEntry>(state, &lab, CALLS.queue.path, LIST_TIMEOUT));
    let (queue, intents) = tokio::join!(reading, intents::current(state));

    let mut summary = LabSummary { node: lab.name.clone(), ..count_jobs(intents) };
    match queue {
        Ok(queue) => {
            let waiting = queue.iter().filter(|entry| entry.is_waiting()).count();
            summary.waiting = Some(waiting);
            summary.running = Some(queue.len() - waiting);
        }
        Err(LabError::Unreachable(text) | LabError::Refused(text)) => summary.problem = Some(text),
    }
    Some(summary)
}

async fn read<T: DeserializeOwned>(
    state: &State,
    lab: &LabNode,
    path: &str,
    limit: Duration,
) -> Result<Vec<T>, LabError> {
    let rows = timeout(limit, lab.read(state, path)).await;
    rows.unwrap_or_else(|elapsed| Err(lab.unreachable(elapsed)))
}

fn count_jobs(mut intents: Vec<Intent>) -> LabSummary {
    intents.sort_by_key(|intent| std::cmp::Reverse(intent.created_at));
    let mut summary = LabSummary::default();
    for Intent { name, phase, tasks, .. } in intents {
        let Some(tasks) = tasks else { continue };
        if phase == Phase::Failed && !tasks.stopped {
            summary.failed_jobs.push(name);
        } else if !phase.has_ended() {
            summary.unfinished_jobs += 1;
            if tasks.blocked.is_some() {
                summary.blocked_jobs.push(name);
            }
        }
    }
    summary
}
