//! Workloads that start after others.

use rear_proto::workload::{Cause, Reason, Restart};

use super::*;
use crate::intent::{Condition, Image};

/// Returns an intent in which `web` starts when both replicas of `db` are ready, and `setup` has succeeded.
fn shop() -> Intent {
    let mut shop = intent(&[("db", 2), ("setup", 1), ("web", 1)]);
    shop.workloads[1].workload.restart = Restart::Never;
    shop.workloads[1].after = [("db".to_owned(), Condition::Ready)].into();
    shop.workloads[2].after = [("db".to_owned(), Condition::Ready), ("setup".to_owned(), Condition::Succeeded)].into();
    shop
}

/// Returns the names of the deployed replicas.
fn deployed(out: &[Effect]) -> Vec<String> {
    let name = |effect: &Effect| match effect {
        Effect::Vfabric(ToVfabric::Deploy { workload, .. }) => Some(workload.name.clone()),
        _ => None,
    };
    out.iter().filter_map(name).collect()
}

/// Gives each request a place at a provider, and returns the replicas that start.
fn place(harness: &mut Harness, requests: &[RequestId]) -> Vec<String> {
    let mut out = Vec::new();
    for (number, &request) in (1..).zip(requests) {
        harness.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: None }));
        out.extend(harness.handle(ready(request, number)));
    }
    deployed(&out)
}

/// Reports a status, and returns the replicas that start.
fn report(harness: &mut Harness, request: RequestId, status: Status) -> Vec<String> {
    let is_final = status.is_final();
    let mut out = harness.handle(Input::Manager(ToOrchestrator::Status { request, status }));
    if is_final {
        out.extend(harness.handle(Input::Manager(ToOrchestrator::LastLines { request, lines: Vec::new() })));
    }
    deployed(&out)
}

/// Restarts the node, and returns the requests for the former places.
fn restart(harness: &mut Harness) -> Vec<RequestId> {
    let adopted = |effect: &Effect| match effect {
        Effect::Rear(ToRear::Adopt { request, .. }) => Some(*request),
        _ => None,
    };
    harness.restart().iter().filter_map(adopted).collect()
}

/// Submits an intent like [`shop`], and lets it come as far as the start of `setup`.
fn until_setup(intent: Intent) -> (Harness, Vec<RequestId>) {
    let mut harness = Harness::new();
    let requests = harness.submit_intent(intent);
    assert_eq!(place(&mut harness, &requests), ["db-1", "db-2"]);
    assert_eq!(report(&mut harness, requests[0], Status::Running), [""; 0]);
    assert_eq!(harness.view().reason.unwrap(), "workload 'setup' starts when 'db-2' is ready");
    assert_eq!(report(&mut harness, requests[1], Status::Running), ["setup"]);
    (harness, requests)
}

#[test]
fn workload_starts_when_the_others_are_ready_or_have_succeeded() {
    let (mut harness, requests) = until_setup(shop());
    assert_eq!(report(&mut harness, requests[2], Status::Running), [""; 0]);
    let view = harness.view();
    assert_eq!(view.phase, Phase::Deploying);
    assert_eq!(view.reason.unwrap(), "workload 'web' starts when 'setup' has succeeded");
    assert_eq!(view.workloads[3].reason.as_deref(), Some("it starts when 'setup' has succeeded"));
    assert_eq!(report(&mut harness, requests[2], Status::Succeeded), ["web"]);
    assert_eq!(harness.view().reason, None);
    report(&mut harness, requests[3], Status::Running);
    assert_eq!(harness.view().phase, Phase::Running);
}

#[test]
fn after_a_restart_only_the_workloads_wait_that_have_not_started() {
    let (mut harness, _) = until_setup(shop());
    let requests = restart(&mut harness);
    assert_eq!(place(&mut harness, &requests), ["db-1", "db-2", "setup"]);
    assert_eq!(report(&mut harness, requests[2], Status::Succeeded), [""; 0]);
    report(&mut harness, requests[0], Status::Running);
    assert_eq!(report(&mut harness, requests[1], Status::Running), ["web"]);
}

#[test]
fn workload_that_runs_once_and_has_only_waited_gets_another_place() {
    let mut harness = Harness::new();
    let requests = harness.submit_intent(shop());
    place(&mut harness, &requests);
    let setup = restart(&mut harness)[2];
    let out = requests_in(&harness.handle(ended(setup)));
    assert!(out.iter().any(|request| request.starts_with("look up")), "{out:?}");
}

#[test]
fn pod_fails_instead_of_waiting_for_a_failed_one() {
    let mut intent = shop();
    for component in &mut intent.workloads {
        component.workload.image = Image::Oci("shop".to_owned());
        component.workload.make_pod();
    }
    let (mut harness, requests) = until_setup(intent);
    let reason = Reason::new(Cause::Exited(1), "exited with code 1");
    assert_eq!(report(&mut harness, requests[2], Status::Failed { reason }), [""; 0]);
    let view = harness.view();
    let web = &view.workloads[3];
    assert_eq!((web.status.as_str(), web.contract), ("Failed", None));
    assert_eq!(web.reason.as_deref(), Some("it did not start, since workload 'setup' failed: exited with code 1"));
    assert_eq!(view.reason.unwrap(), "workload 'setup' failed: exited with code 1");
}

#[test]
fn change_without_the_order_starts_the_waiting_workload() {
    let (mut harness, _) = until_setup(shop());
    let mut intent = shop();
    intent.workloads.iter_mut().for_each(|component| component.after.clear());
    let out = harness.handle(Input::Update { ticket: Ticket(2), id: ID, intent });
    // The others keep running, and only lose their stop order.
    assert_eq!(deployed(&out), ["db-1", "db-2", "setup", "web"]);
    assert!(!out.iter().any(|effect| matches!(effect, Effect::Vfabric(ToVfabric::Undeploy { .. }))));
    assert_eq!(harness.view().reason, None);
}

#[test]
fn file_with_an_order_that_never_ends_is_refused() {
    let read = |first: &str, second: &str| {
        let workload = |name, more| format!("{{name: {name}, image: a, resources: {{cpu: 1, memory: 1Mi}}, {more}}}");
        let workloads = [workload("a", first), workload("b", second)].join(", ");
        let text = format!(
            "{{apiVersion: tombolo/v1, kind: Intent, metadata: {{name: t}}, spec: {{workloads: [{workloads}]}}}}"
        );
        parse(&text).map(drop).map_err(|error| error.to_string())
    };
    read("restart: never", "after: {a: succeeded}").unwrap();
    for (first, second, why) in [
        ("after: {b: ready}", "after: {a: ready}", "'a' would wait for itself"),
        ("replicas: 1", "after: {c: ready}", "there is no workload 'c'"),
        ("restart: always", "after: {a: succeeded}", "it never succeeds"),
        ("replicas: 1", "after: {a: healthy}", "use ready or succeeded"),
    ] {
        let error = read(first, second).unwrap_err();
        assert!(error.contains(why), "{error}");
    }
}

#[test]
fn long_job_runs_on_while_the_workload_after_it_finds_no_other_place() {
    let (mut harness, requests) = until_setup(shop());
    report(&mut harness, requests[2], Status::Running);
    harness.now = harness.now + Span::secs(2 * 86_400);
    assert_eq!((harness.manager.waiting(harness.now).count(), harness.view().times.running), (0, None));
    assert_eq!(requests_in(&harness.handle(ended(requests[3]))), ["release 4", "look up 5"]);
    let request = RequestId(5);
    harness.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: None }));
    let out = harness.handle(Input::Manager(ToOrchestrator::Failed { request, refusal: no_capacity() }));
    assert_eq!((requests_in(&out), harness.view().phase), (Vec::new(), Phase::Discovering));
}

#[test]
fn order_that_is_added_during_the_first_search_applies() {
    let mut harness = Harness::new();
    let mut unordered = shop();
    unordered.workloads.iter_mut().for_each(|component| component.after.clear());
    let requests = harness.submit_intent(unordered);
    harness.handle(Input::Update { ticket: Ticket(2), id: ID, intent: shop() });
    assert_eq!(place(&mut harness, &requests), ["db-1", "db-2"]);
}

#[test]
fn first_step_still_waits_for_its_provider_after_a_restart() {
    let mut intent = shop();
    intent.workloads[1].workload.restart = Restart::OnFailure;
    let (mut harness, _) = until_setup(intent);
    harness.now = harness.now + Span::secs(3600);
    let requests = restart(&mut harness);
    place(&mut harness, &requests);
    report(&mut harness, requests[2], Status::Running);
    let silent = ToOrchestrator::Silent { request: requests[2], lasts: Config::default().lease };
    assert_eq!(requests_in(&harness.handle(Input::Manager(silent))), [""; 0]);
}

#[test]
fn stop_order_follows_the_longest_chain_of_dependents_and_tolerates_cycles() {
    let mut shop = intent(&[("web", 1), ("api", 1), ("jobs", 1), ("db", 1), ("lone", 1)]);
    for (component, needed) in shop.workloads.iter_mut().zip(["api db", "jobs", "api db"]) {
        let needed = needed.split(' ').map(str::to_owned).collect();
        component.depends_on = [(component.workload.name.clone(), needed)].into();
    }
    let mut harness = Harness::new();
    let mut ranks = Vec::new();
    for (number, request) in (1..).zip(harness.submit_intent(shop)) {
        harness.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: None }));
        for effect in harness.handle(ready(request, number)) {
            if let Effect::Vfabric(ToVfabric::Deploy { options, .. }) = effect {
                ranks.push(options.stop_order.map(|order| order.rank));
            }
        }
    }
    assert_eq!(ranks, [0, 1, 1, 2, 0].map(Some));
}

/// Runs `web` after `db`, and then preempts `db`, whose next request is number 3.
fn with_preempted_database() -> Harness {
    let mut shop = intent(&[("db", 1), ("web", 1)]);
    shop.workloads[1].after = [("db".to_owned(), Condition::Ready)].into();
    shop.workloads[1].workload.retries = Some(1);
    let mut harness = Harness::new();
    let requests = harness.submit_intent(shop);
    place(&mut harness, &requests);
    report(&mut harness, requests[0], Status::Running);
    report(&mut harness, requests[1], Status::Running);
    super::preemption::give_notice(&mut harness);
    harness.handle(ended(requests[0]));
    harness
}

#[test]
fn dependent_waits_again_for_a_preempted_workload() {
    let mut harness = with_preempted_database();
    harness.handle(ended(RequestId(2)));
    assert_eq!(place(&mut harness, &[RequestId(4), RequestId(3)]), ["db"]);
    assert_eq!(report(&mut harness, RequestId(3), Status::Running), ["web"]);
}

#[test]
fn crashes_are_blamed_on_a_preempted_dependency_until_it_is_back() {
    let mut harness = with_preempted_database();
    let gives_up = |harness: &mut Harness, seconds| {
        let status = Status::BackingOff { reason: Reason::new(Cause::Exited(1), "exit"), delay: Span::secs(seconds) };
        let out = harness.handle(Input::Manager(ToOrchestrator::Status { request: RequestId(2), status }));
        out.iter().any(|effect| matches!(effect, Effect::Vfabric(ToVfabric::GiveUp { .. })))
    };
    assert_eq!([1, 2, 4].map(|seconds| gives_up(&mut harness, seconds)), [false; 3]);
    super::preemption::refuse(&mut harness, 3, Some(manager_messages::Outlook::NextInLine));
    assert!(harness.view().standing.problem.unwrap().starts_with("no room for db"));
    assert!((0..5).any(|_| requests_in(&harness.wake()).contains(&"look up 4".to_owned())));
    place(&mut harness, &[RequestId(4)]);
    report(&mut harness, RequestId(4), Status::Running);
    assert_eq!([8, 16].map(|seconds| gives_up(&mut harness, seconds)), [false, true]);
}

#[test]
fn services_that_share_a_workload_stop_after_their_dependents() {
    let mut shop = super::image_volumes::service();
    let only = &mut shop.workloads[0];
    let pod = only.workload.make_pod().unwrap();
    for name in ["web", "api", "lone"] {
        pod.containers.push(rear_proto::pod::Container { name: name.to_owned(), ..pod.containers[0].clone() });
    }
    let first = pod.containers[0].name.clone();
    only.workload.data.resumes = true;
    only.depends_on = [("web".to_owned(), vec!["api".to_owned()]), ("api".to_owned(), vec![first])].into();
    let mut harness = Harness::new();
    let request = harness.submit_intent(shop)[0];
    harness.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: None }));
    let order = harness.handle(ready(request, 1)).into_iter().find_map(|effect| {
        let Effect::Vfabric(ToVfabric::Deploy { options, .. }) = effect else { return None };
        options.stop_order
    });
    assert_eq!(order.unwrap().containers[..4], [2, 0, 1, 0]);
}
