//! The GPUs of allocations. A device belongs to one allocation, until that is freed or has only data left.

use kernel::{FlavourId, Quantity};
use rear_proto::gpu::Device;

use super::Capacity;
use crate::{
    allocation::{Allocation, Status},
    gpus::GpuShortage,
    messages::Context,
    offer::Offer,
};

impl Capacity {
    /// Returns the GPUs of this machine.
    pub(crate) fn devices(&self) -> &[Device] {
        self.devices.as_deref().unwrap_or_default()
    }

    /// Returns the devices against which an offer is checked; `None` if it needs none.
    pub(super) fn devices_for(&self, offer: &Offer) -> Option<&[Device]> {
        self.devices.as_deref().filter(|_| offer.needs_devices())
    }

    /// Returns the offers that the operator has not withdrawn.
    pub(crate) fn offers(&self) -> impl Iterator<Item = &Offer> {
        self.own.values().filter(|own| !own.withdrawn).map(|own| &own.offer)
    }

    /// Returns the reason why this machine can't supply the GPUs of an offer.
    pub(crate) fn gpu_shortage(&self, offer: &Offer) -> Option<GpuShortage> {
        offer.gpu_shortage(self.offers(), self.devices_for(offer)?)
    }

    /// Returns the healthy devices of an offer that no allocation has, except one that `yields`; `None` if it needs none.
    pub(super) fn free_devices(&self, offer: &Offer, yields: impl Fn(&Allocation) -> bool) -> Option<Vec<String>> {
        let own = offer.devices(self.devices_for(offer)?);
        let keeping = self.allocations.values().filter(|allocation| !yields(allocation));
        let taken: Vec<_> = keeping.flat_map(|allocation| allocation.devices.clone()).collect();
        // A device that an allocation has under an unknown name may be any of them.
        let is_certain = self.devices().iter().filter(|device| device.is_among(&taken)).count() == taken.len();
        let free = own.into_iter().filter(|device| is_certain && device.fault.is_none() && !device.is_among(&taken));
        Some(free.map(|device| device.name.clone()).collect())
    }

    /// Chooses the devices of a new allocation; those that outside programs use come last.
    pub(super) fn choose_devices(&self, flavour: &FlavourId, count: Quantity) -> Vec<String> {
        let free =
            self.own.get(flavour).filter(|_| !count.is_zero()).and_then(|own| self.free_devices(&own.offer, |_| false));
        let mut free = free.unwrap_or_default();
        free.sort_by_key(|name| self.is_used_outside(name));
        free.into_iter().take(usize::try_from(count.to_units()).unwrap_or(usize::MAX)).collect()
    }

    /// Replaces the GPUs of this machine.
    pub(crate) fn set_devices(&mut self, cx: &mut Context<'_>, devices: Vec<Device>) {
        let same = |(old, new): (&Device, &Device)| *old == Device { usage: old.usage, ..new.clone() };
        let is_known =
            self.devices.as_ref().is_some_and(|old| old.len() == devices.len() && old.iter().zip(&devices).all(same));
        self.devices = Some(devices);
        if !is_known {
            self.supply_devices(cx);
            self.announce_gpus(cx, None);
        }
    }

    /// Gives devices to the allocations of versions that sold GPUs without any.
    pub(super) fn supply_devices(&mut self, cx: &mut Context<'_>) {
        let lacks =
            |it: &&Allocation| it.devices.is_empty() && !it.resources.gpu.is_zero() && it.status != Status::Released;
        for allocation in self.allocations.values().filter(lacks).cloned().collect::<Vec<_>>() {
            let Some(flavour) = allocation.role.flavour() else { continue };
            let devices = self.choose_devices(&flavour, allocation.resources.gpu);
            if !devices.is_empty() && devices.len() as u64 == allocation.resources.gpu.to_units() {
                self.put(cx, Allocation { devices, ..allocation });
            }
        }
    }

    /// Announces the flavours with GPUs, since several may sell from the same devices.
    pub(super) fn announce_gpus(&mut self, cx: &mut Context<'_>, except: Option<FlavourId>) {
        let with_gpus =
            self.own.iter().filter(|(id, own)| Some(**id) != except && self.devices_for(&own.offer).is_some());
        for id in with_gpus.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.changed(cx, id);
        }
    }
}
