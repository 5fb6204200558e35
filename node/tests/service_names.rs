//! Commands for one of several services in a pod, with a real engine.

use std::{fs, process::Stdio, time::Duration};

use tokio::io::AsyncReadExt as _;
use tombolo::sandbox::{Node, Output};

use crate::{
    containers::{IMAGE, SETTINGS, container_offer, create_image, docker, leftovers},
    support::{Pair, refused, running, submit},
};

const SHOP: &str = "name: shop
services:
  web: &service
    image: IMAGE
    mem_limit: 64m
    restart: always
    volumes: ['data:/data']
    environment: { NAME: web }
    entrypoint: [/bin/sh, -c]
    command: ['test -e /data/$$NAME && exit 3; trap exit TERM; echo $$NAME; busybox sleep 3600 & wait']
  my_db: { <<: *service, environment: { NAME: db } }
  page: { image: IMAGE, mem_limit: 64m, restart: always, stop_grace_period: 0s, command: /bin/busybox httpd -f -h /www }
volumes: { data: { x-tombolo: { size: 64Mi } } }
";

async fn with_shop(check: impl AsyncFnOnce(&mut Pair)) {
    if !create_image() {
        return;
    }
    let offer = container_offer("2", 8).replace("architecture", "storage = \"1Gi\", architecture");
    let mut pair = Pair::new(&offer, SETTINGS).await;
    let file = pair.sandbox.path().join("compose.yaml");
    fs::write(&file, SHOP.replace("IMAGE", IMAGE)).unwrap();
    let id = submit(&pair.borrower, &file).await;
    running(&pair.borrower, &id).await;
    check(&mut pair).await;
    pair.borrower.expect(&["delete", &id, "--delete-data", "--wait"]).await.unwrap();
    assert_eq!(leftovers(pair.provider.id()), "");
}

async fn eventually(condition: impl AsyncFn() -> bool) {
    let waiting = async {
        while !condition().await {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(Duration::from_secs(120), waiting).await.unwrap();
}

async fn log(node: &Node, service: &str) -> String {
    node.expect(&["logs", "shop", service]).await.unwrap()
}

async fn in_db(node: &Node, words: &[&str]) -> Output {
    node.command(&[&["exec", "shop", "my_db"], words].concat()).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn service_in_a_shared_pod_has_its_own_log_commands_and_restart() {
    with_shop(async |Pair { borrower: node, .. }| {
        eventually(async || log(node, "my_db").await == "db\n" && log(node, "web").await == "web\n").await;
        assert_eq!(
            in_db(node, &["--user", "1234", "--", "sh", "-c", "echo $NAME; busybox id -u"]).await.stdout,
            "db\n1234\n"
        );
        let process = async || {
            node.expect(&["exec", "shop", "web", "--", "busybox", "cut", "-d ", "-f22", "/proc/1/stat"]).await.unwrap()
        };
        let before = process().await;
        node.expect(&["restart", "shop", "my_db"]).await.unwrap();
        eventually(async || log(node, "my_db").await == "db\ndb\n").await;
        assert_eq!(process().await, before);
        assert_eq!(node.expect(&["logs", "shop", "web", "--tail", "1"]).await.unwrap(), "web\n");
        refused(&node.command(&["logs", "shop", "cache"]).await.unwrap(), 1, &["it has web, my-db"]);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_off_container_repairs_a_crashing_service_and_is_always_removed() {
    with_shop(async |Pair { borrower: node, provider, .. }| {
        let label = format!("label=io.tombolo.node={}", provider.id());
        let is_removed =
            async || docker(&["ps", "-aq", "--filter", &label, "--filter", "name=once"]).unwrap().is_empty();
        in_db(node, &["--", "sh", "-c", ">/data/db"]).await;
        node.expect(&["restart", "shop", "my_db"]).await.unwrap();
        eventually(async || log(node, "my_db").await.contains("exited with code 3")).await;
        let output = in_db(node, &["--new", "--", "busybox rm /data/$NAME && echo repaired; exit 7"]).await;
        assert_eq!((output.code, &*output.stdout), (Some(7), "repaired\n"), "{output:?}");
        assert!(is_removed().await);
        // The input of its terminal ends before the output.
        let output = in_db(node, &["--new", "-it", "--entrypoint", "", "--", "sh", "-c", "cat; echo end"]).await;
        assert_eq!(output.stdout, "end\r\n", "{output:?}");

        for provider_crashes in [false, true] {
            let mut program = node.program();
            program.args(["exec", "shop", "web", "--new", "-n"]).stdout(Stdio::piped()).stderr(Stdio::null());
            let mut client = program.spawn().unwrap();
            assert_eq!(client.stdout.as_mut().unwrap().read_u8().await.unwrap(), b'w');
            assert!(!is_removed().await);
            if provider_crashes {
                provider.kill().await.unwrap();
                provider.start().await.unwrap();
            }
            client.kill().await.unwrap();
            eventually(is_removed).await;
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn service_that_starts_later_is_reachable_without_its_owner() {
    with_shop(async |Pair { borrower: node, provider, .. }| {
        let fetch = ["busybox", "wget", "-qO-", "page"];
        for (command, answers) in [("stop", false), ("start", true)] {
            node.expect(&[command, "shop", "page"]).await.unwrap();
            eventually(async || (in_db(node, &[&["--"], &fetch[..]].concat()).await.code == Some(0)) == answers).await;
        }
        node.stop().await.unwrap();
        let label = format!("label=io.tombolo.node={}", provider.id());
        let db = docker(&["ps", "-q", "--filter", &label, "--filter", "name=-1$"]).unwrap();
        let page = docker(&[&["exec", &*db], &fetch[..]].concat());
        node.start().await.unwrap();
        assert_eq!(page.as_deref(), Some("page of a container"));
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn name_of_a_removed_service_does_not_lead_to_another_one() {
    with_shop(async |Pair { borrower: node, sandbox, .. }| {
        let output = node.command(&["stop", "shop", "web"]).await.unwrap();
        assert!(output.stderr.contains("my-db will restart"), "{output:?}");
        let file = sandbox.path().join("compose.yaml");
        node.expect(&["submit", "--wait", "--without", "web", file.to_str().unwrap()]).await.unwrap();
        refused(&node.command(&["restart", "shop", "web"]).await.unwrap(), 1, &["has no service 'web'"]);
        assert!(node.expect(&["intents", "show", "shop"]).await.unwrap().contains("my-db: running"));
    })
    .await;
}
