//! The persistent data of workloads: how long it lives, what a driver reports about it, and why it may be deleted.

mod status;

use std::collections::{BTreeMap, BTreeSet};

use kernel::{Key, Span};
use serde::{Deserialize, Serialize};

pub use self::status::DataStatus;
use crate::{
    application::ApplicationName,
    burst::{ContainerSet, SpareCpu},
    pod::MAX_CONTAINERS,
    workload::LogLine,
};

crate::growing!(DataTerms, DataOptions);

/// The reason for deleting persistent data. Exit codes, quotas, full disks, upgrades and restores are deliberately absent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Deletion {
    /// The owner of the data has asked for it.
    Owner,
    /// The provider's administrator has asked for it.
    Administrator,
    /// The time that the owner was told is over.
    Expired,
}

/// The parts of a workload that stay when it is stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Keep {
    /// Nothing: its data is deleted for this reason.
    Nothing(Deletion),
    /// Its data, for the stated time: persistent volumes, or its account at a service. Its owner has finished with it.
    Data,
    /// Its data and its stopped containers. Its owner means to come back, so the data may become overdue instead of expiring.
    Wanted,
    /// All that and, if it has ended, its result: the final status and the last lines of its log.
    All,
}

impl Keep {
    /// Returns the reason for deleting the data; `None` if it stays.
    pub const fn deletion(self) -> Option<Deletion> {
        match self {
            Self::Nothing(reason) => Some(reason),
            Self::Data | Self::Wanted | Self::All => None,
        }
    }
}

/// How a provider treats the data of its borrower.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct DataTerms {
    /// How long it keeps the data after the contract.
    pub kept_for: Span,
    /// Whether it has data from before.
    pub is_there: bool,
    /// Whether data that its owner has not deleted becomes overdue after that time, instead of expiring.
    pub becomes_overdue: bool,
}

/// The rules for files that a pod writes outside of the volumes that it declares.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum Lifetimes {
    /// Every start of a container begins from its image.
    #[default]
    Kubernetes,
    /// An image's `VOLUME` is persistent, and an unchanged container keeps its own files across restarts.
    Docker,
}

/// What the owner of a workload asks of its provider. Changing these never replaces a container.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct DataOptions {
    /// The rules for files outside of declared volumes.
    pub lifetimes: Lifetimes,
    /// The bytes that it may write beyond the storage that it has reserved.
    pub allowance: u64,
    /// Whether it runs again after its provider has stopped it, even if its restart policy is `never`.
    pub resumes: bool,
    /// Whether it has had persistent volumes here, and so must not start without them.
    pub expects_data: bool,
    /// Whether to look for newer images, even if containers from an earlier start are still there.
    pub renews_images: bool,
    /// Whether set-user-ID programs should work in new containers. This is for workloads that only name an image, and so can't
    /// use [`request_sudo`](crate::pod::Container::request_sudo).
    pub wants_sudo: bool,
    /// Whether it is a server that would wait for this provider instead of moving. Of a notice, it only needs its grace period.
    pub cannot_move: bool,
    /// Whether its owner has received the end of the log of the run that it stopped last.
    pub has_earlier_log: bool,
    /// Set if it depends on other workloads, or they depend on it.
    pub stop_order: Option<StopOrder>,
    /// Set by the provider if the owner's domain has a storage limit. It is never sent to other nodes.
    #[serde(skip)]
    pub budget: Option<StorageBudget>,
    /// The name of its application.
    pub application: Option<ApplicationName>,
    /// The containers for which the reserved CPU is no limit.
    pub burstable: ContainerSet,
    /// Set by the provider: the CPU that these containers may use in addition. It is never sent to other nodes.
    #[serde(skip)]
    pub spare_cpu: Option<SpareCpu>,
}

/// A storage limit that all workloads of a partner on one machine share, together with their images and library files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StorageBudget {
    /// The same for all workloads that share the limit.
    pub id: Key,
    /// The limit, in bytes.
    pub limit: u64,
    /// The bytes of it that the data of stopped workloads takes.
    pub stopped: u64,
}

impl StorageBudget {
    /// Creates a budget.
    pub const fn new(id: Key, limit: u64, stopped: u64) -> Self {
        Self { id, limit, stopped }
    }
}

/// The position of a workload in the shutdown of its application.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct StopOrder {
    /// The same for all workloads of the application, whichever contracts they have.
    pub application: Key,
    /// Of the workloads that stop together, those with a lower rank end first.
    pub rank: u8,
    /// The ranks of its containers among each other, in the order of the pod, init containers first.
    pub containers: [u8; MAX_CONTAINERS],
}

impl StopOrder {
    /// Creates a position.
    pub const fn new(application: Key, rank: u8) -> Self {
        Self { application, rank, containers: [0; MAX_CONTAINERS] }
    }

    /// Returns whether this workload should end before the other one is asked to stop.
    pub fn precedes(self, other: Self) -> bool {
        self.application == other.application && self.rank < other.rank
    }
}

/// What a driver needs to know about a pod, besides its specification.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PodOptions {
    /// The owner's options, with the allowance reduced to the room that the provider has for this borrower.
    pub data: DataOptions,
    /// The persistent volumes that the driver has reported before. Each must still exist if the pod mounts it. If none are known,
    /// [`DataOptions::expects_data`] applies to all volumes that the pod declares, or else to those of its images.
    pub volumes: BTreeSet<String>,
    /// The last lines of a run that ended while the owner was away. The new log begins with them.
    pub earlier_log: Vec<LogLine>,
    /// Whether it yields to all other programs of the machine.
    pub is_guest: bool,
    /// The time that it must get to stop if its provider's cluster preempts it; `None` under a firm contract.
    pub notice: Option<Span>,
    /// Whether it has outlived an earlier run of the node, and is about to be stopped. The driver only restores its network, and
    /// starts nothing.
    pub only_reconnects: bool,
    /// The name by which this node's operator knows its owner, for labels.
    pub owner: Option<String>,
}

/// A driver's report on the data of a pod.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct DataReport {
    /// The persistent volumes that exist or are missing, by names that only the driver interprets.
    pub volumes: BTreeSet<String>,
    /// Whether the pod can't start because an expected volume doesn't exist.
    pub is_missing: bool,
    /// Whether the pod mounts files that become persistent volumes when it changes them.
    pub has_writable_files: bool,
    /// The bytes in its volumes and containers, as last measured.
    pub bytes: u64,
    /// The bytes of the images and library files that all pods with its [`StorageBudget`] are using.
    pub shared_bytes: u64,
    /// The persistent volumes that exist, by their keys in the pod.
    pub usage: BTreeMap<String, VolumeUsage>,
    /// Problems that the owner should know of, although the pod runs.
    pub warnings: Vec<String>,
}

/// How full a persistent volume is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct VolumeUsage {
    /// The bytes in it, as last measured.
    pub bytes: u64,
    /// The most bytes that it may hold; `None` if it has no limit of its own.
    pub size: Option<u64>,
    /// The space that the provider has set aside for it, if any. This can differ from the declared size.
    pub capacity: Option<u64>,
}

/// What a provider tells the owner about the persistent volumes of a workload.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum VolumeState {
    /// They exist, and the workload may have written to them.
    Present,
    /// An expected one doesn't exist, so the workload doesn't start.
    Missing,
    /// There are none yet, but a mounted file becomes one if the workload changes it, which may be as late as its exit.
    Possible,
}

impl DataReport {
    /// Returns the state of the pod's persistent volumes; `None` if there is nothing to tell.
    pub fn state(&self) -> Option<VolumeState> {
        if self.is_missing {
            return Some(VolumeState::Missing);
        }
        if self.volumes.is_empty() {
            return self.has_writable_files.then_some(VolumeState::Possible);
        }
        Some(VolumeState::Present)
    }
}
