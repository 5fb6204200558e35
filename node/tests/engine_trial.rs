//! Nodes whose engine is missing or faulty. A relay in front of the real engine causes the faults.

use std::{fs, io, path::Path};

use serde_json::Value;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{UnixListener, UnixStream},
    task::JoinSet,
};
use tombolo::sandbox::{Node, Sandbox};

use crate::{
    containers::{IMAGE, SETTINGS, container_offer, create_image, leftovers},
    support::{self, ask_until, flavour, intent, running, submit},
};

/// Serves the engine at a socket until the result is dropped. The engine ignores the field `ignored` of all requests.
fn relay(socket: &Path, ignored: Option<&'static str>) -> JoinSet<()> {
    let _ = fs::remove_file(socket);
    let listener = UnixListener::bind(socket).unwrap();
    JoinSet::from_iter([async move {
        let mut connections = JoinSet::new();
        while let Ok((client, _)) = listener.accept().await {
            connections.spawn(forward(client, ignored));
        }
    }])
}

async fn forward(mut client: UnixStream, ignored: Option<&str>) -> io::Result<()> {
    let mut engine = UnixStream::connect(containers::find_engine().unwrap()).await?;
    let (mut requests, mut to_client) = client.split();
    let (mut responses, mut to_engine) = engine.split();
    let asking = async {
        let mut bytes = Vec::with_capacity(1 << 16);
        while requests.read_buf(&mut bytes).await? > 0 {
            if let Some(at) =
                ignored.and_then(|field| bytes.windows(field.len()).position(|window| window == field.as_bytes()))
            {
                bytes[at] = b'_';
            }
            to_engine.write_all(&bytes).await?;
            bytes.clear();
        }
        Ok(())
    };
    tokio::select! {
        ended = asking => ended,
        ended = tokio::io::copy(&mut responses, &mut to_client) => ended.map(drop),
    }
}

async fn start(sandbox: &Sandbox, socket: &Path) -> Node {
    let mut node = sandbox.node("node");
    node.use_engine(format!("unix://{}", socket.display()));
    node.expect(&["init", "--no-offer", "--runtime", "wasm"]).await.unwrap();
    node.use_loopback().unwrap();
    node.configure(&format!("{SETTINGS}grace = \"1s\"\n{}", container_offer("2", 8))).unwrap();
    node.start().await.unwrap();
    node
}

/// Waits for a state of the engine, and checks the offer.
async fn until_engine(node: &Node, state: &str) {
    node.until("/v1/status", |status| support::rows(status)[0]["engine"] == state).await.unwrap();
    let offer = flavour(node).await;
    let runs = |word| offer["characteristics"]["runtimes"].as_array().unwrap().contains(&Value::from(word));
    assert_eq!((runs("wasm"), runs("oci")), (true, state == "ready"));
}

#[tokio::test(flavor = "multi_thread")]
async fn engine_that_ignores_a_limit_is_not_sold_until_it_is_repaired() {
    if !create_image() {
        return;
    }
    let sandbox = support::sandbox();
    let socket = sandbox.path().join("engine");
    let _faulty = relay(&socket, Some("NanoCpus"));
    let node = start(&sandbox, &socket).await;
    until_engine(&node, "unusable").await;
    let doctor = node.command(&["doctor"]).await.unwrap().stdout;
    for check in ["FAILED   control-groups ", "FAILED   engine "] {
        assert!(doctor.lines().any(|line| line.starts_with(check) && line.ends_with("container's CPU")), "{doctor}");
    }
    let _repaired = relay(&socket, None);
    until_engine(&node, "ready").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn workloads_and_deletions_wait_for_an_engine_that_starts_after_the_node() {
    if !create_image() {
        return;
    }
    let sandbox = support::sandbox();
    let socket = sandbox.path().join("engine");
    let engine = relay(&socket, None);
    let mut node = start(&sandbox, &socket).await;
    let spec = format!(
        "  workloads: [{{ name: main, image: '{IMAGE}', args: [/bin/busybox, sleep, 1h], resources: {{ cpu: 100m, memory: 32Mi }} }}]"
    );
    let kept = submit(&node, &intent(&sandbox, "kept", &spec)).await;
    running(&node, &kept).await;
    let containers = leftovers(node.id());
    let deleted = submit(&node, &intent(&sandbox, "deleted", &spec)).await;
    running(&node, &deleted).await;

    drop(engine);
    until_engine(&node, "unusable").await;
    node.kill().await.unwrap();
    node.start().await.unwrap();
    until_engine(&node, "unusable").await;
    node.expect(&["delete", &deleted, "--delete-data"]).await.unwrap();

    let _engine = relay(&socket, None);
    until_engine(&node, "ready").await;
    running(&node, &kept).await;
    ask_until(|| async { (leftovers(node.id()) == containers).then_some(()) }).await;
    node.expect(&["delete", &kept, "--delete-data", "--wait"]).await.unwrap();
}
