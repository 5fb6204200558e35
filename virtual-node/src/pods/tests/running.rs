//! A pod starts at its provider, or is tried again after a pause.

use rear_proto::workload::{Cause, Reason};
use serde_json::json;

use super::*;

#[test]
fn pod_starts_and_shows_the_state_that_the_provider_reports() {
    let mut harness = Harness::new(pod("Always"));
    assert_eq!(harness.settle(), ["start", "publish Pending"]);
    assert!(harness.manager.is_started(), "it has logs and connections");
    harness.run();
    assert_eq!(harness.settle(), ["publish Running"]);
    assert_eq!(harness.after(3600), [""; 0]);
}

#[test]
fn refused_pod_stays_pending_with_an_event_and_is_tried_again_after_growing_pauses() {
    let mut harness = Harness::new(pod("Never"));
    harness.refusal = Some("no such image".into());
    assert_eq!(harness.settle(), ["start", "publish Pending", "warn: no such image"]);
    assert!(!harness.manager.is_started());
    assert_eq!(harness.pod.status.as_ref().unwrap().message.as_deref(), Some("no such image"));
    for pause in [10, 20, 40, 80, 160, 300, 300] {
        assert_eq!(harness.manager.wake_at(), Some(harness.now + Span::secs(pause)));
        assert_eq!(harness.after(pause - 1), [""; 0]);
        assert_eq!(harness.after(1), ["start", "warn: no such image"]);
    }
    harness.refusal = None;
    assert_eq!(harness.after(300), ["start", "publish Pending"]);
}

#[test]
fn pod_that_the_provider_refuses_later_gets_a_new_intent() {
    let mut harness = Harness::new(pod("Always"));
    harness.settle();
    harness.progress = Some(Progress::Refused("the image runs as root".into()));
    assert_eq!(harness.settle(), ["publish Pending", "warn: the image runs as root"]);
    assert_eq!(harness.after(10), ["stop", "start", "publish Pending"]);
}

#[test]
fn pod_that_has_run_well_is_tried_again_after_the_first_pause() {
    let mut harness = Harness::new(pod("Always"));
    harness.refusal = Some("busy".into());
    harness.settle();
    harness.after(10);
    harness.refusal = None;
    harness.after(20);
    harness.run();
    harness.settle();
    harness.now = harness.now + Span::secs(3600);
    harness.progress = Some(Progress::Refused("busy".into()));
    harness.settle();
    assert_eq!(harness.after(10), ["stop", "start", "publish Pending"]);
}

#[test]
fn pod_whose_limits_exceed_the_node_is_replaced_by_its_controller() {
    let too_large = Some(Reason::new(Cause::TooLarge, "it needs more memory"));
    let mut harness = Harness::new(pod("Always"));
    harness.refusal.clone_from(&too_large);
    assert_eq!(harness.settle(), ["start", "publish Pending", "warn: it needs more memory"], "it has no controller");
    let mut owned = pod("Always");
    let owner = json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web", "uid": "1", "controller": true});
    owned["metadata"]["ownerReferences"] = json!([owner]);
    let mut harness = Harness::new(owned);
    harness.refusal = too_large;
    let actions = harness.settle();
    assert!(actions.contains(&"evict".to_owned()), "{actions:?}");
    assert!(harness.is_confirmed, "{actions:?}");
}

#[test]
fn pod_with_annotations_for_another_place_does_not_start() {
    let mut elsewhere = pod("Always");
    elsewhere["metadata"]["annotations"] = json!({"tombolo.io/selector": "location=IT"});
    let actions = Harness::new(elsewhere).settle();
    assert!(actions.len() == 2, "{actions:?}");
    assert!(actions[1].contains("ask for a placement"), "{actions:?}");
}

#[test]
fn deleted_intent_of_a_pod_comes_back() {
    let mut harness = Harness::running();
    harness.progress = None;
    assert!(harness.settle().contains(&"warn: the intent that ran this pod no longer exists".to_owned()));
    assert_eq!(harness.after(10)[0], "start");
}

#[test]
fn pod_that_has_ended_stays_as_it_is() {
    let mut harness = Harness::new(pod("Never"));
    harness.settle();
    harness.progress = Some(Progress::Failed(Reason::new(Cause::Exited(3), "code 3")));
    assert_eq!(harness.settle(), ["publish Failed"]);
    harness.progress = None;
    assert_eq!(harness.after(3600), [""; 0]);
    harness.restart();
    assert_eq!(harness.settle(), [""; 0]);
    assert!(harness.manager.is_started(), "its last lines can be read");
}

#[test]
fn running_pod_continues_after_a_restart_without_a_change_of_its_status() {
    let mut harness = Harness::running();
    let report = harness.report.clone();
    harness.restart();
    assert_eq!(harness.settle(), [""; 0], "the provider has yet to report");
    assert_eq!(harness.manager.wake_at(), Some(harness.now + Span::secs(5)));
    harness.report = report;
    assert_eq!(harness.after(1), [""; 0]);
    assert!(harness.manager.is_started());
}

#[test]
fn files_are_compared_at_intervals() {
    let mut harness = Harness::running();
    let mut compare = |seconds| {
        harness.now = harness.now + Span::secs(seconds);
        let observed = Observed {
            pod: Arc::clone(&harness.pod),
            is_removed: false,
            progress: harness.progress.clone(),
            report: harness.report.clone(),
            start_error: None,
            has_stopped: false,
            is_stop_stored: false,
            has_files: true,
        };
        harness.manager.decide(harness.now, &observed)
    };
    assert_eq!((compare(29), compare(1), compare(29)), (Vec::new(), vec![Action::RefreshFiles], Vec::new()));
    assert_eq!(compare(1), [Action::RefreshFiles]);
}

/// A pod of a DaemonSet, which uses the network of its machine.
fn daemon_pod() -> Value {
    let mut pod = pod("Always");
    pod["metadata"]["ownerReferences"] =
        json!([{"apiVersion": "apps/v1", "kind": "DaemonSet", "name": "net", "uid": "1", "controller": true}]);
    pod["spec"]["hostNetwork"] = json!(true);
    pod
}

#[test]
fn pod_of_a_daemon_set_that_needs_a_machine_seems_to_run_and_starts_nowhere() {
    let mut harness = Harness::new(daemon_pod());
    let actions = harness.settle();
    assert!(actions.len() == 2, "{actions:?}");
    assert!(actions[0] == "publish Running", "{actions:?}");
    assert!(actions[1].contains("hostNetwork"), "{actions:?}");
    assert!(crate::objects::is_ready(&harness.pod), "not to block its DaemonSet");
    assert!(!harness.manager.is_started());
    assert!(harness.progress.is_none());
    assert_eq!(harness.after(3600), [""; 0], "its owner knows the reason");
    harness.restart();
    assert_eq!(harness.settle(), [""; 0]);
    harness.is_connected = false;
    harness.delete();
    assert_eq!(harness.settle(), ["confirm"], "no provider has to end it");
}

#[test]
fn pod_of_a_daemon_set_that_its_provider_refuses_seems_to_run_until_it_does() {
    let mut pod = daemon_pod();
    pod["spec"]["hostNetwork"] = json!(false);
    let mut harness = Harness::new(pod);
    harness.refusal = Some("no such image".into());
    assert_eq!(harness.settle(), ["start", "publish Running", "warn: no such image"]);
    harness.refusal = None;
    assert_eq!(harness.after(10), ["start"], "it seems to run already");
    assert!(crate::objects::is_ready(&harness.pod));
    harness.run();
    assert_eq!(harness.settle(), ["publish Running"]);
    assert_eq!(harness.pod.status.as_ref().unwrap().reason, None);
}
