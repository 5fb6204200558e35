//! The library for platforms without Tombolo: a partner reads it with any HTTP client and a certificate, and a domain follows
//! another one whose gateway is all that it knows.

mod clients;
mod criteria;
mod foreign;

use std::{fs, sync::Arc};

use crate::support::{self, FAST, refused, rows, text};
use http_body_util::{BodyExt as _, Empty};
use hyper::{
    HeaderMap, Method, Request, StatusCode,
    body::Bytes,
    client::conn::http1,
    header::{self, HeaderValue},
};
use hyper_util::rt::TokioIo;
use serde_json::Value;
use sha2::{Digest as _, Sha256};
use tokio::net::TcpStream;
use tokio_rustls::{
    TlsConnector,
    rustls::{
        ClientConfig, RootCertStore,
        crypto::aws_lc_rs,
        pki_types::{CertificateDer, PrivateKeyDer, ServerName, pem::PemObject as _},
    },
};
use tombolo::sandbox::{Node, Sandbox};

/// The gateway of a domain, as a client without Tombolo knows it.
struct Gateway {
    port: u16,
    certificate: CertificateDer<'static>,
}

/// A client with or without a certificate.
struct Client {
    identity: Option<(CertificateDer<'static>, PrivateKeyDer<'static>)>,
}

struct Response {
    status: StatusCode,
    headers: HeaderMap,
    body: Bytes,
}

impl Response {
    fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_else(|error| panic!("{error}: {:?}", self.body))
    }
}

impl Client {
    fn with_certificate() -> Self {
        let made = rcgen::generate_simple_self_signed(vec!["gamma".to_owned()]).unwrap();
        let key = PrivateKeyDer::from_pem_slice(made.signing_key.serialize_pem().as_bytes()).unwrap();
        Self { identity: Some((made.cert.der().clone(), key)) }
    }

    fn fingerprint(&self) -> String {
        hex::encode(Sha256::digest(self.identity.as_ref().unwrap().0.as_ref()))
    }

    /// Makes a request; fails if the gateway closes the connection. The client checks the gateway's certificate as others do.
    async fn ask(&self, gateway: &Gateway, method: Method, path: &str, range: &str) -> anyhow::Result<Response> {
        let mut roots = RootCertStore::empty();
        roots.add(gateway.certificate.clone())?;
        let config = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots);
        let config = match &self.identity {
            Some((certificate, key)) => config.with_client_auth_cert(vec![certificate.clone()], key.clone_key())?,
            None => config.with_no_client_auth(),
        };
        let stream = TcpStream::connect(("127.0.0.1", gateway.port)).await?;
        let stream = TlsConnector::from(Arc::new(config)).connect(ServerName::try_from("127.0.0.1")?, stream).await?;
        let (mut connection, driver) = http1::handshake(TokioIo::new(stream)).await?;
        tokio::spawn(driver);
        let mut request = Request::builder().method(method).uri(path).header(header::HOST, "gateway");
        if !range.is_empty() {
            request = request.header(header::RANGE, range);
        }
        let response = connection.send_request(request.body(Empty::<Bytes>::new())?).await?;
        let (parts, body) = response.into_parts();
        Ok(Response { status: parts.status, headers: parts.headers, body: body.collect().await?.to_bytes() })
    }

    async fn get(&self, gateway: &Gateway, path: &str) -> Response {
        self.ask(gateway, Method::GET, path, "").await.unwrap_or_else(|error| panic!("{path}: {error:#}"))
    }
}

/// Creates a domain with a gateway, and returns its description for partners.
async fn domain(sandbox: &Sandbox, name: &'static str) -> (Node, Value) {
    let settings = format!("gateway = [\"127.0.0.1:0\"]\n{FAST}");
    let node = sandbox.create_domain_as(name, name, "supernode", &settings).await.unwrap();
    let described = node.json(&["federator", "set", "--operator", name, "--country", "FR"]).await.unwrap();
    (node, described)
}

async fn plan(node: &Node, name: &str, id: &str, address: &str) {
    let args = ["partner", "plan", name, "--id", id, "--address", address, "--secret", "k3y"];
    node.expect(&args).await.unwrap();
}

fn gateway(node: &Node, described: &Value) -> Gateway {
    let address = text(described, "gateway").split('#').next().unwrap();
    let port = address.rsplit(':').next().unwrap().parse().unwrap();
    let certificate = CertificateDer::from_pem_file(node.dir().join("gateway.pem")).unwrap();
    Gateway { port, certificate }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_platform_without_tombolo_reads_what_is_shared_with_it() {
    let sandbox = support::sandbox();
    let (alpha, described) = domain(&sandbox, "alpha").await;
    let gateway = gateway(&alpha, &described);
    let gamma = Client::with_certificate();
    let stranger = Client::with_certificate();
    plan(&alpha, "gamma", &"f3".repeat(32), &format!("https://127.0.0.1:1#{}", gamma.fingerprint())).await;
    let file = sandbox.path().join("weights.bin");
    for (item, bytes) in [("team/heart:1", "the weights"), ("secret:1", "a secret")] {
        fs::write(&file, bytes).unwrap();
        let path = file.to_str().unwrap();
        alpha.expect(&["library", "publish", item, path, "--licence", "MIT", "--release"]).await.unwrap();
    }
    alpha.expect(&["library", "publish", "team/heart:2", file.to_str().unwrap()]).await.unwrap();
    assert_eq!(gamma.get(&gateway, "/v2/team/heart/tags/list").await.status, 404);
    alpha.expect(&["library", "share", "team/heart", "--partner", "gamma"]).await.unwrap();
    assert_eq!(alpha.get("/v1/library").await.unwrap()[1]["sharedWith"][0], "gamma");

    // The released revision is there, from its name to its bytes.
    assert_eq!(gamma.get(&gateway, "/v2/").await.status, 200);
    let tags = gamma.get(&gateway, "/v2/team/heart/tags/list").await.json();
    assert_eq!(tags, serde_json::json!({ "name": "team/heart", "tags": ["1"] }));
    let manifest = gamma.get(&gateway, "/v2/team/heart/manifests/1").await;
    let digest = format!("sha256:{}", hex::encode(Sha256::digest(&manifest.body)));
    assert_eq!(manifest.headers["docker-content-digest"], digest.as_str());
    let head = gamma.ask(&gateway, Method::HEAD, &format!("/v2/team/heart/manifests/{digest}"), "").await.unwrap();
    assert_eq!((head.status, &head.headers[header::CONTENT_LENGTH]), (StatusCode::OK, &manifest.body.len().into()));
    let blob = |digest: &str| format!("/v2/team/heart/blobs/{digest}");
    let weights = blob(text(&manifest.json()["layers"][0], "digest"));
    assert_eq!(gamma.get(&gateway, &weights).await.body, "the weights");
    let part = gamma.ask(&gateway, Method::GET, &weights, "bytes=4-6").await.unwrap();
    assert_eq!((part.status, &part.body[..]), (StatusCode::PARTIAL_CONTENT, &b"wei"[..]));
    assert_eq!(part.headers[header::CONTENT_RANGE], HeaderValue::from_static("bytes 4-6/11"));
    let signatures = gamma.get(&gateway, &format!("/v2/team/heart/referrers/{digest}")).await;
    assert_eq!(signatures.status, StatusCode::NOT_FOUND, "clients then look for a revision with signatures");
    let parts = gamma.ask(&gateway, Method::GET, &weights, "bytes=0-1,4-6").await.unwrap();
    assert_eq!((parts.status, &parts.body[..]), (StatusCode::OK, &b"the weights"[..]), "several parts mean everything");
    let list = gamma.get(&gateway, "/library").await.json();
    let change = &list["changes"][0];
    assert_eq!(
        (rows(&list["changes"]).len(), text(change, "item"), text(change, "digest")),
        (1, "team/heart", &*digest)
    );
    let next = gamma.get(&gateway, &format!("/library?after={}", text(&list, "next"))).await.json();
    assert_eq!((rows(&next["changes"]).len(), &next["next"]), (0, &list["next"]));

    // An item that isn't shared looks like one that doesn't exist. A digest is no permission.
    let secret = format!("sha256:{}", hex::encode(Sha256::digest("a secret")));
    let unknown = format!("sha256:{}", "0".repeat(64));
    for (real, random) in [
        ("/v2/secret/tags/list", "/v2/nobody/tags/list"),
        ("/v2/secret/manifests/1", "/v2/nobody/manifests/1"),
        ("/v2/team/heart/manifests/2", "/v2/team/heart/manifests/3"),
        (&format!("/v2/secret/blobs/{secret}"), &format!("/v2/secret/blobs/{unknown}")),
        (&blob(&secret), &blob(&unknown)),
    ] {
        let real = gamma.get(&gateway, real).await;
        let random = gamma.get(&gateway, random).await;
        let same = |response: &Response| {
            let text = String::from_utf8_lossy(&response.body).replace("secret", "nobody");
            (response.status, text.replace(&secret[7..], &unknown[7..]))
        };
        assert_eq!(same(&real), same(&random));
        assert_eq!(real.status, 404);
    }

    // Partners can only read, and only the library.
    for (method, path, status) in [
        (Method::POST, "/v2/team/heart/blobs/uploads/", 405),
        (Method::PUT, "/v2/team/heart/manifests/3", 405),
        (Method::GET, "/v1/library", 404),
        (Method::GET, "/library?after=soon", 422),
    ] {
        let response = gamma.ask(&gateway, method.clone(), path, "").await.unwrap();
        assert_eq!(response.status, status, "{method} {path}: {:?}", response.body);
    }
    assert_eq!(stranger.get(&gateway, "/v2/").await.status, 401);
    assert!(Client { identity: None }.ask(&gateway, Method::GET, "/v2/", "").await.is_err());

    alpha.expect(&["library", "withdraw", "team/heart:1", "--reason", "it is wrong"]).await.unwrap();
    assert_eq!(gamma.get(&gateway, "/v2/team/heart/manifests/1").await.status, 404);
    assert_eq!(gamma.get(&gateway, &weights).await.status, 200, "its workloads may still use it");
    alpha.expect(&["library", "unshare", "team/heart", "--partner", "gamma"]).await.unwrap();
    assert_eq!(gamma.get(&gateway, &weights).await.status, 404);
    let gone = gamma.get(&gateway, "/library").await.json();
    assert_eq!((text(&gone["changes"][0], "change"), &gone["changes"][0]["revision"]), ("Gone", &Value::Null));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_domain_follows_a_partner_over_http() {
    let sandbox = support::sandbox();
    let (alpha, at_alpha) = domain(&sandbox, "alpha").await;
    let (mut beta, at_beta) = domain(&sandbox, "beta").await;
    plan(&alpha, "beta", text(&at_beta, "federationId"), text(&at_beta, "gateway")).await;
    plan(&beta, "alpha", text(&at_alpha, "federationId"), text(&at_alpha, "gateway")).await;
    // More pieces than connections.
    let weights: Vec<u8> = (0..90_000_000_u32).map(|number| (number % 251) as u8).collect();
    let file = sandbox.path().join("weights.bin");
    fs::write(&file, &weights).unwrap();
    let file = file.to_str().unwrap();
    alpha.expect(&["library", "publish", "heart:1", file, "--licence", "MIT", "--release"]).await.unwrap();
    beta.expect(&["library", "subscribe", "alpha", "heart", "--files", "--every", "1s"]).await.unwrap();
    let asked = |table: &Value| rows(table).iter().any(|row| row["askedSAgo"].is_u64() && row["failure"].is_null());
    let subscriptions = beta.until("/v1/library/subscriptions", asked).await.unwrap();
    assert_eq!(text(&subscriptions[0], "partner"), "alpha");
    assert!(rows(&beta.get("/v1/library").await.unwrap()).is_empty());

    alpha.expect(&["library", "share", "heart", "--partner", "beta"]).await.unwrap();
    let has =
        |least: u64| move |table: &Value| rows(table).iter().any(|row| row["presentBytes"].as_u64() >= Some(least));
    beta.until("/v1/library", has(1)).await.unwrap();
    // The pieces that have arrived stay.
    beta.kill().await.unwrap();
    beta.start().await.unwrap();
    let library = beta.until("/v1/library", has(weights.len() as u64)).await.unwrap();
    assert_eq!((text(&library[0], "item"), text(&library[0], "from")), ("alpha/heart", "alpha"));
    let copy = sandbox.path().join("copy");
    let fetched = |table: &Value| rows(table).iter().all(|row| row["bytes"] == row["presentBytes"]);
    beta.until("/v1/library", fetched).await.unwrap();
    beta.expect(&["library", "fetch", "alpha/heart:1", "--to", copy.to_str().unwrap()]).await.unwrap();
    assert!(fs::read(copy.join("weights.bin")).unwrap() == weights, "the copy has other bytes");
    refused(
        &beta.command(&["library", "share", "alpha/heart", "--partner", "alpha"]).await.unwrap(),
        1,
        &["NotShared"],
    );
}
