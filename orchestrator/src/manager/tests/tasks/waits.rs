//! The reasons and deadlines of slots that are held up.

use super::*;
use crate::messages::Transfer;

#[test]
fn job_fails_if_no_provider_starts_it_or_no_worker_can_be_reached() {
    for (status, waiting, failure) in [
        (Status::Starting, "download and start", "has not started the workload"),
        (Status::Running, "can't be reached", "gave up after 5m"),
    ] {
        let mut batch = Batch::with("count: 1", |batch, _| batch.status = status);
        batch.pass(20);
        assert!(batch.reason().contains(waiting), "{}", batch.reason());
        batch.pass(8 * 3600);
        assert!(batch.has_ended(), "{}", batch.reason());
        assert!(batch.reason().contains(failure), "{}", batch.reason());
    }
}

#[test]
fn slot_waits_as_long_as_its_task_has_run_and_leaves_its_data() {
    for (news, reason) in [(SlotNews::Disconnected, "reached"), (SlotNews::Transfer(Transfer::Stalls), "stalled")] {
        let mut batch = Batch::new("count: 1");
        batch.connect(0);
        batch.begin(0, Some(1));
        batch.pass(1000);
        batch.finish(0, 1);
        batch.report(0, news);
        batch.pass(990);
        assert!(batch.closed.is_empty());
        assert!(batch.reason().contains(reason));
        batch.pass(20);
        batch.connect(1);
        assert_eq!((batch.kept(), batch.plan(1), &*batch.reason()), (vec![Keep::Data], &[1][..], ""));
    }
}

#[test]
fn full_disk_stops_the_job_after_a_day_and_a_retry_returns_to_its_results() {
    let mut batch = Batch::new("count: 1");
    batch.connect(0);
    batch.finish(0, 1);
    batch.report(0, SlotNews::Transfer(Transfer::LacksSpace));
    assert!(batch.reason().contains("disk is nearly full"));
    assert!(!batch.reason().contains("this node"), "a lab's member would take it for the laptop");
    batch.pass(25 * 3600);
    assert_eq!((batch.has_ended(), batch.kept()), (true, vec![Keep::Data]));
    let out = batch.harness.restart();
    assert!(out.iter().any(|effect| matches!(effect, Effect::Vfabric(ToVfabric::Undeploy { keep: Keep::Data, .. }))));
    batch.control(UserCommand::RetryTasks(Box::default()));
    assert!(batch.effects.iter().any(|effect| matches!(effect, Effect::Rear(ToRear::Acquire { data: Some(_), .. }))));
}
