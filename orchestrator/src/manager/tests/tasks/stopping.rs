//! Jobs that end early, and providers that leave.

use super::*;

fn interrupt(batch: &mut Batch, slot: usize, task: u32) {
    batch.report(slot, SlotNews::Interrupted(Attempt::first(task)));
}

fn is_stopped(batch: &Batch) -> bool {
    batch.harness.view().tasks.unwrap().is_stopped
}

fn stopped_while_running() -> Batch {
    let mut batch = Batch::new("count: 9, atOnce: 1");
    batch.connect(0);
    batch.begin(0, Some(1));
    batch.control(UserCommand::StopTasks);
    batch
}

#[test]
fn job_ends_only_after_its_interrupted_and_finished_tasks_have_arrived() {
    let mut batch = Batch::new("count: 9, atOnce: 1");
    batch.connect(0);
    batch.finish(0, 1);
    batch.begin(0, Some(2));
    batch.control(UserCommand::StopTasks);
    assert!(batch.effects.iter().any(|effect| matches!(effect, Effect::Job(JobOrder::Give { interrupts: true, .. }))));
    assert!(batch.plan(0).is_empty());
    assert!(batch.reason().starts_with("stopping"));
    interrupt(&mut batch, 0, 2);
    // This report has crossed the confirmation.
    batch.finish(0, 2);
    assert!(!batch.has_ended());
    assert!(batch.closed.is_empty());
    batch.end(0, (1, 1), 0);
    assert_eq!((batch.has_ended(), batch.counts(), &batch.closed), (true, (1, 0), &batch.slots));
}

#[test]
fn limits_interrupt_the_running_tasks() {
    for (max_failures, deadline) in [(Some(0), None), (None, Some(Span::secs(5)))] {
        let mut batch = Batch::with("count: 2, atOnce: 2", |_, intent| {
            let tasks = intent.workloads[0].tasks.as_mut().unwrap();
            (tasks.max_failures, tasks.deadline) = (max_failures, deadline);
        });
        (0..2).for_each(|slot| batch.connect(slot));
        batch.begin(1, Some(2));
        batch.end(0, (1, 1), 1);
        batch.pass(30);
        assert!(!batch.has_ended());
        assert!(batch.plan(1).is_empty());
        batch.control(UserCommand::StopTasks);
        interrupt(&mut batch, 1, 2);
        assert!(batch.has_ended());
        assert!(batch.reason().contains("limit"));
        assert!(!is_stopped(&batch));
    }
}

#[test]
fn stop_goes_on_after_a_restart() {
    let mut batch = stopped_while_running();
    let out = batch.harness.restart();
    batch.plans.clear();
    batch.follow(&out);
    let progress = Progress { running: Some(Attempt::first(1)), finished: Vec::new() };
    batch.report(1, SlotNews::Connected { connection: 2, progress });
    assert!(!batch.has_ended());
    assert!(batch.plan(1).is_empty());
    interrupt(&mut batch, 1, 1);
    assert_eq!(batch.reason(), "workload 'a' failed: it was stopped by the user");
}

#[test]
fn job_counts_as_stopped_from_its_end_until_a_retry() {
    let mut batch = stopped_while_running();
    assert!(!is_stopped(&batch));
    interrupt(&mut batch, 0, 1);
    batch.harness.restart();
    assert!(is_stopped(&batch));
    batch.control(UserCommand::RetryTasks(Box::default()));
    assert!(!is_stopped(&batch));
}

#[test]
fn job_ends_when_an_old_worker_has_killed_its_task() {
    let mut batch = stopped_while_running();
    batch.begin(0, None);
    assert!(batch.has_ended());
}

#[test]
fn stop_waits_briefly_for_a_task_that_may_have_begun() {
    let mut batch = Batch::new("count: 1");
    batch.connect(0);
    batch.control(UserCommand::StopTasks);
    assert!(!batch.has_ended());
    batch.pass(3);
    assert!(batch.has_ended());
}

#[test]
fn stop_leaves_the_results_of_an_unreachable_worker_at_its_provider() {
    let mut batch = stopped_while_running();
    batch.report(0, SlotNews::Disconnected);
    batch.pass(60);
    assert!(batch.has_ended());
    assert!(batch.reason().contains("could not be collected"));
    assert_eq!(batch.kept(), [Keep::Data]);
}

#[test]
fn leaving_providers_use_up_neither_retries_nor_losses() {
    let mut batch = Batch::new("count: 1");
    for slot in 0..12 {
        batch.connect(slot);
        assert_eq!(batch.plan(slot), [1]);
        batch.begin(slot, Some(1));
        if slot % 2 == 0 {
            interrupt(&mut batch, slot, 1);
            assert!(batch.plan(slot).is_empty());
            batch.report(slot, SlotNews::Disconnected);
        } else {
            let request = batch.slots[slot];
            let reason = EndReason::Released;
            batch.handle(Input::Manager(ToOrchestrator::Ended { request, reason, text: String::new() }));
        }
    }
    assert_eq!(batch.counts(), (0, 0));
}

#[test]
fn interrupted_task_fails_if_it_must_not_run_twice() {
    let mut batch = Batch::with("count: 1", |_, intent| {
        intent.workloads[0].workload.restart = rear_proto::workload::Restart::Never
    });
    batch.connect(0);
    interrupt(&mut batch, 0, 1);
    assert_eq!(batch.counts(), (0, 1));
}
