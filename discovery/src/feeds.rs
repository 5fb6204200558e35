//! Outgoing feeds: each receiver gets a snapshot of the offers and then the changes.
//!
//! ```text
//!  begin ─► ADVERTISE 0, 1 … (a snapshot, in parts) ─► sent ─┬─ offers changed ─► REFRESH, WITHDRAW ───────┐
//!    ▲                                                  ▲    └─ heartbeat due ──► REFRESH without offers ──┤
//!    │                                                  └──────────────── Taken{the next number} ◄─────────┤
//!    └─────────── timeout, refusal, or another number: a new feed with a new id ◄──────────────────────────┘
//! ```
//! At most one message is in flight to each receiver. Pending offers are stored by key alone and looked up when the
//! message is built: a thousand changes of one offer become one, and the memory is bounded by the number of offers.
//! This module knows neither the content of the offers nor their visibility.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{Backoff, ClockCorrection, DomainKey, FlavourId, NodeId, OutgoingRequestId, Rebase, Span, Time, Timers};
use rear_proto::{
    Extensions, Request, Selector,
    flavour::Party,
    limits::MAX_LIST,
    local::Caller,
    message::{Advertise, FeedOffer, Refresh, Withdraw, Withdrawn},
    wire::frame,
};

use crate::index::OfferKey;

/// Maximum bytes of offers in one message; the rest of the frame is for future extensions.
const MESSAGE_BYTES: usize = frame::MAX_REQUEST as usize * 3 / 4;
/// Maximum number of ids in one WITHDRAW: about 50 bytes each.
const MAX_WITHDRAWN: usize = 2048;
/// Maximum number of items checked for one message, so that offers hidden from the receiver don't block the node: each
/// check takes some microseconds.
const MAX_CHECKS: usize = 2048;
/// Maximum back-off before a failed feed restarts.
const MAX_WAIT: Span = Span::secs(60);

/// An offer in a feed: the viewer domain if it is published, and the key in the index.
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

/// An item in its visible form, if the receiver may see it, and the cost of the check in average checks.
pub(crate) type CheckedItem = (Option<VisibleItem>, usize);

/// The kind of receiver, which determines the offers that it gets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A supernode of this domain, which gets this node's own offers.
    Supernode,
    /// A catalogue, which gets signed offers: from a supernode those that each partner may see, from a plain node its own
    /// for the domain.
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
    requests: BTreeMap<OutgoingRequestId, NodeId>,
    starts: u32,
    opened: u32,
}

kernel::rebase!(Feeds: feeds, due);

/// The feed to one receiver.
#[derive(Debug)]
pub(crate) struct Feed {
    pub(crate) to: Party,
    pub(crate) kind: Kind,
    id: u64,
    next: u64,
    /// When to restart with a snapshot, if the feed has to.
    restart_at: Option<Time>,
    /// Items of the snapshot that are still to be sent.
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

    /// Removes a feed, to be changed and put back.
    pub(crate) fn take(&mut self, node: &NodeId) -> Option<Feed> {
        let feed = *self.feeds.remove(node)?;
        self.due.cancel(node);
        if let Some(request_id) = feed.pending_request {
            self.requests.remove(&request_id);
        }
        Some(feed)
    }

    /// Puts a feed back.
    pub(crate) fn put(&mut self, feed: Feed) {
        let node = feed.to.node;
        if let Some(at) = feed.due() {
            self.due.set(node, at);
        }
        self.requests.extend(feed.pending_request.map(|request_id| (request_id, node)));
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

    /// Marks items as possibly changed, in each feed for which `items` returns some.
    pub(crate) fn mark_changed(&mut self, at: Time, items: impl Fn(&Feed) -> Vec<Item>) {
        let touched: Vec<(NodeId, Vec<Item>)> =
            self.feeds.iter().map(|(node, feed)| (*node, items(feed))).filter(|(_, items)| !items.is_empty()).collect();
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
        self.restart_at.or_else(|| [self.send_at, self.confirm_at].into_iter().flatten().min())
    }

    fn mark_changed(&mut self, at: Time, items: Vec<Item>) {
        // The unsent part of a snapshot, at first all items, will contain each item's latest state anyway.
        if self.restart_at.is_some() {
            return;
        }
        let unsent = self.unsent.as_ref();
        let items = items.into_iter().filter(|item| unsent.is_none_or(|unsent| !unsent.contains(item)));
        self.changed.extend(items);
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
        let has_offers = matches!(request, Some(Request::Advertise(_) | Request::Refresh(_)));
        if has_offers {
            let shortest = self.sent_items.values().map(|(_, lifetime)| *lifetime).min();
            self.confirm_at = shortest.map(|lifetime| now + lifetime.divided(3).max(pace.every));
        } else if self.sent_items.is_empty() {
            self.confirm_at = None;
        }
        // Send items that did not fit without another delay.
        let more = self.unsent.is_some() || !self.changed.is_empty() || !self.withdrawn.is_empty();
        self.send_at = more.then_some(now);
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
        self.unsent = more.then_some(unsent);
        // Removed items need no withdrawal: the snapshot replaces all offers that the receiver has.
        Advertise { feed: self.id, number: self.next_number(), offers, more, extensions: Extensions::new() }
    }

    fn changes(&mut self, now: Time, pace: &Pace, check: impl FnMut(&Item) -> CheckedItem) -> Option<Request> {
        let mut changed = std::mem::take(&mut self.changed);
        let offers = self.gather(&mut changed, pace, check);
        self.changed = changed;
        let (feed, extensions) = (self.id, Extensions::new());
        if offers.is_empty() && !self.withdrawn.is_empty() {
            let offers = std::iter::from_fn(|| self.withdrawn.pop_first()).take(MAX_WITHDRAWN).collect();
            return Some(Request::Withdraw(Withdraw { feed, number: self.next_number(), offers, extensions }));
        }
        // A change that the receiver may not see must not cause a message.
        if offers.is_empty() && self.confirm_at.is_none_or(|at| at > now) {
            return None;
        }
        Some(Request::Refresh(Refresh { feed, number: self.next_number(), offers, extensions }))
    }

    /// Takes items from `items`, as many as fit, and returns them in their visible form. Marks items that the receiver
    /// may no longer see for withdrawal.
    fn gather(
        &mut self,
        items: &mut BTreeSet<Item>,
        pace: &Pace,
        mut check: impl FnMut(&Item) -> CheckedItem,
    ) -> Vec<FeedOffer> {
        let mut offers = Vec::new();
        let (mut bytes, mut checks) = (0, 0);
        while checks < MAX_CHECKS
            && offers.len() < MAX_LIST as usize
            && let Some(item) = items.pop_first()
        {
            let has_capacity = self.sent_items.len() < pace.most || self.sent_items.contains_key(&item);
            let (visible, cost) = if has_capacity { check(&item) } else { (None, 0) };
            checks += cost.max(1);
            let visible = visible.filter(|visible| visible.bytes <= pace.offer_bytes);
            let Some(visible) = visible else {
                self.mark_withdrawn(&item);
                continue;
            };
            bytes += visible.bytes;
            if bytes > MESSAGE_BYTES && !offers.is_empty() {
                items.insert(item);
                break;
            }
            // The same offer under another id is a new one for the receiver.
            if self.sent_items.get(&item).is_some_and(|(id, _)| *id != visible.id) {
                self.mark_withdrawn(&item);
            }
            self.withdrawn.remove(&Withdrawn { viewer: item.0, flavour: visible.id });
            self.sent_items.insert(item, (visible.id, visible.lifetime));
            offers.push(visible.offer);
        }
        offers
    }

    fn mark_withdrawn(&mut self, item: &Item) {
        if let Some((flavour, _)) = self.sent_items.remove(item) {
            self.withdrawn.insert(Withdrawn { viewer: item.0, flavour });
        }
    }

    const fn next_number(&mut self) -> u64 {
        let number = self.next;
        self.next += 1;
        number
    }

    /// Handles the response with the number that the receiver expects next; `None` after a timeout or a refusal.
    ///
    /// Returns whether the receiver accepted the message.
    pub(crate) fn answered(&mut self, now: Time, next: Option<u64>, pace: &Pace) -> bool {
        self.pending_request = None;
        if next == Some(self.next) {
            if self.unsent.is_none() {
                self.failures = 0;
            }
            return true;
        }
        // The first gap is repaired at once; the back-off keeps a receiver with permanent gaps from causing endless
        // snapshots.
        let wait = if next.is_some() && self.failures == 0 {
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
