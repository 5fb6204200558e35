//! The manager's data about a connected node.

use kernel::OutgoingRequestId;
use rear_proto::{
    limits::{MAX_ADDRESSES, MAX_WORD},
    local::Realm,
    membership::Role,
};

use crate::{clocks::Offset, member_table::Addresses};

/// A connected node.
#[derive(Debug, Default)]
pub(super) struct Peer {
    /// Its addresses, as the transport reports them.
    pub(super) addresses: Addresses,
    /// Its last announcement to the other managers; `None` before the first.
    pub(super) announced: Option<AnnouncedPeer>,
    /// The HELLO that waits for its response.
    pub(super) hello: Option<OutgoingRequestId>,
    /// Unanswered HELLOs in a row.
    pub(super) unanswered: u32,
    /// The number of its run, by its HELLO.
    pub(super) run: Option<u32>,
    /// Run and number of its latest HELLO, as sent.
    pub(super) last_hello: (Vec<u8>, Vec<u8>),
    /// Whether it has received the members that this node knows.
    pub(super) sent_members: bool,
    /// Whether it can read governance messages about networks, by its last MINUTES; `None` before the first.
    pub(super) knows_networks: Option<bool>,
    /// PARTNERS messages in a row that it did not acknowledge.
    pub(super) unacknowledged: u32,
    /// Difference between its clock and this node's, by its last HELLO.
    pub(super) clock: Option<Offset>,
    /// Other addresses that a peer last reported for it; this node has already looked there for a duplicate.
    pub(super) checked_addresses: Option<Addresses>,
}

/// A connected node, as announced to the other managers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct AnnouncedPeer {
    pub(super) addresses: Addresses,
    pub(super) role: Role,
    pub(super) realm: Realm,
}

/// Drops empty and overlong addresses of a node, and all above the limit.
pub(super) fn limit_addresses(mut addresses: Vec<String>) -> Vec<String> {
    addresses.retain(|address| address.len() <= MAX_WORD && !address.is_empty());
    addresses.truncate(MAX_ADDRESSES);
    addresses
}
