//! Offers and the GPUs of this machine: the devices that an offer sells, and the offer that others see.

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
    /// Returns the way to solve it.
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

/// Groups devices by their kind, in the order of the first of each.
pub fn by_kind<'a>(devices: impl IntoIterator<Item = &'a Device>) -> Vec<Vec<&'a Device>> {
    let kind = |device: &'a Device| (&device.description.model, device.description.vendor, device.description.share);
    let mut groups: Vec<Vec<&Device>> = Vec::new();
    for device in devices {
        match groups.iter_mut().find(|group| kind(group[0]) == kind(device)) {
            Some(group) => group.push(device),
            None => groups.push(vec![device]),
        }
    }
    groups
}

/// Returns the description that holds for all devices of one kind: they may differ in memory.
pub fn description(devices: &[&Device]) -> Description {
    let smallest = devices.iter().min_by_key(|device| device.description.memory);
    smallest.map(|device| device.description.clone()).unwrap_or_default()
}

/// Describes devices for people: `2 × NVIDIA L4, 24 GiB each; 1 × …`.
pub fn summary<'a>(devices: impl IntoIterator<Item = &'a Device>) -> String {
    let counted = |group: &Vec<&Device>| description(group).counted(group.len() as u64);
    by_kind(devices).iter().map(counted).collect::<Vec<_>>().join("; ")
}

impl Offer {
    /// Returns whether it sells GPUs of this machine, not those of a cluster or of a machine that others run.
    pub fn needs_devices(&self) -> bool {
        !self.base.gpu.is_zero() && matches!(self.kind, Kind::K8Slice(_)) && !self.properties.is_from_cluster()
    }

    pub(crate) fn runs_containers(&self) -> bool {
        matches!(&self.kind, Kind::K8Slice(slice) if slice.runtimes.iter().any(|runtime| runtime == CONTAINERS))
    }

    /// Returns the kinds of devices that meet its description. One with exactly its model is the only one.
    fn kinds<'a>(&self, devices: &'a [Device]) -> Vec<Vec<&'a Device>> {
        let Description { model, memory, vendor, share, .. } = Description::read(&self.kind, &self.properties);
        let is = |word: &str| WordTest::Is(word.to_owned());
        let filters = [
            model.as_deref().map(|model| GpuFilter::Model(is(model))),
            vendor.map(|vendor| GpuFilter::Vendor(is(vendor.name()))),
            self.properties.additional.contains_key(gpu::SHARE).then(|| GpuFilter::Share(is(share.name()))),
        ];
        let meets = |device: &&Device| {
            let found = &device.description;
            // A service without access to the cards can't read their memory.
            let memory = memory.filter(|_| found.memory.is_some()).map(|it| GpuFilter::Memory(Bounds::AtLeast(it)));
            filters.iter().flatten().chain(&memory).all(|filter| filter.holds(found))
        };
        let mut kinds = by_kind(devices.iter().filter(meets));
        let is_exact = |group: &Vec<&Device>| model.is_some() && group[0].description.model == model;
        if kinds.iter().any(is_exact) {
            kinds.retain(is_exact);
        }
        kinds
    }

    /// Returns the devices from which it sells, also faulty ones.
    pub fn devices<'a>(&self, devices: &'a [Device]) -> Vec<&'a Device> {
        if !self.needs_devices() || !self.runs_containers() {
            return Vec::new();
        }
        self.kinds(devices).into_iter().next().unwrap_or_default()
    }

    /// Returns the reason why the machine can't supply its GPUs beside those of `others`.
    pub fn gpu_shortage<'a>(&self, others: impl Iterator<Item = &'a Self>, devices: &[Device]) -> Option<GpuShortage> {
        if !self.needs_devices() {
            return None;
        }
        let (wanted, kinds) = (self.base.gpu, self.kinds(devices));
        Some(match kinds.as_slice() {
            _ if !self.runs_containers() => GpuShortage::NoContainers,
            _ if !gpu::is_whole(wanted) => GpuShortage::NotWhole(wanted),
            _ if devices.is_empty() => GpuShortage::NoDevices,
            [] => GpuShortage::OtherKind { has: summary(devices) },
            [own] => {
                let shares =
                    |other: &&Self| other.name != self.name && other.devices(devices).iter().any(|it| own.contains(it));
                let elsewhere =
                    others.filter(shares).fold(0, |sum, other| other.base.gpu.to_units().saturating_add(sum));
                if wanted.to_units().saturating_add(elsewhere) <= own.len() as u64 {
                    return None;
                }
                let (wanted, has) = (wanted.to_units(), summary(own.iter().copied()));
                if wanted > own.len() as u64 {
                    GpuShortage::TooMany { wanted, has }
                } else {
                    GpuShortage::OfferedTwice { has }
                }
            }
            several => GpuShortage::SeveralKinds { has: summary(several.iter().flatten().copied()) },
        })
    }

    /// Returns the offer with the GPUs that the machine has, in whole steps and with their description.
    pub(crate) fn fitted(&self, devices: &[Device]) -> Self {
        let own = self.devices(devices);
        let mut offer = self.clone();
        let count = Quantity::units(self.base.gpu.to_units().min(own.len() as u64));
        offer.base.gpu = count;
        if !count.is_zero() && self.price.priced.contains(&Resource::Gpu) {
            // A missing GPU must not make the others dearer.
            let left = Resources { gpu: count, ..Resources::default() };
            offer.price.amount = self.price.of(&left, &self.base).map_or(self.price.amount, |rate| rate.amount);
        }
        let mut found = description(&own);
        if !own.is_empty() {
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
