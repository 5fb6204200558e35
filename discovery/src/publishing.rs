//! Publishing: signs offers for one viewer domain each, for distribution by catalogues.
//!
//! An offer is signed when it has changed or after half of its lifetime, once for all catalogues. `visibility.rs`
//! selects the offers for each viewer.

use std::collections::BTreeMap;

use kernel::{ClockCorrection, FlavourId, Rebase, Span, Time, Timers};
use rear_proto::{Flavour, Signed, Signer, message::FeedOffer, published::Published};

use crate::feeds::{Item, VisibleItem};

/// Maximum difference between the clocks of signer and reader; the same as for RESERVE.
pub(crate) const SKEW: Span = Span::secs(30);
/// Bytes on the wire that a signed offer takes in addition to the signed content.
const SIGNATURE: usize = 80;

/// The signed offers, and when to sign them again.
#[derive(Debug, Default)]
pub(crate) struct Publishing {
    signed: BTreeMap<Item, SignedOffer>,
    renewals: Timers<Item>,
    /// Number of signatures made.
    made: u64,
}

impl Rebase for Publishing {
    /// Has all offers signed again. An offer that was signed with a wrong clock may seem to come from the future, and
    /// readers would reject it.
    fn rebase(&mut self, set: &ClockCorrection) {
        for (item, signed_offer) in &mut self.signed {
            signed_offer.ends.rebase(set);
            signed_offer.renew = set.after;
            self.renewals.set(*item, set.after);
        }
    }
}

/// An offer as signed for one viewer. It is kept so that all catalogues can get it without another signature.
#[derive(Debug)]
struct SignedOffer {
    offer: Signed<Published>,
    /// When to sign the offer again.
    renew: Time,
    /// When the signed offer expires.
    ends: Time,
}

impl Publishing {
    /// Returns an offer signed for the item's viewer, or `None` if the item has no viewer.
    ///
    /// Reuses the last signature if the offer hasn't changed, and the signature isn't due for renewal.
    pub(crate) fn signed(&mut self, now: Time, item: Item, flavour: Flavour, signer: &Signer) -> Option<VisibleItem> {
        let (Some(viewer), _) = item else { return None };
        let id = flavour.id;
        let by = signer.id();
        if let Some(signed_offer) = self.signed.get(&item)
            && now < signed_offer.renew
            && signed_offer.offer.open(&by).is_ok_and(|known| is_same(&known.flavour, &flavour))
        {
            return Some(visible_item(&signed_offer.offer, id, now.until(signed_offer.ends)));
        }

        let renew = now + flavour.expires_in.divided(2);
        let ends = now + flavour.expires_in;
        let published = Published { by, viewer, at: now, flavour };
        let signed_offer = SignedOffer { offer: Signed::new(published, signer), renew, ends };
        let visible_item = visible_item(&signed_offer.offer, id, now.until(ends));

        self.renewals.set(item, renew);
        self.signed.insert(item, signed_offer);
        self.made += 1;
        Some(visible_item)
    }

    /// Drops an offer that is no longer shown.
    pub(crate) fn forget(&mut self, item: &Item) {
        self.signed.remove(item);
        self.renewals.cancel(item);
    }

    /// Drops all offers, since no catalogue is connected.
    pub(crate) fn clear(&mut self) {
        self.signed.clear();
        self.renewals = Timers::default();
    }

    /// Returns when the first signature has to be renewed.
    pub(crate) fn due(&self) -> Option<Time> {
        self.renewals.first().map(|(at, _)| at)
    }

    /// Returns the items whose signatures have to be renewed. Each item is only returned once.
    pub(crate) fn renewals(&mut self, now: Time) -> Vec<Item> {
        let mut items = Vec::new();
        while let Some(item) = self.renewals.due(now) {
            items.push(item);
        }
        items
    }

    /// Returns the number of signatures made.
    pub(crate) const fn made(&self) -> u64 {
        self.made
    }
}

/// Returns the size of a signed offer on the wire, in bytes.
pub(crate) fn size(offer: &Signed<Published>) -> usize {
    offer.bytes().len() + SIGNATURE
}

/// Returns a signed offer as an item of a feed.
pub(crate) fn visible_item(offer: &Signed<Published>, id: FlavourId, lifetime: Span) -> VisibleItem {
    VisibleItem { offer: FeedOffer::Signed(Box::new(offer.clone())), id, lifetime, bytes: size(offer) }
}

/// Returns whether two states of an offer differ at most in the remaining lifetime.
fn is_same(known: &Flavour, flavour: &Flavour) -> bool {
    known.epoch == flavour.epoch && *known == Flavour { expires_in: known.expires_in, ..flavour.clone() }
}

/// Returns the remaining lifetime of an offer that was signed at the given time; `None` if it has expired or was signed
/// in the future. Tolerates a clock difference of `SKEW`.
pub(crate) fn left(now: Time, signed_at: Time, lifetime: Span) -> Option<Span> {
    if signed_at > now + SKEW {
        return None;
    }
    let age = now.since(signed_at);
    let tolerated_age = lifetime.plus(SKEW);
    if age >= tolerated_age || lifetime == Span::ZERO {
        return None;
    }
    Some(tolerated_age.minus(age).min(lifetime))
}
