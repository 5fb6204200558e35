//! Calls of the API server to the endpoint of virtual nodes, for `kubectl logs` and `kubectl exec`.

use std::{net::Ipv4Addr, sync::Arc};

use http_body_util::{BodyExt as _, Empty};
use hyper::{Request, Response, body::Bytes, body::Incoming, client::conn::http1, http::request, upgrade};
use hyper_util::rt::TokioIo;
use memory_cluster::{ADMIN, Fault, GUEST, without_time};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use rear_proto::pod::{LogLines, PodAction, Streams};
use serde_json::json;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};
use tokio_rustls::{
    TlsConnector,
    rustls::{
        ClientConfig, DigitallySignedStruct, Error, SignatureScheme,
        client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        crypto::aws_lc_rs,
        pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime},
    },
};

use super::cluster::Cluster;
use crate::pool::Progress;

const LOGS: &str = "/containerLogs/shop/web/main?tailLines=10";

const AUTHORITY: &str = "/api/v1/namespaces/kube-system/configmaps/extension-apiserver-authentication";

/// A certificate of the API server, with its key.
type Identity = (CertificateDer<'static>, PrivateKeyDer<'static>);

/// Accepts each certificate, as API servers do with those of their kubelets.
#[derive(Debug)]
struct AnyServer;

impl ServerCertVerifier for AnyServer {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        aws_lc_rs::default_provider().signature_verification_algorithms.supported_schemes()
    }
}

/// Sends a request to the endpoint.
async fn send(cluster: &Cluster, identity: Option<Identity>, request: request::Builder) -> Response<Incoming> {
    let config = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
    let config = config.with_safe_default_protocol_versions().unwrap().dangerous();
    let config = config.with_custom_certificate_verifier(Arc::new(AnyServer));
    let config = match identity {
        Some((certificate, key)) => config.with_client_auth_cert(vec![certificate], key).unwrap(),
        None => config.with_no_client_auth(),
    };
    let stream = TcpStream::connect((Ipv4Addr::LOCALHOST, cluster.context().port)).await.unwrap();
    let name = ServerName::try_from("node").unwrap();
    let stream = TlsConnector::from(Arc::new(config)).connect(name, stream).await.unwrap();
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.unwrap();
    tokio::spawn(connection.with_upgrades());
    sender.send_request(request.body(Empty::<Bytes>::new()).unwrap()).await.unwrap()
}

/// Gets a path with a token; returns the status and the text.
async fn get(cluster: &Cluster, token: &str, path: &str) -> (u16, String) {
    let request = Request::get(path).header("authorization", format!("Bearer {token}"));
    without_time(async {
        let response = send(cluster, None, request).await;
        let status = response.status().as_u16();
        let text = response.into_body().collect().await.unwrap().to_bytes();
        (status, String::from_utf8(text.into()).unwrap())
    })
    .await
}

#[tokio::test(start_paused = true)]
async fn logs_come_from_the_provider() {
    let cluster = Cluster::with_pod("web").await;
    assert_eq!(get(&cluster, ADMIN, LOGS).await, (200, "a line\n".to_owned()));
    let state = cluster.agent.state();
    let lines = LogLines { tail: Some(10), ..LogLines::default() };
    assert_eq!(state.calls[0].1.action, PodAction::Logs { container: "main".to_owned(), lines });
}

#[tokio::test(start_paused = true)]
async fn last_lines_of_a_pod_remain_after_its_end() {
    let cluster = Cluster::start().await;
    cluster.create_with("web", |pod| pod["spec"]["restartPolicy"] = json!("Never"));
    cluster.until_running("web").await;
    let id = cluster.id("web").0;
    cluster.agent.change(|state| drop(state.results.insert(id, Progress::Succeeded)));
    let known = || cluster.context().pods.find("shop", "web").unwrap();
    cluster.until("the pod has ended", || crate::objects::has_ended(&known().pod)).await;
    assert_eq!(get(&cluster, ADMIN, LOGS).await, (200, "the last line\n".to_owned()));
}

#[tokio::test(start_paused = true)]
async fn callers_need_the_rights_for_nodes() {
    let cluster = Cluster::with_pod("web").await;
    assert_eq!(get(&cluster, "unknown", LOGS).await.0, 401);
    assert_eq!(get(&cluster, GUEST, LOGS).await, (403, "user 'guest' may not get nodes/proxy".to_owned()));
    assert!(cluster.agent.state().calls.is_empty());
}

#[tokio::test(start_paused = true)]
async fn metrics_server_reads_the_usage_of_remote_pods() {
    let cluster = Cluster::with_pod("web").await;
    assert_eq!(get(&cluster, GUEST, "/metrics/resource").await.0, 403);
    let (status, text) = get(&cluster, ADMIN, "/metrics/resource").await;
    let labels = r#"{container="main",namespace="shop",pod="web"}"#;
    for expected in ["container_cpu_usage_seconds_total{} 1.500000000 ", "container_memory_working_set_bytes{} 4096 "] {
        assert!(status == 200, "{text}");
        assert!(text.contains(&expected.replace("{}", labels)), "{text}");
    }
    // Each virtual node has a path with its own pods, or metrics servers would get each pod several times.
    let node = cluster.api.find(&cluster.node()).unwrap();
    let path = node["metadata"]["annotations"]["metrics.k8s.io/resource-metrics-path"].as_str().unwrap();
    assert!(get(&cluster, ADMIN, path).await.1.contains(labels));
    let (status, other) = get(&cluster, ADMIN, "/metrics/resource/another-node").await;
    assert!(status == 200, "{other}");
    assert!(!other.contains(labels), "{other}");
    // Prometheus' operator reads these of each node, and reports one that lacks them.
    for path in ["/metrics", "/metrics/cadvisor", "/metrics/probes"] {
        assert_eq!(get(&cluster, GUEST, path).await.0, 403);
        assert_eq!(get(&cluster, ADMIN, path).await, (200, String::new()));
    }
}

#[tokio::test(start_paused = true)]
async fn calls_without_a_pod_are_refused() {
    let cluster = Cluster::with_pod("web").await;
    assert_eq!(get(&cluster, ADMIN, "/containerLogs/shop/other/main").await.0, 404);
    assert_eq!(get(&cluster, ADMIN, "/pods").await.0, 404);
    assert_eq!(get(&cluster, ADMIN, "/containerLogs/shop/web/main?tailLines=x").await.0, 400);
}

#[tokio::test(start_paused = true)]
async fn api_server_runs_a_command_by_its_certificate() {
    let mut cluster = Cluster::with_pod("web").await;
    let (authority, identity) = certificates();
    cluster.api.create(AUTHORITY, json!({"data": {"client-ca-file": authority}})).unwrap();
    // The first attempt to read the authority fails.
    let mut has_failed = false;
    cluster.api.fail(move |call| {
        let fails = call.ends_with(AUTHORITY) && !std::mem::replace(&mut has_failed, true);
        fails.then_some(Fault::Refused(500))
    });
    cluster.restart().await;
    cluster.until("the pod is known", || cluster.context().pods.find("shop", "web").is_some()).await;
    let request = Request::post("/exec/shop/web/main?command=cat&input=1&output=1");
    let request = request.header("connection", "Upgrade").header("upgrade", "SPDY/3.1");
    let answer = without_time(async {
        let response = send(&cluster, Some(identity), request).await;
        assert_eq!((response.status().as_u16(), &response.headers()["upgrade"]), (101, &"SPDY/3.1".parse().unwrap()));
        let mut stream = TokioIo::new(upgrade::on(response).await.unwrap());
        stream.write_all(b"hello").await.unwrap();
        let mut answer = [0; 5];
        stream.read_exact(&mut answer).await.unwrap();
        answer
    });
    assert_eq!(&answer.await, b"hello");
    let streams = Streams { stdin: true, stdout: true, stderr: false, tty: false };
    let exec = PodAction::Exec { container: "main".to_owned(), command: vec!["cat".to_owned()], streams };
    let calls = &cluster.agent.state().calls;
    assert_eq!((&calls[0].0, &calls[0].1.action), (&cluster.id("web").workload(), &exec));
}

/// Returns the authority of a cluster's certificates, and the certificate of a user with rights.
fn certificates() -> (String, Identity) {
    let authority_key = KeyPair::generate().unwrap();
    let key = KeyPair::generate().unwrap();
    let mut authority = CertificateParams::default();
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let authority = CertifiedIssuer::self_signed(authority, authority_key).unwrap();
    let mut user = CertificateParams::default();
    user.distinguished_name.push(DnType::CommonName, ADMIN);
    let certificate = user.signed_by(&key, &authority).unwrap();
    let key = PrivateKeyDer::try_from(key.serialize_der()).unwrap();
    (authority.pem(), (certificate.der().clone(), key))
}
