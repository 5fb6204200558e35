//! Messages to the Network Manager from the other managers of its node.

use std::sync::Arc;

use kernel::{ContractId, Digest, Key, Span};
use rear_proto::{fabric::FabricRequestMessage, flavour::Party, local::Side, story::Trace};

use crate::Partner;

/// All messages to the Network Manager from other managers.
#[derive(Debug, Clone)]
pub enum ToNetwork {
    // -- from Contract -------------------------------------------------------------------------------
    /// Deploy the virtual router of a contract.
    Deploy {
        /// The contract.
        contract: ContractId,
        /// This node's end of the contract.
        side: Side,
        /// The other party, and its last known addresses.
        peer: Party,
        /// The order's key, from which this end's secret is derived.
        key: Key,
        /// The public key of the other end, verified.
        remote_key: [u8; 32],
        /// The story that this belongs to.
        trace: Trace,
    },
    /// At a relay: deploy the virtual router that joins two contracts.
    Join {
        /// The contract that this node sold.
        front: ContractId,
        /// The buyer of that contract.
        buyer: Party,
        /// The contract that backs it.
        back: ContractId,
        /// The seller of the backing contract.
        seller: Party,
        /// The story that this belongs to.
        trace: Trace,
    },
    /// A contract has ended. At a relay, so has the router that joins it to another.
    Closed {
        /// The contract.
        contract: ContractId,
    },
    // -- from Federation -----------------------------------------------------------------------------
    /// All partners of this domain, after any change.
    Partners(Arc<[Partner]>),
    // -- from the Virtual Fabric ---------------------------------------------------------------------
    /// Send a request to the other end of a contract.
    Send {
        /// The request's number, which comes back with the response.
        id: u64,
        /// The contract.
        contract: ContractId,
        /// The request.
        message: Box<FabricRequestMessage>,
        /// Time within which the sender needs the response.
        deadline: Span,
    },
    /// Send a component to the other end of a contract.
    SendComponent {
        /// The request's number, which comes back with the response.
        id: u64,
        /// The contract.
        contract: ContractId,
        /// The component's digest.
        digest: Digest,
    },
}
