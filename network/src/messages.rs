//! Inputs and effects of the Network Manager.

use kernel::{ContractId, Digest, Span, Ticket};
use manager_messages::{ToContract, ToNetwork, ToVfabric};
use rear_proto::{
    Refusal, Trace,
    fabric::{FabricRequestMessage, FabricResponseMessage},
    flavour::Party,
    local::Side,
    story::Action,
};

/// The time of the present input, and its effects so far.
pub(crate) type Context<'a> = kernel::Context<'a, Effect>;

/// Inputs of the Network Manager.
#[derive(Debug, Clone)]
pub enum Input {
    /// A message from another manager of this node.
    Manager(ToNetwork),
    /// From the tunnel: a request from the remote party of a contract, sent in its encrypted channel.
    PeerRequest {
        /// Ticket for the response.
        ticket: Ticket,
        /// The contract, by this node's id for it.
        contract: ContractId,
        /// The request.
        message: Box<FabricRequestMessage>,
        trace: Trace,
    },
    /// From the tunnel: the remote party's response to a request, or the failure to get one.
    PeerResponse {
        /// The request's number.
        id: u64,
        response: Result<FabricResponseMessage, Refusal>,
    },
    /// From the tunnel: traffic through a contract's router since the last report.
    Metered {
        contract: ContractId,
        /// Bytes towards the provider.
        up: u64,
        /// Bytes towards the borrower.
        down: u64,
        /// Open streams.
        streams: u32,
    },
}

/// Effects of the Network Manager.
#[derive(Debug, Clone)]
pub enum Effect {
    /// A message to Contract.
    Contract(ToContract),
    /// A message to Virtual Fabric.
    Vfabric(ToVfabric),
    /// To the tunnel: admit streams of this contract, with these keys.
    Install(Route),
    /// To the tunnel: forward streams of either contract under the other.
    Join(RelayRoute),
    /// To the tunnel: admit no more streams of a contract, and close its open ones.
    Remove { contract: ContractId },
    /// To the tunnel: send a request to the remote party of a contract, in its encrypted channel.
    SendRequest {
        /// The request's number.
        id: u64,
        contract: ContractId,
        /// The request.
        message: Box<FabricRequestMessage>,
        /// Timeout.
        deadline: Span,
    },
    /// To the tunnel: send a component to the remote party of a contract, in its encrypted channel.
    SendComponent {
        /// The request's number.
        id: u64,
        contract: ContractId,
        /// The component's digest.
        digest: Digest,
    },
    /// To Virtual Fabric: the remote party's response, or the failure to get one.
    Response {
        /// The request's number.
        id: u64,
        response: Result<FabricResponseMessage, Refusal>,
    },
    /// Refuses a request from the remote party, because its contract has no router here.
    Refuse {
        /// Ticket of the request.
        ticket: Ticket,
        /// The reason.
        refusal: Refusal,
    },
    /// A completed step of a story.
    StepDone(Trace, Action),
}

/// Two contracts that a relay joins, for the tunnel.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RelayRoute {
    /// The contract that this node sold; traffic is counted under it.
    pub front: ContractId,
    /// The buyer of `front`: only this peer may open streams under that contract.
    pub buyer: Party,
    /// The contract that this node bought to back `front`.
    pub back: ContractId,
    /// The seller of `back`: only this peer may open streams under that contract.
    pub seller: Party,
    /// Maximum number of open streams, both directions together.
    pub streams: u32,
}

/// One contract that ends at this node, for the tunnel.
#[derive(Clone, PartialEq, Eq)]
pub struct Route {
    pub contract: ContractId,
    /// Whether this node is the borrower or the provider.
    pub side: Side,
    /// The other party: only this peer may open streams.
    pub peer: Party,
    /// This end's secret X25519 key.
    pub secret: [u8; 32],
    /// The other end's public X25519 key.
    pub remote_key: [u8; 32],
    /// Maximum number of open streams.
    pub streams: u32,
}

/// Leaves out the keys, one of which is secret.
impl std::fmt::Debug for Route {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Route")
            .field("contract", &self.contract)
            .field("side", &self.side)
            .field("peer", &self.peer.node)
            .finish_non_exhaustive()
    }
}
