//! `/v1/volumes`, `/v1/hosted/volumes` and `/v1/backups`: the data of applications.

use kernel::{AllocationId, IntentId, NodeId, Quantity, Span, Time};
use rear_proto::user::UserName;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{EnumValue, VolumeState};

/// The value of the `Upgrade` header for the stream to a volume.
pub const VOLUME_PROTOCOL: &str = "tombolo-volume";

/// A volume of one of this node's applications.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Volume {
    /// Identifies this copy of the volume. It changes when the volume moves.
    pub id: String,
    /// `APPLICATION/VOLUME`. If the application's name is ambiguous, the start of its id is used instead.
    pub name: String,
    /// The application's id.
    pub intent: IntentId,
    /// The application's user; left out if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<UserName>,
    /// The workload that the volume belongs to.
    pub workload: String,
    /// The volume's name at its provider.
    pub key: String,
    /// Where services mount the volume.
    pub mounts: Vec<VolumeMount>,
    /// `InUse`; `Idle` if its services aren't running; `Unused` if no service mounts it; `Kept` if its application has been
    /// deleted; or `Missing` if the provider has lost it.
    pub state: VolumeState,
    /// The node that stores the volume, or the supernode through which that node is reached.
    pub node: NodeId,
    /// The volume's size limit; `null` if the volume counts towards its workload's storage limit instead, as volumes
    /// declared in an image do.
    pub size_bytes: Option<u64>,
    /// The space that a Kubernetes cluster has set aside for the volume; left out for other providers. It differs from
    /// `sizeBytes` if the cluster couldn't resize the volume.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub capacity_bytes: Option<u64>,
    /// The disk space that the volume used when it was last measured; `null` if the provider hasn't reported it.
    pub used_bytes: Option<u64>,
    /// When the provider may delete the volume, in milliseconds since 1970; `null` while its workload has a contract.
    pub kept_until: Option<Time>,
    /// Whether the volume is only marked as overdue at that time, instead of being deleted; left out if false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub becomes_overdue: bool,
    /// The user's folder or file that the volume stands for; left out for other volumes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub local: Option<LocalMount>,
}

impl Volume {
    /// Returns the two parts of its name.
    pub fn names(&self) -> (&str, &str) {
        self.name.split_once('/').unwrap_or((&self.name, ""))
    }

    /// Returns the bytes that it can really hold.
    pub fn actual_size(&self) -> Option<u64> {
        self.capacity_bytes.or(self.size_bytes)
    }

    /// Returns how full it is.
    pub fn used_percent(&self) -> Option<u64> {
        self.used_bytes?.saturating_mul(100).checked_div(self.actual_size()?)
    }
}

/// A folder or file of the user that containers can write to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LocalMount {
    /// Its path, which is relative to the project's folder if it is inside.
    pub path: String,
    /// Whether it is a single file.
    pub is_file: bool,
    /// Whether its files have been fetched since its workload last ran.
    pub is_home: bool,
    /// When its volume was created or last emptied, in milliseconds since 1970.
    pub created_at: Time,
}

/// Where a service mounts a volume.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct VolumeMount {
    /// The service or container.
    pub service: String,
    /// The path in the container.
    pub path: String,
}

/// A volume that this node stores.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HostedVolume {
    /// The allocation that the volume belongs to.
    pub allocation: AllocationId,
    /// The name of the volume's owner; `null` for this node's own volumes, or if the owner is unknown.
    #[serde(rename = "customer")]
    pub borrower: Option<String>,
    /// The workload that the volume belongs to.
    pub workload: String,
    /// The volume's name within its workload.
    pub name: String,
    /// `InUse`, `Kept` after its contract has ended, or `Overdue` after its retention period.
    pub state: EnumValue,
    /// The disk space that the volume used when it was last measured.
    pub used_bytes: u64,
}

/// The body of `PUT /v1/volumes/{id}/size`, which resizes a volume.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ResizeBody {
    /// The new size, such as `20Gi`.
    pub size: Quantity,
}

/// The backups of an application's volumes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ApplicationBackups {
    /// The application's name.
    pub application: String,
    /// The time between scheduled backups; `null` if there is no schedule.
    pub every: Option<Span>,
    /// How many scheduled backups are kept, and how many of those made by hand.
    pub keep: u16,
    /// The complete backups, oldest first.
    pub backups: Vec<Backup>,
    /// The progress of the running backup; `null` if none is running.
    pub running: Option<CopyProgress>,
    /// Why the last attempt failed; `null` if it succeeded.
    pub failure: Option<String>,
}

/// A backup of an application's volumes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Backup {
    /// Its number, which is unique within the application.
    pub number: u64,
    /// When it started, in milliseconds since 1970.
    pub at: Time,
    /// The names of its volumes.
    pub volumes: Vec<String>,
    /// The size of its files, before compression and deduplication.
    pub bytes: u64,
    /// Whether it belongs to the schedule, or was made by hand.
    #[serde(default)]
    pub scheduled: bool,
}

/// The progress of copying files. A running workload's volumes are copied in several passes, and these numbers then only
/// cover the current pass.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CopyProgress {
    /// The bytes that have been copied or found unchanged.
    pub done_bytes: u64,
    /// The size of all files; 0 until it is known.
    pub total_bytes: u64,
}

/// The body of `POST /v1/backups/{name}`, which starts a backup.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BackupBody {
    /// Repeats the backup at this interval; by default, the schedule stays as it is.
    pub every: Option<Span>,
    /// How many backups to keep; the default is the number that you last set, or 7.
    pub keep: Option<std::num::NonZeroU16>,
}
