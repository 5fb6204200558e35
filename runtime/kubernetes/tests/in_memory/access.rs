//! Access to a cluster, the rights there, and the addresses of the node.

use std::fs;
use std::sync::Arc;

use kubernetes::{ClusterAccess, Kubernetes, KubernetesConfig, Right};
use memory_cluster::{ApiServer, Fault, NODES};
use serde_json::json;
use tempfile::NamedTempFile;
use tokio::net::TcpListener;
use tokio::sync::mpsc;

use crate::provider::{Provider, Setup, add_foreign_pod, add_machine, soon};

const SERVICE: &str = "/api/v1/namespaces/default/services/tombolo";

/// Serves clusters on loopback ports, and returns a kubeconfig with a context for each. The first one is current.
async fn kubeconfig(all: &[(&str, &Arc<ApiServer>)]) -> NamedTempFile {
    let mut clusters = Vec::new();
    let mut contexts = Vec::new();
    for (name, api) in all {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let api = Arc::clone(api);
        clusters
            .push(json!({"name": name, "cluster": {"server": format!("http://{}", listener.local_addr().unwrap())}}));
        contexts.push(json!({"name": name, "context": {"cluster": name}}));
        tokio::spawn(async move {
            while let Ok((connection, _)) = listener.accept().await {
                tokio::spawn(Arc::clone(&api).serve(connection));
            }
        });
    }
    let file = NamedTempFile::new().unwrap();
    fs::write(&file, json!({"clusters": clusters, "contexts": contexts, "current-context": all[0].0}).to_string())
        .unwrap();
    file
}

async fn refusal(setup: &Setup) -> String {
    setup.connect().await.err().unwrap().to_string()
}

async fn until_addresses(provider: &Provider, expected: &[&str]) {
    soon(provider.driver.addresses("tombolo".to_owned()).wait_for(|found| found == expected)).await.unwrap();
}

#[tokio::test]
async fn context_of_a_kubeconfig_selects_the_cluster() {
    let file = kubeconfig(&[("new", &Setup::new().api), ("old", &Setup::of_version(25).api)]).await;
    let minor =
        async |context| soon(ClusterAccess::open(Some(file.path()), context)).await.map(|access| access.version.minor);
    assert_eq!((minor(None).await, minor(Some("old")).await), (Ok(36), Ok(25)));
    assert!(minor(Some("missing")).await.unwrap_err().contains("missing"));
}

#[tokio::test]
async fn driver_knows_the_cluster_of_its_kubeconfig_by_the_system_namespace() {
    let Setup { api, config, .. } = Setup::new();
    let file = kubeconfig(&[("own", &api)]).await;
    let config = KubernetesConfig { kubeconfig: Some(file.path().to_owned()), ..config };
    let driver = soon(Kubernetes::connect(config, mpsc::channel(1).0)).await.unwrap();
    assert_eq!(api.find("/api/v1/namespaces/kube-system").unwrap()["metadata"]["uid"], driver.cluster());
}

#[tokio::test(start_paused = true)]
async fn error_names_an_api_server_that_refuses_the_client() {
    let setup = Setup::new();
    setup.api.fail(|_| Some(Fault::Explained(401, "Unauthorized")));
    assert_eq!(setup.access().await.err().unwrap(), "http://127.0.0.1/ does not respond: Unauthorized");
}

#[tokio::test(start_paused = true)]
async fn only_a_node_in_the_cluster_has_an_account_and_a_machine() {
    let inside = Setup::inside().access().await.unwrap();
    let beside = Setup::new().access().await.unwrap();
    assert_eq!(inside.account(), Some(("default".to_owned(), "node".to_owned())));
    assert_eq!((inside.machine().as_deref(), beside.machine(), beside.account()), (Some("a"), None, None));
}

#[tokio::test(start_paused = true)]
async fn settings_that_do_not_suit_the_cluster_are_refused_with_a_remedy() {
    let mut setup = Setup::new();
    setup.config.runtime_class = Some("kata".to_owned());
    assert!(refusal(&setup).await.ends_with("it has no RuntimeClass 'kata': change runtime.oci-runtime"));
    setup.config.role = Some("tombolo-contract".to_owned());
    assert!(
        refusal(&setup)
            .await
            .ends_with("runtime.kube-role only works if the daemon runs inside the cluster: remove this setting")
    );
}

#[tokio::test(start_paused = true)]
async fn cluster_on_this_machine_needs_an_address_for_pods() {
    let setup = Setup::new();
    setup.api.edit("/api/v1/namespaces/default/endpoints/kubernetes", |object| object["subsets"] = json!([]));
    assert!(refusal(&setup).await.contains("cannot find an address at which pods can reach the API server"));
}

#[tokio::test(start_paused = true)]
async fn missing_rights_are_those_that_the_cluster_denies() {
    let setup = Setup::new();
    setup.api.deny("patch nodes/status");
    let right = |verb: &str, resource: &str| Right {
        group: String::new(),
        resource: resource.to_owned(),
        verb: verb.to_owned(),
    };
    let wanted = vec![right("patch", "nodes"), right("patch", "nodes/status"), right("get", "nodes/status")];
    let access = setup.access().await.unwrap();
    let missing = access.missing_rights(wanted.clone()).await.unwrap();
    assert_eq!(missing.iter().map(Right::to_string).collect::<Vec<_>>(), ["patch nodes/status"]);
    setup.api.fail(|_| Some(Fault::Explained(500, "no authoriser")));
    assert_eq!(access.missing_rights(wanted).await, Err("no authoriser".to_owned()));
}

#[tokio::test(start_paused = true)]
async fn autoscaler_is_found_by_its_usual_labels() {
    for (labels, expected) in [
        (json!({"app.kubernetes.io/name": "karpenter"}), Some("default/scaler")),
        (json!({"app": "cluster-autoscaler"}), Some("default/scaler")),
        (json!({"app.kubernetes.io/name": "nginx"}), None),
    ] {
        let setup = Setup::new();
        setup.api.edit(&add_foreign_pod(&setup.api, "scaler", "a", "1"), |pod| pod["metadata"]["labels"] = labels);
        assert_eq!(setup.access().await.unwrap().autoscaler().await.unwrap().as_deref(), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn addresses_are_those_of_the_machines_until_the_service_has_a_load_balancer() {
    let provider = Provider::new().await;
    let address = |kind: &str, address: &str| json!({"type": kind, "address": address});
    let both = json!([address("InternalIP", "192.0.2.1"), address("ExternalIP", "198.51.100.1")]);
    provider.api.edit(&format!("{NODES}/a"), |node| node["status"]["addresses"] = both);
    add_machine(&provider.api, "b", |node| node["status"]["addresses"] = json!([address("InternalIP", "192.0.2.2")]));
    provider.api.create(SERVICE, json!({"spec": {"ports": [{"port": 7401, "nodePort": 30001}]}})).unwrap();
    let mut addresses = provider.driver.addresses("tombolo".to_owned());
    let of_machines = ["/ip4/198.51.100.1/tcp/30001", "/ip4/192.0.2.2/tcp/30001"];
    soon(addresses.wait_for(|found| *found == of_machines)).await.unwrap();
    provider.api.edit(SERVICE, |object| object["status"]["loadBalancer"]["ingress"] = json!([{"hostname": "lb.test"}]));
    soon(addresses.wait_for(|found| *found == ["/dns/lb.test/tcp/7401"])).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn addresses_are_those_of_the_named_service_only() {
    let provider = Provider::new().await;
    for (path, address) in [(SERVICE, "192.0.2.1"), ("/api/v1/namespaces/default/services/web", "192.0.2.2")] {
        let spec = json!({"externalIPs": [address], "ports": [{"port": 7401, "protocol": "UDP"}]});
        provider.api.create(path, json!({"spec": spec})).unwrap();
    }
    until_addresses(&provider, &["/ip4/192.0.2.1/udp/7401/quic-v1"]).await;
}
