//! A daemon that is stopped while its workloads are saving their work. Without Docker, this test only says so.

use std::{fs, process::Stdio};

use rustix::process::{Pid, Signal, kill_process};

use crate::{
    containers::{IMAGE, SETTINGS, container_offer, create_image, docker},
    engine_disk::ask_until,
    support::{Pair, running, submit},
};

/// After SIGTERM, `web` waits for the test, and then writes to `db`.
const SHOP: &str = r#"
name: shop
x-small: &small { image: IMAGE, mem_limit: 64m, stop_grace_period: 2m, entrypoint: [/bin/sh, -c] }
services:
  web:
    <<: *small
    depends_on: [db]
    command:
      - trap 'echo >/stopping; until test -e /go; do busybox usleep 10000; done; echo saved | busybox nc db 80; exit' TERM;
        echo >/web; busybox sleep 3600 & wait
  db:
    <<: *small
    command:
      - trap exit TERM; busybox nc -ll -p 80 -e sh -c 'busybox head -n 1 >/data/state' & echo >/db; wait
    volumes: ['data:/data']
volumes: { data: { x-tombolo: { size: 16Mi } } }
"#;

#[tokio::test(flavor = "multi_thread")]
async fn a_stopped_daemon_carries_the_last_writes_of_workloads_that_are_shutting_down() {
    if !create_image() {
        return;
    }
    let offer = container_offer("2", 8).replace("architecture", "storage = \"1Gi\", architecture");
    let mut pair = Pair::new(&offer, SETTINGS).await;
    let file = pair.sandbox.path().join("compose.yaml");
    fs::write(&file, SHOP.replace("IMAGE", IMAGE)).unwrap();
    let id = submit(&pair.consumer, &file).await;
    running(&pair.consumer, &id).await;
    let node = format!("label=io.tombolo.node={}", pair.provider.id());
    let inside = |service: &str, script: &str| {
        let script = format!("test -e /{service} && {script}");
        docker(&["ps", "--quiet", "--filter", &node])?.lines().find_map(|it| docker(&["exec", it, "sh", "-c", &script]))
    };
    ask_until(|| async { inside("web", "true").and(inside("db", "true")) }).await;

    let mut stop =
        pair.consumer.program().args(["stop", "shop"]).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    ask_until(|| async { inside("web", "cat /stopping") }).await;
    let process = Pid::from_raw(pair.provider.process_id().unwrap().try_into().unwrap()).unwrap();
    kill_process(process, Signal::TERM).unwrap();
    let has_noticed =
        async || pair.provider.log().contains("shut down") || pair.provider.get("/v1/status").await.is_err();
    ask_until(|| async { has_noticed().await.then_some(()) }).await;
    inside("web", "echo >/go");
    assert!(pair.provider.wait_for_exit().await.unwrap().success());

    pair.provider.start().await.unwrap();
    stop.wait().await.unwrap();
    pair.consumer.expect(&["start", "shop"]).await.unwrap();
    let read = ["exec", "shop", "db", "-n", "--", "sh", "-c", "cat /data/state; true"];
    assert_eq!(ask_until(|| async { pair.consumer.expect(&read).await.ok() }).await.trim(), "saved");
    pair.consumer.expect(&["delete", &id, "--delete-data", "--wait"]).await.unwrap();
}
