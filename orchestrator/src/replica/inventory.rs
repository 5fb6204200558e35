//! The stored list of the volumes in each place. It includes the volumes of images, and the volumes that no service
//! mounts any more.
//!
//! An update is checked against this list (`rollout/parting.rs`), and a move takes from it the volumes that it has to
//! copy.

use std::collections::BTreeMap;

use kernel::{Digest, Time};
use manager_messages::DataPlace;
use rear_proto::pod::MAX_VOLUMES;
use serde::{Deserialize, Serialize};

use super::state::{Replica, ReplicaData};
use crate::{
    context::Context,
    intent::{Component, Constraints},
};

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct Inventory(Vec<(DataPlace, Contents)>);

/// What is known about the volumes in one place.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Contents {
    /// The volumes, by the keys under which the provider knows them.
    pub(crate) volumes: BTreeMap<String, Volume>,
    /// Whether the provider has listed the volumes. Only a provider that can copy volumes lists them.
    pub(crate) is_reported: bool,
    /// The `where` that applied when a workload last used the volumes.
    pub(crate) constraints: Option<Constraints>,
    /// Whether the provider has listed the volumes since this node started. Their stored use may be much older.
    #[serde(skip)]
    pub(crate) is_current: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Volume {
    /// The volume's name in the whole application, if that is known.
    pub(crate) name: Option<String>,
    /// The size with which the volume was last declared; `None` if it never was, like the volume of an image.
    pub(crate) size: Option<u64>,
    /// The position among the pod's volumes at which the volume was last declared.
    pub(crate) position: usize,
    /// The submitted size, if a command has resized the volume.
    pub(crate) resized_from: Option<u64>,
    pub(crate) used: Option<u64>,
    /// The space that a cluster has set aside for the volume.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) capacity: Option<u64>,
    /// Whether the owner has deleted the volume, and no start has created it again.
    pub(crate) is_deleted: bool,
    /// Whether the provider has reported missing data, and hasn't listed the volume since.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_missing: bool,
    /// Whether the owner has fetched the volume's files since its workload last ran.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_home: bool,
    /// When the volume last became empty, by being created or deleted. Zero in rows of version 0.4 and earlier.
    #[serde(skip_serializing_if = "is_unknown")]
    pub(crate) created: Time,
}

/// The volumes in one place, with the replica that they belong to.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Holding<'a> {
    pub(crate) component: &'a str,
    pub(crate) number: u16,
    /// The name by which the provider knows the replica.
    pub(crate) name: &'a str,
    pub(crate) data: &'a ReplicaData,
    pub(crate) contents: &'a Contents,
    /// The index of the replica, unless the volumes are idle.
    pub(crate) replica: Option<usize>,
    /// Whether the replica has no newer data elsewhere.
    pub(crate) is_latest: bool,
}

impl Holding<'_> {
    /// Returns whether the provider can copy the volumes, and still has them after the replica's contract has ended. A
    /// provider shows that it can copy by listing its volumes, or by reporting writable files.
    pub(crate) fn can_be_copied(&self) -> bool {
        (self.contents.is_reported || self.data.has_writable_files)
            && self.data.kept_for > kernel::Span::ZERO
            && !self.data.is_gone
    }
}

fn is_unknown(time: &Time) -> bool {
    *time == Time::default()
}

impl Inventory {
    /// Returns the contents of a place, which are empty if the place is unknown.
    pub(crate) fn at(&self, place: DataPlace) -> &Contents {
        static NOTHING: Contents =
            Contents { volumes: BTreeMap::new(), is_reported: false, constraints: None, is_current: false };
        self.0.iter().find(|(at, _)| *at == place).map_or(&NOTHING, |(_, contents)| contents)
    }

    /// Marks all volumes in a place as missing or not, and returns whether that has changed any of them.
    pub(super) fn mark_missing(&mut self, place: DataPlace, is_missing: bool) -> bool {
        let mut has_changed = false;
        for (_, contents) in self.0.iter_mut().filter(|(at, _)| *at == place) {
            for volume in contents.volumes.values_mut() {
                has_changed |= volume.is_missing != is_missing;
                volume.is_missing = is_missing;
            }
        }
        has_changed
    }

    /// Notes that all volumes in a place start empty again.
    pub(super) fn mark_emptied(&mut self, place: DataPlace, now: Time) {
        for (_, contents) in self.0.iter_mut().filter(|(at, _)| *at == place) {
            for volume in contents.volumes.values_mut() {
                volume.created = now;
            }
        }
    }

    pub(crate) fn put(&mut self, place: DataPlace, contents: Contents) {
        self.0.retain(|(at, _)| *at != place);
        self.0.push((place, contents));
    }

    /// Stores the space that a cluster has set aside for a replica's volumes.
    pub(crate) fn note_capacities(
        &mut self,
        cx: &mut Context<'_>,
        replica: &Replica,
        capacities: &BTreeMap<String, u64>,
    ) {
        let Some(ReplicaData { place, .. }) = replica.data else { return };
        let mut contents = self.at(place).clone();
        for (key, volume) in &mut contents.volumes {
            volume.capacity = capacities.get(key).copied();
        }
        if contents != *self.at(place) {
            self.put(place, contents);
            cx.mark_changed();
        }
    }
}

impl Contents {
    /// Returns the volumes that haven't been deleted, with their keys.
    pub(crate) fn existing(&self) -> impl Iterator<Item = (&String, &Volume)> {
        self.volumes.iter().filter(|(_, volume)| !volume.is_deleted)
    }

    /// Returns the volume with this key, which is added if it is new.
    fn entry(&mut self, key: String, now: Time) -> &mut Volume {
        self.volumes.entry(key).or_insert_with(|| Volume { created: now, ..Volume::default() })
    }

    /// Adds or updates the volumes that a workload declares.
    pub(super) fn declare(&mut self, component: &Component, now: Time) {
        for (key, declared) in component.declared_volumes() {
            let volume = self.entry(key, now);
            volume.name = component.volume_names.get(declared.name).cloned();
            let is_resized = volume.size.is_some_and(|old| old != declared.size);
            volume.size = Some(declared.size);
            // A cluster grows a volume before its next use, but never shrinks it, so a larger capacity stays valid.
            if is_resized {
                volume.capacity.take_if(|capacity| *capacity < declared.size);
            }
            volume.position = declared.position;
            volume.resized_from = component.resized_from.get(declared.name).copied();
        }

        // A single file has a volume only if its provider reports one.
        for (key, name) in &component.volume_names {
            if let Some(volume) = self.volumes.get_mut(&format!("{key}.file")) {
                volume.name = Some(name.clone());
            }
        }
    }

    /// Adds the volumes of single files in the provider's list, and returns whether any is new.
    pub(super) fn add_files(&mut self, used: &BTreeMap<String, u64>, now: Time) -> bool {
        let known = self.existing().count();
        for key in used.keys().filter(|key| key.ends_with(".file")) {
            self.is_reported = true;
            self.entry(key.clone(), now).is_deleted = false;
        }
        self.existing().count() > known
    }

    /// Updates the volumes from the provider's list. `used` has the bytes in each volume, by key.
    pub(super) fn report(&mut self, mut used: BTreeMap<String, u64>, now: Time) {
        // Until a copied volume is mounted, its provider only knows its `VolumeId`, so translate these ids to keys.
        for key in self.volumes.keys() {
            let id = format!("{:.12}", Digest::of(key.as_bytes()).to_string());
            if let Some(bytes) = used.remove(&id).or_else(|| used.remove(&format!("{id}-file"))) {
                used.insert(key.clone(), bytes);
            }
        }
        self.is_reported = true;
        self.is_current = true;

        // Of the volumes that the list lacks, only keep the declared ones and a limited number of missing ones.
        // Otherwise a provider could make the row grow by listing different volumes each time.
        let has_room = self.volumes.len() <= MAX_VOLUMES;
        self.volumes
            .retain(|key, volume| volume.size.is_some() || (volume.is_missing && has_room) || used.contains_key(key));
        for volume in self.volumes.values_mut() {
            if !volume.is_missing {
                volume.used = None;
            }
        }

        for (key, bytes) in used {
            let volume = self.entry(key, now);
            volume.used = Some(bytes);
            volume.is_deleted = false;
            volume.is_missing = false;
        }
    }
}
