//! A server certificate for tests that play a partner's gateway.

use std::sync::Arc;

use sha2::{Digest as _, Sha256};
use tokio_rustls::{
    TlsAcceptor,
    rustls::{
        ServerConfig,
        crypto::aws_lc_rs,
        pki_types::{PrivateKeyDer, pem::PemObject as _},
    },
};

/// Returns an acceptor with a new certificate for `localhost`, and the certificate's fingerprint.
pub fn acceptor() -> (TlsAcceptor, String) {
    let generated = rcgen::generate_simple_self_signed(vec!["localhost".to_owned()]).unwrap();
    let certificate = generated.cert.der().clone();
    let fingerprint = hex::encode(Sha256::digest(certificate.as_ref()));
    let key = PrivateKeyDer::from_pem_slice(generated.signing_key.serialize_pem().as_bytes()).unwrap();
    let config = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
    let config = config.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    (TlsAcceptor::from(Arc::new(config.with_single_cert(vec![certificate], key).unwrap())), fingerprint)
}
