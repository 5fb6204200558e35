//! `GET /v1/status`: identity and state of this node.

use std::collections::BTreeMap;

use kernel::{DomainKey, IntentId, NodeId, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{EngineState, EnumValue, FederationPhase, Gpu, LendingStatus, NodeRole, Pool, WarningKind};

/// The identity and state of this node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Status {
    /// The node's id.
    pub id: NodeId,
    /// The node's name, if it has one.
    pub name: Option<String>,
    /// `node`, `supernode` or `catalogue`.
    pub role: Option<NodeRole>,
    /// The node's domain.
    pub domain: Domain,
    /// Whether the node may admit nodes to the domain.
    pub issuer: bool,
    /// Seconds until the node's certificate expires.
    #[schemars(transform = crate::volatile::mark)]
    pub certificate_expires_in_s: Option<u64>,
    /// When the node's certificate expires, in milliseconds since 1970.
    pub certificate_expires_at: Option<Time>,
    /// The problems that the node's operator should solve, combined into one string. Examples are an expiring
    /// certificate, a wrong clock, a full disk, or the node's removal from the domain.
    pub warning: Option<String>,
    /// The problems in `warning`, as separate entries.
    pub warnings: Vec<Warning>,
    /// The known nodes whose version can't work with this node's; left out if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub incompatible: Vec<super::IncompatiblePeer>,
    /// Another node that uses this node's key.
    pub duplicate: Option<DuplicateNode>,
    /// Number of members of the domain, including this node.
    pub members: usize,
    /// The domain's other supernodes.
    pub supernodes: Vec<PeerSupernode>,
    /// Number of the domain's partners.
    pub partners: usize,
    /// The federations that the domain belongs to, according to its supernodes.
    pub federations: Vec<FederationState>,
    /// The pools that the domain belongs to or is joining, according to its supernodes.
    pub pools: Vec<Pool>,
    /// If the node is a catalogue, the number of offers that it stores for other domains.
    pub catalogued: usize,
    /// Number of the node's contracts in force.
    pub contracts: usize,
    /// Number of the node's intents.
    pub intents: usize,
    /// Number of intents in each `state`, excluding deleted ones.
    pub states: BTreeMap<String, usize>,
    /// Number of the node's unfinished jobs, including those that run in the background.
    pub unfinished_jobs: usize,
    /// The node's ten oldest unfinished jobs.
    pub jobs: Vec<UnfinishedJob>,
    /// The work at a member's lab; left out unless the query has `lab=true`, and on other nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lab: Option<super::LabSummary>,
    /// Number of ended contracts and intents whose data the node keeps.
    pub kept: usize,
    /// The size of the data that the node keeps for ended contracts and intents, as far as it is known.
    pub kept_bytes: u64,
    /// The GPUs that the node's container engine can give to workloads.
    pub gpus: Vec<Gpu>,
    /// The state of Docker or Podman, if the node uses one of them: `testing`, `ready` or `unusable`.
    pub engine: Option<EngineState>,
    /// A description of how Docker or Podman isolates other domains' containers, once `engine` is `ready`.
    pub isolation: Option<String>,
    /// The state of the Kubernetes cluster, if the node offers one.
    pub cluster: Option<ClusterStatus>,
    /// When other domains can use this machine, and which of them are using it.
    pub lending: Option<LendingStatus>,
    /// Number of times that the node has started.
    pub starts: u32,
    /// Number of requests refused because of overload.
    pub refused_requests: u64,
    /// The version of the program.
    pub version: EnumValue,
}

impl Status {
    /// Returns whether the node is being drained.
    pub fn is_drained(&self) -> bool {
        self.warnings.iter().any(|warning| warning.is(WarningKind::Draining))
    }
}

/// Whether partners can use a Kubernetes cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClusterStatus {
    /// Whether the cluster's network is known to isolate pods; `null` until the node has tested the network and created
    /// its offers. Partners can only use the cluster if this is true.
    pub isolates_pods: Option<bool>,
    /// Why `isolatesPods` is false.
    pub problem: Option<String>,
    /// How the operator can fix the problem described in `problem`.
    pub remedy: Option<String>,
}

impl ClusterStatus {
    /// Returns whether the offers for partners are still to come.
    pub const fn is_testing(&self) -> bool {
        self.isolates_pods.is_none()
    }
}

/// A job that has not ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct UnfinishedJob {
    /// The id of the job's intent.
    pub id: IntentId,
    /// The job's name, followed by `@USER` if a user has submitted it.
    pub name: String,
    /// The job's state, with the same values as an intent's `state`.
    pub state: EnumValue,
    /// What the job is waiting for, as a human-readable sentence.
    pub problem: Option<String>,
}

/// The domain of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Domain {
    /// The name that the domain's members use for it.
    pub name: Option<String>,
    /// The domain's key, which identifies it regardless of its name.
    pub key: DomainKey,
}

/// Another supernode of the domain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PeerSupernode {
    /// The supernode's node id.
    pub node: NodeId,
    /// Whether the supernode is connected to this one.
    pub connected: bool,
}

/// A federation that involves this node's domain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FederationState {
    /// The federation's name.
    pub name: Option<String>,
    /// `Pending`, `Activated`, `Failed` or `Dissolved`.
    pub state: FederationPhase,
    /// Whether this domain has left the federation, or was removed from it; left out if not.
    #[serde(default, rename = "hasLeft", skip_serializing_if = "std::ops::Not::not")]
    pub has_left: bool,
}

/// Another node that uses this node's key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DuplicateNode {
    /// The other node's address.
    pub address: String,
    /// Whether the domain's members refuse this node because they have accepted the duplicate instead.
    pub refused: bool,
    /// The node that detected the duplicate, which may be this node itself.
    pub reported_by: NodeId,
}

/// A problem that the operator should solve.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Warning {
    /// `removed`, `duplicate-key`, `issuers`, `certificate`, `clock`, `replication`, `disk`, `draining`, `connections`, `ports`,
    /// `supernodes`, `partners`, `access`, `proposals`, `intents`, `schedules`, `silence`, `data`, `notifications`, `repaired`, `engine`,
    /// `gpus`, `members`, `library` or `version`.
    pub kind: EnumValue,
    /// The problem.
    pub text: String,
    /// How to fix the problem.
    pub remedy: String,
    /// The intents that are mentioned in the warning; left out if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub intents: Vec<NamedIntent>,
    /// The servers that aren't connected, in a warning about them; left out otherwise.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<NodeId>,
}

/// An intent that is mentioned in a warning.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NamedIntent {
    /// The intent's id.
    pub id: IntentId,
    /// The intent's name.
    pub name: String,
}

impl Warning {
    /// Returns whether it is of this kind.
    pub fn is(&self, kind: WarningKind) -> bool {
        self.kind == kind.name()
    }
}

impl From<federation::Warning> for Warning {
    fn from(warning: federation::Warning) -> Self {
        let federation::Warning { kind, text, remedy } = warning;
        Self { kind: kind.name().into(), text, remedy, intents: Vec::new(), nodes: Vec::new() }
    }
}

#[cfg(test)]
mod tests {
    use federation::WarningKind;

    #[test]
    fn the_manual_names_every_kind_of_warning() {
        let objects = include_str!("../../../docs/reference/api-objects.md");
        let field = objects.lines().find(|line| line.contains("`duplicate-key`")).unwrap_or_default();
        let checks = include_str!("../../../docs/guides/monitoring.md");
        for kind in WarningKind::ALL {
            let name = format!("`{}`", kind.name());
            assert!(field.contains(&name), "the comment on `Warning::kind` lacks {name}");
            // `doctor` has checks with other names for these.
            let has_own_check = matches!(kind, WarningKind::Disk | WarningKind::Partners);
            assert!(has_own_check || checks.contains(&name), "monitoring.md lacks {name}");
        }
    }
}
