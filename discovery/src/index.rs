//! The index over own offers and candidates: finds matches without checking every offer.
//!
//! An offer's key consists of its provider, the node to reserve with, and its flavour id. Internally, each offer also
//! has a number, its *slot*. The index has three *parts*, each with an `OfferIndex` of its own: this node's offers,
//! those of the domain's other nodes, and those of other domains. The index stores every offer that it is given, so the
//! caller must first decide whether to accept the offer.

mod alias_index;
mod free_by_zones;
mod offer_index;
mod scan_budget;
mod shortlist;
#[cfg(test)]
mod tests;

use std::{
    cmp::Ordering,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use kernel::{DomainKey, FlavourId, NodeId, Time};
use rear_proto::{
    Flavour, Selector,
    local::{Candidate, DomainSecret},
    operator::{Nodes, ZoneId},
    price::{Price, Rate},
    wire::codec,
};

use alias_index::AliasIndex;
pub(crate) use alias_index::Aliases;
use free_by_zones::FreeByZones;
pub(crate) use free_by_zones::zones as zones_of;
use offer_index::OfferIndex;
pub(crate) use scan_budget::{SCAN_LIMIT, ScanBudget, words as words_of};
pub(crate) use shortlist::shortlist;

/// The key of an offer: the party to reserve with, and the flavour.
pub(crate) type OfferKey = (NodeId, FlavourId);
/// The number of an offer; never reused.
type OfferNumber = u64;

/// The index.
#[derive(Debug)]
pub(crate) struct Index {
    /// This node's domain.
    own_domain: DomainKey,
    offers: BTreeMap<OfferNumber, Offer>,
    slots: BTreeMap<OfferKey, OfferNumber>,
    /// Offers by flavour id, for look-ups by id alone.
    offering: BTreeSet<(FlavourId, NodeId)>,
    own: OfferIndex,
    domain: OfferIndex,
    foreign: OfferIndex,
    alias_index: AliasIndex,
    free_by_zones: FreeByZones,
    /// Candidates by expiry.
    expiring: BTreeSet<(Time, OfferNumber)>,
    /// Candidates of each provider, by expiry.
    providers: BTreeMap<NodeId, BTreeSet<(Time, OfferNumber)>>,
    /// Total size of each provider's candidates, in bytes.
    sizes: BTreeMap<NodeId, usize>,
    /// The slot for the next offer.
    next: OfferNumber,
}

kernel::rebase!(Index: offers, expiring, providers);

/// An own offer or a candidate.
#[derive(Debug, Clone)]
pub(crate) struct Offer {
    /// The offer itself, shared with responses that contain it unchanged.
    pub(crate) flavour: Arc<Flavour>,
    /// When and from which node it was received; `None` for own offers.
    pub(crate) reception: Option<Reception>,
    /// Its ids for viewers across the domain border; only at a supernode.
    pub(crate) aliases: Aliases,
    /// Size on the wire in bytes; 0 for own offers.
    bytes: usize,
}

kernel::rebase!(Offer: reception);

/// When and from which node a candidate was received.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Reception {
    /// Time of the last report.
    pub(crate) seen: Time,
    /// The node that reported it.
    pub(crate) via: NodeId,
    /// Time at which it is dropped.
    pub(crate) expires: Time,
}

kernel::rebase!(Reception: seen, expires);

/// The part of the index to search.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OfferScope {
    /// This node's own offers.
    Own,
    /// All candidates: the parts `Domain` and `Foreign` together.
    Others,
    /// Candidates of this node's own domain.
    Domain,
    /// Candidates of other domains.
    Foreign,
}

/// A match, with its price.
#[derive(Debug)]
pub(crate) struct Match<'a> {
    pub(crate) offer: &'a Offer,
    /// Price of the smallest partition that covers the need.
    pub(crate) price: Rate,
}

impl Offer {
    /// Returns the offer as a candidate; `None` if it is this node's own.
    pub(crate) fn candidate(&self) -> Option<Candidate> {
        let Reception { seen, via, .. } = self.reception?;
        Some(Candidate { flavour: (*self.flavour).clone(), seen, via })
    }

    pub(crate) fn key(&self) -> OfferKey {
        (self.flavour.provider.node, self.flavour.id)
    }

    /// Checks whether this is a received offer that expires after `time`.
    pub(crate) fn outlasts(&self, time: Time) -> bool {
        self.reception.is_some_and(|reception| reception.expires > time)
    }

    pub(crate) fn is_stub(&self) -> bool {
        self.flavour.stub.is_some()
    }

    /// Returns whether `name` is the offer's origin, or its id for any viewer.
    pub(crate) fn is_named(&self, name: FlavourId) -> bool {
        self.flavour.origin == name
            || self.flavour.id == name
            || self.aliases.inward == Some(name)
            || self.aliases.outward == Some(name)
            || self.aliases.zoned.iter().any(|(_, id)| *id == name)
    }
}

impl Index {
    /// Creates an empty index for a node of this domain.
    pub(crate) fn new(own_domain: DomainKey) -> Self {
        Self {
            own_domain,
            offers: BTreeMap::new(),
            slots: BTreeMap::new(),
            offering: BTreeSet::new(),
            own: OfferIndex::default(),
            domain: OfferIndex::default(),
            foreign: OfferIndex::default(),
            alias_index: AliasIndex::default(),
            free_by_zones: FreeByZones::default(),
            expiring: BTreeSet::new(),
            providers: BTreeMap::new(),
            sizes: BTreeMap::new(),
            next: 0,
        }
    }

    /// Gives all offers new aliases if the secret has changed. With `resale`, foreign offers also get outward ids.
    pub(crate) fn rename(&mut self, secret: DomainSecret, resale: bool) {
        if self.alias_index.set_secret(secret, resale) {
            self.update_aliases();
        }
    }

    /// Gives all offers new aliases if the zones have changed.
    pub(crate) fn set_zones(&mut self, zones: Vec<(ZoneId, Nodes)>) {
        if self.alias_index.set_zones(zones) {
            self.update_aliases();
        }
    }

    /// Derives the aliases of all offers again, and the sums of free capacity that depend on their zones.
    fn update_aliases(&mut self) {
        self.free_by_zones = FreeByZones::default();
        for (slot, offer) in &mut self.offers {
            let foreign = offer.reception.is_some() && offer.flavour.domain.key != self.own_domain;
            offer.aliases = self.alias_index.add(*slot, &offer.flavour, foreign);
            self.free_by_zones.add(&offer.flavour, &offer.aliases);
        }
    }

    /// Returns the free capacity in the domain's zones.
    pub(crate) const fn free_by_zones(&self) -> &FreeByZones {
        &self.free_by_zones
    }

    /// Returns the foreign offers that have this id for nodes of this domain.
    pub(crate) fn by_inward_id(&self, id: FlavourId) -> impl Iterator<Item = &Offer> {
        self.alias_index.inward(id).filter_map(|slot| self.offers.get(&slot))
    }

    /// Returns the offers that have this id for partners.
    pub(crate) fn by_outward_id(&self, id: FlavourId) -> impl Iterator<Item = &Offer> {
        self.alias_index.outward(id).filter_map(|slot| self.offers.get(&slot))
    }

    /// Returns who counts as an offer's seller when a list is shortened: the offer's domain, and its owner if that is a
    /// node of this node's domain. Any other domain thus counts as a single seller.
    pub(crate) fn seller_of(&self, offer: &Offer) -> (DomainKey, Option<NodeId>) {
        let domain = offer.flavour.domain.key;
        let owner = if domain == self.own_domain { Some(offer.flavour.owner) } else { None };
        (domain, owner)
    }

    /// Returns the part of the index that holds an offer.
    pub(crate) fn scope_of(&self, offer: &Offer) -> OfferScope {
        match offer.reception {
            None => OfferScope::Own,
            Some(_) if offer.flavour.domain.key == self.own_domain => OfferScope::Domain,
            Some(_) => OfferScope::Foreign,
        }
    }

    /// Returns the offers in these parts that may match a selector, together with an upper bound on their number.
    ///
    /// The caller must check each offer, but the result contains as few mismatches as the filters allow.
    /// Stubs are left out.
    pub(crate) fn possible_matches<'a>(
        &'a self,
        scopes: impl IntoIterator<Item = OfferScope>,
        selector: &Selector,
    ) -> (usize, impl Iterator<Item = &'a Offer>) {
        let parts = scopes.into_iter().flat_map(|scope| self.indexes(scope));
        let (counts, slots): (Vec<_>, Vec<_>) = parts.map(|part| part.narrowed(selector)).unzip();
        let offers = slots.into_iter().flatten().filter_map(|slot| self.offers.get(&slot));
        (counts.into_iter().sum(), offers.filter(|offer| !offer.is_stub()))
    }

    /// Adds or updates an own offer; an older epoch changes nothing.
    pub(crate) fn put_own(&mut self, flavour: Flavour) {
        self.put(flavour, None);
    }

    /// Adds or updates a candidate. An older epoch changes nothing and returns `false`.
    pub(crate) fn put_candidate(&mut self, flavour: Flavour, reception: Reception) -> bool {
        let key = (flavour.provider.node, flavour.id);
        if self.refresh(&key, &flavour, reception) {
            return true;
        }
        self.put(flavour, Some(reception))
    }

    /// Changes the name of the domain in a candidate.
    pub(crate) fn rename_domain(&mut self, key: &OfferKey, name: String) {
        let Some(offer) = self.offer(key) else { return };
        let Some(reception) = offer.reception else { return };
        // Offers are indexed by their domain's name, so the renamed offer must be inserted again.
        let mut flavour = Flavour::clone(&offer.flavour);
        flavour.domain.name = name;
        self.put(flavour, Some(reception));
    }

    /// Updates the expiry of an unchanged candidate.
    pub(crate) fn prolong(&mut self, key: &OfferKey, reception: Reception) {
        if let Some(&slot) = self.slots.get(key) {
            self.update_expiry(key, slot, reception);
        }
    }

    /// Updates the expiry of a candidate if its flavour is unchanged. Returns `false` if the flavour is new
    /// or has changed.
    fn refresh(&mut self, key: &OfferKey, flavour: &Flavour, reception: Reception) -> bool {
        let Some(&slot) = self.slots.get(key) else { return false };
        let is_unchanged = self.offers.get(&slot).is_some_and(|known| *known.flavour == *flavour);
        if !is_unchanged {
            return false;
        }
        self.update_expiry(key, slot, reception)
    }

    /// Updates the expiry of a candidate; returns `false` for own and unknown offers.
    fn update_expiry(&mut self, key: &OfferKey, slot: OfferNumber, reception: Reception) -> bool {
        let Some(Offer { reception: Some(before), .. }) = self.offers.get_mut(&slot) else { return false };
        let old = std::mem::replace(before, reception);
        if old.expires == reception.expires {
            return true;
        }

        let (provider, _) = *key;
        let of_provider = self.providers.entry(provider).or_default();
        for set in [&mut self.expiring, of_provider] {
            set.remove(&(old.expires, slot));
            set.insert((reception.expires, slot));
        }
        true
    }

    /// Adds an offer, or replaces the offer with the same key. Returns `false` if the known offer has a later epoch.
    fn put(&mut self, flavour: Flavour, reception: Option<Reception>) -> bool {
        let provider = flavour.provider.node;
        let id = flavour.id;
        let key = (provider, id);
        if let Some(known) = self.offer(&key) {
            if known.flavour.epoch > flavour.epoch {
                return false;
            }
            self.remove(&key);
        }

        let slot = self.next;
        self.next += 1;
        let bytes = if reception.is_some() { codec::size(&flavour) } else { 0 };
        let mut offer = Offer { flavour: Arc::new(flavour), reception, aliases: Aliases::default(), bytes };
        let scope = self.scope_of(&offer);
        offer.aliases = self.alias_index.add(slot, &offer.flavour, scope == OfferScope::Foreign);
        self.free_by_zones.add(&offer.flavour, &offer.aliases);

        match &offer.reception {
            None => self.own.add(slot, &offer.flavour),
            Some(reception) => {
                let part = if scope == OfferScope::Foreign { &mut self.foreign } else { &mut self.domain };
                part.add(slot, &offer.flavour);
                self.expiring.insert((reception.expires, slot));
                self.providers.entry(provider).or_default().insert((reception.expires, slot));
                *self.sizes.entry(provider).or_default() += bytes;
            }
        }

        self.slots.insert(key, slot);
        self.offering.insert((id, provider));
        self.offers.insert(slot, offer);
        true
    }

    /// Removes an offer.
    pub(crate) fn remove(&mut self, key: &OfferKey) -> Option<Offer> {
        let (provider, id) = *key;
        let slot = self.slots.remove(key)?;
        let offer = self.offers.remove(&slot)?;
        self.offering.remove(&(id, provider));
        self.alias_index.remove(slot, &offer.aliases);
        self.free_by_zones.remove(&offer.flavour, &offer.aliases);

        let scope = self.scope_of(&offer);
        match &offer.reception {
            None => self.own.remove(slot, &offer.flavour),
            Some(reception) => {
                let part = if scope == OfferScope::Foreign { &mut self.foreign } else { &mut self.domain };
                part.remove(slot, &offer.flavour);
                self.expiring.remove(&(reception.expires, slot));
                if let Some(of_provider) = self.providers.get_mut(&provider) {
                    of_provider.remove(&(reception.expires, slot));
                    if of_provider.is_empty() {
                        self.providers.remove(&provider);
                        self.sizes.remove(&provider);
                    }
                }
                if let Some(size) = self.sizes.get_mut(&provider) {
                    *size = size.saturating_sub(offer.bytes);
                }
            }
        }
        Some(offer)
    }

    /// Returns one offer.
    pub(crate) fn offer(&self, key: &OfferKey) -> Option<&Offer> {
        self.slots.get(key).and_then(|slot| self.offers.get(slot))
    }

    /// Returns all providers' offers with this flavour id.
    pub(crate) fn with_id(&self, id: FlavourId) -> impl Iterator<Item = &Offer> {
        self.offering
            .range((id, NodeId([0; 32]))..=(id, NodeId([0xff; 32])))
            .filter_map(|(id, node)| self.offer(&(*node, *id)))
    }

    /// Returns the offers of one part, oldest first.
    pub(crate) fn all(&self, scope: OfferScope) -> impl Iterator<Item = &Offer> {
        // `Others` spans two parts. To keep their offers in order of age, walk through all offers instead
        // of through one part after the other. Only one of the two sources is used, and they are chained to
        // give a single iterator type.
        let (candidates, parts) = match scope {
            OfferScope::Others => (Some(self.offers.values().filter(|offer| offer.reception.is_some())), Vec::new()),
            OfferScope::Own | OfferScope::Domain | OfferScope::Foreign => (None, self.indexes(scope)),
        };
        let of_parts = parts.into_iter().flat_map(OfferIndex::all).filter_map(|slot| self.offers.get(&slot));
        candidates.into_iter().flatten().chain(of_parts)
    }

    /// Returns this node's offers and those of its domain.
    pub(crate) fn of_domain(&self) -> impl Iterator<Item = &Offer> {
        self.all(OfferScope::Own).chain(self.all(OfferScope::Domain))
    }

    /// Returns the offers of one part that have guests, or are closed to them.
    pub(crate) fn busy(&self, scope: OfferScope) -> impl Iterator<Item = &Offer> {
        self.indexes(scope).into_iter().flat_map(OfferIndex::busy).filter_map(|slot| self.offers.get(&slot))
    }

    /// Returns the number of offers in one part.
    pub(crate) fn count(&self, scope: OfferScope) -> usize {
        self.indexes(scope).iter().map(|part| part.count()).sum()
    }

    /// Returns the keys of a provider's candidates, earliest expiry first.
    pub(crate) fn of_provider(&self, node: &NodeId) -> impl Iterator<Item = OfferKey> {
        self.providers.get(node).into_iter().flatten().filter_map(|(_, slot)| self.offers.get(slot).map(Offer::key))
    }

    /// Returns the number of a provider's candidates.
    pub(crate) fn count_of(&self, node: &NodeId) -> usize {
        self.providers.get(node).map_or(0, BTreeSet::len)
    }

    /// Returns the total size of a provider's candidates, in bytes on the wire.
    pub(crate) fn size_of(&self, node: &NodeId) -> usize {
        self.sizes.get(node).copied().unwrap_or(0)
    }

    /// Returns all candidates with their expiry, earliest first.
    pub(crate) fn expiring(&self) -> impl Iterator<Item = (Time, OfferKey)> {
        self.expiring.iter().filter_map(|(at, slot)| self.offers.get(slot).map(|offer| (*at, offer.key())))
    }

    fn indexes(&self, scope: OfferScope) -> Vec<&OfferIndex> {
        match scope {
            OfferScope::Own => vec![&self.own],
            OfferScope::Others => vec![&self.domain, &self.foreign],
            OfferScope::Domain => vec![&self.domain],
            OfferScope::Foreign => vec![&self.foreign],
        }
    }

    /// Returns up to `most` matching offers, cheapest first, and whether there may be more.
    ///
    /// `usable` filters offers; `round_trip` returns the latency to a provider, in milliseconds.
    pub(crate) fn matching(
        &self,
        scope: OfferScope,
        selector: &Selector,
        most: usize,
        usable: impl Fn(&Offer) -> bool,
        round_trip: impl Fn(&NodeId) -> Option<u32>,
    ) -> (Vec<Match<'_>>, bool) {
        let mut matches = Vec::new();
        let mut more = false;
        let mut budget = ScanBudget::of(selector);
        let (count, possible) = self.possible_matches([scope], selector);
        for offer in possible {
            if budget.is_enough(matches.len(), most, count) {
                more = true;
                break;
            }
            budget.charge(&offer.flavour);
            if !usable(offer) {
                continue;
            }
            if let Some(fit) = selector.fit(&offer.flavour, round_trip(&offer.flavour.provider.node)) {
                matches.push(Match { offer, price: fit.price });
            }
        }

        matches.sort_by(|one, other| by_price(&one.price, &other.price));
        more |= matches.len() > most;
        (shortlist(matches, most, |found| self.seller_of(found.offer)), more)
    }
}

/// Returns the price of a whole offer.
pub(crate) const fn whole_price(price: &Price) -> Rate {
    Rate { amount: price.amount, currency: price.currency, period: price.period }
}

/// Orders rates: within a currency by the exact price per second, and currencies by name.
pub(crate) fn by_price(one: &Rate, other: &Rate) -> Ordering {
    if one.currency != other.currency {
        return one.currency.cmp(&other.currency);
    }
    // Multiply each amount by the other rate's period, since dividing by its own would round.
    let one_scaled = u128::from(one.amount.0) * u128::from(other.period.seconds());
    let other_scaled = u128::from(other.amount.0) * u128::from(one.period.seconds());
    one_scaled.cmp(&other_scaled)
}
