//! Handles the responses of endpoints: stores the acceptable offers in them, and replaces endpoints that fail.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{NodeId, Span, Time};
use manager_messages::{PeerOutcome, ToRear};
use rear_proto::{
    Action, Code, Flavour, Refusal, Response,
    flavour::Party,
    message::{Flavours, PublishedFlavours},
};

use super::{
    Searches,
    fan_out::{FanOut, OpenRequest},
};
use crate::{
    answers::Answers,
    index::OfferKey,
    messages::{Context, Effect, PeerResponse},
    offers::{CompleteResponse, OfferSource, Offers},
    peers::{Group, Peers},
    visibility::Viewer,
};

/// How long after connecting an endpoint may still refuse queries because it doesn't know this node yet.
const NEW_CONNECTION: Span = Span::secs(5);

/// How long to keep repeating a query that a newly connected endpoint refuses. The period is short because a partner
/// that has suspended this domain refuses in the same way, and permanently.
const RETRY_PERIOD: Span = Span::secs(1);

/// Delay before such a query is repeated. The endpoint gets to know this node from HELLO, which takes one round trip
/// unless the endpoint has just started.
const RETRY_DELAY: Span = Span::millis(100);

impl Searches {
    /// Handles an endpoint's response to a LIST_FLAVOURS, or the failure of the request.
    pub(crate) fn handle_response(
        &mut self,
        cx: &mut Context<'_>,
        peers: &mut Peers,
        offers: &mut Offers,
        answers: &mut Answers,
        response: PeerResponse,
    ) {
        let now = cx.now;
        let PeerResponse { request_id, from, answer, took } = response;
        let Some(OpenRequest { fan_out: id, node: asked, .. }) = self.requests.remove(&request_id) else { return };
        let request = OpenRequest { fan_out: id, id: request_id, node: from };
        let is_reachable = peers.endpoints.get(&from).is_some_and(|endpoint| endpoint.up);

        match (answer, self.group_of(request)) {
            (Ok(_), _) if from != asked => self.record_timeout(request),
            // The offers of an unreachable node aren't used, so its response must not count as a complete one.
            (Ok(_), _) if !is_reachable => self.replace_silent(cx, peers, offers, request),
            (Ok(Response::Published(answer)), Some(Group::Catalogue)) => {
                peers.endpoints.answered(now, &from, took);
                self.accept_published(cx, peers, offers, request, answer);
            }
            (Ok(Response::Flavours(answer)), Some(group)) if group != Group::Catalogue => {
                peers.endpoints.answered(now, &from, took);
                self.accept_response(cx, peers, offers, request, answer);
            }
            // The response has the wrong type.
            (Ok(_), _) => {
                self.replace_silent(cx, peers, offers, request);
                cx.emit(Effect::Rear(ToRear::PeerObserved { peer: from, outcome: PeerOutcome::Failed }));
            }
            (Err(refusal), _) => self.handle_refusal(cx, peers, offers, request, &refusal, took),
        }
        self.return_results(cx, peers, offers, answers, id);
    }

    /// Handles a request that the endpoint has refused, or hasn't responded to.
    fn handle_refusal(
        &mut self,
        cx: &mut Context<'_>,
        peers: &mut Peers,
        offers: &mut Offers,
        request: OpenRequest,
        refusal: &Refusal,
        took: Span,
    ) {
        let now = cx.now;
        let from = request.node;
        let group = self.group_of(request);

        match refusal.code() {
            Code::Timeout => {
                self.replace_silent(cx, peers, offers, request);
                cx.emit(Effect::Rear(ToRear::PeerObserved { peer: from, outcome: PeerOutcome::Silent }));
            }
            Code::Unavailable => self.replace_silent(cx, peers, offers, request),
            // The partner has suspended this domain, or a federation bars it, so the partner's offers are of no use.
            Code::NotAMember if matches!(group, Some(Group::Partner(_))) && !is_newly_connected(now, peers, &from) => {
                peers.endpoints.answered(now, &from, took);
                self.record_empty_response(request);
                offers.drop_provider(cx, &from);
                self.query_replacement(cx, peers, offers, request, group);
            }
            // The endpoint doesn't know this node. That may change once HELLO is complete.
            Code::NotAMember => {
                if !self.schedule_retry(now, peers, request) {
                    self.replace_silent(cx, peers, offers, request);
                }
            }
            // The query has reached the endpoint by another path, so its offers have been requested and
            // none are missed.
            Code::LoopDetected => {
                peers.endpoints.answered(now, &from, took);
                self.record_empty_response(request);
            }
            _ => {
                peers.endpoints.answered(now, &from, took);
                if let Some(fan_out) = self.fan_outs.get_mut(&request.fan_out) {
                    fan_out.refused(request.id);
                }
                self.query_replacement(cx, peers, offers, request, group);
            }
        }
    }

    /// Schedules another attempt at a refused query: on a new connection, the query may have overtaken HELLO.
    ///
    /// Returns `false` if the connection isn't new, or if there is no time for another attempt.
    fn schedule_retry(&mut self, now: Time, peers: &Peers, request: OpenRequest) -> bool {
        let retry_at = now + RETRY_DELAY;
        let Some(fan_out) = self.fan_outs.get(&request.fan_out) else { return false };
        let is_in_time = retry_at < fan_out.deadline && now.since(fan_out.asked_at) < RETRY_PERIOD;
        if !is_newly_connected(now, peers, &request.node) || !is_in_time {
            return false;
        }
        self.retries.set(request, retry_at);
        true
    }

    /// Counts a request as answered completely, without any offer.
    fn record_empty_response(&mut self, request: OpenRequest) {
        if let Some(fan_out) = self.fan_outs.get_mut(&request.fan_out) {
            fan_out.answered(request.id, false, 0);
        }
    }

    fn record_timeout(&mut self, request: OpenRequest) {
        if let Some(fan_out) = self.fan_outs.get_mut(&request.fan_out) {
            fan_out.record_timeout(request.id);
        }
    }

    /// Returns the group of the endpoint that a request went to, or `None` if the request isn't open any more.
    pub(super) fn group_of(&self, request: OpenRequest) -> Option<Group> {
        self.fan_outs.get(&request.fan_out)?.open.get(&request.id).copied()
    }

    /// Counts a request as unanswered, and queries another endpoint instead.
    pub(super) fn replace_silent(
        &mut self,
        cx: &mut Context<'_>,
        peers: &mut Peers,
        offers: &Offers,
        request: OpenRequest,
    ) {
        let group = self.group_of(request);
        self.record_timeout(request);
        self.query_replacement(cx, peers, offers, request, group);
    }

    /// Sends an open request's query again, as a new request. A response to the old request is ignored.
    pub(super) fn repeat_list(
        &mut self,
        cx: &mut Context<'_>,
        peers: &mut Peers,
        offers: &Offers,
        request: OpenRequest,
        to: Party,
    ) {
        let Some(fan_out) = self.fan_outs.get_mut(&request.fan_out) else { return };
        let Some(group) = fan_out.open.remove(&request.id) else { return };
        let route = fan_out.route.clone();
        self.requests.remove(&request.id);
        self.send_list(cx, peers, offers, request.fan_out, (to, group), route);
    }

    /// Stores the acceptable offers in the response of a neighbour or a supernode.
    fn accept_response(
        &mut self,
        cx: &mut Context<'_>,
        peers: &mut Peers,
        offers: &mut Offers,
        request: OpenRequest,
        answer: Flavours,
    ) {
        let from = request.node;
        let Some(fan_out) = self.fan_outs.get_mut(&request.fan_out) else { return };
        let Some(&group) = fan_out.open.get(&request.id) else { return };
        let Flavours { flavours, partial, silent, .. } = answer;
        let exceeds_limit = flavours.len() > fan_out.limit as usize;
        let source = OfferSource::of(peers.endpoints.get(&from));

        let mut named = BTreeSet::new();
        let mut accepted = Vec::new();
        let mut rejected = Vec::new();
        for flavour in flavours.into_iter().take(fan_out.limit as usize) {
            // A supernode knows this node's offers too, so returning one of them is no fault.
            if flavour.provider.node == offers.me() && source == OfferSource::Supernode {
                continue;
            }
            if let Some(why) = offers.rejection_reason(&flavour, &from, source) {
                rejected.push((Some(flavour), why));
            } else if named.insert((flavour.provider.node, flavour.id)) {
                accepted.push(flavour);
            } else {
                rejected.push((Some(flavour), "the response contains it twice".to_owned()));
            }
        }
        fan_out.answered(request.id, partial || exceeds_limit, silent);

        // A candidate that matches the query, but is missing from a complete response, doesn't exist any more.
        let is_complete = !partial && !exceeds_limit && silent == 0;
        if is_complete {
            let own_domain = if group == Group::Supernode { Some(offers.visibility().own_domain()) } else { None };
            let response = CompleteResponse { query: offers.query_for(&fan_out.query, group), own_domain, named };
            offers.prune(cx, &from, &response, fan_out.asked_at);
        }

        let mut stored = BTreeMap::new();
        for flavour in accepted {
            let (key, was_known) = store(cx, peers, offers, from, flavour);
            stored.insert(key, was_known);
        }
        count_matches(cx.now, peers, offers, fan_out, stored);
        offers.reject_offers(cx, peers, from, rejected, exceeds_limit);
    }

    /// Stores the acceptable offers in a catalogue's response, after checking the signature of each.
    fn accept_published(
        &mut self,
        cx: &mut Context<'_>,
        peers: &mut Peers,
        offers: &mut Offers,
        request: OpenRequest,
        answer: PublishedFlavours,
    ) {
        let from = request.node;
        let Some(fan_out) = self.fan_outs.get_mut(&request.fan_out) else { return };
        let PublishedFlavours { offers: published, partial, .. } = answer;
        let exceeds_limit = published.len() > fan_out.limit as usize;

        if !published.is_empty() && !fan_out.checked {
            fan_out.checked = true;
            for waiter in &fan_out.waiters {
                cx.emit(Effect::StepDone(waiter.trace, Action::SignaturesChecked));
            }
        }
        fan_out.answered(request.id, partial || exceeds_limit, 0);

        let mut stored = BTreeMap::new();
        let mut rejected = Vec::new();
        for signed in published.iter().take(fan_out.limit as usize) {
            if !offers.is_usable(signed) {
                continue;
            }
            match offers.open_signed(cx.now, signed) {
                Ok(flavour) => {
                    let (key, was_known) = store(cx, peers, offers, from, flavour);
                    stored.insert(key, was_known);
                }
                Err(why) => rejected.push((signed.claimed().map(|claimed| claimed.flavour.clone()), why)),
            }
        }
        count_matches(cx.now, peers, offers, fan_out, stored);
        offers.reject_offers(cx, peers, from, rejected, exceeds_limit);
    }
}

/// Returns whether an endpoint has connected so recently that it may not know this node yet.
fn is_newly_connected(now: Time, peers: &Peers, node: &NodeId) -> bool {
    peers.endpoints.get(node).is_some_and(|endpoint| endpoint.up && now < endpoint.since + NEW_CONNECTION)
}

/// Stores an offer, and returns its key and whether it was known before.
fn store(cx: &mut Context<'_>, peers: &Peers, offers: &mut Offers, via: NodeId, flavour: Flavour) -> (OfferKey, bool) {
    let key = (flavour.provider.node, flavour.id);
    let known = offers.index().offer(&key).is_some_and(|offer| offer.outlasts(cx.now));
    offers.store_candidate(cx, peers, via, flavour);
    (key, known)
}

/// Adds the received offers that each caller can use to its count. `stored` says whether each offer was known before.
fn count_matches(now: Time, peers: &Peers, offers: &Offers, fan_out: &mut FanOut, stored: BTreeMap<OfferKey, bool>) {
    let query = &fan_out.query;
    let filter = offers.viewer_filter(now, query.viewer);
    for (key, was_known) in stored {
        let Some(offer) = offers.index().offer(&key) else { continue };
        // For another node's query, the count starts with the offers that were known, so only new offers add to it.
        if was_known && query.viewer != Viewer::Me {
            continue;
        }
        let Some(visible) = filter.visible_flavour(offers.index().scope_of(offer), offer) else { continue };
        if query.exclude.contains(&visible.id) {
            continue;
        }

        let (provider, _) = key;
        let round_trip = peers.endpoints.round_trip_ms(&provider);
        for waiter in &mut fan_out.waiters {
            if waiter.selector.fit(&visible, round_trip).is_some() {
                waiter.found += 1;
            }
        }
    }
}
