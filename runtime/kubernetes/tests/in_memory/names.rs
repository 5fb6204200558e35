//! The names that pods can open: their Services and policies, and the connections and questions that arrive at the node.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use async_trait::async_trait;
use driver::network::{MorePorts, Name, NamedPort, Names, Network};
use driver::{Status, Stream, text_answer};
use memory_cluster::{Fault, without_time};
use serde_json::{Value, json};
use tokio::io::AsyncReadExt as _;
use tokio::net::{TcpSocket, UdpSocket};
use tokio::sync::watch;

use crate::provider::{Provider, Setup, WEB, beside, soon, web, web_with, workload};

/// The reason for a pod whose names get no Services.
const NO_ADDRESSES: &str = "the pod needs cluster IPs to reach other services, but the provider has none left";

/// A network in which all workloads have the same names. Each connection tells its client and its target.
pub(crate) struct Peers(watch::Sender<Arc<Names>>);

#[async_trait]
impl Network for Peers {
    async fn names(&self, _id: &str) -> watch::Receiver<Arc<Names>> {
        self.0.subscribe()
    }

    async fn open(&self, id: &str, name: &str, port: u16) -> io::Result<Box<dyn Stream>> {
        Ok(text_answer(200, format!("{id} to {name}:{port}")).1)
    }

    fn more_ports(&self, _id: &str, name: &str) -> MorePorts {
        MorePorts { address: None, udp: if name == "echo" { vec![7] } else { Vec::new() } }
    }

    async fn open_udp(&self, _id: &str, _name: &str, _port: u16) -> io::Result<Box<dyn Stream>> {
        let (near, far) = tokio::io::duplex(64);
        let (mut from, mut to) = tokio::io::split(near);
        tokio::spawn(async move { tokio::io::copy(&mut from, &mut to).await });
        Ok(Box::new(far))
    }
}

impl Peers {
    /// Gives a cluster the name `db`, whose port is ready.
    pub(crate) fn of(setup: &mut Setup) -> Arc<Self> {
        let peers = Arc::new(Self(watch::Sender::default()));
        peers.set(&["db"], true);
        setup.config.network = Arc::clone(&peers) as _;
        peers
    }

    fn set(&self, names: &[&str], is_ready: bool) {
        let ports = vec![NamedPort { port: 5432, is_ready }];
        let name =
            |name: &&str| Name { forms: vec![(*name).to_owned(), format!("{name}.Shop.svc")], ports: ports.clone() };
        self.0.send_replace(Arc::new(Names(names.iter().map(name).collect())));
    }
}

async fn start() -> (Provider, Arc<Peers>) {
    let mut setup = Setup::new();
    let peers = Peers::of(&mut setup);
    (setup.start().await, peers)
}

/// Returns the path of the Service behind the first name in the hosts file of a pod.
fn service(provider: &Provider, pod: &str) -> String {
    let address = &provider.object(pod)["spec"]["hostAliases"][0]["ip"];
    let all = provider.api.paths(&beside(pod, "services"));
    all.into_iter().find(|path| provider.object(path)["spec"]["clusterIP"] == *address).unwrap()
}

fn slice(provider: &Provider, service: &str) -> Value {
    provider.object(&beside(service, &format!("endpointslices/{}", service.rsplit('/').next().unwrap())))
}

/// Returns the socket of the node to which a Service leads.
pub(crate) fn target(provider: &Provider, service: &str) -> SocketAddr {
    let slice = slice(provider, service);
    assert_eq!(slice["endpoints"][0]["addresses"], json!(["127.0.0.1"]));
    (Ipv4Addr::LOCALHOST, slice["ports"][0]["port"].as_u64().unwrap().try_into().unwrap()).into()
}

/// Runs a workload whose pod has the address 127.0.0.`host`.
pub(crate) async fn run_at(provider: &Provider, id: &str, host: u8) -> String {
    let pod = provider.schedule(workload(id)).await;
    provider.api.edit(&pod, |pod| pod["status"]["podIP"] = json!(format!("127.0.0.{host}")));
    provider.kubelet.run(&pod, true);
    provider.until_status(id, &Status::Running).await;
    pod
}

/// Connects from 127.0.0.`host`, and returns all text that arrives.
async fn read(host: u8, target: SocketAddr) -> String {
    let socket = TcpSocket::new_v4().unwrap();
    let mut text = String::new();
    socket.bind(([127, 0, 0, host], 0).into()).unwrap();
    without_time(socket.connect(target)).await.unwrap().read_to_string(&mut text).await.unwrap();
    text
}

/// Sends a question for the IPv4 address of a name from 127.0.0.`host`.
pub(crate) async fn ask(host: u8, server: SocketAddr, name: &str) -> UdpSocket {
    let labels =
        name.split('.').flat_map(|label| [u8::try_from(label.len()).unwrap()].into_iter().chain(label.bytes()));
    let query: Vec<u8> =
        [0, 7, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0].into_iter().chain(labels).chain([0, 0, 1, 0, 1]).collect();
    let socket = UdpSocket::bind((Ipv4Addr::new(127, 0, 0, host), 0)).await.unwrap();
    socket.send_to(&query, server).await.unwrap();
    socket
}

/// Returns the address in the answer to a question, or `null`.
pub(crate) async fn answer(socket: UdpSocket) -> Value {
    let mut bytes = [0; 512];
    let length = soon(socket.recv(&mut bytes)).await.unwrap();
    let address = Ipv4Addr::from(*bytes[..length].last_chunk::<4>().unwrap());
    // The eighth byte counts the addresses.
    json!((bytes[7] == 1).then_some(address))
}

#[tokio::test(start_paused = true)]
async fn hosts_file_leads_all_forms_of_a_name_to_a_service_with_its_ports() {
    let (provider, _) = start().await;
    let pod = provider.run(web()).await;
    let spec = &provider.object(&pod)["spec"];
    let service = service(&provider, &pod);
    assert_eq!(spec["hostAliases"][0]["hostnames"], json!(["db", "db.shop.svc"]));
    let Value::Object(found) = &provider.object(&service)["spec"] else { panic!() };
    assert_eq!(found["ports"], json!([{"name": "port-5432", "port": 5432, "protocol": "TCP"}]));
    assert!(!found.contains_key("selector"));
    let slice = slice(&provider, &service);
    assert_eq!(slice["metadata"]["labels"]["kubernetes.io/service-name"], slice["metadata"]["name"]);
    let name_server = provider.object(&beside(&pod, "services/web-names"));
    assert_eq!(spec["dnsConfig"]["nameservers"], json!([name_server["spec"]["clusterIP"]]));
}

#[tokio::test(start_paused = true)]
async fn policy_permits_only_connections_with_the_node_and_the_services_of_the_pod() {
    let (provider, _) = start().await;
    let pod = provider.run(web()).await;
    let db = service(&provider, &pod);
    let names = beside(&pod, "services/web-names");
    let only = |address: &str| json!([{"ipBlock": {"cidr": format!("{address}/32")}}]);
    let to = |service: &str| only(provider.object(service)["spec"]["clusterIP"].as_str().unwrap());
    let port = |port: u16, protocol: &str| json!({"port": port, "protocol": protocol});
    let own_ports = [port(target(&provider, &db).port(), "TCP"), port(target(&provider, &names).port(), "UDP")];
    let expected = json!({
        "podSelector": {"matchLabels": {"tombolo.io/pod": "web"}}, "policyTypes": ["Ingress", "Egress"],
        "ingress": [{"from": only("127.0.0.1")}],
        "egress": [
            {"to": only("127.0.0.1"), "ports": own_ports},
            {"to": to(&db), "ports": [port(5432, "TCP")]},
            {"to": to(&names), "ports": [port(53, "UDP")]},
        ],
    });
    assert_eq!(provider.object(&beside(&pod, "networkpolicies/web"))["spec"], expected);
    assert_eq!(provider.object(&pod)["metadata"]["labels"]["tombolo.io/pod"], "web");
}

#[tokio::test(start_paused = true)]
async fn policy_names_a_node_in_the_cluster_by_its_labels_too() {
    let provider = Setup::inside().start().await;
    let policy = provider.object(&beside(&provider.run(web()).await, "networkpolicies/web"));
    let expected = json!({
        "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "default"}},
        "podSelector": {"matchLabels": {"app.kubernetes.io/name": "tombolo"}},
    });
    assert_eq!(policy["spec"]["ingress"][0]["from"][1], expected);
}

#[tokio::test]
async fn pods_of_a_contract_share_a_service_and_connect_as_themselves() {
    let (provider, _) = start().await;
    let web = run_at(&provider, WEB, 2).await;
    let cache = run_at(&provider, "shop/cache", 3).await;
    let db = service(&provider, &web);
    assert_eq!(service(&provider, &cache), db);
    assert_eq!(soon(read(2, target(&provider, &db))).await, "shop/web to db:5432");
    provider.stop(WEB).await;
    assert_eq!(soon(read(3, target(&provider, &db))).await, "shop/cache to db:5432");
}

#[tokio::test]
async fn connection_may_come_from_the_machine_of_a_pod() {
    let (provider, _) = start().await;
    let pod = run_at(&provider, WEB, 2).await;
    provider.api.edit(&pod, |pod| pod["status"]["hostIP"] = json!("127.0.0.9"));
    assert_eq!(soon(read(9, target(&provider, &service(&provider, &pod)))).await, "shop/web to db:5432");
}

#[tokio::test(start_paused = true)]
async fn pod_of_another_contract_cannot_open_a_name() {
    let (provider, _) = start().await;
    let pod = run_at(&provider, WEB, 2).await;
    run_at(&provider, "blog/web", 3).await;
    assert_eq!(read(3, target(&provider, &service(&provider, &pod))).await, "");
}

#[tokio::test]
async fn name_server_answers_only_its_own_pod() {
    let (provider, _) = start().await;
    let pod = run_at(&provider, WEB, 2).await;
    let server = target(&provider, &beside(&pod, "services/web-names"));
    let stranger = ask(3, server, "db").await;
    let address = &provider.object(&pod)["spec"]["hostAliases"][0]["ip"];
    assert_eq!(answer(ask(2, server, "DB.shop.svc").await).await, *address);
    assert_eq!(answer(ask(2, server, "queue").await).await, Value::Null);
    assert!(stranger.try_recv(&mut [0; 512]).is_err(), "the server answers in order");
}

#[tokio::test]
async fn running_pod_learns_a_new_name_and_loses_an_old_one() {
    let (provider, peers) = start().await;
    let pod = run_at(&provider, WEB, 2).await;
    let server = target(&provider, &beside(&pod, "services/web-names"));
    let policy = beside(&pod, "networkpolicies/web");
    let before = provider.object(&policy);
    peers.set(&["queue"], true);
    provider.until("the policy has changed", || provider.object(&policy) != before).await;
    let address = answer(ask(2, server, "queue").await).await;
    let permitted = &provider.object(&policy)["spec"]["egress"][1]["to"][0]["ipBlock"]["cidr"];
    assert_eq!(*permitted, format!("{}/32", address.as_str().unwrap()));
    assert_eq!(answer(ask(2, server, "db").await).await, Value::Null);
}

#[tokio::test]
async fn node_closes_its_sockets_for_ports_and_names_that_are_no_longer_listed() {
    let (provider, peers) = start().await;
    let pod = run_at(&provider, WEB, 2).await;
    let db = service(&provider, &pod);
    let policy = beside(&pod, "networkpolicies/web");
    for (name, port) in [("db", 5433), ("queue", 5433)] {
        let socket = target(&provider, &db);
        let before = provider.object(&policy);
        let forms = vec![name.to_owned(), format!("{name}.Shop.svc")];
        peers.0.send_replace(Arc::new(Names(vec![Name { forms, ports: vec![NamedPort { port, is_ready: true }] }])));
        provider.until("the policy has changed", || provider.object(&policy) != before).await;
        assert!(std::net::TcpListener::bind(socket).is_ok(), "{name}");
    }
}

#[tokio::test(start_paused = true)]
async fn service_has_an_endpoint_only_while_its_port_is_ready_also_after_a_failed_call() {
    let (provider, peers) = start().await;
    let db = service(&provider, &provider.run(web()).await);
    let before = target(&provider, &db);
    let faults = provider.fail(2, "PATCH", &db, Fault::Refused(500));
    peers.set(&["db"], false);
    provider.until("it has no endpoint", || slice(&provider, &db)["endpoints"] == json!([])).await;
    peers.set(&["db"], true);
    provider.until("it has an endpoint", || slice(&provider, &db)["endpoints"] != json!([])).await;
    assert_eq!((target(&provider, &db), faults()), (before, 2));
}

#[tokio::test(start_paused = true)]
async fn host_outside_has_one_service_with_all_its_ports_and_patterns_have_no_line_in_the_hosts_file() {
    let reach = ["api.test:8443", "api.test", "api.test:80", "*.cdn.test"].map(str::to_owned).to_vec();
    let (provider, pod) = Provider::running(web_with(|spec| spec.reach = reach)).await;
    let service = &provider.object(&service(&provider, &pod))["spec"];
    assert_eq!(
        provider.object(&pod)["spec"]["hostAliases"],
        json!([{"ip": service["clusterIP"], "hostnames": ["api.test"]}])
    );
    assert_eq!(
        service["ports"].as_array().unwrap().iter().map(|port| &port["port"]).collect::<Vec<_>>(),
        [80, 443, 8443]
    );
}

#[tokio::test]
async fn name_server_leads_the_hosts_of_a_pattern_to_its_service() {
    let (provider, _) = start().await;
    let pod = provider.schedule(web_with(|spec| spec.reach = vec!["*.cdn.test:443".to_owned()])).await;
    provider.api.edit(&pod, |pod| pod["status"]["podIP"] = json!("127.0.0.2"));
    provider.kubelet.run(&pod, true);
    provider.until_status(WEB, &Status::Running).await;
    let server = target(&provider, &beside(&pod, "services/web-names"));
    let address = answer(ask(2, server, "eu.cdn.test").await).await;
    let mut services = provider.api.paths(&beside(&pod, "services")).into_iter().map(|path| provider.object(&path));
    assert_eq!(
        services.find(|service| service["spec"]["clusterIP"] == address).unwrap()["spec"]["ports"][0]["port"],
        443
    );
    assert_eq!(answer(ask(2, server, "other.test").await).await, Value::Null);
}

#[tokio::test]
async fn address_in_the_hosts_file_leads_to_the_next_run_of_the_node() {
    let (mut provider, _) = start().await;
    let pod = run_at(&provider, WEB, 2).await;
    // A pod that exists needs no free addresses.
    provider.restart_with(|setup| setup.config.max_services = 0).await;
    provider.start(web()).await;
    provider.until_status(WEB, &Status::Running).await;
    assert_eq!(soon(read(2, target(&provider, &service(&provider, &pod)))).await, "shop/web to db:5432");
}

#[tokio::test(start_paused = true)]
async fn workload_beyond_the_limit_of_services_waits_for_the_end_of_a_contract() {
    let (mut provider, _) = start().await;
    // One name, and the name servers of two pods.
    provider.restart_with(|setup| setup.config.max_services = 3).await;
    provider.run(web()).await;
    provider.run(workload("shop/cache")).await;
    provider.start(workload("blog/web")).await;
    assert_eq!(provider.back_off("blog/web").await.text(), NO_ADDRESSES);
    provider.stop(WEB).await;
    provider.stop("shop/cache").await;
    provider.scheduled("blog/web").await;
}

#[tokio::test(start_paused = true)]
async fn workload_waits_while_the_cluster_has_no_addresses_for_services() {
    let provider = Provider::new().await;
    let full = Fault::Explained(500, "failed to allocate a serviceIP: range is full");
    let _ = provider.fail(1, "PATCH", "services/web-names", full);
    provider.run(web()).await;
    assert_eq!(provider.back_off(WEB).await.text(), NO_ADDRESSES);
}

#[tokio::test(start_paused = true)]
async fn old_cluster_gets_slices_in_its_own_version() {
    let provider = Setup::of_version(20).start().await;
    provider.run(web()).await;
    let count = |version: &str| provider.api.paths(&format!("/apis/discovery.k8s.io/{version}/endpointslices")).len();
    assert_eq!((count("v1beta1"), count("v1")), (1, 0));
}

#[tokio::test]
async fn datagrams_pass_through_the_service_of_a_name() {
    let mut setup = Setup::inside();
    Peers::of(&mut setup).set(&["echo"], true);
    let provider = setup.start().await;
    let pod = run_at(&provider, WEB, 2).await;
    let service = service(&provider, &pod);
    assert_eq!(provider.object(&service)["spec"]["ports"][1], json!({"name": "udp-7", "port": 7, "protocol": "UDP"}));
    let port: u16 = slice(&provider, &service)["ports"][1]["port"].as_u64().unwrap().try_into().unwrap();
    let socket = UdpSocket::bind("127.0.0.2:0").await.unwrap();
    let mut answer = [0; 4];
    socket.send_to(b"ping", (Ipv4Addr::LOCALHOST, port)).await.unwrap();
    soon(socket.recv(&mut answer)).await.unwrap();
    assert_eq!(&answer, b"ping");
}
