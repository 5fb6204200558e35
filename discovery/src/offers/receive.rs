//! Receives offers from other nodes: checks each offer, and applies the messages of their feeds.
//!
//! A feed begins with a *snapshot* of all the sender's offers, in one or more ADVERTISE messages. After that, REFRESH
//! brings changed offers and confirms all the others, and WITHDRAW removes offers. `inbox.rs` tracks the order of the
//! messages.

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
    catalogue::StoreRefusal,
    checks::{self, OfferSource},
    inbox::{MessageOrder, ReceivedOffer},
};
use crate::{
    index::{OfferKey, Reception},
    messages::Context,
    peers::Peers,
    subscriptions::Subscriptions,
};

/// Maximum number of nodes from which this node receives feeds.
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
    /// A part of a snapshot. `more` says that further parts follow.
    Advertise {
        more: bool,
    },
    Refresh,
    Withdraw,
}

impl Offers {
    /// Returns the reason to reject an offer from this sender; `None` if it is acceptable.
    pub(crate) fn rejection_reason(&self, flavour: &Flavour, from: &NodeId, source: OfferSource) -> Option<String> {
        checks::rejection_reason(
            flavour,
            from,
            source,
            &self.visibility.own_domain(),
            |domain, node| self.visibility.partner(domain).is_some_and(|partner| partner.supernodes.contains(node)),
            self.config.offer_bytes,
        )
    }

    /// Returns whether this node has a use for an offer from a catalogue. A plain node uses the offers of its own
    /// domain, and a supernode those of partners. Neither uses its own offers, which a catalogue may send back.
    ///
    /// The catalogue isn't at fault for sending other offers, so they are ignored rather than rejected.
    pub(crate) fn is_usable(&self, signed: &Signed<Published>) -> bool {
        // Let an offer that can't be decoded through, so that `open_signed` rejects it.
        let Some(Published { by, flavour, .. }) = signed.claimed() else { return true };
        if *by == self.me {
            return false;
        }
        let is_of_own_domain = flavour.domain.key == self.visibility.own_domain();
        match self.visibility.role() {
            Role::Node => is_of_own_domain,
            Role::Supernode | Role::Catalogue => !is_of_own_domain,
        }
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

    /// Drops the offers that a removed node has sent, and the offers that name it as their provider.
    pub(crate) fn remove_sender(&mut self, cx: &mut Context<'_>, node: &NodeId) {
        let received = self.inbox.forget(node);
        self.drop_received(cx, node, received);
        self.drop_provider(cx, node);
        self.members.forget(cx, node);
    }

    /// Applies a feed's message if it is the one that is expected next.
    ///
    /// Returns the number of the message that is expected afterwards. If the sender has counted differently, it starts
    /// the feed again.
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
        let is_snapshot = matches!(kind, MessageKind::Advertise { .. });
        match self.inbox.classify(from, feed, number, is_snapshot) {
            MessageOrder::Due => {
                self.take_offers(cx, peers, from, role, offers);
                match kind {
                    MessageKind::Advertise { more: true } => {}
                    MessageKind::Advertise { more: false } => self.complete_snapshot(cx, from, role),
                    MessageKind::Refresh => self.prolong(cx.now, from, role),
                    MessageKind::Withdraw => self.withdraw(cx, from, role, &withdrawn),
                }
                self.inbox.taken(&from);
                self.remember_member(cx, from, role, kind);
            }
            MessageOrder::Repeated => {}
            MessageOrder::Gap => subscriptions.gap(cx.now, &from, self.config.feed_every),
        }
        self.inbox.next(&from, feed)
    }

    /// At a supernode, records whether the sender of a message offers anything, if it is a member.
    fn remember_member(&mut self, cx: &mut Context<'_>, from: NodeId, role: SenderRole, kind: MessageKind) {
        let is_member = matches!(role, SenderRole::Owner(OfferSource::Neighbour | OfferSource::Supernode));
        let has_offers = self.index.count_of(&from) > 0;
        let ends_snapshot = matches!(kind, MessageKind::Advertise { more: false });
        if is_member && self.visibility.is_supernode() && (has_offers || ends_snapshot) {
            self.members.note_feed(cx, from, has_offers);
        }
    }

    /// Stores the acceptable offers in a message, and records the others as rejected.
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
                        Ok((viewer, key)) => {
                            self.inbox.add_offer(&from, (Some(viewer), key));
                            self.changes.catalogue.push((viewer, key));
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
        // `exceeds_limit` is `false`: that only concerns a response with more offers than were requested.
        self.reject_offers(cx, peers, from, rejected, false);
    }

    /// Stores an accepted offer as a candidate, unless its sender already has `most` other offers here.
    fn take_candidate(&mut self, cx: &mut Context<'_>, peers: &mut Peers, from: NodeId, flavour: Flavour, most: usize) {
        let key = (flavour.provider.node, flavour.id);
        if !self.inbox.has_capacity(&from, &(None, key), most) {
            return;
        }

        // A supernode tests its members' addresses, to know whether other members can connect to them.
        let is_members_own_offer = flavour.provider.node == from && flavour.domain.key == self.visibility.own_domain();
        if self.visibility.is_supernode() && is_members_own_offer {
            peers.addresses.advertised(cx.now, &flavour.provider);
        }

        self.store_candidate(cx, peers, from, flavour);
        // The index may have kept a better report from another node, or dropped the offer because of a limit.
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

    /// Extends all offers of a sender after it has confirmed them with a REFRESH: each gets its full lifetime again.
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
            // A catalogue can't extend an offer: the lifetime is part of what the owner has signed.
            SenderRole::Catalogue => {}
            SenderRole::Publisher(_) => {
                for &(viewer, key) in self.inbox.all(&from) {
                    if let Some(viewer) = viewer {
                        self.catalogue.prolong(now, &(viewer, key));
                    }
                }
            }
        }
    }

    /// Gives a candidate its full lifetime again, unless another node than `from` has reported it since.
    fn extend_expiry(&mut self, now: Time, from: NodeId, key: OfferKey) {
        let Some(offer) = self.index.offer(&key) else { return };
        let Some(previous) = offer.reception else { return };
        if previous.via != from {
            return;
        }

        // An expired offer was hidden from viewers, so the feeds and digests must learn that it is back.
        if previous.expires <= now {
            self.changes.index.insert(key);
        }

        let epoch = offer.flavour.epoch;
        let lifetime = offer.flavour.expires_in.min(self.config.longest_life);
        let reception = Reception { seen: now, via: from, expires: now + lifetime };
        self.index.prolong(&key, reception);
        self.stored.received(now, key, epoch, &reception, self.config.save_every);
    }

    /// Drops the offers that a WITHDRAW names.
    fn withdraw(&mut self, cx: &mut Context<'_>, from: NodeId, role: SenderRole, withdrawn: &[Withdrawn]) {
        let gone: Vec<ReceivedOffer> = match role {
            SenderRole::Owner(_) => withdrawn.iter().map(|name| self.received_from_owner(from, name.flavour)).collect(),
            SenderRole::Publisher(_) => withdrawn.iter().map(|name| (name.viewer, (from, name.flavour))).collect(),
            // An id doesn't identify the provider, and a catalogue may only withdraw the offers that it has
            // sent itself.
            SenderRole::Catalogue => {
                let ids: BTreeSet<FlavourId> = withdrawn.iter().map(|name| name.flavour).collect();
                self.inbox.all(&from).filter(|(_, (_, id))| ids.contains(id)).copied().collect()
            }
        };
        self.drop_received(cx, &from, gone);
    }

    /// Returns the offer that a sender in the role `Owner` means by this id.
    fn received_from_owner(&self, from: NodeId, id: FlavourId) -> ReceivedOffer {
        // Usually the sender is the provider, but a partner's supernode may send offers that name another supernode.
        if self.index.offer(&(from, id)).is_none()
            && let Some(received) = self.inbox.all(&from).find(|(_, (_, received_id))| *received_id == id)
        {
            return *received;
        }
        (None, (from, id))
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
            if let Some(viewer) = viewer {
                let was_stored = self.catalogue.remove(&(viewer, key));
                if was_stored {
                    self.changes.catalogue.push((viewer, key));
                }
            } else if self.is_via(&key, from) {
                candidates.push(key);
            }
        }
        self.drop_all(cx, candidates);
    }

    /// Returns whether the index has this candidate, and its latest report came from `from`.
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
