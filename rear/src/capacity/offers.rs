//! The flavours that this node offers, reduced to the GPUs that this machine really has.
//!
//! A GPU belongs to one allocation, until that allocation is freed or has only data left.
//!
//! A *stub* is an empty flavour that takes the place of a withdrawn offer, so that borrowers can still find their data.

mod own_flavour;

use std::collections::{BTreeMap, BTreeSet};

use kernel::{DomainKey, FlavourId, NodeId, Quantity, Resources, Span, planted::Bug};
use rear_proto::{
    Code, Epoch, Flavour, Kind, Refusal, Row, Table,
    flavour::{Domain, Party, Stub},
    gpu::{self, Device},
    hosts::AllowedHosts,
    lending::LendingTerms,
};

use super::allocations::Allocations;
use crate::{
    config::Config,
    gpus::GpuShortage,
    messages::{Context, Effect},
    offer::Offer,
};

pub(crate) use self::own_flavour::OwnFlavour;
pub use self::own_flavour::configured_offers;

/// How long a stub stays valid. A stub never changes, so supernodes need to hear of it only rarely.
const STUB_LIFETIME: Span = Span::secs(300);

#[derive(Debug)]
pub(crate) struct Offers {
    me: NodeId,
    domain: Domain,
    addresses: Vec<String>,
    hosts: AllowedHosts,
    /// Boxed, since a map allocates room for eleven entries at once, and most nodes have one flavour.
    own: BTreeMap<FlavourId, Box<OwnFlavour>>,
    /// The GPUs of this machine; `None` if offers are not checked against them.
    devices: Option<Vec<Device>>,
    /// Whether nothing is offered for now, not even to this node's own intents.
    draining: bool,
    /// The current epoch. One count of changes covers all flavours, so a flavour that is withdrawn and later offered
    /// again still gets a newer epoch.
    epoch: Epoch,
}

impl Offers {
    pub(super) fn new(me: NodeId, domain: DomainKey, config: &Config) -> Self {
        Self {
            me,
            domain: Domain { key: domain, name: String::new() },
            addresses: Vec::new(),
            hosts: config.hosts.clone(),
            own: BTreeMap::new(),
            devices: config.gpus.clone(),
            draining: false,
            epoch: Epoch::default(),
        }
    }

    pub(crate) fn me(&self) -> NodeId {
        self.me
    }

    pub(crate) fn domain(&self) -> &Domain {
        &self.domain
    }

    pub(crate) const fn is_draining(&self) -> bool {
        self.draining
    }

    /// Returns the own flavours, including withdrawn ones.
    pub(super) fn all(&self) -> impl Iterator<Item = (&FlavourId, &OwnFlavour)> {
        self.own.iter().map(|(id, own)| (id, own.as_ref()))
    }

    /// Returns the offers that the operator has not withdrawn.
    pub(crate) fn listed(&self) -> impl Iterator<Item = (FlavourId, &Offer)> {
        self.all().filter(|(_, own)| !own.withdrawn).map(|(id, own)| (*id, &own.offer))
    }

    /// Returns an offer, even if it is withdrawn.
    pub(crate) fn get(&self, id: &FlavourId) -> Option<&Offer> {
        self.own.get(id).map(|own| &own.offer)
    }

    pub(super) fn get_listed(&self, id: &FlavourId) -> Option<&Offer> {
        self.own.get(id).filter(|own| !own.withdrawn).map(|own| &own.offer)
    }

    /// Returns the part of an offer that this machine can supply.
    pub(super) fn base(&self, offer: &Offer) -> Resources {
        match self.devices_for(offer) {
            Some(devices) => offer.fitted(devices).base,
            None => offer.base,
        }
    }

    /// Returns a flavour with all its free capacity, ignoring the state of the container engine and the terms for
    /// guests. Returns `None` if the flavour isn't on offer.
    pub(super) fn unpaused(&self, allocations: &Allocations, id: &FlavourId) -> Option<Flavour> {
        let own = self.own.get(id)?;
        if own.withdrawn || self.draining {
            return None;
        }
        let Some(devices) = self.devices_for(&own.offer) else {
            return Some(self.as_flavour(allocations, id, &own.offer, own.epoch));
        };

        // A GPU of this offer may be faulty, or may have been sold through another offer.
        let mut flavour = self.as_flavour(allocations, id, &own.offer.fitted(devices), own.epoch);
        let free = self.free_devices(allocations, &own.offer, Some(id)).unwrap_or_default().len();
        flavour.available.gpu = flavour.available.gpu.min(Quantity::units(free as u64));

        // Without the GPUs that the machine lacks, the offer may be smaller than its smallest partition.
        let smallest = flavour.policies.partitionable.map(|rule| rule.min).unwrap_or_default();
        if flavour.base.is_zero() || flavour.base.holds(&smallest).is_err() {
            return None;
        }
        Some(flavour)
    }

    /// Returns an offer in the form for other nodes.
    fn as_flavour(&self, allocations: &Allocations, id: &FlavourId, offer: &Offer, epoch: Epoch) -> Flavour {
        let mut flavour = Flavour {
            id: *id,
            epoch,
            owner: self.me,
            domain: self.domain.clone(),
            provider: Party { node: self.me, addresses: self.addresses.clone() },
            kind: offer.kind.clone(),
            base: offer.base,
            available: offer.base.saturating_sub(&allocations.used(id)),
            properties: offer.properties.clone(),
            policies: offer.policies.clone(),
            price: offer.price.clone(),
            location: offer.location.clone(),
            origin: origin(id),
            expires_in: offer.expires_in,
            lending: LendingTerms::default(),
            gpu_price_part: None,
            stub: None,
            hosts: AllowedHosts::default(),
        };
        if matches!(offer.kind, Kind::K8Slice(_)) {
            flavour.hosts.clone_from(&self.hosts);
        }
        if let Some(each) = offer.gpu_price {
            gpu::add_price(&mut flavour, each);
        }
        flavour
    }

    /// Returns the stub for a flavour that is not offered, as long as other nodes have data in it.
    pub(super) fn stub(&self, allocations: &Allocations, id: FlavourId, epoch: Epoch) -> Option<Flavour> {
        let has_data_of_others =
            allocations.parts_of(&id).any(|part| (part.kept.is_some() || part.is_data_only()) && !part.is_local());
        if !has_data_of_others {
            return None;
        }

        let provider = Party { node: self.me, addresses: self.addresses.clone() };
        Some(Flavour {
            id,
            epoch,
            ..Stub::Withdrawn.flavour(origin(&id), provider, self.domain.clone(), STUB_LIFETIME)
        })
    }

    /// Checks an offer of the operator.
    pub(crate) fn check(&self, allocations: &Allocations, offer: &Offer) -> Result<(), Refusal> {
        offer.check().map_err(|wrong| Refusal::new(Code::Malformed, wrong.to_string()))?;

        // Other nodes reject a whole response for one invalid flavour, so validate the flavour as they will see it. An
        // offer that lacks GPUs is validated as it was written, and refused below.
        let fitted = self.devices_for(offer).map(|devices| offer.fitted(devices));
        let shown = match &fitted {
            Some(fitted) if fitted.base == offer.base => fitted,
            Some(_) | None => offer,
        };
        let mut flavour = self.as_flavour(allocations, &offer.flavour(&self.me), shown, Epoch::default());
        // The domain's name is checked elsewhere, and may not be known yet, so the offer's name stands in for it.
        flavour.domain.name.clone_from(&offer.name);
        flavour.validate()?;

        if let Some(shortage) = self.gpu_shortage(offer) {
            return Err(Refusal::new(
                Code::Malformed,
                format!("offer '{}' {shortage}: {}", offer.name, shortage.remedy()),
            ));
        }
        Ok(())
    }

    /// Returns whether an offer is for this node's own capacity, whichever node shows it.
    pub(crate) fn is_own(&self, flavour: &Flavour) -> bool {
        flavour.provider.node == self.me
            || flavour.owner == self.me
            || self.own.keys().any(|id| origin(id) == flavour.origin)
    }

    /// Returns whether the seller owns the capacity itself, as far as this node can tell: offers of other domains
    /// always come through a supernode.
    pub(crate) fn is_direct(&self, flavour: &Flavour) -> bool {
        flavour.provider.node == flavour.owner && self.is_of_domain(flavour)
    }

    pub(crate) fn is_of_domain(&self, flavour: &Flavour) -> bool {
        flavour.domain.key == self.domain.key
    }

    /// Returns the GPUs of this machine.
    pub(crate) fn devices(&self) -> &[Device] {
        self.devices.as_deref().unwrap_or_default()
    }

    /// Returns whether other domains may have the GPU with this name.
    pub(super) fn can_lend(&self, gpu: &str) -> bool {
        self.devices().iter().any(|device| device.name == gpu && !device.has_unsafe_hooks)
    }

    /// Returns the GPUs against which an offer is checked; `None` if the offer needs no GPUs of this machine, or if
    /// this node doesn't check its offers.
    pub(super) fn devices_for(&self, offer: &Offer) -> Option<&[Device]> {
        if offer.needs_devices() { self.devices.as_deref() } else { None }
    }

    /// Returns the reason why this machine can't supply the GPUs of an offer.
    pub(crate) fn gpu_shortage(&self, offer: &Offer) -> Option<GpuShortage> {
        offer.gpu_shortage(self.listed().map(|(_, other)| other), self.devices_for(offer)?)
    }

    /// Returns the names of an offer's healthy GPUs that no allocation has; `None` if the offer isn't checked against
    /// GPUs.
    ///
    /// The GPUs of unused sales count as free if those sales yield to orders for the flavour `yields_to`.
    pub(super) fn free_devices(
        &self,
        allocations: &Allocations,
        offer: &Offer,
        yields_to: Option<&FlavourId>,
    ) -> Option<Vec<String>> {
        let offered = offer.devices(self.devices_for(offer)?);

        let mut taken = Vec::new();
        for allocation in allocations.living() {
            let yields = yields_to.is_some_and(|flavour| allocations.unused().yields(&allocation.id, flavour));
            if !yields {
                taken.extend_from_slice(&allocation.devices);
            }
        }

        // If an allocation has a GPU under a name that is no longer known, it may be any of the GPUs, so none is free.
        let recognised = self.devices().iter().filter(|device| device.is_among(&taken)).count();
        if recognised != taken.len() {
            return Some(Vec::new());
        }

        let free = offered.into_iter().filter(|device| device.fault.is_none() && !device.is_among(&taken));
        Some(free.map(|device| device.name.clone()).collect())
    }

    /// Replaces the GPUs of this machine; returns whether more than their usage has changed.
    pub(super) fn set_devices(&mut self, devices: Vec<Device>) -> bool {
        let is_unchanged = self.devices.as_ref().is_some_and(|known| are_same_devices(known, &devices));
        self.devices = Some(devices);
        !is_unchanged
    }

    /// Stores an offer of the operator; returns whether that changes anything.
    pub(super) fn add(&mut self, cx: &mut Context<'_>, offer: Offer) -> bool {
        let id = offer.flavour(&self.me);
        if self.own.get(&id).is_some_and(|old| old.offer == offer && old.by_hand && !old.withdrawn) {
            return false;
        }
        self.put(cx, id, OwnFlavour { offer, by_hand: true, withdrawn: false, epoch: Epoch::default() });
        true
    }

    /// Withdraws a flavour, and returns whether it was on offer. A configured flavour is stored as withdrawn, or the
    /// next start would offer it again.
    pub(super) fn withdraw(&mut self, cx: &mut Context<'_>, id: &FlavourId) -> bool {
        let Some(own) = self.own.get_mut(id).filter(|own| !own.withdrawn) else { return false };
        if own.by_hand {
            self.forget(cx, id);
        } else {
            own.withdrawn = true;
            cx.emit(Effect::Keep(Row::put(Table::Flavours, id.as_bytes(), &**own)));
        }
        true
    }

    pub(super) fn forget(&mut self, cx: &mut Context<'_>, id: &FlavourId) {
        self.own.remove(id);
        cx.emit(Effect::Keep(Row::drop(Table::Flavours, id.as_bytes())));
    }

    fn put(&mut self, cx: &mut Context<'_>, id: FlavourId, own: OwnFlavour) {
        cx.emit(Effect::Keep(Row::put(Table::Flavours, id.as_bytes(), &own)));
        self.restore(id, own);
    }

    pub(super) fn restore(&mut self, id: FlavourId, own: OwnFlavour) {
        self.own.insert(id, Box::new(own));
    }

    /// Begins or ends draining; returns whether that is a change.
    pub(super) fn set_draining(&mut self, on: bool) -> bool {
        std::mem::replace(&mut self.draining, on) != on
    }

    /// Updates this node's domain and addresses; returns whether they have changed.
    pub(super) fn name(&mut self, domain: Domain, addresses: Vec<String>) -> bool {
        let has_changed = self.domain != domain || self.addresses != addresses;
        self.domain = domain;
        self.addresses = addresses;
        has_changed
    }

    /// Begins the epochs of a run, and returns the stored flavours that are no longer configured.
    pub(super) fn start(&mut self, starts: u32, configured: &[Offer]) -> Vec<FlavourId> {
        self.epoch = Epoch { starts, changes: 0 };
        let ids: BTreeSet<_> = configured.iter().map(|offer| offer.flavour(&self.me)).collect();
        self.all().filter(|(id, own)| !own.by_hand && !ids.contains(id)).map(|(id, _)| *id).collect()
    }

    /// Stores a configured offer. If the operator has withdrawn the offer, it stays withdrawn.
    pub(super) fn configure(&mut self, cx: &mut Context<'_>, offer: &Offer) {
        let id = offer.flavour(&self.me);
        let stored = self.own.get(&id);
        let withdrawn = stored.is_some_and(|own| own.withdrawn);
        if stored.is_none_or(|own| own.offer != *offer || own.by_hand) {
            self.put(cx, id, OwnFlavour { offer: offer.clone(), by_hand: false, withdrawn, epoch: Epoch::default() });
        }
    }

    pub(super) fn next_epoch(&mut self) -> Epoch {
        if !Bug::StaleEpoch.is_active() {
            self.epoch.changes += 1;
        }
        self.epoch
    }

    pub(super) fn set_epoch(&mut self, id: &FlavourId, epoch: Epoch) {
        if let Some(own) = self.own.get_mut(id) {
            own.epoch = epoch;
        }
    }
}

/// Returns whether two reports on the GPUs differ in nothing but the measured usage.
fn are_same_devices(before: &[Device], after: &[Device]) -> bool {
    before.len() == after.len()
        && before.iter().zip(after).all(|(old, new)| *old == Device { usage: old.usage, ..new.clone() })
}

/// Returns the id that all paths to an own flavour share, although each node shows it under its own id.
fn origin(id: &FlavourId) -> FlavourId {
    FlavourId::derive("origin", &[id.as_bytes()])
}
