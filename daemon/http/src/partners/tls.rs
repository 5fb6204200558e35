//! Mutual TLS with pinned certificates: both sides identify each other by fingerprint, without a certificate authority.
//! The handshake proves that a peer has the key of its certificate.

use std::{
    collections::BTreeMap,
    io,
    net::IpAddr,
    sync::{Arc, Mutex, OnceLock, PoisonError},
    time::Duration,
};

use agent::Managers;
use anyhow::Context as _;
use axum::{
    extract::connect_info::Connected,
    serve::{IncomingStream, Listener},
};
use daemon_files::data_dir::{DataDir, exists};
use daemon_host::host::AgentHandle;
use kernel::Time;
use sha2::{Digest as _, Sha256};
use tokio::{
    net::{TcpListener, TcpStream},
    sync::{Notify, mpsc},
};
use tokio_rustls::{
    TlsAcceptor, TlsConnector,
    client::TlsStream as ClientStream,
    rustls::{
        DigitallySignedStruct, DistinguishedName, Error, ServerConfig, SignatureScheme,
        client::danger::HandshakeSignatureValid,
        crypto::{CryptoProvider, aws_lc_rs, verify_tls12_signature, verify_tls13_signature},
        pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime, pem::PemObject as _},
        server::danger::{ClientCertVerified, ClientCertVerifier},
    },
    server::TlsStream,
};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

use super::address::Address;
use crate::listener::{Bounded, Connection};

/// Maximum number of open connections; each partner needs one.
const CONNECTIONS: usize = 512;
/// Maximum number of handshakes in progress from one address.
const MAX_HANDSHAKES: usize = 16;
/// Timeout of a handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a connection may stay open without a response from this node.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// The gateway's own certificate and key.
#[derive(Debug)]
pub struct Identity {
    certificate: CertificateDer<'static>,
    key: PrivateKeyDer<'static>,
    pub fingerprint: [u8; 32],
}

/// The identity of the node's gateway, for calls to partners; cheap to clone. It is known once the daemon has read its settings.
#[derive(Clone, Default)]
pub struct GatewayIdentity(Arc<tokio::sync::SetOnce<Option<Arc<Identity>>>>);

impl GatewayIdentity {
    /// Sets the identity; `None` for a node without a gateway.
    pub fn set(&self, identity: Option<Arc<Identity>>) {
        // The gateway starts once.
        let _ = self.0.set(identity);
    }

    /// Waits for the identity.
    ///
    /// # Errors
    /// If the node has no gateway.
    pub async fn wait(&self) -> Result<Arc<Identity>, rear_proto::Refusal> {
        let text =
            "partners that speak HTTP need this node's gateway: set 'gateway' in its configuration, and restart it";
        self.0.wait().await.clone().ok_or_else(|| rear_proto::Refusal::new(rear_proto::Code::Unavailable, text))
    }
}

impl Identity {
    /// Reads the certificate from the data directory, or creates one for these host names and IP addresses. Partners
    /// pin its fingerprint, so an existing certificate stays unchanged even if the addresses change.
    pub fn open(data: &DataDir, names: Vec<String>) -> anyhow::Result<Self> {
        let path = data.gateway();
        if !exists(&path)? {
            let made = rcgen::generate_simple_self_signed(names).context("cannot create a certificate")?;
            data.write_private(&path, format!("{}{}", made.cert.pem(), made.key_pair.serialize_pem()).as_bytes())?;
        }
        let broken =
            || format!("{} contains no certificate with its key: remove the file to create a new one", path.display());
        let text = std::fs::read(&path).with_context(broken)?;
        let certificate = CertificateDer::from_pem_slice(&text).ok().with_context(broken)?;
        let key = PrivateKeyDer::from_pem_slice(&text).ok().with_context(broken)?;
        let fingerprint = fingerprint(&certificate);
        Ok(Self { certificate, key, fingerprint })
    }
}

fn fingerprint(certificate: &CertificateDer<'_>) -> [u8; 32] {
    Sha256::digest(certificate.as_ref()).into()
}

/// The fingerprint of a peer's certificate, proven by the handshake.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Caller(pub [u8; 32]);

/// A listener that only returns connections of partners.
pub struct PartnerListener {
    ready: mpsc::Receiver<(TlsStream<Connection>, Caller)>,
}

/// Accepts connections, each with its handshake in a separate task, so that none delays another. Closes connections
/// whose certificate belongs to no partner, since anybody can create a certificate, and notifies `unknown` of them.
pub fn listen(
    listener: TcpListener,
    identity: &Identity,
    unknown: &Arc<Notify>,
    agent: &AgentHandle,
    tasks: &TaskTracker,
    stop: &CancellationToken,
) -> anyhow::Result<PartnerListener> {
    let provider = Arc::new(aws_lc_rs::default_provider());
    let config = ServerConfig::builder_with_provider(Arc::clone(&provider))
        .with_safe_default_protocol_versions()?
        .with_client_cert_verifier(Arc::new(AnyClientCertificate(provider)))
        .with_single_cert(vec![identity.certificate.clone()], identity.key.clone_key())?;
    let acceptor = TlsAcceptor::from(Arc::new(config));
    let mut listener = Bounded::with(listener, CONNECTIONS, IDLE_TIMEOUT);
    let (authenticated, ready) = mpsc::channel(CONNECTIONS);
    let (ended, handshake_tasks, agent, unknown) = (stop.clone(), tasks.clone(), agent.clone(), Arc::clone(unknown));
    let handshakes = Arc::new(Handshakes::default());
    tasks.spawn(async move {
        loop {
            let (stream, from) = tokio::select! {
                () = ended.cancelled() => return,
                accepted = listener.accept() => accepted,
            };
            let Some(slot) = Handshakes::admit(&handshakes, from.ip()) else { continue };
            let (acceptor, authenticated, agent) = (acceptor.clone(), authenticated.clone(), agent.clone());
            let unknown = Arc::clone(&unknown);
            handshake_tasks.spawn(async move {
                let _slot = slot;
                let Ok(Ok(stream)) = tokio::time::timeout(HANDSHAKE_TIMEOUT, acceptor.accept(stream)).await else {
                    return;
                };
                let presented = stream.get_ref().1.peer_certificates().and_then(<[_]>::first).map(fingerprint);
                let Some(presented) = presented else { return };
                let is_partner = move |managers: &Managers, _: Time| {
                    let mut links = managers.federation.interconnect().links();
                    links.any(|(_, link)| link.web().is_some_and(|web| web.fingerprint == presented))
                };
                if agent.read(is_partner).await.unwrap_or(false) {
                    // Fails only when the gateway has ended.
                    let _ = authenticated.send((stream, Caller(presented))).await;
                } else {
                    unknown.notify_one();
                }
            });
        }
    });
    Ok(PartnerListener { ready })
}

/// Number of handshakes in progress from each address.
#[derive(Debug, Default)]
struct Handshakes(Mutex<BTreeMap<IpAddr, usize>>);

/// One handshake in progress.
struct HandshakeSlot {
    all: Arc<Handshakes>,
    from: IpAddr,
}

impl Handshakes {
    /// Counts another handshake; returns `None` if its address has reached the limit.
    fn admit(all: &Arc<Self>, from: IpAddr) -> Option<HandshakeSlot> {
        let mut counts = all.0.lock().unwrap_or_else(PoisonError::into_inner);
        let count = counts.entry(from).or_default();
        (*count < MAX_HANDSHAKES).then(|| {
            *count += 1;
            HandshakeSlot { all: Arc::clone(all), from }
        })
    }
}

impl Drop for HandshakeSlot {
    fn drop(&mut self) {
        let mut counts = self.all.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(count) = counts.get_mut(&self.from) {
            *count -= 1;
            if *count == 0 {
                counts.remove(&self.from);
            }
        }
    }
}

impl Listener for PartnerListener {
    type Io = TlsStream<Connection>;
    type Addr = Caller;

    async fn accept(&mut self) -> (Self::Io, Caller) {
        match self.ready.recv().await {
            Some(ready) => ready,
            None => std::future::pending().await,
        }
    }

    fn local_addr(&self) -> io::Result<Caller> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

impl Connected<IncomingStream<'_, PartnerListener>> for Caller {
    fn connect_info(stream: IncomingStream<'_, PartnerListener>) -> Self {
        *stream.remote_addr()
    }
}

/// A partner has presented another certificate than the known one.
#[derive(Debug, thiserror::Error)]
#[error(
    "its certificate has the fingerprint {presented}, expected {expected}: if its operator confirms a new certificate with \
     that fingerprint, run 'tombolo partner certificate {partner} {presented}'"
)]
pub struct OtherCertificate {
    /// The partner's local name.
    partner: String,
    presented: String,
    expected: String,
}

/// Connects to a partner, by its local name, whose certificate has this fingerprint.
///
/// # Errors
/// When it can't be reached; [`OtherCertificate`] when it presents another one.
pub async fn connect(
    partner: &str,
    address: &Address,
    expected: [u8; 32],
    identity: &Identity,
) -> anyhow::Result<ClientStream<TcpStream>> {
    let presented = Arc::new(OnceLock::new());
    let seen = Arc::clone(&presented);
    let config = driver::tls::accepting(move |certificate| *seen.get_or_init(|| fingerprint(certificate)) == expected)?
        .with_client_auth_cert(vec![identity.certificate.clone()], identity.key.clone_key())?;
    let at = &address.authority;
    let connecting = async {
        let stream = TcpStream::connect((address.host.as_str(), address.port)).await;
        let stream = stream.with_context(|| format!("cannot reach {at}"))?;
        // A server with several certificates selects one by this name.
        let name =
            ServerName::try_from(address.host.clone()).with_context(|| format!("invalid host '{}'", address.host))?;
        let stream = TlsConnector::from(Arc::new(config)).connect(name, stream).await;
        if let Some(presented) = presented.get().copied().filter(|presented| *presented != expected) {
            let (presented, expected) = (hex::encode(presented), hex::encode(expected));
            return Err(OtherCertificate { partner: partner.to_owned(), presented, expected }.into());
        }
        stream.with_context(|| format!("TLS handshake with {at} failed"))
    };
    let in_time = tokio::time::timeout(HANDSHAKE_TIMEOUT, connecting).await;
    in_time.with_context(|| format!("connecting to {at} timed out after {} s", HANDSHAKE_TIMEOUT.as_secs()))?
}

/// Accepts every client certificate whose key the client has; [`listen`] then looks up the partner.
#[derive(Debug)]
struct AnyClientCertificate(Arc<CryptoProvider>);

impl ClientCertVerifier for AnyClientCertificate {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signed, &self.0.signature_verification_algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signed, &self.0.signature_verification_algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}
