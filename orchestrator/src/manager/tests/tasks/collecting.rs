//! Results that are still at a provider when the contract ends.

use rear_proto::workload::Restart;

use super::{notices::running, *};

/// Ends the contract of the first slot, and refuses its orders until it looks elsewhere or the job ends. Returns how many seconds
/// that took.
fn refuse_collection(batch: &mut Batch) -> u64 {
    let ended = batch.harness.now;
    let end = ToOrchestrator::Ended { request: batch.slots[0], reason: EndReason::Forgotten, text: String::new() };
    let mut effects = batch.harness.handle(Input::Manager(end));
    while !batch.has_ended() && !effects.iter().any(|effect| matches!(effect, Effect::Rear(ToRear::LookUp { .. }))) {
        assert!(!deletes(&effects));
        assert!(batch.harness.now.since(ended) < Span::secs(100_000));
        let order = effects.iter().find_map(|effect| {
            if let Effect::Rear(ToRear::Acquire { request, .. }) = effect { Some(*request) } else { None }
        });
        let refusal = rear_proto::Code::Unavailable.into();
        effects = match order {
            Some(request) => batch.harness.handle(Input::Manager(ToOrchestrator::Failed { request, refusal })),
            None => batch.harness.wake(),
        };
    }
    batch.follow(&effects);
    batch.harness.now.since(ended).to_std().as_secs()
}

/// Returns whether there is an order without a CPU, which only deletes data.
fn deletes(effects: &[Effect]) -> bool {
    effects
        .iter()
        .any(|effect| matches!(effect, Effect::Rear(ToRear::Acquire { selector, .. }) if selector.need().cpu.is_zero()))
}

#[test]
fn slot_waits_for_a_checkpoint_as_long_as_the_work_has_taken() {
    let mut batch = running("count: 1");
    batch.pass(3600);
    assert!((3600..4000).contains(&refuse_collection(&mut batch)));
}

#[test]
fn task_that_must_not_run_twice_waits_as_long_as_its_result_is_kept() {
    let mut batch = Batch::with("count: 1", |_, intent| intent.workloads[0].workload.restart = Restart::Never);
    batch.connect(0);
    assert!(refuse_collection(&mut batch) >= 86_400);
    assert_eq!(batch.counts(), (0, 1));
}

#[test]
fn results_stay_until_the_job_has_finished_or_is_deleted() {
    for is_deleted in [false, true] {
        let mut batch = running("count: 1");
        batch.providers.push(3);
        refuse_collection(&mut batch);
        batch.connect(1);
        batch.pass(600);
        assert!(!deletes(&batch.effects));
        if is_deleted {
            batch.handle(Input::Delete { ticket: Ticket(2), id: ID, deletes_data: false });
        } else {
            batch.end(1, (1, 1), 0);
        }
        assert!(deletes(&batch.effects));
    }
}

#[test]
fn slot_returns_to_its_results_if_their_provider_has_room_first() {
    let mut batch = running("count: 1");
    refuse_collection(&mut batch);
    assert!(batch.effects.iter().any(|effect| matches!(effect, Effect::Rear(ToRear::Acquire { data: Some(_), .. }))));
    let progress = Progress { running: None, finished: vec![Attempt::first(1)] };
    batch.report(2, SlotNews::Connected { connection: 1, progress });
    assert!(batch.plan(2).is_empty());
}

#[test]
fn collector_replaces_a_lost_worker_and_never_repeats_a_task_that_must_not_run_twice() {
    for (finished, failed) in [(vec![Attempt::first(1)], 0), (Vec::new(), 1)] {
        let mut batch = Batch::with("count: 1", |_, intent| intent.workloads[0].workload.restart = Restart::Never);
        batch.connect(0);
        let request = batch.slots[0];
        let status = Status::Failed { reason: rear_proto::workload::Reason::new(Cause::Lost, "its node restarted") };
        batch.handle(Input::Manager(ToOrchestrator::Status { request, status }));
        batch.handle(Input::Manager(ToOrchestrator::LastLines { request, lines: Vec::new() }));
        assert_eq!(batch.kept(), [Keep::Data; 2]);
        let request = batch.slots[1];
        batch.handle(Input::Manager(ToOrchestrator::Undeployed { request, is_confirmed: true }));
        batch.handle(Input::Manager(ToOrchestrator::Status { request, status: Status::Running }));
        batch.report(1, SlotNews::Connected { connection: 1, progress: Progress { running: None, finished } });
        assert_eq!(batch.counts(), (0, failed));
        assert!(batch.harness.view().tasks.unwrap().running.is_empty());
        assert!(
            failed > 0 || batch.harness.view().standing.problem.unwrap().starts_with("fetching the remaining results")
        );
    }
}
