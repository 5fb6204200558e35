//! `/v1/contracts`: contracts.

use kernel::{ContractId, Digest, FlavourId, NodeId, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Amounts, EnumValue, Rate};

/// A contract, in force or ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Contract {
    /// Its id.
    pub id: ContractId,
    /// The digest of its bytes, which is the same for both parties.
    pub digest: Digest,
    /// The buying node.
    pub buyer: NodeId,
    /// The selling node.
    pub seller: NodeId,
    /// The flavour.
    pub flavour: FlavourId,
    /// The partition of the flavour.
    pub partition: Amounts,
    /// The price.
    pub price: Rate,
    /// When it started, in milliseconds since 1970.
    pub start: Time,
    /// When it ends, in milliseconds since 1970.
    pub end: Time,
    /// `Signed`, `Active`, `Released`, `Expired` or `Lost`.
    pub state: EnumValue,
    /// Why it has ended.
    pub reason: Option<EnumValue>,
    /// The digest of the contract that backs it.
    pub backed_by: Option<Digest>,
    /// The role of this node: `consumer`, `provider`, or `forwarder` for both contracts that a relay joins.
    pub role: EnumValue,
}

impl Contract {
    /// Returns whether it is in force.
    pub fn is_live(&self) -> bool {
        matches!(&*self.state, "Signed" | "Active")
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
