//! Sends feeds of offers: chooses the receivers and the offers for each, and handles their responses.

use std::collections::BTreeSet;

use kernel::{DomainKey, NodeId, OutgoingRequestId, Time, Wake};
use rear_proto::{
    Flavour, Refusal, Request, Response, Trace,
    flavour::Party,
    local::{Caller, Realm},
    membership::Role,
    message::{FeedAck, FeedOffer},
    wire::codec,
};

use super::Manager;
use crate::{
    answering,
    catalogue::StoredOfferKey,
    endpoints::Group,
    feeds::{Feed, Item, Kind, Pace, VisibleItem},
    index::{Offer, OfferKey, OfferScope, ScanBudget},
    messages::{Context, Effect},
    subscriptions::CATALOGUES,
    visibility::Viewer,
};

/// Number of failures in a row after which a subscriber's feed ends: the subscriber has disappeared, and subscribes
/// again when it is back.
const MAX_FAILURES: u32 = 5;
/// Maximum number of offers in one snapshot; each takes some hundred bytes until it is sent.
const MAX_SNAPSHOT: usize = 131_072;

impl Manager {
    fn pace(&self) -> Pace {
        Pace { every: self.config.feed_every, most: self.config.feed_offers, offer_bytes: self.config.offer_bytes }
    }

    // -- connections ------------------------------------------------------------------------------------

    /// A node is reachable: starts its feed, and subscribes to its offers if configured.
    ///
    /// This happens again if the node has moved or restarted. It may have forgotten the offers and the subscription, so
    /// both start anew.
    pub(super) fn node_connected(&mut self, now: Time, party: &Party, role: Role, realm: Realm) {
        let kind = match realm {
            Realm::Own if role == Role::Supernode => Some(Kind::Supernode),
            Realm::Catalogue if self.visibility.role() == Role::Supernode || self.needs_catalogue() => {
                Some(Kind::Catalogue)
            }
            Realm::Own | Realm::Partner(_) | Realm::Catalogue => None,
        };
        if let Some(kind) = kind {
            self.feed_state.feeds.open(now, party.clone(), kind);
        }
        self.feed_state.subscriptions.end(&party.node);
        self.subscribe(now, party, realm);
        self.update_catalogue_feeds(now);
    }

    /// A node is unreachable: ends its feed, which restarts at the next connection. Its offers stay until they
    /// expire.
    pub(super) fn node_disconnected(&mut self, now: Time, node: &NodeId) {
        self.endpoints.down(now, node);
        self.feed_state.feeds.close(node);
        self.update_catalogue_feeds(now);
        self.feed_state.inbox.restarted(node);
        self.feed_state.subscriptions.end(node);
        self.partner_disconnected(node);
        if !self.feed_state.feeds.iter().any(|feed| feed.kind == Kind::Catalogue) {
            self.feed_state.publishing.clear();
        }
    }

    /// A node was removed: drops the offers that it has sent.
    pub(super) fn node_removed(&mut self, cx: &mut Context<'_>, node: &NodeId) {
        self.node_disconnected(cx.now, node);
        let offers = self.feed_state.inbox.forget(node);
        self.drop_received(cx, node, offers);
    }

    /// Returns whether this is a plain node that reaches no supernode: it then publishes its offers at the domain's
    /// catalogues, and queries them. Plain nodes know no other catalogues.
    fn needs_catalogue(&self) -> bool {
        self.visibility.role() == Role::Node && self.endpoints.all(Group::Supernode).next().is_none()
    }

    /// Starts or ends a plain node's feeds to catalogues after a supernode has connected or disconnected.
    fn update_catalogue_feeds(&mut self, now: Time) {
        if self.visibility.role() != Role::Node {
            return;
        }
        let publishes = self.needs_catalogue();
        for party in self.endpoints.all(Group::Catalogue).collect::<Vec<_>>() {
            match (publishes, self.feed_state.feeds.of(&party.node).is_some()) {
                (true, false) => self.feed_state.feeds.open(now, party, Kind::Catalogue),
                (false, true) => self.feed_state.feeds.close(&party.node),
                (true, true) | (false, false) => {}
            }
        }
    }

    /// Returns the domains for which this node publishes offers: its partners, or its own domain if it is a plain node.
    fn published_viewers(&self) -> Vec<DomainKey> {
        match self.visibility.role() {
            Role::Node => vec![self.visibility.own_domain()],
            Role::Supernode | Role::Catalogue => {
                self.visibility.partners_on().map(|partner| partner.domain.key).collect()
            }
        }
    }

    fn subscribe(&mut self, now: Time, party: &Party, realm: Realm) {
        if self.visibility.role() != Role::Supernode {
            return;
        }
        let name = match realm {
            Realm::Own => return,
            Realm::Catalogue => CATALOGUES,
            Realm::Partner(domain) => match self.visibility.partner(&domain) {
                Some(partner) if partner.on => partner.name.as_str(),
                // Offers received so far expire by themselves.
                Some(_) | None => return self.feed_state.subscriptions.end(&party.node),
            },
        };
        let subscription = self.config.subscribe.iter().find(|subscription| subscription.to == name);
        if let Some(subscription) = subscription {
            let selector = answering::with_domain_keys(&subscription.selector, &self.visibility);
            self.feed_state.subscriptions.subscribe(now, party.clone(), realm, &selector);
        }
    }

    // -- changes ----------------------------------------------------------------------------------------

    /// Marks changed and removed offers in all feeds whose receivers may see them.
    pub(super) fn mark_changed_offers(&mut self, now: Time) {
        if self.feed_state.changed.is_empty() {
            return;
        }
        let keys = std::mem::take(&mut self.feed_state.changed);
        self.update_digests(now, &keys);
        let at = now + self.config.feed_every;
        let viewers = self.published_viewers();
        let (me, role) = (self.me, self.visibility.role());
        let is_catalogue = role == Role::Catalogue;
        self.feed_state.feeds.mark_changed(at, |feed| match &feed.kind {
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
    pub(super) fn catalogue_changed(&mut self, now: Time, stored_keys: &[StoredOfferKey]) {
        let at = now + self.config.feed_every;
        let own_domain = self.visibility.own_domain();
        self.feed_state.feeds.mark_changed(at, |feed| match &feed.kind {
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
    pub(super) fn visibility_changed(&mut self, now: Time) {
        let at = now + self.config.feed_every;
        let kinds: Vec<(NodeId, BTreeSet<Item>)> =
            self.feed_state.feeds.iter().map(|feed| (feed.to.node, self.items(&feed.kind))).collect();
        for (node, items) in kinds {
            self.feed_state.feeds.mark_changed(at, |feed| {
                if feed.to.node != node || feed.kind == Kind::Supernode {
                    return Vec::new();
                }
                feed.sent_keys().copied().chain(items.iter().copied()).collect()
            });
        }
        self.digest_visibility_changed(now);
        // A configured subscription may name a partner by its new name.
        let connected = self.endpoints.iter().filter(|(_, endpoint)| endpoint.up);
        let connected: Vec<(Party, Realm)> =
            connected.map(|(node, endpoint)| (endpoint.party(node), endpoint.realm)).collect();
        for (party, realm) in connected {
            self.subscribe(now, &party, realm);
        }
    }

    // -- sending ----------------------------------------------------------------------------------------

    /// Returns the items that a feed may contain: own offers first, and at most `MAX_SNAPSHOT`.
    fn items(&self, kind: &Kind) -> BTreeSet<Item> {
        let own = || self.index.all(OfferScope::Own).map(Offer::key);
        // Visibility is checked for each item before it is sent; this only leaves out offers that no receiver may see.
        let resale = self.config.expose.iter().any(|rule| rule.resale);
        let visible = |abroad: bool| {
            let foreign = abroad.then(|| self.index.all(OfferScope::Foreign)).into_iter().flatten();
            own().chain(self.index.all(OfferScope::Domain).chain(foreign).map(Offer::key))
        };
        match kind {
            Kind::Supernode => own().map(|key| (None, key)).collect(),
            Kind::Catalogue => {
                let viewers = self.published_viewers();
                let each = MAX_SNAPSHOT / viewers.len().max(1);
                let keys: Vec<OfferKey> = match self.visibility.role() {
                    Role::Node => own().take(each).collect(),
                    Role::Supernode | Role::Catalogue => visible(resale).take(each).collect(),
                };
                viewers.into_iter().flat_map(|viewer| keys.iter().map(move |key| (Some(viewer), *key))).collect()
            }
            Kind::Subscriber { caller, .. } if self.visibility.role() == Role::Catalogue => {
                let viewer = domain_of(caller, self.visibility.own_domain());
                let published =
                    |viewer| self.feed_state.catalogue.offers_for(viewer).map(move |key| (Some(viewer), key));
                viewer.into_iter().flat_map(published).collect()
            }
            Kind::Subscriber { caller, .. } => {
                let abroad = resale || matches!(caller, Caller::Member(_));
                visible(abroad).take(MAX_SNAPSHOT).map(|key| (None, key)).collect()
            }
        }
    }

    /// Returns an item as the receiver may see it now.
    fn visible_item(&mut self, now: Time, kind: &Kind, item: &Item, budget: &mut ScanBudget) -> Option<VisibleItem> {
        match kind {
            Kind::Supernode => {
                let flavour =
                    self.index.offer(&item.1).filter(|offer| offer.reception.is_none())?.flavour.as_ref().clone();
                Some(direct(flavour))
            }
            Kind::Catalogue => {
                let domain = item.0?;
                let viewer =
                    if domain == self.visibility.own_domain() { Viewer::Member } else { Viewer::Partner(domain) };
                let seen = self.visible_to(now, &item.1, viewer);
                match seen {
                    Some(flavour) => self.feed_state.publishing.signed(now, *item, flavour, &self.feed_state.signer),
                    None => {
                        self.feed_state.publishing.forget(item);
                        None
                    }
                }
            }
            Kind::Subscriber { selector, .. } if self.visibility.role() == Role::Catalogue => {
                let stored_key = (item.0?, item.1);
                self.feed_state.catalogue.visible_item(now, &stored_key, |flavour| {
                    budget.charge(flavour);
                    selector.fit(flavour, None).is_some()
                })
            }
            Kind::Subscriber { caller, selector, .. } => {
                let mut flavour = self.visible_to(now, &item.1, viewer_of(caller)?)?;
                // Expired offers are withdrawn, so the receiver needs the full lifetime, not the remaining one.
                flavour.expires_in = self.index.offer(&item.1)?.flavour.expires_in.min(self.config.longest_life);
                budget.charge(&flavour);
                selector.fit(&flavour, None).is_some().then(|| direct(flavour))
            }
        }
    }

    /// Returns an offer as another viewer may see it.
    fn visible_to(&self, now: Time, key: &OfferKey, viewer: Viewer) -> Option<Flavour> {
        let offer = self.index.offer(key)?;
        let seen = self.viewer_filter(now, viewer).visible_flavour(self.index.scope_of(offer), offer)?;
        Some(Flavour::clone(&seen))
    }

    /// Sends all messages that are due.
    pub(super) fn send_due(&mut self, cx: &mut Context<'_>) {
        let now = cx.now;
        if self.feed_state.publishing.due().is_some_and(|at| at <= now) {
            let renewals = self.feed_state.publishing.renewals(now);
            self.feed_state.feeds.mark_changed(now + self.config.feed_every, |feed| match feed.kind {
                Kind::Catalogue => renewals.clone(),
                Kind::Supernode | Kind::Subscriber { .. } => Vec::new(),
            });
        }
        if self.feed_state.catalogue.due().is_some_and(|at| at <= now) {
            let expired = self.feed_state.catalogue.sweep(now);
            for (viewer, key) in &expired {
                self.feed_state.inbox.expire_offer(&key.0, &(Some(*viewer), *key));
            }
            self.catalogue_changed(now, &expired);
        }
        while let Some((at, node)) = self.feed_state.feeds.due()
            && at <= now
        {
            let Some(mut feed) = self.feed_state.feeds.take(&node) else { break };
            if matches!(feed.kind, Kind::Subscriber { until, .. } if until <= now) {
                continue;
            }
            if let Some(request) = self.next_message(now, &mut feed) {
                let request_id = self.next_request_id();
                feed.sent(request_id);
                let (to, deadline) = (feed.to.clone(), self.config.feed_deadline);
                cx.emit(Effect::SendRequest { request_id, to, request, deadline, trace: Trace::None });
            }
            self.feed_state.feeds.put(feed);
        }
        while let Some((at, node)) = self.feed_state.subscriptions.due()
            && at <= now
        {
            let request_id = self.next_request_id();
            let Some((to, message)) =
                self.feed_state.subscriptions.start_request(now, &node, request_id, self.config.subscribe_within)
            else {
                break;
            };
            let deadline = self.config.feed_deadline;
            let request = Request::Subscribe(message);
            cx.emit(Effect::SendRequest { request_id, to, request, deadline, trace: Trace::None });
        }
    }

    pub(super) fn next_message(&mut self, now: Time, feed: &mut Feed) -> Option<Request> {
        if feed.needs_snapshot() {
            let id = self.feed_state.feeds.number();
            feed.begin(id, self.items(&feed.kind));
        }
        let (kind, pace) = (feed.kind.clone(), self.pace());
        feed.message(now, &pace, |item| {
            let mut budget = match &kind {
                Kind::Subscriber { selector, .. } => ScanBudget::of(selector),
                Kind::Supernode | Kind::Catalogue => ScanBudget::default(),
            };
            // A receiver keeps no offer for longer without a confirmation.
            let longest = self.config.longest_life;
            let visible = self.visible_item(now, &kind, item, &mut budget);
            let visible = visible.map(|it| VisibleItem { lifetime: it.lifetime.min(longest), ..it });
            (visible, budget.done())
        })
    }

    /// Returns when to send the next message, or when the next offer expires.
    pub(super) fn next_feed_wake(&self) -> Option<Wake> {
        let feed_state = &self.feed_state;
        [
            feed_state.feeds.due().map(|(at, _)| (at, "feeds")),
            feed_state.subscriptions.due().map(|(at, _)| (at, "subscriptions")),
            feed_state.publishing.due().map(|at| (at, "signatures")),
            feed_state.catalogue.due().map(|at| (at, "catalogue-expiry")),
        ]
        .into_iter()
        .flatten()
        .min()
    }

    /// Handles the response to a feed message, a digest or a subscription; returns whether the request was one of
    /// those.
    pub(super) fn handle_feed_response(
        &mut self,
        cx: &mut Context<'_>,
        request_id: OutgoingRequestId,
        from: &NodeId,
        answer: &Result<Response, Refusal>,
    ) -> bool {
        if let Some(node) = self.feed_state.feeds.receiver_of(&request_id) {
            let next = match answer {
                Ok(Response::Taken(FeedAck { next })) if node == *from => Some(*next),
                Ok(_) | Err(_) => None,
            };
            let pace = self.pace();
            if let Some(mut feed) = self.feed_state.feeds.take(&node) {
                feed.answered(cx.now, next, &pace);
                let is_lost = matches!(feed.kind, Kind::Subscriber { .. }) && feed.failures() >= MAX_FAILURES;
                if !is_lost {
                    self.feed_state.feeds.put(feed);
                }
            }
            return true;
        }
        if self.handle_digest_response(cx.now, &request_id, answer) {
            return true;
        }
        let Some(node) = self.feed_state.subscriptions.node_of(&request_id) else { return false };
        let taken = match answer {
            Ok(Response::Snapshot(snapshot)) if node == *from => self.take_snapshot(cx, &node, snapshot.clone()),
            Ok(_) | Err(_) => false,
        };
        self.feed_state.subscriptions.answered(cx.now, &node, taken, self.config.subscribe_within);
        true
    }
}

/// Returns the domain of a caller.
pub(super) const fn domain_of(caller: &Caller, own_domain: DomainKey) -> Option<DomainKey> {
    match caller {
        Caller::Member(_) => Some(own_domain),
        Caller::Partner { domain, .. } | Caller::Visitor { domain } => Some(*domain),
        Caller::Stranger => None,
    }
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
