//! Messages between two Virtual Fabric Managers, inside a contract's encrypted channel.

use std::collections::BTreeMap;

use kernel::{ContractId, Digest, Resources, Span};
use serde::{Deserialize, Serialize};

use crate::{
    account::NamedAccount,
    data::{DataOptions, DataStatus, DataTerms, Keep},
    flavour::Epoch,
    lending::NoticeCause,
    liqo,
    refusal::Refusal,
    story::Step,
    workload::{Deployment, LogLine, Status},
};

crate::growing!(FabricRequestMessage, ResourceRequest, Deploy, Undeploy, StatusUpdate, Report);
crate::growing!(FabricResponseMessage, ResourceOffer, Undeployed);

/// A request inside the channel. The channel itself identifies the contract.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct FabricRequestMessage {
    /// The request itself.
    pub request: FabricRequest,
    /// Whether the response should include the steps of a story.
    pub tell: bool,
    /// Shows which of two messages was sent later, and whether their sender has restarted in between. Deploy,
    /// Undeploy, Status and Returned have a version.
    pub version: Option<Epoch>,
}

/// The requests.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum FabricRequest {
    /// Borrower to provider: open the peering.
    ResourceRequest(ResourceRequest),
    /// Borrower to provider: run this replica. Repeating the request only changes its options.
    Deploy(Box<Deploy>),
    /// Borrower to provider: stop this replica. Succeeds if there is no such replica.
    Undeploy(Undeploy),
    /// Provider to borrower: the status of a replica.
    Status(Box<StatusUpdate>),
    /// Borrower to provider: read lines of a replica's log.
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
    /// Provider to borrower: the provider has restarted without its peerings and workloads, and the borrower must
    /// request both again.
    Returned,
}

/// The request that opens a peering.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct ResourceRequest {
    /// The borrower's id of the contract. Behind a relay, the provider has another one.
    pub contract: ContractId,
    /// The borrower's cluster, if it asks the provider to use Liqo for the contract.
    pub liqo: Option<liqo::ClusterId>,
}

/// The request to run a replica.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Deploy {
    /// The replica.
    pub workload: Deployment,
    /// The settings that can change while it runs.
    pub options: DataOptions,
    /// Its credentials for purchased services. The sending daemon adds them, and the receiving one takes them out, so
    /// no manager sees them.
    pub accounts: Vec<NamedAccount>,
}

/// The request to stop a replica.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Undeploy {
    /// The replica's name.
    pub workload: String,
    /// The parts of it that stay.
    pub keep: Keep,
    /// Whether the response should have the end of its log.
    pub wants_log: bool,
}

/// News about a replica.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct StatusUpdate {
    /// The replica's name.
    pub workload: String,
    /// Its present state.
    pub report: Report,
    /// The time until the provider takes its capacity back, and its reason.
    pub notice: Option<(Span, NoticeCause)>,
    /// The explanation, if the machine's owner has evicted the replica.
    pub eviction: Option<String>,
}

/// The state of a replica, as its provider reports it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Report {
    /// The state of its program.
    pub status: Status,
    /// The state of its volumes, and any warnings.
    pub data: DataStatus,
}

/// A response inside the channel.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct FabricResponseMessage {
    /// The response itself.
    pub answer: FabricResponse,
    /// The steps that the responder recorded, if the request asked for them.
    pub steps: Vec<Step>,
    /// The version of a `ResourceOffer` or `Deployed`, as in a request.
    pub version: Option<Epoch>,
}

/// The responses.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum FabricResponse {
    /// To `ResourceRequest`: the peering is complete.
    ResourceOffer(Box<ResourceOffer>),
    /// To `Deploy`: the provider has accepted the replica.
    Deployed(Report),
    /// To `Deploy`: the provider lacks the component or bundle with this digest. The borrower must send it and repeat
    /// the request.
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
    /// To `Undeploy`: the replica no longer runs.
    Undeployed(Undeployed),
}

/// The provider's confirmation that a peering is open.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct ResourceOffer {
    /// The resources that the borrower may use.
    pub resources: Resources,
    /// The drivers that the provider has.
    pub runtimes: Vec<String>,
    /// How the provider treats data after the contract; `None` if it keeps none.
    pub data: Option<DataTerms>,
    /// The longest time that the provider gives a workload to shut down.
    pub longest_grace: Span,
    /// The time until the provider takes its capacity back, and its reason.
    pub notice: Option<(Span, NoticeCause)>,
    /// The answer to a borrower that has asked for Liqo.
    pub liqo: Option<liqo::Answer>,
}

/// What a stopped replica has left.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Undeployed {
    /// The bytes in each volume, by its key.
    pub used: BTreeMap<String, u64>,
    /// The end of its log, if the borrower has asked for it.
    pub lines: Vec<LogLine>,
}

impl FabricRequest {
    /// Creates the request for an ordinary peering.
    pub const fn open(contract: ContractId) -> Self {
        Self::ResourceRequest(ResourceRequest { contract, liqo: None })
    }

    /// Creates a Deploy without accounts.
    pub fn deploy(workload: Deployment, options: DataOptions) -> Self {
        Self::Deploy(Box::new(Deploy { workload, options, accounts: Vec::new() }))
    }

    /// Returns it as a message with a version.
    pub const fn versioned(self, version: Epoch) -> FabricRequestMessage {
        FabricRequestMessage { request: self, tell: false, version: Some(version) }
    }
}

impl From<FabricRequest> for FabricRequestMessage {
    fn from(request: FabricRequest) -> Self {
        Self { request, tell: false, version: None }
    }
}

impl FabricResponse {
    /// Returns it as a message with a version.
    pub const fn versioned(self, version: Epoch) -> FabricResponseMessage {
        FabricResponseMessage { answer: self, steps: Vec::new(), version: Some(version) }
    }
}

impl From<FabricResponse> for FabricResponseMessage {
    fn from(answer: FabricResponse) -> Self {
        Self { answer, steps: Vec::new(), version: None }
    }
}
