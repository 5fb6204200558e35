//! Nodes for pods with GPUs.

use k8s_openapi::api::core::v1::Node;
use kube::ResourceExt as _;
use rear_proto::gpu::{Description, Vendor};
use serde_json::{Value, json};

use super::cluster::{Cluster, limits, pod};
use crate::config::Limits;

fn with_gpu(name: &str, resource: &str, selector: Value) -> Value {
    let mut pod = pod(name);
    for amounts in ["limits", "requests"] {
        pod["spec"]["containers"][0]["resources"][amounts][resource] = json!("1");
    }
    pod["spec"]["nodeSelector"] = selector;
    pod
}

fn l4() -> Description {
    Description {
        model: Some("NVIDIA L4".to_owned()),
        memory: "23034Mi".parse().ok(),
        vendor: Some(Vendor::Nvidia),
        driver: "580.65.06".parse().ok(),
        compute: "8.9".parse().ok(),
        ..Description::default()
    }
}

/// Returns a cluster that is buying capacity for these pods.
fn buying(pods: Vec<Value>) -> Cluster {
    let mut cluster = Cluster::new(limits());
    pods.into_iter().for_each(|pod| cluster.create(pod));
    cluster.settle();
    cluster
}

fn sell(cluster: &mut Cluster, gpus: Option<Description>) {
    cluster.sell();
    cluster.claims.values_mut().for_each(|claim| claim.gpus.clone_from(&gpus));
    cluster.settle();
}

fn node<'a>(cluster: &'a Cluster, pod: &str) -> &'a Node {
    &cluster.nodes[cluster.node_of(&cluster.pods[pod]).unwrap()]
}

fn gpu_amounts(node: &Node) -> Vec<String> {
    let amounts = node.status.iter().flat_map(|status| status.allocatable.iter().flatten());
    amounts.filter(|(name, _)| name.contains('/')).map(|(name, amount)| format!("{name}: {}", amount.0)).collect()
}

#[test]
fn node_has_the_labels_of_its_gpus_and_those_that_its_pod_selects() {
    let selector = json!({"cloud.google.com/gke-accelerator": "nvidia-l4", "nvidia.com/gpu.present": "true"});
    let mut cluster = buying(vec![with_gpu("a", "nvidia.com/gpu", selector)]);
    let filters = &cluster.intent.as_ref().unwrap().place.gpu;
    assert_eq!(*filters, "gpu-vendor not in (amd, intel), gpu-model=nvidia-l4".parse().unwrap());
    cluster.restart();
    sell(&mut cluster, Some(l4()));
    let expected = [
        ("cloud.google.com/gke-accelerator", "nvidia-l4"),
        ("nvidia.com/gpu.product", "NVIDIA-L4"),
        ("nvidia.com/gpu.memory", "23034"),
        ("nvidia.com/gpu.family", "ada-lovelace"),
        ("nvidia.com/gpu.compute.major", "8"),
        ("nvidia.com/cuda.driver-version.full", "580.65.06"),
    ];
    expected.iter().for_each(|(label, value)| assert_eq!(node(&cluster, "a").labels()[*label], *value));
}

#[test]
fn node_keeps_the_resource_of_its_pod_across_a_restart() {
    for resource in ["amd.com/gpu", "gpu.intel.com/xe", "nvidia.com/mig-1g.5gb", "nvidia.com/gpu.shared"] {
        let mut cluster = buying(vec![with_gpu("a", resource, json!({}))]);
        sell(&mut cluster, None);
        cluster.restart();
        assert_eq!(cluster.after(600), [""; 0]);
        assert_eq!(gpu_amounts(node(&cluster, "a")), [format!("{resource}: 1")]);
    }
}

#[test]
fn pods_share_a_purchase_only_with_the_same_kind_of_gpu() {
    let nvidia = |name| with_gpu(name, "nvidia.com/gpu", json!({}));
    let cluster = buying(vec![nvidia("a"), nvidia("b"), with_gpu("c", "amd.com/gpu", json!({})), pod("d")]);
    let sizes = cluster.claims.values().map(|claim| (claim.resources.pods.to_units(), claim.resources.gpu.to_units()));
    let mut sizes: Vec<_> = sizes.collect();
    sizes.sort_unstable();
    assert_eq!(sizes, [(1, 0), (1, 1), (2, 2)]);
}

#[test]
fn free_gpu_serves_a_later_pod_that_selects_its_labels_and_no_pod_without_one() {
    let mut cluster = buying(vec![with_gpu("a", "nvidia.com/gpu", json!({}))]);
    sell(&mut cluster, Some(l4()));
    cluster.pods.clear();
    cluster.after(20);
    cluster.create(pod("web"));
    assert_eq!(cluster.settle(), ["buy 1 pods, 500m cpu"]);
    cluster.pods.clear();
    cluster.create(with_gpu("b", "nvidia.com/gpu", json!({"nvidia.com/gpu.product": "NVIDIA-L4"})));
    cluster.settle();
    assert_eq!((cluster.waiting(), cluster.claims.len()), (0, 1));
}

#[test]
fn node_with_gpus_lets_other_pods_find_their_own_first() {
    let mut cluster = buying(vec![pod("a"), with_gpu("b", "nvidia.com/gpu", json!({}))]);
    let plain = cluster.claims.values().find(|claim| claim.resources.gpu.is_zero()).unwrap().clone();
    cluster.sell();
    cluster.claims.insert(plain.id, plain);
    cluster.settle();
    assert_eq!((cluster.nodes.len(), cluster.waiting()), (1, 2));
    sell(&mut cluster, None);
    assert_eq!([gpu_amounts(node(&cluster, "a")).len(), gpu_amounts(node(&cluster, "b")).len()], [0, 1]);
}

#[test]
fn replaceable_pod_without_a_gpu_keeps_no_node_with_one() {
    let mut cluster = buying(vec![with_gpu("a", "nvidia.com/gpu", json!({}))]);
    sell(&mut cluster, None);
    let mut web = pod("web");
    web["spec"]["nodeName"] = json!(node(&cluster, "a").name_any());
    web["metadata"]["ownerReferences"] =
        json!([{"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web", "uid": "1"}]);
    cluster.create(web);
    cluster.pods.remove("a");
    cluster.after(20);
    assert!(cluster.after(60).contains(&"evict pod web".to_owned()));
}

#[test]
fn label_without_a_gpu_causes_no_node() {
    let mut cluster = Cluster::new(limits());
    cluster.create(with_gpu("a", "cpu", json!({"nvidia.com/gpu.product": "NVIDIA-L4"})));
    assert!(cluster.settle()[0].contains("asks for no GPU"));
    assert!(cluster.claims.is_empty());
}

#[test]
fn lower_price_for_each_gpu_applies() {
    let bought = |own: &str| {
        let max_price = "9EUR/h".parse().ok();
        let max_gpu_price = "1EUR/h".parse().ok();
        let mut cluster = Cluster::new(Limits { max_price, max_gpu_price, ..limits() });
        let mut pod = with_gpu("a", "nvidia.com/gpu", json!({}));
        pod["metadata"]["annotations"] = json!({"tombolo.io/max-gpu-price": own});
        cluster.create(pod);
        cluster.settle();
        cluster.intent.unwrap().gpu_ceiling
    };
    assert_eq!([bought("0.5EUR/h"), bought("2EUR/h")], ["0.5EUR/h".parse().ok(), "1EUR/h".parse().ok()]);
}

#[test]
fn node_gets_no_label_of_a_pod_that_is_too_large_for_it() {
    let counting = |name, count: &str| {
        let mut pod = with_gpu(name, "nvidia.com/gpu", json!({"nvidia.com/gpu.count": count}));
        for amounts in ["limits", "requests"] {
            pod["spec"]["containers"][0]["resources"][amounts]["nvidia.com/gpu"] = json!(count);
        }
        pod
    };
    let mut cluster = buying(vec![counting("b", "1")]);
    cluster.create(counting("a", "8"));
    sell(&mut cluster, Some(l4()));
    assert_eq!(node(&cluster, "b").labels()["nvidia.com/gpu.count"], "1");
}
