//! Connects to the members that a peer names in its HELLO.
//!
//! A named member's certificate is proof, whoever sends it, but its addresses are only *hints*. If the hints differ
//! from the known addresses, the member may have moved, or there may be a *duplicate*: a second node with the same key.

use kernel::NodeId;
use rear_proto::{
    Request,
    flavour::Party,
    message::{Hello, KnownMember},
};

use super::Manager;
use crate::{env::PendingRequest, messages::Context};

/// The most members that one HELLO makes this node look for at other addresses. Usually there is no duplicate, and the
/// sender just hasn't heard yet that the members have moved.
const MAX_DUPLICATE_CHECKS: usize = 4;

/// How many peers to tell that a member has moved.
const MAX_MOVE_NOTICES: usize = 8;

impl Manager {
    /// Looks for a member at those of the hinted addresses that differ from its known addresses.
    ///
    /// Returns `true` if there are such addresses although the member is connected to this node, which suggests a
    /// duplicate.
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

        // The member may have moved, but the hints may also be outdated, so dial the known addresses as well.
        hints.extend(member.addresses.iter().cloned());
        self.keep_connected(cx, Party { node, addresses: hints });
        false
    }

    /// Sends a moved member's new addresses to a few peers, chosen at random.
    ///
    /// Not all peers may have heard from the member. A peer that can't be dialled itself would keep looking for the
    /// member at the old addresses.
    pub(super) fn announce_move(&mut self, cx: &mut Context<'_>, moved: NodeId) {
        let now = cx.now;
        let mut others: Vec<_> =
            self.peers.announced().filter(|node| *node != moved && self.own_domain.is_live(now, node)).collect();
        let first = usize::try_from(self.env.rng.below(others.len() as u64)).unwrap_or(0);
        others.rotate_left(first);

        for node in others.into_iter().take(MAX_MOVE_NOTICES) {
            let mut hello = self.hello(now, &node);
            self.own_domain.add_members(&mut hello, &[moved]);
            let to = self.peers.party(node);
            self.env.send_request(cx, PendingRequest::Hello, to, Request::Hello(hello));
        }
    }

    /// Accepts the members that a peer names in its HELLO, and connects to the new ones.
    ///
    /// Returns the members that are connected to this node, but that the peer reports at other addresses.
    pub(super) fn apply_known_members(&mut self, cx: &mut Context<'_>, from: &NodeId, hello: &Hello) -> Vec<NodeId> {
        if !self.own_domain.is_live(cx.now, from) {
            return Vec::new();
        }

        let mut reported_elsewhere = Vec::new();
        for KnownMember { certificate, addresses, .. } in &hello.known_members {
            let Some(claimed) = certificate.claimed() else { continue };
            let node = claimed.node;
            let known = self.own_domain.members().get(&node);
            let has_addresses = known.is_some_and(|known| !known.addresses.is_empty());

            // A certificate that is no newer than the known one need not be verified. Only the addresses can be news
            // then.
            if has_addresses && known.is_some_and(|known| known.expires >= claimed.expires) {
                let may_look = node != *from && reported_elsewhere.len() < MAX_DUPLICATE_CHECKS;
                if may_look && self.try_addresses(cx, node, addresses.clone()) {
                    reported_elsewhere.push(node);
                }
                continue;
            }

            // A connected member has reported its addresses itself, even if it has none, so it needs no hints.
            let has_reported = self.peers.is_announced(&node);
            let hints = if has_addresses || has_reported { Vec::new() } else { addresses.clone() };
            let is_member = self.admit(cx, node, certificate, hints);
            if is_member && let Some(member) = self.own_domain.members().get(&node) {
                let addresses = member.addresses.to_vec();
                self.keep_connected(cx, Party { node, addresses });
            }
        }

        // Connected members have reported their names themselves.
        for member in &hello.known_members {
            if let Some(name) = &member.name
                && let Some(node) = member.certificate.claimed().map(|claimed| claimed.node)
                && self.own_domain.members().contains(&node)
                && !self.peers.is_connected(&node)
            {
                self.own_domain.learn_name(cx, node, name);
            }
        }
        reported_elsewhere
    }
}
