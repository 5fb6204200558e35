//! The member table: nodes that have proven their membership.
//!
//! A node may know thousands of members, and in a simulation thousands of nodes know each other, so entries must be
//! small. The certificate and the addresses are shared handles, and the node's id and role are read from the
//! certificate.

use std::sync::Arc;

use kernel::{NodeId, Time};
use rear_proto::{
    Signed,
    membership::{Certificate, Role},
};

use crate::peers::Addresses;

/// A full table grows by its length divided by this: doubling it would waste memory.
const GROWTH: usize = 8;

/// A node with a valid certificate.
#[derive(Debug, Clone)]
pub(crate) struct Member {
    certificate: Signed<Certificate>,
    /// The content of the certificate.
    content: Arc<Certificate>,
    /// When the proof of membership ends: when the certificate or the issuer list expires, whichever is first.
    pub(crate) expires: Time,
    pub(crate) addresses: Addresses,
    /// When the member's last message arrived; zero until the first one.
    last_heard: Time,
}

kernel::rebase!(Member: last_heard);

impl Member {
    /// Creates an entry from a certificate whose signature is already verified; `None` if it can't be read.
    pub(crate) fn new(certificate: &Signed<Certificate>, expires: Time, addresses: Addresses) -> Option<Self> {
        let content = certificate.kept()?;
        Some(Self { certificate: certificate.clone(), content, expires, addresses, last_heard: Time::default() })
    }

    pub(crate) fn node(&self) -> &NodeId {
        &self.content.node
    }

    pub(crate) fn role(&self) -> Role {
        self.content.role
    }

    pub(crate) const fn certificate(&self) -> &Signed<Certificate> {
        &self.certificate
    }

    pub(crate) fn last_heard(&self) -> Option<Time> {
        if self.last_heard > Time::default() { Some(self.last_heard) } else { None }
    }

    pub(crate) const fn record_contact(&mut self, now: Time) {
        self.last_heard = now;
    }

    /// Replaces the certificate with a later one of the same node.
    pub(crate) fn renew(&mut self, later: Self) {
        *self = Self { addresses: Arc::clone(&self.addresses), last_heard: self.last_heard, ..later };
    }
}

/// The known members, sorted by id.
#[derive(Debug, Default)]
pub(crate) struct MemberTable {
    members: Vec<Member>,
}

kernel::rebase!(MemberTable: members);

impl MemberTable {
    /// Returns the index of a node's entry, or as the error, the index at which to insert it.
    fn search(&self, node: &NodeId) -> Result<usize, usize> {
        self.members.binary_search_by_key(&node, Member::node)
    }

    pub(crate) fn get(&self, node: &NodeId) -> Option<&Member> {
        let index = self.search(node).ok()?;
        self.members.get(index)
    }

    pub(crate) fn get_mut(&mut self, node: &NodeId) -> Option<&mut Member> {
        let index = self.search(node).ok()?;
        self.members.get_mut(index)
    }

    pub(crate) fn contains(&self, node: &NodeId) -> bool {
        self.search(node).is_ok()
    }

    /// Adds a member, or replaces its entry.
    pub(crate) fn put(&mut self, member: Member) {
        match self.search(member.node()) {
            Ok(index) => self.members[index] = member,
            Err(index) => {
                if self.members.len() == self.members.capacity() {
                    self.members.reserve_exact(self.members.len() / GROWTH + 1);
                }
                self.members.insert(index, member);
            }
        }
    }

    pub(crate) fn remove(&mut self, node: &NodeId) {
        if let Ok(index) = self.search(node) {
            self.members.remove(index);
        }
    }

    pub(crate) fn count(&self) -> usize {
        self.members.len()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&NodeId, &Member)> {
        self.members.iter().map(|member| (member.node(), member))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use kernel::DomainKey;
    use rear_proto::Signer;

    use super::*;

    fn member(number: u8) -> Member {
        let certificate = Certificate {
            domain: DomainKey([0; 32]),
            node: NodeId([number; 32]),
            role: Role::Node,
            issuer: NodeId([0; 32]),
            issued: Time(1),
            expires: Time(2),
            temporary: None,
        };
        let certificate = Signed::new(certificate, &Signer::from_secret(&[1; 32]));
        Member::new(&certificate, Time(u64::from(number)), Addresses::default()).unwrap()
    }

    #[test]
    fn members_are_sorted_by_id() {
        let mut table = MemberTable::default();
        for number in [5, 1, 9, 1, 3, 7] {
            table.put(member(number));
        }
        assert_eq!(table.iter().map(|(node, _)| node.0[0]).collect::<Vec<_>>(), [1, 3, 5, 7, 9]);
        assert_eq!(table.get(&NodeId([7; 32])).unwrap().expires, Time(7));
        table.remove(&NodeId([7; 32]));
        table.remove(&NodeId([8; 32]));
        assert!(!table.contains(&NodeId([7; 32])));
        assert!(table.count() == 4);
    }

    #[test]
    fn renewal_keeps_addresses_and_last_heard() {
        let mut known = member(1);
        known.addresses = Arc::new(vec!["here".to_owned()]);
        known.record_contact(Time(9));
        known.renew(Member { expires: Time(8), ..member(1) });
        assert_eq!((known.expires, known.last_heard(), known.addresses.len()), (Time(8), Some(Time(9)), 1));
        assert_eq!(member(1).last_heard(), None);
    }

    #[test]
    fn member_entry_is_small() {
        assert!(size_of::<Member>() <= 40);
    }
}
