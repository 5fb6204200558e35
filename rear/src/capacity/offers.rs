//! The flavours that this node offers. Every change gets a new epoch, and is announced to the Discovery Manager.

use std::collections::BTreeSet;

use kernel::{
    FlavourId, NodeId, Quantity, Span,
    planted::{self, Bug},
};
use manager_messages::ToDiscovery;
use rear_proto::{
    Epoch, Flavour, Refusal, Row, Table,
    flavour::{Domain, Party},
    gpu,
    stub::Stub,
};

use super::{Capacity, OwnFlavour};
use crate::{
    messages::{Context, Effect},
    offer::Offer,
};

/// A stub never changes, so supernodes need to hear of it only rarely.
const STUB_LIFETIME: Span = Span::secs(300);

impl Capacity {
    /// Returns the current state of an own flavour, if it is offered.
    pub(crate) fn flavour(&self, id: &FlavourId) -> Option<Flavour> {
        let flavour = self.with_terms(self.unpaused(id)?);
        match self.pause_of(id) {
            Some(pause) => self.paused(flavour, pause),
            None => Some(flavour),
        }
    }

    /// Returns the same with all free capacity, whatever the state of the container engine and the terms for guests.
    pub(super) fn unpaused(&self, id: &FlavourId) -> Option<Flavour> {
        let own = self.own.get(id).filter(|own| !own.withdrawn && !self.draining)?;
        let Some(devices) = self.devices_for(&own.offer) else {
            return Some(self.as_flavour(id, &own.offer, own.epoch));
        };
        let mut flavour = self.as_flavour(id, &own.offer.fitted(devices), own.epoch);
        let free = self.free_devices(&own.offer, |it| self.unused.yields(&it.id, id)).unwrap_or_default().len();
        flavour.available.gpu = flavour.available.gpu.min(Quantity::units(free as u64));
        // Without the GPUs that the machine lacks, nothing may be left to buy.
        let least = flavour.policies.partitionable.map(|rule| rule.min).unwrap_or_default();
        (!flavour.base.is_zero() && flavour.base.holds(&least).is_ok()).then_some(flavour)
    }

    /// Returns an offer in the form for other nodes.
    fn as_flavour(&self, id: &FlavourId, offer: &Offer, epoch: Epoch) -> Flavour {
        let mut flavour = Flavour {
            id: *id,
            epoch,
            owner: self.me,
            domain: self.domain.clone(),
            provider: Party { node: self.me, addresses: self.addresses.clone() },
            kind: offer.kind.clone(),
            base: offer.base,
            available: self.available(id, &offer.base),
            properties: offer.properties.clone(),
            policies: offer.policies.clone(),
            price: offer.price.clone(),
            location: offer.location.clone(),
            origin: origin(id),
            expires_in: offer.expires_in,
        };
        if let Some(each) = offer.gpu_price {
            gpu::add_price(&mut flavour, each);
        }
        flavour
    }

    /// Checks an offer against the limits of other nodes, which reject a whole response for one invalid flavour.
    pub(crate) fn check_for_others(&self, offer: &Offer) -> Result<(), Refusal> {
        let shown = self.devices_for(offer).map(|devices| offer.fitted(devices)).filter(|it| it.base == offer.base);
        let mut flavour = self.as_flavour(&offer.flavour(&self.me), shown.as_ref().unwrap_or(offer), Epoch::default());
        // The domain is checked elsewhere, and may be unknown yet.
        flavour.domain.name.clone_from(&offer.name);
        flavour.validate()
    }

    pub(crate) fn flavours(&self) -> impl Iterator<Item = Flavour> {
        self.own.keys().filter_map(|id| self.flavour(id))
    }

    /// Returns whether an offer is for this node's own capacity, whichever node shows it.
    pub(crate) fn is_own(&self, flavour: &Flavour) -> bool {
        let own = |node: &NodeId| *node == self.me;
        own(&flavour.provider.node) || own(&flavour.owner) || self.own.keys().any(|id| origin(id) == flavour.origin)
    }

    /// Returns whether the seller owns the capacity itself, as far as this node can tell: offers of other domains
    /// always come through a supernode.
    pub(crate) fn is_direct(&self, flavour: &Flavour) -> bool {
        flavour.provider.node == flavour.owner && self.is_of_domain(flavour)
    }

    pub(crate) fn is_of_domain(&self, flavour: &Flavour) -> bool {
        flavour.domain.key == self.domain.key
    }

    pub(crate) fn own(&self, id: &FlavourId) -> Option<&OwnFlavour> {
        self.own.get(id).map(Box::as_ref)
    }

    /// Offers a flavour, or changes its offer. Allocated capacity stays allocated.
    pub(crate) fn offer(&mut self, cx: &mut Context<'_>, offer: Offer, by_hand: bool) -> FlavourId {
        let id = offer.flavour(&self.me);
        let own = Box::new(OwnFlavour { offer, by_hand, withdrawn: false, epoch: Epoch::default() });
        let same = |old: &OwnFlavour| old.offer == own.offer && old.by_hand == by_hand && !old.withdrawn;
        if self.own.get(&id).is_some_and(|old| same(old)) {
            return id;
        }
        cx.emit(Effect::Keep(Row::put(Table::Flavours, id.as_bytes(), &*own)));
        self.own.insert(id, own);
        self.changed(cx, id);
        id
    }

    /// Withdraws a flavour. A configured one is stored as withdrawn.
    pub(crate) fn withdraw(&mut self, cx: &mut Context<'_>, id: &FlavourId) -> bool {
        let Some(own) = self.own.get_mut(id).filter(|own| !own.withdrawn) else { return false };
        if own.by_hand {
            self.forget(cx, id);
        } else {
            own.withdrawn = true;
            cx.emit(Effect::Keep(Row::put(Table::Flavours, id.as_bytes(), &**own)));
            self.changed(cx, *id);
        }
        true
    }

    /// Removes a flavour that is no longer offered.
    pub(crate) fn forget(&mut self, cx: &mut Context<'_>, id: &FlavourId) {
        if self.own.remove(id).is_some() {
            cx.emit(Effect::Keep(Row::drop(Table::Flavours, id.as_bytes())));
            self.changed(cx, *id);
        }
    }

    /// Offers nothing from now on, or everything again.
    pub(crate) fn drain(&mut self, cx: &mut Context<'_>, on: bool) {
        if std::mem::replace(&mut self.draining, on) != on {
            self.announce_all(cx);
        }
    }

    pub(crate) const fn is_draining(&self) -> bool {
        self.draining
    }

    /// Updates this node's domain and addresses.
    pub(crate) fn name(&mut self, cx: &mut Context<'_>, domain: Domain, addresses: Vec<String>) {
        if self.domain == domain && self.addresses == addresses {
            return;
        }
        (self.domain, self.addresses) = (domain, addresses);
        self.announce_all(cx);
    }

    pub(crate) fn restore_flavour(&mut self, id: FlavourId, own: OwnFlavour) {
        self.own.insert(id, Box::new(own));
    }

    /// Applies the configured offers after a start, and announces all flavours with new epochs.
    pub(crate) fn start(&mut self, cx: &mut Context<'_>, starts: u32, configured: &[Offer]) {
        self.epoch = Epoch { starts, changes: 0 };
        let configured_ids: BTreeSet<_> = configured.iter().map(|offer| offer.flavour(&self.me)).collect();
        let obsolete = |id: &FlavourId, own: &OwnFlavour| (!own.by_hand && !configured_ids.contains(id)).then_some(*id);
        for id in self.own.iter().filter_map(|(id, own)| obsolete(id, own)).collect::<Vec<_>>() {
            self.forget(cx, &id);
        }
        for offer in configured {
            let id = offer.flavour(&self.me);
            let stored = self.own.get(&id);
            let withdrawn = stored.is_some_and(|own| own.withdrawn);
            if stored.is_none_or(|own| own.offer != *offer || own.by_hand) {
                let own =
                    Box::new(OwnFlavour { offer: offer.clone(), by_hand: false, withdrawn, epoch: Epoch::default() });
                cx.emit(Effect::Keep(Row::put(Table::Flavours, id.as_bytes(), &*own)));
                self.own.insert(id, own);
            }
        }
        self.supply_devices(cx);
        self.guests.refresh(cx);
        self.announce_all(cx);
    }

    pub(super) fn next_epoch(&mut self) -> Epoch {
        self.epoch.changes += u64::from(!planted::is(Bug::StaleEpoch));
        self.epoch
    }

    pub(super) fn changed(&mut self, cx: &mut Context<'_>, flavour: FlavourId) {
        let epoch = self.next_epoch();
        self.announce(cx, flavour, epoch);
    }

    pub(super) fn announce(&mut self, cx: &mut Context<'_>, id: FlavourId, epoch: Epoch) {
        self.is_room_stale = true;
        self.guests.is_stale = true;
        if let Some(own) = self.own.get_mut(&id) {
            own.epoch = epoch;
        }
        cx.emit(Effect::Discovery(match self.flavour(&id).or_else(|| self.stub(id, epoch)) {
            Some(flavour) => ToDiscovery::OwnChanged(Box::new(flavour)),
            None => ToDiscovery::OwnGone(id),
        }));
    }

    /// Returns the stub for a flavour that is not offered, as long as other nodes have data in it.
    fn stub(&self, id: FlavourId, epoch: Epoch) -> Option<Flavour> {
        self.parts_of(&id).find(|it| (it.kept.is_some() || it.is_data_only()) && !it.is_local())?;
        let provider = Party { node: self.me, addresses: self.addresses.clone() };
        Some(Flavour {
            id,
            epoch,
            ..Stub::Withdrawn.flavour(origin(&id), provider, self.domain.clone(), STUB_LIFETIME)
        })
    }

    pub(crate) fn announce_all(&mut self, cx: &mut Context<'_>) {
        let in_use = self.parts.iter().map(|(flavour, _)| flavour);
        for id in self.own.keys().chain(in_use).copied().collect::<BTreeSet<_>>() {
            self.changed(cx, id);
        }
    }
}

/// Returns the id that all paths to an own flavour share, although each node shows it under its own id.
fn origin(id: &FlavourId) -> FlavourId {
    FlavourId::derive("origin", &[id.as_bytes()])
}
