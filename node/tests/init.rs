//! `init` with container engines, and on a node that exists.

use std::fs;

use crate::containers::create_image;
use crate::support::{self, refused};

#[tokio::test(flavor = "multi_thread")]
async fn init_names_an_engine_that_it_cannot_use() {
    let sandbox = support::sandbox();
    // Nobody listens behind a plain file.
    let socket = sandbox.path().join("docker.sock");
    fs::write(&socket, "").unwrap();
    let mut init = sandbox.node("node").program();
    let output = init
        .args(["init", "--no-offer"])
        .env("DOCKER_HOST", format!("unix://{}", socket.display()))
        .output()
        .await
        .unwrap();
    let notes = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{notes}");
    for part in ["can't run containers", socket.to_str().unwrap(), "init --runtime docker"] {
        assert!(notes.contains(part), "{notes}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn init_names_the_setting_that_makes_a_node_a_supernode() {
    let sandbox = support::sandbox();
    let node = sandbox.node("node");
    node.expect(&["init", "--role", "node", "--no-offer", "--runtime", "wasm"]).await.unwrap();
    let again = node.command(&["init", "--role", "supernode"]).await.unwrap();
    refused(&again, 1, &["nothing was changed", "role = \"supernode\"", "config.toml"]);
    assert!(!again.stderr.contains("remove"), "{again:?}");
}

/// Without Docker and a static busybox, this test only says so.
#[tokio::test(flavor = "multi_thread")]
async fn init_adds_containers_to_a_node_that_exists() {
    if !create_image() {
        return;
    }
    let sandbox = support::sandbox();
    let mut node = sandbox.node("node");
    node.expect(&["init", "--runtime", "wasm"]).await.unwrap();
    for answer in ["after a restart", "already runs containers"] {
        let printed = node.expect(&["init", "--runtime", "docker"]).await.unwrap();
        assert!(printed.contains(answer), "{printed}");
        assert_eq!(printed.contains("tombolo node stop"), answer == "after a restart", "{printed}");
    }
    node.use_loopback().unwrap();
    node.start().await.unwrap();
    let offer = support::flavour(&node).await;
    assert!(offer.to_string().contains("\"oci\""), "{offer:#}");
    node.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_first_node_that_has_become_a_supernode_still_starts_as_a_node() {
    use tokio::io::{AsyncBufReadExt as _, BufReader};

    let sandbox = support::sandbox();
    let mut node = sandbox.node("node");
    node.expect(&["init", "--no-offer", "--runtime", "wasm"]).await.unwrap();
    node.use_loopback().unwrap();
    node.start().await.unwrap();
    node.stop().await.unwrap();
    let mut program = node.program();
    let mut daemon =
        program.args(["node", "run"]).stdout(std::process::Stdio::piped()).kill_on_drop(true).spawn().unwrap();
    let first = BufReader::new(daemon.stdout.take().unwrap()).lines().next_line().await.unwrap();
    assert!(first.is_some_and(|line| line.starts_with("ready ")));
    let status = node.expect(&["status", "--json"]).await.unwrap();
    assert!(status.contains(r#""role": "supernode""#), "{status}");
}

#[tokio::test(flavor = "multi_thread")]
async fn init_asks_the_router_only_for_a_node_that_others_need_and_says_so() {
    let sandbox = support::sandbox();
    for (name, options, maps_ports) in [
        ("borrower", &["--no-offer"][..], false),
        ("provider", &[], true),
        ("server", &["--no-offer", "--role", "supernode"], true),
    ] {
        let node = sandbox.node(name);
        let printed = node.expect(&[&["init", "--runtime", "wasm"], options].concat()).await.unwrap();
        let config = fs::read_to_string(node.dir().join("config.toml")).unwrap();
        assert_eq!(config.contains("\nmap-ports = true"), maps_ports, "{name}");
        assert_eq!(printed.contains("UPnP"), maps_ports, "{printed}");
    }
}
