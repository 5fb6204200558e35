//! The services of one application on one machine, with a real engine: their direct connections, and the CPU that they share.

use std::fs;

use crate::{
    containers::{IMAGE, SETTINGS, container_offer, create_image, docker, leftovers},
    support::{Pair, running, submit},
};

/// The client keeps one connection open, and sends over it whatever appears in `/questions`.
const ECHO: &str = "name: echo
x-service: &service { image: IMAGE, mem_limit: 64m, restart: always, stop_grace_period: 0s, entrypoint: [/bin/sh, -c] }
services:
  server:
    <<: *service
    cpus: 0.5
    command: ['busybox httpd -h /www; busybox nc -ll -p 8 -e /bin/busybox tac & exec busybox nc -ll -p 7 -e /bin/busybox cat']
  client:
    <<: *service
    command: ['echo first >/questions; until busybox nc server 7; do :; done; busybox tail -f /questions | busybox nc server 7 >/answers']
";

async fn with_echo(check: impl AsyncFnOnce(&mut Pair, &str)) {
    if !create_image() {
        return;
    }
    let mut pair = Pair::new(&container_offer("1200m", 8).replace("0.08", "0"), SETTINGS).await;
    let file = pair.sandbox.path().join("compose.yaml");
    fs::write(&file, ECHO.replace("IMAGE", IMAGE)).unwrap();
    let id = submit(&pair.borrower, &file).await;
    running(&pair.borrower, &id).await;
    let owner = format!("label=io.tombolo.node={}", pair.provider.id());
    let all = docker(&["ps", "--no-trunc", "--filter", &owner, "--format", "{{.ID}} {{.Command}}"]).unwrap();
    let (client, _) = all.lines().find(|line| line.contains("/questions")).unwrap().split_once(' ').unwrap();
    check(&mut pair, client).await;
    pair.borrower.expect(&["delete", &id, "--delete-data", "--wait"]).await.unwrap();
    assert_eq!(leftovers(pair.provider.id()), "");
}

fn run(container: &str, script: &str) -> String {
    docker(&["exec", container, "/bin/sh", "-c", &format!("{script}; true")]).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn connection_between_neighbours_needs_no_daemon_and_opens_no_other_port() {
    with_echo(async |pair, client| {
        let is_answered = |word| run(client, "busybox cat /answers").contains(word);
        pair.borrower.until("/v1/status", |_| is_answered("first")).await.unwrap();
        pair.provider.stop().await.unwrap();
        run(client, "echo second >>/questions");
        pair.borrower.until("/v1/status", |_| is_answered("second")).await.unwrap();
        pair.provider.start().await.unwrap();

        let routes = run(client, "busybox ip route | busybox grep 'dev pod'");
        let (route, _) = routes.split_once(' ').unwrap();
        let answer = run(client, &format!("busybox nc -w 1 {route} 80 </dev/null || echo unreachable"));
        assert_eq!(answer, "unreachable", "only the daemon can send a connection over a route");
        assert!(!run(client, "busybox ip -o address").contains("pod"), "programs might announce such an address");
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn quiet_connection_outlives_the_default_timeouts_of_the_kernel() {
    with_echo(async |pair, client| {
        // This server only responds once the client has closed its side.
        let ask = || run(client, "echo question | busybox timeout 30 /bin/busybox nc server 8");
        pair.borrower.until("/v1/status", |_| ask() == "question").await.unwrap();
        let containers = docker(&["ps", "-q", "--filter", &format!("label=io.tombolo.node={}", pair.provider.id())]);
        for container in containers.unwrap().lines() {
            let network = format!("--network=container:{container}");
            let expire_at_once = "for state in established fin_wait close_wait; do \
                echo 0 >/proc/sys/net/netfilter/nf_conntrack_tcp_timeout_$state; done";
            let rights =
                ["--cap-add=NET_ADMIN", "--security-opt=systempaths=unconfined", "--security-opt=apparmor=unconfined"];
            let script = ["--entrypoint=/bin/sh", IMAGE, "-c", expire_at_once];
            docker(&[&["run", "--rm", &network][..], &rights, &script].concat()).unwrap();
        }
        assert_eq!(ask(), "question");
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn service_without_a_limit_gets_the_cpu_that_nobody_has_reserved() {
    with_echo(async |pair, client| {
        let limit = || docker(&["inspect", "--format", "{{.HostConfig.NanoCpus}}", client]).unwrap();
        pair.provider.until("/v1/status", |_| limit() == "700000000").await.unwrap();
        let file = pair.sandbox.path().join("compose.yaml");
        fs::write(&file, fs::read_to_string(&file).unwrap() + "    cpus: 0.25\n").unwrap();
        submit(&pair.borrower, &file).await;
        pair.provider.until("/v1/status", |_| limit() == "250000000").await.unwrap();
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn first_replica_keeps_its_files_when_its_service_is_scaled() {
    with_echo(async |pair, client| {
        run(client, "echo precious >/file");
        for (replicas, host) in [("client=2", "client-1"), ("client=1", "client")] {
            pair.borrower.expect(&["scale", "echo", replicas]).await.unwrap();
            let look = || docker(&["exec", client, "/bin/busybox", "cat", "/file", "/etc/hostname"]);
            let is_back = || look().is_some_and(|text| text == format!("precious\n{host}"));
            pair.borrower.until("/v1/status", |_| is_back()).await.unwrap();
        }
    })
    .await;
}
