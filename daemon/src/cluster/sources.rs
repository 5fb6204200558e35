//! The machine and the kind of GPUs behind each flavour.
//!
//! A contract outlives its flavour if the machine is drained or replaced, and its pods still need the GPUs that it has bought.
//! So a file keeps these facts over a restart.

use std::{collections::BTreeMap, path::PathBuf};

use durable::SmallFile;
use kernel::{FlavourId, Quantity};
use rear_proto::gpu::Share;
use runtime::{GpuKind, GpuPool, Machine, Place};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

/// The origin of a flavour's capacity.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Source {
    pub(super) machine: String,
    architecture: String,
    gpus: Option<StoredKind>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct StoredKind {
    resource: String,
    model: Option<String>,
    memory: Option<Quantity>,
    share: Share,
}

/// The sources of all flavours that are offered or have allocations.
#[derive(Clone)]
pub(super) struct Sources {
    file: SmallFile,
    known: watch::Sender<BTreeMap<FlavourId, Source>>,
}

impl Source {
    pub(super) fn new(machine: &Machine, pool: Option<&GpuPool>) -> Self {
        let stored = |GpuKind { resource, model, memory, share }| StoredKind { resource, model, memory, share };
        let gpus = pool.map(GpuPool::kind).map(stored);
        Self { machine: machine.name.clone(), architecture: machine.architecture.clone(), gpus }
    }

    /// Returns the resource by which pods request its GPUs.
    pub(super) fn resource(&self) -> Option<&str> {
        self.gpus.as_ref().map(|gpus| gpus.resource.as_str())
    }

    /// Returns whether its GPUs are turns on a card.
    pub(super) fn is_time_sliced(&self) -> bool {
        self.gpus.as_ref().is_some_and(|gpus| gpus.share == Share::TimeSliced)
    }

    /// Returns the place of its pods, without a number of GPUs.
    pub(super) fn place(self) -> Place {
        let kind = |StoredKind { resource, model, memory, share }| GpuKind { resource, model, memory, share };
        let Self { machine, architecture, gpus } = self;
        Place { machine: Some(machine), architecture, gpu_kind: gpus.map(kind), ..Place::default() }
    }
}

impl Sources {
    /// Reads the file, if there is one.
    pub(super) fn open(file: PathBuf) -> Self {
        let file = SmallFile::new(file);
        Self { known: watch::Sender::new(file.json_or_default::<Vec<_>>().into_iter().collect()), file }
    }

    pub(super) fn all(&self) -> BTreeMap<FlavourId, Source> {
        self.known.borrow().clone()
    }

    pub(super) fn replace(&self, sources: BTreeMap<FlavourId, Source>) {
        if *self.known.borrow() == sources {
            return;
        }
        if let Err(error) = self.file.write_json(&Vec::from_iter(&sources)) {
            tracing::warn!(%error, file = %self.file.path().display(), "cannot store the machines of flavours");
        }
        self.known.send_replace(sources);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use rear_proto::gpu::Description;

    use super::*;

    #[test]
    fn machine_and_gpus_of_a_flavour_are_known_after_a_restart() {
        let folder = tempfile::tempdir().unwrap();
        let open = || Sources::open(folder.path().join("flavours"));
        let (model, memory) = (Some("A100".to_owned()), Some(Quantity::bytes(4864 << 20)));
        let description = Description { model, memory, share: Share::Mig, ..Description::default() };
        let pool = GpuPool { resource: "nvidia.com/mig-1g.5gb".to_owned(), description, ..GpuPool::default() };
        let (id, machine) = (FlavourId([1; 16]), Machine { name: "a".to_owned(), ..Machine::default() });
        open().replace(BTreeMap::from([(id, Source::new(&machine, Some(&pool)))]));
        let place = open().all().remove(&id).unwrap().place();
        assert_eq!((place.machine.as_deref(), place.gpu_kind), (Some("a"), Some(pool.kind())));
    }
}
