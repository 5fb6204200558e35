//! Requests to other nodes, and the responses that they wait for.

use std::collections::BTreeMap;

use kernel::{DomainKey, FederationId, NodeId, OutgoingRequestId, Span, Ticket, Time};
use rear_proto::{Epoch, Request, flavour::Party};

use super::Manager;
use crate::messages::{Context, Effect};

/// Maximum size of a request's content in bytes: the limit for requests minus the envelope.
pub(super) const MAX_CONTENT: usize = rear_proto::wire::frame::MAX_REQUEST as usize - (4 << 10);

/// A pending request, by the node that it went to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PendingRequest {
    Hello(NodeId),
    Renewal(NodeId),
    Accept(NodeId),
    Partners(NodeId),
    Statement(NodeId, DomainKey, Epoch),
    Minutes(NodeId, FederationId),
    Ping(NodeId, Ticket, Time),
    Keeping(NodeId),
}

impl Manager {
    /// Returns a connected node with the addresses that the transport reports for it.
    pub(super) fn peer_party(&self, node: NodeId) -> Party {
        let addresses = self.peers.get(&node).map(|peer| peer.addresses.to_vec()).unwrap_or_default();
        Party { node, addresses }
    }

    /// Sends a request.
    pub(super) fn send_request(
        &mut self,
        cx: &mut Context<'_>,
        pending: PendingRequest,
        to: Party,
        request: Request,
    ) -> OutgoingRequestId {
        self.send_request_within(cx, pending, to, request, self.config.hello_deadline)
    }

    /// Removes and returns the pending request that a response belongs to.
    pub(super) fn take_pending(&mut self, request_id: OutgoingRequestId) -> Option<PendingRequest> {
        let pending = self.pending_requests.remove(&request_id);
        if self.pending_requests.is_empty() {
            // An emptied map keeps its allocation, and an idle node has no pending requests.
            self.pending_requests = BTreeMap::new();
        }
        pending
    }

    pub(super) fn send_request_within(
        &mut self,
        cx: &mut Context<'_>,
        pending: PendingRequest,
        to: Party,
        request: Request,
        deadline: Span,
    ) -> OutgoingRequestId {
        let request_id = OutgoingRequestId(self.next_request);
        self.next_request += 1;
        self.pending_requests.insert(request_id, pending);
        cx.emit(Effect::SendRequest { request_id, to, request, deadline });
        request_id
    }
}
