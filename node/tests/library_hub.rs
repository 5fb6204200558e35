//! The library as a Hugging Face hub, with requests as its clients send them. `.ci/hub` runs the real clients.

use std::{fs, os::unix::fs::symlink};

use crate::registry::Registry;
use crate::support::{self, FAST, refused, rows, text};
use kernel::Digest;
use reqwest::{Client, Method, RequestBuilder, Response, header};
use serde_json::Value;
use tombolo::sandbox::{Node, Sandbox};

const CARD: &str = "---\npipeline_tag: fill-mask\n---\n";

/// A client with the variables of `library login --hub`.
struct Hub {
    endpoint: String,
    token: String,
}

impl Hub {
    async fn of(node: &Node) -> Self {
        let line = node.expect(&["library", "login", "--hub"]).await.unwrap();
        let (endpoint, token) =
            line.trim().strip_prefix("export HF_ENDPOINT=").unwrap().split_once(" HF_TOKEN=").unwrap();
        Self { endpoint: endpoint.to_owned(), token: token.to_owned() }
    }

    fn request(&self, method: Method, path: &str) -> RequestBuilder {
        Client::new().request(method, format!("{}{path}", self.endpoint)).bearer_auth(&self.token)
    }

    async fn send(&self, method: Method, path: &str) -> Response {
        self.request(method, path).send().await.unwrap()
    }

    async fn text(&self, path: &str) -> String {
        self.send(Method::GET, path).await.error_for_status().unwrap().text().await.unwrap()
    }

    async fn json(&self, path: &str) -> Value {
        serde_json::from_str(&self.text(path).await).unwrap()
    }

    /// Returns the status and the code of an error.
    async fn error(&self, path: &str) -> String {
        let response = self.send(Method::HEAD, path).await;
        format!("{} {}", response.status().as_u16(), field(&response, "x-error-code"))
    }
}

fn field<'a>(response: &'a Response, name: &str) -> &'a str {
    response.headers().get(name).map_or("", |value| value.to_str().unwrap())
}

fn paths(entries: &Value) -> Vec<&str> {
    rows(entries).iter().map(|entry| text(entry, "path")).collect()
}

/// Releases a revision with these names and contents of files.
pub(crate) async fn release(sandbox: &Sandbox, node: &Node, revision: &str, licence: &str, files: &[(&str, &str)]) {
    let folder = sandbox.path().join(revision);
    for (name, content) in files {
        fs::create_dir_all(folder.join(name).parent().unwrap()).unwrap();
        fs::write(folder.join(name), content).unwrap();
    }
    let folder = folder.to_str().unwrap();
    node.expect(&["library", "publish", revision, folder, "--release", "--licence", licence]).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_list_and_read_the_files_of_a_revision() {
    let sandbox = support::sandbox();
    let node = sandbox.create_domain("alpha", "alpha", FAST).await.unwrap();
    let files = [("README.md", CARD), ("weights", "0123456789"), ("a b/c+d.json", "{}"), ("a b/e/empty", "")];
    release(&sandbox, &node, "team/heart:1", "MIT", &files).await;
    let hub = Hub::of(&node).await;

    let info = hub.json("/api/models/Team/Heart").await;
    let digest = text(&node.get("/v1/library").await.unwrap()[0], "digest").to_owned();
    let commit = &digest[..40];
    assert_eq!((text(&info, "sha"), text(&info, "pipeline_tag")), (commit, "fill-mask"));
    let names: Vec<_> = rows(&info["siblings"]).iter().map(|row| text(row, "rfilename")).collect();
    assert_eq!(names, ["README.md", "a b/c+d.json", "a b/e/empty", "weights"]);
    let by_digest = format!("sha256%3A{digest}");
    for (revision, expected) in [("1", commit), (commit, commit), (&by_digest, commit), (&digest, &digest)] {
        assert_eq!(text(&hub.json(&format!("/api/models/team/heart/revision/{revision}")).await, "sha"), expected);
    }
    assert_eq!(hub.json("/api/models/team/heart/refs").await["tags"][0]["targetCommit"], commit);

    let tree = async |rest: &str| hub.json(&format!("/api/models/team/heart/tree/main{rest}")).await;
    assert_eq!(paths(&tree("?recursive=False").await), ["a b", "README.md", "weights"]);
    assert_eq!(paths(&tree("/a%20b").await), ["a b/e", "a b/c+d.json"]);
    assert_eq!(paths(&tree("/a%20b?recursive=True").await), ["a b/e", "a b/c+d.json", "a b/e/empty"]);
    let asked =
        hub.request(Method::POST, "/api/models/team/heart/paths-info/1").body("paths=a+b&paths=weights&paths=x");
    let entries: Value = asked.send().await.unwrap().json().await.unwrap();
    assert_eq!(paths(&entries), ["a b", "weights"]);
    let hash = Digest::of(b"0123456789").to_string();
    assert_eq!((text(&entries[0], "type"), text(&entries[1]["lfs"], "oid")), ("directory", hash.as_str()));

    let head = hub.send(Method::HEAD, "/team/heart/resolve/main/weights").await;
    let fields = ["x-repo-commit", "etag", "content-length"].map(|name| field(&head, name));
    assert_eq!(fields, [commit, &format!("\"{hash}\""), "10"]);
    assert_eq!(hub.text("/team/heart/resolve/1/a%20b/c%2Bd.json").await, "{}");
    assert_eq!(hub.text("/team/heart/resolve/1/a%20b/e/empty").await, "");
    let rest = hub.request(Method::GET, "/team/heart/resolve/1/weights").header(header::RANGE, "bytes=7-");
    let rest = rest.send().await.unwrap();
    assert_eq!((rest.status().as_u16(), field(&rest, "content-range")), (206, "bytes 7-9/10"));
    assert_eq!(rest.text().await.unwrap(), "789");

    Registry::of(&node).await.push_image("1", b"a layer").await;
    for (path, expected) in [
        ("/api/models/team/lung", "404 RepoNotFound"),
        ("/team/lung/resolve/1/weights", "404 RepoNotFound"),
        ("/api/models/team/-", "404 RepoNotFound"),
        ("/api/models/team/app", "404 RevisionNotFound"),
        ("/team/heart/resolve/2/weights", "404 RevisionNotFound"),
        ("/team/heart/resolve/refs%2Fpr%2F1/weights", "404 RevisionNotFound"),
        ("/team/heart/resolve/1/a%20b", "404 EntryNotFound"),
        ("/api/models/team/heart/tree/1/a", "404 EntryNotFound"),
        // After an empty list, transformers would send the model's name and the token to a converter on the internet.
        ("/api/models/team/heart/discussions?p=0", "404 "),
    ] {
        assert_eq!(hub.error(path).await, expected, "{path}");
    }
    assert_eq!(field(&hub.send(Method::HEAD, "/team/heart/resolve/main/x").await, "x-repo-commit"), commit);

    // A later release is the newest one until its withdrawal.
    release(&sandbox, &node, "team/heart:0", "MIT", &[("weights", "later")]).await;
    assert_eq!(hub.text("/team/heart/resolve/main/weights").await, "later");
    node.expect(&["library", "withdraw", "team/heart:0", "--reason", "it is wrong"]).await.unwrap();
    assert_eq!(hub.text("/team/heart/resolve/main/weights").await, "0123456789");
    let withdrawn = hub.send(Method::HEAD, "/team/heart/resolve/0/weights").await;
    assert_eq!(field(&withdrawn, "x-error-message"), "team/heart:0 is withdrawn: it is wrong");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_hub_needs_a_token_which_can_only_read() {
    let sandbox = support::sandbox();
    let node = sandbox.create_domain("alpha", "alpha", FAST).await.unwrap();
    release(&sandbox, &node, "heart:1", "MIT", &[("weights", "1")]).await;
    let hub = Hub::of(&node).await;
    let registry = Registry::of(&node).await;
    assert_eq!(hub.json("/api/whoami-v2").await["auth"]["accessToken"]["role"], "read");
    for path in ["/api/whoami-v2", "/api/models/heart", "/api/models/lung", "/heart/resolve/1/weights"] {
        let plain = || Client::new().get(format!("{}{path}", hub.endpoint));
        for request in [plain(), plain().bearer_auth(""), plain().bearer_auth(&hub.token[1..])] {
            let response = request.send().await.unwrap();
            assert_eq!(response.status(), 401, "{path}");
            assert!(field(&response, "x-error-message").contains("tombolo library login --hub"));
        }
    }
    assert_eq!(hub.send(Method::POST, "/api/repos/create").await.status(), 403);
    let upload = "/v2/heart/blobs/uploads/";
    assert_eq!(hub.send(Method::POST, upload).await.status(), 401);
    let as_password =
        Client::new().post(format!("{}{upload}", hub.endpoint)).basic_auth(&registry.user, Some(&hub.token));
    assert_eq!(as_password.send().await.unwrap().status(), 401);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_partners_files_arrive_on_demand_also_at_a_plain_node() {
    let sandbox = support::sandbox();
    let create = |name: &'static str| sandbox.create_domain_as(name, name, "supernode", FAST);
    let mut alpha = create("alpha").await.unwrap();
    let beta = create("beta").await.unwrap();
    sandbox.make_partners(&alpha, &beta, "beta", "alpha").await.unwrap();
    let server = sandbox.join("server", &beta, FAST).await.unwrap();
    server.wait_for_peer(&beta).await.unwrap();
    release(&sandbox, &alpha, "team/heart:1", "MIT", &[("one", "1"), ("two", "22"), ("three", "333")]).await;
    alpha.expect(&["library", "share", "team/heart", "--partner", "beta"]).await.unwrap();
    beta.expect(&["library", "subscribe", "alpha"]).await.unwrap();
    beta.until("/v1/library", |table| !rows(table).is_empty()).await.unwrap();

    let hub = Hub::of(&beta).await;
    let at_server = Hub::of(&server).await;
    assert_eq!(hub.text("/alpha/team___heart/resolve/main/one").await, "1");
    let info = at_server.json("/api/models/alpha/team___heart").await;
    assert_eq!(at_server.text(&format!("/alpha/team___heart/resolve/{}/two", text(&info, "sha"))).await, "22");
    assert_eq!(at_server.error("/api/models/alpha/team___heart/revision/2").await, "404 RevisionNotFound");
    assert_eq!(at_server.error("/api/models/alpha/lung/revision/2").await, "404 RepoNotFound");

    // A client would remember a 404 for ever.
    alpha.stop().await.unwrap();
    let path = "/alpha/team___heart/resolve/main/three";
    assert_eq!(field(&hub.send(Method::HEAD, path).await, "content-length"), "3");
    let missing = hub.send(Method::GET, path).await;
    assert_eq!((missing.status().as_u16(), field(&missing, "x-error-code")), (503, ""));
    assert!(field(&missing, "x-error-message").contains("three to this machine"), "{missing:?}");
    assert_eq!(hub.text("/alpha/team___heart/resolve/main/two").await, "22");
}

#[tokio::test(flavor = "multi_thread")]
async fn publish_takes_the_files_of_a_model_in_a_clients_cache() {
    let sandbox = support::sandbox();
    let node = sandbox.create_domain("alpha", "alpha", FAST).await.unwrap();
    let cached = sandbox.path().join("models--team--heart");
    for folder in ["blobs", "refs", "snapshots/0a", "snapshots/0b"] {
        fs::create_dir_all(cached.join(folder)).unwrap();
    }
    for commit in ["0a", "0b"] {
        fs::write(cached.join("blobs").join(commit), commit).unwrap();
        symlink(format!("../../blobs/{commit}"), cached.join("snapshots").join(commit).join("weights")).unwrap();
    }
    let publish = ["library", "publish", "heart:1", cached.to_str().unwrap()];
    refused(&node.command(&publish).await.unwrap(), 1, &["no 'main' revision", "snapshots"]);
    fs::write(cached.join("refs/main"), "0b").unwrap();
    node.expect(&publish).await.unwrap();
    let hub = Hub::of(&node).await;
    assert_eq!(paths(&hub.json("/api/models/heart/tree/main?recursive=true").await), ["weights"]);
    assert_eq!(hub.text("/heart/resolve/main/weights").await, "0b");
}
