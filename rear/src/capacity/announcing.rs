//! Changes of the offers. Every change gets a new epoch, and is announced to the Discovery Manager.

use std::collections::BTreeSet;

use kernel::FlavourId;
use manager_messages::{Ability, ToDiscovery};
use rear_proto::{Code, Epoch, Flavour, Kind, Refusal, Row, Table, flavour::Domain, gpu::Device};

use super::{Capacity, engine::Engine, offers::OwnFlavour};
use crate::{
    allocation::{Allocation, Status},
    drain::{DRAIN_KEY, Drain},
    messages::{Context, Effect},
    offer::Offer,
};

impl Capacity {
    /// Returns an own flavour as other nodes see it at present, if it is offered.
    pub(crate) fn flavour(&self, id: &FlavourId) -> Option<Flavour> {
        let unpaused = self.offers.unpaused(&self.allocations, id)?;
        let with_terms = self.queue.with_terms(&self.offers, &self.allocations, &self.terms, unpaused);
        let mut flavour = self.engine.restrict(&self.allocations, self.offers.get(id)?, with_terms)?;
        if self.refuses_foreign_components
            && Ability::Components.is_in(&flavour)
            && let Kind::K8Slice(slice) = &mut flavour.kind
        {
            slice.runtimes.push(Ability::NoForeignComponents.word().to_owned());
        }
        Some(flavour)
    }

    pub(crate) fn flavours(&self) -> impl Iterator<Item = Flavour> {
        self.offers.listed().filter_map(|(id, _)| self.flavour(&id))
    }

    /// Offers a flavour for the operator, or changes its offer. Allocated capacity stays allocated.
    pub(crate) fn offer(&mut self, cx: &mut Context<'_>, offer: Offer) -> Result<FlavourId, Refusal> {
        self.offers.check(&self.allocations, &offer)?;
        let id = offer.flavour(&self.offers.me());
        if self.offers.add(cx, offer) {
            self.changed(cx, id);
        }
        Ok(id)
    }

    pub(crate) fn withdraw(&mut self, cx: &mut Context<'_>, id: FlavourId) -> Result<(), Refusal> {
        if !self.offers.withdraw(cx, &id) {
            return Err(Refusal::new(Code::NotFound, format!("offer {id} is not available from this node")));
        }
        self.changed(cx, id);
        Ok(())
    }

    /// Stops offering anything if `on` is set, and otherwise offers all flavours again.
    pub(crate) fn drain(&mut self, cx: &mut Context<'_>, on: bool) {
        if self.offers.set_draining(on) {
            cx.emit(Effect::Keep(Row::put(Table::Starts, DRAIN_KEY, &Drain { is_on: on })));
            self.announce_all(cx);
        }
    }

    pub(crate) fn restore_drain(&mut self, drain: Drain) {
        self.offers.set_draining(drain.is_on);
    }

    /// Updates this node's domain and addresses.
    pub(crate) fn name(&mut self, cx: &mut Context<'_>, domain: Domain, addresses: Vec<String>) {
        if self.offers.name(domain, addresses) {
            self.announce_all(cx);
        }
    }

    pub(crate) fn restore_flavour(&mut self, id: FlavourId, own: OwnFlavour) {
        self.offers.restore(id, own);
    }

    /// Applies the configured offers after a start, and announces all flavours with new epochs.
    pub(crate) fn start(&mut self, cx: &mut Context<'_>, starts: u32, configured: &[Offer]) {
        let no_longer_configured = self.offers.start(starts, configured);
        for id in no_longer_configured {
            self.offers.forget(cx, &id);
            self.changed(cx, id);
        }
        for offer in configured {
            self.offers.configure(cx, offer);
        }
        self.supply_devices(cx);
        self.terms.refresh(cx);
        self.announce_all(cx);
    }

    /// Applies a report on the container engine, and announces the offers that the report pauses or resumes.
    pub(crate) fn change_engine(&mut self, cx: &mut Context<'_>, change: impl FnOnce(&mut Engine)) {
        let before = self.engine.pause();
        change(&mut self.engine);
        if self.engine.pause() == before {
            return;
        }
        let affected = self.offers.listed().filter(|(_, offer)| offer.runs_containers());
        self.all_changed(cx, affected.map(|(id, _)| id).collect());
    }

    /// Replaces the GPUs of this machine.
    pub(crate) fn set_devices(&mut self, cx: &mut Context<'_>, devices: Vec<Device>) {
        if self.offers.set_devices(devices) {
            self.supply_devices(cx);
            self.announce_gpus(cx, None);
        }
    }

    /// Assigns GPUs to allocations that have none, because an earlier version stored them without their devices.
    fn supply_devices(&mut self, cx: &mut Context<'_>) {
        let lacking: Vec<_> =
            self.allocations.living().filter(|allocation| lacks_devices(allocation)).cloned().collect();
        for allocation in lacking {
            let Some(flavour) = allocation.role.flavour() else { continue };
            let devices = self.choose_devices(&flavour, allocation.resources.gpu);
            if !devices.is_empty() && devices.len() as u64 == allocation.resources.gpu.to_units() {
                self.put(cx, Allocation { devices, ..allocation });
            }
        }
    }

    /// Announces all flavours with GPUs, since several flavours may sell the same devices. `except` is a flavour that
    /// the caller announces itself.
    pub(super) fn announce_gpus(&mut self, cx: &mut Context<'_>, except: Option<FlavourId>) {
        let with_gpus =
            self.offers.all().filter(|(id, own)| Some(**id) != except && self.offers.devices_for(&own.offer).is_some());
        self.all_changed(cx, with_gpus.map(|(id, _)| *id).collect());
    }

    /// Gives a flavour a new epoch, and announces it.
    pub(super) fn changed(&mut self, cx: &mut Context<'_>, flavour: FlavourId) {
        let epoch = self.offers.next_epoch();
        self.announce(cx, flavour, epoch);
    }

    /// Tells Discovery the current state of a flavour, which Discovery shows to other nodes.
    pub(super) fn announce(&mut self, cx: &mut Context<'_>, id: FlavourId, epoch: Epoch) {
        // Whatever changes an offer may also change the limits of running workloads, and which guests have to leave.
        self.are_limits_stale = true;
        self.terms.request_review();
        self.offers.set_epoch(&id, epoch);

        let shown = self.flavour(&id).or_else(|| self.offers.stub(&self.allocations, id, epoch));
        let message = match shown {
            Some(flavour) => ToDiscovery::OwnChanged(Box::new(flavour)),
            None => ToDiscovery::OwnGone(id),
        };
        cx.emit(Effect::Discovery(message));
    }

    pub(super) fn all_changed(&mut self, cx: &mut Context<'_>, flavours: Vec<FlavourId>) {
        for flavour in flavours {
            self.changed(cx, flavour);
        }
    }

    pub(super) fn announce_all(&mut self, cx: &mut Context<'_>) {
        // A flavour that is no longer offered may still have allocations with data, and so need a stub.
        let own = self.offers.all().map(|(id, _)| id);
        let flavours: BTreeSet<_> = own.chain(self.allocations.flavours()).copied().collect();
        for id in flavours {
            self.changed(cx, id);
        }
    }
}

/// Returns whether an allocation that hasn't ended includes GPUs, but has no devices for them.
fn lacks_devices(allocation: &Allocation) -> bool {
    allocation.devices.is_empty() && !allocation.resources.gpu.is_zero() && allocation.status != Status::Released
}
