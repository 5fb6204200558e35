//! What the supernodes of a domain tell each other about a partner that speaks HTTP.

use kernel::Time;
use serde::{Deserialize, Serialize};

/// A partner that speaks HTTP. The API key for it stays at the supernode that manages it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct HttpPartnerState {
    /// The partner's address, such as `https://192.0.2.1:7443`.
    pub address: String,
    /// The SHA-256 fingerprint of its current certificate.
    pub fingerprint: [u8; 32],
    /// Its federation id.
    pub id: String,
    /// The history of its certificates.
    pub certificates: Certificates,
}

/// The history of a partner's certificates.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Certificates {
    /// The current certificate, once the partner has presented it.
    pub current: Option<CertificateFacts>,
    /// The latest certificate that the operator or the partner's authority has vouched for, with its chain. A renewal
    /// that only the key proves never changes this field, so a stolen key can't be used to switch to another authority.
    pub vouched: Option<(CertificateFacts, Vec<Vec<u8>>)>,
    /// The digest of the partner's names, if another partner has had the same names. This is kept after the other
    /// partner is removed, because its certificates stay valid.
    pub shared_names: Option<[u8; 32]>,
    /// The fingerprints of replaced certificates, each with the time until which it is still accepted.
    pub previous: Vec<([u8; 32], Time)>,
    /// The content digests of replaced certificates, oldest first. These certificates may never become current again.
    pub retired: Vec<[u8; 32]>,
    /// The fingerprint that the operator gave, once a renewal has replaced it.
    pub given: Option<[u8; 32]>,
    /// The number of changes, which orders the copies at other supernodes.
    pub changes: u64,
}

/// A certificate, as the gateway has read it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct CertificateFacts {
    /// The digest of the certificate's signed part. Unlike the fingerprint, this digest stays the same when somebody
    /// rewrites the signature.
    pub content: [u8; 32],
    /// The digest of the certificate's subject and alternative names.
    pub names: [u8; 32],
    /// The digest of the certificate's public key.
    pub key: [u8; 32],
    /// When it becomes valid.
    pub starts: Time,
    /// When it expires.
    pub expires: Time,
}
