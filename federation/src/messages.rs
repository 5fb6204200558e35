//! Inputs and effects of the Federation Manager.

use std::sync::Arc;

use kernel::{AllocationId, Digest, NodeId, OutgoingRequestId, Span, Ticket, Time};
use manager_messages::{Partner, ToContract, ToDiscovery, ToFederation, ToOrchestrator, ToRear};
use rear_proto::{
    Code, Refusal, Request, Response, Row,
    flavour::{Domain, Party},
    local::Realm,
    membership::{Role, Token},
    message::{Accept, GovernanceSync, Hello, Join, Partners},
    operator::{ManagedState, Statement},
    partner::{PartnerState, PartnerToken},
    unused::UnusedSale,
};

use crate::commands::{CommandContext, CommandResult, FederationAction, OperatorCommand, UsedContract};

/// The time of the present input, and its effects so far.
pub(crate) type Context<'a> = kernel::Context<'a, Effect>;

/// Returns the refusal for a request that is not allowed. It is the same whatever the reason.
pub(crate) fn not_a_member() -> Refusal {
    Code::NotAMember.into()
}

/// Inputs of the Federation Manager.
#[allow(clippy::large_enum_variant, reason = "an input is handled at once and never stored")]
#[derive(Debug, Clone)]
pub enum Input {
    /// A message from another manager of this node.
    Manager(ToFederation),
    /// From Contract: the capacity that was sold for an order is still unused after its firm time, so later orders may
    /// displace the sale.
    Unused { order: AllocationId, sale: UnusedSale },
    /// From Contract: the sale of this order is no longer unused, or has ended.
    NotUnused(AllocationId),
    /// The first connection to a node was established.
    PeerUp {
        /// The node and its addresses.
        party: Party,
    },
    /// The IP address at the other end of the first connection to a node.
    PeerFrom { node: NodeId, address: core::net::IpAddr },
    /// The last connection to a node was closed.
    PeerDown { node: NodeId },
    /// A request that a node may send before its membership is verified, or that only this manager handles.
    PeerRequest {
        /// Ticket for the response.
        ticket: Ticket,
        /// The sender, authenticated by the connection.
        from: NodeId,
        request: FederationRequest,
    },
    /// The response to one of this node's requests, or the failure to get one.
    PeerResponse {
        /// The request's number.
        request_id: OutgoingRequestId,
        /// The node that was asked.
        from: NodeId,
        /// Its response.
        answer: Result<Response, Refusal>,
    },
    /// The node's own addresses, as the transport knows them.
    Addresses(Vec<String>),
    /// The node's own name, for people.
    Named(String),
    /// A node reports that another one runs with this node's key.
    DuplicateReported {
        /// The sender of the report, authenticated by the connection.
        by: NodeId,
        /// Whether the sender accepts the other node and refuses this one.
        refused: bool,
        /// The other node's address, as the sender sees it.
        address: String,
    },
    /// The operator requests a token for a new node.
    Invite {
        /// Ticket for the response.
        ticket: Ticket,
        /// The new node's role.
        role: Role,
        /// Lifetime of the token.
        ttl: Span,
    },
    /// The operator removes a node from the domain.
    Remove {
        /// Ticket for the response.
        ticket: Ticket,
        node: NodeId,
    },
    /// The operator requests a token for another domain.
    PartnerInvite {
        /// Ticket for the response.
        ticket: Ticket,
        /// Local name for that domain.
        name: String,
        /// Lifetime of the token.
        ttl: Span,
    },
    /// The operator accepts another domain's invitation. The response waits until that domain has confirmed.
    PartnerAccept {
        /// Ticket for the response.
        ticket: Ticket,
        token: Box<PartnerToken>,
        /// Local name for that domain.
        name: String,
    },
    /// The operator suspends or resumes a partner's access to this domain.
    SetPartnerAccess {
        /// Ticket for the response.
        ticket: Ticket,
        /// The partner.
        name: String,
        /// Whether it has access.
        on: bool,
    },
    /// The operator removes a partner; all agreements with it end.
    PartnerRemove {
        /// Ticket for the response.
        ticket: Ticket,
        /// The partner.
        name: String,
        /// Whether to remove it although zones are still registered or used. Otherwise these block the removal.
        force: bool,
        /// This node's contracts as a buyer.
        uses: Vec<UsedContract>,
    },
    /// An operator command about zones or partners.
    OperatorCommand {
        /// Ticket for the response.
        ticket: Ticket,
        /// The command.
        verb: Box<OperatorCommand>,
        /// Facts from other managers that the result depends on.
        known: CommandContext,
    },
    /// The operator makes a proposal to a federation, votes, or deletes a federation that has ended.
    FederationAction {
        /// Ticket for the response.
        ticket: Ticket,
        /// The action.
        act: Box<FederationAction>,
    },
    /// The gateway reports on a partner that uses HTTP.
    Gateway {
        /// Ticket for the response, which says that the report is stored.
        ticket: Ticket,
        partner: kernel::DomainKey,
        report: crate::interconnect::GatewayReport,
    },
    /// The clock has jumped or was set: compare it with the peers' clocks again.
    ClockJumped,
}

/// Requests that this manager handles itself.
#[derive(Debug, Clone)]
pub enum FederationRequest {
    /// The sender introduces itself.
    Hello(Box<Hello>),
    /// The sender asks to join the domain, or to renew its certificate.
    Join(Box<Join>),
    /// The sender accepts an invitation to become a partner, or asks to become one.
    Accept(Box<Accept>),
    /// From a supernode of this node's domain: the domain's partners.
    Partners(Box<Partners>),
    /// From a partner: its complete view of both domains' zones and registrations.
    Statement(Box<Statement>),
    /// From a supernode of this node's domain: the zones and partners that it manages.
    Keeping(Box<ManagedState>),
    /// From a partner, or a supernode of this node's domain: governance sync of a federation.
    Minutes(Box<GovernanceSync>),
}

/// Effects of the Federation Manager.
#[derive(Debug, Clone)]
pub enum Effect {
    /// A message to Discovery.
    Discovery(ToDiscovery),
    /// A message to Contract.
    Contract(ToContract),
    /// A message to REAR.
    Rear(ToRear),
    /// A message to the orchestrator.
    Orchestrator(ToOrchestrator),
    /// Sends a request to another node.
    SendRequest {
        /// The request's number; it comes back with the response.
        request_id: OutgoingRequestId,
        /// The recipient.
        to: Party,
        request: Request,
        /// Timeout.
        deadline: Span,
    },
    /// Responds to another node's request.
    Reply {
        /// Ticket of the request.
        ticket: Ticket,
        /// The response.
        answer: Response,
    },
    /// To Discovery, Contract and Virtual Fabric: a member of this domain, a partner's supernode or a catalogue is
    /// connected.
    MemberUp {
        /// The node and its addresses.
        party: Party,
        role: Role,
        /// Whether it belongs to this domain, to a partner, or is a catalogue.
        realm: Realm,
    },
    /// To all managers: a node is no longer a member, or no longer belongs to a partner. If it was removed, the
    /// transport also closes its connections and admits no new ones; a node whose certificate has expired may come back
    /// with a new one.
    MemberGone {
        node: NodeId,
        /// Whether it was removed.
        removed: bool,
    },
    /// To Discovery and Contract, at the start and after each change: the domain's partners.
    Partners(Arc<[Partner]>),
    /// To the transport: store these addresses, and keep a connection to this node.
    KeepConnected(Party),
    /// To the transport: check whether a duplicate with this node's key also runs at these addresses, although the node
    /// is connected.
    CheckDuplicate(Party),
    /// To the gateway: send news to a partner that uses HTTP, and report the end.
    NotifyPartner(Box<crate::interconnect::Notification>),
    /// Responds to the operator.
    Respond {
        /// Ticket of the command.
        ticket: Ticket,
        result: Result<CommandResponse, Refusal>,
    },
    /// Stores or deletes a row.
    Keep(Row),
}

/// Results of operator commands.
#[derive(Debug, Clone)]
pub enum CommandResponse {
    /// The token.
    Invited(Token),
    /// The node was removed.
    Removed,
    /// The token for another domain.
    PartnerInvited(PartnerToken),
    /// The partner in its new state.
    PartnerChanged(PartnerView),
    /// The result of a command about zones or partners.
    Operated(CommandResult),
    /// The digest of the new proposal, or of the one that was voted on; for a deleted federation, its id.
    Governed(Digest),
}

/// A partner, for tables and the API.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartnerView {
    /// Its local name.
    pub name: String,
    /// Its key, and its own name for itself.
    pub domain: Domain,
    /// This domain's decision on whether the partner may use its shared capacity.
    pub state: PartnerState,
    /// Whether the partner lets this domain use its shared capacity, according to its last report.
    pub grants_access: Option<bool>,
    /// When this node last heard from any of its supernodes.
    pub last_heard: Option<Time>,
    /// Its supernodes, each with whether it is connected to this node.
    pub supernodes: Vec<(Party, bool)>,
    /// Why a federation forbids new business between the two domains, if one does.
    pub ban_reason: Option<&'static str>,
}

/// A member, for tables and the API.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberView {
    pub node: NodeId,
    /// Its name, for people, if it has reported one.
    pub name: Option<String>,
    pub role: Role,
    /// Its last known addresses.
    pub addresses: Vec<String>,
    /// Whether it is connected.
    pub connected: bool,
    /// When this node last heard from it.
    pub last_heard: Option<Time>,
    /// When its certificate expires.
    pub expires: Time,
    /// Whether it was removed.
    pub revoked: bool,
}
