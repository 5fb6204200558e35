//! The offers that a catalogue stores for other domains: each is signed, and visible to one domain only.
//!
//! The catalogue accepts only the sender's own offers, checks the signature, and returns them only to the domain that
//! the signature names. It does not judge the offers; their readers do. All of it is in memory: after a restart every
//! publisher soon sends its offers again.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{DomainKey, FlavourId, NodeId, Span, Time};
use rear_proto::{
    Extensions, Flavour, Signed,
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
    publishers: BTreeMap<NodeId, usize>,
    domains: BTreeMap<DomainKey, usize>,
}

kernel::rebase!(Catalogue: by_viewer, stored, expiring);

#[derive(Debug)]
struct StoredOffer {
    offer: Signed<Published>,
    at: Time,
    lifetime: Span,
    domain: DomainKey,
    expires: Time,
}

kernel::rebase!(StoredOffer: expires);

/// The reason why an offer was not stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum StoreRefusal {
    /// The sender may not publish it.
    NotAllowed,
    /// It has expired, or a newer one is stored.
    Old,
    /// A limit is reached.
    Full,
}

impl Catalogue {
    /// Stores a publisher's own offer, and returns its key.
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
        // A wrong claim is rejected before the signature check.
        if offer.claimed().is_none_or(|claimed| claimed.by != *from) {
            return Err(StoreRefusal::NotAllowed);
        }
        let Ok(Published { viewer, at, flavour, .. }) = offer.open(from) else { return Err(StoreRefusal::NotAllowed) };
        if flavour.owner != *from || flavour.domain.key != *domain {
            return Err(StoreRefusal::NotAllowed);
        }
        let (viewer, at, lifetime) = (*viewer, *at, flavour.expires_in.min(config.longest_life));
        let key = (viewer, (*from, flavour.id));
        let Some(expires) = expiry(now, at, flavour.expires_in, lifetime) else { return Err(StoreRefusal::Old) };
        match self.stored.get(&key) {
            Some(known) if known.at > at || (known.at == at && known.offer != offer) => return Err(StoreRefusal::Old),
            Some(_) => {}
            None => {
                let count = |counts: Option<&usize>| counts.copied().unwrap_or(0);
                if self.stored.len() >= config.catalogue_offers
                    || count(self.publishers.get(from)) >= config.catalogue_offers_per_publisher
                    || count(self.domains.get(domain)) >= config.catalogue_offers_per_domain
                {
                    return Err(StoreRefusal::Full);
                }
            }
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

    /// Removes an offer; returns whether it was stored.
    pub(crate) fn remove(&mut self, key: &StoredOfferKey) -> bool {
        let Some(stored) = self.stored.remove(key) else { return false };
        self.expiring.remove(&(stored.expires, *key));
        decrement(&mut self.publishers, &key.1.0);
        decrement(&mut self.domains, &stored.domain);
        if let Some(offers) = self.by_viewer.get_mut(&key.0) {
            offers.remove(&key.1);
            if offers.count(OfferScope::Others) == 0 {
                self.by_viewer.remove(&key.0);
            }
        }
        true
    }

    /// Extends an offer's expiry after its publisher has confirmed it, up to the lifetime that its signature states.
    pub(crate) fn prolong(&mut self, now: Time, key: &StoredOfferKey) {
        let Some(stored) = self.stored.get_mut(key) else { return };
        let Ok(Published { flavour, .. }) = stored.offer.open(&key.1.0) else { return };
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
        let (first, last) = ((NodeId([0; 32]), FlavourId([0; 16])), (NodeId([0xff; 32]), FlavourId([0xff; 16])));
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
        let flavour = &stored.offer.open(&key.1.0).ok()?.flavour;
        matches(flavour).then(|| publishing::visible_item(&stored.offer, flavour.id, now.until(stored.expires)))
    }

    /// Answers a viewer domain's LIST with the offers for it, cheapest first, as many as fit.
    ///
    /// The empty selector matches all offers, even without free capacity.
    pub(crate) fn list(&self, now: Time, viewer: DomainKey, list: &List, config: &Config) -> PublishedFlavours {
        let mut listed = PublishedFlavours { offers: Vec::new(), partial: false, extensions: Extensions::new() };
        let Some(offers) = self.by_viewer.get(&viewer) else { return listed };
        let most = list.limit.min(config.answer_limit).min(MAX_LIST) as usize;
        let selector = query::for_provider(&list.selector);
        let excluded: BTreeSet<&FlavourId> = list.exclude.iter().collect();
        let usable = |offer: &Offer| {
            !excluded.contains(&offer.flavour.id)
                && self.stored.get(&(viewer, offer.key())).is_some_and(|stored| stored.expires > now)
        };
        let found: Vec<OfferKey> = if selector.filters.is_empty() {
            let checked = offers.all(OfferScope::Others).take(SCAN_LIMIT);
            let mut all: Vec<&Offer> = checked.filter(|offer| usable(offer)).collect();
            all.sort_by(|a, b| by_price(&whole_price(&a.flavour.price), &whole_price(&b.flavour.price)));
            listed.partial = all.len() > most || offers.count(OfferScope::Others) > SCAN_LIMIT;
            all.iter().take(most).map(|offer| offer.key()).collect()
        } else {
            let (found, more) = offers.matching(OfferScope::Others, &selector, most, usable, |_| None);
            listed.partial = more;
            found.iter().map(|found| found.offer.key()).collect()
        };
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

/// Returns the expiry of an offer reported at this time: after its lifetime `life`, but not beyond the lifetime that
/// its signature states.
fn expiry(now: Time, at: Time, signed: Span, lifetime: Span) -> Option<Time> {
    publishing::left(now, at, signed).map(|left| now + left.min(lifetime))
}

fn decrement<K: Ord>(counts: &mut BTreeMap<K, usize>, key: &K) {
    if let Some(count) = counts.get_mut(key) {
        *count -= 1;
        if *count == 0 {
            counts.remove(key);
        }
    }
}
