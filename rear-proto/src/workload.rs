//! Workloads, as borrowers send them to a provider: the image, the resources, and the permissions.

use std::{collections::BTreeMap, sync::Arc};

use kernel::{Digest, Key, Resources, Span};
use serde::{Deserialize, Serialize};

pub use crate::{
    cause::{Cause, Reason},
    pod::Restart,
};
use crate::{
    library::Reference,
    pod::{Pod, VolumeSource},
};

/// Name of the runtime for containers, in offers and selectors.
pub const CONTAINERS: &str = "oci";

/// One replica of a workload, as managers, messages and the provider's rows have it. Two deployments that differ can't
/// share a running instance, so anything that may change while it runs belongs in its
/// [options](crate::data::DataOptions).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Deployment {
    /// The name from the intent, with the replica's number if there are several (`web`, `web-1`).
    pub name: String,
    /// The program to run.
    pub program: Program,
    /// The resources that it may use; within the contract's partition.
    pub resources: Resources,
    /// The ports that it serves.
    pub ports: Vec<Port>,
    /// The arguments of a component or a single container. A pod has its own.
    pub args: Vec<String>,
    /// The environment of a component or a single container.
    pub env: BTreeMap<String, String>,
    /// The restart policy.
    pub restart: Restart,
    /// The longest time that it may run.
    pub wall: Option<Span>,
    /// The outside hosts that it wants to reach; the provider must allow them too.
    pub reach: Vec<String>,
    /// Whether it belongs to a batch job.
    pub purpose: Purpose,
}

crate::growing!(Deployment);

/// What a replica runs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Program {
    /// A WebAssembly component.
    Component {
        /// SHA-256 digest of the component.
        digest: Digest,
        /// Size of the component in bytes.
        size: u64,
        /// References to files of the borrower's library, by the folders at which the component finds them.
        mounts: BTreeMap<String, String>,
    },
    /// A single container, by the reference of its image.
    Container(String),
    /// Containers that run together.
    Pod(#[serde(with = "as_json")] Arc<Pod>),
    /// No program, but an [account](crate::account) at a service that the provider offers.
    Account {
        /// The name of the service in its offer.
        service: String,
    },
}

/// Whether a replica belongs to a batch job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Purpose {
    /// It runs tasks one after another. It only accepts connections that know its key.
    Worker {
        /// The key of its job.
        key: Key,
    },
    /// It is a single task.
    Task,
    /// It belongs to no job.
    Other,
}

impl Deployment {
    /// Creates a deployment that has no resources, ports or settings, and is always restarted.
    pub fn new(name: String, program: Program) -> Self {
        Self {
            name,
            program,
            resources: Resources::default(),
            ports: Vec::new(),
            args: Vec::new(),
            env: BTreeMap::new(),
            restart: Restart::Always,
            wall: None,
            reach: Vec::new(),
            purpose: Purpose::Other,
        }
    }

    /// Returns its pod, if its program is one.
    pub fn pod(&self) -> Option<&Pod> {
        if let Program::Pod(pod) = &self.program { Some(pod) } else { None }
    }

    /// Returns the deployment without any variables.
    #[must_use]
    pub fn without_variables(mut self) -> Self {
        self.env.clear();
        if let Program::Pod(pod) = &mut self.program {
            let Pod { init_containers, containers, .. } = Arc::make_mut(pod);
            for container in init_containers.iter_mut().chain(containers) {
                container.env.clear();
            }
        }
        self
    }

    /// Returns whether it is a container or a pod.
    pub const fn has_containers(&self) -> bool {
        matches!(self.program, Program::Container(_) | Program::Pod(_))
    }

    /// Returns whether it is an account at a service.
    pub const fn is_account(&self) -> bool {
        matches!(self.program, Program::Account { .. })
    }

    /// Returns whether it is a pod with a [worker](crate::tasks).
    pub fn has_worker(&self) -> bool {
        self.pod().is_some_and(Pod::has_worker)
    }

    /// Returns whether it declares persistent volumes.
    pub fn keeps_data(&self) -> bool {
        self.pod().is_some_and(Pod::keeps_data)
    }

    /// Returns whether its provider needs the runtime [`COMPOSE`](crate::pod::COMPOSE).
    pub fn needs_compose(&self) -> bool {
        self.pod().is_some_and(Pod::needs_compose)
    }

    /// Returns whether its ports are open while it is not ready, too.
    pub fn is_open_unready(&self) -> bool {
        self.pod().is_some_and(|pod| pod.open_unready)
    }

    /// Returns the name of the driver that runs it.
    pub const fn runtime(&self) -> &'static str {
        match self.program {
            Program::Component { .. } => "wasm",
            Program::Container(_) | Program::Pod(_) => CONTAINERS,
            Program::Account { .. } => "service",
        }
    }

    /// Returns the digest of what the provider needs besides the deployment: a component, or the bundle of a pod.
    pub fn needs(&self) -> Option<Digest> {
        match &self.program {
            Program::Component { digest, .. } => Some(*digest),
            Program::Pod(pod) => pod.bundle,
            Program::Container(_) | Program::Account { .. } => None,
        }
    }

    /// Returns the references of its images and files to its owner's library.
    pub fn library_references(&self) -> Vec<Reference> {
        self.program.library_references()
    }
}

impl Program {
    /// Returns the references of its images and files to its owner's library.
    pub fn library_references(&self) -> Vec<Reference> {
        let references: Vec<&String> = match self {
            Self::Component { mounts, .. } => mounts.values().collect(),
            Self::Container(image) => vec![image],
            Self::Pod(pod) => {
                let mut references: Vec<_> = pod.all_containers().map(|container| &container.image).collect();
                for volume in &pod.volumes {
                    if let VolumeSource::Library { reference } = &volume.source {
                        references.push(reference);
                    }
                }
                references.retain(|reference| Reference::is_one(reference));
                references
            }
            Self::Account { .. } => Vec::new(),
        };
        references.into_iter().filter_map(|reference| reference.parse().ok()).collect()
    }
}

/// Encodes a pod as a JSON text, because most of its fields are optional. Decoding doesn't check the pod, so that the
/// rows of earlier releases stay readable.
mod as_json {
    use std::sync::Arc;

    use serde::{Deserialize, Deserializer, Serializer, de::Error as _};

    use crate::pod::Pod;

    pub(super) fn serialize<S: Serializer>(pod: &Arc<Pod>, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&pod.to_json())
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Arc<Pod>, D::Error> {
        serde_json::from_str(&String::deserialize(deserializer)?).map(Arc::new).map_err(D::Error::custom)
    }
}

/// A port that a workload serves.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Port {
    /// Its name (`http`).
    pub name: String,
    /// Its number.
    pub port: u16,
}

/// The status of a replica, as its provider reports it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Status {
    /// The provider is starting it.
    Starting,
    /// Running.
    Running,
    /// It ended with success.
    Succeeded,
    /// It failed, and the provider won't restart it.
    Failed {
        /// The reason.
        reason: Reason,
    },
    /// It failed, and the provider will restart it.
    BackingOff {
        /// The reason.
        reason: Reason,
        /// The wait before the restart.
        delay: Span,
    },
    /// It was stopped on request.
    Stopped,
}

impl Status {
    /// Returns the cause of a failure or a restart, if it is known.
    pub const fn cause(&self) -> Option<Cause> {
        match self {
            Self::Failed { reason } | Self::BackingOff { reason, .. } => reason.cause,
            Self::Starting | Self::Running | Self::Succeeded | Self::Stopped => None,
        }
    }
}

impl Status {
    /// Returns whether the replica has ended by itself and won't be restarted.
    pub const fn is_final(&self) -> bool {
        match self {
            Self::Succeeded | Self::Failed { .. } => true,
            Self::Starting | Self::Running | Self::BackingOff { .. } | Self::Stopped => false,
        }
    }

    /// Returns whether it no longer runs: it has ended by itself, or was stopped.
    pub const fn has_ended(&self) -> bool {
        self.is_final() || matches!(self, Self::Stopped)
    }
}

/// A line that a workload printed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogLine {
    /// The line's number since the workload was deployed, from 0.
    pub seq: u64,
    /// Whether the workload printed it to standard error.
    pub stderr: bool,
    /// The text, without the line break.
    pub text: String,
}

impl LogLine {
    /// Follows the service's name at the start of each line, if several services of a compose file share a pod.
    pub const SERVICE_SEPARATOR: &'static str = " | ";

    /// Reads the complete log of an ended workload, whose lines are in order. Returns the lines from number `from` on,
    /// and the number to request next.
    ///
    /// As in a growing log, the next number is never beyond the end: a caller that starts at the greatest number learns
    /// where the log ends.
    pub fn read_from(lines: &[Self], from: u64) -> (Vec<Self>, u64) {
        let rest = lines.iter().filter(|line| line.seq >= from).cloned().collect();
        let next = lines.last().map_or(from, |line| line.seq.saturating_add(1));
        (rest, next)
    }

    /// Drops the oldest lines beyond both limits, and truncates a single line that is over the limit for the bytes of text.
    pub fn keep_last(lines: &mut Vec<Self>, count: usize, bytes: usize) {
        let mut left = bytes;
        let fitting = lines.iter().rev().take(count).take_while(|line| {
            let fits = line.text.len() <= left;
            left = left.saturating_sub(line.text.len());
            fits
        });
        let kept = fitting.count().max(count.min(1)).min(lines.len());
        lines.drain(..lines.len() - kept);
        if let Some(line) = lines.first_mut() {
            let end = (0..=bytes.min(line.text.len())).rev().find(|end| line.text.is_char_boundary(*end));
            line.text.truncate(end.unwrap_or(0));
        }
    }
}
