//! Peer exchange: a HELLO between members names other members and contains their certificates, so that two members
//! without each other's addresses can meet through a third.
//!
//! The members are in the extension [`KNOWN_MEMBERS`]. A certificate proves membership, whoever sends it. An address is
//! only a hint, until the node itself reports its addresses. A hint that contradicts the known addresses is tried too:
//! a disconnected member may have moved, and a connected one may have a duplicate that is connected to other members.

use kernel::{NodeId, Time};
use rear_proto::{
    Signed,
    extensions::{Extended as _, hello::KNOWN_MEMBERS},
    limits::{MAX_ADDRESSES, MAX_EXTENSION},
    membership::Certificate,
    message::Hello,
    wire::codec,
};

use super::{Member, OwnDomain};
use crate::{env::Env, peers::Peers};

/// Maximum number of members to read from one extension; more do not fit.
pub(crate) const MAX_MEMBERS: usize = 32;

/// A member's certificate and addresses.
type KnownMember = (Signed<Certificate>, Vec<String>);

impl OwnDomain {
    /// Adds as many known members as fit to a HELLO for the node `to`: connected ones first, in varying order.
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

        // Start at a random member, so that it isn't always the same ones that don't fit. The stable sort keeps that
        // order.
        let mut others: Vec<NodeId> = self.reachable_members(now, to).map(|(node, _)| *node).collect();
        let start = usize::try_from(env.rng.below(others.len() as u64)).unwrap_or(0);
        others.rotate_left(start);
        others.sort_by_key(|node| !peers.is_connected(node));
        others.truncate(MAX_MEMBERS);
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

    /// Adds as many of these members as fit to a HELLO, unless it names others already.
    pub(crate) fn add_members(&self, hello: &mut Hello, members: &[NodeId]) {
        if hello.has(KNOWN_MEMBERS) {
            return;
        }

        let mut known: Vec<KnownMember> = Vec::new();
        let mut nodes = Vec::new();
        // The length prefix of the list takes up to three bytes.
        let mut bytes = 3;
        for member in members.iter().filter_map(|node| self.members.get(node)) {
            let addresses = member.addresses.iter().take(MAX_ADDRESSES).cloned().collect();
            let entry = (member.certificate().clone(), addresses);
            bytes += codec::size(&entry);
            if bytes > MAX_EXTENSION || known.len() == MAX_MEMBERS {
                break;
            }
            known.push(entry);
            nodes.push(*member.node());
        }

        if !known.is_empty() {
            hello.set(KNOWN_MEMBERS, &known);
            self.add_known_names(&nodes, hello);
        }
    }
}
