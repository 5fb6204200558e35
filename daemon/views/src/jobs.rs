//! The tasks of jobs, and positions in the line, as JSON.

use orchestrator::{
    intent::OutKind,
    view::{FailedTask, Position, RunningTask, TasksView},
};
use rear_proto::{tasks::describe, workload::Cause};

use daemon_schema as schema;

pub(crate) const fn exit_code(cause: Cause) -> Option<i32> {
    if let Cause::Exited(code) = cause { Some(code) } else { None }
}

pub fn failure(cause: Cause) -> schema::Failure {
    schema::Failure { cause: cause.into(), exit_code: exit_code(cause), reason: describe(cause) }
}

pub const fn position(Position { number, starts }: Position) -> schema::Position {
    schema::Position { number, starts_at: starts }
}

pub(crate) fn tasks(view: &TasksView) -> schema::Tasks {
    let TasksView { count, succeeded, failed, running, failures, remaining, has_ended, out, input, sources, .. } =
        view.clone();
    let running =
        running.into_iter().map(|RunningTask { task, workload, node }| schema::RunningTask { task, workload, node });
    let failures = failures.into_iter().map(|failed: FailedTask| schema::FailedTask {
        task: failed.task,
        failure: schema::Failure { reason: failed.reason(), ..failure(failed.cause) },
    });
    let (files, out): (Vec<_>, Vec<_>) = out.into_iter().partition(|out| out.kind == OutKind::File);
    schema::Tasks {
        count,
        is_sweep: view.is_sweep,
        succeeded,
        failed,
        cpu: view.resources.cpu,
        memory: view.resources.memory,
        gpu: view.resources.gpu,
        per_contract: view.tasks_per_place,
        has_default_share: view.has_default_share,
        interruptions: view.interruptions,
        running: running.collect(),
        failures: failures.collect(),
        failure_summary: view.failure_summary.clone(),
        remaining_ms: remaining.map(|span| span.0),
        ended: has_ended,
        stopped: view.is_stopped,
        results_size: view.results_size,
        unfetched: view.is_unfetched,
        uncollected: view.has_uncollected_results,
        prices: view
            .prices
            .iter()
            .map(|(node, price)| schema::SlotPrice { node: *node, price: price.into() })
            .collect(),
        cost: view.cost.iter().map(|(currency, amount)| (currency.to_string(), *amount)).collect(),
        input,
        sources,
        after: view.after.clone(),
        waiting: view.is_waiting,
        awaited_by: view.awaited_by.clone(),
        blocked: view.blocked.clone(),
        imported: view.has_imported_image,
        has_local_folder: view.has_local_folder,
        is_shell: view.is_shell,
        images: view.images.clone(),
        shares_logins: view.shares_logins,
        out: out.iter().map(ToString::to_string).collect(),
        out_files: files.into_iter().map(|file| file.path).collect(),
    }
}
