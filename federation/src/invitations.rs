//! Invitations to become a partner: secrets that each admit one domain.

use kernel::{Digest, DomainKey, FederationId, Key, Time};
use rear_proto::operator::ZoneId;

use crate::{
    record::{Grant, InvitationRecord, LoanTerms},
    secrets::Secrets,
};

/// The invitations that this node has issued.
pub(crate) type Invitations = Secrets<InvitationRecord>;

impl Invitations {
    fn open(&self) -> impl Iterator<Item = (&Digest, &InvitationRecord)> {
        self.0.iter().filter(|(_, record)| record.used.is_none())
    }

    /// Returns the unused invitations for a name that a new one with this grant replaces.
    pub(crate) fn like(&self, name: &str, grant: &Grant) -> Vec<Digest> {
        let is_alike = |other: &Grant| match (grant, other) {
            (Grant::Nothing | Grant::Loan(_), Grant::Nothing | Grant::Loan(_)) => true,
            (Grant::Pool(one), Grant::Pool(other)) => one == other,
            (Grant::Reply(one), Grant::Reply(other)) => one == other,
            (Grant::Nothing | Grant::Loan(_) | Grant::Pool(_) | Grant::Reply(_), _) => false,
        };
        self.open().filter(|(_, it)| it.name == name && is_alike(&it.grant)).map(|(digest, _)| *digest).collect()
    }

    /// Returns whether an unused invitation has this name.
    pub(crate) fn has_name(&self, name: &str) -> bool {
        self.open().any(|(_, record)| record.name == name)
    }

    /// Returns the unused invitations that lend a zone.
    pub(crate) fn loans(&self) -> impl Iterator<Item = (&InvitationRecord, &LoanTerms)> {
        self.open().filter_map(|(_, record)| {
            let Grant::Loan(terms) = &record.grant else { return None };
            Some((record, terms))
        })
    }

    /// Returns the unused invitations to a pool.
    pub(crate) fn to_pool(&self, pool: FederationId) -> impl Iterator<Item = &InvitationRecord> {
        self.open().map(|(_, it)| it).filter(move |it| matches!(it.grant, Grant::Pool(id) if id == pool))
    }

    /// Returns the zone that the unused invitation for a name lends.
    pub(crate) fn lent_zone(&self, name: &str) -> Option<&ZoneId> {
        self.loans().find(|(record, _)| record.name == name).map(|(_, terms)| &terms.zone)
    }

    /// Returns the invitation that a secret belongs to, unless it has expired.
    pub(crate) fn find(&self, secret: &[u8; 16], now: Time) -> Option<(Digest, InvitationRecord)> {
        let found = self.find_by_secret(secret).filter(|(_, record)| record.expires > now);
        found.map(|(digest, record)| (*digest, record.clone()))
    }

    /// Returns the invitation that the secret of another domain's invitation replies to, unless it has expired.
    pub(crate) fn replied(&self, me: &DomainKey, secret: &[u8; 16], now: Time) -> Option<(Digest, InvitationRecord)> {
        let found = self.0.iter().find(|(digest, record)| reply_secret(me, digest) == *secret && record.expires > now);
        found.map(|(digest, record)| (*digest, record.clone()))
    }

    /// Marks an invitation as used, and returns its new record.
    pub(crate) fn use_up(&mut self, digest: &Digest, by: DomainKey) -> Option<&InvitationRecord> {
        let record = self.0.get_mut(digest)?;
        record.used = Some(by);
        Some(record)
    }
}

/// Returns the secret of the reply to an invitation, from the digest of that invitation's secret. It begins with a mark, by which the
/// inviter recognises a reply even after it has forgotten the invitation.
pub(crate) fn reply_secret(inviter: &DomainKey, invitation: &Digest) -> [u8; 16] {
    let mut secret = Key::derive("tombolo reply 1", &[invitation.as_bytes()]).0;
    secret[..4].copy_from_slice(&Key::derive("tombolo reply mark 1", &[inviter.as_bytes()]).0[..4]);
    secret
}

pub(crate) fn is_reply(secret: &[u8; 16], inviter: &DomainKey) -> bool {
    secret[..4] == reply_secret(inviter, &Digest([0; 32]))[..4]
}

/// Returns the stand-in for a secret in a token that only tells a partner new addresses. It is of no use to any other domain.
pub(crate) fn reconnection_secret(partner: &DomainKey) -> [u8; 16] {
    Key::derive("tombolo reconnection 1", &[partner.as_bytes()]).0
}
