//! Connected nodes, and what the other managers have been told about each. This part decides nothing about membership.
//!
//! A *peer* is any connected node, even a stranger. It is *announced* once the other managers have been told, with
//! [`Effect::MemberUp`], that it is a member, a partner's supernode or a catalogue.

mod clocks;
mod duplicates;
mod greetings;
mod kept;

use std::{collections::BTreeMap, sync::Arc};

use kernel::{NodeId, OutgoingRequestId, Time};
use manager_messages::ToDiscovery;
use rear_proto::{
    Refusal, Response,
    flavour::Party,
    limits::{MAX_ADDRESSES, MAX_WORD},
    local::Realm,
    membership::Role,
    signed::alike,
};

use crate::{
    config::Config,
    env::Env,
    messages::{Context, Effect},
    timers::Timer,
};

pub use clocks::ClockProblem;
use clocks::Offset;
pub use duplicates::Duplicate;
pub(crate) use kept::ConnectionGroup;
use kept::KeptConnection;

/// A node's addresses, as a shared handle.
pub(crate) type Addresses = Arc<Vec<String>>;

/// The connected nodes, members or not, and those that the transport keeps connected.
#[derive(Debug)]
pub struct Peers {
    config: Arc<Config>,
    /// Boxed, since a `BTreeMap` allocates space for eleven entries at once, and most nodes have few.
    by_node: BTreeMap<NodeId, Box<Peer>>,
    kept: BTreeMap<NodeId, KeptConnection>,
    clock_trouble: Option<ClockProblem>,
    /// Another node that runs with this node's key, as last reported.
    duplicate: Option<Duplicate>,
}

kernel::rebase!(Peers: duplicate);

/// A connected node.
#[derive(Debug, Default)]
pub(crate) struct Peer {
    /// The peer's addresses, as the transport reports them.
    addresses: Addresses,
    /// What the other managers were last told about the peer; `None` while it isn't announced.
    announced: Option<AnnouncedPeer>,
    /// This node's latest HELLO to the peer, while it waits for its response.
    hello: Option<OutgoingRequestId>,
    /// The number of HELLOs in a row that the peer hasn't answered.
    pub(crate) unanswered: u32,
    /// The number of the peer's run, from its HELLO.
    run: Option<u32>,
    /// The number of the peer's latest HELLO.
    last_hello: rear_proto::Epoch,
    /// Whether the peer has been sent the members that this node knows.
    sent_members: bool,
    /// The number of PARTNERS messages in a row that the peer hasn't acknowledged.
    pub(crate) unacknowledged: u32,
    /// The number of the latest report that the peer, a supernode of this domain, has sent since it connected.
    last_report: Option<(u32, u64)>,
    /// The difference between the peer's clock and this node's, at its last HELLO.
    clock: Option<Offset>,
    /// The other addresses that some node last reported for the peer. This node has already looked for a duplicate
    /// there.
    checked_addresses: Option<Addresses>,
}

/// A connected node, as announced to the other managers.
#[derive(Debug, Clone, PartialEq, Eq)]
struct AnnouncedPeer {
    addresses: Addresses,
    role: Role,
    realm: Realm,
}

impl Peers {
    pub(crate) const fn new(config: Arc<Config>) -> Self {
        Self { config, by_node: BTreeMap::new(), kept: BTreeMap::new(), clock_trouble: None, duplicate: None }
    }

    pub(crate) fn get(&self, node: &NodeId) -> Option<&Peer> {
        self.by_node.get(node).map(Box::as_ref)
    }

    pub(crate) fn is_connected(&self, node: &NodeId) -> bool {
        self.by_node.contains_key(node)
    }

    pub(crate) fn nodes(&self) -> impl Iterator<Item = NodeId> {
        self.by_node.keys().copied()
    }

    /// Tells the other managers about a connected node, unless they already know its addresses, role and realm. Returns
    /// the node with its addresses if they were told.
    pub(crate) fn announce(
        &mut self,
        cx: &mut Context<'_>,
        node: NodeId,
        reported: &Addresses,
        role: Role,
        realm: Realm,
    ) -> Option<Party> {
        let peer = self.by_node.get_mut(&node)?;
        // Prefer the addresses that the node reports, because the source address of a connection can't be dialled.
        let addresses = if reported.is_empty() { &peer.addresses } else { reported };
        let current = AnnouncedPeer { addresses: Arc::clone(addresses), role, realm };
        if peer.announced.as_ref() == Some(&current) {
            return None;
        }
        let party = Party { node, addresses: addresses.to_vec() };
        peer.announced = Some(current);
        cx.emit(Effect::MemberUp { party: party.clone(), role, realm });
        Some(party)
    }

    /// Tells the other managers that a node is no longer a member, or no longer belongs to a partner.
    pub(crate) fn announce_gone(&mut self, cx: &mut Context<'_>, node: NodeId, removed: bool) {
        self.unannounce(&node);
        cx.emit(Effect::MemberGone { node, removed });
    }

    pub(crate) fn unannounce(&mut self, node: &NodeId) {
        if let Some(peer) = self.by_node.get_mut(node) {
            peer.announced = None;
        }
    }

    /// Returns whether a node is connected, and the other managers know of it.
    pub(crate) fn is_announced(&self, node: &NodeId) -> bool {
        self.by_node.get(node).is_some_and(|peer| peer.announced.is_some())
    }

    /// Returns the connected nodes that the other managers know of.
    pub(crate) fn announced(&self) -> impl Iterator<Item = NodeId> {
        self.by_node.iter().filter(|(_, peer)| peer.announced.is_some()).map(|(node, _)| *node)
    }

    /// Notes a connection to a node. Returns whether the node wasn't connected before.
    pub(crate) fn connect(&mut self, node: NodeId, addresses: Vec<String>) -> bool {
        let is_new = !self.is_connected(&node);
        let peer = self.by_node.entry(node).or_default();
        peer.addresses = alike::list(limit_addresses(addresses));
        is_new
    }

    /// Forgets a node whose last connection has closed. Returns whether it was connected.
    pub(crate) fn disconnect(&mut self, cx: &mut Context<'_>, node: &NodeId) -> bool {
        if self.is_announced(node) {
            cx.emit(Effect::Discovery(ToDiscovery::EndpointDown { node: *node }));
        }
        let was_connected = self.by_node.remove(node).is_some();
        // The node may have been the one with the wrong clock.
        if self.clock_trouble.is_some() {
            self.find_clock_trouble();
        }
        was_connected
    }

    /// Notes the number of a connected supernode's report. Returns whether it is the latest so far.
    pub(crate) fn note_report(&mut self, node: &NodeId, number: (u32, u64)) -> bool {
        let Some(peer) = self.by_node.get_mut(node) else { return false };
        peer.last_report = peer.last_report.max(Some(number));
        peer.last_report == Some(number)
    }

    /// Returns whether a supernode is connected, and has sent its report since.
    pub(crate) fn has_reported(&self, node: &NodeId) -> bool {
        self.get(node).is_some_and(|peer| peer.last_report.is_some())
    }

    /// Handles the response to PARTNERS; anything but an acknowledgement is followed by a retry.
    pub(crate) fn handle_partners_response(
        &mut self,
        env: &mut Env,
        now: Time,
        node: NodeId,
        answer: &Result<Response, Refusal>,
    ) {
        let Some(peer) = self.by_node.get_mut(&node) else { return };
        if matches!(answer, Ok(Response::Noted)) {
            peer.unacknowledged = 0;
            return;
        }
        let wait = self.config.backoff().wait(peer.unacknowledged);
        peer.unacknowledged = peer.unacknowledged.saturating_add(1);
        env.timers.set_later(Timer::ShareWith(node), now, now + wait);
    }

    /// Returns a connected node with the addresses that the transport reports for it.
    pub(crate) fn party(&self, node: NodeId) -> Party {
        let addresses = self.by_node.get(&node).map(|peer| peer.addresses.to_vec()).unwrap_or_default();
        Party { node, addresses }
    }
}

/// Drops a node's empty and overlong addresses, and keeps at most [`MAX_ADDRESSES`] of the others.
pub(crate) fn limit_addresses(mut addresses: Vec<String>) -> Vec<String> {
    addresses.retain(|address| address.len() <= MAX_WORD && !address.is_empty());
    addresses.truncate(MAX_ADDRESSES);
    addresses
}
