//! Applications that need all ports run on machines, or within one cluster.

use manager_messages::{ClusterId, Together};

use super::{data::*, volume_changes::*, *};

const ON_MACHINES: &str = "runtime=all-ports";

fn cluster(number: u8) -> ClusterId {
    ClusterId::of_node(NodeId([number; 32]))
}

fn together(workloads: &[(&[&str], &[&str])]) -> Intent {
    let mut intent = application(workloads);
    intent.workloads.iter_mut().for_each(|workload| workload.workload.all_ports = true);
    intent
}

fn two_services() -> Intent {
    together(&[(&["db"], &["data"]), (&["web"], &[])])
}

/// Gives a request a place in the cluster with this number.
pub(super) fn place_in_cluster(harness: &mut Harness, request: u64, number: u8) -> Vec<Effect> {
    send(harness, ToOrchestrator::LookedUp { request: RequestId(request), local: None });
    send(harness, ToOrchestrator::InCluster { request: RequestId(request), cluster: cluster(number) });
    sell(harness, request, number)
}

/// Returns the last filter of each new search, and how it chooses.
fn searches(out: &[Effect]) -> Vec<(String, Option<Together>)> {
    let search = |effect: &Effect| match effect {
        Effect::Rear(ToRear::LookUp { selector, options, .. }) => {
            let last = rear_proto::Selector { filters: selector.filters.last().cloned().into_iter().collect() };
            Some((last.to_string(), options.together))
        }
        _ => None,
    };
    out.iter().filter_map(search).collect()
}

fn within(number: u8) -> (String, Option<Together>) {
    (rear_proto::Selector { filters: vec![cluster(number).filter()] }.to_string(), None)
}

fn deploys(out: &[Effect]) -> usize {
    out.iter().filter(|effect| matches!(effect, Effect::Vfabric(ToVfabric::Deploy { .. }))).count()
}

fn running_in_cluster(intent: Intent) -> Harness {
    let mut harness = Harness::new();
    harness.submit_intent(intent);
    place_in_cluster(&mut harness, 1, 5);
    assert_eq!(deploys(&place_in_cluster(&mut harness, 2, 5)), 2);
    for request in [1, 2] {
        status(&mut harness, request, Status::Running);
    }
    harness
}

#[test]
fn services_follow_the_one_that_has_found_room_only_in_a_cluster() {
    for is_first in [true, false] {
        let mut harness = Harness::new();
        harness.submit_intent(two_services());
        let out = if is_first {
            place_in_cluster(&mut harness, 1, 5);
            place(&mut harness, 2, 6)
        } else {
            place(&mut harness, 2, 6);
            place_in_cluster(&mut harness, 1, 5)
        };
        assert_eq!((searches(&out), deploys(&out)), (vec![within(5)], 0));
        assert!(requests_in(&out).contains(&"release 2".to_owned()));
        assert_eq!(deploys(&place_in_cluster(&mut harness, 3, 5)), 2);
    }
}

#[test]
fn a_cluster_without_room_for_all_comes_last_in_the_next_search() {
    let mut harness = Harness::new();
    harness.submit_intent(two_services());
    place_in_cluster(&mut harness, 1, 5);
    send(&mut harness, ToOrchestrator::Failed { request: RequestId(2), refusal: no_capacity() });
    release(&mut harness, 1);
    let choices: Vec<_> = searches(&harness.wake()).into_iter().map(|(_, together)| together).collect();
    assert_eq!(choices, [Some(Together { after: Some(cluster(5)) }); 2]);
}

#[test]
fn a_new_service_joins_the_others_also_after_a_restart() {
    let three = || together(&[(&["db"], &["data"]), (&["web"], &[]), (&["cache"], &[])]);
    let mut harness = running_in_cluster(two_services());
    harness.restart();
    assert_eq!(searches(&update(&mut harness, three())), [within(5)]);

    let mut harness = Harness::new();
    harness.submit_intent(two_services());
    for request in [1, 2] {
        place(&mut harness, request, 6);
    }
    assert_eq!(searches(&update(&mut harness, three())), [(ON_MACHINES.to_owned(), None)]);
}

#[test]
fn a_service_stays_near_the_data_of_one_that_has_lost_its_place() {
    let mut intent = two_services();
    intent.workloads[1].workload.data = Default::default();
    let mut harness = running_in_cluster(intent);
    harness.handle(ended(RequestId(1)));
    assert_eq!(searches(&harness.handle(ended(RequestId(2)))), [within(5)]);
}

#[test]
fn all_volumes_move_to_the_same_cluster() {
    let mut harness = running_in_cluster(together(&[(&["db"], &["data"]), (&["queue"], &["jobs"])]));
    for (request, key) in [(1, "data"), (2, "jobs")] {
        let used = [(key.to_owned(), 50)].into();
        send(&mut harness, ToOrchestrator::VolumeUse { request: RequestId(request), used });
    }
    let first = searches(&control(&mut harness, UserCommand::Move("second".into())));
    assert_eq!(Vec::from_iter(first.into_iter().map(|(_, together)| together)), [Some(Together::default())]);
    assert_eq!(searches(&place_in_cluster(&mut harness, 3, 6)), [within(6)]);
}

#[test]
fn services_with_listed_ports_may_run_anywhere() {
    let mut harness = Harness::new();
    harness.submit_intent(application(&[(&["db"], &["data"]), (&["web"], &[])]));
    place_in_cluster(&mut harness, 1, 5);
    assert_eq!(deploys(&place(&mut harness, 2, 6)), 2);
}

#[test]
fn in_a_cluster_a_service_does_not_start_before_one_that_it_depends_on() {
    let mut intent = together(&[(&["db"], &["data"]), (&["api"], &[]), (&["proxy"], &[])]);
    intent.workloads[1].after.insert("db".into(), crate::intent::Condition::Ready);
    intent.workloads[1..].iter_mut().for_each(|component| component.workload.data = Default::default());
    // Links may form a cycle.
    for dependent in [0, 2] {
        let name = intent.workloads[dependent].workload.name.clone();
        intent.workloads[dependent].depends_on.insert(name, vec!["api".into()]);
    }
    let mut harness = Harness::new();
    harness.submit_intent(intent);
    let started: usize = (1..=3).map(|request| deploys(&place_in_cluster(&mut harness, request, 5))).sum();
    assert_eq!((started, deploys(&status(&mut harness, 1, Status::Running))), (1, 2));

    // The same holds after a preemption, even if the proxy is the first to get a place again.
    for request in [2, 3] {
        status(&mut harness, request, Status::Running);
    }
    super::preemption::give_notice(&mut harness);
    let mut lose = |request| {
        let look_up = |effect: &Effect| {
            if let Effect::Rear(ToRear::LookUp { request, .. }) = effect { Some(request.0) } else { None }
        };
        harness.handle(ended(RequestId(request))).iter().find_map(look_up)
    };
    let proxy = [1, 2, 3].map(&mut lose)[2].unwrap();
    assert_eq!(deploys(&place_in_cluster(&mut harness, proxy, 5)), 0);
}

#[test]
fn cluster_with_volumes_must_confirm_that_it_isolates_before_an_update_relies_on_it() {
    let mut harness = running_in_cluster(two_services());
    let mut divided = two_services();
    divided.workloads[0].segments = Some([("back".to_owned(), Vec::new())].into());
    let out = harness.handle(Input::Update { ticket: Ticket(2), id: ID, intent: divided });
    let probe = out.iter().find_map(|effect| match effect {
        Effect::Rear(ToRear::Probe { request, selector, .. }) => Some((*request, selector.to_string())),
        _ => None,
    });
    let (request, selector) = probe.unwrap();
    assert!(selector.contains("no-isolation"), "{selector}");
    let out = send(&mut harness, ToOrchestrator::Failed { request, refusal: no_capacity() });
    assert!(format!("{out:?}").contains("within its networks"), "{out:?}");
    assert!(!harness.manager.intents[&ID].intent().needs_isolation());
}
