//! `/v1/contracts`: contracts.

use kernel::{ContractId, Digest, FlavourId, Key, NodeId, Span, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Amounts, ContractState, EnumValue, Rate};

/// A current or past contract, under which one node buys capacity from another.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Contract {
    /// The contract's id.
    pub id: ContractId,
    /// The hash of the encoded contract, which is the same for both parties.
    pub digest: Digest,
    /// The id of the borrower's request. The contracts of all hops between the borrower and the provider have the same.
    #[serde(default)]
    pub request: Option<Key>,
    /// The buying node.
    pub buyer: NodeId,
    /// The selling node.
    pub seller: NodeId,
    /// The id of the offer (flavour) that the capacity comes from.
    pub flavour: FlavourId,
    /// The part of the offer's capacity that was bought.
    pub partition: Amounts,
    /// The price.
    pub price: Rate,
    /// When the contract started, in milliseconds since 1970.
    pub start: Time,
    /// When the contract's term ends, in milliseconds since 1970.
    pub end: Time,
    /// When the contract actually ended, by this node's clock, in milliseconds since 1970.
    pub ended: Option<Time>,
    /// How much notice the seller must give before preempting the contract. If this field isn't set, the contract can't
    /// be preempted.
    pub notice: Option<Span>,
    /// `Signed`, `Active`, `Released`, `Expired` or `Lost`.
    pub state: ContractState,
    /// Why the contract has ended.
    pub reason: Option<EnumValue>,
    /// For resold capacity, the digest of the contract under which the seller bought it.
    pub backed_by: Option<Digest>,
    /// This node's role in the contract: `consumer`, `provider` or `forwarder`. A node that resells capacity is the
    /// `forwarder` in both the contract that it bought and the one that it sold.
    pub role: EnumValue,
}

impl Contract {
    /// Returns whether it is in force.
    pub fn is_live(&self) -> bool {
        matches!(self.state, ContractState::Signed | ContractState::Active)
    }

    /// Returns the other party than `me`.
    pub fn other(&self, me: NodeId) -> NodeId {
        if self.buyer == me { self.seller } else { self.buyer }
    }
}

/// The response to a renewal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Renewed {
    /// The renewed contract.
    pub contract: ContractId,
    /// Always `true`.
    pub renewed: bool,
}
