//! Peer exchange: a HELLO between members names other members and contains their certificates, so that two members
//! without each other's addresses can meet through a third.
//!
//! The members are in an extension of HELLO. A certificate is proof, from any sender. An address is a hint, until the
//! node itself reports its addresses. A hint that contradicts the known addresses is tried too: a disconnected member
//! may have moved, and a connected one may have a duplicate that is connected to other members.

use kernel::{NodeId, Time};
use rear_proto::{
    Request, Signed,
    extensions::{Extended as _, hello::KNOWN_MEMBERS},
    flavour::Party,
    limits::{MAX_ADDRESSES, MAX_EXTENSION},
    membership::Certificate,
    message::Hello,
    signed::alike,
    wire::codec,
};

use super::{Manager, peer::limit_addresses, requests::PendingRequest};
use crate::{
    member_table::Member,
    messages::{Context, Effect},
};

/// Maximum number of members to read from one extension; more do not fit.
const MAX_MEMBERS: usize = 32;
/// Maximum number of members to look for at other addresses because of one HELLO. Usually its sender has not heard yet
/// that they have moved.
const MAX_DUPLICATE_CHECKS: usize = 4;
/// How many peers to tell that a member has moved.
const MAX_MOVE_NOTICES: usize = 8;

/// A member's certificate and addresses.
type KnownMember = (Signed<Certificate>, Vec<String>);

impl Manager {
    /// Adds the extension with as many known members as fit: connected ones first, in varying order.
    ///
    /// Only members receive it, once per connection: nodes that connect later hear about this peer, and dial it. A peer
    /// without known addresses can't be dialled, so it receives the extension each time and dials the others itself.
    pub(super) fn add_known_members(&mut self, now: Time, to: &NodeId, hello: &mut Hello) {
        if !self.is_live(now, to) {
            return;
        }
        let can_be_found = self.members.get(to).is_some_and(|member| !member.addresses.is_empty());
        if can_be_found
            && let Some(peer) = self.peers.get_mut(to)
            && std::mem::replace(&mut peer.sent_members, true)
        {
            return;
        }
        let mut others: Vec<NodeId> = self.reachable_members(now, to).map(|(node, _)| *node).collect();
        let turn = usize::try_from(self.rng.below(others.len() as u64)).unwrap_or(0);
        others.rotate_left(turn);
        let peers = &self.peers;
        let those = |are_connected| others.iter().filter(move |node| peers.contains_key(node) == are_connected);
        self.add_members(hello, &those(true).chain(those(false)).take(MAX_MEMBERS).copied().collect::<Vec<_>>());
    }

    /// Returns the valid members with known addresses, except for one.
    pub(super) fn reachable_members<'a>(
        &'a self,
        now: Time,
        except: &'a NodeId,
    ) -> impl Iterator<Item = (&'a NodeId, &'a Member)> {
        let all = self.members.iter().filter(move |(_, member)| !member.addresses.is_empty() && member.expires > now);
        all.filter(move |(node, _)| *node != except && !self.is_revoked(node))
    }

    /// Adds as many of these members as fit to a HELLO, unless it names others already.
    pub(super) fn add_members(&self, hello: &mut Hello, members: &[NodeId]) {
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

    /// Looks for a member at reported addresses that differ from the known ones. Returns whether the member is
    /// connected here, too.
    fn try_addresses(&mut self, cx: &mut Context<'_>, node: NodeId, mut hints: Vec<String>) -> bool {
        let Some(member) = self.members.get(&node) else { return false };
        hints.retain(|address| !member.addresses.contains(address));
        let is_contradicted = !hints.is_empty() && !member.addresses.is_empty();
        match self.peers.get_mut(&node) {
            _ if !is_contradicted => false,
            Some(peer) => {
                let hints = alike::list(hints);
                if peer.checked_addresses.as_ref() != Some(&hints) {
                    cx.emit(Effect::CheckDuplicate(Party { node, addresses: hints.to_vec() }));
                    peer.checked_addresses = Some(hints);
                }
                true
            }
            None => {
                hints.extend(member.addresses.iter().cloned());
                self.keep_connected(cx, Party { node, addresses: hints });
                false
            }
        }
    }

    /// Sends a moved member's new addresses to a few peers: not all of them may have heard from it, and a peer that
    /// can't be dialled itself keeps waiting for it at the old addresses.
    pub(super) fn announce_move(&mut self, cx: &mut Context<'_>, moved: NodeId) {
        let now = cx.now;
        let mut others: Vec<_> =
            self.announced_peers().filter(|node| *node != moved && self.is_live(now, node)).collect();
        let turn = usize::try_from(self.rng.below(others.len() as u64)).unwrap_or(0);
        others.rotate_left(turn);
        for node in others.into_iter().take(MAX_MOVE_NOTICES) {
            let mut hello = self.hello(now, &node);
            self.add_members(&mut hello, &[moved]);
            let to = self.peer_party(node);
            self.send_request(cx, PendingRequest::Hello, to, Request::Hello(hello));
        }
    }

    /// Accepts the members that a peer knows, and connects to new ones. Returns the members that are connected here and
    /// that the peer reports at other addresses.
    pub(super) fn apply_known_members(&mut self, cx: &mut Context<'_>, from: &NodeId, hello: &Hello) -> Vec<NodeId> {
        let mut elsewhere = Vec::new();
        if !self.is_live(cx.now, from) {
            return elsewhere;
        }
        let Some(known_members) = hello.get(KNOWN_MEMBERS) else { return elsewhere };
        let claimed = known_members.iter().map(|(certificate, _)| certificate.claimed().map(|it| it.node));
        let nodes: Option<Vec<NodeId>> = claimed.collect();
        for (certificate, addresses) in known_members.into_iter().take(MAX_MEMBERS) {
            let Some(claimed) = certificate.claimed() else { continue };
            let node = claimed.node;
            // A certificate that is no newer than the known one need not be verified.
            let has_addresses = match self.members.get(&node) {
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
            let has_told = self.is_announced(&node);
            let hints = if has_addresses || has_told { Vec::new() } else { limit_addresses(addresses) };
            if self.admit(cx, node, &certificate, hints)
                && let Some(member) = self.members.get(&node)
            {
                let addresses = member.addresses.to_vec();
                self.keep_connected(cx, Party { node, addresses });
            }
        }
        self.learn_known_names(cx, &nodes.unwrap_or_default(), hello);
        elsewhere
    }
}
