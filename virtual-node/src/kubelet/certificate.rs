//! The certificate of the endpoint. The cluster signs one as for its kubelets, if it does so at all. Until then, and in other
//! clusters, the endpoint signs its own: there, API servers don't check it.

use std::{io, net::IpAddr, sync::Arc, time::Duration};

use k8s_openapi::{
    ByteString,
    api::certificates::v1::{
        CertificateSigningRequest, CertificateSigningRequestCondition, CertificateSigningRequestSpec,
    },
    apimachinery::pkg::apis::meta::v1::ObjectMeta,
};
use kube::{
    Api, Client, Error, ResourceExt as _,
    api::{Patch, PatchParams, PostParams},
};
use parking_lot::RwLock;
use rcgen::{CertificateParams, DistinguishedName, DnType, KeyPair};
use serde_json::json;
use tokio::time::{sleep, timeout};
use tokio_rustls::rustls::{
    RootCertStore, ServerConfig,
    crypto::{CryptoProvider, aws_lc_rs},
    pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer, pem::PemObject as _},
    server::{ClientHello, ResolvesServerCert, WebPkiClientVerifier},
    sign::CertifiedKey,
};
use x509_parser::prelude::{FromDer as _, X509Certificate};

/// The signers: that of kubelets' certificates, and that of Amazon's clusters for all others. There, the first one signs only for
/// Amazon's machines.
const SIGNERS: [&str; 2] = ["kubernetes.io/kubelet-serving", "beta.eks.amazonaws.com/app-serving"];
/// How long one signer may take before the next one gets a request, too.
const SIGNER_TIMEOUT: Duration = Duration::from_secs(60);
/// Times between two looks at a request: at first, and while an operator may have to approve it.
const CHECK_INTERVALS: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(15)];
/// How long requests may wait for their approval, before others replace them.
const SIGNATURE_TIMEOUT: Duration = Duration::from_secs(3600);

type Failure = Box<dyn std::error::Error + Send + Sync>;

/// The certificate, which changes before it expires.
#[derive(Debug)]
pub(super) struct Certificate {
    address: IpAddr,
    provider: Arc<CryptoProvider>,
    current: RwLock<Arc<CertifiedKey>>,
}

impl ResolvesServerCert for Certificate {
    fn resolve(&self, _hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(Arc::clone(&self.current.read()))
    }
}

impl Certificate {
    /// Creates a certificate that the endpoint signs itself.
    pub(super) fn new(address: IpAddr) -> io::Result<Arc<Self>> {
        let provider = Arc::new(aws_lc_rs::default_provider());
        let made = rcgen::generate_simple_self_signed([address.to_string()]).map_err(io::Error::other)?;
        let current = certified(vec![made.cert.der().clone()], &made.signing_key, &provider)?;
        Ok(Arc::new(Self { address, provider, current: RwLock::new(Arc::new(current)) }))
    }

    /// Returns the settings of TLS. Clients may present a certificate below `roots`.
    pub(super) fn config(self: &Arc<Self>, roots: RootCertStore) -> io::Result<ServerConfig> {
        let builder = ServerConfig::builder_with_provider(Arc::clone(&self.provider));
        let builder = builder.with_safe_default_protocol_versions().map_err(io::Error::other)?;
        let builder = if roots.is_empty() {
            builder.with_no_client_auth()
        } else {
            let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), Arc::clone(&self.provider));
            builder.with_client_cert_verifier(verifier.allow_unauthenticated().build().map_err(io::Error::other)?)
        };
        Ok(builder.with_cert_resolver(Arc::clone(self) as _))
    }

    /// Gets certificates from the cluster, for ever.
    pub(super) async fn renew(&self, client: &Client) {
        loop {
            match self.request(client).await {
                Ok(lifetime) => sleep(lifetime.mul_f32(0.8)).await,
                Err(error) => {
                    tracing::info!(
                        %error,
                        "the cluster has not signed a certificate for virtual nodes, so they use a self-signed one"
                    );
                    sleep(SIGNATURE_TIMEOUT).await;
                }
            }
        }
    }

    /// Requests a certificate from each signer until one signs it; returns how long it is valid.
    async fn request(&self, client: &Client) -> Result<Duration, Failure> {
        let requests = Api::<CertificateSigningRequest>::all(client.clone());
        let mut pending = Vec::new();
        let mut failure = Failure::from("none of the cluster's signers accepted the certificate signing request");
        for (signer, limit) in SIGNERS.into_iter().zip([SIGNER_TIMEOUT, SIGNATURE_TIMEOUT]) {
            match self.submit(&requests, signer).await {
                Ok(request) => pending.push(request),
                Err(error) => failure = error,
            }
            match timeout(limit, signed(&requests, &mut pending)).await {
                Ok(Ok(Some((text, key)))) => return self.install(&text, &key),
                Ok(Ok(None)) => {}
                Ok(Err(error)) => failure = error.into(),
                Err(elapsed) => failure = elapsed.into(),
            }
        }
        Err(failure)
    }

    /// Submits and approves a request; returns its name, and the key of the certificate.
    async fn submit(
        &self,
        requests: &Api<CertificateSigningRequest>,
        signer: &str,
    ) -> Result<(String, KeyPair), Failure> {
        let key = KeyPair::generate()?;
        let mut params = CertificateParams::new([self.address.to_string()])?;
        let mut subject = DistinguishedName::new();
        subject.push(DnType::OrganizationName, "system:nodes");
        subject.push(DnType::CommonName, "system:node:tombolo");
        params.distinguished_name = subject;
        let request = CertificateSigningRequest {
            metadata: ObjectMeta { generate_name: Some("tombolo-".to_owned()), ..ObjectMeta::default() },
            spec: CertificateSigningRequestSpec {
                request: ByteString(params.serialize_request(&key)?.pem()?.into_bytes()),
                signer_name: signer.to_owned(),
                usages: Some(["digital signature", "key encipherment", "server auth"].map(str::to_owned).into()),
                ..CertificateSigningRequestSpec::default()
            },
            status: None,
        };
        let name = requests.create(&PostParams::default(), &request).await?.name_any();
        approve(requests, &name).await?;
        Ok((name, key))
    }

    /// Uses a signed certificate; returns how long it is valid.
    fn install(&self, text: &[u8], key: &KeyPair) -> Result<Duration, Failure> {
        let chain: Vec<_> = CertificateDer::pem_slice_iter(text).collect::<Result<_, _>>()?;
        let lifetime = match chain.first().map(|first| X509Certificate::from_der(first)) {
            Some(Ok((_, first))) => first.validity().time_to_expiration().map(|left| left.unsigned_abs()),
            _ => None,
        };
        let current = certified(chain, key, &self.provider)?;
        *self.current.write() = Arc::new(current);
        Ok(lifetime.ok_or("the signed certificate is invalid")?)
    }
}

/// Waits until one of the requests is signed; returns the certificate with its key, or `None` if all are refused.
async fn signed(
    requests: &Api<CertificateSigningRequest>,
    pending: &mut Vec<(String, KeyPair)>,
) -> Result<Option<(Vec<u8>, KeyPair)>, Error> {
    for looks in 0.. {
        for number in (0..pending.len()).rev() {
            let status = requests.get(&pending[number].0).await?.status.unwrap_or_default();
            if let Some(ByteString(text)) = status.certificate {
                return Ok(Some((text, pending.swap_remove(number).1)));
            }
            let is_refused = |condition: &CertificateSigningRequestCondition| {
                matches!(condition.type_.as_str(), "Denied" | "Failed")
            };
            if status.conditions.iter().flatten().any(is_refused) {
                pending.swap_remove(number);
            }
        }
        if pending.is_empty() {
            break;
        }
        sleep(CHECK_INTERVALS[usize::from(looks >= SIGNER_TIMEOUT.as_secs())]).await;
    }
    Ok(None)
}

/// Approves a request. An operator can do so, too: `kubectl certificate approve`.
async fn approve(requests: &Api<CertificateSigningRequest>, name: &str) -> Result<(), Error> {
    let condition = json!({
        "type": "Approved", "status": "True", "reason": "VirtualNode", "message": "for the virtual nodes of Tombolo",
    });
    let patch = Patch::Merge(json!({"status": {"conditions": [condition]}}));
    match requests.patch_approval(name, &PatchParams::default(), &patch).await {
        Err(Error::Api(status)) if status.code == 403 => {
            tracing::warn!("virtual nodes are waiting for a certificate: run 'kubectl certificate approve {name}'");
            Ok(())
        }
        result => result.map(drop),
    }
}

fn certified(
    chain: Vec<CertificateDer<'static>>,
    key: &KeyPair,
    provider: &CryptoProvider,
) -> io::Result<CertifiedKey> {
    let key = PrivateKeyDer::from(PrivatePkcs8KeyDer::from(key.serialize_der()));
    CertifiedKey::from_der(chain, key, provider).map_err(io::Error::other)
}
