//! Domain trust: a domain's issuer list, its description and its removed nodes, which together decide the validity of
//! certificates.
//!
//! The *issuer list* is signed by the domain's key, and names the nodes that may sign for the domain. One of these
//! signs the *description* (a [`Descriptor`]), which lists the domain's supernodes and its removed nodes.
//!
//! The issuer list with the highest number is valid, and so is the description with the highest list and sequence
//! numbers; in a tie, the smaller digest wins. Every removal that was validly signed counts. Nodes that have received
//! the same messages, in any order, therefore agree.

use std::{cmp::Reverse, collections::BTreeMap, sync::Arc};

use kernel::{Digest, NodeId, Span, Time, planted::Bug};
use rear_proto::{
    Signed, Signer,
    flavour::{Domain, Party},
    limits::{MAX_REVOKED, MAX_SUPERNODES},
    membership::{Certificate, Credentials, CredentialsError, Descriptor, IssuerList, Member, Revocation},
};

/// Maximum number of removals to remember: as many as four full descriptions hold. Only an issuer can add any.
const REMEMBERED: usize = 4 * MAX_REVOKED;

/// A domain, as far as this node knows it.
#[derive(Debug, Clone)]
pub(crate) struct DomainTrust {
    list: Signed<IssuerList>,
    /// The content of `list`.
    issuers: Arc<IssuerList>,
    /// The newest description, with its content.
    descriptor: Option<(Signed<Descriptor>, Arc<Descriptor>)>,
    /// The removed nodes, each with the time at which its removal can be forgotten.
    revoked: BTreeMap<NodeId, Time>,
}

/// The changes that a description made here.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct DescriptorChanges {
    /// Whether the description has become the newest one.
    pub(crate) adopted: bool,
    /// New removals, or removals with a later end.
    pub(crate) revoked: Vec<(NodeId, Time)>,
}

impl DomainTrust {
    /// Accepts an issuer list if it is signed by the domain that it names.
    pub(crate) fn new(list: &Signed<IssuerList>) -> Option<Self> {
        let issuers = list.kept()?;
        list.open(&NodeId(issuers.domain.key.0)).ok()?;
        Some(Self { list: list.clone(), issuers, descriptor: None, revoked: BTreeMap::new() })
    }

    pub(crate) fn domain(&self) -> &Domain {
        &self.issuers.domain
    }

    pub(crate) const fn list(&self) -> &Signed<IssuerList> {
        &self.list
    }

    pub(crate) fn issuers(&self) -> &IssuerList {
        &self.issuers
    }

    pub(crate) fn descriptor(&self) -> Option<&Signed<Descriptor>> {
        self.descriptor.as_ref().map(|(signed, _)| signed)
    }

    /// Returns the content of the newest description.
    pub(crate) fn described(&self) -> Option<&Descriptor> {
        self.descriptor.as_ref().map(|(_, descriptor)| descriptor.as_ref())
    }

    /// Returns whether the newest description lists a node as a supernode.
    pub(crate) fn lists_supernode(&self, node: &NodeId) -> bool {
        self.described().is_some_and(|descriptor| descriptor.supernodes.iter().any(|party| party.node == *node))
    }

    pub(crate) fn is_issuer(&self, node: &NodeId) -> bool {
        self.issuers.issuers.contains(node)
    }

    pub(crate) fn is_revoked(&self, node: &NodeId) -> bool {
        self.revoked.contains_key(node)
    }

    pub(crate) const fn revoked(&self) -> &BTreeMap<NodeId, Time> {
        &self.revoked
    }

    /// Adds or extends a removal without verifying it. Returns whether anything has changed, which is not the case if
    /// the removal is known, or if too many are remembered already.
    pub(crate) fn revoke(&mut self, node: NodeId, until: Time) -> bool {
        let is_change = match self.revoked.get(&node) {
            Some(known_until) => *known_until < until,
            None => self.revoked.len() < REMEMBERED,
        };
        if is_change {
            self.revoked.insert(node, until);
        }
        is_change
    }

    /// Returns the version of the domain's signed messages: the number of its issuer list, then the sequence number of
    /// its description.
    pub(crate) fn rank(&self) -> (u64, u64) {
        (self.issuers.number, self.described().map_or(0, |descriptor| descriptor.sequence))
    }

    /// Returns whether the domain's description has exactly these supernodes and addresses.
    pub(crate) fn describes(&self, supernodes: &[Party]) -> bool {
        self.described().is_some_and(|descriptor| descriptor.supernodes == supernodes)
    }

    /// Forgets all removals that have ended.
    pub(crate) fn purge(&mut self, now: Time) {
        self.revoked.retain(|_, until| *until > now);
    }

    /// Forgets a removal that has ended.
    pub(crate) fn forget(&mut self, node: &NodeId) {
        self.revoked.remove(node);
    }

    /// Adopts an issuer list if it is valid, and newer than the known one. Returns whether it was adopted.
    pub(crate) fn learn_list(&mut self, list: &Signed<IssuerList>, now: Time) -> bool {
        if *list == self.list {
            return false;
        }
        let Ok(issuers) = list.open(&NodeId(self.domain().key.0)) else { return false };
        if issuers.domain.key != self.domain().key || issuers.expires <= now {
            return false;
        }
        let rank = (issuers.number, Reverse(list.digest()));
        let known_rank = (self.issuers.number, Reverse(self.list.digest()));
        if rank <= known_rank {
            return false;
        }

        let Some(issuers) = list.kept() else { return false };
        self.issuers = issuers;
        self.list = list.clone();
        true
    }

    /// Applies a description if an issuer on the list has signed it, no matter which node has sent it.
    pub(crate) fn learn_descriptor(&mut self, signed: &Signed<Descriptor>, now: Time) -> DescriptorChanges {
        let mut changes = DescriptorChanges::default();
        if self.descriptor() == Some(signed) {
            return changes;
        }
        let Some(issuer) = signed.claimed().map(|claimed| claimed.issuer) else { return changes };
        if !self.is_issuer(&issuer) {
            return changes;
        }
        let Ok(descriptor) = signed.open(&issuer) else { return changes };
        // A description under a later issuer list can't be verified: that list may not include its issuer.
        let needs_later_list = descriptor.list > self.issuers.number;
        if descriptor.domain != self.domain().key || needs_later_list || descriptor.issuer != issuer {
            return changes;
        }

        // The removals count even if the description isn't the newest.
        for Revocation { node, until } in &descriptor.revoked {
            if *until <= now || Bug::IgnoreRemovals.is_active() {
                continue;
            }
            if self.revoke(*node, *until) {
                changes.revoked.push((*node, *until));
            }
        }

        let is_newest = self.descriptor.as_ref().is_none_or(|(known_signed, known)| {
            descriptor_rank(descriptor, signed.digest()) > descriptor_rank(known, known_signed.digest())
        });
        if is_newest && let Some(descriptor) = signed.kept() {
            self.descriptor = Some((signed.clone(), descriptor));
            changes.adopted = true;
        }
        changes
    }

    /// Verifies the certificate that a node presents, under the newest issuer list.
    pub(crate) fn verify(
        &self,
        certificate: &Signed<Certificate>,
        bearer: &NodeId,
        now: Time,
    ) -> Result<Member, CredentialsError> {
        let credentials = Credentials { list: self.list.clone(), certificate: certificate.clone() };
        credentials.verify(&self.domain().key, bearer, now)
    }

    /// Returns whether an issuer should sign a new description: there is none, it belongs to an older issuer list, or a
    /// removal is missing from it.
    pub(crate) fn is_outdated(&self, now: Time) -> bool {
        let Some(descriptor) = self.described() else { return true };
        if descriptor.list < self.issuers.number {
            return true;
        }

        let lacks_removal =
            self.revoked.iter().any(|(node, until)| *until > now && !lists_removal(descriptor, node, *until));
        // If the description is full, a new one couldn't hold all removals either.
        lacks_removal && descriptor.revoked.len() < MAX_REVOKED
    }

    /// Signs a new description with the next sequence number and every removal that has not ended.
    ///
    /// `None` if the sequence numbers are used up.
    pub(crate) fn describe(
        &self,
        issuer: &Signer,
        mut supernodes: Vec<Party>,
        now: Time,
        lifetime: Span,
    ) -> Option<Signed<Descriptor>> {
        // Sequence numbers start again with each issuer list.
        let sequence = match &self.descriptor {
            Some((_, known)) if known.list == self.issuers.number => known.sequence.checked_add(1)?,
            Some(_) | None => 1,
        };

        let mut revoked: Vec<Revocation> = self
            .revoked
            .iter()
            .filter(|(_, until)| **until > now)
            .map(|(node, until)| Revocation { node: *node, until: *until })
            .collect();
        // If there are too many, the removals that end last are kept.
        revoked.sort_by_key(|revocation| (Reverse(revocation.until), revocation.node));
        revoked.truncate(MAX_REVOKED);
        revoked.sort();

        supernodes.truncate(MAX_SUPERNODES);
        let descriptor = Descriptor {
            domain: self.domain().key,
            list: self.issuers.number,
            sequence,
            issuer: issuer.id(),
            supernodes,
            revoked,
            expires: (now + lifetime).min(self.issuers.expires),
        };
        Some(Signed::new(descriptor, issuer))
    }
}

/// Returns the key that orders a domain's descriptions: the one with the greatest key is the newest.
const fn descriptor_rank(descriptor: &Descriptor, digest: Digest) -> (u64, u64, Reverse<Digest>) {
    (descriptor.list, descriptor.sequence, Reverse(digest))
}

/// Returns whether a description lists a node as removed until at least the given time.
fn lists_removal(descriptor: &Descriptor, node: &NodeId, until: Time) -> bool {
    descriptor.revoked.iter().any(|revocation| revocation.node == *node && revocation.until >= until)
}
