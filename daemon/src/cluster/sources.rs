//! The machine and the kind of GPUs behind each flavour.
//!
//! A contract outlives its flavour if the machine is drained or replaced, and its pods still need the GPUs that it has bought.
//! So the ledger keeps these facts over a restart.

use daemon_host::stored::StoredMap;
use driver::pod::{GpuKind, Place};
use kernel::{FlavourId, Quantity};
use kubernetes::{GpuPool, Machine};
use rear_proto::gpu::Share;
use serde::{Deserialize, Serialize};

/// The origin of a flavour's capacity.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Source {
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
pub(super) type Sources = StoredMap<FlavourId, Source>;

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

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use rear_proto::gpu::Description;

    use super::*;

    #[test]
    fn machine_and_gpus_of_a_flavour_are_known_after_a_restart() {
        let memory = Some(Quantity::bytes(4864 << 20));
        let description =
            Description { model: Some("A100".to_owned()), memory, share: Share::Mig, ..Description::default() };
        let pool = GpuPool { resource: "nvidia.com/mig-1g.5gb".to_owned(), description, ..GpuPool::default() };
        let machine = Machine { name: "a".to_owned(), ..Machine::default() };
        let stored = serde_json::to_vec(&Source::new(&machine, Some(&pool))).unwrap();
        let place = serde_json::from_slice::<Source>(&stored).unwrap().place();
        assert_eq!((place.machine.as_deref(), place.gpu_kind), (Some("a"), Some(pool.kind())));
    }
}
