//! Visitors at a catalogue: nodes of any domain that have valid credentials and a valid description of their domain.
//!
//! They are known only while they are connected, up to a limit. Above it, the visitor whose HELLO is oldest is
//! forgotten, until its next HELLO.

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
    /// Sequence number of its HELLO.
    sequence: u64,
}

/// The newest description of a domain that any of its visitors has sent.
#[derive(Debug, Default)]
struct DomainRemovals {
    rank: (u64, u64),
    revoked: BTreeSet<NodeId>,
    visitors: usize,
}

/// The connected visitors.
#[derive(Debug, Default)]
pub(crate) struct Visitors {
    by_node: BTreeMap<NodeId, Visitor>,
    by_turn: BTreeMap<u64, NodeId>,
    removals: BTreeMap<DomainKey, DomainRemovals>,
    turns: u64,
}

impl Visitors {
    pub(crate) fn get(&self, node: &NodeId) -> Option<&Visitor> {
        self.by_node.get(node)
    }

    /// Adds or updates a visitor by its HELLO; removes it if its credentials are no longer sufficient.
    pub(crate) fn update(
        &mut self,
        now: Time,
        node: NodeId,
        credentials: &Credentials,
        descriptor: Option<&Signed<Descriptor>>,
        most: usize,
    ) {
        self.forget(&node);
        let Some((trust, role, until)) = proven(now, &node, credentials, descriptor) else { return };
        let (domain, rank) = (trust.domain().key, trust.rank());
        let word = self.removals.entry(domain).or_default();
        if rank >= word.rank {
            word.rank = rank;
            word.revoked = trust.revoked().keys().copied().collect();
        }
        word.visitors += 1;
        self.turns += 1;
        self.by_turn.insert(self.turns, node);
        self.by_node.insert(node, Visitor { domain, role, until, sequence: self.turns });
        // The newest description also applies to earlier visitors, and to visitors that send an older one.
        let removed: Vec<NodeId> =
            self.removals.get(&domain).into_iter().flat_map(|word| &word.revoked).copied().collect();
        for gone in removed {
            if self.by_node.get(&gone).is_some_and(|visitor| visitor.domain == domain) {
                self.forget(&gone);
            }
        }
        while self.by_node.len() > most
            && let Some(oldest) = self.by_turn.values().next().copied()
        {
            self.forget(&oldest);
        }
    }

    pub(crate) fn forget(&mut self, node: &NodeId) {
        let Some(visitor) = self.by_node.remove(node) else { return };
        self.by_turn.remove(&visitor.sequence);
        if let Some(word) = self.removals.get_mut(&visitor.domain) {
            word.visitors = word.visitors.saturating_sub(1);
            if word.visitors == 0 {
                self.removals.remove(&visitor.domain);
            }
        }
    }
}

/// Verifies the HELLO of an unknown node; `None` if it is not sufficient for a visitor.
fn proven(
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
