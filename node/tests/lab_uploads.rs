//! Uploads to the lab's node continue where an earlier one has stopped.

use std::{io, time::Duration};

use futures::{StreamExt as _, stream};
use kernel::Digest;
use reqwest::{Body, Client, RequestBuilder, StatusCode};
use serde_json::{Value, json};
use tombolo::sandbox::Node;

use crate::{
    lab_route::{lab, laptop_of_ana},
    support,
};

/// Several blocks of the compressed stream.
const SIZE: usize = 3 << 20;

fn content() -> Vec<u8> {
    (0..).flat_map(|line: u32| format!("{line}\n").into_bytes()).take(SIZE).collect()
}

async fn begin(node: &Node, prefix: &str) -> Value {
    let body = json!({ "digest": Digest::of(&content()), "size": SIZE });
    node.client().unwrap().post(&format!("{prefix}/v1/library/uploads"), &body).await.unwrap()
}

fn resume(laptop: &Node, offset: usize) -> RequestBuilder {
    let token = std::fs::read_to_string(laptop.dir().join("api.token")).unwrap();
    let path = format!("/lab/v1/library/uploads/{}?size={SIZE}&offset={offset}", Digest::of(&content()));
    Client::new().put(format!("{}{path}", laptop.api().unwrap())).bearer_auth(token.trim())
}

/// Sends the first half, and ends the connection as Ctrl-C does. Returns the number of bytes that the lab's node has kept.
async fn interrupt(laptop: &Node, lab: &Node) -> usize {
    let half = stream::iter([Ok::<_, io::Error>(content()[..SIZE / 2].to_vec())]).chain(stream::pending());
    let sending = resume(laptop, 0).body(Body::wrap_stream(half)).send();
    let arriving = async {
        let stored = || -> u64 {
            let files = std::fs::read_dir(lab.dir().join("library/partial")).unwrap();
            files.filter_map(|file| file.ok()?.metadata().ok()).map(|metadata| metadata.len()).sum()
        };
        while stored() < SIZE as u64 / 2 {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::select! {
        response = sending => panic!("the upload has ended: {response:?}"),
        arrived = tokio::time::timeout(Duration::from_secs(60), arriving) => arrived.unwrap(),
    }
    usize::try_from(begin(laptop, "/lab").await["received"].as_u64().unwrap()).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_interrupted_upload_continues_for_its_user_only() {
    let sandbox = support::sandbox();
    let lab = lab(&sandbox, "").await;
    let laptop = laptop_of_ana(&sandbox, &lab, "ready").await;
    assert_eq!(interrupt(&laptop, &lab).await, SIZE / 2);
    assert_eq!(begin(&lab, "").await, json!({ "received": 0, "complete": false }));

    let gap = resume(&laptop, SIZE - 1).body("0").send().await.unwrap();
    assert_eq!(gap.status(), StatusCode::UNPROCESSABLE_ENTITY);

    // The node ignores the bytes that it has already.
    let rest = resume(&laptop, SIZE / 3).body(content()[SIZE / 3..].to_vec()).send().await.unwrap();
    assert_eq!(rest.status(), StatusCode::OK);
    assert_eq!(begin(&laptop, "/lab").await, json!({ "received": SIZE, "complete": true }));
    let path = format!("/lab/v1/library/blobs/{}", Digest::of(&content()));
    assert!(laptop.client().unwrap().bytes(&path).await.unwrap() == content());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_upload_that_continues_with_other_bytes_is_discarded() {
    let sandbox = support::sandbox();
    let lab = lab(&sandbox, "").await;
    let laptop = laptop_of_ana(&sandbox, &lab, "ready").await;
    let received = interrupt(&laptop, &lab).await;
    let other = resume(&laptop, received).body(vec![0; SIZE - received]).send().await.unwrap();
    assert_eq!(other.status(), StatusCode::UNPROCESSABLE_ENTITY);
    assert_eq!(begin(&laptop, "/lab").await, json!({ "received": 0, "complete": false }));
}
