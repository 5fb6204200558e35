//! UDP ports, and all TCP ports between the workloads of an intent, with real containers. Without Docker, these tests only say so.

use std::{fs, net::SocketAddr, process::Command, sync::OnceLock, time::Duration};

use serde_json::Value;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpStream, UdpSocket},
};
use tombolo::sandbox::Node;

use crate::{
    containers::{SETTINGS, container_offer, docker, leftovers},
    support::{self, Pair, intent, rows, running, submit, text},
};

const IMAGE: &str = "tombolo/peer:1";
/// The port for orders to `ports/peer.rs`, and the UDP port with the same number.
const ORDERS: &str = "{ name: orders, port: 7000 }";
const ECHO: &str = "{ name: echo, port: 7000, protocol: udp }";
/// How long a sender waits before it repeats a datagram.
const REPEAT_AFTER: Duration = Duration::from_secs(2);

/// Creates the image with `ports/peer.rs`; `false` if this machine can't run it.
fn create_image() -> bool {
    static HAS_IMAGE: OnceLock<bool> = OnceLock::new();
    *HAS_IMAGE.get_or_init(|| {
        if docker(&["version"]).is_none() {
            support::skip("needs Docker");
            return false;
        }
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("peer.rs"), include_str!("ports/peer.rs")).unwrap();
        let run = |program: &str, args: &str| {
            assert!(Command::new(program).args(args.split(' ')).current_dir(folder.path()).status().unwrap().success());
        };
        run("rustc", "--edition 2021 -C target-feature=+crt-static -C strip=symbols peer.rs");
        run("tar", "-cf image.tar peer");
        let archive = folder.path().join("image.tar");
        docker(&["import", "--change", r#"ENTRYPOINT ["/peer"]"#, archive.to_str().unwrap(), IMAGE]).unwrap();
        true
    })
}

/// Creates a borrower with room for one replica, and two providers with room for three: replicas then reach each other in every way.
async fn three_nodes() -> Option<(Node, Pair)> {
    if !create_image() {
        return None;
    }
    let sandbox = support::sandbox();
    let settings = |pods| format!("{SETTINGS}\n{}", container_offer("2", pods));
    let provider = sandbox.create_domain("provider", "test", &settings(2)).await.unwrap();
    let other = sandbox.join("other", &provider, &settings(1)).await.unwrap();
    let borrower = sandbox.join("consumer", &provider, &settings(1)).await.unwrap();
    Some((other, Pair { provider, borrower, sandbox }))
}

fn workload(name: &str, more: &str) -> String {
    format!("    - {{ name: {name}, image: '{IMAGE}', resources: {{ cpu: 100m, memory: 32Mi }}, {more} }}\n")
}

/// Returns the local address of a replica's port.
fn local(intent: &Value, replica: &str, port: &str) -> SocketAddr {
    let replica = rows(&intent["workloads"]).iter().find(|row| row["name"] == replica).unwrap();
    let endpoint = rows(&replica["endpoints"]).iter().find(|row| row["name"] == port).unwrap();
    text(endpoint, "url").split('/').nth(2).unwrap().parse().unwrap()
}

/// Returns a replica's answer to an order. Repeats the order until the replica listens.
async fn order(intent: &Value, replica: &str, order: &str) -> String {
    loop {
        let mut stream = TcpStream::connect(local(intent, replica, "orders")).await.unwrap();
        let mut answer = String::new();
        let _ = stream.write_all(format!("{order}\n").as_bytes()).await;
        if stream.read_to_string(&mut answer).await.is_ok_and(|length| length > 0) {
            return answer;
        }
    }
}

/// Waits until a replica gets an answer from a host whose name has this start.
async fn reaches(intent: &Value, replica: &str, target: &str, host: &str) {
    while !order(intent, replica, target).await.starts_with(host) {}
}

/// Repeats a datagram until its echo arrives, and returns the name before that.
async fn echo(socket: &UdpSocket, datagram: &[u8]) -> String {
    let mut buffer = vec![0; 1 << 16];
    loop {
        socket.send(datagram).await.unwrap();
        if let Ok(received) = tokio::time::timeout(REPEAT_AFTER, socket.recv(&mut buffer)).await
            && let Some(name) = buffer[..received.unwrap()].strip_suffix(datagram)
        {
            return String::from_utf8(name.to_vec()).unwrap();
        }
    }
}

async fn sender(to: SocketAddr) -> UdpSocket {
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    socket.connect(to).await.unwrap();
    socket
}

#[tokio::test(flavor = "multi_thread")]
async fn senders_of_datagrams_reach_all_replicas_at_one_address() {
    let Some((_other, pair)) = three_nodes().await else { return };
    let spec = format!("  workloads:\n{}", workload("dns", &format!("replicas: 3, ports: [{ECHO}]")));
    let id = submit(&pair.borrower, &intent(&pair.sandbox, "names", &spec)).await;
    let names = running(&pair.borrower, &id).await;
    let address = text(&names["addresses"][0], "url").strip_prefix("udp://").unwrap().parse().unwrap();
    let mut hosts = std::collections::BTreeSet::new();
    while hosts.len() < 3 {
        hosts.insert(echo(&sender(address).await, b"?").await);
    }
    pair.borrower.expect(&["delete", &id, "--wait"]).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn replicas_with_all_ports_reach_each_other_by_name_and_by_announced_address() {
    let Some((_other, mut pair)) = three_nodes().await else { return };
    let workers = workload("worker", &format!("replicas: 3, ports: [{ORDERS}, all]"));
    let spec = format!("  workloads:\n{workers}{}", workload("plain", &format!("ports: [{ORDERS}]")));
    let id = submit(&pair.borrower, &intent(&pair.sandbox, "grid", &spec)).await;
    let grid = running(&pair.borrower, &id).await;
    let workers = ["worker-1", "worker-2", "worker-3"];
    let all_reach_all = async |grid: &Value| {
        for to in workers {
            let address: SocketAddr = order(grid, to, "address").await.parse().unwrap();
            for from in workers.into_iter().chain(["plain"]) {
                reaches(grid, from, &format!("tcp {address}"), to).await;
                assert_eq!(order(grid, from, &format!("tcp {to}:{}", address.port())).await, to, "from {from}");
            }
        }
    };
    all_reach_all(&grid).await;
    let unlisted: SocketAddr = order(&grid, "plain", "address").await.parse().unwrap();
    for from in workers {
        assert_eq!(order(&grid, from, &format!("tcp plain:{}", unlisted.port())).await, "ConnectionRefused");
    }
    assert_eq!(order(&grid, "plain", "udp worker-1:7000").await, "ConnectionRefused", "all ports are those of TCP");

    pair.provider.kill().await.unwrap();
    pair.provider.start().await.unwrap();
    let address = order(&grid, "worker-1", "address").await;
    for from in ["worker-2", "worker-3", "plain"] {
        reaches(&grid, from, &format!("tcp {address}"), "worker-1").await;
    }
    pair.borrower.expect(&["delete", &id, "--wait"]).await.unwrap();
    assert_eq!(leftovers(pair.provider.id()), "");
    pair.audited().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_number_carries_tcp_and_udp_from_this_machine_and_between_workloads() {
    let Some((_other, pair)) = three_nodes().await else { return };
    let names = ["one", "two", "three", "four"];
    let ports = |name| format!("ports: [{ORDERS}, {ECHO}{}]", if name == "four" { ", all" } else { "" });
    let workloads = names.map(|name| workload(name, &ports(name))).concat();
    let id = submit(&pair.borrower, &intent(&pair.sandbox, "dns", &format!("  workloads:\n{workloads}"))).await;
    let dns = running(&pair.borrower, &id).await;
    for to in names {
        let senders = [sender(local(&dns, to, "echo")).await, sender(local(&dns, to, "echo")).await];
        let (small, large) = tokio::join!(echo(&senders[0], b"small"), echo(&senders[1], &[7; 60_000]));
        assert!(small.starts_with(to), "{small}, {large}");
        assert!(large == small, "{small}, {large}");
    }
    for (from, to) in names.into_iter().flat_map(|from| names.map(|to| (from, to))) {
        reaches(&dns, from, &format!("udp {to}:7000"), to).await;
        if from != to {
            assert_eq!(order(&dns, from, &format!("udp {to}:7001")).await, "ConnectionRefused", "{from} to {to}");
        }
    }
    pair.borrower.expect(&["delete", &id, "--wait"]).await.unwrap();
    pair.audited().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn sender_keeps_its_socket_through_a_crash_and_a_change_of_the_manifest() {
    if !create_image() {
        return;
    }
    let mut pair = Pair::new(&container_offer("2", 4), SETTINGS).await;
    let file = pair.sandbox.path().join("dns.yaml");
    let write = |suffix: &str| {
        let pod = format!(
            "apiVersion: v1
kind: Pod
metadata: {{ name: dns, annotations: {{ tombolo.io/selector: runtime=udp }} }}
spec:
  terminationGracePeriodSeconds: 0
  containers:
    - name: dns
      image: {IMAGE}
      env: [{{ name: SUFFIX, value: {suffix} }}]
      ports: [{{ name: echo, containerPort: 7000, protocol: UDP }}]
      resources: {{ limits: {{ cpu: 100m, memory: 32Mi }} }}"
        );
        fs::write(&file, pod).unwrap();
    };
    write("old");
    let id = submit(&pair.borrower, &file).await;
    let socket = sender(local(&running(&pair.borrower, &id).await, "dns", "echo")).await;
    assert!(echo(&socket, b"first").await.ends_with("old"));
    pair.provider.kill().await.unwrap();
    pair.provider.start().await.unwrap();
    assert!(echo(&socket, b"second").await.ends_with("old"));
    write("new");
    assert_eq!(submit(&pair.borrower, &file).await, id);
    while !echo(&socket, b"third").await.ends_with("new") {}
    pair.borrower.expect(&["delete", &id, "--wait"]).await.unwrap();
    pair.audited().await;
}
