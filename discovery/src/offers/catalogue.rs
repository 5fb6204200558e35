//! The offers that a catalogue stores for others. Each is signed by its *publisher*, and visible to one domain only,
//! its *viewer*.
//!
//! The catalogue only accepts the sender's own offers, checks the signature, and only returns an offer to the domain
//! that the signature names. It doesn't judge the offers; their readers do. Everything is kept in memory, because every
//! publisher soon sends its offers again after the catalogue has restarted.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{DomainKey, FlavourId, NodeId, Span, Time};
use rear_proto::{
    Flavour, Selector, Signed,
    limits::MAX_LIST,
    message::{List, PublishedFlavours},
    published::Published,
};

use crate::{
    config::Config,
    feeds::VisibleItem,
    index::{Index, Offer, OfferKey, OfferScope, Reception, SCAN_LIMIT, by_price, whole_price},
    publishing, query,
};

/// The key of a stored offer: the domain that may see it, and the offer.
pub(crate) type StoredOfferKey = (DomainKey, OfferKey);

/// The stored offers.
#[derive(Debug, Default)]
pub(crate) struct Catalogue {
    /// The decoded offers, by the domain that may see them.
    by_viewer: BTreeMap<DomainKey, Index>,
    stored: BTreeMap<StoredOfferKey, StoredOffer>,
    expiring: BTreeSet<(Time, StoredOfferKey)>,
    /// Number of stored offers of each publisher.
    publishers: BTreeMap<NodeId, usize>,
    /// Number of stored offers of each publishing domain.
    domains: BTreeMap<DomainKey, usize>,
}

kernel::rebase!(Catalogue: by_viewer, stored, expiring);

#[derive(Debug)]
struct StoredOffer {
    offer: Signed<Published>,
    /// When the offer was signed, by the publisher's clock.
    at: Time,
    /// How long the offer is kept without a confirmation.
    lifetime: Span,
    /// The publisher's domain.
    domain: DomainKey,
    expires: Time,
}

kernel::rebase!(StoredOffer: expires);

/// The reason why an offer was not stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum StoreRefusal {
    /// The sender may not publish the offer.
    NotAllowed,
    /// The offer has expired, or a newer version of it is stored.
    Old,
    /// A limit is reached.
    Full,
}

impl Catalogue {
    /// Stores an offer that the node `from` of `domain` publishes, and returns the offer's key.
    pub(crate) fn put(
        &mut self,
        now: Time,
        from: &NodeId,
        domain: &DomainKey,
        offer: Signed<Published>,
        config: &Config,
    ) -> Result<StoredOfferKey, StoreRefusal> {
        if offer.bytes().len() > config.offer_bytes {
            return Err(StoreRefusal::Full);
        }
        // Save the signature check if the offer doesn't even claim to be signed by its sender.
        if offer.claimed().is_none_or(|claimed| claimed.by != *from) {
            return Err(StoreRefusal::NotAllowed);
        }
        let Ok(&Published { viewer, at, ref flavour, .. }) = offer.open(from) else {
            return Err(StoreRefusal::NotAllowed);
        };
        if flavour.owner != *from || flavour.domain.key != *domain {
            return Err(StoreRefusal::NotAllowed);
        }

        let key = (viewer, (*from, flavour.id));
        let lifetime = flavour.expires_in.min(config.longest_life);
        let Some(expires) = expiry(now, at, flavour.expires_in, lifetime) else { return Err(StoreRefusal::Old) };
        if let Some(known) = self.stored.get(&key) {
            // Of two versions that were signed at the same time, the one that arrived first stays.
            if known.at > at || (known.at == at && known.offer != offer) {
                return Err(StoreRefusal::Old);
            }
        } else if self.is_full(from, domain, config) {
            return Err(StoreRefusal::Full);
        }

        let flavour = flavour.clone();
        self.remove(&key);
        let offers = self.by_viewer.entry(viewer).or_insert_with(|| Index::new(viewer));
        offers.put_candidate(flavour, Reception { seen: now, via: *from, expires });
        self.stored.insert(key, StoredOffer { offer, at, lifetime, domain: *domain, expires });
        self.expiring.insert((expires, key));
        *self.publishers.entry(*from).or_default() += 1;
        *self.domains.entry(*domain).or_default() += 1;
        Ok(key)
    }

    /// Returns whether another offer would exceed the limit of the catalogue, of the publisher or of its domain.
    fn is_full(&self, publisher: &NodeId, domain: &DomainKey, config: &Config) -> bool {
        let of_publisher = self.publishers.get(publisher).copied().unwrap_or(0);
        let of_domain = self.domains.get(domain).copied().unwrap_or(0);
        self.stored.len() >= config.catalogue_offers
            || of_publisher >= config.catalogue_offers_per_publisher
            || of_domain >= config.catalogue_offers_per_domain
    }

    /// Removes an offer; returns whether it was stored.
    pub(crate) fn remove(&mut self, key: &StoredOfferKey) -> bool {
        let Some(stored) = self.stored.remove(key) else { return false };
        let (viewer, offer_key) = key;
        let (publisher, _) = offer_key;

        self.expiring.remove(&(stored.expires, *key));
        decrement(&mut self.publishers, publisher);
        decrement(&mut self.domains, &stored.domain);
        if let Some(offers) = self.by_viewer.get_mut(viewer) {
            offers.remove(offer_key);
            if offers.count(OfferScope::Others) == 0 {
                self.by_viewer.remove(viewer);
            }
        }
        true
    }

    /// Extends an offer's expiry after its publisher has confirmed it, up to the lifetime that its signature states.
    pub(crate) fn prolong(&mut self, now: Time, key: &StoredOfferKey) {
        let Some(stored) = self.stored.get_mut(key) else { return };
        let (_, (publisher, _)) = key;
        let Ok(Published { flavour, .. }) = stored.offer.open(publisher) else { return };
        let Some(expires) = expiry(now, stored.at, flavour.expires_in, stored.lifetime) else { return };
        self.expiring.remove(&(stored.expires, *key));
        self.expiring.insert((expires, *key));
        stored.expires = expires;
    }

    /// Removes expired offers and returns their keys.
    pub(crate) fn sweep(&mut self, now: Time) -> Vec<StoredOfferKey> {
        let expired: Vec<StoredOfferKey> =
            self.expiring.iter().take_while(|(at, _)| *at <= now).map(|(_, key)| *key).collect();
        for key in &expired {
            self.remove(key);
        }
        expired
    }

    /// Returns the earliest expiry.
    pub(crate) fn due(&self) -> Option<Time> {
        self.expiring.first().map(|(at, _)| *at)
    }

    /// Returns the keys of the offers for a viewer domain.
    pub(crate) fn offers_for(&self, viewer: DomainKey) -> impl Iterator<Item = OfferKey> {
        let first = (NodeId([0; 32]), FlavourId([0; 16]));
        let last = (NodeId([0xff; 32]), FlavourId([0xff; 16]));
        self.stored.range((viewer, first)..=(viewer, last)).map(|((_, key), _)| *key)
    }

    /// Returns an offer for its viewer's subscription, if it matches.
    pub(crate) fn visible_item(
        &self,
        now: Time,
        key: &StoredOfferKey,
        matches: impl FnOnce(&Flavour) -> bool,
    ) -> Option<VisibleItem> {
        let stored = self.stored.get(key).filter(|stored| stored.expires > now)?;
        let (_, (publisher, _)) = key;
        let flavour = &stored.offer.open(publisher).ok()?.flavour;
        if !matches(flavour) {
            return None;
        }
        Some(publishing::visible_item(&stored.offer, flavour.id, now.until(stored.expires)))
    }

    /// Answers a LIST_FLAVOURS with the offers for the sender's domain, cheapest first, and as many as fit
    /// into a response.
    pub(crate) fn list(&self, now: Time, viewer: DomainKey, list: &List, config: &Config) -> PublishedFlavours {
        let mut listed = PublishedFlavours { offers: Vec::new(), partial: false };
        let Some(offers) = self.by_viewer.get(&viewer) else { return listed };

        let most = list.limit.min(config.answer_limit).min(MAX_LIST) as usize;
        let excluded: BTreeSet<&FlavourId> = list.exclude.iter().collect();
        let (found, more) = cheapest(offers, &query::for_provider(&list.selector), most, |offer| {
            !excluded.contains(&offer.flavour.id)
                && self.stored.get(&(viewer, offer.key())).is_some_and(|stored| stored.expires > now)
        });
        listed.partial = more;

        let mut bytes = 0;
        for key in found {
            let Some(stored) = self.stored.get(&(viewer, key)) else { continue };
            bytes += publishing::size(&stored.offer);
            if bytes > query::MAX_RESPONSE_BYTES {
                listed.partial = true;
                break;
            }
            listed.offers.push(stored.offer.clone());
        }
        listed
    }

    /// Returns the number of stored offers.
    pub(crate) fn count(&self) -> usize {
        self.stored.len()
    }
}

/// Returns the keys of up to `most` usable offers that match a selector, cheapest first, and whether there may be more.
fn cheapest(
    offers: &Index,
    selector: &Selector,
    most: usize,
    is_usable: impl Fn(&Offer) -> bool,
) -> (Vec<OfferKey>, bool) {
    if !selector.filters.is_empty() {
        let (matches, more) = offers.matching(OfferScope::Others, selector, most, is_usable, |_| None);
        return (matches.iter().map(|found| found.offer.key()).collect(), more);
    }

    // The empty selector matches all offers, even those without free capacity.
    let mut usable: Vec<&Offer> =
        offers.all(OfferScope::Others).take(SCAN_LIMIT).filter(|offer| is_usable(offer)).collect();
    usable.sort_by(|one, other| by_price(&whole_price(&one.flavour.price), &whole_price(&other.flavour.price)));
    let more = usable.len() > most || offers.count(OfferScope::Others) > SCAN_LIMIT;
    (usable.iter().take(most).map(|offer| offer.key()).collect(), more)
}

/// Returns when an offer that is reported now expires: after `lifetime`, but no later than its signature allows.
///
/// Returns `None` if the signature has expired, or was made in the future.
fn expiry(now: Time, signed_at: Time, signed_lifetime: Span, lifetime: Span) -> Option<Time> {
    let left = publishing::left(now, signed_at, signed_lifetime)?;
    Some(now + left.min(lifetime))
}

fn decrement<K: Ord>(counts: &mut BTreeMap<K, usize>, key: &K) {
    if let Some(count) = counts.get_mut(key) {
        *count -= 1;
        if *count == 0 {
            counts.remove(key);
        }
    }
}
