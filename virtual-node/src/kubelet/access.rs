//! Access to the endpoint, as to a kubelet: the cluster's certificates and tokens identify a caller, and the cluster decides about
//! the call.

use std::time::Duration;

use hyper::{Method, Request, StatusCode, header::AUTHORIZATION};
use k8s_openapi::api::{
    authentication::v1::{TokenReview, TokenReviewSpec},
    authorization::v1::{ResourceAttributes, SubjectAccessReview, SubjectAccessReviewSpec},
    core::v1::ConfigMap,
};
use kube::{Api, Client, Error, api::PostParams};
use tokio::time::sleep;
use tokio_rustls::rustls::{
    RootCertStore, ServerConnection,
    pki_types::{CertificateDer, pem::PemObject as _},
};
use x509_parser::prelude::{FromDer as _, X509Certificate};

/// Where clusters publish the authority of their clients' certificates.
const AUTHORITY: (&str, &str, &str) = ("kube-system", "extension-apiserver-authentication", "client-ca-file");

/// Attempts to read the authority: without it, `kubectl logs` fails.
const ATTEMPTS: u32 = 5;
/// Pause between two attempts.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// A user of the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct User {
    name: String,
    groups: Vec<String>,
}

/// The other side of a connection.
pub(super) struct Caller(Option<User>);

impl Caller {
    /// Returns the user of a connection's certificate, which the handshake has verified.
    pub(super) fn of(connection: &ServerConnection) -> Self {
        Self(connection.peer_certificates().and_then(<[_]>::first).and_then(|certificate| user(certificate)))
    }
}

/// Returns the user that a certificate names, as API servers read it.
fn user(certificate: &[u8]) -> Option<User> {
    let (_, certificate) = X509Certificate::from_der(certificate).ok()?;
    let subject = certificate.subject();
    let name = subject.iter_common_name().next()?.as_str().ok()?.to_owned();
    let groups = subject.iter_organization().filter_map(|group| Some(group.as_str().ok()?.to_owned())).collect();
    Some(User { name, groups })
}

/// The authorities of client certificates. Without one, only tokens count.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Authorities(Vec<CertificateDer<'static>>);

impl Authorities {
    /// Reads them for the first time.
    pub(super) async fn read_first(client: &Client) -> Self {
        let mut attempts = 1;
        loop {
            match Self::read(client).await {
                Ok(authorities) => return authorities,
                Err(error) if attempts == ATTEMPTS || matches!(&error, Error::Api(status) if status.code == 403) => {
                    tracing::warn!(%error, "cannot read the certificate authority for the API server's client \
                         certificate, so the API server must authenticate with a token");
                    return Self::default();
                }
                Err(_) => attempts += 1,
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    pub(super) async fn read(client: &Client) -> Result<Self, Error> {
        let (namespace, name, key) = AUTHORITY;
        let map = Api::<ConfigMap>::namespaced(client.clone(), namespace).get_opt(name).await?;
        let text = map.and_then(|map| map.data?.remove(key)).unwrap_or_default();
        Ok(Self(CertificateDer::pem_slice_iter(text.as_bytes()).filter_map(Result::ok).collect()))
    }

    pub(super) fn roots(&self) -> RootCertStore {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(self.0.iter().cloned());
        roots
    }
}

/// Checks whether the caller may make a request to a part of a node, or of all nodes if its name is empty.
pub(super) async fn check<B>(
    client: &Client,
    caller: &Caller,
    request: &Request<B>,
    (part, node): (&str, &str),
) -> Result<(), (StatusCode, String)> {
    let unavailable = |error: Error| {
        (StatusCode::SERVICE_UNAVAILABLE, format!("the cluster can't check the caller's permissions: {error}"))
    };
    let header = request.headers().get(AUTHORIZATION).and_then(|value| value.to_str().ok());
    let user = match (&caller.0, header.and_then(|value| value.strip_prefix("Bearer "))) {
        (Some(user), _) => Some(user.clone()),
        (None, Some(token)) => review(client, token).await.map_err(unavailable)?,
        (None, None) => None,
    };
    let Some(User { name, groups }) = user else {
        return Err((StatusCode::UNAUTHORIZED, "a client certificate or a token is needed".to_owned()));
    };
    let verb = if *request.method() == Method::GET { "get" } else { "create" };
    let attributes = ResourceAttributes {
        verb: Some(verb.to_owned()),
        resource: Some("nodes".to_owned()),
        subresource: Some(part.to_owned()),
        name: Some(node.to_owned()).filter(|node| !node.is_empty()),
        version: Some("v1".to_owned()),
        ..ResourceAttributes::default()
    };
    let spec = SubjectAccessReviewSpec {
        user: Some(name.clone()),
        groups: Some(groups),
        resource_attributes: Some(attributes),
        ..SubjectAccessReviewSpec::default()
    };
    let asked = SubjectAccessReview { spec, ..SubjectAccessReview::default() };
    let answer = Api::<SubjectAccessReview>::all(client.clone()).create(&PostParams::default(), &asked).await;
    if answer.map_err(unavailable)?.status.is_some_and(|status| status.allowed) {
        return Ok(());
    }
    Err((StatusCode::FORBIDDEN, format!("user '{name}' may not {verb} nodes/{part}")))
}

/// Returns the user of a token, if the cluster knows it.
async fn review(client: &Client, token: &str) -> Result<Option<User>, Error> {
    let spec = TokenReviewSpec { token: token.to_owned(), audiences: None };
    let asked = TokenReview { spec, ..TokenReview::default() };
    let answer = Api::<TokenReview>::all(client.clone()).create(&PostParams::default(), &asked).await?;
    let status = answer.status.unwrap_or_default();
    let user = status.user.filter(|_| status.authenticated == Some(true));
    Ok(user.and_then(|user| Some(User { name: user.username?, groups: user.groups.unwrap_or_default() })))
}
