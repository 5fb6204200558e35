//! Connections between the cluster and its remote pods.

use std::{io, net::Ipv4Addr};

use memory_cluster::without_time;
use orchestrator::intent::Image;
use rear_proto::pod::{Value as PodValue, Variable};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
};

use super::cluster::{Cluster, PODS};

const SLICES: &str = "/apis/discovery.k8s.io/v1/endpointslices";

/// Creates a Service for the pod `web`.
fn create_service(cluster: &Cluster, name: &str, address: &str, port: u16) {
    let ports = json!([{"name": "http", "port": port, "targetPort": "http"}]);
    let spec = json!({"clusterIP": address, "selector": {"app": "web"}, "ports": ports});
    cluster.api.create(&format!("/api/v1/namespaces/shop/services/{name}"), json!({"spec": spec})).unwrap();
}

/// Returns the only EndpointSlice, once it has an endpoint in this state.
async fn slice(cluster: &Cluster, is_ready: bool) -> Value {
    let slice = || cluster.api.list(SLICES).pop();
    let has_state = || slice().is_some_and(|slice| slice["endpoints"][0]["conditions"]["ready"] == is_ready);
    cluster.until("there is an endpoint", has_state).await;
    slice().unwrap()
}

#[tokio::test(start_paused = true)]
async fn services_are_variables_of_remote_pods() {
    let cluster = Cluster::start().await;
    create_service(&cluster, "shop-db", "10.0.0.2", 5432);
    create_service(&cluster, "peers", "None", 80);
    cluster.create("web");
    cluster.create_with("plain", |pod| pod["spec"]["enableServiceLinks"] = json!(false));
    cluster.until_running("web").await;
    cluster.until_running("plain").await;
    let variables = |pod: &str| -> Vec<String> {
        let state = cluster.agent.state();
        let Image::Pod(pod) = &state.pods[&cluster.id(pod).0].workloads[0].workload.image else { panic!("no pod") };
        let name = |variable: &Variable| match &variable.value {
            PodValue::Text(text) => format!("{}={text}", variable.name),
            _ => variable.name.clone(),
        };
        pod.containers[0].env.iter().map(name).filter(|text| !text.starts_with("KUBERNETES")).collect()
    };
    let service_links = ["SHOP_DB_SERVICE_HOST=shop-db", "SHOP_DB_SERVICE_PORT=5432", "SHOP_DB_SERVICE_PORT_HTTP=5432"];
    assert_eq!(variables("web"), service_links);
    assert_eq!(variables("plain"), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn endpoints_of_a_service_follow_its_remote_pods() {
    let cluster = Cluster::with_pod("web").await;
    create_service(&cluster, "web", "10.0.0.2", 80);
    let ready = slice(&cluster, true).await;
    assert_eq!(ready["metadata"]["labels"]["kubernetes.io/service-name"], "web");
    assert_eq!(ready["endpoints"][0]["nodeName"], "c1", "load balancers look for the machine of each endpoint");
    assert!(ready["endpoints"][0]["targetRef"].is_null(), "they don't find the machine of this pod");
    cluster.agent.lose_provider();
    cluster.delete(&format!("{PODS}/web"));
    slice(&cluster, false).await;
    cluster.agent.find_provider();
    cluster.until("the endpoint is gone", || cluster.api.paths(SLICES).is_empty()).await;
}

#[tokio::test(start_paused = true)]
async fn connection_to_an_endpoint_reaches_the_named_port_of_the_pod() {
    let cluster = Cluster::with_pod("web").await;
    create_service(&cluster, "web", "10.0.0.2", 80);
    let slice = slice(&cluster, true).await;
    let port = slice["ports"][0]["port"].as_u64().unwrap().try_into().unwrap();
    let answer = without_time(async {
        let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await?;
        stream.write_all(b"hello").await?;
        let mut answer = [0; 5];
        stream.read_exact(&mut answer).await?;
        io::Result::Ok(answer)
    });
    assert_eq!(&answer.await.unwrap(), b"hello");
    assert_eq!(cluster.agent.state().connections, [(cluster.id("web").workload(), 8080)]);
}

#[tokio::test(start_paused = true)]
async fn endpoints_of_an_earlier_run_are_removed_and_others_stay() {
    let mut cluster = Cluster::start().await;
    let create = |name: &str, owner: &str| {
        let labels = json!({"endpointslice.kubernetes.io/managed-by": "tombolo.io", "tombolo.io/consumer": owner});
        let path = format!("/apis/discovery.k8s.io/v1/namespaces/shop/endpointslices/{name}");
        cluster.api.create(&path, json!({"metadata": {"labels": labels}})).unwrap();
        path
    };
    let own = create("own", "me");
    let other = create("other", "you");
    cluster.restart().await;
    cluster.until_gone(&own).await;
    assert!(cluster.api.find(&other).is_some());
}

#[tokio::test(start_paused = true)]
async fn owner_learns_which_rules_do_not_reach_a_remote_pod() {
    let cluster = Cluster::with_pod("web").await;
    create_service(&cluster, "peers", "None", 80);
    let policy = json!({"spec": {"podSelector": {}}});
    cluster.api.create("/apis/networking.k8s.io/v1/namespaces/shop/networkpolicies/deny", policy).unwrap();
    cluster.until("an event names the policy", || cluster.has_event("web", "NetworkPolicy 'deny'")).await;
    cluster.until("an event names the Service", || cluster.has_event("web", "Service 'peers' is headless")).await;
    assert!(cluster.api.paths(SLICES).is_empty());
}

#[tokio::test(start_paused = true)]
async fn remote_pod_reaches_the_services_of_its_namespace() {
    let cluster = Cluster::with_pod("web").await;
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let port = listener.local_addr().unwrap().port();
    create_service(&cluster, "db", "127.0.0.1", port);
    let remote = cluster.context().pods.find("shop", "web").unwrap();
    let services = cluster.services();
    let namespace = services.namespace(remote.contract, &remote.id.workload()).unwrap();
    let before = services.services(&namespace, None).await;
    let known = if before.is_empty() { services.services(&namespace, Some(&before)).await } else { before };
    assert_eq!((known[0].name.as_str(), &known[0].ports[..]), ("db", &[port][..]));
    let connect = |namespace, name| without_time(services.connect(namespace, name, port));
    assert!(connect("shop", "db").await.is_ok());
    for (namespace, name) in [("shop", "web"), ("other", "db")] {
        assert_eq!(connect(namespace, name).await.err().unwrap().kind(), io::ErrorKind::NotFound);
    }
}
