//! Invitations to become a partner: secrets that each admit one domain.

use kernel::{Digest, DomainKey, Time};
use rear_proto::operator::ZoneId;

use crate::{
    record::{InvitationRecord, LoanTerms},
    secrets::Secrets,
};

/// The invitations that this node has issued.
pub(crate) type Invitations = Secrets<InvitationRecord>;

impl Invitations {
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
        let found = self.find_by_secret(secret).filter(|(_, record)| record.expires > now);
        found.map(|(digest, record)| (*digest, record.clone()))
    }

    /// Marks an invitation as used, and returns its new record.
    pub(crate) fn use_up(&mut self, digest: &Digest, by: DomainKey) -> Option<&InvitationRecord> {
        let record = self.0.get_mut(digest)?;
        record.used = Some(by);
        Some(record)
    }
}
