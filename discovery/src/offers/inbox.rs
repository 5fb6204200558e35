//! Incoming feeds: the next expected message of each sender, and the offers that it has sent.
//!
//! While a connection lasts, each new feed of a sender has a higher id, so that late messages of an old feed can be
//! recognised. A message that isn't the next one of its feed changes nothing: the response contains the expected
//! number, and the sender restarts the feed. This module doesn't check the offers.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{DomainKey, NodeId, Span, Time};

use crate::index::OfferKey;

/// A received offer: the domain that it was published for, if this node stores it as a catalogue, and its key.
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
    /// Number of the next expected message.
    next: u64,
    /// Offers received so far in an unfinished snapshot.
    snapshot: Option<BTreeSet<ReceivedOffer>>,
    /// Offers received that may still be valid.
    offers: BTreeSet<ReceivedOffer>,
    /// When this node last applied the sender's confirmation of all its offers.
    last_confirmed: Option<Time>,
}

kernel::rebase!(Sender: last_confirmed);

/// Longest pause between two applied confirmations of all of a sender's offers. This is half of the shortest lifetime
/// that a sender with very many offers may use.
const LONGEST_PAUSE: Span = Span::secs(5);

/// How a message fits into its feed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MessageOrder {
    /// The message is the one that is expected next.
    Due,
    /// The message has been processed before.
    Repeated,
    /// The message doesn't continue the feed: an earlier message is missing, or it belongs to another feed.
    Gap,
}

impl Inbox {
    /// Classifies a message of a sender's feed. `is_snapshot` says that the message is a part of a snapshot.
    ///
    /// The first message of a newer feed makes that feed the sender's current one.
    pub(crate) fn classify(&mut self, from: NodeId, feed: u64, number: u64, is_snapshot: bool) -> MessageOrder {
        if let Some(sender) = self.0.get(&from)
            && let Some(current_feed) = sender.feed
            && feed <= current_feed
        {
            if feed < current_feed {
                return MessageOrder::Gap;
            }
            if number < sender.next {
                return MessageOrder::Repeated;
            }
            // A snapshot must be complete before any other message.
            let expects_snapshot = sender.snapshot.is_some();
            if number == sender.next && is_snapshot == expects_snapshot {
                return MessageOrder::Due;
            }
            return MessageOrder::Gap;
        }

        // The message belongs to a new feed, which must begin with the first part of a snapshot.
        if number != 0 || !is_snapshot {
            return MessageOrder::Gap;
        }
        let sender = self.0.entry(from).or_default();
        sender.feed = Some(feed);
        sender.next = 0;
        sender.snapshot = Some(BTreeSet::new());
        MessageOrder::Due
    }

    /// Returns the number of the next expected message in a feed; 0 if the feed isn't the sender's current one.
    pub(crate) fn next(&self, from: &NodeId, feed: u64) -> u64 {
        match self.0.get(from) {
            Some(sender) if sender.feed == Some(feed) => sender.next,
            Some(_) | None => 0,
        }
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

    /// Removes an expired offer, and makes its sender's feed begin again.
    ///
    /// The sender believes that this node still has the offer, so it would only confirm the offer, and
    /// never send it again.
    pub(crate) fn expire_offer(&mut self, from: &NodeId, offer: &ReceivedOffer) {
        let Some(sender) = self.0.get_mut(from) else { return };
        let was_known = sender.offers.remove(offer);
        // An unfinished snapshot may still bring the offer.
        let may_still_arrive = sender.snapshot.as_ref().is_some_and(|snapshot| !snapshot.contains(offer));
        if !was_known || may_still_arrive {
            return;
        }

        sender.next = 0;
        sender.snapshot = None;
        // If all its offers have expired, the sender has been silent, and a late message can't do any harm. Accept any
        // id for its next feed: the sender may have been restored from a copy, and continue the ids from there.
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

    /// Returns whether there is room for an offer: either it is known already, or its sender has fewer than `most`.
    pub(crate) fn has_capacity(&self, from: &NodeId, offer: &ReceivedOffer, most: usize) -> bool {
        self.0.get(from).is_some_and(|sender| {
            let offers = sender.snapshot.as_ref().unwrap_or(&sender.offers);
            offers.len() < most || offers.contains(offer)
        })
    }

    /// Handles a lost connection: the next one starts a new feed, with any id. The offers stay valid.
    pub(crate) fn restarted(&mut self, from: &NodeId) {
        if let Some(sender) = self.0.get_mut(from) {
            sender.feed = None;
            sender.next = 0;
            sender.snapshot = None;
        }
    }

    /// Removes a sender and returns its offers.
    pub(crate) fn forget(&mut self, from: &NodeId) -> BTreeSet<ReceivedOffer> {
        self.0.remove(from).map(|sender| sender.offers).unwrap_or_default()
    }

    /// Returns whether there is room for this sender. If there are `most` senders already, first removes those that
    /// have no valid offers.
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
        let mut inbox = Inbox::default();
        let from = NodeId([1; 32]);
        assert!(!inbox.should_confirm(Time(0), &from), "an unknown sender must have nothing to confirm");
        inbox.classify(from, 1, 0, true);
        assert!(inbox.should_confirm(Time(0), &from));
        assert!(inbox.should_confirm(Time(0), &from));
        for n in 0..40_000_u32 {
            let mut id = FlavourId([0; 16]);
            id.0[..4].copy_from_slice(&n.to_be_bytes());
            inbox.add_offer(&from, (None, (from, id)));
            if n == 400 {
                assert!(!inbox.should_confirm(Time(99), &from));
                assert!(inbox.should_confirm(Time(100), &from));
            }
        }
        assert!(!inbox.should_confirm(Time(5099), &from), "a confirmation must be ignored during the pause");
        assert!(inbox.should_confirm(Time(5100), &from), "a confirmation must be applied after the longest pause");
    }
}
