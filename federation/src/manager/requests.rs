//! Requests to other nodes, and the responses that they wait for.

use std::collections::BTreeMap;

use kernel::{DomainKey, FederationId, NodeId, OutgoingRequestId, Span, Ticket, Time};
use rear_proto::{Epoch, Request, flavour::Party};

use super::Manager;
use crate::messages::{Context, Effect};

/// Maximum size of a request's content in bytes: the limit for requests minus the envelope.
pub(super) const MAX_CONTENT: usize = rear_proto::wire::frame::MAX_REQUEST as usize - (4 << 10);

/// The purpose of a pending request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PendingRequest {
    Hello,
    Renewal,
    Accept,
    Partners,
    Statement(DomainKey, Epoch),
    Minutes(FederationId),
    Ping(Ticket, Time),
    Keeping,
    Rejoin(Ticket),
    Meet(DomainKey),
    Usage,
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

    /// Removes and returns the pending request that a response belongs to, if it comes from the node that was asked.
    pub(super) fn take_pending(&mut self, request_id: OutgoingRequestId, from: NodeId) -> Option<PendingRequest> {
        let pending = self.pending_requests.remove(&request_id);
        if self.pending_requests.is_empty() {
            // An emptied map keeps its allocation, and an idle node has no pending requests.
            self.pending_requests = BTreeMap::new();
        }
        pending.filter(|(to, _)| *to == from).map(|(_, pending)| pending)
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
        self.pending_requests.insert(request_id, (to.node, pending));
        cx.emit(Effect::SendRequest { request_id, to, request, deadline });
        request_id
    }
}
