//! Outgoing feeds: each receiver gets a snapshot of the offers and then the changes.
//!
//! ```text
//!  begin ─► ADVERTISE 0, 1 … (a snapshot, in parts) ─► sent ─┬─ offers changed ─► REFRESH, WITHDRAW ───────┐
//!    ▲                                                  ▲    └─ heartbeat due ──► REFRESH without offers ──┤
//!    │                                                  └──────────────── Taken{the next number} ◄─────────┤
//!    └─────────── timeout, refusal, or another number: a new feed with a new id ◄──────────────────────────┘
//! ```
//! At most one message is in flight to each receiver. Of an offer that waits to be sent, only the key is stored, and
//! the offer is looked up when the message is built. A thousand changes to one offer thus become one, and the memory is
//! bounded by the number of offers. This module knows neither the content of the offers nor who may see them.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{Backoff, ClockCorrection, DomainKey, FlavourId, NodeId, OutgoingRequestId, Rebase, Span, Time, Timers};
use rear_proto::{
    Request, Selector,
    flavour::Party,
    limits::MAX_LIST,
    local::Caller,
    message::{Advertise, FeedOffer, Refresh, Withdraw, Withdrawn},
    wire::frame,
};

use crate::index::OfferKey;

/// Maximum bytes of offers in one message; the rest of the frame is for the other fields.
const MESSAGE_BYTES: usize = frame::MAX_REQUEST as usize * 3 / 4;
/// Maximum number of ids in one WITHDRAW: about 50 bytes each.
const MAX_WITHDRAWN: usize = 2048;
/// Maximum number of items checked for one message, so that offers hidden from the receiver don't block the node: each
/// check takes some microseconds.
const MAX_CHECKS: usize = 2048;
/// Maximum back-off before a failed feed restarts.
const MAX_WAIT: Span = Span::secs(60);

/// An offer in a feed: the domain that it is signed for, if it goes to or comes from a catalogue, and its key.
pub(crate) type Item = (Option<DomainKey>, OfferKey);

/// An item in the form that the receiver may see.
#[derive(Debug, Clone)]
pub(crate) struct VisibleItem {
    pub(crate) offer: FeedOffer,
    /// The flavour's id for the receiver.
    pub(crate) id: FlavourId,
    /// Lifetime of the offer.
    pub(crate) lifetime: Span,
    /// Size on the wire, in bytes.
    pub(crate) bytes: usize,
}

/// The result of checking an item: its visible form if the receiver may see it, and the cost of the check, in the units
/// of `ScanBudget`.
pub(crate) type CheckedItem = (Option<VisibleItem>, usize);

/// The kind of receiver, which determines the offers that it gets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A supernode of this domain, which gets this node's own offers.
    Supernode,
    /// A catalogue, which gets signed offers. A supernode sends the offers that each partner may see, and a plain node
    /// sends its own offers, signed for its own domain.
    Catalogue,
    /// A subscriber, which gets the matching offers that it may see.
    Subscriber {
        /// The subscriber's relation to this domain.
        caller: Caller,
        /// Filter for the offers.
        selector: Selector,
        /// Expiry of the subscription.
        until: Time,
    },
}

impl Rebase for Kind {
    fn rebase(&mut self, set: &ClockCorrection) {
        match self {
            Self::Subscriber { until, .. } => until.rebase(set),
            Self::Supernode | Self::Catalogue => {}
        }
    }
}

/// Limits and intervals of feeds.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Pace {
    /// How long changes wait for further changes.
    pub(crate) every: Span,
    /// Maximum number of offers in one feed.
    pub(crate) most: usize,
    /// Maximum size of an offer, in bytes.
    pub(crate) offer_bytes: usize,
}

/// All outgoing feeds.
#[derive(Debug, Default)]
pub(crate) struct Feeds {
    /// Boxed, since a map allocates room for eleven entries at once, and most nodes have only one or two feeds.
    feeds: BTreeMap<NodeId, Box<Feed>>,
    due: Timers<NodeId>,
    /// The receiver of each message in flight.
    requests: BTreeMap<OutgoingRequestId, NodeId>,
    /// How often this node has started. This is the upper half of a feed's id.
    starts: u32,
    /// Number of feeds begun since the start. This is the lower half of a feed's id.
    opened: u32,
}

kernel::rebase!(Feeds: feeds, due);

/// The feed to one receiver.
#[derive(Debug)]
pub(crate) struct Feed {
    pub(crate) to: Party,
    pub(crate) kind: Kind,
    id: u64,
    /// Number of the next message.
    next: u64,
    /// When to restart with a snapshot, if the feed has to.
    restart_at: Option<Time>,
    /// Items of the snapshot that are still to be sent; `None` unless a snapshot is in progress.
    unsent: Option<BTreeSet<Item>>,
    /// Items that may have changed since they were sent.
    changed: BTreeSet<Item>,
    /// Items to withdraw.
    withdrawn: BTreeSet<Withdrawn>,
    /// When to send the changes.
    send_at: Option<Time>,
    /// Items that the receiver has, with their id there and their lifetime.
    sent_items: BTreeMap<Item, (FlavourId, Span)>,
    /// When to confirm the offers that were sent.
    confirm_at: Option<Time>,
    pending_request: Option<OutgoingRequestId>,
    failures: u32,
}

kernel::rebase!(Feed: kind, restart_at, send_at, confirm_at);

impl Feeds {
    /// Starts numbering feeds above those of earlier runs.
    pub(crate) const fn begin(&mut self, starts: u32) {
        self.starts = starts;
    }

    /// Starts a feed with a snapshot at the given time; it replaces an earlier feed to the same receiver.
    pub(crate) fn open(&mut self, at: Time, to: Party, kind: Kind) {
        let node = to.node;
        self.close(&node);
        self.put(Feed::new(at, to, kind));
    }

    /// Ends the feed to a receiver.
    pub(crate) fn close(&mut self, node: &NodeId) {
        drop(self.take(node));
    }

    /// Removes a feed together with its timer and its request. The caller may change the feed, and then `put` it back.
    pub(crate) fn take(&mut self, node: &NodeId) -> Option<Feed> {
        let feed = *self.feeds.remove(node)?;
        self.due.cancel(node);
        if let Some(request_id) = feed.pending_request {
            self.requests.remove(&request_id);
        }
        Some(feed)
    }

    /// Puts a feed back, and sets its timer.
    pub(crate) fn put(&mut self, feed: Feed) {
        let node = feed.to.node;
        if let Some(at) = feed.due() {
            self.due.set(node, at);
        }
        if let Some(request_id) = feed.pending_request {
            self.requests.insert(request_id, node);
        }
        self.feeds.insert(node, Box::new(feed));
    }

    /// Returns the id for a new feed.
    pub(crate) const fn number(&mut self) -> u64 {
        self.opened = self.opened.wrapping_add(1);
        (self.starts as u64) << 32 | self.opened as u64
    }

    /// Returns the receiver of a feed's request.
    pub(crate) fn receiver_of(&self, request_id: &OutgoingRequestId) -> Option<NodeId> {
        self.requests.get(request_id).copied()
    }

    /// Returns the first feed that is due, and when.
    pub(crate) fn due(&self) -> Option<(Time, NodeId)> {
        self.due.first().map(|(at, node)| (at, *node))
    }

    /// Returns the feed to a receiver.
    pub(crate) fn of(&self, node: &NodeId) -> Option<&Feed> {
        self.feeds.get(node).map(Box::as_ref)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Feed> {
        self.feeds.values().map(Box::as_ref)
    }

    /// Marks in each feed the items that `items_of` returns for it as possibly changed. They are sent by the time `at`.
    pub(crate) fn mark_changed(&mut self, at: Time, items_of: impl Fn(&Feed) -> Vec<Item>) {
        let touched: Vec<(NodeId, Vec<Item>)> = self
            .feeds
            .iter()
            .map(|(node, feed)| (*node, items_of(feed)))
            .filter(|(_, items)| !items.is_empty())
            .collect();
        for (node, items) in touched {
            if let Some(mut feed) = self.take(&node) {
                feed.mark_changed(at, items);
                self.put(feed);
            }
        }
    }
}

impl Feed {
    fn new(at: Time, to: Party, kind: Kind) -> Self {
        Self {
            to,
            kind,
            id: 0,
            next: 0,
            restart_at: Some(at),
            unsent: None,
            changed: BTreeSet::new(),
            withdrawn: BTreeSet::new(),
            send_at: None,
            sent_items: BTreeMap::new(),
            confirm_at: None,
            pending_request: None,
            failures: 0,
        }
    }

    /// Returns when to send the next message; `None` while one is in flight.
    fn due(&self) -> Option<Time> {
        if self.pending_request.is_some() {
            return None;
        }
        if self.needs_snapshot() {
            return self.restart_at;
        }
        [self.send_at, self.confirm_at].into_iter().flatten().min()
    }

    fn mark_changed(&mut self, at: Time, items: Vec<Item>) {
        // A snapshot contains each item's latest state anyway, so there is no need to mark items that it
        // has yet to send.
        if self.needs_snapshot() {
            return;
        }
        for item in items {
            let is_unsent = self.unsent.as_ref().is_some_and(|unsent| unsent.contains(&item));
            if !is_unsent {
                self.changed.insert(item);
            }
        }
        if !self.changed.is_empty() {
            self.send_at.get_or_insert(at);
        }
    }

    /// Returns the items that the receiver has.
    pub(crate) fn sent_keys(&self) -> impl Iterator<Item = &Item> {
        self.sent_items.keys()
    }

    /// Returns whether the feed has to begin with a snapshot.
    pub(crate) const fn needs_snapshot(&self) -> bool {
        self.restart_at.is_some()
    }

    /// Begins a snapshot of `all` items, under a new feed id.
    pub(crate) fn begin(&mut self, id: u64, all: BTreeSet<Item>) {
        self.id = id;
        self.next = 0;
        self.restart_at = None;
        self.unsent = Some(all);
        self.changed.clear();
        self.withdrawn.clear();
        self.send_at = None;
        self.sent_items.clear();
        self.confirm_at = None;
    }

    /// Records a message in flight.
    pub(crate) const fn sent(&mut self, request_id: OutgoingRequestId) {
        self.pending_request = Some(request_id);
    }

    /// Returns the next message, if there is one; `check` returns an item as the receiver may see it now.
    pub(crate) fn message(
        &mut self,
        now: Time,
        pace: &Pace,
        check: impl FnMut(&Item) -> CheckedItem,
    ) -> Option<Request> {
        let request = if self.unsent.is_some() {
            Some(Request::Advertise(self.advertise(pace, check)))
        } else {
            self.changes(now, pace, check)
        };

        // ADVERTISE and REFRESH keep the receiver's offers alive, but WITHDRAW doesn't. The next confirmation is due
        // after a third of the shortest lifetime.
        let confirms_offers = matches!(request, Some(Request::Advertise(_) | Request::Refresh(_)));
        if confirms_offers {
            let shortest = self.sent_items.values().map(|(_, lifetime)| *lifetime).min();
            self.confirm_at = shortest.map(|lifetime| now + lifetime.divided(3).max(pace.every));
        } else if self.sent_items.is_empty() {
            self.confirm_at = None;
        }

        // Items that didn't fit into this message are sent without another delay.
        let has_more = self.unsent.is_some() || !self.changed.is_empty() || !self.withdrawn.is_empty();
        self.send_at = if has_more { Some(now) } else { None };
        request
    }

    /// Delays pending changes until the given time.
    pub(crate) fn delay(&mut self, until: Time) {
        self.send_at = self.send_at.map(|at| at.max(until));
    }

    /// Returns the next part of the snapshot.
    fn advertise(&mut self, pace: &Pace, check: impl FnMut(&Item) -> CheckedItem) -> Advertise {
        let mut unsent = self.unsent.take().unwrap_or_default();
        let offers = self.gather(&mut unsent, pace, check);
        let more = !unsent.is_empty();
        if more {
            self.unsent = Some(unsent);
        }
        // Removed items need no withdrawal: the snapshot replaces all offers that the receiver has.
        Advertise { feed: self.id, number: self.next_number(), offers, more }
    }

    /// Returns the next message after the snapshot: changed offers first, then withdrawals, and otherwise a REFRESH
    /// without offers if a confirmation is due.
    fn changes(&mut self, now: Time, pace: &Pace, check: impl FnMut(&Item) -> CheckedItem) -> Option<Request> {
        let mut changed = std::mem::take(&mut self.changed);
        let offers = self.gather(&mut changed, pace, check);
        self.changed = changed;

        if offers.is_empty() && !self.withdrawn.is_empty() {
            return Some(Request::Withdraw(self.withdraw()));
        }

        // A change that the receiver may not see must not cause a message.
        let is_confirmation_due = self.confirm_at.is_some_and(|at| at <= now);
        if offers.is_empty() && !is_confirmation_due {
            return None;
        }
        Some(Request::Refresh(Refresh { feed: self.id, number: self.next_number(), offers }))
    }

    /// Returns a WITHDRAW for as many of the withdrawn offers as fit.
    fn withdraw(&mut self) -> Withdraw {
        let mut offers = Vec::new();
        while offers.len() < MAX_WITHDRAWN
            && let Some(offer) = self.withdrawn.pop_first()
        {
            offers.push(offer);
        }
        Withdraw { feed: self.id, number: self.next_number(), offers }
    }

    /// Removes as many items from `items` as fit into one message, and returns them in their visible form. Items that
    /// the receiver may no longer see are marked for withdrawal.
    fn gather(
        &mut self,
        items: &mut BTreeSet<Item>,
        pace: &Pace,
        mut check: impl FnMut(&Item) -> CheckedItem,
    ) -> Vec<FeedOffer> {
        let mut offers = Vec::new();
        let mut bytes = 0;
        let mut checks = 0;
        while checks < MAX_CHECKS
            && offers.len() < MAX_LIST as usize
            && let Some(item) = items.pop_first()
        {
            // A new offer that exceeds the feed's limit, and an offer that is too large, are treated like
            // hidden offers.
            let has_capacity = self.sent_items.len() < pace.most || self.sent_items.contains_key(&item);
            let (visible, cost) = if has_capacity { check(&item) } else { (None, 0) };
            checks += cost.max(1);
            let Some(visible) = visible.filter(|visible| visible.bytes <= pace.offer_bytes) else {
                self.mark_withdrawn(&item);
                continue;
            };

            // Leave the item for the next message if this one is full. The first offer is always sent, or
            // the feed would stall.
            bytes += visible.bytes;
            if bytes > MESSAGE_BYTES && !offers.is_empty() {
                items.insert(item);
                break;
            }

            // For the receiver, the same offer under another id is a new offer, so the old id must be withdrawn.
            if self.sent_items.get(&item).is_some_and(|(id, _)| *id != visible.id) {
                self.mark_withdrawn(&item);
            }
            // If the offer is back before its withdrawal was sent, cancel the withdrawal.
            let (viewer, _) = item;
            self.withdrawn.remove(&Withdrawn { viewer, flavour: visible.id });
            self.sent_items.insert(item, (visible.id, visible.lifetime));
            offers.push(visible.offer);
        }
        offers
    }

    /// Marks an item for withdrawal, if the receiver has it.
    fn mark_withdrawn(&mut self, item: &Item) {
        let (viewer, _) = *item;
        if let Some((flavour, _)) = self.sent_items.remove(item) {
            self.withdrawn.insert(Withdrawn { viewer, flavour });
        }
    }

    const fn next_number(&mut self) -> u64 {
        let number = self.next;
        self.next += 1;
        number
    }

    /// Handles the response to a message. `next` is the number that the receiver expects next, or `None` after a
    /// timeout or a refusal.
    ///
    /// Returns whether the receiver has accepted the message. If it hasn't, the feed starts again with a snapshot.
    pub(crate) fn answered(&mut self, now: Time, next: Option<u64>, pace: &Pace) -> bool {
        self.pending_request = None;
        if next == Some(self.next) {
            // The feed has only recovered once a whole snapshot has arrived.
            if self.unsent.is_none() {
                self.failures = 0;
            }
            return true;
        }

        // The first gap is repaired at once. After that, the back-off keeps a receiver that always reports gaps from
        // causing endless snapshots.
        let is_first_gap = next.is_some() && self.failures == 0;
        let wait = if is_first_gap {
            Span::ZERO
        } else {
            Backoff { first: pace.every.max(Span::millis(1)), longest: MAX_WAIT }.wait(self.failures)
        };
        self.failures = self.failures.saturating_add(1);
        self.restart_at = Some(now + wait);
        self.unsent = None;
        false
    }

    /// Returns how many times in a row the feed had to restart.
    pub(crate) const fn failures(&self) -> u32 {
        self.failures
    }
}
