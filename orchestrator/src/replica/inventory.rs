//! The stored list of the volumes in each place. It also has those of images, and those that no service mounts any more.

use std::collections::BTreeMap;

use manager_messages::DataPlace;
use serde::{Deserialize, Serialize};

use crate::intent::{Component, Constraints};

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct Inventory(Vec<(DataPlace, Contents)>);

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Contents {
    /// By their keys.
    pub(crate) volumes: BTreeMap<String, Volume>,
    /// Whether the provider has listed them, which only a container engine does.
    pub(crate) is_reported: bool,
    /// The `where` that applied when a workload last had them.
    pub(crate) constraints: Option<Constraints>,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Volume {
    /// What the whole application calls it, if that is known.
    pub(crate) name: Option<String>,
    /// Its size and its position when it was last declared.
    pub(crate) size: Option<u64>,
    pub(crate) position: usize,
    pub(crate) resized_from: Option<u64>,
    pub(crate) used: Option<u64>,
    /// Whether its owner has deleted it, and no start has created it again.
    pub(crate) is_deleted: bool,
}

impl Inventory {
    pub(crate) fn at(&self, place: DataPlace) -> &Contents {
        static NOTHING: Contents = Contents { volumes: BTreeMap::new(), is_reported: false, constraints: None };
        self.0.iter().find(|(at, _)| *at == place).map_or(&NOTHING, |(_, contents)| contents)
    }

    pub(crate) fn put(&mut self, place: DataPlace, contents: Contents) {
        self.0.retain(|(at, _)| *at != place);
        self.0.push((place, contents));
    }
}

impl Contents {
    pub(crate) fn existing(&self) -> impl Iterator<Item = (&String, &Volume)> {
        self.volumes.iter().filter(|(_, volume)| !volume.is_deleted)
    }

    pub(super) fn declare(&mut self, component: &Component) {
        for (key, declared) in component.declared_volumes() {
            let volume = self.volumes.entry(key).or_default();
            volume.name = component.volume_names.get(declared.name).cloned();
            volume.size = Some(declared.size);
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

    /// Takes the provider's list. Only declared volumes outlast it, so a provider can't make the row grow.
    pub(super) fn report(&mut self, used: BTreeMap<String, u64>) {
        self.is_reported = true;
        self.volumes.retain(|key, volume| volume.size.is_some() || used.contains_key(key));
        self.volumes.values_mut().for_each(|volume| volume.used = None);
        for (key, bytes) in used {
            let volume = self.volumes.entry(key).or_default();
            volume.used = Some(bytes);
            volume.is_deleted = false;
        }
    }
}
