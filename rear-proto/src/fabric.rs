//! Messages between two Virtual Fabric Managers, inside a contract's encrypted channel.

use kernel::{ContractId, Digest, Resources, Span};
use serde::{Deserialize, Serialize};

use crate::{
    refusal::Refusal,
    story::Step,
    wire::extensions::Extensions,
    workload::{LogLine, Status, Workload},
};

/// A request inside the channel. The channel itself identifies the contract.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FabricRequestMessage {
    /// The request itself.
    pub request: FabricRequest,
    /// Whether the response should include the steps of a story.
    pub tell: bool,
    /// Fields added by later versions.
    pub extensions: Extensions,
}

/// The requests.
#[allow(clippy::large_enum_variant, reason = "only a few exist at a time, and never in a collection")]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum FabricRequest {
    /// Consumer to provider: open the peering. Carries the consumer's id of the contract, for the record.
    ResourceRequest {
        /// The consumer's id of the contract.
        contract: ContractId,
    },
    /// Consumer to provider: run this replica. Repeating the request changes nothing. See [`Workload`] for how to add
    /// data.
    Deploy(Workload),
    /// Consumer to provider: stop this replica. Succeeds if there is no such replica.
    Undeploy {
        /// The replica's name.
        workload: String,
    },
    /// Provider to consumer: the status of a replica.
    Status {
        /// The replica's name.
        workload: String,
        /// The replica's status.
        status: Status,
    },
    /// Consumer to provider: read lines of a replica's log.
    Logs {
        /// The replica's name.
        workload: String,
        /// The number of the first line.
        from: u64,
        /// How long to wait for a line if there is none yet.
        wait: Span,
    },
    /// Either party: the peering is closed.
    Close,
    /// Provider to consumer: the provider has restarted without its peerings and workloads, and the consumer must
    /// request both again.
    Returned,
}

/// A response inside the channel.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FabricResponseMessage {
    /// The response itself.
    pub answer: FabricResponse,
    /// The steps that the responder recorded, if the request asked for them.
    pub steps: Vec<Step>,
    /// Fields added by later versions.
    pub extensions: Extensions,
}

/// The responses.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum FabricResponse {
    /// To `ResourceRequest`: the peering is complete.
    ResourceOffer {
        /// The resources that the consumer may use.
        resources: Resources,
        /// The drivers that the provider has.
        runtimes: Vec<String>,
    },
    /// To `Deploy`: the provider has accepted the replica; its status.
    Deployed(Status),
    /// To `Deploy`: the provider lacks the component with this digest. The consumer must send it and repeat the
    /// request.
    Missing(Digest),
    /// To `Logs`: log lines.
    Logs {
        /// The lines.
        lines: Vec<LogLine>,
        /// The number of the line to request next.
        next: u64,
    },
    /// Done, or received.
    Done,
    /// Refused.
    Refused(Refusal),
}
