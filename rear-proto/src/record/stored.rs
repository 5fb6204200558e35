//! Workloads, prices and logs in the form in which rows store them, separate from the types in messages and the API.
//!
//! Rows have no field names, so these types never change. When another type gets a field, the conversions here stop
//! compiling, and the rows stay as they are. A record that must store the new field puts it after these types, in a
//! type of its own and under its next version.
//!
//! Rows contain ids, times and amounts unchanged. The same holds for enums from messages whose variants have no fields,
//! such as [`Restart`]: tests on golden bytes check their numbers.

use std::collections::BTreeMap;

use kernel::{Digest, Quantity, Span};
use serde::{Deserialize, Serialize};

use crate::{
    price::{self, Currency, Money, Period},
    workload::{self, Restart},
};

/// A workload.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Workload {
    /// Its name.
    pub name: String,
    /// The program to run.
    pub image: Image,
    /// The resources that it may use.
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
    /// The outside hosts that it wants to reach.
    pub reach: Vec<String>,
}

/// The program to run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Image {
    /// A WebAssembly component.
    Wasm {
        /// SHA-256 digest of the component.
        digest: Digest,
        /// Size of the component in bytes.
        size: u64,
    },
    /// A container image, by reference.
    Oci(String),
    /// A pod, as JSON.
    Pod(String),
    /// No program: capacity for other intents. Only rows of intents have it.
    Capacity,
    /// No program: an account at the offered service with this name.
    Service(String),
    /// A WebAssembly component that reads files of the customer's library.
    Component {
        /// SHA-256 digest of the component.
        digest: Digest,
        /// Size of the component in bytes.
        size: u64,
        /// References to the files, by their folders.
        mounts: BTreeMap<String, String>,
    },
}

/// An amount of each resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Resources {
    /// Cores.
    pub cpu: Quantity,
    /// Bytes of memory.
    pub memory: Quantity,
    /// Number of workloads.
    pub pods: Quantity,
    /// Bytes of storage.
    pub storage: Quantity,
    /// Number of accelerators.
    pub gpu: Quantity,
}

/// A port that a workload serves.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Port {
    /// Its name.
    pub name: String,
    /// Its number.
    pub port: u16,
}

/// The status of a workload.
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
        reason: String,
    },
    /// It failed, and the provider will restart it.
    BackingOff {
        /// The reason.
        reason: String,
        /// The wait before the restart.
        delay: Span,
    },
    /// It was stopped on request.
    Stopped,
}

/// A line that a workload printed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogLine {
    /// Its number.
    pub seq: u64,
    /// Whether the workload printed it to standard error.
    pub stderr: bool,
    /// The text.
    pub text: String,
}

/// An amount of money per period.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rate {
    /// The amount.
    pub amount: Money,
    /// The currency.
    pub currency: Currency,
    /// The period.
    pub period: Period,
}

impl From<workload::Workload> for Workload {
    fn from(workload: workload::Workload) -> Self {
        let workload::Workload { name, image, resources, ports, args, env, restart, wall, reach } = workload;
        let ports = ports.into_iter().map(|workload::Port { name, port }| Port { name, port }).collect();
        Self { name, image: image.into(), resources: resources.into(), ports, args, env, restart, wall, reach }
    }
}

impl From<Workload> for workload::Workload {
    fn from(workload: Workload) -> Self {
        let Workload { name, image, resources, ports, args, env, restart, wall, reach } = workload;
        let ports = ports.into_iter().map(|Port { name, port }| workload::Port { name, port }).collect();
        Self { name, image: image.into(), resources: resources.into(), ports, args, env, restart, wall, reach }
    }
}

impl From<workload::Image> for Image {
    fn from(image: workload::Image) -> Self {
        match image {
            workload::Image::Wasm { digest, size } => Self::Wasm { digest, size },
            workload::Image::Oci(reference) => Self::Oci(reference),
            workload::Image::Pod(text) => Self::Pod(text),
            workload::Image::Service { name, extensions: _ } => Self::Service(name),
            workload::Image::Component { digest, size, mounts, extensions: _ } => {
                Self::Component { digest, size, mounts }
            }
        }
    }
}

impl From<Image> for workload::Image {
    fn from(image: Image) -> Self {
        match image {
            Image::Wasm { digest, size } => Self::Wasm { digest, size },
            Image::Oci(reference) => Self::Oci(reference),
            Image::Pod(text) => Self::Pod(text),
            // A provider refuses an image without a name.
            Image::Capacity => Self::Oci(String::new()),
            Image::Service(name) => Self::Service { name, extensions: Default::default() },
            Image::Component { digest, size, mounts } => {
                Self::Component { digest, size, mounts, extensions: Default::default() }
            }
        }
    }
}

impl From<kernel::Resources> for Resources {
    fn from(resources: kernel::Resources) -> Self {
        let kernel::Resources { cpu, memory, pods, storage, gpu } = resources;
        Self { cpu, memory, pods, storage, gpu }
    }
}

impl From<Resources> for kernel::Resources {
    fn from(resources: Resources) -> Self {
        let Resources { cpu, memory, pods, storage, gpu } = resources;
        Self { cpu, memory, pods, storage, gpu }
    }
}

impl From<workload::Status> for Status {
    fn from(status: workload::Status) -> Self {
        match status {
            workload::Status::Starting => Self::Starting,
            workload::Status::Running => Self::Running,
            workload::Status::Succeeded => Self::Succeeded,
            workload::Status::Failed { reason } => Self::Failed { reason: reason.into() },
            workload::Status::BackingOff { reason, delay } => Self::BackingOff { reason: reason.into(), delay },
            workload::Status::Stopped => Self::Stopped,
        }
    }
}

impl From<Status> for workload::Status {
    fn from(status: Status) -> Self {
        match status {
            Status::Starting => Self::Starting,
            Status::Running => Self::Running,
            Status::Succeeded => Self::Succeeded,
            Status::Failed { reason } => Self::Failed { reason: reason.into() },
            Status::BackingOff { reason, delay } => Self::BackingOff { reason: reason.into(), delay },
            Status::Stopped => Self::Stopped,
        }
    }
}

impl From<workload::LogLine> for LogLine {
    fn from(line: workload::LogLine) -> Self {
        let workload::LogLine { seq, stderr, text } = line;
        Self { seq, stderr, text }
    }
}

impl From<LogLine> for workload::LogLine {
    fn from(line: LogLine) -> Self {
        let LogLine { seq, stderr, text } = line;
        Self { seq, stderr, text }
    }
}

impl From<price::Rate> for Rate {
    fn from(rate: price::Rate) -> Self {
        let price::Rate { amount, currency, period } = rate;
        Self { amount, currency, period }
    }
}

impl From<Rate> for price::Rate {
    fn from(rate: Rate) -> Self {
        let Rate { amount, currency, period } = rate;
        Self { amount, currency, period }
    }
}
