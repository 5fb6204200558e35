//! When replicas leave an unreachable provider, and what they remember afterwards.

use rear_proto::workload::Reason;

use super::{
    data::{running, silent, status, update},
    *,
};
use crate::{intent::Kind, view::Condition};

const HOUR: Span = Span::secs(3600);

#[test]
fn a_workload_that_turns_out_to_be_a_server_keeps_running_and_then_leaves_after_one_lease() {
    let mut cache = intent(&[("cache", 1)]);
    let mut harness = running(cache.clone());
    harness.now = harness.now + HOUR;
    assert!(silent(&mut harness, Config::default().lease).is_empty());
    cache.workloads[0].workload.kind = Some(Kind::Server);
    assert!(harness.manager.is_submitted(&ID, &cache));
    assert!(!update(&mut harness, cache).iter().any(|effect| matches!(effect, Effect::Vfabric(_))));
    assert!(!silent(&mut harness, Config::default().lease).is_empty());
}

#[test]
fn time_that_this_node_sleeps_during_an_outage_is_not_counted_as_work() {
    let mut harness = running(intent(&[("sum", 1)]));
    harness.now = harness.now + HOUR;
    assert!(silent(&mut harness, Config::default().lease).is_empty());
    harness.now = harness.now + HOUR.times(8);
    assert!(silent(&mut harness, HOUR.divided(2)).is_empty());
    assert!(harness.view().workloads[0].silence.unwrap().until.unwrap() > harness.now);
    assert!(!silent(&mut harness, HOUR).is_empty());
}

#[test]
fn an_unreachable_provider_is_shown_before_the_lease_is_over() {
    let mut harness = running(intent(&[("sum", 1)]));
    assert!(silent(&mut harness, Span::secs(10)).is_empty());
    assert_eq!(harness.view().standing.condition, Condition::Silent);
    harness.handle(Input::Manager(ToOrchestrator::Heard { request: RequestId(1) }));
    assert_eq!(harness.view().standing.condition, Condition::Running);
}

#[test]
fn each_failure_counts_once_across_restarts_of_this_node() {
    let mut limited = intent(&[("sum", 1)]);
    limited.workloads[0].workload.retries = Some(1);
    let mut harness = running(limited);
    let fail = |harness: &mut Harness| {
        requests_in(&status(
            harness,
            1,
            Status::BackingOff { reason: Reason::from("exit code 3"), delay: Span::secs(1) },
        ))
    };
    assert!(fail(&mut harness).is_empty());
    harness.restart();
    harness.handle(ready(RequestId(1), 5));
    // The provider repeats its latest status.
    assert!(fail(&mut harness).is_empty());
    status(&mut harness, 1, Status::Running);
    harness.restart();
    harness.handle(ready(RequestId(1), 5));
    assert_eq!(fail(&mut harness), ["give up 1: exit code 3; it has failed 2 times"]);
}
