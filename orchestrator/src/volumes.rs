//! What users and executors see of the volumes of intents.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{IntentId, Key, NodeId, Time};
use manager_messages::DataPlace;
use rear_proto::{Refusal, local::Placement};
use serde::{Deserialize, Serialize};

use crate::{intent::Component, view::KeptData};

/// Identifies the data of one replica at one provider, without revealing the key that leads to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct PlaceId(pub Key);

impl From<DataPlace> for PlaceId {
    fn from(place: DataPlace) -> Self {
        let secret = match place {
            DataPlace::Local(allocation) => allocation.0,
            DataPlace::Remote(data) => data.channel.0,
        };
        Self(Key::derive("place of data", &[&secret]))
    }
}

/// A volume as users see it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VolumeView {
    pub intent: IntentId,
    /// The application's [full name](crate::intent::full_name).
    pub application: String,
    /// Whether the application was deleted.
    pub is_deleted: bool,
    /// The volume's name for users, which is unique within the intent.
    pub name: String,
    pub place: PlaceId,
    /// Tells the volume apart from an earlier volume with the same key and place, which was lost or deleted.
    pub created: Time,
    /// The provider's name for the volume.
    pub key: String,
    /// The provider's name for the volume's replica.
    pub workload: String,
    /// The name of the volume's workload in the intent.
    pub component: String,
    pub mounts: Vec<VolumeMount>,
    pub node: NodeId,
    /// The declared size; `None` if the workload doesn't declare the volume, as with the volume of an image.
    pub size: Option<u64>,
    /// The space that a cluster has set aside for the volume.
    pub capacity: Option<u64>,
    /// The bytes in the volume, as last reported.
    pub used: Option<u64>,
    /// Whether `used` is from before this node's start, and the volume may have been written since.
    pub is_use_outdated: bool,
    pub state: VolumeUse,
    /// When the volume expires or becomes overdue; `None` while it has a contract.
    pub until: Option<Time>,
    /// Whether the provider keeps the volume after `until`, although it may then delete it.
    pub becomes_overdue: bool,
    pub origin: VolumeOrigin,
    /// Whether the owner has fetched the files of a [mount](Self::mounted_path) since its workload last ran.
    pub is_home: bool,
}

impl VolumeView {
    /// Returns the owner's folder or file that the volume stands for, as her compose file names it.
    pub fn mounted_path(&self) -> Option<&str> {
        self.origin.name.as_deref().filter(|name| name.starts_with(['.', '/']))
    }

    /// Returns the [path](Self::mounted_path), if the volume may have files that belong there and haven't arrived.
    pub fn unfetched_path(&self) -> Option<&str> {
        self.mounted_path().filter(|_| !self.is_home && !self.is_deleted && self.state != VolumeUse::Missing)
    }
}

/// The place of a replica's containers, whose own files outlast a stop.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ContainerPlace {
    pub place: PlaceId,
    /// The provider's name for the replica.
    pub workload: String,
    /// The name of its workload in the intent.
    pub component: String,
    /// Whether the replica has a contract, under which the containers may run.
    pub is_placed: bool,
}

/// What would become of an intent's data if its owner stopped all its services now, or deleted it.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Forecast {
    /// The data after a stop. If a provider wouldn't keep it at all, its time is already over.
    pub after_stop: Vec<KeptData>,
    /// The replicas whose files outside of volumes don't outlast a stop.
    pub losing_files: Vec<String>,
    /// Those whose files don't outlast a restart either.
    pub losing_files_at_restart: Vec<String>,
    /// The volumes and accounts after a deletion.
    pub after_deletion: Vec<KeptData>,
}

/// What a backup stores about a volume, to find its place in an application that is submitted again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumeOrigin {
    pub(crate) component: String,
    pub(crate) replica: u16,
    pub(crate) key: String,
    /// The volume's name in the whole application.
    pub(crate) name: Option<String>,
    pub(crate) size: Option<u64>,
    pub(crate) resized_from: Option<u64>,
}

impl VolumeOrigin {
    /// Returns the origin of an undeclared volume of the same replica.
    #[must_use]
    pub fn beside(&self, key: String) -> Self {
        Self { key, name: None, size: None, resized_from: None, ..self.clone() }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackupContents {
    pub number: u64,
    /// The volumes in the backup, by their names for users.
    pub volumes: BTreeMap<String, VolumeOrigin>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VolumeMount {
    pub service: String,
    pub path: String,
    pub sub_path: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum VolumeUse {
    /// The volume's workload may be running.
    InUse,
    /// The volume's workload is stopped, has ended, or waits.
    Idle,
    /// No service mounts the volume.
    Unused,
    /// The provider no longer has the volume.
    Missing,
}

/// The state of an executor's access to volumes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DataAccess {
    Pending,
    Ready { on: Placement, workload: String },
    Failed(Refusal),
}

/// A copy of volumes that a move or a restore needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DataCopy {
    pub intent: IntentId,
    pub from: CopySource,
    /// The placement that leads to the target, and the provider's name of the replica there.
    pub to: (Placement, String),
    /// The keys of the volumes at the source and at the target; `None` for all volumes, under the same keys.
    pub keys: Option<BTreeMap<String, String>>,
    /// Whether the source has stopped. The copy must then be exact, and on disk.
    pub is_final: bool,
    pub(crate) sizes: VolumeSizes,
}

/// An order for the executor that copies volumes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CopyOrder {
    /// Try a copy once, and report its progress and its result.
    Start(Box<CopyAttempt>),
    /// Abort the attempt with this number, without a report.
    Cancel(u64),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CopyAttempt {
    /// Identifies the attempt. The number is unique until this node restarts, which ends all attempts.
    pub number: u64,
    pub copy: DataCopy,
    /// The size of each volume at the target, by its key; 0 if the workload asks for none.
    pub sizes: Vec<(String, u64)>,
    /// The keys of the volumes that the source must have. Without this check, the target would replace a lost volume
    /// with an empty one.
    pub required: Vec<String>,
}

/// Why an attempt to copy volumes has failed. The texts are for people.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CopyFailure {
    /// A provider hasn't opened the volumes.
    Refused(Refusal),
    /// The connection to a provider has broken, maybe after some data had been sent.
    Disconnected { text: String, has_sent: bool },
    /// The volumes are in use or have changed, or a provider's engine has failed.
    Disturbed(String),
    /// The source lacks the required volume with this key.
    Missing(String),
    /// Something that another attempt wouldn't change, such as a full disk.
    Permanent(String),
}

/// The room that a workload asks for, which a cluster must know to create its volumes.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct VolumeSizes {
    /// The sizes of the declared volumes, by key.
    declared: BTreeMap<String, u64>,
    /// The space that the volumes of the workload's images share.
    disk: u64,
}

impl VolumeSizes {
    pub(crate) fn new(component: &Component) -> Self {
        let declared = component.declared_volumes().into_iter().map(|(key, volume)| (key, volume.size)).collect();
        Self { declared, disk: component.workload.data.disk.to_units() }
    }

    /// Returns the size for each of these keys; 0 if the workload asks for none.
    pub(crate) fn of(&self, keys: BTreeSet<String>) -> Vec<(String, u64)> {
        let image_volumes = keys.iter().filter(|key| is_of_image(key)).count() as u64;
        let share = self.disk / image_volumes.max(1);

        let mut sizes = Vec::new();
        for key in keys {
            let size = match self.declared.get(&key) {
                Some(&size) => size,
                None if is_of_image(&key) => share,
                None => 0,
            };
            sizes.push((key, size));
        }
        sizes
    }
}

/// Where a copy takes its volumes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CopySource {
    /// The volumes that this placement leads to, with the provider's name of their replica.
    Replica(Placement, String),
    /// A backup, in which the volumes' names for users serve as their keys.
    Backup { application: String, number: u64 },
}

/// Returns whether a key has the form `CONTAINER:PATH`, which the volumes of images have.
fn is_of_image(key: &str) -> bool {
    key.split('/').next().is_some_and(|name| name.contains(':'))
}
