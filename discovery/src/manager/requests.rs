//! Handles the requests of other nodes: queries, feeds, digests and subscriptions.

use kernel::{NodeId, Ticket, Time};
use rear_proto::{
    Action, CapacityDigest, Code, Refusal, Request, Response, Trace,
    local::{Caller, Realm},
    membership::Role,
    message::{FeedAck, List, Scope},
};

use super::Manager;
use crate::{
    answers::Pending,
    config::Config,
    index::OfferScope,
    messages::{Context, Effect},
    offers::{OfferSource, SenderRole},
    visibility::{Viewer, domain_of},
};

/// The number of excluded offers from which a supernode stops counting on the offers that it knows.
///
/// A buyer that excludes this many offers has tried them in vain. The other known offers may belong to the same seller,
/// so they don't replace a query to the partners.
const MANY_EXCLUDED: usize = 8;

/// The number of messages that a SUBSCRIBE counts as in the rate limit: building its snapshot takes about as long as
/// handling that many.
const SUBSCRIBE_WEIGHT: u32 = 8;

impl Manager {
    /// Answers a LIST_FLAVOURS, at once or after this node has queried other nodes.
    ///
    /// If this returns a refusal, nothing has been sent, and the caller must reply with the refusal.
    pub(super) fn handle_list(
        &mut self,
        cx: &mut Context<'_>,
        ticket: Ticket,
        from: NodeId,
        caller: Caller,
        list: List,
        trace: Trace,
    ) -> Result<(), Refusal> {
        self.answers.check_limits(cx.now, from, &caller, &list.selector)?;
        if self.offers.visibility().role() == Role::Catalogue {
            return self.answer_from_catalogue(cx, ticket, &caller, &list, trace);
        }

        // Only a supernode shows offers to other domains, and only to active partners.
        let viewer = match caller {
            Caller::Member(_) => Viewer::Member,
            Caller::Partner { domain, on: true } if self.offers.visibility().is_supernode() => Viewer::Partner(domain),
            Caller::Partner { .. } | Caller::Visitor { .. } | Caller::Stranger => return Err(Code::NotAMember.into()),
        };

        let pending = Pending { from, viewer, list, trace, tickets: vec![(ticket, trace)] };
        let is_new = self.answers.admit(cx, &self.offers, ticket, &pending)?;
        if is_new {
            self.answer_or_forward(cx, pending);
        }
        Ok(())
    }

    /// Answers a LIST_FLAVOURS with the offers for the sender's domain. A catalogue never queries other nodes.
    fn answer_from_catalogue(
        &self,
        cx: &mut Context<'_>,
        ticket: Ticket,
        caller: &Caller,
        list: &List,
        trace: Trace,
    ) -> Result<(), Refusal> {
        let viewer = domain_of(caller, self.offers.visibility().own_domain()).ok_or(Code::NotAMember)?;
        let listed = self.offers.catalogue().list(cx.now, viewer, list, &self.config);
        cx.emit(Effect::StepDone(trace, Action::PublishedLookedUp));
        cx.emit(Effect::StepDone(trace, Action::ListAnswered));
        cx.emit(Effect::Reply { ticket, answer: Response::Published(listed) });
        Ok(())
    }

    /// Answers a new query from the nearest source that has enough offers: this node's own offers, then the candidates
    /// in the index, and finally partners and catalogues. Only a supernode goes beyond its own offers.
    fn answer_or_forward(&mut self, cx: &mut Context<'_>, pending: Pending) {
        let Pending { ref list, trace, .. } = pending;
        let most = self.answers.max_offers(list);
        // No number of other offers can replace the offer that holds the buyer's data.
        let seeks_data = list.with_data.is_some();

        cx.emit(Effect::StepDone(trace, Action::OffersLookedUp));
        let own = self.answers.visible_matches(cx.now, &self.peers, &self.offers, &pending, &[OfferScope::Own]);
        let may_look_further = self.offers.visibility().is_supernode() && list.scope != Scope::Own;
        let has_enough = own.flavours.len() >= most && !seeks_data;
        if has_enough || !may_look_further {
            self.answers.respond(cx, &self.peers, &self.offers, pending, own, None);
            return;
        }

        cx.emit(Effect::StepDone(trace, Action::AdvertisedLookedUp));
        let mut matches = self.answers.all_matches(cx.now, &self.peers, &self.offers, &pending);
        let foreign_before = self.offers.index().count(OfferScope::Foreign);
        let any_offer_will_do = list.exclude.len() < MANY_EXCLUDED && !seeks_data;
        let found = if any_offer_will_do { matches.flavours.len() } else { 0 };
        if found < most {
            let is_forwarded =
                self.searches.forward(cx, &mut self.peers, &mut self.offers, &mut self.answers, found, &pending);
            if is_forwarded {
                return;
            }
        }

        // Even without sending a query, `forward` may have dropped candidates that the partners' digests rule out.
        if self.offers.index().count(OfferScope::Foreign) < foreign_before {
            matches = self.answers.all_matches(cx.now, &self.peers, &self.offers, &pending);
        }
        self.answers.respond(cx, &self.peers, &self.offers, pending, matches, None);
    }

    /// Handles a CAPACITY_DIGEST, a SUBSCRIBE or a message of a feed, and returns the response.
    pub(super) fn handle_offer_message(
        &mut self,
        cx: &mut Context<'_>,
        from: NodeId,
        caller: Caller,
        request: Request,
    ) -> Result<Response, Refusal> {
        if !matches!(caller, Caller::Member(_)) {
            let weight = if matches!(request, Request::Subscribe(_)) { SUBSCRIBE_WEIGHT } else { 1 };
            let most = self.config.told_per_minute;
            if let Err(retry_after) = self.message_rates.check(cx.now, &from, weight, most) {
                return Err(Config::too_many_messages(most, retry_after));
            }
        }

        let message = match request {
            Request::CapacityDigest(digest) => return self.receive_digest(cx.now, from, &caller, digest),
            Request::Subscribe(subscription) => {
                return self.advertiser.accept_subscription(cx.now, &self.offers, from, caller, &subscription);
            }
            Request::Advertise(message) => message.into(),
            Request::Refresh(message) => message.into(),
            Request::Withdraw(message) => message.into(),
            other => {
                return Err(Refusal::new(Code::Malformed, format!("{} is not a request about offers", other.name())));
            }
        };

        let Some(role) = self.sender_role(&from, &caller) else {
            return Err(Refusal::new(Code::NotShared, "this node has not subscribed to your offers"));
        };
        self.offers.admit_sender(&from)?;
        let next = self.offers.receive(cx, &mut self.peers, &mut self.subscriptions, from, role, message);
        Ok(Response::Taken(FeedAck { next }))
    }

    /// Returns the role in which a node may send a feed to this node, or `None` if it may not send one.
    pub(super) fn sender_role(&self, from: &NodeId, caller: &Caller) -> Option<SenderRole> {
        if let Some(subscription) = self.subscriptions.at(from) {
            return Some(match subscription.realm {
                Realm::Own => SenderRole::Owner(OfferSource::Neighbour),
                Realm::Partner(domain) => SenderRole::Owner(OfferSource::Partner(domain)),
                Realm::Catalogue => SenderRole::Catalogue,
            });
        }

        // Without a subscription, a supernode only accepts the feeds of its members, and a catalogue those of any node
        // whose domain is known.
        match (self.offers.visibility().role(), caller) {
            (Role::Supernode, Caller::Member(_)) => Some(SenderRole::Owner(OfferSource::Neighbour)),
            (Role::Catalogue, Caller::Member(_) | Caller::Partner { .. } | Caller::Visitor { .. }) => {
                domain_of(caller, self.offers.visibility().own_domain()).map(SenderRole::Publisher)
            }
            (Role::Supernode, Caller::Partner { .. } | Caller::Visitor { .. } | Caller::Stranger)
            | (Role::Catalogue, Caller::Stranger)
            | (Role::Node, _) => None,
        }
    }

    /// Stores a digest from a partner's supernode.
    fn receive_digest(
        &mut self,
        now: Time,
        from: NodeId,
        caller: &Caller,
        digest: CapacityDigest,
    ) -> Result<Response, Refusal> {
        let Caller::Partner { domain, .. } = caller else {
            let text = "only a partner's supernode may send a digest (a summary of its domain's offers)";
            return Err(Refusal::new(Code::NotShared, text));
        };
        if digest.domain.key != *domain {
            let text = "a digest (a summary of offers) must describe the sender's own domain";
            return Err(Refusal::new(Code::Malformed, text));
        }

        // Refusing the digest does no harm: the sender retries soon, and isn't queried until this node can reach it.
        let endpoint = self.peers.endpoints.get(&from);
        if endpoint.is_none_or(|endpoint| !endpoint.up || endpoint.realm != Realm::Partner(*domain)) {
            return Err(Refusal::new(Code::Unavailable, "this node is not connected to the sender yet"));
        }

        let next = digest.number.changes.saturating_add(1);
        if self.digests.are_used(&self.offers) {
            self.peers.store_digest(now, from, digest, self.config.longest_life);
        }
        Ok(Response::Taken(FeedAck { next }))
    }
}
