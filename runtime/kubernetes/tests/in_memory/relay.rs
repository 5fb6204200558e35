//! A node that the cluster's pods can't reach. The tests take the part of its relay, whose program needs a fixed port.

use std::future::poll_fn;
use std::sync::Arc;

use driver::backend::{self, Backend as _};
use futures::{AsyncReadExt as _, AsyncWriteExt as _};
use kubernetes::RelayConfig;
use memory_cluster::PODS;
use serde_json::json;
use tokio::io::AsyncReadExt as _;
use tokio::sync::watch;
use tokio_util::compat::TokioAsyncReadCompatExt as _;
use tokio_util::task::AbortOnDropHandle;
use yamux::{Config, Connection, Mode};

use crate::names::Peers;
use crate::provider::{PROGRAM, Provider, Setup, WEB, beside, namespace, pass, soon, web};

/// The kinds of headers that open a connection, and that listen for TCP and UDP.
const CONNECT: u8 = 1;
const LISTEN: [u8; 2] = [2, 3];

/// Returns the byte that a pod sends on a new connection; `None` refuses the connection.
type Pods = Arc<dyn Fn() -> Option<u8> + Send + Sync>;

/// A relay, until it is dropped.
struct Relay {
    /// The kind and the port of each header that it has got.
    headers: watch::Receiver<Vec<(u8, u16)>>,
    _serving: AbortOnDropHandle<()>,
}

async fn start() -> Provider {
    let mut setup = Setup::new();
    setup.config.relay = Some(RelayConfig { image: PROGRAM.to_owned(), command: "relay".to_owned() });
    Peers::of(&mut setup);
    setup.start().await
}

/// Waits for a new pod of this program, and returns its path.
async fn own_pod(provider: &Provider, name: &str) -> String {
    let is_new = |path: &String| {
        let pod = provider.object(path);
        pod["metadata"]["name"] == name && pod["spec"]["nodeName"].is_string() && pod["status"]["phase"] == "Pending"
    };
    provider.wait("the pod has a machine", || provider.api.paths(PODS).into_iter().find(is_new)).await
}

/// Runs the next pod of the relay with an address, and serves the node.
async fn run_relay(provider: &Provider, address: &str, pods: Pods) -> (String, Relay) {
    let pod = own_pod(provider, "relay").await;
    provider.api.edit(&pod, |pod| pod["status"]["podIP"] = json!(address));
    provider.kubelet.run(&pod, true);
    (pod, serve(provider, pods).await)
}

async fn serve(provider: &Provider, pods: Pods) -> Relay {
    let wire = soon(provider.api.session()).await.channel().await;
    let mut connection = Connection::new(wire.compat(), Config::default(), Mode::Server);
    let (record, headers) = watch::channel(Vec::new());
    let serving = tokio::spawn(async move {
        while let Some(Ok(mut stream)) = poll_fn(|context| connection.poll_next_inbound(context)).await {
            let record = record.clone();
            let pods = Arc::clone(&pods);
            tokio::spawn(async move {
                let mut header = [0; 19];
                stream.read_exact(&mut header).await?;
                record.send_modify(|all| all.push((header[0], u16::from_be_bytes([header[1], header[2]]))));
                // Success, and for a connection the length and the byte of its first part.
                let answer =
                    if header[0] == CONNECT { pods().map_or(vec![0], |byte| vec![1, 0, 1, byte]) } else { vec![1] };
                stream.write_all(&answer).await?;
                stream.read_to_end(&mut Vec::new()).await
            });
        }
    });
    Relay { headers, _serving: AbortOnDropHandle::new(serving) }
}

/// Waits until the Services of all pods lead to an address, at ports on which a relay listens.
async fn until_led_to(provider: &Provider, address: &str, relay: &mut Relay) {
    let slices = || provider.api.list("/apis/discovery.k8s.io/v1/endpointslices");
    let count = || slices().iter().filter(|slice| slice["endpoints"][0]["addresses"][0] == address).count();
    provider.until("the name and the name server lead there", || count() == 2).await;
    for (slice, kind) in slices().iter().zip(LISTEN) {
        let port = u16::try_from(slice["ports"][0]["port"].as_u64().unwrap()).unwrap();
        soon(relay.headers.wait_for(|all| all.contains(&(kind, port)))).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn relay_is_a_pod_of_this_program_that_all_pods_can_reach() {
    let provider = start().await;
    let path = own_pod(&provider, "relay").await;
    let spec = &provider.object(&path)["spec"];
    assert_eq!([&spec["containers"][0]["image"], &spec["containers"][0]["args"][0]], [PROGRAM, "relay"]);
    assert_eq!(spec["tolerations"][0]["tolerationSeconds"], 10);
    assert_eq!(provider.object(&beside(&path, "networkpolicies/relay"))["spec"]["ingress"], json!([{}]));
    assert!(provider.driver.receives_files());
}

#[tokio::test(start_paused = true)]
async fn workload_waits_for_the_relay_and_its_names_lead_there() {
    let provider = start().await;
    provider.start(web()).await;
    pass(60).await;
    assert_eq!(provider.pod_of(WEB), None);
    let (_, mut relay) = run_relay(&provider, "127.0.0.5", Arc::new(|| None)).await;
    provider.scheduled(WEB).await;
    until_led_to(&provider, "127.0.0.5", &mut relay).await;
}

#[tokio::test(start_paused = true)]
async fn names_of_a_running_pod_follow_a_replaced_relay() {
    let provider = start().await;
    let (path, first) = run_relay(&provider, "127.0.0.5", Arc::new(|| None)).await;
    let pod = provider.run(web()).await;
    provider.kubelet.fail(&path, "Evicted", "The node was low on resource: memory.");
    drop(first);
    let (_, mut second) = run_relay(&provider, "127.0.0.6", Arc::new(|| None)).await;
    until_led_to(&provider, "127.0.0.6", &mut second).await;
    let policy = beside(&pod, "networkpolicies/web");
    let client = || provider.object(&policy)["spec"]["ingress"][0]["from"][0]["ipBlock"]["cidr"].clone();
    provider.until("the policy permits the new relay", || client() == "127.0.0.6/32").await;
}

#[tokio::test(start_paused = true)]
async fn node_connects_again_to_the_same_relay_and_reopens_its_ports() {
    let provider = start().await;
    let (path, first) = run_relay(&provider, "127.0.0.5", Arc::new(|| None)).await;
    provider.run(web()).await;
    let before = provider.uid(&path);
    drop(first);
    until_led_to(&provider, "127.0.0.5", &mut serve(&provider, Arc::new(|| None)).await).await;
    assert_eq!(provider.uid(&path), before);
}

#[tokio::test(start_paused = true)]
async fn upgraded_node_replaces_its_relay() {
    let mut provider = start().await;
    let (path, _relay) = run_relay(&provider, "127.0.0.5", Arc::new(|| None)).await;
    provider.restart_with(|setup| setup.config.relay.as_mut().unwrap().image = "tombolo:2".to_owned()).await;
    provider
        .until("it has the new image", || provider.object(&path)["spec"]["containers"][0]["image"] == "tombolo:2")
        .await;
}

#[tokio::test(start_paused = true)]
async fn connection_to_a_pod_goes_through_the_relay() {
    let provider = start().await;
    let (_, relay) = run_relay(&provider, "127.0.0.5", Arc::new(|| Some(7))).await;
    provider.run(web()).await;
    assert_eq!(
        soon(provider.driver.connect(WEB, 80, backend::Connection::Tcp).await.unwrap().read_u8()).await.unwrap(),
        7
    );
    assert!(relay.headers.borrow().contains(&(CONNECT, 80)));
}

#[tokio::test(start_paused = true)]
async fn cluster_isolates_pods_only_if_policies_hold_in_both_directions() {
    // The pod of the test answers `c` if it can open no connections.
    for (denies_ingress, answer, expected) in [(true, b'c', true), (true, b'o', false), (false, b'c', false)] {
        let provider = start().await;
        let api = Arc::clone(&provider.api);
        let is_permitted = move || api.all().keys().any(|path| path.ends_with("/networkpolicies/network-test"));
        let _relay =
            run_relay(&provider, "127.0.0.5", Arc::new(move || (!denies_ingress || is_permitted()).then_some(answer)))
                .await;
        let running = async {
            let pod = own_pod(&provider, "network-test").await;
            provider.kubelet.run(&pod, true);
            pod
        };
        let (result, pod) = tokio::join!(provider.driver.isolates_pods("test-network"), running);
        assert_eq!(result.unwrap(), expected);
        if denies_ingress {
            // If the policy outlasts an interrupted test, it must not admit the node to the next test's pod.
            let policy =
                provider.api.versions(&crate::provider::beside(&pod, "networkpolicies/network-test")).remove(0);
            let label = &provider.api.versions(&pod)[0]["metadata"]["labels"]["tombolo.io/test"];
            assert_eq!(policy["spec"]["podSelector"], serde_json::json!({"matchLabels": {"tombolo.io/test": label}}));
        }
        provider.until_gone(&namespace(&pod)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn test_of_isolation_has_no_result_without_a_running_pod_of_this_program() {
    for (setup, text) in [
        (Setup::new(), "this test only works if the daemon runs inside the cluster, or if runtime.kube-image is set"),
        (Setup::inside(), "the test pod did not start in time"),
    ] {
        let error = soon(setup.start().await.driver.isolates_pods("test-network")).await.unwrap_err();
        assert!(error.to_string().ends_with(text), "{error}");
    }
}
