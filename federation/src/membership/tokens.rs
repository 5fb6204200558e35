//! Join tokens: secrets that each admit one new node, or any number of temporary ones.

use kernel::{Digest, NodeId, Time};
use rear_proto::{Signed, membership::Certificate};

use crate::{record::TokenRecord, secrets::Secrets};

/// The tokens that were issued.
pub(crate) type Tokens = Secrets<TokenRecord>;

/// The certificate that a secret entitles a node to.
pub(crate) enum Admission {
    /// The token with this digest is unused, so the node gets a new certificate.
    Fresh(Digest, TokenRecord),
    /// The same node has used the token before, and gets the same certificate again.
    Repeat(Signed<Certificate>),
    /// The token with this digest admits any number of temporary members.
    Temporary(Digest, TokenRecord),
}

impl Tokens {
    /// Returns the certificate that a secret entitles a node to; `None` if the secret is wrong, expired, or was used by
    /// another node.
    pub(crate) fn admission(&self, secret: &[u8; 16], node: &NodeId, now: Time) -> Option<Admission> {
        let (digest, record) = self.find_by_secret(secret)?;
        if record.expires <= now {
            return None;
        }
        match &record.used {
            None if record.is_temporary => Some(Admission::Temporary(*digest, record.clone())),
            None => Some(Admission::Fresh(*digest, record.clone())),
            Some((used_by, certificate)) if used_by == node => Some(Admission::Repeat(certificate.clone())),
            Some(_) => None,
        }
    }

    /// Marks a token as used, and returns its new record.
    pub(crate) fn use_up(
        &mut self,
        digest: &Digest,
        node: NodeId,
        certificate: &Signed<Certificate>,
    ) -> Option<&TokenRecord> {
        let record = self.get_mut(digest)?;
        record.used = Some((node, certificate.clone()));
        Some(record)
    }
}
