//! Checks that a node's secrets stay with its owner.

use crate::support;
use std::{fs, net::TcpListener, os::unix::fs::PermissionsExt as _, path::Path};

/// Returns the path and its mode, if other users have any permission for it.
fn open_to_others(path: &Path) -> Vec<String> {
    let mode = fs::metadata(path).unwrap().permissions().mode();
    let own = (mode & 0o077 != 0).then(|| format!("{} {:o}", path.display(), mode & 0o777));
    own.into_iter().collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_token_and_ledger_are_for_the_owner_alone() {
    let sandbox = support::sandbox();
    let mut node = sandbox.create_domain("node", "test", "").await.unwrap();
    for name in ["", "node.key", "domain.key", "api.token"] {
        assert_eq!(open_to_others(&node.dir().join(name)), Vec::<String>::new());
    }
    node.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn token_is_not_sent_to_a_proxy() {
    let sandbox = support::sandbox();
    let mut node = sandbox.create_domain("node", "test", "").await.unwrap();
    let proxy = TcpListener::bind("127.0.0.1:0").unwrap();
    proxy.set_nonblocking(true).unwrap();
    let url = format!("http://{}", proxy.local_addr().unwrap());
    let mut command = node.program();
    for name in ["http_proxy", "HTTP_PROXY", "all_proxy", "ALL_PROXY"] {
        command.env(name, &url);
    }
    for name in ["no_proxy", "NO_PROXY"] {
        command.env_remove(name);
    }
    let status = command.args(["status"]).kill_on_drop(true).spawn().unwrap();
    let done = tokio::time::timeout(std::time::Duration::from_secs(60), status.wait_with_output()).await;
    assert!(proxy.accept().is_err(), "the command must not use a proxy");
    assert!(done.expect("the command ends within a minute").unwrap().status.success());
    node.stop().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_empty_token_is_replaced() {
    let sandbox = support::sandbox();
    let mut node = sandbox.create_domain("node", "test", "").await.unwrap();
    node.stop().await.unwrap();
    fs::write(node.dir().join("api.token"), "\n").unwrap();
    node.start().await.unwrap();
    let empty = reqwest::Client::new().get(format!("{}/v1/status", node.api().unwrap())).bearer_auth("");
    assert_eq!(empty.send().await.unwrap().status(), 401);
    assert!(node.expect(&["status"]).await.unwrap().contains("api.token was damaged"));
}
