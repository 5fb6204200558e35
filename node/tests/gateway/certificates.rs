//! An authority, its certificates, and calls with them.

use std::sync::Arc;

use http_body_util::{BodyExt as _, Full};
use hyper::{Request, body::Bytes, client::conn::http1};
use hyper_util::rt::TokioIo;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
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

use crate::support::{FAST, text};

pub(super) struct Authority {
    pub(super) certificate: CertifiedIssuer<'static, KeyPair>,
}

/// A certificate with its key, and perhaps with that of its authority.
#[derive(Clone)]
pub(super) struct Issued {
    pem: String,
    pub(super) fingerprint: String,
}

impl Authority {
    /// Creates an authority; all have the same name.
    pub(super) fn new() -> Self {
        let mut params = CertificateParams::default();
        let key = KeyPair::generate().unwrap();
        params.distinguished_name.push(DnType::CommonName, "Authority");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        Self { certificate: CertifiedIssuer::self_signed(params, key).unwrap() }
    }

    /// Issues a certificate with a new key, and without a chain.
    pub(super) fn issue(&self, name: &str) -> Issued {
        self.issue_with(name, |_| {})
    }

    pub(super) fn issue_with(&self, name: &str, change: impl FnOnce(&mut CertificateParams)) -> Issued {
        let mut params = CertificateParams::new([format!("{name}.example")]).unwrap();
        params.distinguished_name.push(DnType::CommonName, name);
        change(&mut params);
        let key = KeyPair::generate().unwrap();
        let certificate = params.signed_by(&key, &self.certificate).unwrap();
        Issued {
            pem: key.serialize_pem() + &certificate.pem(),
            fingerprint: hex::encode(Sha256::digest(certificate.der())),
        }
    }

    /// Issues a certificate with a new key, followed by this authority's.
    pub(super) fn issue_chain(&self, name: &str) -> Issued {
        let issued = self.issue(name);
        Issued { pem: issued.pem + &self.certificate.pem(), ..issued }
    }
}

impl Issued {
    /// Makes it the certificate of a running node's gateway.
    pub(super) fn install(&self, node: &Node) {
        let new = node.dir().join("gateway.new");
        std::fs::write(&new, &self.pem).unwrap();
        std::fs::rename(new, node.dir().join("gateway.pem")).unwrap();
    }

    /// Calls the gateway of alpha, whose certificate `authority` has issued; returns the status and the body.
    pub(super) async fn call(&self, alpha: &Node, authority: &Authority, call: &str, body: &str) -> (u16, Value) {
        let mut roots = RootCertStore::empty();
        roots.add(authority.certificate.der().clone()).unwrap();
        let chain = CertificateDer::pem_slice_iter(self.pem.as_bytes()).map(Result::unwrap).collect();
        let config = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
        let config = config.with_safe_default_protocol_versions().unwrap().with_root_certificates(roots);
        let config = config.with_client_auth_cert(chain, PrivateKeyDer::from_pem_slice(self.pem.as_bytes()).unwrap());
        let stream = TcpStream::connect(socket(alpha).await).await.unwrap();
        let connector = TlsConnector::from(Arc::new(config.unwrap()));
        let stream = connector.connect(ServerName::try_from("alpha.example").unwrap(), stream).await.unwrap();
        let (mut connection, driver) = http1::handshake(TokioIo::new(stream)).await.unwrap();
        tokio::spawn(driver);
        let (method, path) = call.split_once(' ').unwrap();
        let request = Request::builder().method(method).uri(path).header("host", "alpha.example");
        let response = connection.send_request(request.body(Full::new(Bytes::from(body.to_owned()))).unwrap()).await;
        let (parts, body) = response.unwrap().into_parts();
        (parts.status.as_u16(), serde_json::from_slice(&body.collect().await.unwrap().to_bytes()).unwrap())
    }
}

/// Creates a domain whose gateway has this certificate. `federation` are settings of that table.
pub(super) async fn domain(sandbox: &Sandbox, name: &str, certificate: &Issued, federation: &str) -> Node {
    let settings = format!("gateway = [\"127.0.0.1:0\"]\n{}", with_federation(federation));
    let node = sandbox.create_domain_as(name, name, "supernode", &settings).await.unwrap();
    node.expect(&["federator", "set", "--operator", name, "--country", "FR"]).await.unwrap();
    certificate.install(&node);
    node
}

/// Returns the usual settings with more in the table `federation`.
pub(super) fn with_federation(settings: &str) -> String {
    match FAST.split_once("[federation]\n") {
        Some((before, after)) => format!("{before}[federation]\n{settings}\n{after}"),
        None => format!("{FAST}[federation]\n{settings}\n"),
    }
}

/// Returns the address and port of a node's gateway.
pub(super) async fn socket(node: &Node) -> String {
    text(&node.get("/v1/federator").await.unwrap(), "gateway").split(['/', '#']).nth(2).unwrap().to_owned()
}
