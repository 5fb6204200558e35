//! Visitors at a catalogue: nodes of any domain that have valid credentials and a valid description of their domain.
//!
//! Visitors are known only while they are connected, and their number is limited. Above the limit, the visitor whose
//! HELLO is oldest is forgotten until its next HELLO.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{DomainKey, NodeId, Time};
use rear_proto::{
    Signed,
    membership::{Credentials, Descriptor, Role},
};

use crate::domain_trust::DomainTrust;

/// A node of another domain.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Visitor {
    pub(crate) domain: DomainKey,
    pub(crate) role: Role,
    /// When its certificate or its domain's description expires, whichever is first.
    pub(crate) until: Time,
    /// The position of its last HELLO among those of all visitors.
    sequence: u64,
}

/// The removed nodes of a domain, according to the newest description that any of its visitors has sent.
#[derive(Debug, Default)]
struct DomainRemovals {
    /// The version of that description, as [`DomainTrust::rank`] returns it.
    rank: (u64, u64),
    revoked: BTreeSet<NodeId>,
    /// The number of the domain's visitors. This entry is dropped with the last of them.
    visitors: usize,
}

/// The connected visitors.
#[derive(Debug, Default)]
pub(crate) struct Visitors {
    by_node: BTreeMap<NodeId, Visitor>,
    /// The visitors in the order of their last HELLOs.
    by_sequence: BTreeMap<u64, NodeId>,
    removals: BTreeMap<DomainKey, DomainRemovals>,
    last_sequence: u64,
}

impl Visitors {
    pub(crate) fn get(&self, node: &NodeId) -> Option<&Visitor> {
        self.by_node.get(node)
    }

    /// Adds or updates a visitor after its HELLO, or forgets it if its credentials are no longer sufficient.
    pub(crate) fn update(
        &mut self,
        now: Time,
        node: NodeId,
        credentials: &Credentials,
        descriptor: Option<&Signed<Descriptor>>,
        max_visitors: usize,
    ) {
        self.forget(&node);
        let Some((trust, role, until)) = verify_visitor(now, &node, credentials, descriptor) else { return };

        let domain = trust.domain().key;
        let rank = trust.rank();
        let removals = self.removals.entry(domain).or_default();
        if rank >= removals.rank {
            removals.rank = rank;
            removals.revoked = trust.revoked().keys().copied().collect();
        }
        removals.visitors += 1;

        self.last_sequence += 1;
        self.by_sequence.insert(self.last_sequence, node);
        self.by_node.insert(node, Visitor { domain, role, until, sequence: self.last_sequence });

        // The newest description also applies to earlier visitors, and to visitors that send an older one.
        let removed_nodes: Vec<NodeId> = removals.revoked.iter().copied().collect();
        for removed in removed_nodes {
            // A domain can only remove its own nodes.
            if self.by_node.get(&removed).is_some_and(|visitor| visitor.domain == domain) {
                self.forget(&removed);
            }
        }

        while self.by_node.len() > max_visitors
            && let Some(oldest) = self.by_sequence.values().next().copied()
        {
            self.forget(&oldest);
        }
    }

    pub(crate) fn forget(&mut self, node: &NodeId) {
        let Some(visitor) = self.by_node.remove(node) else { return };
        self.by_sequence.remove(&visitor.sequence);
        if let Some(removals) = self.removals.get_mut(&visitor.domain) {
            removals.visitors = removals.visitors.saturating_sub(1);
            if removals.visitors == 0 {
                self.removals.remove(&visitor.domain);
            }
        }
    }
}

/// Verifies what an unknown node presents in its HELLO. Returns what is known of its domain, its role, and when this
/// proof expires, or `None` if the node doesn't qualify as a visitor.
fn verify_visitor(
    now: Time,
    node: &NodeId,
    credentials: &Credentials,
    descriptor: Option<&Signed<Descriptor>>,
) -> Option<(DomainTrust, Role, Time)> {
    let mut trust = DomainTrust::new(&credentials.list)?;
    let member = trust.verify(&credentials.certificate, node, now).ok()?;
    trust.learn_descriptor(descriptor?, now);
    let expires = trust.described()?.expires;
    if expires <= now || trust.is_revoked(node) {
        return None;
    }
    Some((trust, member.role, member.expires.min(expires)))
}
