//! `/v1/evictions`: workloads that the owner of this machine keeps off it.

use kernel::{Key, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Another node's workload that was stopped on this machine, and isn't allowed to run here again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Eviction {
    /// The eviction's id.
    pub id: Key,
    /// The partner or member that the workload belongs to.
    pub owner: String,
    /// The workload's name, as in `GET /v1/ps`. The eviction also covers its other replicas.
    pub name: String,
    /// The reason that the workload's owner is given.
    pub reason: Option<String>,
    /// When the workload was evicted, in milliseconds since 1970.
    pub since: Time,
}

/// The body of `POST /v1/evictions`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct EvictBody {
    /// The name of a workload or an application in `GET /v1/ps`, optionally as `OWNER/NAME`, or the id of its contract.
    pub workload: String,
    /// A message for the workload's owner: one line of at most 160 characters.
    pub reason: Option<String>,
}

impl From<&rear::Eviction> for Eviction {
    fn from(eviction: &rear::Eviction) -> Self {
        let rear::Eviction { owner, name, reason, since, .. } = eviction.clone();
        Self { id: eviction.id(), owner, name, reason, since }
    }
}
