//! Nobody can test a guess about the files of others by sending them.

use std::{fs, path::Path};

use kernel::Digest;
use reqwest::StatusCode;
use serde_json::json;
use tombolo::sandbox::{Node, Sandbox};

use crate::{
    lab_route::lab,
    metrics::traffic,
    support::{self, BATCH, FAST, Pair, borders::TwoDomains, offer, text},
    users::User,
};

const SIZE: usize = 2 << 20;

/// Creates a folder with a file that can't be compressed, and returns its path.
fn secret(sandbox: &Sandbox) -> String {
    let folder = sandbox.path().join("secret");
    fs::create_dir(&folder).unwrap();
    fs::write(folder.join("genome"), Vec::from_iter((0..SIZE).map(|_| rand::random::<u8>()))).unwrap();
    folder.display().to_string()
}

/// Runs a job with a mount, as a user or the owner. Returns whether the node has sent the file for it.
async fn sends(sandbox: &Sandbox, node: &Node, user: Option<&User<'_>>, source: &str) -> bool {
    let program = sandbox.path().join("batch.wasm");
    fs::write(&program, BATCH).unwrap();
    let mount = format!("--mount=/data={source}");
    let job = ["job", "run", "--rm", "--cpu=100m", "--memory=64Mi", &mount, "--", program.to_str().unwrap()];
    let before = traffic(node).await;
    match user {
        Some(user) => user.run(&job).await.unwrap(),
        None => node.expect(&job).await.unwrap(),
    };
    traffic(node).await - before >= SIZE as f64
}

async fn publish(node: &Node, folder: &str) {
    let file = Path::new(folder).join("genome");
    node.expect(&["library", "publish", "genome:1", file.to_str().unwrap()]).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_borrower_sends_a_file_unless_it_keeps_that_at_the_provider_itself() {
    let mut pair = Pair::new(&offer("4", "4Gi", 8), FAST).await;
    let other = pair.sandbox.join("other", &pair.provider, FAST).await.unwrap();
    let folder = secret(&pair.sandbox);
    assert!(sends(&pair.sandbox, &pair.borrower, None, &folder).await);
    assert!(sends(&pair.sandbox, &other, None, &folder).await);
    other.expect(&["library", "forget", &folder]).await.unwrap();
    other.until("/v1/library/folders", |folders| *folders == json!([])).await.unwrap();
    assert!(sends(&pair.sandbox, &other, None, &folder).await);

    pair.provider.stop().await.unwrap();
    pair.provider.start().await.unwrap();
    pair.borrower.wait_for_peer(&pair.provider).await.unwrap();
    assert!(!sends(&pair.sandbox, &pair.borrower, None, &folder).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_published_file_is_sent_once_for_a_domain_but_matches_no_private_one() {
    let pair = Pair::new(&offer("4", "4Gi", 8), FAST).await;
    let other = pair.sandbox.join("other", &pair.provider, FAST).await.unwrap();
    let folder = secret(&pair.sandbox);
    assert!(sends(&pair.sandbox, &pair.borrower, None, &folder).await);
    for (node, is_sent) in [(&other, true), (&pair.borrower, false)] {
        publish(node, &folder).await;
        assert_eq!(sends(&pair.sandbox, node, None, "library.internal/genome:1").await, is_sent);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_user_of_a_node_sends_a_file_to_another_domain_whatever_that_has() {
    let domains = TwoDomains::new(&offer("4", "4Gi", 8), FAST).await;
    let folder = secret(&domains.sandbox);
    publish(&domains.p, &folder).await;
    let ana = User::new(&domains.c, "ana").await;
    let ben = User::new(&domains.c, "ben").await;
    for (user, is_sent) in [(&ana, true), (&ben, true), (&ana, false)] {
        assert_eq!(sends(&domains.sandbox, &domains.c, Some(user), &folder).await, is_sent);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_answers_to_a_user_are_the_same_for_a_file_that_another_has() {
    let sandbox = support::sandbox();
    let lab = lab(&sandbox, "[library]\nsize = \"8Mi\"\n").await;
    let ana = User::new(&lab, "ana").await;
    let ben = User::new(&lab, "ben").await;
    let content = json!("s".repeat(1 << 20));
    let blob = ben.call("post", "/v1/library/blobs", content.clone()).await.1;

    let answers = async |digest: &str| {
        let room = ana.call("post", "/v1/library/room", json!({ "bytes": 1 << 30, "digests": [digest] })).await;
        (room, ana.call("post", "/v1/library/uploads", json!({ "digest": digest, "size": 1 << 30 })).await)
    };
    assert_eq!(answers(text(&blob, "digest")).await, answers(&Digest::of(b"missing").to_string()).await);

    // It would be gone after this if only she had sent it.
    ana.call("post", "/v1/library/blobs", content).await;
    ana.run(&["library", "forget", "--all"]).await.unwrap();
    let download = format!("/v1/library/blobs/{}", text(&blob, "digest"));
    assert_eq!(ana.call("get", &download, json!({})).await.0, StatusCode::NOT_FOUND);
    assert_eq!(ben.call("get", &download, json!({})).await.0, StatusCode::OK);
}
