//! Other nodes whose version of Tombolo can't work with this node's.

use kernel::{IntentId, NodeId, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A version of Tombolo that can't work with this node's.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct OtherVersion {
    /// The version, such as `0.5.0`, if the other node has reported it.
    pub version: Option<String>,
    /// `true` if the other node must be upgraded, or `false` if this one must.
    pub is_older: bool,
}

impl OtherVersion {
    /// Says what the node with this name runs.
    pub fn finding(&self, name: &str) -> String {
        match (&self.version, self.is_older) {
            (Some(version), _) => format!("{name} runs Tombolo {version}, which can't work with this version"),
            (None, true) => format!("{name} runs an older version of Tombolo, which can't work with this one"),
            (None, false) => format!("{name} runs a newer version of Tombolo, which can't work with this one"),
        }
    }

    /// Says who must upgrade.
    pub const fn remedy(&self) -> &'static str {
        if self.is_older { "ask its operator to upgrade" } else { "upgrade this node" }
    }

    /// Joins the finding and the remedy.
    pub fn sentence(&self, name: &str) -> String {
        format!("{}: {}", self.finding(name), self.remedy())
    }
}

/// A node that is unreachable until it or this node is upgraded.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct IncompatiblePeer {
    /// The node's id.
    pub node: NodeId,
    /// The node's name or, for a partner's supernode, your name for the partner.
    pub name: String,
    /// The node's version.
    #[serde(flatten)]
    pub other: OtherVersion,
    /// This node's intents that run or have data on the other node, or that are reached through it.
    pub intents: Vec<StrandedIntent>,
    /// The problem.
    pub text: String,
    /// Who must upgrade, and when volumes may be deleted otherwise.
    pub remedy: String,
}

impl IncompatiblePeer {
    /// Joins the problem and the remedy.
    pub fn sentence(&self) -> String {
        format!("{}: {}", self.text, self.remedy)
    }
}

/// An intent that depends on a node with an incompatible version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct StrandedIntent {
    /// The intent's id.
    pub id: IntentId,
    /// The intent's name.
    pub name: String,
    /// When the provider may delete the intent's volumes, in milliseconds since 1970; `null` if it has none, or if the
    /// provider keeps them until somebody deletes them.
    pub deletable_after: Option<Time>,
}
