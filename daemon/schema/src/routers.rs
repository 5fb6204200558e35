//! `GET /v1/routers`: the virtual routers of contracts.

use kernel::ContractId;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A virtual router, which carries the network traffic of one contract.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Router {
    /// The contract. If this node resells the capacity, this is the contract that it sold.
    pub contract: ContractId,
    /// If this node resells the capacity, the contract that it bought and forwards the traffic to.
    pub backed_by: Option<ContractId>,
    /// The next node on the way to the borrower, or `here` if this node is the borrower.
    #[serde(rename = "towardsConsumer")]
    pub towards_borrower: String,
    /// The next node on the way to the provider, or `here` if this node is the provider.
    pub towards_provider: String,
    /// Number of open streams.
    pub streams: u32,
    /// The maximum number of open streams that this node allows (`network.streams-per-contract`). The other party
    /// applies its own limit.
    pub max_streams: Option<u32>,
    /// Bytes towards the provider.
    pub bytes_up: u64,
    /// Bytes towards the borrower.
    pub bytes_down: u64,
}
