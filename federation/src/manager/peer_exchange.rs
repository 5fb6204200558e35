//! Connects to the members that a peer names in its HELLO.

use kernel::NodeId;
use rear_proto::{
    Request,
    extensions::{Extended as _, hello::KNOWN_MEMBERS},
    flavour::Party,
    message::Hello,
};

use super::Manager;
use crate::{env::PendingRequest, membership::MAX_MEMBERS, messages::Context, peers::limit_addresses};

/// Maximum number of members to look for at other addresses because of one HELLO. Usually its sender has not heard yet
/// that they have moved.
const MAX_DUPLICATE_CHECKS: usize = 4;

/// How many peers to tell that a member has moved.
const MAX_MOVE_NOTICES: usize = 8;

impl Manager {
    /// Looks for a member at reported addresses that differ from the known ones. Returns whether the member is
    /// connected here, too.
    fn try_addresses(&mut self, cx: &mut Context<'_>, node: NodeId, mut hints: Vec<String>) -> bool {
        let Some(member) = self.own_domain.members().get(&node) else { return false };
        hints.retain(|address| !member.addresses.contains(address));
        if hints.is_empty() || member.addresses.is_empty() {
            return false;
        }
        if self.peers.is_connected(&node) {
            self.peers.check_duplicate(cx, node, hints);
            return true;
        }
        hints.extend(member.addresses.iter().cloned());
        self.keep_connected(cx, Party { node, addresses: hints });
        false
    }

    /// Sends a moved member's new addresses to a few peers: not all of them may have heard from it, and a peer that
    /// can't be dialled itself keeps waiting for it at the old addresses.
    pub(super) fn announce_move(&mut self, cx: &mut Context<'_>, moved: NodeId) {
        let now = cx.now;
        let mut others: Vec<_> =
            self.peers.announced().filter(|node| *node != moved && self.own_domain.is_live(now, node)).collect();
        let turn = usize::try_from(self.env.rng.below(others.len() as u64)).unwrap_or(0);
        others.rotate_left(turn);
        for node in others.into_iter().take(MAX_MOVE_NOTICES) {
            let mut hello = self.hello(now, &node);
            self.own_domain.add_members(&mut hello, &[moved]);
            let to = self.peers.party(node);
            self.env.send_request(cx, PendingRequest::Hello, to, Request::Hello(hello));
        }
    }

    /// Accepts the members that a peer knows, and connects to new ones. Returns the members that are connected here and
    /// that the peer reports at other addresses.
    pub(super) fn apply_known_members(&mut self, cx: &mut Context<'_>, from: &NodeId, hello: &Hello) -> Vec<NodeId> {
        let mut elsewhere = Vec::new();
        if !self.own_domain.is_live(cx.now, from) {
            return elsewhere;
        }
        let Some(known_members) = hello.get(KNOWN_MEMBERS) else { return elsewhere };
        let claimed = known_members.iter().map(|(certificate, _)| certificate.claimed().map(|claimed| claimed.node));
        let nodes: Option<Vec<NodeId>> = claimed.collect();
        for (certificate, addresses) in known_members.into_iter().take(MAX_MEMBERS) {
            let Some(claimed) = certificate.claimed() else { continue };
            let node = claimed.node;
            // A certificate that is no newer than the known one need not be verified.
            let has_addresses = match self.own_domain.members().get(&node) {
                Some(known) if !known.addresses.is_empty() && known.expires >= claimed.expires => {
                    let may_look = node != *from && elsewhere.len() < MAX_DUPLICATE_CHECKS;
                    if may_look && self.try_addresses(cx, node, limit_addresses(addresses)) {
                        elsewhere.push(node);
                    }
                    continue;
                }
                Some(known) => !known.addresses.is_empty(),
                None => false,
            };
            // A connected member has told its addresses itself, also if it has none.
            let has_told = self.peers.is_announced(&node);
            let hints = if has_addresses || has_told { Vec::new() } else { limit_addresses(addresses) };
            if self.admit(cx, node, &certificate, hints)
                && let Some(member) = self.own_domain.members().get(&node)
            {
                let addresses = member.addresses.to_vec();
                self.keep_connected(cx, Party { node, addresses });
            }
        }
        self.own_domain.learn_known_names(cx, &self.peers, &nodes.unwrap_or_default(), hello);
        elsewhere
    }
}
