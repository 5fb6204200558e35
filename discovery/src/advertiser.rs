//! Sends feeds of offers: chooses the receivers and the offers for each, and handles their responses.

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

/// Number of failures in a row after which a subscriber's feed ends: the subscriber has disappeared, and subscribes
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

    /// A node is reachable: starts its feed.
    ///
    /// This happens again if the node has moved or restarted. It may have forgotten the offers, so the feed starts anew.
    pub(crate) fn node_connected(
        &mut self,
        now: Time,
        peers: &Peers,
        offers: &Offers,
        party: &Party,
        role: Role,
        realm: Realm,
    ) {
        let kind = match realm {
            Realm::Own if role == Role::Supernode => Some(Kind::Supernode),
            Realm::Catalogue
                if offers.visibility().role() == Role::Supernode || needs_catalogue(peers, offers.visibility()) =>
            {
                Some(Kind::Catalogue)
            }
            Realm::Own | Realm::Partner(_) | Realm::Catalogue => None,
        };
        if let Some(kind) = kind {
            self.feeds.open(now, party.clone(), kind);
        }

        self.update_catalogue_feeds(now, peers, offers);
    }

    /// A node is unreachable: ends its feed, which restarts at the next connection.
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
            match (publishes, self.feeds.of(&party.node).is_some()) {
                (true, false) => self.feeds.open(now, party, Kind::Catalogue),
                (false, true) => self.feeds.close(&party.node),
                (true, true) | (false, false) => {}
            }
        }
    }

    /// Marks changed and removed offers in all feeds whose receivers may see them.
    pub(crate) fn offers_changed(&mut self, now: Time, offers: &Offers, keys: &BTreeSet<OfferKey>) {
        let at = now + self.config.feed_every;
        let viewers = published_viewers(offers.visibility());
        let me = offers.me();
        let role = offers.visibility().role();
        let is_catalogue = role == Role::Catalogue;
        self.feeds.mark_changed(at, |feed| match &feed.kind {
            Kind::Supernode => keys.iter().filter(|key| key.0 == me).map(|key| (None, *key)).collect(),
            Kind::Catalogue => {
                let published = keys.iter().filter(|key| role == Role::Supernode || key.0 == me);
                published.flat_map(|key| viewers.iter().map(|viewer| (Some(*viewer), *key))).collect()
            }
            Kind::Subscriber { .. } if is_catalogue => Vec::new(),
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
                let viewer = domain_of(caller, own_domain);
                stored_keys
                    .iter()
                    .filter(|stored_key| Some(stored_key.0) == viewer)
                    .map(|stored_key| (Some(stored_key.0), stored_key.1))
                    .collect()
            }
        });
    }

    /// Marks all offers in all feeds after a change of visibility; offers that are no longer visible are then
    /// withdrawn.
    pub(crate) fn visibility_changed(&mut self, now: Time, offers: &Offers) {
        let at = now + self.config.feed_every;
        let kinds: Vec<(NodeId, BTreeSet<Item>)> =
            self.feeds.iter().map(|feed| (feed.to.node, self.items(offers, &feed.kind))).collect();
        for (node, items) in kinds {
            self.feeds.mark_changed(at, |feed| {
                if feed.to.node != node || feed.kind == Kind::Supernode {
                    return Vec::new();
                }
                feed.sent_keys().copied().chain(items.iter().copied()).collect()
            });
        }
    }

    /// Returns the items that a feed may contain: own offers first, and at most `MAX_SNAPSHOT`.
    fn items(&self, offers: &Offers, kind: &Kind) -> BTreeSet<Item> {
        let own = || offers.index().all(OfferScope::Own).map(Offer::key);
        // Visibility is checked for each item before it is sent; this only leaves out offers that no receiver may see.
        let resale = self.config.allows_resale();
        let visible = |abroad: bool| {
            let foreign = abroad.then(|| offers.index().all(OfferScope::Foreign)).into_iter().flatten();
            own().chain(offers.index().all(OfferScope::Domain).chain(foreign).map(Offer::key))
        };
        match kind {
            Kind::Supernode => own().map(|key| (None, key)).collect(),
            Kind::Catalogue => {
                let viewers = published_viewers(offers.visibility());
                let each = MAX_SNAPSHOT / viewers.len().max(1);
                let keys: Vec<OfferKey> = match offers.visibility().role() {
                    Role::Node => own().take(each).collect(),
                    Role::Supernode | Role::Catalogue => visible(resale).take(each).collect(),
                };
                viewers.into_iter().flat_map(|viewer| keys.iter().map(move |key| (Some(viewer), *key))).collect()
            }
            Kind::Subscriber { caller, .. } if offers.visibility().role() == Role::Catalogue => {
                let viewer = domain_of(caller, offers.visibility().own_domain());
                let published = |viewer| offers.catalogue().offers_for(viewer).map(move |key| (Some(viewer), key));
                viewer.into_iter().flat_map(published).collect()
            }
            Kind::Subscriber { caller, .. } => {
                let abroad = resale || matches!(caller, Caller::Member(_));
                visible(abroad).take(MAX_SNAPSHOT).map(|key| (None, key)).collect()
            }
        }
    }

    /// Returns an item as the receiver may see it now.
    fn visible_item(
        &mut self,
        now: Time,
        offers: &Offers,
        kind: &Kind,
        item: &Item,
        budget: &mut ScanBudget,
    ) -> Option<VisibleItem> {
        match kind {
            Kind::Supernode => {
                let flavour =
                    offers.index().offer(&item.1).filter(|offer| offer.reception.is_none())?.flavour.as_ref().clone();
                Some(direct(flavour))
            }
            Kind::Catalogue => {
                let domain = item.0?;
                let viewer =
                    if domain == offers.visibility().own_domain() { Viewer::Member } else { Viewer::Partner(domain) };
                let seen = visible_to(now, offers, &item.1, viewer);
                match seen {
                    Some(flavour) => self.publishing.signed(now, *item, flavour, &self.signer),
                    None => {
                        self.publishing.forget(item);
                        None
                    }
                }
            }
            Kind::Subscriber { selector, .. } if offers.visibility().role() == Role::Catalogue => {
                let stored_key = (item.0?, item.1);
                offers.catalogue().visible_item(now, &stored_key, |flavour| {
                    budget.charge(flavour);
                    selector.fit(flavour, None).is_some()
                })
            }
            Kind::Subscriber { caller, selector, .. } => {
                let mut flavour = visible_to(now, offers, &item.1, viewer_of(caller)?)?;
                // Expired offers are withdrawn, so the receiver needs the full lifetime, not the remaining one.
                flavour.expires_in = offers.index().offer(&item.1)?.flavour.expires_in.min(self.config.longest_life);
                budget.charge(&flavour);
                selector.fit(&flavour, None).is_some().then(|| direct(flavour))
            }
        }
    }

    /// Sends all messages that are due.
    pub(crate) fn send_due(&mut self, cx: &mut Context<'_>, peers: &mut Peers, offers: &Offers) {
        let now = cx.now;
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
            // A receiver keeps no offer for longer without a confirmation.
            let longest = self.config.longest_life;
            let visible = self.visible_item(now, offers, &kind, item, &mut budget);
            let visible = visible.map(|item| VisibleItem { lifetime: item.lifetime.min(longest), ..item });
            (visible, budget.done())
        })
    }

    /// Returns when to send the next message, or to sign an offer again.
    pub(crate) fn next_wake(&self) -> Option<Wake> {
        let feeds = self.feeds.due().map(|(at, _)| (at, "feeds"));
        feeds.into_iter().chain(self.publishing.due().map(|at| (at, "signatures"))).min()
    }

    /// Handles the response to a feed message; returns whether the request was one.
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

/// Returns whether this is a plain node that reaches no supernode: it then publishes its offers at the domain's
/// catalogues, and queries them. Plain nodes know no other catalogues.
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

/// Returns an offer as another viewer may see it.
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

fn direct(flavour: Flavour) -> VisibleItem {
    VisibleItem {
        id: flavour.id,
        lifetime: flavour.expires_in,
        bytes: codec::size(&flavour),
        offer: FeedOffer::Direct(Box::new(flavour)),
    }
}
