//! The inputs and effects of the Contract Manager.

use std::fmt::Display;

use kernel::{AllocationId, ContractId, NodeId, OutgoingRequestId, Span, Ticket};
use manager_messages::{PeerOutcome, ToContract, ToDiscovery, ToFederation, ToNetwork, ToRear, ToVfabric};
use rear_proto::{
    Refusal, Request, Response, Row, Trace,
    flavour::Party,
    local::Caller,
    story::{Action, StepDetails},
    unused::UnusedSale,
};

/// The time of the input that is being handled, and the effects that it has had so far.
pub(crate) type Context<'a> = kernel::Context<'a, Effect>;

/// An input of the Contract Manager.
#[derive(Debug, Clone)]
#[allow(clippy::large_enum_variant, reason = "responses are the most common input, and are moved only once")]
pub enum Input {
    /// A message from another manager of this node.
    Manager(ToContract),
    // -- from the operator ------------------------------------------------------------------------------
    /// Renew this contract now.
    RenewByHand {
        /// Where to send the response.
        ticket: Ticket,
        /// The contract to renew.
        contract: ContractId,
    },
    // -- from outside -----------------------------------------------------------------------------------
    /// A request from another node: RESERVE, PURCHASE, RENEW, RELEASE or KEEPALIVE. Federation has authorised it.
    PeerRequest {
        /// Where to send the response.
        ticket: Ticket,
        /// The sender, authenticated by the connection.
        from: NodeId,
        /// The sender's role towards this domain.
        caller: Caller,
        request: Box<Request>,
        /// The story that the request belongs to.
        trace: Trace,
    },
    /// The response to a request of this node, or the failure to get one.
    PeerResponse {
        /// The request's number.
        request_id: OutgoingRequestId,
        /// The node that got the request.
        from: NodeId,
        /// The response, or the refusal `Timeout` or `Unavailable` if no response came.
        answer: Result<Response, Refusal>,
    },
    /// Reports whether the disk has room to store new holds, contracts and renewals.
    Storage {
        /// Whether there is enough room.
        ok: bool,
    },
    /// The clock jumped by over 30 s: suspend expiries for one lease.
    ClockJumped,
}

/// An effect that the Contract Manager asks for.
#[derive(Debug, Clone)]
pub enum Effect {
    /// Sends a message to REAR.
    Rear(ToRear),
    /// Sends a message to Discovery.
    Discovery(ToDiscovery),
    /// Sends a message to Federation.
    Federation(ToFederation),
    /// Sends a message to Network.
    Network(ToNetwork),
    /// Sends a message to Virtual Fabric.
    Vfabric(ToVfabric),
    // -- to other nodes ---------------------------------------------------------------------------------
    /// Sends a request to another node.
    SendRequest {
        /// The request's number; the agent returns it with the response.
        request_id: OutgoingRequestId,
        /// The recipient.
        to: Party,
        request: Request,
        /// Timeout for the response.
        deadline: Span,
        /// The story that the request belongs to.
        trace: Trace,
    },
    /// Responds to a request of another node.
    Reply {
        /// The ticket of the request.
        ticket: Ticket,
        /// The response.
        answer: Response,
    },
    /// Tells Network and Virtual Fabric that a contract has ended.
    Closed { contract: ContractId },
    /// Tells REAR and Federation that a sale is still unused after its firm time, the period for which the seller
    /// guarantees a new reservation. Another order may therefore displace the sale.
    Unused { order: AllocationId, sale: UnusedSale },
    /// Tells REAR and Federation that a sale which was reported as `Unused` is active, was purchased, or has ended.
    NotUnused { order: AllocationId, allocation: AllocationId },
    // -- to the operator, and for the record ------------------------------------------------------------
    /// Tells the operator whether a renewal succeeded.
    Respond {
        /// The ticket of the operator's request.
        ticket: Ticket,
        /// Success, or the reason for the failure.
        result: Result<(), Refusal>,
    },
    /// Notifies watchers that a contract has changed.
    Changed { contract: ContractId },
    /// Stores a row.
    Keep(Row),
    /// Records a completed step of a story.
    StepDone(Trace, Action),
    /// Records what a completed step has carried.
    StepDetails(StepDetails),
}

/// The envelope of another node's request; see [`Input::PeerRequest`].
#[derive(Debug, Clone, Copy)]
pub(crate) struct Incoming {
    pub(crate) ticket: Ticket,
    pub(crate) from: NodeId,
    pub(crate) caller: Caller,
    pub(crate) trace: Trace,
}

/// Tells REAR how another node has behaved, for its rating.
pub(crate) fn rate(cx: &mut Context<'_>, peer: NodeId, outcome: PeerOutcome) {
    cx.emit(Effect::Rear(ToRear::PeerObserved { peer, outcome }));
}

/// Records a completed step with what it has carried.
pub(crate) fn report_step(cx: &mut Context<'_>, trace: Trace, action: Action, values: &[(&str, &dyn Display)]) {
    cx.emit(Effect::StepDone(trace, action));
    if let Some(details) = StepDetails::new(trace, action, values) {
        cx.emit(Effect::StepDetails(details));
    }
}
