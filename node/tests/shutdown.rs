//! A daemon that is stopped while its workloads are saving their work. Without Docker, this test only says so.

use std::{fs, process::Stdio};

use rustix::process::{Pid, Signal, kill_process};

use crate::{
    containers::{IMAGE, SETTINGS, container_offer, create_image, docker},
    support::{Pair, ask_until, running, submit},
};

/// After SIGTERM, `web` waits for the test, and then writes to `db`.
const SHOP: &str = r#"
name: NAME
x-small: &small { image: IMAGE, mem_limit: 64m, stop_grace_period: 2m, entrypoint: [/bin/sh, -c] }
services:
  web:
    <<: *small
    depends_on: [db]
    command:
      - trap 'echo >/stopping; until test -e /go; do busybox usleep 10000; done; echo saved | busybox nc db 80; exit' TERM;
        echo >/NAME-web; busybox sleep 3600 & wait
  db:
    <<: *small
    command:
      - trap exit TERM; busybox nc -ll -p 80 -e sh -c 'busybox head -n 1 >/data/state' & echo >/NAME-db; wait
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
    let applications = ["early", "late"];
    for name in applications {
        let file = pair.sandbox.path().join("compose.yaml");
        fs::write(&file, SHOP.replace("IMAGE", IMAGE).replace("NAME", name)).unwrap();
        running(&pair.borrower, &submit(&pair.borrower, &file).await).await;
    }
    let node = format!("label=io.tombolo.node={}", pair.provider.id());
    let inside = |name: &str, service: &str, script: &str| {
        let script = format!("test -e /{name}-{service} && {script}");
        docker(&["ps", "--quiet", "--filter", &node])?
            .lines()
            .find_map(|container| docker(&["exec", container, "sh", "-c", &script]))
    };
    for name in applications {
        ask_until(|| async { inside(name, "web", "true").and(inside(name, "db", "true")) }).await;
    }

    // The second application begins to stop, and the signal is repeated, while the daemon is already waiting.
    let process = Pid::from_raw(pair.provider.process_id().unwrap().try_into().unwrap()).unwrap();
    let mut stops = Vec::new();
    for name in applications {
        let mut stop = pair.borrower.program();
        stops.push(stop.args(["stop", name]).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap());
        ask_until(|| async { inside(name, "web", "cat /stopping") }).await;
        kill_process(process, Signal::TERM).unwrap();
        ask_until(|| async { pair.provider.log().contains("waiting for workloads").then_some(()) }).await;
    }
    inside("early", "web", "echo >/go");
    stops[0].wait().await.unwrap();
    inside("late", "web", "echo >/go");
    assert!(pair.provider.wait_for_exit().await.unwrap().success());

    // The daemon may exit before it has reported the last stop, and that command then waits for its return.
    pair.provider.start().await.unwrap();
    stops[1].wait().await.unwrap();
    for name in applications {
        pair.borrower.expect(&["start", name]).await.unwrap();
        let read = ["exec", name, "db", "-n", "--", "sh", "-c", "cat /data/state; true"];
        assert_eq!(ask_until(|| async { pair.borrower.expect(&read).await.ok() }).await.trim(), "saved", "{name}");
        pair.borrower.expect(&["delete", name, "--delete-data", "--wait"]).await.unwrap();
    }
}
