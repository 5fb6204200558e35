//! Slots whose provider wants its machine back.

use rear_proto::{data::Deletion, lending::NoticeCause, workload::Restart};

use super::*;

fn notice(batch: &mut Batch, slot: usize) {
    let request = batch.slots[slot];
    batch.handle(Input::Manager(ToOrchestrator::Notice { request, left: Span::secs(120), cause: NoticeCause::Owner }));
}

pub(super) fn running(tasks: &str) -> Batch {
    let mut batch = Batch::new(tasks);
    batch.connect(0);
    batch.begin(0, Some(1));
    batch
}

#[test]
fn slot_closes_after_its_task_and_leaves_no_data() {
    let mut batch = running("count: 9, atOnce: 1");
    notice(&mut batch, 0);
    assert!(batch.plan(0) == [1]);
    assert!(batch.closed.is_empty());
    batch.end(0, (1, 1), 0);
    assert_eq!(batch.kept(), [Keep::Nothing(Deletion::Owner)]);
    batch.connect(1);
    assert_eq!(batch.plan(1), [2]);
}

#[test]
fn interruptions_are_counted_across_restarts() {
    let mut batch = running("count: 1");
    notice(&mut batch, 0);
    batch.report(0, SlotNews::Interrupted(Attempt::first(1)));
    batch.harness.restart();
    assert_eq!((batch.harness.view().tasks.unwrap().interruptions, batch.counts()), (1, (0, 0)));
}

#[test]
fn task_that_must_not_run_twice_moves_once_its_worker_confirms_that_it_has_not_begun() {
    let mut batch = Batch::with("count: 1", |_, intent| intent.workloads[0].workload.restart = Restart::Never);
    batch.connect(0);
    notice(&mut batch, 0);
    assert!(batch.closed.is_empty());
    batch.report(0, SlotNews::Leaving);
    batch.connect(1);
    assert_eq!(batch.plan(1), [1]);
}

#[test]
fn task_that_keeps_saving_checkpoints_survives_any_number_of_losses() {
    let mut batch = Batch::new("count: 1");
    for _ in 0..12 {
        batch.connect(0);
        batch.begin(0, Some(1));
        batch.report(0, SlotNews::Checkpoint(1));
    }
    assert_eq!(batch.counts(), (0, 0));
}

#[test]
fn slot_stays_open_until_its_running_worker_has_said_whether_it_has_results() {
    let mut batch = Batch::new("count: 9, atOnce: 1");
    notice(&mut batch, 0);
    assert!(batch.closed.is_empty());
    batch.connect(0);
    assert_eq!(batch.closed, batch.slots[..1]);
}
