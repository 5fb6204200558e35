//! TLS towards hosts outside of this node, and towards workloads that are probed.

use std::io;
use std::sync::{Arc, OnceLock};

use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use tokio_rustls::rustls::crypto::{CryptoProvider, aws_lc_rs, verify_tls12_signature, verify_tls13_signature};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::{
    CertificateError, ClientConfig, ConfigBuilder, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
    client::WantsClientCert,
};

use crate::Stream;

/// Opens TLS connections; reads the certificate authorities of this machine at the first one.
#[derive(Default)]
pub struct TlsClient(OnceLock<Result<TlsConnector, String>>);

impl TlsClient {
    /// Starts TLS on a connection to `host`, whose certificate must be valid.
    ///
    /// # Errors
    /// If it isn't, or the connection breaks off.
    pub async fn start(&self, host: &str, stream: Box<dyn Stream>) -> io::Result<Box<dyn Stream>> {
        let connector = self.0.get_or_init(|| verifying().map_err(|error| error.to_string()));
        handshake(connector.as_ref().map_err(|error| io::Error::other(error.clone()))?, host, stream).await
    }
}

/// Starts TLS on a connection to a workload of this node, and accepts any certificate.
///
/// # Errors
/// If the workload doesn't speak TLS.
pub async fn start_unverified(stream: Box<dyn Stream>) -> io::Result<Box<dyn Stream>> {
    let config = accepting(|_| true).map_err(io::Error::other)?.with_no_client_auth();
    handshake(&TlsConnector::from(Arc::new(config)), "localhost", stream).await
}

/// Begins the settings of a client that lets `accepts` decide about the server's certificate, without certificate authorities.
///
/// # Errors
/// If the library for cryptography supports no safe version of TLS.
pub fn accepting(
    accepts: impl Fn(&CertificateDer<'_>) -> bool + Send + Sync + 'static,
) -> Result<ConfigBuilder<ClientConfig, WantsClientCert>, Error> {
    let provider = Arc::new(aws_lc_rs::default_provider());
    let builder = ClientConfig::builder_with_provider(Arc::clone(&provider)).with_safe_default_protocol_versions()?;
    Ok(builder.dangerous().with_custom_certificate_verifier(Arc::new(Verifier(provider, accepts))))
}

async fn handshake(connector: &TlsConnector, host: &str, stream: Box<dyn Stream>) -> io::Result<Box<dyn Stream>> {
    let host = host.trim_start_matches('[').trim_end_matches(']').to_owned();
    let name = ServerName::try_from(host).map_err(io::Error::other)?;
    Ok(Box::new(connector.connect(name, stream).await?))
}

fn verifying() -> Result<TlsConnector, Error> {
    let mut roots = RootCertStore::empty();
    // Some systems list certificates that rustls doesn't read; the others are enough.
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    let config = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_no_client_auth();
    Ok(TlsConnector::from(Arc::new(config)))
}

/// Asks a function about the certificate, and checks that the server has its key.
struct Verifier<F>(Arc<CryptoProvider>, F);

impl<F> std::fmt::Debug for Verifier<F> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Verifier")
    }
}

impl<F: Fn(&CertificateDer<'_>) -> bool + Send + Sync> ServerCertVerifier for Verifier<F> {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.1(certificate)
            .then(ServerCertVerified::assertion)
            .ok_or(CertificateError::ApplicationVerificationFailure.into())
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
