//! `GET /v1/doctor`: checks of a node, and `tombolo doctor --json`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::EnumValue;

/// The results of all checks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Checkup {
    /// `true` unless a check has failed.
    pub ok: bool,
    /// The checks.
    pub checks: Vec<Check>,
}

/// One of the checks made by `tombolo doctor`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Check {
    /// The check's name, which stays the same in later versions.
    pub id: EnumValue,
    /// The check's result.
    pub result: Outcome,
    /// What the check found.
    pub found: String,
    /// How to fix the problem, if there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remedy: Option<String>,
    /// The ids of the nodes that have the problem; left out if it concerns no other nodes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<kernel::NodeId>,
}

/// The result of a check.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Outcome {
    /// There is no problem.
    Ok,
    /// Something may become a problem.
    Warning,
    /// A part of the node doesn't work.
    Failed,
    /// It needs a running daemon, or a part that this node doesn't have.
    Skipped,
}

impl Check {
    /// There is no problem.
    pub fn ok(id: &'static str, found: impl Into<String>) -> Self {
        Self { id: id.into(), result: Outcome::Ok, found: found.into(), remedy: None, nodes: Vec::new() }
    }

    /// The check was impossible or needless.
    pub fn skipped(id: &'static str, found: impl Into<String>) -> Self {
        Self { result: Outcome::Skipped, ..Self::ok(id, found) }
    }

    /// Something may become a problem.
    pub fn warning(id: &'static str, found: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self { result: Outcome::Warning, remedy: Some(remedy.into()), ..Self::ok(id, found) }
    }

    /// A part of the node doesn't work.
    pub fn failed(id: &'static str, found: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self { result: Outcome::Failed, ..Self::warning(id, found, remedy) }
    }
}
