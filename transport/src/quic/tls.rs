//! libp2p's TLS, with the cipher that is fastest on both machines.
//!
//! libp2p prefers ChaCha20, which takes several times as long as AES-GCM if the processor has instructions for that. A listener follows
//! the dialler's order. That can't be changed in libp2p's settings, and their verifier is private, so the dialler repeats its checks.

use std::{io, sync::Arc};

use libp2p::{identity::Keypair, tls};
use quinn::rustls::{
    CipherSuite, ClientConfig, DigitallySignedStruct, Error, ServerConfig, SignatureScheme,
    client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    crypto::CryptoProvider,
    pki_types::{CertificateDer, ServerName, UnixTime},
    version::TLS13,
};

/// Returns whether this processor has instructions for AES-GCM.
pub(super) fn has_fast_aes() -> bool {
    cfg_select! {
        target_arch = "x86_64" => { is_x86_feature_detected!("aes") && is_x86_feature_detected!("pclmulqdq") }
        target_arch = "aarch64" => { std::arch::is_aarch64_feature_detected!("aes") }
        _ => { false }
    }
}

pub(super) fn dialler(key: &Keypair, has_fast_aes: bool) -> io::Result<ClientConfig> {
    let original = tls::make_client_config(key, None).map_err(io::Error::other)?;
    let mut provider = CryptoProvider::clone(original.crypto_provider());
    if has_fast_aes {
        provider.cipher_suites.sort_by_key(|suite| suite.suite() == CipherSuite::TLS13_CHACHA20_POLY1305_SHA256);
    }
    let builder = ClientConfig::builder_with_provider(Arc::new(provider));
    let builder = builder.with_protocol_versions(&[&TLS13]).map_err(io::Error::other)?;
    let builder = builder.dangerous().with_custom_certificate_verifier(Arc::new(Verifier));
    let mut config = builder.with_client_cert_resolver(original.client_auth_cert_resolver);
    config.alpn_protocols = original.alpn_protocols;
    config.key_log = original.key_log;
    Ok(config)
}

pub(super) fn listener(key: &Keypair, has_fast_aes: bool) -> io::Result<ServerConfig> {
    let mut config = tls::make_server_config(key).map_err(io::Error::other)?;
    config.ignore_client_order = !has_fast_aes;
    Ok(config)
}

/// Accepts a single self-signed certificate whose key a node has signed. The swarm then checks that this is the node that it has dialled.
#[derive(Debug)]
struct Verifier;

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if !intermediates.is_empty() {
            return Err(Error::General("a node must present exactly one certificate".to_owned()));
        }
        // This checks its dates and both signatures.
        tls::certificate::parse(certificate)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(Error::General("a node must use TLS 1.3".to_owned()))
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        tls::certificate::parse(certificate)?.verify_signature(signed.scheme, message, signed.signature())?;
        Ok(HandshakeSignatureValid::assertion())
    }

    /// Every node's certificate has such a key.
    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        vec![SignatureScheme::ECDSA_NISTP256_SHA256]
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use quinn::rustls::{
        ClientConnection, Connection, ServerConnection,
        sign::{CertifiedKey, SingleCertAndKey},
    };

    use super::*;

    fn key() -> Keypair {
        Keypair::generate_ed25519()
    }

    fn pass(from: &mut Connection, to: &mut Connection) -> Result<(), Error> {
        let mut bytes = Vec::new();
        while from.wants_write() {
            from.write_tls(&mut bytes).unwrap();
        }
        let mut rest = bytes.as_slice();
        while !rest.is_empty() {
            to.read_tls(&mut rest).unwrap();
            to.process_new_packets()?;
        }
        Ok(())
    }

    fn handshake(dialler: ClientConfig, listener: ServerConfig) -> Result<CipherSuite, Error> {
        let mut near = Connection::from(ClientConnection::new(Arc::new(dialler), "l".try_into().unwrap())?);
        let mut far = Connection::from(ServerConnection::new(Arc::new(listener))?);
        while near.is_handshaking() || far.is_handshaking() {
            pass(&mut near, &mut far)?;
            pass(&mut far, &mut near)?;
        }
        assert!(far.peer_certificates().is_some());
        Ok(near.negotiated_cipher_suite().unwrap().suite())
    }

    #[test]
    fn aes_is_used_if_it_is_fast_at_both_ends() {
        let suite = |near, far| handshake(dialler(&key(), near).unwrap(), listener(&key(), far).unwrap()).unwrap();
        assert_eq!(suite(true, true), CipherSuite::TLS13_AES_256_GCM_SHA384);
        for (near, far) in [(true, false), (false, true), (false, false)] {
            assert_eq!(suite(near, far), CipherSuite::TLS13_CHACHA20_POLY1305_SHA256);
        }
    }

    #[test]
    fn a_dialler_refuses_the_certificates_that_libp2p_refuses() {
        let (own, private_key) = tls::certificate::generate(&key()).unwrap();
        let (stolen, _) = tls::certificate::generate(&key()).unwrap();
        let mut chains = vec![vec![own.clone()], vec![stolen.clone()], vec![own.clone(), stolen]];
        for position in (0..own.len()).step_by(16) {
            let mut changed = own.to_vec();
            changed[position] ^= 1;
            chains.push(vec![changed.into()]);
        }
        for (number, chain) in chains.into_iter().enumerate() {
            let mut far = listener(&key(), true).unwrap();
            let signer = far.crypto_provider().key_provider.load_private_key(private_key.clone_key()).unwrap();
            far.cert_resolver = Arc::new(SingleCertAndKey::from(CertifiedKey::new(chain, signer)));
            let original = handshake(tls::make_client_config(&key(), None).unwrap(), far.clone());
            assert_eq!(handshake(dialler(&key(), true).unwrap(), far).is_ok(), original.is_ok(), "chain {number}");
            assert!(number > 2 || original.is_ok() == (number == 0), "chain {number}: {original:?}");
        }
    }
}
