//! Handles the responses of endpoints: checks the offers in them, and stores the acceptable ones.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{DomainKey, NodeId, OutgoingRequestId, Span, Time};
use manager_messages::{PeerOutcome, ToRear};
use rear_proto::{
    Action, Code, Flavour, Refusal, Response, Signed,
    flavour::Party,
    local::Candidate,
    membership::Role,
    message::{Flavours, PublishedFlavours},
    published::Published,
    stub::Stub,
};

use super::Manager;
use crate::{
    endpoints::Group,
    fan_out::{FanOut, ListQuery},
    index::{Offer, OfferKey, Reception, ScanBudget},
    lending,
    messages::{Context, Effect},
    offer_checks::{self, OfferSource},
    visibility::Viewer,
};

/// Time after connecting during which a node may not know this node yet.
const NEW_CONNECTION: Span = Span::secs(5);
/// How long such a node is queried again: a partner that has suspended this domain refuses in the same way,
/// permanently.
const RETRY_PERIOD: Span = Span::secs(1);
/// Wait before such a node is queried again: HELLO takes one round trip, unless the node has just started.
const RETRY_DELAY: Span = Span::millis(100);

impl Manager {
    /// Handles an endpoint's response or its failure.
    pub(super) fn handle_response(
        &mut self,
        cx: &mut Context<'_>,
        request_id: OutgoingRequestId,
        from: NodeId,
        answer: Result<Response, Refusal>,
        took: Span,
    ) {
        let now = cx.now;
        if self.handle_feed_response(cx, request_id, &from, &answer)
            || self.handle_pull_response(cx, request_id, &from, &answer)
        {
            return;
        }
        let Some((id, asked)) = self.requests.remove(&request_id) else { return };
        let group = self.group_of(id, request_id);
        match (answer, group) {
            (Ok(_), _) if from != asked => self.record_timeout(id, request_id),
            // The offers of an unreachable node are not used, so its response must not count as a complete one.
            (Ok(_), _) if self.endpoints.get(&from).is_none_or(|endpoint| !endpoint.up) => {
                self.replace_silent(cx, id, request_id, &from);
            }
            (Ok(Response::Published(answer)), Some(Group::Catalogue)) => {
                self.endpoints.answered(now, &from, took);
                self.take_published(cx, id, request_id, from, answer);
            }
            (Ok(Response::Flavours(answer)), Some(group)) if group != Group::Catalogue => {
                self.endpoints.answered(now, &from, took);
                self.accept_response(cx, id, request_id, from, group, answer);
            }
            // The response has the wrong type.
            (Ok(_), _) => {
                self.replace_silent(cx, id, request_id, &from);
                cx.emit(Effect::Rear(ToRear::PeerObserved { peer: from, outcome: PeerOutcome::Failed }));
            }
            (Err(refusal), _) => match refusal.code() {
                code @ (Code::Timeout | Code::Unavailable) => {
                    self.replace_silent(cx, id, request_id, &from);
                    if code == Code::Timeout {
                        cx.emit(Effect::Rear(ToRear::PeerObserved { peer: from, outcome: PeerOutcome::Silent }));
                    }
                }
                // A partner has suspended this domain, or a federation bars it: its offers are of no use.
                Code::NotAMember if matches!(group, Some(Group::Partner(_))) && !self.is_new(now, &from) => {
                    self.endpoints.answered(now, &from, took);
                    if let Some(fan_out) = self.fan_outs.get_mut(&id) {
                        fan_out.answered(request_id, false, 0);
                    }
                    let stale = self.index.of_provider(&from).collect();
                    self.drop_all(cx, stale);
                    self.query_replacement(cx, id, &from, group);
                }
                // The endpoint does not know this node. That may change once HELLO is complete.
                Code::NotAMember => {
                    if !self.schedule_retry(now, id, request_id, &from) {
                        self.replace_silent(cx, id, request_id, &from);
                    }
                }
                code => {
                    self.endpoints.answered(now, &from, took);
                    if let Some(fan_out) = self.fan_outs.get_mut(&id) {
                        // The query has passed that node already, so its offers have been requested.
                        let is_complete = code == Code::LoopDetected;
                        if is_complete { fan_out.answered(request_id, false, 0) } else { fan_out.refused(request_id) }
                    }
                    if code != Code::LoopDetected {
                        self.query_replacement(cx, id, &from, group);
                    }
                }
            },
        }
        self.return_results(cx, id);
    }

    /// Returns whether a node has connected so recently that it may not know this one yet.
    fn is_new(&self, now: Time, node: &NodeId) -> bool {
        self.endpoints.get(node).is_some_and(|endpoint| endpoint.up && now < endpoint.since + NEW_CONNECTION)
    }

    /// Schedules a refused query for another attempt: on a new connection, the query may have overtaken HELLO. Returns
    /// whether there is time for it.
    fn schedule_retry(&mut self, now: Time, id: u64, request_id: OutgoingRequestId, to: &NodeId) -> bool {
        let retry_at = now + RETRY_DELAY;
        let in_time = |fan_out: &FanOut| retry_at < fan_out.deadline && now.since(fan_out.asked_at) < RETRY_PERIOD;
        let in_time = self.fan_outs.get(&id).is_some_and(in_time);
        let waits = self.is_new(now, to) && in_time;
        if waits {
            self.retries.set((id, request_id, *to), retry_at);
        }
        waits
    }

    /// Repeats queries to nodes that did not know this node yet.
    pub(super) fn retry_unknown(&mut self, cx: &mut Context<'_>) {
        while let Some((id, request_id, node)) = self.retries.due(cx.now) {
            if self.group_of(id, request_id).is_none() {
                continue;
            }
            match self.endpoints.get(&node).filter(|endpoint| endpoint.up) {
                Some(endpoint) => self.repeat_list(cx, id, request_id, endpoint.party(&node)),
                None => self.replace_silent(cx, id, request_id, &node),
            }
            self.return_results(cx, id);
        }
    }

    pub(super) fn record_timeout(&mut self, id: u64, request_id: OutgoingRequestId) {
        if let Some(fan_out) = self.fan_outs.get_mut(&id) {
            fan_out.record_timeout(request_id);
        }
    }

    /// Returns the group of the endpoint that an open request went to.
    fn group_of(&self, id: u64, request_id: OutgoingRequestId) -> Option<Group> {
        self.fan_outs.get(&id)?.open.get(&request_id).copied()
    }

    /// Counts a request as unanswered, and queries another endpoint in the place of `node`.
    pub(super) fn replace_silent(
        &mut self,
        cx: &mut Context<'_>,
        id: u64,
        request_id: OutgoingRequestId,
        node: &NodeId,
    ) {
        let group = self.group_of(id, request_id);
        self.record_timeout(id, request_id);
        self.query_replacement(cx, id, node, group);
    }

    /// Replaces an open request with a new one.
    pub(super) fn repeat_list(&mut self, cx: &mut Context<'_>, id: u64, request_id: OutgoingRequestId, to: Party) {
        let Some(fan_out) = self.fan_outs.get_mut(&id) else { return };
        let Some(group) = fan_out.open.remove(&request_id) else { return };
        let trace = fan_out.route.trace;
        self.requests.remove(&request_id);
        self.send_list(cx, id, to, group, None, trace);
    }

    /// Stores the acceptable offers of a response.
    fn accept_response(
        &mut self,
        cx: &mut Context<'_>,
        id: u64,
        request_id: OutgoingRequestId,
        from: NodeId,
        group: Group,
        answer: Flavours,
    ) {
        let Some(mut fan_out) = self.fan_outs.remove(&id) else { return };
        let Flavours { flavours, partial, silent, .. } = answer;
        let over = flavours.len() > fan_out.limit as usize;
        let source = OfferSource::of(self.endpoints.get(&from));
        let (mut named, mut accepted, mut rejected) = (BTreeSet::new(), Vec::new(), Vec::new());
        for flavour in flavours.into_iter().take(fan_out.limit as usize) {
            let key = (flavour.provider.node, flavour.id);
            if key.0 == self.me && source == OfferSource::Supernode {
                continue;
            }
            if let Some(why) = self.rejection_reason(&flavour, &from, source) {
                rejected.push((Some(flavour), why));
            } else if named.insert(key) {
                accepted.push(flavour);
            } else {
                rejected.push((Some(flavour), "the response contains it twice".to_owned()));
            }
        }
        fan_out.answered(request_id, partial || over, silent);
        // An offer that is missing in a complete response no longer exists.
        if !partial && !over && silent == 0 {
            let own_domain = (group == Group::Supernode).then(|| self.visibility.own_domain());
            let response = CompleteResponse { query: self.query_for(&fan_out.query, group), own_domain, named };
            self.prune(cx, &from, &response, fan_out.asked_at);
        }
        let stored = accepted.into_iter().map(|flavour| self.store_and_key(cx, from, flavour)).collect();
        self.count_matches(cx.now, &mut fan_out, stored);
        self.fan_outs.insert(id, fan_out);
        self.reject_offers(cx, from, rejected, over);
    }

    /// Returns the reason to reject an offer from this sender; `None` if it is acceptable.
    pub(super) fn rejection_reason(&self, flavour: &Flavour, from: &NodeId, source: OfferSource) -> Option<String> {
        let is_supernode = |domain: &DomainKey, node: &NodeId| {
            self.visibility.partner(domain).is_some_and(|partner| partner.supernodes.contains(node))
        };
        let own_domain = self.visibility.own_domain();
        offer_checks::rejection_reason(flavour, from, source, &own_domain, is_supernode, self.config.offer_bytes)
    }

    /// Stores the acceptable offers of a catalogue's response; each is checked by its signature.
    fn take_published(
        &mut self,
        cx: &mut Context<'_>,
        id: u64,
        request_id: OutgoingRequestId,
        from: NodeId,
        answer: PublishedFlavours,
    ) {
        let Some(mut fan_out) = self.fan_outs.remove(&id) else { return };
        let PublishedFlavours { offers, partial, .. } = answer;
        let over = offers.len() > fan_out.limit as usize;
        if !offers.is_empty() && !fan_out.checked {
            fan_out.checked = true;
            for waiter in &mut fan_out.waiters {
                cx.emit(Effect::StepDone(waiter.trace, Action::SignaturesChecked));
            }
        }
        fan_out.answered(request_id, partial || over, 0);
        let (mut stored, mut rejected) = (BTreeMap::new(), Vec::new());
        for signed in offers.iter().take(fan_out.limit as usize) {
            if !self.is_usable(signed) {
                continue;
            }
            match self.open_signed(cx.now, signed) {
                Ok(flavour) => stored.extend([self.store_and_key(cx, from, flavour)]),
                Err(why) => rejected.push((signed.claimed().map(|claimed| claimed.flavour.clone()), why)),
            }
        }
        self.count_matches(cx.now, &mut fan_out, stored);
        self.fan_outs.insert(id, fan_out);
        self.reject_offers(cx, from, rejected, over);
    }

    /// Returns whether this node may use a catalogue's offer: a plain node those of its own domain, a supernode those of
    /// partners. The others are no fault of the catalogue. This node's own offers may come back, too.
    pub(super) fn is_usable(&self, signed: &Signed<Published>) -> bool {
        let is_node = self.visibility.role() == Role::Node;
        signed.claimed().is_none_or(|Published { by, flavour, .. }| {
            *by != self.me && (flavour.domain.key == self.visibility.own_domain()) == is_node
        })
    }

    /// Opens a signed offer that came through a third party.
    ///
    /// # Errors
    /// The reason to reject it.
    pub(super) fn open_signed(&self, now: Time, signed: &Signed<Published>) -> Result<Flavour, String> {
        let own_domain = self.visibility.own_domain();
        offer_checks::open(now, signed, &own_domain, |domain| self.visibility.partner(domain), self.config.offer_bytes)
    }

    /// Stores an offer, and returns its key and whether it was known before.
    fn store_and_key(&mut self, cx: &mut Context<'_>, via: NodeId, flavour: Flavour) -> (OfferKey, bool) {
        let now = cx.now;
        let key = (flavour.provider.node, flavour.id);
        let known = self.index.offer(&key).is_some_and(|offer| offer.outlasts(now));
        self.store_candidate(cx, via, flavour);
        (key, known)
    }

    /// Counts the received offers that each caller can use. For another node's query, only new offers count.
    fn count_matches(&self, now: Time, fan_out: &mut FanOut, stored: BTreeMap<OfferKey, bool>) {
        let query = fan_out.query.clone();
        let filter = self.viewer_filter(now, query.viewer);
        for (key, known) in stored {
            let Some(offer) = self.index.offer(&key) else { continue };
            if known && query.viewer != Viewer::Me {
                continue;
            }
            let Some(seen) = filter.visible_flavour(self.index.scope_of(offer), offer) else { continue };
            if query.exclude.contains(&seen.id) {
                continue;
            }
            let round_trip = self.endpoints.round_trip_ms(&key.0);
            for waiter in &mut fan_out.waiters {
                waiter.found += usize::from(waiter.selector.fit(&seen, round_trip).is_some());
            }
        }
    }

    /// Records rejected offers and their sender.
    pub(super) fn reject_offers(
        &mut self,
        cx: &mut Context<'_>,
        from: NodeId,
        rejected: Vec<(Option<Flavour>, String)>,
        over: bool,
    ) {
        if rejected.is_empty() && !over {
            return;
        }
        self.endpoints.add_rejected(&from, rejected.len() as u64);
        for (flavour, why) in rejected {
            if let Some(flavour) = flavour {
                self.rejected_offers.push_back((Candidate { flavour, seen: cx.now, via: from }, why));
            }
        }
        while self.rejected_offers.len() > self.config.disbelieved {
            self.rejected_offers.pop_front();
        }
        // A catalogue has no contracts, and unlimited numbers of visitors could flood the ratings table.
        if self.visibility.role() != Role::Catalogue {
            cx.emit(Effect::Rear(ToRear::PeerObserved { peer: from, outcome: PeerOutcome::Failed }));
        }
    }

    pub(super) fn store_candidate(&mut self, cx: &mut Context<'_>, via: NodeId, mut flavour: Flavour) {
        let now = cx.now;
        flavour.domain.name = self.visibility.name_of(&flavour.domain);
        if flavour.domain.key != self.visibility.own_domain() {
            // A supernode of version 0.3 passes on its members' limits without applying them.
            flavour.available = lending::lendable(&flavour);
        }
        let key = (flavour.provider.node, flavour.id);
        let epoch = flavour.epoch;
        let expires = now + flavour.expires_in.min(self.config.longest_life);
        // An offer received through another node has less lifetime left; it must not shorten the lifetime that the
        // provider stated.
        let is_longer = |known: &Offer| known.flavour.epoch == epoch && known.outlasts(expires);
        if via != key.0 && self.index.offer(&key).is_some_and(is_longer) {
            return;
        }
        if Stub::of(&flavour).is_some() {
            let is_replaced =
                |it: &Offer| it.flavour.origin == flavour.origin && it.flavour.domain.key == flavour.domain.key;
            let others = self.index.of_provider(&key.0).filter(|other| *other != key);
            let replaced = others.filter(|other| self.index.offer(other).is_some_and(is_replaced)).collect();
            self.drop_all(cx, replaced);
        }
        let reception = Reception { seen: now, via, expires };
        let is_same = |known: &Offer| {
            known.flavour.epoch == epoch && known.flavour.provider == flavour.provider && known.outlasts(now)
        };
        if !self.index.offer(&key).is_some_and(is_same) {
            self.feed_state.changed(key);
        }
        if self.index.put_candidate(flavour, reception) {
            self.stored_candidates.received(now, key, epoch, &reception, self.config.save_every);
            self.enforce_limits(cx, Some(&key.0));
        }
    }

    /// Drops a provider's offers that its response should have contained but did not.
    pub(super) fn prune(&mut self, cx: &mut Context<'_>, node: &NodeId, response: &CompleteResponse, asked_at: Time) {
        let CompleteResponse { query, own_domain, named } = response;
        // Offers beyond the scan budget expire by themselves.
        let mut budget = ScanBudget::of(&query.selector);
        let stale: Vec<OfferKey> = self
            .index
            .of_provider(node)
            .filter(|key| !named.contains(key) && !query.exclude.contains(&key.1))
            .filter(|key| {
                self.index.offer(key).filter(|_| !budget.is_over()).is_some_and(|offer| {
                    budget.charge(&offer.flavour);
                    offer.reception.is_some_and(|reception| reception.seen <= asked_at)
                        && own_domain.is_none_or(|own_domain| offer.flavour.domain.key == own_domain)
                        // A query without filters also returns full offers.
                        && (query.selector.filters.is_empty() || query.selector.fit(&offer.flavour, None).is_some())
                })
            })
            .collect();
        self.drop_all(cx, stale);
    }
}

/// The query of a complete response, and the offers in it.
pub(super) struct CompleteResponse {
    pub(super) query: ListQuery,
    /// The domain whose offers are complete; `None` for all domains.
    pub(super) own_domain: Option<DomainKey>,
    pub(super) named: BTreeSet<OfferKey>,
}
