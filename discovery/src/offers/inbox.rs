//! Incoming feeds: the next expected message of each sender, and the offers that it has sent.
//!
//! Feed ids of a sender grow while a connection lasts, so that late messages of an old feed can be recognised. A
//! message that is not the next one of its feed changes nothing: the response contains the expected number, and the
//! sender restarts the feed. This module does not check the offers.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{DomainKey, NodeId, Span, Time};

use crate::index::OfferKey;

/// A received offer: the viewer domain if it was published, and the key.
pub(crate) type ReceivedOffer = (Option<DomainKey>, OfferKey);

/// The state of each sender's feed.
#[derive(Debug, Default)]
pub(crate) struct Inbox(BTreeMap<NodeId, Sender>);

kernel::rebase!(Inbox: 0);

/// A sender's feed.
#[derive(Debug, Default)]
struct Sender {
    /// Id of the feed; `None` if the sender has to begin a new one.
    feed: Option<u64>,
    next: u64,
    /// Offers received so far in an unfinished snapshot.
    snapshot: Option<BTreeSet<ReceivedOffer>>,
    /// Offers received that may still be valid.
    offers: BTreeSet<ReceivedOffer>,
    /// When the sender last confirmed all of them.
    last_confirmed: Option<Time>,
}

kernel::rebase!(Sender: last_confirmed);

/// Maximum pause before another confirmation of all offers is applied: half of the shortest lifetime that a sender with
/// very many offers may use.
const LONGEST_PAUSE: Span = Span::secs(5);

/// How a message fits into its feed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MessageOrder {
    /// It is the expected one.
    Due,
    /// It was processed before.
    Repeated,
    /// It is not the expected one.
    Gap,
}

impl Inbox {
    /// Classifies a message of a sender's feed; `advertises` if it belongs to a snapshot.
    pub(crate) fn classify(&mut self, from: NodeId, feed: u64, number: u64, advertises: bool) -> MessageOrder {
        let known = self.0.get(&from);
        if known.is_none_or(|sender| sender.feed < Some(feed)) {
            if number != 0 || !advertises {
                return MessageOrder::Gap;
            }
            let sender = self.0.entry(from).or_default();
            (sender.feed, sender.next, sender.snapshot) = (Some(feed), 0, Some(BTreeSet::new()));
            return MessageOrder::Due;
        }
        match known {
            Some(sender) if sender.feed == Some(feed) && number < sender.next => MessageOrder::Repeated,
            // A snapshot must be complete before any other message.
            Some(sender)
                if sender.feed == Some(feed) && number == sender.next && sender.snapshot.is_some() == advertises =>
            {
                MessageOrder::Due
            }
            _ => MessageOrder::Gap,
        }
    }

    /// Returns the number of the next expected message in a feed.
    pub(crate) fn next(&self, from: &NodeId, feed: u64) -> u64 {
        self.0.get(from).filter(|sender| sender.feed == Some(feed)).map_or(0, |sender| sender.next)
    }

    /// Records that the expected message was processed.
    pub(crate) fn taken(&mut self, from: &NodeId) {
        if let Some(sender) = self.0.get_mut(from) {
            sender.next = sender.next.saturating_add(1);
        }
    }

    /// Records a received offer.
    pub(crate) fn add_offer(&mut self, from: &NodeId, offer: ReceivedOffer) {
        if let Some(sender) = self.0.get_mut(from) {
            sender.offers.insert(offer);
            if let Some(snapshot) = &mut sender.snapshot {
                snapshot.insert(offer);
            }
        }
    }

    /// Removes an offer.
    pub(crate) fn remove_offer(&mut self, from: &NodeId, offer: &ReceivedOffer) {
        if let Some(sender) = self.0.get_mut(from) {
            sender.offers.remove(offer);
            if let Some(snapshot) = &mut sender.snapshot {
                snapshot.remove(offer);
            }
        }
    }

    /// Removes an expired offer. Its sender would only confirm it, and never send it again, so the feed has to begin anew.
    ///
    /// A sender whose offers have all expired was silent: a late message can do no harm any more, so its next feed may have any id.
    /// The sender may have been restored from a copy and continue the ids from there.
    pub(crate) fn expire_offer(&mut self, from: &NodeId, offer: &ReceivedOffer) {
        let Some(sender) = self.0.get_mut(from) else { return };
        // An unfinished snapshot may still bring the offer.
        if !sender.offers.remove(offer) || sender.snapshot.as_ref().is_some_and(|snapshot| !snapshot.contains(offer)) {
            return;
        }
        (sender.next, sender.snapshot) = (0, None);
        if sender.offers.is_empty() {
            sender.feed = None;
        }
    }

    /// Ends a snapshot and returns the offers that the sender had sent before and that are not in it.
    pub(crate) fn finish_snapshot(&mut self, from: &NodeId) -> Vec<ReceivedOffer> {
        let Some(sender) = self.0.get_mut(from) else { return Vec::new() };
        let Some(snapshot) = sender.snapshot.take() else { return Vec::new() };
        let before = std::mem::replace(&mut sender.offers, snapshot);
        before.difference(&sender.offers).copied().collect()
    }

    /// Returns whether to apply a confirmation of all offers. The more offers a sender has, the less often this
    /// happens, so that no sender keeps this node busy with its offers.
    pub(crate) fn should_confirm(&mut self, now: Time, from: &NodeId) -> bool {
        let Some(sender) = self.0.get_mut(from) else { return false };
        let pause = Span::millis(sender.offers.len() as u64 / 4).min(LONGEST_PAUSE);
        let is_due = sender.last_confirmed.is_none_or(|at| at + pause <= now);
        if is_due {
            sender.last_confirmed = Some(now);
        }
        is_due
    }

    /// Returns the offers of a sender.
    pub(crate) fn all(&self, from: &NodeId) -> impl Iterator<Item = &ReceivedOffer> {
        self.0.get(from).into_iter().flat_map(|sender| &sender.offers)
    }

    /// Returns whether an offer is already known, or the sender has fewer than `most`.
    pub(crate) fn has_capacity(&self, from: &NodeId, offer: &ReceivedOffer, most: usize) -> bool {
        self.0.get(from).is_some_and(|sender| {
            let offers = sender.snapshot.as_ref().unwrap_or(&sender.offers);
            offers.len() < most || offers.contains(offer)
        })
    }

    /// Handles a lost connection: the next one starts a new feed, with any id. The offers stay valid.
    pub(crate) fn restarted(&mut self, from: &NodeId) {
        if let Some(sender) = self.0.get_mut(from) {
            (sender.feed, sender.next, sender.snapshot) = (None, 0, None);
        }
    }

    /// Removes a sender and returns its offers.
    pub(crate) fn forget(&mut self, from: &NodeId) -> BTreeSet<ReceivedOffer> {
        self.0.remove(from).map(|sender| sender.offers).unwrap_or_default()
    }

    /// Returns whether there is room for this sender; over `most`, first removes senders without valid offers.
    pub(crate) fn accepts_sender(&mut self, from: &NodeId, most: usize) -> bool {
        if self.0.len() >= most && !self.0.contains_key(from) {
            self.0.retain(|_, sender| !sender.offers.is_empty() || sender.snapshot.is_some());
        }
        self.0.len() < most || self.0.contains_key(from)
    }
}

#[cfg(test)]
mod tests {
    use kernel::FlavourId;

    use super::*;

    #[test]
    fn confirmations_are_applied_less_often_for_many_offers() {
        let (mut inbox, from) = (Inbox::default(), NodeId([1; 32]));
        assert!(!inbox.should_confirm(Time(0), &from), "an unknown sender must have nothing to confirm");
        inbox.classify(from, 1, 0, true);
        assert!(inbox.should_confirm(Time(0), &from) && inbox.should_confirm(Time(0), &from));
        for n in 0..40_000_u32 {
            let mut id = FlavourId([0; 16]);
            id.0[..4].copy_from_slice(&n.to_be_bytes());
            inbox.add_offer(&from, (None, (from, id)));
            if n == 400 {
                assert!(!inbox.should_confirm(Time(99), &from) && inbox.should_confirm(Time(100), &from));
            }
        }
        assert!(!inbox.should_confirm(Time(5099), &from), "a confirmation must be ignored during the pause");
        assert!(inbox.should_confirm(Time(5100), &from), "a confirmation must be applied after the longest pause");
    }
}
