//! Matches offers with the GPUs of this machine: which devices an offer sells, and how other nodes see the offer.

use kernel::{Quantity, Resource, Resources};
use rear_proto::{
    flavour::Kind,
    gpu::{self, Description, Device, GpuFilter},
    selector::{Bounds, WordTest},
    workload::CONTAINERS,
};

use crate::offer::Offer;

/// The reason why this machine can't supply all GPUs of an offer.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum GpuShortage {
    #[error("has GPUs, but doesn't run containers, and only containers can use GPUs")]
    NoContainers,
    #[error("has {0} GPUs, which is not a whole number")]
    NotWhole(Quantity),
    #[error("has GPUs, but this node cannot make any GPU available to containers")]
    NoDevices,
    #[error("describes GPUs that this machine doesn't have: the machine has {has}")]
    OtherKind { has: String },
    #[error("doesn't say which GPUs it has, and this machine has several kinds: {has}")]
    SeveralKinds { has: String },
    #[error("has {wanted} GPUs, but this machine has {has}")]
    TooMany { wanted: u64, has: String },
    #[error("has GPUs that are already in other offers: this machine has {has}")]
    OfferedTwice { has: String },
}

impl GpuShortage {
    /// Returns advice on how to fix the offer.
    pub const fn remedy(&self) -> &'static str {
        match self {
            Self::NoContainers => "add \"oci\" to its runtimes, or remove 'gpu'",
            Self::NoDevices => "run `tombolo doctor` to see the cause",
            Self::OtherKind { .. } => "correct or remove 'gpuModel', 'gpuMemory', 'gpuVendor' and 'gpuShare'",
            Self::SeveralKinds { .. } => "set 'gpuModel', with one offer for each model",
            Self::NotWhole(_) | Self::TooMany { .. } => "reduce 'gpu'",
            Self::OfferedTwice { .. } => "reduce 'gpu' in one of the offers; `tombolo flavours` lists them",
        }
    }
}

/// Groups devices by their kind. The groups are in the order of their first devices.
pub fn by_kind<'a>(devices: impl IntoIterator<Item = &'a Device>) -> Vec<Vec<&'a Device>> {
    let mut groups: Vec<Vec<&Device>> = Vec::new();
    for device in devices {
        match groups.iter_mut().find(|group| is_same_kind(&group[0].description, &device.description)) {
            Some(group) => group.push(device),
            None => groups.push(vec![device]),
        }
    }
    groups
}

fn is_same_kind(first: &Description, second: &Description) -> bool {
    first.model == second.model && first.vendor == second.vendor && first.share == second.share
}

/// Returns a description that is true of all devices of one kind. They may differ in memory, so it states the least.
pub fn description(devices: &[&Device]) -> Description {
    let smallest = devices.iter().min_by_key(|device| device.description.memory);
    smallest.map(|device| device.description.clone()).unwrap_or_default()
}

/// Describes devices for people: `2 × NVIDIA L4, 24 GiB each; 1 × …`.
pub fn summary<'a>(devices: impl IntoIterator<Item = &'a Device>) -> String {
    let kinds: Vec<_> = by_kind(devices).iter().map(|group| description(group).counted(group.len() as u64)).collect();
    kinds.join("; ")
}

impl Offer {
    /// Returns whether the offer sells GPUs of this machine, as opposed to a cluster or a machine that others run.
    pub fn needs_devices(&self) -> bool {
        !self.base.gpu.is_zero() && matches!(self.kind, Kind::K8Slice(_)) && !self.properties.is_from_cluster()
    }

    pub(crate) fn runs_containers(&self) -> bool {
        matches!(&self.kind, Kind::K8Slice(slice) if slice.runtimes.iter().any(|runtime| runtime == CONTAINERS))
    }

    /// Returns the devices that meet the offer's description, grouped by kind.
    fn kinds<'a>(&self, devices: &'a [Device]) -> Vec<Vec<&'a Device>> {
        let Description { model, memory, vendor, share, .. } = Description::read(&self.kind, &self.properties);
        let mut filters = Vec::new();
        if let Some(model) = &model {
            filters.push(GpuFilter::Model(WordTest::Is(model.clone())));
        }
        if let Some(vendor) = vendor {
            filters.push(GpuFilter::Vendor(WordTest::Is(vendor.name().to_owned())));
        }
        if self.properties.additional.contains_key(gpu::SHARE) {
            filters.push(GpuFilter::Share(WordTest::Is(share.name().to_owned())));
        }

        let mut kinds = by_kind(devices.iter().filter(|device| {
            let found = &device.description;
            let has_enough_memory = match memory {
                Some(least) if found.memory.is_some() => GpuFilter::Memory(Bounds::AtLeast(least)).holds(found),
                // A system service without access to the cards can't read their memory, which must not exclude them.
                Some(_) | None => true,
            };
            has_enough_memory && filters.iter().all(|filter| filter.holds(found))
        }));

        // Several models may pass the filter. If one has exactly the offer's name, the others are not meant.
        if model.is_some() && kinds.iter().any(|group| group[0].description.model == model) {
            kinds.retain(|group| group[0].description.model == model);
        }
        kinds
    }

    /// Returns the devices that the offer sells, including faulty devices.
    pub fn devices<'a>(&self, devices: &'a [Device]) -> Vec<&'a Device> {
        if !self.needs_devices() || !self.runs_containers() {
            return Vec::new();
        }
        self.kinds(devices).into_iter().next().unwrap_or_default()
    }

    /// Returns why the machine can't supply this offer's GPUs in addition to the GPUs of the offers in `others`.
    pub fn gpu_shortage<'a>(&self, others: impl Iterator<Item = &'a Self>, devices: &[Device]) -> Option<GpuShortage> {
        if !self.needs_devices() {
            return None;
        }
        if !self.runs_containers() {
            return Some(GpuShortage::NoContainers);
        }
        if !gpu::is_whole(self.base.gpu) {
            return Some(GpuShortage::NotWhole(self.base.gpu));
        }
        if devices.is_empty() {
            return Some(GpuShortage::NoDevices);
        }

        let kinds = self.kinds(devices);
        let own = match kinds.as_slice() {
            [] => return Some(GpuShortage::OtherKind { has: summary(devices) }),
            [own] => own,
            several => return Some(GpuShortage::SeveralKinds { has: summary(several.iter().flatten().copied()) }),
        };

        // An offer with the same name is this offer itself, or the one that it replaces.
        let mut offered_elsewhere: u64 = 0;
        for other in others.filter(|other| other.name != self.name) {
            if other.devices(devices).iter().any(|device| own.contains(device)) {
                offered_elsewhere = offered_elsewhere.saturating_add(other.base.gpu.to_units());
            }
        }

        let wanted = self.base.gpu.to_units();
        let present = own.len() as u64;
        if wanted > present {
            Some(GpuShortage::TooMany { wanted, has: summary(own.iter().copied()) })
        } else if wanted.saturating_add(offered_elsewhere) > present {
            Some(GpuShortage::OfferedTwice { has: summary(own.iter().copied()) })
        } else {
            None
        }
    }

    /// Returns a copy of the offer that has only the GPUs that the machine has, describes them, and sells them whole.
    pub(crate) fn fitted(&self, devices: &[Device]) -> Self {
        let own = self.devices(devices);
        let mut offer = self.clone();
        let count = Quantity::units(self.base.gpu.to_units().min(own.len() as u64));
        offer.base.gpu = count;
        if !count.is_zero() && self.price.priced.contains(&Resource::Gpu) {
            // Lower the price of the whole offer, or a missing GPU would make the remaining GPUs more expensive.
            let left = Resources { gpu: count, ..Resources::default() };
            offer.price.amount = self.price.of(&left, &self.base).map_or(self.price.amount, |rate| rate.amount);
        }

        let mut found = description(&own);
        if !own.is_empty() {
            // If the cards' memory can't be read, believe the offer.
            found.memory = found.memory.or(Description::read(&self.kind, &self.properties).memory);
        }
        found.write(&mut offer.kind, &mut offer.properties);

        if let Some(rule) = &mut offer.policies.partitionable {
            rule.min.gpu = Quantity::units(rule.min.gpu.to_units());
            rule.step.gpu = Quantity::units(rule.step.gpu.to_units().max(1)).min(count);
        }
        offer
    }
}
