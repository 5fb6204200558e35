//! Connects to a partner's gateway. The handshake accepts any certificate; the partner is recognised before a call is sent.

use std::sync::Arc;

use anyhow::Context as _;
use federation::interconnect::GatewayReport;
use kernel::DomainKey;
use tokio::net::TcpStream;
use tokio_rustls::{
    TlsConnector,
    client::TlsStream,
    rustls::{pki_types::ServerName, sign::SingleCertAndKey},
};

use super::{
    address::Address,
    identity::Identity,
    recognition::Unrecognised,
    renewal::{self, NoRenewal},
    tls::HANDSHAKE_TIMEOUT,
};

/// A partner has presented a certificate that doesn't replace the known one.
#[derive(Debug, thiserror::Error)]
#[error(
    "its certificate is not the expected one, and {why}; if the partner's operator confirms the new fingerprint, run \
     'tombolo partner certificate {partner} {presented}'"
)]
pub struct OtherCertificate {
    /// The partner's local name.
    partner: String,
    presented: String,
    why: NoRenewal,
}

/// Connects to a partner with this local name, and tells the agent about a failure, or its end.
///
/// # Errors
/// When it can't be reached; [`OtherCertificate`] when it presents a certificate that doesn't identify it.
pub async fn connect(
    name: &str,
    partner: DomainKey,
    address: &Address,
    identity: &Identity,
) -> anyhow::Result<TlsStream<TcpStream>> {
    let partners = &identity.partners;
    let had_failed =
        partners.agent.read(move |managers, _| managers.federation.zones().has_failed_to_connect(&partner)).await?;
    let connecting = async {
        let stream = handshake(address, identity).await?;
        let chain = stream.get_ref().1.peer_certificates().unwrap_or_default();
        if let Err(Unrecognised { why, .. }) = partners.recognise(chain, Some(partner)).await {
            let presented = chain.first().map(|own| hex::encode(renewal::fingerprint(own))).unwrap_or_default();
            return Err(OtherCertificate { partner: name.to_owned(), presented, why }.into());
        }
        anyhow::Ok(stream)
    };
    let result = connecting.await;
    if had_failed || result.is_err() {
        partners
            .report(partner, GatewayReport::Connected(result.as_ref().err().map(|error| format!("{error:#}"))))
            .await;
    }
    result
}

async fn handshake(address: &Address, identity: &Identity) -> anyhow::Result<TlsStream<TcpStream>> {
    let own = Arc::new(SingleCertAndKey::from(identity.certified()));
    let config = driver::tls::accepting(|_| true)?.with_client_cert_resolver(own);
    let at = &address.authority;
    let connecting = async {
        let stream = TcpStream::connect((address.host.as_str(), address.port)).await;
        let stream = stream.with_context(|| format!("cannot reach {at}"))?;
        // A server with several certificates selects one by this name.
        let name =
            ServerName::try_from(address.host.clone()).with_context(|| format!("invalid host '{}'", address.host))?;
        let stream = TlsConnector::from(Arc::new(config)).connect(name, stream).await;
        stream.with_context(|| format!("TLS handshake with {at} failed"))
    };
    let in_time = tokio::time::timeout(HANDSHAKE_TIMEOUT, connecting).await;
    in_time.with_context(|| format!("connecting to {at} timed out after {} s", HANDSHAKE_TIMEOUT.as_secs()))?
}
