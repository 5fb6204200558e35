//! Aliases: the flavour ids that offers have for viewers across the domain border, and the look-up by alias.
//!
//! An alias is derived from the domain's secret, the zone and the offer alone, so all of the domain's supernodes use
//! the same one, also after a restart. A viewer that sees an offer in one zone can't tell that it is in another zone,
//! too. Nodes that don't know the secret assign no aliases.

use std::collections::BTreeSet;

use kernel::FlavourId;
use rear_proto::{
    Flavour,
    local::DomainSecret,
    operator::{Nodes, ZoneId},
};

use super::OfferNumber;

/// The zone of offers that the configuration exposes; no operator can create a zone with so short a name.
const ZONE: &[u8] = b"default";

/// The aliases of one offer.
#[derive(Debug, Clone, Default)]
pub(crate) struct Aliases {
    /// A foreign offer's id for the nodes of this domain.
    pub(crate) inward: Option<FlavourId>,
    /// The id for partners that see the offer because of the configuration.
    pub(crate) outward: Option<FlavourId>,
    /// The id in each zone that contains the offer.
    pub(crate) zoned: Box<[(ZoneId, FlavourId)]>,
}

/// Offers by alias.
#[derive(Debug, Default)]
pub(super) struct AliasIndex {
    secret: Option<DomainSecret>,
    /// Whether foreign offers get outward ids too.
    resale: bool,
    zones: Vec<(ZoneId, Nodes)>,
    inward: BTreeSet<(FlavourId, OfferNumber)>,
    outward: BTreeSet<(FlavourId, OfferNumber)>,
}

impl AliasIndex {
    /// Sets the secret for aliases; returns whether it has changed.
    pub(super) fn set_secret(&mut self, secret: DomainSecret, resale: bool) -> bool {
        if self.secret.as_ref() == Some(&secret) && self.resale == resale {
            return false;
        }
        let zones = std::mem::take(&mut self.zones);
        *self = Self { secret: Some(secret), resale, zones, ..Self::default() };
        true
    }

    /// Sets the zones; returns whether they have changed.
    pub(super) fn set_zones(&mut self, zones: Vec<(ZoneId, Nodes)>) -> bool {
        if self.zones == zones {
            return false;
        }
        let (secret, resale) = (self.secret.take(), self.resale);
        *self = Self { secret, resale, zones, ..Self::default() };
        true
    }

    pub(super) fn add(&mut self, slot: OfferNumber, flavour: &Flavour, foreign: bool) -> Aliases {
        let Some(secret) = &self.secret else { return Aliases::default() };
        let inward = foreign.then(|| secret.rename("in", &[flavour.domain.key.as_bytes(), flavour.id.as_bytes()]));
        // Owners choose their ids, so the alias includes the owner: otherwise two nodes of the domain with the same id
        // could stand in for each other. A partner's offer has one owner here, whichever of its supernodes shows it.
        let name = |zone: &[u8]| secret.rename("out", &[zone, flavour.owner.as_bytes(), flavour.id.as_bytes()]);
        let outward = match inward {
            Some(inner) => self.resale.then(|| secret.rename("out", &[ZONE, inner.as_bytes()])),
            None => Some(name(ZONE)),
        };
        let zones = self.zones.iter().filter(|(_, nodes)| !foreign && nodes.contain(flavour));
        let zoned: Box<[_]> = zones.map(|(zone, _)| (zone.clone(), name(zone.as_str().as_bytes()))).collect();
        self.inward.extend(inward.map(|id| (id, slot)));
        self.outward.extend(outward.iter().chain(zoned.iter().map(|(_, id)| id)).map(|id| (*id, slot)));
        Aliases { inward, outward, zoned }
    }

    pub(super) fn remove(&mut self, slot: OfferNumber, aliases: &Aliases) {
        if let Some(id) = aliases.inward {
            self.inward.remove(&(id, slot));
        }
        for id in aliases.outward.iter().chain(aliases.zoned.iter().map(|(_, id)| id)) {
            self.outward.remove(&(*id, slot));
        }
    }

    pub(super) fn inward(&self, id: FlavourId) -> impl Iterator<Item = OfferNumber> {
        slots(&self.inward, id)
    }

    pub(super) fn outward(&self, id: FlavourId) -> impl Iterator<Item = OfferNumber> {
        slots(&self.outward, id)
    }
}

fn slots(aliases: &BTreeSet<(FlavourId, OfferNumber)>, id: FlavourId) -> impl Iterator<Item = OfferNumber> {
    aliases.range((id, OfferNumber::MIN)..=(id, OfferNumber::MAX)).map(|(_, slot)| *slot)
}
