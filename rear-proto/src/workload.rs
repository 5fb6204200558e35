//! Workloads, as consumers send them to a provider: the image, the resources, and the permissions.

use std::collections::BTreeMap;

use kernel::{Digest, Resources, Span};
use serde::{Deserialize, Serialize};

pub use crate::cause::{Cause, Reason};
use crate::{
    library::{self, Reference},
    pod::{Pod, VolumeSource},
    wire::extensions::Extensions,
};

/// Name of the runtime for containers, in offers and selectors.
pub const CONTAINERS: &str = "oci";

/// One replica of a workload, as the consumer sends it to its provider in a
/// [`Deploy`](crate::fabric::FabricRequest::Deploy).
///
/// Messages have no field names, so new data goes into an [extension](crate::extensions::fabric_request) of the request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Workload {
    /// The name from the intent, with the replica's number if there are several (`web`, `web-1`).
    pub name: String,
    /// The program to run.
    pub image: Image,
    /// The resources that it may use; within the contract's partition.
    pub resources: Resources,
    /// The ports that it serves.
    pub ports: Vec<Port>,
    /// Its arguments.
    pub args: Vec<String>,
    /// Its environment.
    pub env: BTreeMap<String, String>,
    /// The restart policy.
    pub restart: Restart,
    /// The longest time that it may run.
    pub wall: Option<Span>,
    /// The outside hosts that it wants to reach; the provider must allow them too.
    pub reach: Vec<String>,
}

/// The program to run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Image {
    /// A WebAssembly component, by digest and size.
    Wasm {
        /// SHA-256 digest of the component.
        digest: Digest,
        /// Size of the component in bytes.
        size: u64,
    },
    /// A container image, by reference.
    Oci(String),
    /// Containers that run together: a [`Pod`] as JSON, which has its own arguments and variables.
    Pod(String),
    /// No program, but an [account](crate::account) at a service that the provider offers.
    Service {
        /// The name of the service in its offer.
        name: String,
        /// Fields added by later versions.
        extensions: Extensions,
    },
    /// A WebAssembly component that reads files of the customer's library.
    Component {
        /// SHA-256 digest of the component.
        digest: Digest,
        /// Size of the component in bytes.
        size: u64,
        /// References to the files, by the folders at which the component finds them.
        mounts: BTreeMap<String, String>,
        /// Fields added by later versions.
        extensions: Extensions,
    },
}

impl Image {
    /// Returns the digest of the data that the provider needs besides the message: a component, or the bundle of a pod.
    pub fn needs(&self) -> Option<Digest> {
        match self {
            Self::Wasm { digest, .. } | Self::Component { digest, .. } => Some(*digest),
            Self::Oci(_) | Self::Service { .. } => None,
            Self::Pod(text) => Pod::from_json(text).ok()?.bundle,
        }
    }

    /// Returns the references of a container's image, or of a pod's images and files, to the customer's library.
    pub fn library_references(&self) -> Vec<Reference> {
        let mut pod = match self {
            Self::Wasm { .. } | Self::Service { .. } => return Vec::new(),
            Self::Oci(image) => return image.parse().into_iter().collect(),
            Self::Component { mounts, .. } => return mounts.values().filter_map(|mount| mount.parse().ok()).collect(),
            Self::Pod(text) => Pod::from_json(text).unwrap_or_default(),
        };
        pod.references_mut().filter_map(|reference| reference.parse().ok()).collect()
    }

    /// Returns the words among the runtimes of an offer that it needs besides [`Self::runtime`].
    pub fn library_words(&self) -> Vec<&'static str> {
        let pod = match self {
            Self::Wasm { .. } | Self::Service { .. } => return Vec::new(),
            Self::Component { .. } => return vec![library::FILES],
            Self::Oci(image) => return Reference::is_one(image).then_some(library::IMAGES).into_iter().collect(),
            Self::Pod(text) => Pod::from_json(text).unwrap_or_default(),
        };
        let has_image = pod.all_containers().any(|container| Reference::is_one(&container.image));
        let has_files = pod.volumes.iter().any(|volume| matches!(volume.source, VolumeSource::Library { .. }));
        has_image.then_some(library::IMAGES).into_iter().chain(has_files.then_some(library::FILES)).collect()
    }

    /// Returns whether it is a pod with a [worker](crate::tasks).
    pub fn has_worker(&self) -> bool {
        matches!(self, Self::Pod(text) if Pod::from_json(text).is_ok_and(|pod| pod.has_worker()))
    }

    /// Returns whether it is a pod whose provider needs the runtime [`COMPOSE`](crate::pod::COMPOSE).
    pub fn needs_compose(&self) -> bool {
        matches!(self, Self::Pod(text) if Pod::from_json(text).is_ok_and(|pod| pod.needs_compose()))
    }

    /// Returns whether it is a pod whose ports are open while it is not ready, too.
    pub fn is_open_unready(&self) -> bool {
        matches!(self, Self::Pod(text) if Pod::from_json(text).is_ok_and(|pod| pod.open_unready))
    }

    /// Returns whether a workload has data that survives its restarts, but not its contract.
    pub fn keeps_data(&self) -> bool {
        match self {
            Self::Pod(text) => Pod::from_json(text).is_ok_and(|pod| pod.keeps_data()),
            Self::Wasm { .. } | Self::Oci(_) | Self::Service { .. } | Self::Component { .. } => false,
        }
    }

    /// Returns the name of the driver that runs this image.
    pub const fn runtime(&self) -> &'static str {
        match self {
            Self::Wasm { .. } | Self::Component { .. } => "wasm",
            Self::Oci(_) | Self::Pod(_) => CONTAINERS,
            Self::Service { .. } => "service",
        }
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

/// The restart policy of a workload: whether the provider starts it again after it has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum Restart {
    /// Restarts it, even after a success.
    Always,
    /// Restarts it after a failure.
    #[default]
    OnFailure,
    /// Doesn't restart it.
    Never,
    /// Starts it again only if its provider has stopped or lost it, not if its program has exited.
    OnInterruption,
}

impl Restart {
    /// Returns whether a program that fails by itself starts again.
    pub const fn after_failure(self) -> bool {
        matches!(self, Self::Always | Self::OnFailure)
    }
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
