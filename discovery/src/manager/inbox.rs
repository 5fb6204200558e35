//! Receives feeds of offers: checks the sender's permission and each offer, and responds.

use std::collections::BTreeSet;

use kernel::{DomainKey, FlavourId, NodeId, Time};
use rear_proto::{
    Code, Flavour, Refusal, Request, Response,
    local::{Caller, Realm},
    membership::Role,
    message::{Advertise, FeedAck, FeedOffer, Refresh, Withdraw, Withdrawn},
};

use super::{Manager, feeds::domain_of};
use crate::{
    catalogue::{StoreRefusal, StoredOfferKey},
    config::Config,
    inbox::{MessageOrder, ReceivedOffer},
    index::{OfferKey, Reception},
    messages::Context,
    offer_checks::OfferSource,
};

/// The number of messages that a SUBSCRIBE counts as: building the snapshot takes about as long.
const SUBSCRIBES: u32 = 8;
/// Maximum number of senders with feeds.
const SENDERS: usize = 16_384;

/// The role in which a sender sends offers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SenderRole {
    /// A node of this domain or a partner's supernode, with its own offers.
    Owner(OfferSource),
    /// A catalogue that this node subscribes to, with offers signed for this domain.
    Catalogue,
    /// A node that publishes at this catalogue.
    Publisher(DomainKey),
}

/// A feed message of any type.
struct Message {
    feed: u64,
    number: u64,
    offers: Vec<FeedOffer>,
    withdrawn: Vec<Withdrawn>,
    kind: MessageKind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum MessageKind {
    Advertise { more: bool },
    Refresh,
    Withdraw,
}

impl Manager {
    pub(super) fn handle_offer_message(
        &mut self,
        cx: &mut Context<'_>,
        from: NodeId,
        caller: Caller,
        request: Request,
    ) -> Result<Response, Refusal> {
        if !matches!(caller, Caller::Member(_)) {
            let weight = if matches!(request, Request::Subscribe(_)) { SUBSCRIBES } else { 1 };
            let most = self.config.told_per_minute;
            let taken = self.feed_state.messages.check(cx.now, &from, weight, most);
            taken.map_err(|after| Config::too_many_messages(most, after))?;
        }
        let message = match request {
            Request::CapacityDigest(digest) => return self.receive_digest(cx.now, from, &caller, digest),
            Request::Subscribe(subscription) => return self.accept_subscription(cx.now, from, caller, &subscription),
            Request::Advertise(message) => message.into(),
            Request::Refresh(message) => message.into(),
            Request::Withdraw(message) => message.into(),
            other => {
                return Err(Refusal::new(Code::Malformed, format!("{} is not a request about offers", other.name())));
            }
        };
        let role = self
            .sender_role(&from, &caller)
            .ok_or_else(|| Refusal::new(Code::NotShared, "this node has not subscribed to your offers"))?;
        if !self.feed_state.inbox.accepts_sender(&from, SENDERS) {
            return Err(Refusal::new(
                Code::Overloaded,
                format!("this node already receives offers from {SENDERS} nodes, which is the limit"),
            ));
        }
        let next = self.process(cx, from, role, message);
        Ok(Response::Taken(FeedAck { next }))
    }

    /// Returns the role in which a sender may send offers; `None` if it may not.
    fn sender_role(&self, from: &NodeId, caller: &Caller) -> Option<SenderRole> {
        if let Some(subscription) = self.feed_state.subscriptions.at(from) {
            return Some(match subscription.realm {
                Realm::Own => SenderRole::Owner(OfferSource::Neighbour),
                Realm::Partner(domain) => SenderRole::Owner(OfferSource::Partner(domain)),
                Realm::Catalogue => SenderRole::Catalogue,
            });
        }
        match (self.visibility.role(), caller) {
            (Role::Supernode, Caller::Member(_)) => Some(SenderRole::Owner(OfferSource::Neighbour)),
            (Role::Catalogue, Caller::Member(_) | Caller::Partner { .. } | Caller::Visitor { .. }) => {
                domain_of(caller, self.visibility.own_domain()).map(SenderRole::Publisher)
            }
            (Role::Supernode, Caller::Partner { .. } | Caller::Visitor { .. } | Caller::Stranger)
            | (Role::Catalogue, Caller::Stranger)
            | (Role::Node, _) => None,
        }
    }

    /// Handles the response to one of this node's subscriptions; returns whether it started a feed.
    pub(super) fn take_snapshot(&mut self, cx: &mut Context<'_>, from: &NodeId, snapshot: Advertise) -> bool {
        let role = self.sender_role(from, &Caller::Stranger);
        let Some(role) = role.filter(|_| self.feed_state.inbox.accepts_sender(from, SENDERS)) else { return false };
        self.process(cx, *from, role, snapshot.into()) > 0
    }

    /// Processes a message if it is the expected one, and returns the number of the next expected one.
    fn process(&mut self, cx: &mut Context<'_>, from: NodeId, role: SenderRole, message: Message) -> u64 {
        let Message { feed, number, offers, withdrawn, kind } = message;
        let order = self.feed_state.inbox.classify(from, feed, number, matches!(kind, MessageKind::Advertise { .. }));
        match order {
            MessageOrder::Due => {
                self.take_offers(cx, from, role, offers);
                match kind {
                    MessageKind::Advertise { more: true } => {}
                    MessageKind::Advertise { more: false } => self.complete_snapshot(cx, from, role),
                    MessageKind::Refresh => self.prolong(cx.now, from, role),
                    MessageKind::Withdraw => self.withdraw(cx, from, role, &withdrawn),
                }
                self.feed_state.inbox.taken(&from);
            }
            MessageOrder::Repeated => {}
            MessageOrder::Gap => self.feed_state.subscriptions.gap(cx.now, &from, self.config.feed_every),
        }
        self.feed_state.inbox.next(&from, feed)
    }

    fn take_offers(&mut self, cx: &mut Context<'_>, from: NodeId, role: SenderRole, offers: Vec<FeedOffer>) {
        let mut rejected: Vec<(Option<Flavour>, String)> = Vec::new();
        let mut stored_keys = Vec::new();
        for offer in offers {
            match (role, offer) {
                (SenderRole::Owner(source), FeedOffer::Direct(flavour)) => {
                    match self.rejection_reason(&flavour, &from, source) {
                        None => self.take_candidate(cx, from, *flavour, self.max_offers_of(source)),
                        Some(why) => rejected.push((Some(*flavour), why)),
                    }
                }
                (SenderRole::Catalogue, FeedOffer::Signed(signed)) if !self.is_usable(&signed) => {}
                (SenderRole::Catalogue, FeedOffer::Signed(signed)) => match self.open_signed(cx.now, &signed) {
                    Ok(flavour) => self.take_candidate(cx, from, flavour, self.config.feed_offers),
                    Err(why) => rejected.push((signed.claimed().map(|claimed| claimed.flavour.clone()), why)),
                },
                (SenderRole::Publisher(domain), FeedOffer::Signed(signed)) => {
                    match self.feed_state.catalogue.put(cx.now, &from, &domain, *signed, &self.config) {
                        Ok(stored_key) => {
                            self.feed_state.inbox.add_offer(&from, (Some(stored_key.0), stored_key.1));
                            stored_keys.push(stored_key);
                        }
                        Err(StoreRefusal::NotAllowed) => {
                            rejected.push((None, "the offer must be owned and signed by its sender".to_owned()))
                        }
                        Err(StoreRefusal::Old | StoreRefusal::Full) => {}
                    }
                }
                (SenderRole::Owner(_), FeedOffer::Signed(_)) => {
                    rejected.push((
                        None,
                        "the offer is signed for distribution by a catalogue, but was sent directly by its owner"
                            .to_owned(),
                    ));
                }
                (SenderRole::Catalogue | SenderRole::Publisher(_), FeedOffer::Direct(flavour)) => {
                    rejected.push((Some(*flavour), "it is not signed".to_owned()));
                }
            }
        }
        self.reject_offers(cx, from, rejected, false);
        self.catalogue_changed(cx.now, &stored_keys);
    }

    fn take_candidate(&mut self, cx: &mut Context<'_>, from: NodeId, flavour: Flavour, most: usize) {
        let key = (flavour.provider.node, flavour.id);
        if !self.feed_state.inbox.has_capacity(&from, &(None, key), most) {
            return;
        }
        if self.visibility.is_supernode() && key.0 == from && flavour.domain.key == self.visibility.own_domain() {
            self.addresses.advertised(cx.now, &flavour.provider);
        }
        self.store_candidate(cx, from, flavour);
        if self.is_via(&key, &from) {
            self.feed_state.inbox.add_offer(&from, (None, key));
        }
    }

    /// Returns the maximum number of offers for one sender.
    const fn max_offers_of(&self, source: OfferSource) -> usize {
        match source {
            OfferSource::Neighbour | OfferSource::Nobody => self.config.candidates_per_provider,
            OfferSource::Supernode | OfferSource::Partner(_) => self.config.candidates_per_supernode,
        }
    }

    /// Completes a snapshot: drops the sender's earlier offers that are not in it.
    fn complete_snapshot(&mut self, cx: &mut Context<'_>, from: NodeId, role: SenderRole) {
        let mut gone: BTreeSet<ReceivedOffer> = self.feed_state.inbox.finish_snapshot(&from).into_iter().collect();
        if matches!(role, SenderRole::Owner(_)) {
            // The sender may also have sent offers before this node's restart, or in a response to a query.
            let received: BTreeSet<ReceivedOffer> = self.feed_state.inbox.all(&from).copied().collect();
            gone.extend(self.index.of_provider(&from).map(|key| (None, key)).filter(|offer| !received.contains(offer)));
        }
        self.drop_received(cx, &from, gone);
    }

    /// Extends all offers that a sender has confirmed: each expires after its full lifetime from now.
    fn prolong(&mut self, now: Time, from: NodeId, role: SenderRole) {
        if !self.feed_state.inbox.should_confirm(now, &from) {
            return;
        }
        match role {
            SenderRole::Owner(_) => {
                let received: Vec<OfferKey> = self.feed_state.inbox.all(&from).map(|(_, key)| *key).collect();
                for key in received {
                    self.extend_expiry(now, from, key);
                }
            }
            // The signature states the lifetime.
            SenderRole::Catalogue => {}
            SenderRole::Publisher(_) => {
                let received: Vec<StoredOfferKey> =
                    self.feed_state.inbox.all(&from).filter_map(|(viewer, key)| Some(((*viewer)?, *key))).collect();
                for stored_key in &received {
                    self.feed_state.catalogue.prolong(now, stored_key);
                }
            }
        }
    }

    fn extend_expiry(&mut self, now: Time, from: NodeId, key: OfferKey) {
        let Some(offer) = self.index.offer(&key) else { return };
        if offer.reception.is_none_or(|reception| reception.via != from) {
            return;
        }
        let (epoch, lifetime) = (offer.flavour.epoch, offer.flavour.expires_in.min(self.config.longest_life));
        // After its expiry the offer was hidden; now it is visible again.
        if offer.reception.is_some_and(|reception| reception.expires <= now) {
            self.feed_state.changed(key);
        }
        let reception = Reception { seen: now, via: from, expires: now + lifetime };
        self.index.prolong(&key, reception);
        self.stored_candidates.received(now, key, epoch, &reception, self.config.save_every);
    }

    fn withdraw(&mut self, cx: &mut Context<'_>, from: NodeId, role: SenderRole, withdrawn: &[Withdrawn]) {
        let gone: Vec<ReceivedOffer> = match role {
            SenderRole::Owner(_) => {
                let received = |id: FlavourId| {
                    self.feed_state.inbox.all(&from).find(|(_, (_, received))| *received == id).copied()
                };
                // A partner's supernode may send offers with another supernode as their provider.
                let of = |id: FlavourId| match self.index.offer(&(from, id)) {
                    Some(_) => (None, (from, id)),
                    None => received(id).unwrap_or((None, (from, id))),
                };
                withdrawn.iter().map(|name| of(name.flavour)).collect()
            }
            SenderRole::Publisher(_) => withdrawn.iter().map(|name| (name.viewer, (from, name.flavour))).collect(),
            // The id does not identify the provider; a catalogue may withdraw only the offers that it has sent.
            SenderRole::Catalogue => {
                let names: BTreeSet<FlavourId> = withdrawn.iter().map(|name| name.flavour).collect();
                self.feed_state.inbox.all(&from).filter(|(_, (_, id))| names.contains(id)).copied().collect()
            }
        };
        self.drop_received(cx, &from, gone);
    }

    /// Drops a sender's offers, unless another node has reported them since.
    pub(super) fn drop_received(
        &mut self,
        cx: &mut Context<'_>,
        from: &NodeId,
        received: impl IntoIterator<Item = ReceivedOffer>,
    ) {
        let (mut candidates, mut stored_keys) = (Vec::new(), Vec::new());
        for (viewer, key) in received {
            self.feed_state.inbox.remove_offer(from, &(viewer, key));
            match viewer {
                Some(viewer) => {
                    let stored_key = (viewer, key);
                    if self.feed_state.catalogue.remove(&stored_key) {
                        stored_keys.push(stored_key);
                    }
                }
                None if self.is_via(&key, from) => candidates.push(key),
                None => {}
            }
        }
        self.drop_all(cx, candidates);
        self.catalogue_changed(cx.now, &stored_keys);
    }

    fn is_via(&self, key: &OfferKey, from: &NodeId) -> bool {
        self.index.offer(key).is_some_and(|offer| offer.reception.is_some_and(|reception| reception.via == *from))
    }
}

impl From<Advertise> for Message {
    fn from(Advertise { feed, number, offers, more, .. }: Advertise) -> Self {
        Self { feed, number, offers, withdrawn: Vec::new(), kind: MessageKind::Advertise { more } }
    }
}

impl From<Refresh> for Message {
    fn from(Refresh { feed, number, offers, .. }: Refresh) -> Self {
        Self { feed, number, offers, withdrawn: Vec::new(), kind: MessageKind::Refresh }
    }
}

impl From<Withdraw> for Message {
    fn from(Withdraw { feed, number, offers, .. }: Withdraw) -> Self {
        Self { feed, number, offers: Vec::new(), withdrawn: offers, kind: MessageKind::Withdraw }
    }
}
