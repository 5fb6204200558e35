//! The registry on this machine, with requests as container tools send them: pushes that are cut off, refused or too large leave
//! nothing behind.

use std::path::Path;

use crate::support::{self, FAST, text};
use reqwest::{Client, Method, Response, StatusCode, header};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use tokio::{io::AsyncWriteExt as _, net::TcpStream};
use tombolo::sandbox::Node;

/// A client that has logged in.
pub(crate) struct Registry {
    pub(crate) address: String,
    pub(crate) user: String,
    pub(crate) token: String,
}

fn digest(bytes: &[u8]) -> String {
    format!("sha256:{}", hex::encode(Sha256::digest(bytes)))
}

/// Returns the number of files in a folder and its subfolders.
fn files(folder: &Path) -> usize {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    entries.map(|entry| if entry.path().is_dir() { files(&entry.path()) } else { 1 }).sum()
}

impl Registry {
    pub(crate) async fn of(node: &Node) -> Self {
        let login = node.json(&["library", "login"]).await.unwrap();
        let text = |field: &str| text(&login, field).to_owned();
        Self { address: text("registry"), user: text("user"), token: text("token") }
    }

    async fn send(&self, method: Method, path: &str, headers: &[(&str, &str)], body: Vec<u8>) -> Response {
        let request = Client::new().request(method, format!("http://{}{path}", self.address));
        let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        request.basic_auth(&self.user, Some(&self.token)).body(body).send().await.unwrap()
    }

    async fn begin(&self) -> String {
        let begun = self.send(Method::POST, "/v2/team/app/blobs/uploads/", &[], Vec::new()).await;
        assert_eq!(begun.status(), StatusCode::ACCEPTED);
        begun.headers()[header::LOCATION].to_str().unwrap().to_owned()
    }

    async fn push_blob(&self, bytes: &[u8]) -> Response {
        let path = format!("{}?digest={}", self.begin().await, digest(bytes));
        self.send(Method::PUT, &path, &[], bytes.to_vec()).await
    }

    /// Pushes a manifest of one file.
    async fn push_manifest(&self, revision: &str, file: &[u8]) -> Response {
        let config = described("application/vnd.oci.empty.v1+json", b"{}");
        self.push_described(revision, &config, &described("application/octet-stream", file)).await
    }

    /// Pushes an image with one layer, which is a tar.
    pub(crate) async fn push_image(&self, revision: &str, layer: &[u8]) {
        let files = json!({ "type": "layers", "diff_ids": [digest(layer)] });
        let config = json!({ "architecture": "amd64", "os": "linux", "config": {}, "rootfs": files }).to_string();
        for blob in [config.as_bytes(), layer] {
            assert_eq!(self.push_blob(blob).await.status(), StatusCode::CREATED);
        }
        let config = described("application/vnd.oci.image.config.v1+json", config.as_bytes());
        let layer = described("application/vnd.oci.image.layer.v1.tar", layer);
        assert_eq!(self.push_described(revision, &config, &layer).await.status(), StatusCode::CREATED);
    }

    async fn push_described(&self, revision: &str, config: &Value, layer: &Value) -> Response {
        let kind = "application/vnd.oci.image.manifest.v1+json";
        let manifest = json!({ "schemaVersion": 2, "mediaType": kind, "config": config, "layers": [layer] });
        let path = format!("/v2/team/app/manifests/{revision}");
        self.send(Method::PUT, &path, &[], manifest.to_string().into_bytes()).await
    }
}

fn described(kind: &str, bytes: &[u8]) -> Value {
    json!({ "mediaType": kind, "digest": digest(bytes), "size": bytes.len() })
}

async fn error(response: Response) -> (u16, String, String) {
    let status = response.status().as_u16();
    let body: Value = response.json().await.unwrap();
    (status, text(&body["errors"][0], "code").to_owned(), text(&body["errors"][0], "message").to_owned())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_push_that_was_cut_off_continues_and_leaves_no_file() {
    let sandbox = support::sandbox();
    let node = sandbox.create_domain("alpha", "alpha", FAST).await.unwrap();
    let registry = Registry::of(&node).await;
    let library = node.dir().join("library");
    let before = files(&library);
    let layer: Vec<u8> = (0..3_000_000_u32).map(|number| (number % 251) as u8).collect();
    let (first, rest) = layer.split_at(1_000_000);

    // The client announces the whole layer, and ends after a third of it.
    let upload = registry.begin().await;
    let login =
        reqwest::Client::new().get("http://x").basic_auth(&registry.user, Some(&registry.token)).build().unwrap();
    let login = login.headers()[header::AUTHORIZATION].to_str().unwrap().to_owned();
    let mut connection = TcpStream::connect(&registry.address).await.unwrap();
    let length = layer.len();
    let head =
        format!("PATCH {upload} HTTP/1.1\r\nhost: a\r\nauthorization: {login}\r\ncontent-length: {length}\r\n\r\n");
    connection.write_all(&[head.as_bytes(), first].concat()).await.unwrap();
    drop(connection);

    // Then another one asks for the number of received bytes, and sends the rest.
    let all_arrived = async {
        loop {
            let state = registry.send(Method::GET, &upload, &[], Vec::new()).await;
            if state.headers()[header::RANGE] == "0-999999" {
                break;
            }
        }
    };
    tokio::time::timeout(std::time::Duration::from_secs(60), all_arrived).await.unwrap();
    let range = |from: usize| format!("{from}-{}", length - 1);
    let wrong = registry.send(Method::PATCH, &upload, &[("content-range", &range(7))], rest.to_vec()).await;
    assert_eq!(wrong.status(), StatusCode::RANGE_NOT_SATISFIABLE);
    let right = registry.send(Method::PATCH, &upload, &[("content-range", &range(first.len()))], rest.to_vec()).await;
    assert_eq!(right.status(), StatusCode::ACCEPTED);
    let path = format!("{upload}?digest={}", digest(&layer));
    assert_eq!(registry.send(Method::PUT, &path, &[], Vec::new()).await.status(), StatusCode::CREATED);
    assert_eq!(files(&library), before + 1, "only the layer stays");

    // A client that starts again, or sends other bytes than it says, leaves nothing, either.
    let upload = registry.begin().await;
    registry.send(Method::PATCH, &upload, &[], first.to_vec()).await;
    assert_eq!(registry.send(Method::DELETE, &upload, &[], Vec::new()).await.status(), StatusCode::NO_CONTENT);
    let path = format!("{}?digest={}", registry.begin().await, digest(&layer));
    assert_eq!(error(registry.send(Method::PUT, &path, &[], first.to_vec()).await).await.1, "DIGEST_INVALID");
    assert_eq!(files(&library), before + 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn wrong_passwords_and_released_tags_are_refused() {
    let sandbox = support::sandbox();
    let node = sandbox.create_domain("alpha", "alpha", FAST).await.unwrap();
    let registry = Registry::of(&node).await;
    for token in ["", "wrong", &registry.token[1..]] {
        let other =
            Registry { address: registry.address.clone(), user: registry.user.clone(), token: token.to_owned() };
        for (method, path) in [(Method::GET, "/v2/"), (Method::POST, "/v2/team/app/blobs/uploads/")] {
            let refused = other.send(method, path, &[], Vec::new()).await;
            assert!(refused.headers()[header::WWW_AUTHENTICATE].to_str().unwrap().starts_with("Basic "));
            assert_eq!(error(refused).await.0, 401);
        }
    }

    for blob in [&b"{}"[..], b"one", b"two"] {
        assert_eq!(registry.push_blob(blob).await.status(), StatusCode::CREATED);
    }
    let (status, code, message) = error(registry.push_manifest("1", b"three").await).await;
    assert_eq!((status, &*code), (404, "MANIFEST_BLOB_UNKNOWN"), "{message}");
    for file in [&b"one"[..], b"two"] {
        assert_eq!(registry.push_manifest("1", file).await.status(), StatusCode::CREATED, "a draft can change");
    }
    node.expect(&["library", "release", "team/app:1", "--licence", "MIT"]).await.unwrap();
    let (status, code, message) = error(registry.push_manifest("1", b"one").await).await;
    assert_eq!((status, &*code), (403, "DENIED"));
    assert!(message.contains("publish another revision"), "{message}");
    assert_eq!(registry.push_manifest("2", b"one").await.status(), StatusCode::CREATED);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_push_beyond_the_quota_frees_its_space() {
    let sandbox = support::sandbox();
    let settings = format!("{FAST}\n[library]\nsize = \"4Mi\"\n");
    let node = sandbox.create_domain("alpha", "alpha", &settings).await.unwrap();
    let registry = Registry::of(&node).await;
    let before = files(&node.dir().join("library"));
    let upload = registry.begin().await;
    let half = vec![1; 3 << 20];
    assert_eq!(registry.send(Method::PATCH, &upload, &[], half.clone()).await.status(), StatusCode::ACCEPTED);
    let (status, code, message) = error(registry.send(Method::PATCH, &upload, &[], half.clone()).await).await;
    assert_eq!((status, &*code), (507, "DENIED"));
    assert!(message.contains("library.size"), "{message}");
    // Clients don't continue after that.
    assert_eq!(registry.send(Method::GET, &upload, &[], Vec::new()).await.status(), StatusCode::NOT_FOUND);
    assert_eq!(files(&node.dir().join("library")), before);
    assert_eq!(registry.push_blob(&half).await.status(), StatusCode::CREATED);
}

/// As cosign and ORAS do with a registry that keeps no list of attachments.
#[tokio::test(flavor = "multi_thread")]
async fn signatures_are_found_by_the_digest_of_their_image_and_listed_nowhere() {
    let sandbox = support::sandbox();
    let node = sandbox.create_domain("alpha", "alpha", FAST).await.unwrap();
    let registry = Registry::of(&node).await;
    for blob in [&b"{}"[..], b"weights", b"a signature"] {
        assert_eq!(registry.push_blob(blob).await.status(), StatusCode::CREATED);
    }
    for revision in ["1", "2", "3"] {
        let pushed = registry.push_manifest(revision, b"weights").await;
        assert_eq!(pushed.status(), StatusCode::CREATED);
    }
    let subject = registry.send(Method::HEAD, "/v2/team/app/manifests/1", &[], Vec::new()).await;
    let subject = subject.headers()["docker-content-digest"].to_str().unwrap().to_owned();
    let list = registry.send(Method::GET, &format!("/v2/team/app/referrers/{subject}"), &[], Vec::new()).await;
    assert_eq!(list.status(), StatusCode::NOT_FOUND);

    let kind = "application/vnd.oci.image.manifest.v1+json";
    let signature = json!({
        "schemaVersion": 2, "mediaType": kind, "artifactType": "application/vnd.example.signature",
        "config": described("application/vnd.oci.empty.v1+json", b"{}"),
        "layers": [described("application/octet-stream", b"a signature")],
        "subject": { "mediaType": kind, "digest": subject, "size": 1 },
    });
    let signature = signature.to_string().into_bytes();
    let path = format!("/v2/team/app/manifests/{}", digest(&signature));
    let pushed = registry.send(Method::PUT, &path, &[], signature.clone()).await;
    assert!(pushed.status() == StatusCode::CREATED);
    assert!(!pushed.headers().contains_key("oci-subject"));
    let kind_of_index = "application/vnd.oci.image.index.v1+json";
    let index = json!({ "schemaVersion": 2, "mediaType": kind_of_index, "manifests": [described(kind, &signature)] });
    let path = format!("/v2/team/app/manifests/{}", subject.replace(':', "-"));
    assert_eq!(
        registry.send(Method::PUT, &path, &[], index.to_string().into_bytes()).await.status(),
        StatusCode::CREATED
    );
    let found: Value = registry.send(Method::GET, &path, &[], Vec::new()).await.json().await.unwrap();
    assert_eq!(found, index);
    let listed = node.get("/v1/library").await.unwrap();
    assert_eq!(support::rows(&listed).len(), 3, "{listed}");

    // Long lists come in pages.
    let page = registry.send(Method::GET, "/v2/team/app/tags/list?n=1&last=1", &[], Vec::new()).await;
    assert!(page.headers()[header::LINK].to_str().unwrap().contains("last=2"));
    assert_eq!(page.json::<Value>().await.unwrap()["tags"], json!(["2"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_index_inside_of_an_index_is_refused() {
    const INDEX: &str = "application/vnd.oci.image.index.v1+json";
    let sandbox = support::sandbox();
    let node = sandbox.create_domain("alpha", "alpha", FAST).await.unwrap();
    let registry = Registry::of(&node).await;
    registry.push_image("image", b"layer").await;
    let image =
        registry.send(Method::GET, "/v2/team/app/manifests/image", &[], Vec::new()).await.bytes().await.unwrap();
    let index =
        |child: Value| json!({ "schemaVersion": 2, "mediaType": INDEX, "manifests": [child] }).to_string().into_bytes();
    let inner = index(described("application/vnd.oci.image.manifest.v1+json", &image));
    let outer = index(described(INDEX, &inner));
    assert_eq!(
        registry.send(Method::PUT, "/v2/team/app/manifests/inner", &[], inner).await.status(),
        StatusCode::CREATED
    );
    let (status, _, message) =
        error(registry.send(Method::PUT, "/v2/team/app/manifests/outer", &[], outer).await).await;
    assert!(status == 400, "{status} {message}");
    assert!(message.contains("another index"), "{status} {message}");
}
