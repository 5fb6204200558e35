//! `GET /v1/status`: identity and state of this node.

use std::collections::BTreeMap;

use kernel::{DomainKey, IntentId, NodeId, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{EnumValue, Gpu};

/// The identity and state of this node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Status {
    /// Its node id.
    pub id: NodeId,
    /// Its name, if it has one.
    #[serde(default)]
    pub name: Option<String>,
    /// `node`, `supernode` or `catalogue`.
    pub role: Option<EnumValue>,
    /// Its domain.
    pub domain: Domain,
    /// Whether it may admit nodes to the domain.
    pub issuer: bool,
    /// Seconds until its certificate expires.
    #[schemars(transform = crate::volatile::mark)]
    pub certificate_expires_in_s: Option<u64>,
    /// When its certificate expires, in milliseconds since 1970.
    #[serde(default)]
    pub certificate_expires_at: Option<Time>,
    /// A problem that its operator should solve: an expiring certificate, a wrong clock, a full disk, or a removal from
    /// the domain.
    pub warning: Option<String>,
    /// The problems in `warning`, as separate entries.
    #[serde(default)]
    pub warnings: Vec<Warning>,
    /// Another node that uses this node's key.
    #[serde(default)]
    pub duplicate: Option<DuplicateNode>,
    /// Former name of `duplicate`.
    #[schemars(extend("deprecated" = true))]
    pub twin: Option<DuplicateNode>,
    /// Number of members of the domain, including this node.
    pub members: usize,
    /// The domain's other supernodes.
    pub supernodes: Vec<PeerSupernode>,
    /// Number of the domain's partners.
    pub partners: usize,
    /// The domain's federations, as supernodes know them.
    #[serde(default)]
    pub federations: Vec<FederationState>,
    /// Number of offers that it stores as a catalogue.
    pub catalogued: usize,
    /// Number of its contracts in force.
    pub contracts: usize,
    /// Number of its intents.
    pub intents: usize,
    /// Number of intents in each `state`, excluding deleted ones.
    #[serde(default)]
    pub states: BTreeMap<String, usize>,
    /// Number of its jobs that have not ended, whether or not a command is following them.
    #[serde(default)]
    pub unfinished_jobs: usize,
    /// Its ten oldest unfinished jobs.
    #[serde(default)]
    pub jobs: Vec<UnfinishedJob>,
    /// Number of ended contracts and intents whose data it keeps.
    #[serde(default)]
    pub kept: usize,
    /// The size of the data that it keeps for ended contracts and intents, as far as it is known.
    #[serde(default)]
    pub kept_bytes: u64,
    /// The GPUs that its container engine can give to workloads.
    #[serde(default)]
    pub gpus: Vec<Gpu>,
    /// The state of Docker or Podman, if the node uses one of them: `testing`, `ready` or `unusable`.
    #[serde(default)]
    pub engine: Option<EnumValue>,
    /// How a ready engine isolates the containers of other domains, as human-readable text.
    #[serde(default)]
    pub isolation: Option<String>,
    /// Number of times that it has started.
    pub starts: u32,
    /// Number of requests refused because of overload.
    #[serde(default)]
    pub refused_requests: u64,
    /// Former name of `refusedRequests`.
    #[schemars(extend("deprecated" = true))]
    pub turned_away: u64,
    /// The version of the program.
    pub version: EnumValue,
}

/// A job that has not ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct UnfinishedJob {
    /// The id of its intent.
    pub id: IntentId,
    /// Its name.
    pub name: String,
    /// Its state, as for intents.
    pub state: EnumValue,
    /// What it is waiting for, as a human-readable sentence.
    pub problem: Option<String>,
}

/// The domain of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Domain {
    /// The name that its members use for it.
    pub name: Option<String>,
    /// Its key, which identifies it regardless of its name.
    pub key: DomainKey,
}

/// Another supernode of the domain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PeerSupernode {
    /// Its node id.
    pub node: NodeId,
    /// Whether it is connected to this one.
    pub connected: bool,
}

/// A federation of the node's domain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FederationState {
    /// Its name.
    pub name: Option<String>,
    /// `Pending`, `Activated`, `Failed` or `Dissolved`.
    pub state: EnumValue,
}

/// Another node that uses this node's key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DuplicateNode {
    /// Its address.
    pub address: String,
    /// Whether members accept the other node and refuse this one.
    pub refused: bool,
    /// The member that has reported it, or this node itself.
    pub reported_by: NodeId,
    /// Former name of `reportedBy`.
    #[schemars(extend("deprecated" = true))]
    pub said_by: NodeId,
}

/// A problem that the operator should solve.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Warning {
    /// `removed`, `duplicate-key`, `issuers`, `certificate`, `clock`, `replication`, `disk`, `draining`, `connections`,
    /// `supernodes`, `partners`, `intents`, `schedules`, `silence`, `data`, `repaired`, `engine` or `gpus`.
    pub kind: EnumValue,
    /// The problem.
    pub text: String,
    /// The way to solve it.
    pub remedy: String,
    /// The intents that its text names; left out if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub intents: Vec<NamedIntent>,
}

/// An intent that a warning names.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NamedIntent {
    /// Its id.
    pub id: IntentId,
    /// Its name.
    pub name: String,
}

impl From<federation::Warning> for Warning {
    fn from(it: federation::Warning) -> Self {
        let federation::Warning { kind, text, remedy } = it;
        Self { kind: kind.name().into(), text, remedy, intents: Vec::new() }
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
