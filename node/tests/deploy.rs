//! The files in `deploy/`: the rights of the shipped roles, and whether the manifest belongs to the chart.

use std::{fs, path::Path};

use serde_json::Value;
use sha2::{Digest as _, Sha256};

const FOLDER: &str = "../deploy/kubernetes";

fn manifest(name: &str) -> String {
    fs::read_to_string(Path::new(FOLDER).join(name)).unwrap()
}

/// Returns the rights of a role of the provider, one line for each resource.
fn rights(kind: &str, name: &str) -> Vec<String> {
    rights_in("provider.yaml", kind, name)
}

fn rights_in(file: &str, kind: &str, name: &str) -> Vec<String> {
    let manifest = manifest(file);
    let mut objects = manifest.split("\n---").map(|text| serde_saphyr::from_str::<Value>(text).unwrap());
    let role = objects.find(|object| object["kind"] == kind && object["metadata"]["name"] == name).unwrap();
    let words = |list: &Value| -> Vec<String> {
        list.as_array().into_iter().flatten().map(|word| word.as_str().unwrap().to_owned()).collect()
    };
    let rules = role["rules"].as_array().unwrap().iter();
    let mut rights: Vec<_> = rules
        .flat_map(|rule| {
            let verbs = words(&rule["verbs"]).join(" ");
            let names = words(&rule["resourceNames"]).join(" ");
            let of = move |resource: String| format!("{resource} {names}: {verbs}").replace(" :", ":");
            words(&rule["resources"]).into_iter().map(of)
        })
        .collect();
    rights.sort();
    rights
}

#[test]
fn the_node_in_a_cluster_may_do_only_what_it_needs() {
    let everywhere = [
        "clusterroles tombolo-contract: bind",
        "deviceclasses: list watch",
        "federations: create delete list patch watch",
        "namespaces: create delete list",
        "nodes: list watch",
        "persistentvolumeclaims: list",
        "persistentvolumes: list",
        "pods: get list watch",
        "resourceclaims: list watch",
        "resourceslices: list watch",
        "rolebindings: create",
        "runtimeclasses: get",
        "storageclasses: list",
    ];
    assert_eq!(rights("ClusterRole", "tombolo"), everywhere);
    assert_eq!(rights("Role", "tombolo"), ["securitycontextconstraints nonroot-v2: use", "services: list watch"]);
    assert_eq!(rights("ClusterRole", "tombolo-federations"), ["federations: get list watch"], "of all users");
    let for_contracts = [
        "configmaps: create delete patch",
        "configmaps: get",
        "daemonsets: create get patch",
        "endpointslices/restricted: create",
        "endpointslices: create patch",
        "limitranges: create patch",
        "limitranges: get",
        "networkpolicies: create patch",
        "persistentvolumeclaims: create delete patch",
        "pods/attach: create get",
        "pods/exec: create get",
        "pods/log: get",
        "pods/portforward: create get",
        "pods/status: patch",
        "pods: create delete",
        "pods: get",
        "resourcequotas: create patch",
        "resourcequotas: get",
        "secrets: create delete",
        "securitycontextconstraints tombolo-contract: use",
        "services: create patch",
    ];
    assert_eq!(rights("ClusterRole", "tombolo-contract"), for_contracts);
}

#[test]
fn virtual_nodes_need_the_rights_of_a_kubelet_and_few_others() {
    let of = |kind, name| rights_in("virtual-nodes.yaml", kind, name);
    for (kind, name) in [("ClusterRole", "tombolo"), ("ClusterRole", "tombolo-contract"), ("Role", "tombolo")] {
        assert_eq!(of(kind, name), rights(kind, name), "the rights of the provider stay the same");
    }
    let everywhere = [
        "certificatesigningrequests/approval: patch update",
        "certificatesigningrequests: create get",
        "clusterroles tombolo-remote-pods: bind",
        "contracts: create delete list patch watch",
        "customresourcedefinitions intents.tombolo.io: get",
        "daemonsets: list",
        "endpointslices/restricted: create",
        "endpointslices: create delete list patch watch",
        "events: create patch",
        "flavours: create delete list patch watch",
        "intents: create delete list patch watch",
        "networkpolicies: list watch",
        "nodes/status: patch",
        "nodes: create delete patch",
        "pods/eviction: create",
        "pods/status: patch",
        "pods: delete",
        "services: list watch",
        "signers beta.eks.amazonaws.com/app-serving kubernetes.io/kubelet-serving: approve",
        "subjectaccessreviews: create",
        "tokenreviews: create",
    ];
    assert_eq!(of("ClusterRole", "tombolo-virtual-nodes"), everywhere);
    assert_eq!(of("ClusterRole", "tombolo-remote-pods"), ["configmaps: get", "secrets: get"]);
    assert_eq!(of("Role", "tombolo-virtual-nodes"), ["leases: create patch"]);
}

#[test]
fn the_pod_of_the_node_keeps_to_the_restricted_standard() {
    for file in ["provider.yaml", "virtual-nodes.yaml"] {
        let manifest = manifest(file);
        let mut objects = manifest.split("\n---").map(|text| serde_saphyr::from_str::<Value>(text).unwrap());
        let set = objects.find(|object| object["kind"] == "StatefulSet").unwrap();
        let pod = &set["spec"]["template"]["spec"];
        for field in ["hostNetwork", "hostPID", "hostIPC"] {
            assert_eq!(pod[field], Value::Null, "{file}");
        }
        let security = &pod["securityContext"];
        assert_eq!(
            (&security["runAsNonRoot"], &security["seccompProfile"]["type"]),
            (&true.into(), &"RuntimeDefault".into())
        );
        assert_ne!(security["runAsUser"], 0);
        let volumes = pod["volumes"].as_array().unwrap();
        assert!(volumes.iter().all(|volume| volume["configMap"].is_object()), "{volumes:?}");
        let containers = ["initContainers", "containers"].map(|kind| pod[kind].as_array().unwrap().clone()).concat();
        assert_eq!(containers.len(), 2);
        for container in containers {
            let security = serde_json::json!({
                "allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "capabilities": { "drop": ["ALL"] },
            });
            assert_eq!(container["securityContext"], security, "{file}");
            let ports = container["ports"].as_array().cloned().unwrap_or_default();
            assert!(ports.iter().all(|port| port["hostPort"].is_null()), "{file}");
        }
    }
}

#[test]
fn the_manifest_is_rendered_from_this_chart() {
    let chart = Path::new(FOLDER).join("chart");
    let mut files: Vec<_> = [chart.clone(), chart.join("templates")]
        .iter()
        .flat_map(|folder| fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()))
        .filter(|path| path.is_file())
        .collect();
    // The order of `cat chart/*.yaml chart/templates/*`.
    files.sort_by_key(|path| (path.parent().map(Path::to_owned), path.clone()));
    let mut digest = Sha256::new();
    for file in files {
        digest.update(fs::read(file).unwrap());
    }
    let digest = digest.finalize().iter().take(8).map(|byte| format!("{byte:02x}")).collect::<String>();
    for name in ["provider.yaml", "virtual-nodes.yaml"] {
        assert!(manifest(name).contains(&digest), "run `just manifest`: the chart {digest} has changed");
    }
}
