//! Peer exchange: a HELLO between members names other members and contains their certificates, so that two members
//! without each other's addresses can meet through a third.
//!
//! A certificate proves membership, whoever sends it. An address is only a hint, until the node itself reports its
//! addresses. A hint that contradicts the known addresses is tried too: a disconnected member may have moved, and a
//! connected one may have a duplicate that is connected to other members.

use kernel::{NodeId, Time};
use rear_proto::{
    limits::MAX_KNOWN_MEMBERS,
    message::{Hello, KnownMember},
};

use super::{Member, OwnDomain};
use crate::{
    env::Env,
    peers::{Peers, limit_addresses},
};

impl OwnDomain {
    /// Adds a sample of the known members to a HELLO for the node `to`: connected ones first, in varying order.
    ///
    /// Only members receive this list, and only once per connection: nodes that connect later hear about `to`, and dial
    /// it. A node without known addresses can't be dialled, so it receives the list each time and dials the others
    /// itself.
    pub(crate) fn add_known_members(
        &self,
        env: &mut Env,
        peers: &mut Peers,
        now: Time,
        to: &NodeId,
        hello: &mut Hello,
    ) {
        if !self.is_live(now, to) {
            return;
        }
        let can_be_dialled = self.members.get(to).is_some_and(|member| !member.addresses.is_empty());
        if can_be_dialled {
            let was_sent = peers.set_sent_members(to, true);
            if was_sent {
                return;
            }
        }

        // Start at a random member, so that it isn't always the same ones that are left out. The stable sort keeps
        // that order.
        let mut others: Vec<NodeId> = self.reachable_members(now, to).map(|(node, _)| *node).collect();
        let start = usize::try_from(env.rng.below(others.len() as u64)).unwrap_or(0);
        others.rotate_left(start);
        others.sort_by_key(|node| !peers.is_connected(node));
        self.add_members(hello, &others);
    }

    /// Returns the valid members with known addresses, except for one.
    pub(super) fn reachable_members<'a>(
        &'a self,
        now: Time,
        except: &'a NodeId,
    ) -> impl Iterator<Item = (&'a NodeId, &'a Member)> {
        self.members
            .iter()
            .filter(move |(_, member)| !member.addresses.is_empty() && member.expires > now)
            .filter(move |(node, _)| *node != except && !self.is_revoked(node) && !self.is_temporary(node))
    }

    /// Adds the first [`MAX_KNOWN_MEMBERS`] of these members to a HELLO, unless it names others already.
    pub(crate) fn add_members(&self, hello: &mut Hello, members: &[NodeId]) {
        if !hello.known_members.is_empty() {
            return;
        }
        for member in members.iter().filter_map(|node| self.members.get(node)).take(MAX_KNOWN_MEMBERS) {
            hello.known_members.push(KnownMember {
                certificate: member.certificate().clone(),
                addresses: limit_addresses(member.addresses.to_vec()),
                name: self.names.get(member.node()).cloned(),
            });
        }
    }
}
