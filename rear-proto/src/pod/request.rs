//! The calls to a pod, including those that a kubelet doesn't have.
//!
//! A provider refuses JSON that it doesn't know, so it never ignores an option.

use serde::{Deserialize, Serialize};

use super::{PodAction, PodCall, Streams, Upgrade};

/// Any call to a pod.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum PodRequest {
    /// Runs a command with options.
    Command(PodCommand),
    /// Restarts the container with this name, while the others keep running.
    Restart(String),
    /// Names some files that the containers have written outside volumes, as a JSON list. The pod needn't run.
    OwnFiles,
    /// A call that a kubelet has too.
    #[serde(untagged)]
    Call(PodCall),
}

/// A command for a container.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct PodCommand {
    /// The container.
    pub container: String,
    /// The command with its arguments. A one-off container passes it to its entry point, and has its own by default.
    pub command: Vec<String>,
    /// The streams that the client wants.
    pub streams: Streams,
    /// How the client wants to upgrade its connection.
    pub upgrade: Option<Upgrade>,
    /// `USER` or `USER:GROUP`, by name or number; by default that of the container.
    pub user: Option<String>,
    /// Whether it runs in a new container with the same settings, which is removed afterwards.
    pub one_off: bool,
    /// Replaces the entry point of a one-off container; an empty text removes it.
    pub entry_point: Option<String>,
}

impl PodRequest {
    /// Returns whether it only reads the files of containers, which needn't run for that.
    pub const fn reads_files(&self) -> bool {
        matches!(self, Self::OwnFiles | Self::Call(PodCall { action: PodAction::Read { .. }, .. }))
    }
}

impl From<PodCall> for PodRequest {
    fn from(call: PodCall) -> Self {
        Self::Call(call)
    }
}

impl From<PodCommand> for PodRequest {
    /// A command without options becomes a kubelet's call, which clusters can serve too.
    fn from(command: PodCommand) -> Self {
        match command {
            PodCommand { container, command, streams, upgrade, user: None, one_off: false, entry_point: None } => {
                Self::Call(PodCall { action: PodAction::Exec { container, command, streams }, upgrade })
            }
            command => Self::Command(command),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn only_commands_without_options_are_calls_of_a_kubelet() {
        for (request, is_known) in [
            (PodCommand::default().into(), true),
            (PodCommand { user: Some("0".to_owned()), ..PodCommand::default() }.into(), false),
            (PodCommand { one_off: true, ..PodCommand::default() }.into(), false),
            (PodRequest::Restart("db".to_owned()), false),
            (PodRequest::OwnFiles, false),
        ] {
            let json = serde_json::to_string(&request).unwrap();
            assert_eq!(serde_json::from_str::<PodCall>(&json).is_ok(), is_known, "{json}");
            assert_eq!(serde_json::from_str::<PodRequest>(&json).unwrap(), request);
        }
        assert!(serde_json::from_str::<PodRequest>(r#"{"command":{"oneOff":true}}"#).is_ok());
        assert!(serde_json::from_str::<PodRequest>(r#"{"command":{"detached":true}}"#).is_err());
    }
}
