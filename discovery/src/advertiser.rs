//! Sends feeds of offers: chooses the receivers and the offers for each, and handles their responses.
//!
//! A node *advertises* its own offers to the supernodes of its domain, *publishes* signed offers at catalogues, and
//! sends its subscribers the offers that they may see. `feeds.rs` builds and numbers the messages for all three. An
//! *item* is one offer in a feed. A published offer is a separate item for each domain that it is signed for.

mod subscribers;

use std::{collections::BTreeSet, sync::Arc};

use kernel::{DomainKey, NodeId, Time, Wake};
use rear_proto::{
    Flavour, Request, Response, Signer, Trace,
    flavour::Party,
    local::{Caller, Realm},
    membership::Role,
    message::{FeedAck, FeedOffer},
    wire::codec,
};

use crate::{
    config::Config,
    feeds::{Feed, Feeds, Item, Kind, Pace, VisibleItem},
    index::{Offer, OfferKey, OfferScope, ScanBudget},
    messages::{Context, Effect, PeerResponse},
    offers::{Offers, StoredOfferKey},
    peers::{Group, Peers},
    publishing::Publishing,
    visibility::{Viewer, VisibilityState, domain_of},
};

/// Number of failures in a row after which a subscriber's feed ends. The subscriber has disappeared, and will subscribe
/// again when it is back.
const MAX_FAILURES: u32 = 5;

/// Maximum number of offers in one snapshot; each takes some hundred bytes until it is sent.
const MAX_SNAPSHOT: usize = 131_072;

#[derive(Debug)]
pub(crate) struct Advertiser {
    config: Arc<Config>,
    signer: Signer,
    feeds: Feeds,
    publishing: Publishing,
}

kernel::rebase!(Advertiser: feeds, publishing);

impl Advertiser {
    pub(crate) fn new(config: Arc<Config>, signer: Signer) -> Self {
        Self { config, signer, feeds: Feeds::default(), publishing: Publishing::default() }
    }

    pub(crate) const fn start(&mut self, starts: u32) {
        self.feeds.begin(starts);
    }

    pub(crate) const fn signatures(&self) -> u64 {
        self.publishing.made()
    }

    fn pace(&self) -> Pace {
        Pace { every: self.config.feed_every, most: self.config.feed_offers, offer_bytes: self.config.offer_bytes }
    }

    /// Starts the feed to a node that has become reachable, if that node gets one.
    ///
    /// This is called again if the node moves or restarts. It may have forgotten the offers, so the feed starts again.
    pub(crate) fn node_connected(
        &mut self,
        now: Time,
        peers: &Peers,
        offers: &Offers,
        party: &Party,
        role: Role,
        realm: Realm,
    ) {
        let visibility = offers.visibility();
        match realm {
            Realm::Own if role == Role::Supernode => self.feeds.open(now, party.clone(), Kind::Supernode),
            Realm::Catalogue if visibility.is_supernode() || needs_catalogue(peers, visibility) => {
                self.feeds.open(now, party.clone(), Kind::Catalogue);
            }
            Realm::Own | Realm::Partner(_) | Realm::Catalogue => {}
        }

        self.update_catalogue_feeds(now, peers, offers);
    }

    /// Ends the feed to a node that has become unreachable. The feed starts again at the next connection.
    pub(crate) fn node_disconnected(&mut self, now: Time, peers: &Peers, offers: &Offers, node: &NodeId) {
        self.feeds.close(node);
        self.update_catalogue_feeds(now, peers, offers);

        if !self.feeds.iter().any(|feed| feed.kind == Kind::Catalogue) {
            self.publishing.clear();
        }
    }

    /// Starts or ends a plain node's feeds to catalogues after a supernode has connected or disconnected.
    fn update_catalogue_feeds(&mut self, now: Time, peers: &Peers, offers: &Offers) {
        if offers.visibility().role() != Role::Node {
            return;
        }
        let publishes = needs_catalogue(peers, offers.visibility());
        for party in peers.endpoints.all(Group::Catalogue) {
            let has_feed = self.feeds.of(&party.node).is_some();
            if publishes && !has_feed {
                self.feeds.open(now, party, Kind::Catalogue);
            } else if !publishes && has_feed {
                self.feeds.close(&party.node);
            }
        }
    }

    /// Marks changed and removed offers in all feeds whose receivers may see them.
    pub(crate) fn offers_changed(&mut self, now: Time, offers: &Offers, keys: &BTreeSet<OfferKey>) {
        let at = now + self.config.feed_every;
        let viewers = published_viewers(offers.visibility());
        let me = offers.me();
        let role = offers.visibility().role();
        self.feeds.mark_changed(at, |feed| match &feed.kind {
            Kind::Supernode => keys.iter().filter(|(provider, _)| *provider == me).map(|key| (None, *key)).collect(),
            Kind::Catalogue => {
                // Only a supernode publishes the offers of other nodes.
                let published = keys.iter().filter(|(provider, _)| role == Role::Supernode || *provider == me);
                published.flat_map(|key| viewers.iter().map(|viewer| (Some(*viewer), *key))).collect()
            }
            // A catalogue's subscribers get the offers that are published there (see `catalogue_changed`).
            Kind::Subscriber { .. } if role == Role::Catalogue => Vec::new(),
            Kind::Subscriber { .. } => keys.iter().map(|key| (None, *key)).collect(),
        });
    }

    /// Marks changed offers of this catalogue in the feeds of the viewers that have subscribed.
    pub(crate) fn catalogue_changed(&mut self, now: Time, offers: &Offers, stored_keys: &[StoredOfferKey]) {
        let at = now + self.config.feed_every;
        let own_domain = offers.visibility().own_domain();
        self.feeds.mark_changed(at, |feed| match &feed.kind {
            Kind::Supernode | Kind::Catalogue => Vec::new(),
            Kind::Subscriber { caller, .. } => {
                let subscriber_domain = domain_of(caller, own_domain);
                stored_keys
                    .iter()
                    .filter(|(viewer, _)| Some(*viewer) == subscriber_domain)
                    .map(|(viewer, key)| (Some(*viewer), *key))
                    .collect()
            }
        });
    }

    /// Marks all offers in all feeds after a change of visibility; offers that are no longer visible are then
    /// withdrawn.
    pub(crate) fn visibility_changed(&mut self, now: Time, offers: &Offers) {
        let at = now + self.config.feed_every;
        let items_by_receiver: Vec<(NodeId, BTreeSet<Item>)> =
            self.feeds.iter().map(|feed| (feed.to.node, self.items(offers, &feed.kind))).collect();
        for (node, items) in items_by_receiver {
            self.feeds.mark_changed(at, |feed| {
                // A supernode of this domain always gets this node's own offers as they are.
                if feed.to.node != node || feed.kind == Kind::Supernode {
                    return Vec::new();
                }
                feed.sent_keys().copied().chain(items.iter().copied()).collect()
            });
        }
    }

    /// Returns the items that a feed may contain. If there are more than `MAX_SNAPSHOT`, this node's own offers have
    /// priority.
    ///
    /// This only leaves out offers that the receiver can't possibly see. `visible_item` checks each item
    /// before it is sent.
    fn items(&self, offers: &Offers, kind: &Kind) -> BTreeSet<Item> {
        let role = offers.visibility().role();
        let resale = self.config.allows_resale();
        match kind {
            Kind::Supernode => own_keys(offers).map(|key| (None, key)).collect(),
            Kind::Catalogue => {
                let viewers = published_viewers(offers.visibility());
                let most_per_viewer = MAX_SNAPSHOT / viewers.len().max(1);
                let keys: Vec<OfferKey> = match role {
                    Role::Node => own_keys(offers).take(most_per_viewer).collect(),
                    Role::Supernode | Role::Catalogue => known_keys(offers, resale).take(most_per_viewer).collect(),
                };
                viewers.into_iter().flat_map(|viewer| keys.iter().map(move |key| (Some(viewer), *key))).collect()
            }
            Kind::Subscriber { caller, .. } if role == Role::Catalogue => {
                let Some(viewer) = domain_of(caller, offers.visibility().own_domain()) else { return BTreeSet::new() };
                offers.catalogue().offers_for(viewer).map(|key| (Some(viewer), key)).collect()
            }
            Kind::Subscriber { caller, .. } => {
                let with_foreign = resale || matches!(caller, Caller::Member(_));
                known_keys(offers, with_foreign).take(MAX_SNAPSHOT).map(|key| (None, key)).collect()
            }
        }
    }

    /// Returns an item as the receiver may see it now; `None` if the offer is gone, is hidden from the receiver, or
    /// doesn't match its subscription. The work of matching is charged to `budget`.
    fn visible_item(
        &mut self,
        now: Time,
        offers: &Offers,
        kind: &Kind,
        item: &Item,
        budget: &mut ScanBudget,
    ) -> Option<VisibleItem> {
        let (published_for, key) = *item;
        match kind {
            Kind::Supernode => {
                let own_offer = offers.index().offer(&key).filter(|offer| offer.reception.is_none())?;
                Some(direct(Flavour::clone(&own_offer.flavour)))
            }
            Kind::Catalogue => {
                let domain = published_for?;
                let viewer =
                    if domain == offers.visibility().own_domain() { Viewer::Member } else { Viewer::Partner(domain) };
                let Some(flavour) = visible_to(now, offers, &key, viewer) else {
                    self.publishing.forget(item);
                    return None;
                };
                self.publishing.signed(now, *item, flavour, &self.signer)
            }
            Kind::Subscriber { selector, .. } if offers.visibility().role() == Role::Catalogue => {
                let stored_key = (published_for?, key);
                offers.catalogue().visible_item(now, &stored_key, |flavour| {
                    budget.charge(flavour);
                    selector.fit(flavour, None).is_some()
                })
            }
            Kind::Subscriber { caller, selector, .. } => {
                let mut flavour = visible_to(now, offers, &key, viewer_of(caller)?)?;
                // The feed withdraws an offer when it expires, so the receiver gets the full lifetime, not the
                // remaining one.
                flavour.expires_in = offers.index().offer(&key)?.flavour.expires_in.min(self.config.longest_life);
                budget.charge(&flavour);
                let matches = selector.fit(&flavour, None).is_some();
                if matches { Some(direct(flavour)) } else { None }
            }
        }
    }

    /// Sends all messages that are due.
    pub(crate) fn send_due(&mut self, cx: &mut Context<'_>, peers: &mut Peers, offers: &Offers) {
        let now = cx.now;
        // An offer is signed again when it is next sent, so a signature that needs renewal counts as a change.
        if self.publishing.due().is_some_and(|at| at <= now) {
            let renewals = self.publishing.renewals(now);
            self.feeds.mark_changed(now + self.config.feed_every, |feed| match feed.kind {
                Kind::Catalogue => renewals.clone(),
                Kind::Supernode | Kind::Subscriber { .. } => Vec::new(),
            });
        }

        while let Some((at, node)) = self.feeds.due()
            && at <= now
        {
            let Some(mut feed) = self.feeds.take(&node) else { break };
            // The feed of an expired subscription isn't put back, which ends it.
            if matches!(feed.kind, Kind::Subscriber { until, .. } if until <= now) {
                continue;
            }
            if let Some(request) = self.next_message(now, offers, &mut feed) {
                let request_id = peers.next_request_id();
                feed.sent(request_id);
                let to = feed.to.clone();
                let deadline = self.config.feed_deadline;
                cx.emit(Effect::SendRequest { request_id, to, request, deadline, trace: Trace::None });
            }
            self.feeds.put(feed);
        }
    }

    /// Returns a feed's next message, or `None` if there is nothing to send.
    fn next_message(&mut self, now: Time, offers: &Offers, feed: &mut Feed) -> Option<Request> {
        if feed.needs_snapshot() {
            let id = self.feeds.number();
            feed.begin(id, self.items(offers, &feed.kind));
        }

        let kind = feed.kind.clone();
        feed.message(now, &self.pace(), |item| {
            let mut budget = match &kind {
                Kind::Subscriber { selector, .. } => ScanBudget::of(selector),
                Kind::Supernode | Kind::Catalogue => ScanBudget::default(),
            };
            let mut visible = self.visible_item(now, offers, &kind, item, &mut budget);
            if let Some(visible) = &mut visible {
                // A receiver keeps no offer for longer than this without a confirmation, whatever lifetime
                // the offer states.
                visible.lifetime = visible.lifetime.min(self.config.longest_life);
            }
            (visible, budget.done())
        })
    }

    /// Returns when to send the next message, or to sign an offer again.
    pub(crate) fn next_wake(&self) -> Option<Wake> {
        let feeds = self.feeds.due().map(|(at, _)| (at, "feeds"));
        let signatures = self.publishing.due().map(|at| (at, "signatures"));
        [feeds, signatures].into_iter().flatten().min()
    }

    /// Handles the response to a feed's message. Returns `false` if the response belongs to another kind of request.
    pub(crate) fn handle_response(&mut self, now: Time, response: &PeerResponse) -> bool {
        let Some(node) = self.feeds.receiver_of(&response.request_id) else { return false };
        let next = match response.answer {
            Ok(Response::Taken(FeedAck { next })) if node == response.from => Some(next),
            Ok(_) | Err(_) => None,
        };
        if let Some(mut feed) = self.feeds.take(&node) {
            feed.answered(now, next, &self.pace());
            let is_lost = matches!(feed.kind, Kind::Subscriber { .. }) && feed.failures() >= MAX_FAILURES;
            if !is_lost {
                self.feeds.put(feed);
            }
        }
        true
    }
}

/// Returns whether this node is a plain node that reaches no supernode. Such a node publishes its offers at the
/// domain's catalogues, and queries them. Plain nodes know no other catalogues.
fn needs_catalogue(peers: &Peers, visibility: &VisibilityState) -> bool {
    visibility.role() == Role::Node && peers.endpoints.all(Group::Supernode).next().is_none()
}

/// Returns the domains for which this node publishes offers: its partners, or its own domain if it is a plain node.
fn published_viewers(visibility: &VisibilityState) -> Vec<DomainKey> {
    match visibility.role() {
        Role::Node => vec![visibility.own_domain()],
        Role::Supernode | Role::Catalogue => visibility.partners_on().map(|partner| partner.domain.key).collect(),
    }
}

/// Returns the keys of this node's own offers.
fn own_keys(offers: &Offers) -> impl Iterator<Item = OfferKey> {
    offers.index().all(OfferScope::Own).map(Offer::key)
}

/// Returns the keys of this node's own offers, then those of its domain, and then optionally those of other domains.
fn known_keys(offers: &Offers, with_foreign: bool) -> impl Iterator<Item = OfferKey> {
    let scopes: &[OfferScope] = if with_foreign {
        &[OfferScope::Own, OfferScope::Domain, OfferScope::Foreign]
    } else {
        &[OfferScope::Own, OfferScope::Domain]
    };
    scopes.iter().flat_map(|scope| offers.index().all(*scope)).map(Offer::key)
}

/// Returns an offer as a viewer sees it, or `None` if the offer is gone or hidden from the viewer.
fn visible_to(now: Time, offers: &Offers, key: &OfferKey, viewer: Viewer) -> Option<Flavour> {
    let offer = offers.index().offer(key)?;
    let seen = offers.viewer_filter(now, viewer).visible_flavour(offers.index().scope_of(offer), offer)?;
    Some(Flavour::clone(&seen))
}

const fn viewer_of(caller: &Caller) -> Option<Viewer> {
    match caller {
        Caller::Member(_) => Some(Viewer::Member),
        Caller::Partner { domain, .. } => Some(Viewer::Partner(*domain)),
        Caller::Visitor { .. } | Caller::Stranger => None,
    }
}

/// Returns an offer as an unsigned item of a feed.
fn direct(flavour: Flavour) -> VisibleItem {
    VisibleItem {
        id: flavour.id,
        lifetime: flavour.expires_in,
        bytes: codec::size(&flavour),
        offer: FeedOffer::Direct(Box::new(flavour)),
    }
}
