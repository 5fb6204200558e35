//! Invitations to become a partner: secrets that each admit one domain.
//!
//! Only digests of the secrets are stored, as for join tokens.

use std::collections::BTreeMap;

use kernel::{Digest, DomainKey, Time};
use rear_proto::operator::ZoneId;

use crate::{
    record::{InvitationRecord, LoanTerms},
    tokens,
};

/// The invitations that this node has issued.
#[derive(Debug, Default)]
pub(crate) struct Invitations(BTreeMap<Digest, InvitationRecord>);

impl Invitations {
    pub(crate) fn put(&mut self, digest: Digest, record: InvitationRecord) {
        self.0.insert(digest, record);
    }

    pub(crate) fn remove(&mut self, digest: &Digest) -> bool {
        self.0.remove(digest).is_some()
    }

    pub(crate) fn count(&self) -> usize {
        self.0.len()
    }

    /// Returns the unused invitations for a name.
    pub(crate) fn unused(&self, name: &str) -> Vec<Digest> {
        let unused = self.0.iter().filter(|(_, record)| record.used.is_none() && record.name == name);
        unused.map(|(digest, _)| *digest).collect()
    }

    /// Returns the unused invitations that lend a zone.
    pub(crate) fn loans(&self, zone: &ZoneId) -> impl Iterator<Item = (&InvitationRecord, &LoanTerms)> {
        let unused = self.0.values().filter(|record| record.used.is_none());
        unused.filter_map(move |record| Some((record, record.loan.as_ref().filter(|terms| terms.zone == *zone)?)))
    }

    /// Returns the zone that the unused invitation for a name lends.
    pub(crate) fn lent_zone(&self, name: &str) -> Option<&ZoneId> {
        self.unused(name).iter().find_map(|digest| Some(&self.0.get(digest)?.loan.as_ref()?.zone))
    }

    /// Returns the invitation that a secret belongs to, unless it has expired.
    pub(crate) fn find(&self, secret: &[u8; 16], now: Time) -> Option<(Digest, InvitationRecord)> {
        let found = tokens::find_by_secret(&self.0, secret).filter(|(_, record)| record.expires > now);
        found.map(|(digest, record)| (*digest, record.clone()))
    }

    /// Marks an invitation as used, and returns its new record.
    pub(crate) fn use_up(&mut self, digest: &Digest, by: DomainKey) -> Option<&InvitationRecord> {
        let record = self.0.get_mut(digest)?;
        record.used = Some(by);
        Some(record)
    }
}
