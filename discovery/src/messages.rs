//! Inputs and effects of the Discovery Manager.

use kernel::{AllocationId, NodeId, OutgoingRequestId, RequestId, Span, Ticket};
use manager_messages::{OrderRoute, QuotaOrder, ToDiscovery, ToRear};
use rear_proto::{
    Action, Mismatch, Refusal, Request, Response, Row, Selector, Trace,
    flavour::{Domain, Party},
    local::{Caller, Candidate},
};

use crate::pulls::{Pull, PullId};

/// The time of the present input, and its effects so far.
pub(crate) type Context<'a> = kernel::Context<'a, Effect>;

/// An input of the Discovery Manager.
#[allow(clippy::large_enum_variant, reason = "an input is handled at once and never stored")]
#[derive(Debug, Clone)]
pub enum Input {
    /// A message from another manager of this node.
    Manager(ToDiscovery),
    /// This node's domain name and addresses.
    Named {
        domain: Domain,
        /// This node's addresses.
        addresses: Vec<String>,
    },
    /// The only addresses of this node that other domains may learn. This input arrives before the other addresses.
    OuterAddresses(Vec<String>),
    /// The operator searches for offers of other nodes.
    Discover {
        /// Ticket for the response.
        ticket: Ticket,
        /// Offers to find.
        selector: Selector,
        /// Maximum number of offers.
        k: usize,
        /// Whether to report which offers were ruled out, and why.
        explain: bool,
    },
    /// An authorised request of another node: LIST_FLAVOURS, or a message about offers (ADVERTISE, REFRESH, WITHDRAW,
    /// SUBSCRIBE or CAPACITY_DIGEST).
    PeerRequest {
        /// Ticket for the response.
        ticket: Ticket,
        /// The sender.
        from: NodeId,
        /// The sender's relation to this domain.
        caller: Caller,
        request: Box<Request>,
        trace: Trace,
    },
    /// The response to a request of this node, or its failure.
    PeerResponse {
        /// The request.
        request_id: OutgoingRequestId,
        /// The node that was asked.
        from: NodeId,
        /// The response, or the refusal `Timeout` or `Unavailable` if the node didn't respond.
        answer: Result<Response, Refusal>,
        /// Time until the response.
        took: Span,
    },
    /// The operator creates, removes or runs a pull subscription. The partner isn't told about the subscription.
    PullCommand {
        /// Ticket for the response.
        ticket: Ticket,
        /// The operation.
        command: PullCommand,
    },
}

/// An effect of the Discovery Manager.
#[derive(Debug, Clone)]
pub enum Effect {
    /// A message to REAR.
    Rear(ToRear),
    /// Send a request to an endpoint.
    SendRequest {
        /// Request number; the agent returns it with the response.
        request_id: OutgoingRequestId,
        /// The receiver.
        to: Party,
        request: Request,
        /// Timeout.
        deadline: Span,
        trace: Trace,
    },
    /// Respond to another node.
    Reply {
        /// Ticket of the request.
        ticket: Ticket,
        /// The response.
        answer: Response,
    },
    /// Respond to the operator: offers found, and offers ruled out with the reasons.
    Respond {
        /// Ticket of the request.
        ticket: Ticket,
        /// The response.
        found: Discovered,
    },
    /// To Contract: the response to `Resolve`. If the flavour is in a zone, the message goes through Federation, which
    /// first takes the amount from the quota.
    Resolved {
        /// The order.
        allocation: AllocationId,
        /// The amount to take from a quota, if the flavour is in a zone.
        quota_order: Option<Box<QuotaOrder>>,
        /// The route to the flavour's seller, or the refusal.
        route: Result<OrderRoute, Refusal>,
    },
    /// Respond to the operator: the id of the subscription, or the reason for the failure.
    PullCommandDone {
        /// Ticket of the request.
        ticket: Ticket,
        result: Result<PullId, Refusal>,
    },
    /// Test these addresses of a member; [`ToDiscovery::Path`] brings the result.
    TestAddresses(Party),
    /// Store a row.
    Keep(Row),
    /// Report that a step of a workflow is complete.
    StepDone(Trace, Action),
}

/// An operation on a pull subscription.
#[derive(Debug, Clone)]
pub enum PullCommand {
    /// Create a subscription.
    Put(Pull),
    /// Remove a subscription.
    Remove(PullId),
    /// Run a subscription now, and respond when the run is over.
    Run(PullId),
}

/// The party at this node that waits for a discovery.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LocalCaller {
    /// REAR, for a request.
    Rear(RequestId),
    /// The operator. With `explain`, the query asks for all offers, and those that do not match are reported with the
    /// filter that ruled them out.
    Operator {
        /// Ticket for the response.
        ticket: Ticket,
        /// Whether to report which offers were ruled out, and why.
        explain: bool,
    },
}

/// The result of a discovery, for the operator.
#[derive(Debug, Clone)]
pub struct Discovered {
    /// Offers that match.
    pub candidates: Vec<Candidate>,
    /// Offers ruled out, with the reasons; empty unless an explanation was requested.
    pub ruled_out: Vec<(Candidate, Why)>,
    /// Whether there may be more offers.
    pub partial: bool,
    /// Number of endpoints that did not respond.
    pub silent: u32,
    /// Number of endpoints queried.
    pub asked: u32,
    /// Further remarks, a sentence each: the partners whose digests rule out a match. Empty unless an
    /// explanation was requested.
    pub remarks: Vec<String>,
}

/// The reason why an offer was ruled out.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Why {
    /// The offer doesn't match the selector. Contains the filter that failed, and the offer's value.
    #[error(transparent)]
    Mismatch(Mismatch),
    /// The offer was rejected on arrival, and so isn't a candidate. Contains the reason in words.
    #[error("{0}")]
    Rejected(String),
}

/// The fields of [`Input::PeerResponse`].
pub(crate) struct PeerResponse {
    pub(crate) request_id: OutgoingRequestId,
    pub(crate) from: NodeId,
    pub(crate) answer: Result<Response, Refusal>,
    pub(crate) took: Span,
}
