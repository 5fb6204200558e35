//! Receives offers from other nodes: checks each one, and applies the messages of their feeds.

use std::collections::BTreeSet;

use kernel::{DomainKey, FlavourId, NodeId, Time};
use rear_proto::{
    Code, Flavour, Refusal, Signed,
    membership::Role,
    message::{Advertise, FeedOffer, Refresh, Withdraw, Withdrawn},
    published::Published,
};

use super::{
    Offers,
    catalogue::{StoreRefusal, StoredOfferKey},
    checks::{self, OfferSource},
    inbox::{MessageOrder, ReceivedOffer},
};
use crate::{
    index::{OfferKey, Reception},
    messages::Context,
    peers::Peers,
    subscriptions::Subscriptions,
};

/// Maximum number of senders with feeds.
const SENDERS: usize = 16_384;

/// The role in which a sender sends offers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SenderRole {
    /// A node of this domain or a partner's supernode, with its own offers.
    Owner(OfferSource),
    /// A catalogue that this node subscribes to, with offers signed for this domain.
    Catalogue,
    /// A node that publishes at this catalogue.
    Publisher(DomainKey),
}

/// A feed message of any type.
pub(crate) struct Message {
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

impl Offers {
    /// Returns the reason to reject an offer from this sender; `None` if it is acceptable.
    pub(crate) fn rejection_reason(&self, flavour: &Flavour, from: &NodeId, source: OfferSource) -> Option<String> {
        let is_supernode = |domain: &DomainKey, node: &NodeId| {
            self.visibility.partner(domain).is_some_and(|partner| partner.supernodes.contains(node))
        };
        let own_domain = self.visibility.own_domain();
        checks::rejection_reason(flavour, from, source, &own_domain, is_supernode, self.config.offer_bytes)
    }

    /// Returns whether this node may use a catalogue's offer: a plain node those of its own domain, a supernode those of
    /// partners. The others are no fault of the catalogue. This node's own offers may come back, too.
    pub(crate) fn is_usable(&self, signed: &Signed<Published>) -> bool {
        let is_node = self.visibility.role() == Role::Node;
        signed.claimed().is_none_or(|Published { by, flavour, .. }| {
            *by != self.me && (flavour.domain.key == self.visibility.own_domain()) == is_node
        })
    }

    /// Opens a signed offer that came through a third party.
    ///
    /// # Errors
    /// The reason to reject it.
    pub(crate) fn open_signed(&self, now: Time, signed: &Signed<Published>) -> Result<Flavour, String> {
        let own_domain = self.visibility.own_domain();
        checks::open(now, signed, &own_domain, |domain| self.visibility.partner(domain), self.config.offer_bytes)
    }

    /// Checks that there is room for a sender's feed.
    pub(crate) fn admit_sender(&mut self, from: &NodeId) -> Result<(), Refusal> {
        if self.inbox.accepts_sender(from, SENDERS) {
            return Ok(());
        }
        let text = format!("this node already receives offers from {SENDERS} nodes, which is the limit");
        Err(Refusal::new(Code::Overloaded, text))
    }

    /// Notes that a sender has disconnected: its next feed may have any id.
    pub(crate) fn sender_left(&mut self, from: &NodeId) {
        self.inbox.restarted(from);
    }

    /// Drops the offers that a removed node has sent, and its own.
    pub(crate) fn remove_sender(&mut self, cx: &mut Context<'_>, node: &NodeId) {
        let received = self.inbox.forget(node);
        self.drop_received(cx, node, received);
        self.drop_provider(cx, node);
    }

    /// Processes a message if it is the expected one, and returns the number of the next expected one.
    pub(crate) fn receive(
        &mut self,
        cx: &mut Context<'_>,
        peers: &mut Peers,
        subscriptions: &mut Subscriptions,
        from: NodeId,
        role: SenderRole,
        message: Message,
    ) -> u64 {
        let Message { feed, number, offers, withdrawn, kind } = message;
        let order = self.inbox.classify(from, feed, number, matches!(kind, MessageKind::Advertise { .. }));
        match order {
            MessageOrder::Due => {
                self.take_offers(cx, peers, from, role, offers);
                match kind {
                    MessageKind::Advertise { more: true } => {}
                    MessageKind::Advertise { more: false } => self.complete_snapshot(cx, from, role),
                    MessageKind::Refresh => self.prolong(cx.now, from, role),
                    MessageKind::Withdraw => self.withdraw(cx, from, role, &withdrawn),
                }
                self.inbox.taken(&from);
            }
            MessageOrder::Repeated => {}
            MessageOrder::Gap => subscriptions.gap(cx.now, &from, self.config.feed_every),
        }
        self.inbox.next(&from, feed)
    }

    fn take_offers(
        &mut self,
        cx: &mut Context<'_>,
        peers: &mut Peers,
        from: NodeId,
        role: SenderRole,
        offers: Vec<FeedOffer>,
    ) {
        let mut rejected = Vec::new();
        for offer in offers {
            match (role, offer) {
                (SenderRole::Owner(source), FeedOffer::Direct(flavour)) => {
                    match self.rejection_reason(&flavour, &from, source) {
                        None => self.take_candidate(cx, peers, from, *flavour, self.max_offers_of(source)),
                        Some(why) => rejected.push((Some(*flavour), why)),
                    }
                }
                (SenderRole::Catalogue, FeedOffer::Signed(signed)) if !self.is_usable(&signed) => {}
                (SenderRole::Catalogue, FeedOffer::Signed(signed)) => match self.open_signed(cx.now, &signed) {
                    Ok(flavour) => self.take_candidate(cx, peers, from, flavour, self.config.feed_offers),
                    Err(why) => rejected.push((signed.claimed().map(|claimed| claimed.flavour.clone()), why)),
                },
                (SenderRole::Publisher(domain), FeedOffer::Signed(signed)) => {
                    match self.catalogue.put(cx.now, &from, &domain, *signed, &self.config) {
                        Ok(stored_key) => {
                            self.inbox.add_offer(&from, (Some(stored_key.0), stored_key.1));
                            self.changes.catalogue.push(stored_key);
                        }
                        Err(StoreRefusal::NotAllowed) => {
                            rejected.push((None, "the offer must be owned and signed by its sender".to_owned()))
                        }
                        Err(StoreRefusal::Old | StoreRefusal::Full) => {}
                    }
                }
                (SenderRole::Owner(_), FeedOffer::Signed(_)) => {
                    let why = "the offer is signed for distribution by a catalogue, but was sent directly by its owner";
                    rejected.push((None, why.to_owned()));
                }
                (SenderRole::Catalogue | SenderRole::Publisher(_), FeedOffer::Direct(flavour)) => {
                    rejected.push((Some(*flavour), "it is not signed".to_owned()));
                }
            }
        }
        self.reject_offers(cx, peers, from, rejected, false);
    }

    fn take_candidate(&mut self, cx: &mut Context<'_>, peers: &mut Peers, from: NodeId, flavour: Flavour, most: usize) {
        let key = (flavour.provider.node, flavour.id);
        if !self.inbox.has_capacity(&from, &(None, key), most) {
            return;
        }
        if self.visibility.is_supernode() && key.0 == from && flavour.domain.key == self.visibility.own_domain() {
            peers.addresses.advertised(cx.now, &flavour.provider);
        }
        self.store_candidate(cx, peers, from, flavour);
        if self.is_via(&key, &from) {
            self.inbox.add_offer(&from, (None, key));
        }
    }

    /// Returns the maximum number of offers for one sender.
    fn max_offers_of(&self, source: OfferSource) -> usize {
        match source {
            OfferSource::Neighbour | OfferSource::Nobody => self.config.candidates_per_provider,
            OfferSource::Supernode | OfferSource::Partner(_) => self.config.candidates_per_supernode,
        }
    }

    /// Completes a snapshot: drops the sender's earlier offers that are not in it.
    fn complete_snapshot(&mut self, cx: &mut Context<'_>, from: NodeId, role: SenderRole) {
        let mut gone: BTreeSet<ReceivedOffer> = self.inbox.finish_snapshot(&from).into_iter().collect();
        if matches!(role, SenderRole::Owner(_)) {
            // The sender may also have sent offers before this node's restart, or in a response to a query.
            let received: BTreeSet<ReceivedOffer> = self.inbox.all(&from).copied().collect();
            gone.extend(self.index.of_provider(&from).map(|key| (None, key)).filter(|offer| !received.contains(offer)));
        }
        self.drop_received(cx, &from, gone);
    }

    /// Extends all offers that a sender has confirmed: each expires after its full lifetime from now.
    fn prolong(&mut self, now: Time, from: NodeId, role: SenderRole) {
        if !self.inbox.should_confirm(now, &from) {
            return;
        }
        match role {
            SenderRole::Owner(_) => {
                let received: Vec<OfferKey> = self.inbox.all(&from).map(|(_, key)| *key).collect();
                for key in received {
                    self.extend_expiry(now, from, key);
                }
            }
            // The signature states the lifetime.
            SenderRole::Catalogue => {}
            SenderRole::Publisher(_) => {
                let received: Vec<StoredOfferKey> =
                    self.inbox.all(&from).filter_map(|(viewer, key)| Some(((*viewer)?, *key))).collect();
                for stored_key in &received {
                    self.catalogue.prolong(now, stored_key);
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
            self.changes.index.insert(key);
        }
        let reception = Reception { seen: now, via: from, expires: now + lifetime };
        self.index.prolong(&key, reception);
        self.stored.received(now, key, epoch, &reception, self.config.save_every);
    }

    fn withdraw(&mut self, cx: &mut Context<'_>, from: NodeId, role: SenderRole, withdrawn: &[Withdrawn]) {
        let gone: Vec<ReceivedOffer> = match role {
            SenderRole::Owner(_) => {
                let received =
                    |id: FlavourId| self.inbox.all(&from).find(|(_, (_, received))| *received == id).copied();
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
                self.inbox.all(&from).filter(|(_, (_, id))| names.contains(id)).copied().collect()
            }
        };
        self.drop_received(cx, &from, gone);
    }

    /// Drops a sender's offers, unless another node has reported them since.
    fn drop_received(
        &mut self,
        cx: &mut Context<'_>,
        from: &NodeId,
        received: impl IntoIterator<Item = ReceivedOffer>,
    ) {
        let mut candidates = Vec::new();
        for (viewer, key) in received {
            self.inbox.remove_offer(from, &(viewer, key));
            match viewer {
                Some(viewer) if self.catalogue.remove(&(viewer, key)) => self.changes.catalogue.push((viewer, key)),
                None if self.is_via(&key, from) => candidates.push(key),
                Some(_) | None => {}
            }
        }
        self.drop_all(cx, candidates);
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
