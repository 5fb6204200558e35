//! The kinds of workloads.

use serde::{Deserialize, Serialize};

/// What a replica is for. It is decided when the intent is submitted, and stored with the replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Kind {
    /// Others connect to it, and it runs until it is stopped.
    #[default]
    Server,
    /// It runs to completion, so a restart loses its work.
    Job,
    /// A slot, which runs one task of a job after another.
    Tasks,
    /// An account at a service that a node offers.
    UsedService,
    /// Capacity that other intents run in.
    Capacity,
}
