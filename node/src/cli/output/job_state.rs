//! Describes the state of a job in one sentence, for tables and for its progress line.

use std::collections::BTreeSet;

use client::names;
use daemon::api::schema::{Intent, Phase, ReplicaStatus, Tasks};
use kernel::Span;

use crate::cells::{Cell, full_name, problem, short_node_id, silence, size, waiting};

/// Returns the state of a job as one sentence.
pub(crate) fn state(job: &Intent) -> String {
    let Some(tasks) = &job.tasks else { return String::new() };
    if job.lost {
        return job.reason.as_ref().map(Cell::cell).unwrap_or_default();
    }
    if tasks.ended {
        return outcome(job, tasks);
    }
    let mut parts = Vec::new();
    parts.extend((tasks.count > 1).then(|| format!("{} of {} done", tasks.succeeded + tasks.failed, tasks.count)));
    let providers: BTreeSet<_> = tasks.running.iter().map(|running| short_node_id(&running.node)).collect();
    let number = if tasks.count > 1 { format!("{} ", tasks.running.len()) } else { String::new() };
    parts
        .extend((!providers.is_empty()).then(|| format!("{number}running on {}", Vec::from_iter(providers).join(" "))));
    parts.extend((tasks.failed > 0).then(|| format!("{} failed", tasks.failed)));
    let remaining = tasks.remaining_ms.map(Span).filter(|left| *left >= Span::secs(1) && tasks.count > 1);
    parts.extend(remaining.map(|left| format!("about {} left", left.rounded())));
    parts.extend(obstacle(job, tasks));
    parts.extend(
        job.sending.map(|sending| format!("sent {} of {}", size(sending.done_bytes), size(sending.total_bytes))),
    );
    parts.join(", ")
}

/// Returns what the job, or one of its slots, is waiting for.
pub(crate) fn obstacle(job: &Intent, tasks: &Tasks) -> Option<String> {
    let silent = job.workloads.iter().find_map(|workload| workload.silent.as_ref()).map(silence);
    let has_begun = job.phase == Phase::Running && tasks.count > 1;
    let starting = || {
        job.workloads
            .iter()
            .find_map(|workload| workload.node)
            .filter(|_| !has_begun)
            .map(|node| format!("starting on {}", short_node_id(&node)))
    };
    let trouble = || job.problem.as_ref().and_then(|_| problem(job));
    silent.or_else(|| waiting(job)).or_else(trouble).or_else(|| tasks.running.is_empty().then(starting)?)
}

fn outcome(job: &Intent, tasks: &Tasks) -> String {
    let left = tasks.count.saturating_sub(tasks.succeeded + tasks.failed);
    let name = full_name(job);
    let mut text = format!("{} succeeded", tasks.succeeded);
    if let Some(only) = tasks.failures.first().filter(|_| tasks.count == 1) {
        return only.failure.reason.cell();
    }
    let summary = tasks.failure_summary.as_ref().map(|summary| format!(" ({})", summary.cell())).unwrap_or_default();
    if tasks.failed > 0 {
        text += &format!(", {} failed{summary}", tasks.failed);
    }
    if left > 0 {
        let own = job
            .workloads
            .iter()
            .filter(|workload| workload.status == ReplicaStatus::Failed)
            .find_map(|workload| workload.reason.as_ref());
        let reason =
            names::in_text(&own.or(job.reason.as_ref()).map_or_else(|| "it was deleted".to_owned(), Cell::cell));
        // If its failed tasks have stopped the job, the reason ends with the same summary.
        let reason = reason.strip_suffix(summary.as_str()).unwrap_or(&reason);
        text = if tasks.count == 1 { reason.to_owned() } else { format!("{text}, {left} left: {reason}") };
    }
    match (tasks.succeeded == tasks.count, tasks.count) {
        (true, 1) => "succeeded".to_owned(),
        (false, 2..) if job.phase != Phase::Deleted => {
            format!("{text}; run `tombolo job retry {name}` to retry the tasks that did not succeed")
        }
        _ => text,
    }
}
