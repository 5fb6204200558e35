//! Which pods cause a node, and which node they get.

use kernel::{Quantity, Resources, Span};
use serde_json::{Value, json};

use super::cluster::{Cluster, limits, pod};
use crate::{TAINT, config::Limits};

/// Returns the actions for pods that the cluster has no capacity for.
fn decide(pods: Vec<Value>) -> (Cluster, Vec<String>) {
    let mut cluster = Cluster::new(limits());
    pods.into_iter().for_each(|pod| cluster.create(pod));
    cluster.schedule();
    let actions = cluster.decide();
    (cluster, actions)
}

fn with(name: &str, field: &str, value: Value) -> Value {
    let mut pod = pod(name);
    pod["spec"][field] = value;
    pod
}

#[test]
fn pods_created_together_share_a_node_and_run_there() {
    let (mut cluster, actions) = decide(vec![pod("a"), pod("b")]);
    assert_eq!(actions, ["buy 2 pods, 1 cpu"]);
    assert_eq!(cluster.decide(), [""; 0], "the capacity is being bought");
    cluster.sell();
    assert_eq!(cluster.decide(), ["create node"]);
    cluster.schedule();
    assert_eq!((cluster.waiting(), cluster.nodes.len()), (0, 1));
}

#[test]
fn small_pod_on_the_node_of_a_larger_one_leaves_enough_room() {
    let (mut cluster, _) = decide(vec![pod("a")]);
    let mut large = pod("b");
    large["spec"]["containers"][0]["resources"]["limits"]["cpu"] = json!("4");
    cluster.create(large);
    cluster.schedule();
    cluster.decide();
    assert_eq!(cluster.decide(), ["buy 2 pods, 4500m cpu"]);
    let small = cluster.claims.values().find(|claim| claim.resources.cpu < Quantity::units(1)).unwrap().id;
    cluster.sell();
    cluster.claims.remove(&small);
    cluster.settle();
    assert_eq!((cluster.waiting(), cluster.nodes.len()), (0, 1));
}

#[test]
fn purchase_for_a_pod_that_is_gone_ends() {
    let (mut cluster, _) = decide(vec![pod("a")]);
    cluster.pods.clear();
    assert_eq!(cluster.decide(), ["release"]);
}

#[test]
fn pods_without_a_matching_toleration_cause_no_node() {
    let caused = |toleration: Value| decide(vec![with("a", "tolerations", json!([toleration]))]).1.len();
    assert_eq!(caused(json!({"key": TAINT, "operator": "Exists"})), 1);
    assert_eq!(caused(json!({"key": TAINT, "effect": "NoSchedule"})), 1, "the taint has no value either");
    assert_eq!(caused(json!({"key": "other", "operator": "Exists"})), 0);
    assert_eq!(caused(json!({"key": TAINT, "operator": "Equal", "value": "x"})), 0, "the scheduler finds no match");
    assert_eq!(caused(json!({"key": TAINT, "operator": "Exists", "effect": "NoExecute"})), 0);
}

#[test]
fn pods_that_the_scheduler_has_not_tried_or_that_end_cause_no_node() {
    let mut cluster = Cluster::new(limits());
    cluster.create(pod("a"));
    assert_eq!(cluster.decide(), [""; 0]);
    cluster.schedule();
    cluster.pod("a").metadata.deletion_timestamp = Some(serde_json::from_value(json!("2026-01-01T00:00:00Z")).unwrap());
    assert_eq!(cluster.decide(), [""; 0]);
}

#[test]
fn pods_that_no_virtual_node_can_run_cause_an_event_and_no_node() {
    let claim = json!([{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]);
    let (mut cluster, actions) = decide(vec![with("db", "volumes", claim)]);
    assert_eq!(
        actions,
        ["warn db: volume 'data' exists only in this cluster: remove the toleration for virtual nodes, \
          so that the pod runs locally"]
    );
    assert_eq!(cluster.after(60), [""; 0], "each reason is published once");
}

#[test]
fn conditions_of_the_pods_apply_to_the_purchase() {
    let mut priced = with("a", "nodeSelector", json!({"tombolo.io/domain": "beta", "kubernetes.io/arch": "arm64"}));
    priced["metadata"]["annotations"] = json!({"tombolo.io/max-price": "0.10EUR/h"});
    let (cluster, actions) = decide(vec![priced.clone(), pod("b")]);
    assert_eq!(actions, ["buy 1 pods, 500m cpu", "buy 1 pods, 500m cpu"], "their conditions differ");
    let (cheap, _) = decide(vec![priced]);
    let intent = cheap.intent.unwrap();
    assert_eq!((intent.place.domains, intent.place.architecture), (vec!["beta".to_owned()], Some("arm64".to_owned())));
    assert_eq!(intent.ceiling, Some("0.10EUR/h".parse().unwrap()));
    assert_eq!(cluster.intent.unwrap().ceiling, None);
}

#[test]
fn price_of_a_node_is_within_both_limits() {
    let ceiling = |own: &str, limit: &str| {
        let mut cluster = Cluster::new(Limits { max_price: Some(limit.parse().unwrap()), ..limits() });
        let mut pod = pod("a");
        pod["metadata"]["annotations"] = json!({"tombolo.io/max-price": own});
        cluster.create(pod);
        cluster.schedule();
        cluster.decide();
        cluster.intent.unwrap().ceiling.unwrap().to_string()
    };
    assert_eq!(ceiling("0.1EUR/h", "0.2EUR/h"), ceiling("0.1EUR/h", "0.1EUR/h"));
    assert_eq!(ceiling("0.3EUR/h", "0.2EUR/h"), ceiling("0.2EUR/h", "0.2EUR/h"));
}

#[test]
fn number_and_size_of_nodes_have_limits() {
    let mut cluster = Cluster::new(Limits { nodes: 1, ..limits() });
    cluster.create(with("a", "nodeSelector", json!({"tombolo.io/domain": "beta"})));
    cluster.create(pod("b"));
    cluster.schedule();
    let full = "warn b: there are already 1 virtual nodes, the most that virtual-nodes.nodes allows";
    assert_eq!(cluster.decide(), ["buy 1 pods, 500m cpu", full]);

    let size = Resources { cpu: Quantity::millis(400), ..limits().size };
    let mut cluster = Cluster::new(Limits { size, ..limits() });
    cluster.create(pod("a"));
    cluster.schedule();
    let actions = cluster.decide();
    assert!(actions.len() == 1, "{actions:?}");
    assert!(actions[0].starts_with("warn a: the pod needs more resources than a single virtual node"), "{actions:?}");
}

#[test]
fn failed_purchase_for_many_pods_is_divided_at_once() {
    let (mut cluster, actions) = decide(["a", "b", "c", "d"].map(pod).to_vec());
    assert_eq!(actions, ["buy 4 pods, 2 cpu"]);
    assert_eq!(cluster.intent.as_ref().unwrap().wait, Some(Span::ZERO));
    cluster.fail("no offer");
    assert_eq!(cluster.decide(), ["release", "buy 2 pods, 1 cpu", "buy 2 pods, 1 cpu"]);
}

#[test]
fn failed_purchase_for_one_pod_is_repeated_after_growing_pauses() {
    let (mut cluster, _) = decide(vec![pod("a")]);
    assert_ne!(cluster.intent.as_ref().unwrap().wait, Some(Span::ZERO), "an offer may come");
    cluster.fail("no offer");
    assert_eq!(cluster.settle(), ["warn a: found no capacity: no offer", "release"]);
    assert_eq!(cluster.after(19), [""; 0]);
    assert_eq!(cluster.after(1), ["buy 1 pods, 500m cpu"]);
    cluster.fail("no offer");
    assert_eq!(cluster.settle(), ["release"], "the owner knows the reason");
    assert_eq!(cluster.after(39), [""; 0]);
    assert_eq!(cluster.after(1), ["buy 1 pods, 500m cpu"]);
}

#[test]
fn capacity_that_is_coming_is_not_bought_again_after_a_restart() {
    let (mut cluster, _) = decide(vec![pod("a")]);
    cluster.restart();
    assert_eq!(cluster.decide(), [""; 0]);
    cluster.sell();
    cluster.restart();
    assert_eq!(cluster.decide(), ["create node"]);
    cluster.restart();
    assert_eq!(cluster.decide(), [""; 0], "the scheduler has yet to use the node");
}

#[test]
fn node_that_is_being_deleted_is_no_capacity_for_new_pods() {
    let mut cluster = Cluster::with_pods(&["a"]);
    let node = cluster.nodes.keys().next().unwrap().clone();
    cluster.delete_node(&node);
    cluster.create(pod("b"));
    cluster.schedule();
    cluster.decide();
    assert!(cluster.decide().contains(&"buy 1 pods, 500m cpu".to_owned()));
}

/// A DaemonSet whose pods take 100m, and its pod for a node.
fn daemon_set(node: &str) -> (Value, Value) {
    let resources = json!({"cpu": "100m", "memory": "16Mi"});
    let containers =
        json!([{"name": "log", "image": "log:1", "resources": {"limits": resources, "requests": resources}}]);
    let spec = json!({"containers": containers, "tolerations": [{"operator": "Exists"}]});
    let set = json!({"metadata": {"name": "log"}, "spec": {"selector": {}, "template": {"spec": spec}}});
    let mut pod = pod("log");
    pod["metadata"]["ownerReferences"] =
        json!([{"apiVersion": "apps/v1", "kind": "DaemonSet", "name": "log", "uid": "1"}]);
    pod["spec"] = spec;
    let rule = json!({"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node]}]});
    pod["spec"]["affinity"] =
        json!({"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [rule]}}});
    (set, pod)
}

#[test]
fn daemon_sets_cause_no_node_and_each_node_has_capacity_for_their_pods() {
    let mut pending = daemon_set("tombolo-1").1;
    pending["spec"]["tolerations"] = json!([{"key": TAINT, "operator": "Exists"}]);
    let (mut cluster, actions) = decide(vec![pending]);
    assert_eq!(actions, [""; 0]);
    cluster.pods.clear();
    cluster.daemon_sets = vec![serde_json::from_value(daemon_set("").0).unwrap()];
    cluster.create(pod("a"));
    cluster.schedule();
    assert_eq!(cluster.decide(), ["buy 2 pods, 600m cpu"]);
    cluster.sell();
    cluster.settle();
    let node = cluster.nodes.keys().next().unwrap().clone();
    cluster.create(daemon_set(&node).1);
    cluster.settle();
    assert_eq!(cluster.pods_on(&node).count(), 2);
}

#[test]
fn node_is_ready_and_belongs_to_no_cloud_from_the_start() {
    let (mut cluster, _) = decide(vec![pod("a")]);
    cluster.sell();
    assert_eq!(cluster.decide(), ["create node"]);
    let name = cluster.nodes.keys().next().unwrap().clone();
    let node = cluster.node(&name);
    assert_eq!(node.spec.as_ref().unwrap().provider_id, Some(format!("tombolo://{name}")));
    let ready = &node.status.as_ref().unwrap().conditions.as_ref().unwrap()[0];
    assert_eq!((ready.type_.as_str(), ready.status.as_str()), ("Ready", "True"));
    assert_eq!(node.metadata.labels.as_ref().unwrap()["kubernetes.azure.com/managed"], "false");
}

#[test]
fn node_without_a_provider_id_gets_one() {
    let mut cluster = Cluster::with_pods(&["a"]);
    let name = cluster.nodes.keys().next().unwrap().clone();
    cluster.node(&name).spec.as_mut().unwrap().provider_id = None;
    assert_eq!(cluster.decide(), ["set provider id"]);
    assert_eq!(cluster.decide(), [""; 0]);
}

#[test]
fn capacity_is_bought_after_the_delay() {
    let mut cluster = Cluster::new(Limits { delay: Span::secs(60), ..limits() });
    cluster.create(pod("a"));
    cluster.schedule();
    assert_eq!((cluster.decide(), cluster.after(59)), (Vec::new(), Vec::new()));
    assert_eq!(cluster.after(1), ["buy 1 pods, 500m cpu"]);
}

#[test]
fn daemon_set_that_needs_a_machine_takes_no_place_of_other_pods() {
    let with_network = |mut object: Value, path: &str| {
        object.pointer_mut(path).unwrap()["hostNetwork"] = json!(true);
        object
    };
    let (mut cluster, _) = decide(vec![pod("a")]);
    cluster.daemon_sets = vec![serde_json::from_value(with_network(daemon_set("").0, "/spec/template/spec")).unwrap()];
    cluster.sell();
    assert_eq!(cluster.decide(), ["create node"]);
    let node = cluster.nodes.keys().next().unwrap().clone();
    // The scheduler binds it first.
    cluster.pods.remove("a");
    cluster.create(with_network(daemon_set(&node).1, "/spec"));
    cluster.schedule();
    cluster.create(pod("a"));
    cluster.schedule();
    assert_eq!(cluster.pods_on(&node).count(), 2);
}

#[test]
fn pods_that_have_waited_through_an_outage_share_a_node() {
    let (mut cluster, _) = decide(Vec::new());
    for name in ["a", "b", "c", "d"] {
        cluster.create(pod(name));
        for _ in 0..7 {
            cluster.after(10);
            cluster.fail("no offer");
        }
    }
    for _ in 0..60 {
        cluster.sell();
        cluster.after(10);
    }
    assert_eq!((cluster.waiting(), cluster.nodes.len()), (0, 3), "two were being bought, and the others share one");
}

#[test]
fn pods_that_are_created_over_some_seconds_share_nodes() {
    let (mut cluster, actions) = decide(vec![pod("a")]);
    assert_eq!(actions, ["buy 1 pods, 500m cpu"], "the first one doesn't wait");
    for name in ["b", "c", "d"] {
        cluster.now = cluster.now + Span::secs(1);
        cluster.create(pod(name));
        cluster.schedule();
        assert_eq!(cluster.decide(), [""; 0]);
    }
    cluster.now = cluster.now + Span::secs(1);
    assert_eq!(cluster.decide(), ["buy 3 pods, 1500m cpu"], "no further pod has come");
}
