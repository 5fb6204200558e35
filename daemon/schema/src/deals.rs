//! Results of offering, reserving, purchasing and releasing by hand.

use kernel::{ContractId, FlavourId, Key};
use rear::messages::CommandResponse;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{EnumValue, Rate};

/// The response to a call that changes an offer, a reservation or a contract. It only has the fields that apply to the
/// call. For example, a purchase returns `contract` and `price`, and a drain returns `draining` and `left`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, rename_all_fields = "camelCase")]
pub enum Deal {
    /// A partition is held.
    Held {
        /// The new reservation.
        reservation: Key,
        /// `Held`.
        state: EnumValue,
        /// The price that the contract will have.
        price: Rate,
        /// The number of seconds left to purchase the reservation.
        purchase_within_s: u64,
    },
    /// A contract is signed.
    Signed {
        /// The new contract.
        contract: ContractId,
        /// The price.
        price: Rate,
    },
    /// A flavour is offered.
    Offered {
        /// The id of the new offer (flavour).
        flavour: FlavourId,
        /// A warning if the node offers more capacity than its machine has or its cgroup allows; left out otherwise.
        #[serde(skip_serializing_if = "Option::is_none")]
        warning: Option<String>,
    },
    /// A flavour is no longer offered.
    Withdrawn {
        /// Always `true`.
        withdrawn: bool,
    },
    /// The node is being drained, or no longer.
    Draining {
        /// Whether the node is being drained.
        draining: bool,
        /// The number of allocations that still hold capacity on this node.
        left: usize,
    },
    /// Capacity is released.
    Released {
        /// Always `true`.
        released: bool,
        /// The workloads that were evicted by releasing a borrower's contract; left out if there are none. They aren't
        /// allowed back on this machine.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        evicted: Vec<super::Eviction>,
    },
}

/// The body of `POST /v1/drain`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct DrainBody {
    /// `true` drains the node, and `false` makes it offer its capacity again.
    pub on: bool,
    /// Whether to drain even if data would be lost. Draining stops the workloads on this node, which deletes the data
    /// in their volumes if `rear.keep-data` is 0s. To delete the data of other nodes' workloads, your token needs the
    /// `admin` scope.
    #[serde(default)]
    pub delete_data: bool,
}

/// The body of `POST /v1/archives`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ArchiveBody {
    /// The list of contracts that `tombolo archive` has saved to a file. The list is signed by this node and
    /// hex-encoded.
    pub manifest: String,
}

/// The body of `POST /v1/release`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ReleaseBody {
    /// The id of a reservation, a contract or an allocation.
    pub id: String,
    /// Whether to remove the data that this node retains for the contract or allocation. Unless the data belongs to the
    /// node's own intents, this needs the scope `admin`.
    #[serde(default)]
    pub delete_data: bool,
    /// Whether a borrower's workload may get a new contract on this machine. By default, releasing a borrower's
    /// contract evicts the workload, which bars it from running here again.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_return: bool,
}

impl From<&CommandResponse> for Deal {
    fn from(response: &CommandResponse) -> Self {
        match response {
            CommandResponse::Offered(flavour) => Self::Offered { flavour: *flavour, warning: None },
            CommandResponse::Withdrawn => Self::Withdrawn { withdrawn: true },
            CommandResponse::Draining { on, left } => Self::Draining { draining: *on, left: *left },
            CommandResponse::Held { key, price, purchase_within } => Self::Held {
                reservation: *key,
                state: "Held".into(),
                price: Rate::from(price),
                purchase_within_s: purchase_within.as_secs(),
            },
            CommandResponse::Signed { contract, price } => {
                Self::Signed { contract: *contract, price: Rate::from(price) }
            }
            // The calls that change the lending terms respond with a `LendingStatus` instead.
            CommandResponse::Released | CommandResponse::LendingChanged => {
                Self::Released { released: true, evicted: Vec::new() }
            }
        }
    }
}
