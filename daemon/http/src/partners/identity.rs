//! The gateway's own certificate. Each handshake reads its file, so a renewed one needs no restart.

use std::{path::PathBuf, sync::Arc};

use anyhow::Context as _;
use daemon_files::data_dir::DataDir;
use daemon_host::host::AgentHandle;
use durable::SmallFile;
use parking_lot::Mutex;
use tokio_rustls::rustls::{
    crypto::aws_lc_rs,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _},
    server::{ClientHello, ResolvesServerCert},
    sign::CertifiedKey,
};

use super::{recognition::Recognition, renewal::fingerprint};

/// The gateway's own certificate and key, with the means to recognise those of partners.
pub struct Identity {
    path: PathBuf,
    /// The content of the file at the last handshake, and the last usable certificate.
    last: Mutex<(Vec<u8>, Arc<CertifiedKey>)>,
    pub(super) partners: Recognition,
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
            "partners that use HTTP need this node's gateway: set 'gateway' in config.toml, and restart the node";
        self.0.wait().await.clone().ok_or_else(|| rear_proto::Refusal::new(rear_proto::Code::Unavailable, text))
    }
}

impl Identity {
    /// Reads the certificate from the data directory, or creates one for these host names and IP addresses. Partners
    /// pin its fingerprint, so an existing certificate stays unchanged even if the addresses change.
    pub fn open(data: &DataDir, names: Vec<String>, agent: AgentHandle) -> anyhow::Result<Self> {
        let path = data.gateway();
        let read = |text: &[u8]| certified(text).map(|certified| (text.to_vec(), certified));
        let file = SmallFile::new(&path);
        let last =
            match file.read(|text| read(text).or(Err("it does not contain both a certificate and its private key")))? {
                Some(last) => last,
                None => {
                    let made = rcgen::generate_simple_self_signed(names).context("cannot create a certificate")?;
                    let text = format!("{}{}", made.cert.pem(), made.signing_key.serialize_pem());
                    data.write_private(&path, text.as_bytes())?;
                    read(text.as_bytes())?
                }
            };
        Ok(Self { path, last: Mutex::new(last), partners: Recognition::new(agent, data.authorities()) })
    }

    /// Returns the SHA-256 fingerprint of the present certificate.
    pub fn fingerprint(&self) -> [u8; 32] {
        self.certified().cert.first().map(|own| fingerprint(own)).unwrap_or_default()
    }

    /// Returns the name of the present certificate's holder.
    pub fn holder(&self) -> Option<String> {
        super::renewal::holder(self.certified().cert.first()?)
    }

    /// Returns the certificate in the file, or the previous one while the file is missing or half written.
    pub(super) fn certified(&self) -> Arc<CertifiedKey> {
        let mut last = self.last.lock();
        let text = std::fs::read(&self.path).unwrap_or_default();
        if text != last.0 {
            match certified(&text) {
                Ok(renewed) => last.1 = renewed,
                Err(error) => {
                    let path = self.path.display();
                    tracing::warn!(%error, "{path} does not contain both a certificate and its private key: the \
                         gateway keeps using the previous certificate");
                }
            }
            last.0 = text;
        }
        Arc::clone(&last.1)
    }
}

impl ResolvesServerCert for Identity {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(self.certified())
    }
}

impl std::fmt::Debug for Identity {
    /// Leaves out the key, which must not be logged.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Identity").field("path", &self.path).finish_non_exhaustive()
    }
}

/// Reads a chain and the key of its first certificate.
fn certified(text: &[u8]) -> anyhow::Result<Arc<CertifiedKey>> {
    let chain = CertificateDer::pem_slice_iter(text).collect::<Result<Vec<_>, _>>()?;
    let key = PrivateKeyDer::from_pem_slice(text)?;
    Ok(Arc::new(CertifiedKey::from_der(chain, key, &aws_lc_rs::default_provider())?))
}
