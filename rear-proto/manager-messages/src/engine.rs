//! The state of the node's container engine.

/// What the latest trial of Docker or Podman has shown.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EngineState {
    /// The first trial is still running.
    Testing,
    /// It runs containers. `isolation` describes those of other domains.
    Ready { isolation: String },
    /// It is missing, or has failed the trial. Both texts are for the operator.
    Unusable { cause: String, remedy: String },
}
