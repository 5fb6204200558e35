//! What every part of the manager needs in order to act: timers, random numbers, and requests to other nodes.

use std::{collections::BTreeMap, sync::Arc};

use kernel::{
    ClockCorrection, DomainKey, FederationId, NodeId, OutgoingRequestId, Rebase, Rng, Span, Ticket, Time, Timers,
};
use rear_proto::{Epoch, Request, flavour::Party, operator::ZoneRequestNumber};

use crate::{
    config::Config,
    messages::{Context, Effect},
    timers::Timer,
};

/// Maximum size of a request's content in bytes: the limit for requests minus the envelope.
pub(crate) const MAX_CONTENT: usize = rear_proto::wire::frame::MAX_REQUEST as usize - (4 << 10);

/// The timers, the random numbers and the pending requests, which all parts share.
#[derive(Debug)]
pub(crate) struct Env {
    pub(crate) timers: Timers<Timer>,
    pub(crate) rng: Rng,
    /// The number of this node's run: higher after each restart.
    pub(crate) run: u32,
    config: Arc<Config>,
    /// The requests that await a response, each with the node that was asked.
    pending_requests: BTreeMap<OutgoingRequestId, (NodeId, PendingRequest)>,
    next_request: u64,
}

impl Rebase for Env {
    fn rebase(&mut self, correction: &ClockCorrection) {
        self.timers.rebase_except(correction, Timer::is_expiry);
        for (_, pending) in self.pending_requests.values_mut() {
            if let PendingRequest::Ping(_, sent_at) = pending {
                sent_at.rebase(correction);
            }
        }
    }
}

/// The purpose of a pending request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PendingRequest {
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

impl Env {
    pub(crate) fn new(config: Arc<Config>, rng: Rng) -> Self {
        Self { timers: Timers::default(), rng, run: 0, config, pending_requests: BTreeMap::new(), next_request: 0 }
    }

    /// Sends a request with the usual deadline, and remembers its purpose for when the response arrives.
    pub(crate) fn send_request(
        &mut self,
        cx: &mut Context<'_>,
        pending: PendingRequest,
        to: Party,
        request: Request,
    ) -> OutgoingRequestId {
        self.send_request_within(cx, pending, to, request, self.config.hello_deadline)
    }

    /// Removes the pending request that a response belongs to. Returns its purpose, unless the response comes from
    /// another node than the one that was asked.
    pub(crate) fn take_request(&mut self, request_id: OutgoingRequestId, from: NodeId) -> Option<PendingRequest> {
        let pending = self.pending_requests.remove(&request_id);
        if self.pending_requests.is_empty() {
            // An emptied map keeps its allocation. Free it, since an idle node has no pending requests.
            self.pending_requests = BTreeMap::new();
        }

        let (asked, purpose) = pending?;
        if asked == from { Some(purpose) } else { None }
    }

    /// Like [`Self::send_request`], but with the given deadline.
    pub(crate) fn send_request_within(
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

    pub(crate) fn new_request_number(&mut self) -> ZoneRequestNumber {
        ZoneRequestNumber(self.rng.bytes())
    }
}
