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

/// The name of the zone for the offers that the configuration exposes. It can't clash with a real zone, because no
/// operator can create a zone with such a short name.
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

impl Aliases {
    /// Returns all ids under which partners may see the offer.
    fn for_partners(&self) -> impl Iterator<Item = FlavourId> {
        self.outward.into_iter().chain(self.zoned.iter().map(|(_, id)| *id))
    }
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
    /// Sets the secret for aliases. If this returns `true`, all aliases are gone, and each offer must be added again.
    pub(super) fn set_secret(&mut self, secret: DomainSecret, resale: bool) -> bool {
        if self.secret.as_ref() == Some(&secret) && self.resale == resale {
            return false;
        }
        let zones = std::mem::take(&mut self.zones);
        *self = Self { secret: Some(secret), resale, zones, ..Self::default() };
        true
    }

    /// Sets the zones. If this returns `true`, all aliases are gone, and each offer must be added again.
    pub(super) fn set_zones(&mut self, zones: Vec<(ZoneId, Nodes)>) -> bool {
        if self.zones == zones {
            return false;
        }
        *self = Self { secret: self.secret.take(), resale: self.resale, zones, ..Self::default() };
        true
    }

    /// Derives an offer's aliases, and indexes the offer under them.
    pub(super) fn add(&mut self, slot: OfferNumber, flavour: &Flavour, is_foreign: bool) -> Aliases {
        let Some(secret) = &self.secret else { return Aliases::default() };

        let mut aliases = Aliases::default();
        if is_foreign {
            // A partner's offer has one alias here, whichever of the partner's supernodes shows it.
            let inward = secret.rename("in", &[flavour.domain.key.as_bytes(), flavour.id.as_bytes()]);
            aliases.inward = Some(inward);
            if self.resale {
                aliases.outward = Some(secret.rename("out", &[ZONE, inward.as_bytes()]));
            }
        } else {
            aliases.outward = Some(alias_in_zone(secret, ZONE, flavour));
            aliases.zoned = self
                .zones
                .iter()
                .filter(|(_, nodes)| nodes.contain(flavour))
                .map(|(zone, _)| (zone.clone(), alias_in_zone(secret, zone.as_str().as_bytes(), flavour)))
                .collect();
        }

        if let Some(id) = aliases.inward {
            self.inward.insert((id, slot));
        }
        for id in aliases.for_partners() {
            self.outward.insert((id, slot));
        }
        aliases
    }

    pub(super) fn remove(&mut self, slot: OfferNumber, aliases: &Aliases) {
        if let Some(id) = aliases.inward {
            self.inward.remove(&(id, slot));
        }
        for id in aliases.for_partners() {
            self.outward.remove(&(id, slot));
        }
    }

    pub(super) fn inward(&self, id: FlavourId) -> impl Iterator<Item = OfferNumber> {
        slots(&self.inward, id)
    }

    pub(super) fn outward(&self, id: FlavourId) -> impl Iterator<Item = OfferNumber> {
        slots(&self.outward, id)
    }
}

/// Returns the id that an offer of this domain has for the partners that see it in a zone.
fn alias_in_zone(secret: &DomainSecret, zone: &[u8], flavour: &Flavour) -> FlavourId {
    // Owners choose their ids, so the alias includes the owner. Otherwise two nodes of the domain that use the same id
    // could stand in for each other.
    secret.rename("out", &[zone, flavour.owner.as_bytes(), flavour.id.as_bytes()])
}

fn slots(aliases: &BTreeSet<(FlavourId, OfferNumber)>, id: FlavourId) -> impl Iterator<Item = OfferNumber> {
    aliases.range((id, OfferNumber::MIN)..=(id, OfferNumber::MAX)).map(|(_, slot)| *slot)
}
