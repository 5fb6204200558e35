//! A partner without Tombolo, which has only a registry.

use std::{
    collections::BTreeMap,
    convert::Infallible,
    fs,
    sync::{Arc, Mutex},
};

use http_body_util::Full;
use hyper::{
    Request, Response,
    body::{Bytes, Incoming},
    header,
    server::conn::http1,
    service::service_fn,
};
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use tokio::net::TcpListener;
use tombolo::sandbox::Node;

use super::{domain, plan};
use crate::support::{self, rows, text};

/// A registry: the contents of its paths.
#[derive(Clone, Default)]
struct Registry(Arc<Mutex<BTreeMap<String, Vec<u8>>>>);

impl Registry {
    fn put(&self, path: &str, content: impl Into<Vec<u8>>) {
        self.0.lock().unwrap().insert(format!("/v2/{path}"), content.into());
    }

    /// Stores a file as a blob, and returns its description.
    fn file(&self, name: &str, content: &[u8]) -> Value {
        let digest = format!("sha256:{}", hex::encode(Sha256::digest(content)));
        self.put(&format!("team/app/blobs/{digest}"), content);
        let annotations = json!({ "org.opencontainers.image.title": name });
        let kind = "application/octet-stream";
        json!({ "mediaType": kind, "digest": digest, "size": content.len(), "annotations": annotations })
    }

    /// Makes a tag lead to a file.
    fn tag(&self, tag: &str, content: &[u8]) {
        let config = self.file("", b"{}");
        let layers = [self.file("app.bin", content)];
        let manifest = json!({ "schemaVersion": 2, "config": config, "layers": layers });
        self.put(&format!("team/app/manifests/{tag}"), manifest.to_string());
    }

    fn respond(&self, request: &Request<Incoming>) -> Response<Full<Bytes>> {
        if request.uri().path() == "/library" && self.0.lock().unwrap().contains_key("/v2/portal") {
            return Response::builder().header(header::CONTENT_TYPE, "text/html").body(Full::from("<html>")).unwrap();
        }
        let Some(content) = self.0.lock().unwrap().get(request.uri().path()).cloned() else {
            return Response::builder().status(404).body(Full::default()).unwrap();
        };
        let range =
            request.headers().get(header::RANGE).and_then(|range| range.to_str().unwrap().strip_prefix("bytes="));
        let Some((first, last)) = range.and_then(|range| range.split_once('-')) else {
            return Response::new(Full::from(content));
        };
        let part = content[first.parse().unwrap()..=last.parse().unwrap()].to_vec();
        Response::builder().status(206).body(Full::from(part)).unwrap()
    }

    /// Serves the registry, and returns its address.
    async fn serve(&self) -> String {
        let (acceptor, fingerprint) = support::https::acceptor();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let registry = self.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let acceptor = acceptor.clone();
                let registry = registry.clone();
                tokio::spawn(async move {
                    let Ok(stream) = acceptor.accept(stream).await else { return };
                    let respond = service_fn(|request| {
                        let response = registry.respond(&request);
                        async move { Ok::<_, Infallible>(response) }
                    });
                    let _ = http1::Builder::new().serve_connection(TokioIo::new(stream), respond).await;
                });
            }
        });
        // The calls for zones have another path.
        format!("https://localhost:{port}/federation/v1#{fingerprint}")
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_domain_follows_the_registry_of_a_partner_without_tombolo() {
    let registry = Registry::default();
    registry.put("_catalog", json!({ "repositories": ["other", "team/app"] }).to_string());
    registry.put("team/app/tags/list", json!({ "name": "team/app", "tags": ["10", "8", "9", "latest"] }).to_string());
    registry.tag("10", b"the tenth");
    registry.tag("latest", b"the tenth");
    let sandbox = support::sandbox();
    let (beta, _) = domain(&sandbox, "beta").await;
    let address = registry.serve().await;
    plan(&beta, "gamma", &"f3".repeat(32), &address).await;
    beta.expect(&["library", "subscribe", "gamma", "team/*", "--files", "--every", "1s"]).await.unwrap();
    let content = |revision: &'static str| {
        let sandbox = sandbox.path().join("copy");
        let beta = &beta;
        async move {
            let _ = fs::remove_dir_all(&sandbox);
            let item = format!("gamma/team/app:{revision}");
            beta.expect(&["library", "fetch", &item, "--to", sandbox.to_str().unwrap()]).await.unwrap();
            fs::read_to_string(sandbox.join("app.bin")).unwrap()
        }
    };
    let is_complete = |table: &Value| {
        let rows = rows(table);
        rows.len() == 2 && rows.iter().all(|row| row["bytes"] == row["presentBytes"])
    };
    let library = beta.until("/v1/library", is_complete).await.unwrap();
    for (row, revision) in rows(&library).iter().zip(["10", "latest"]) {
        assert_eq!((text(row, "item"), text(row, "revision")), ("gamma/team/app", revision));
        assert_eq!((text(row, "from"), text(row, "state")), ("gamma", "Draft"), "nobody has signed it");
        assert_eq!(content(revision).await, "the tenth");
    }

    // A tag can move.
    registry.tag("latest", b"the eleventh");
    let digest = library[1]["digest"].clone();
    beta.until("/v1/library", |table| is_complete(table) && table[1]["digest"] != digest).await.unwrap();
    assert_eq!(content("latest").await, "the eleventh");

    // Without a list of items, a subscription needs a name.
    registry.0.lock().unwrap().remove("/v2/_catalog");
    let failed = |table: &Value| text(&table[0], "failure").contains("subscribe to an item by its name");
    beta.until("/v1/library/subscriptions", failed).await.unwrap();
    beta.expect(&["library", "subscribe", "gamma", "team/app", "--every", "1s"]).await.unwrap();
    let is_asked = |table: &Value| table[1]["askedSAgo"].is_u64() && table[1]["failure"].is_null();
    beta.until("/v1/library/subscriptions", is_asked).await.unwrap();

    // The failure names the command that accepts a new certificate.
    let (_, fingerprint) = address.split_once('#').unwrap();
    beta.expect(&["partner", "certificate", "gamma", &"ab".repeat(32)]).await.unwrap();
    let command = format!("run 'tombolo partner certificate gamma {fingerprint}'");
    beta.until("/v1/library/subscriptions", |table| text(&table[1], "failure").ends_with(&command)).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_registry_that_answers_other_paths_with_its_portal_is_followed() {
    let registry = Registry::default();
    registry.put("portal", "");
    registry.put("team/app/tags/list", json!({ "tags": ["1"] }).to_string());
    registry.tag("1", b"the first");
    let sandbox = support::sandbox();
    let (beta, _) = domain(&sandbox, "beta").await;
    plan(&beta, "gamma", &"f3".repeat(32), &registry.serve().await).await;
    beta.expect(&["library", "subscribe", "gamma", "team/app", "--every", "1s"]).await.unwrap();
    beta.until("/v1/library", |table| table[0]["item"] == "gamma/team/app").await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn criteria_select_among_the_tags_of_a_registry() {
    let registry = Registry::default();
    registry.put("team/app/tags/list", json!({ "tags": ["1", "2"] }).to_string());
    registry.tag("1", b"the first");
    registry.tag("2", &vec![7; 20_000]);
    let sandbox = support::sandbox();
    let (beta, _) = domain(&sandbox, "beta").await;
    plan(&beta, "gamma", &"f3".repeat(32), &registry.serve().await).await;
    let subscribe = ["library", "subscribe", "gamma", "team/app", "--with-file", "*.bin", "--max-size", "10Ki"];
    beta.expect(&subscribe).await.unwrap();
    let library = beta.until("/v1/library", |table| !rows(table).is_empty()).await.unwrap();
    assert_eq!(rows(&library).iter().map(|row| text(row, "revision")).collect::<Vec<_>>(), ["1"]);
}

/// Restarts a node with another limit for its library.
async fn restart(node: &mut Node, size: &str) {
    node.kill().await.unwrap();
    node.configure(&format!("[library]\nsize = \"{size}\"")).unwrap();
    node.start().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_beyond_the_quota_waits_for_space() {
    let registry = Registry::default();
    registry.put("team/app/tags/list", json!({ "tags": ["1"] }).to_string());
    registry.tag("1", &vec![7; 6 << 20]);
    let sandbox = support::sandbox();
    let (mut beta, _) = domain(&sandbox, "beta").await;
    plan(&beta, "gamma", &"f3".repeat(32), &registry.serve().await).await;
    restart(&mut beta, "4Mi").await;
    beta.expect(&["library", "subscribe", "gamma", "team/app", "--files", "--every", "1s"]).await.unwrap();
    let names_the_limit = |table: &Value| text(&table[0], "failure").contains("raise library.size");
    beta.until("/v1/library/subscriptions", names_the_limit).await.unwrap();
    restart(&mut beta, "64Mi").await;
    let is_complete = |table: &Value| table[0]["bytes"].is_u64() && table[0]["bytes"] == table[0]["presentBytes"];
    beta.until("/v1/library", is_complete).await.unwrap();
}
