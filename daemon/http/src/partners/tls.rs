//! Accepts connections with mutual TLS. The handshake accepts any certificate, and proves that the peer has its key; `recognition.rs` then finds the
//! partner, before any call passes.

use std::{collections::BTreeMap, io, net::IpAddr, sync::Arc, time::Duration};

use agent::Managers;
use axum::{
    extract::connect_info::Connected,
    serve::{IncomingStream, Listener},
};
use federation::interconnect::{GatewayReport, PresentedCertificate};
use kernel::Time;
use parking_lot::Mutex;
use places::Origin;
use tokio::{
    net::TcpListener,
    sync::{Notify, mpsc},
};
use tokio_rustls::{
    TlsAcceptor,
    rustls::{
        DigitallySignedStruct, DistinguishedName, Error, ServerConfig, SignatureScheme,
        client::danger::HandshakeSignatureValid,
        crypto::{CryptoProvider, aws_lc_rs, verify_tls12_signature, verify_tls13_signature},
        pki_types::{CertificateDer, UnixTime},
        server::danger::{ClientCertVerified, ClientCertVerifier},
    },
    server::TlsStream,
};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

pub use super::identity::{GatewayIdentity, Identity};
use super::{
    recognition::{Recognition, Unrecognised},
    renewal::{self, NoRenewal},
};
use crate::listener::{Bounded, Connection};

/// Maximum number of open connections; each partner needs one.
const CONNECTIONS: usize = 512;
/// Maximum number of handshakes in progress from one address.
const MAX_HANDSHAKES: usize = 16;
/// Timeout of a handshake.
pub(super) const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a stranger's connection may last after its handshake. With HTTP/2, a response doesn't close it.
const STRANGER_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a connection may stay open without a response from this node.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// A peer, by the certificate whose key it has proven to have.
#[derive(Debug, Clone)]
pub struct Caller {
    pub fingerprint: [u8; 32],
    /// Set if the certificate belonged to no partner at the handshake.
    pub stranger: Option<Arc<Stranger>>,
}

/// A caller that is no partner.
#[derive(Debug)]
pub struct Stranger {
    /// Its certificate, if that is readable.
    pub certificate: Option<PresentedCertificate>,
    /// The address from which it calls.
    pub address: IpAddr,
    /// Anybody can create a certificate, so its connection counts like a handshake until it ends.
    _slot: HandshakeSlot,
}

/// A listener that returns connections after their handshake.
pub struct PartnerListener {
    ready: mpsc::Receiver<(TlsStream<Connection>, Caller)>,
}

/// Accepts connections, each with its handshake in a separate task, so that none delays another. Notifies `unknown` of
/// certificates that belong to no partner.
pub fn listen(
    listener: TcpListener,
    identity: &Arc<Identity>,
    unknown: &Arc<Notify>,
    tasks: &TaskTracker,
    stop: &CancellationToken,
) -> anyhow::Result<PartnerListener> {
    let provider = Arc::new(aws_lc_rs::default_provider());
    let config = ServerConfig::builder_with_provider(Arc::clone(&provider))
        .with_safe_default_protocol_versions()?
        .with_client_cert_verifier(Arc::new(AnyClientCertificate(provider)))
        .with_cert_resolver(Arc::clone(identity) as _);
    let acceptor = TlsAcceptor::from(Arc::new(config));
    let mut listener = Bounded::with(listener, CONNECTIONS, IDLE_TIMEOUT);
    let (authenticated, ready) = mpsc::channel(CONNECTIONS);
    let ended = stop.clone();
    let handshake_tasks = tasks.clone();
    let unknown = Arc::clone(unknown);
    let partners = identity.partners.clone();
    let handshakes = Arc::new(Handshakes::default());
    tasks.spawn(async move {
        loop {
            let (stream, from) = tokio::select! {
                () = ended.cancelled() => return,
                accepted = listener.accept() => accepted,
            };
            let Some(slot) = Handshakes::admit(&handshakes, Origin::of(from.ip())) else { continue };
            let acceptor = acceptor.clone();
            let authenticated = authenticated.clone();
            let partners = partners.clone();
            let unknown = Arc::clone(&unknown);
            handshake_tasks.spawn(async move {
                let Ok(Ok(mut stream)) = tokio::time::timeout(HANDSHAKE_TIMEOUT, acceptor.accept(stream)).await else {
                    return;
                };
                let chain = stream.get_ref().1.peer_certificates().unwrap_or_default();
                let Some(fingerprint) = chain.first().map(|own| renewal::fingerprint(own)) else { return };
                let mut stranger = None;
                if let Err(refused) = partners.recognise(chain, None).await {
                    report_caller(&partners, refused).await;
                    unknown.notify_one();
                    stranger = Some(Arc::new(Stranger {
                        certificate: renewal::presented(chain),
                        address: from.ip(),
                        _slot: slot,
                    }));
                    stream.get_mut().0.end_after(STRANGER_TIMEOUT);
                }
                // Fails only when the gateway has ended.
                let _ = authenticated.send((stream, Caller { fingerprint, stranger })).await;
            });
        }
    });
    Ok(PartnerListener { ready })
}

/// Tells the operator about a refused caller that has the names of a partner, which may have no address to check.
/// The caller may be anybody, so the command in the text lacks its fingerprint.
async fn report_caller(partners: &Recognition, refused: Unrecognised) {
    // Unrelated gateways can have self-signed certificates with the same names.
    let Some(partner) = refused.namesake.filter(|_| refused.why != NoRenewal::NoAuthority) else { return };
    let name = move |managers: &Managers, _: Time| {
        Some(managers.federation.interconnect().relationship(&partner)?.name().to_owned())
    };
    let Ok(Some(name)) = partners.agent.read(name).await else { return };
    let text = format!(
        "a caller claiming to be this partner was refused: its certificate is not the expected one, \
         and {}. Anybody can put any name in a certificate, so if the partner has a new certificate, get the \
         fingerprint from its operator, and run 'tombolo partner certificate {name} FINGERPRINT'",
        refused.why
    );
    partners.report(partner, GatewayReport::RefusedCaller(text)).await;
}

/// Number of handshakes in progress from each address.
#[derive(Debug, Default)]
struct Handshakes(Mutex<BTreeMap<Origin, usize>>);

/// One handshake in progress.
#[derive(Debug)]
struct HandshakeSlot {
    all: Arc<Handshakes>,
    from: Origin,
}

impl Handshakes {
    /// Counts another handshake; returns `None` if its address has reached the limit.
    fn admit(all: &Arc<Self>, from: Origin) -> Option<HandshakeSlot> {
        let mut counts = all.0.lock();
        let count = counts.entry(from).or_default();
        (*count < MAX_HANDSHAKES).then(|| {
            *count += 1;
            HandshakeSlot { all: Arc::clone(all), from }
        })
    }
}

impl Drop for HandshakeSlot {
    fn drop(&mut self) {
        let mut counts = self.all.0.lock();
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
        stream.remote_addr().clone()
    }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_has_a_limited_number_of_handshakes() {
        let all = Arc::default();
        // The addresses of one network belong to one machine.
        let admit =
            |network, host| Handshakes::admit(&all, Origin::of([0x2001, 0xdb8, 0, network, 0, 0, 0, host].into()));
        let mut slots: Vec<_> = (0..100).filter_map(|host| admit(1, host)).collect();
        assert_eq!(slots.len(), MAX_HANDSHAKES);
        assert!(admit(2, 1).is_some());
        slots.pop();
        assert!(admit(1, 1).is_some());
    }
}
