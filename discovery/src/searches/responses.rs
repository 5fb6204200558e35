//! Handles the responses of endpoints: stores the acceptable offers in them, and replaces endpoints that fail.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{NodeId, Span, Time};
use manager_messages::{PeerOutcome, ToRear};
use rear_proto::{
    Action, Code, Flavour, Response,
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

/// Time after connecting during which a node may not know this node yet.
const NEW_CONNECTION: Span = Span::secs(5);

/// How long such a node is queried again: a partner that has suspended this domain refuses in the same way,
/// permanently.
const RETRY_PERIOD: Span = Span::secs(1);

/// Wait before such a node is queried again: HELLO takes one round trip, unless the node has just started.
const RETRY_DELAY: Span = Span::millis(100);

impl Searches {
    /// Handles an endpoint's response or its failure.
    pub(crate) fn handle_response(
        &mut self,
        cx: &mut Context<'_>,
        peers: &mut Peers,
        offers: &mut Offers,
        answers: &mut Answers,
        PeerResponse { request_id, from, answer, took }: PeerResponse,
    ) {
        let now = cx.now;
        let Some(OpenRequest { fan_out: id, node: asked, .. }) = self.requests.remove(&request_id) else { return };
        let request = OpenRequest { fan_out: id, id: request_id, node: from };
        let group = self.group_of(request);
        match (answer, group) {
            (Ok(_), _) if from != asked => self.record_timeout(request),
            // The offers of an unreachable node are not used, so its response must not count as a complete one.
            (Ok(_), _) if peers.endpoints.get(&from).is_none_or(|endpoint| !endpoint.up) => {
                self.replace_silent(cx, peers, offers, request);
            }
            (Ok(Response::Published(answer)), Some(Group::Catalogue)) => {
                peers.endpoints.answered(now, &from, took);
                self.take_published(cx, peers, offers, request, answer);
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
            (Err(refusal), _) => match refusal.code() {
                code @ (Code::Timeout | Code::Unavailable) => {
                    self.replace_silent(cx, peers, offers, request);
                    if code == Code::Timeout {
                        cx.emit(Effect::Rear(ToRear::PeerObserved { peer: from, outcome: PeerOutcome::Silent }));
                    }
                }
                // A partner has suspended this domain, or a federation bars it: its offers are of no use.
                Code::NotAMember if matches!(group, Some(Group::Partner(_))) && !is_new(now, peers, &from) => {
                    peers.endpoints.answered(now, &from, took);
                    if let Some(fan_out) = self.fan_outs.get_mut(&id) {
                        fan_out.answered(request_id, false, 0);
                    }
                    offers.drop_provider(cx, &from);
                    self.query_replacement(cx, peers, offers, request, group);
                }
                // The endpoint does not know this node. That may change once HELLO is complete.
                Code::NotAMember => {
                    if !self.schedule_retry(now, peers, request) {
                        self.replace_silent(cx, peers, offers, request);
                    }
                }
                code => {
                    peers.endpoints.answered(now, &from, took);
                    if let Some(fan_out) = self.fan_outs.get_mut(&id) {
                        // The query has passed that node already, so its offers have been requested.
                        let is_complete = code == Code::LoopDetected;
                        if is_complete { fan_out.answered(request_id, false, 0) } else { fan_out.refused(request_id) }
                    }
                    if code != Code::LoopDetected {
                        self.query_replacement(cx, peers, offers, request, group);
                    }
                }
            },
        }
        self.return_results(cx, peers, offers, answers, id);
    }

    /// Schedules a refused query for another attempt: on a new connection, the query may have overtaken HELLO. Returns
    /// whether there is time for it.
    fn schedule_retry(&mut self, now: Time, peers: &Peers, request: OpenRequest) -> bool {
        let retry_at = now + RETRY_DELAY;
        let in_time = |fan_out: &FanOut| retry_at < fan_out.deadline && now.since(fan_out.asked_at) < RETRY_PERIOD;
        let in_time = self.fan_outs.get(&request.fan_out).is_some_and(in_time);
        let waits = is_new(now, peers, &request.node) && in_time;
        if waits {
            self.retries.set(request, retry_at);
        }
        waits
    }

    fn record_timeout(&mut self, request: OpenRequest) {
        if let Some(fan_out) = self.fan_outs.get_mut(&request.fan_out) {
            fan_out.record_timeout(request.id);
        }
    }

    /// Returns the group of the endpoint that an open request went to.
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

    /// Replaces an open request with a new one.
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

    /// Stores the acceptable offers of a response.
    fn accept_response(
        &mut self,
        cx: &mut Context<'_>,
        peers: &mut Peers,
        offers: &mut Offers,
        OpenRequest { fan_out: id, id: request_id, node: from }: OpenRequest,
        answer: Flavours,
    ) {
        let Some(fan_out) = self.fan_outs.get_mut(&id) else { return };
        let Some(&group) = fan_out.open.get(&request_id) else { return };
        let Flavours { flavours, partial, silent, .. } = answer;
        let over = flavours.len() > fan_out.limit as usize;
        let source = OfferSource::of(peers.endpoints.get(&from));
        let mut named = BTreeSet::new();
        let mut accepted = Vec::new();
        let mut rejected = Vec::new();
        for flavour in flavours.into_iter().take(fan_out.limit as usize) {
            let key = (flavour.provider.node, flavour.id);
            if key.0 == offers.me() && source == OfferSource::Supernode {
                continue;
            }
            if let Some(why) = offers.rejection_reason(&flavour, &from, source) {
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
            let own_domain = (group == Group::Supernode).then(|| offers.visibility().own_domain());
            let response = CompleteResponse { query: offers.query_for(&fan_out.query, group), own_domain, named };
            offers.prune(cx, &from, &response, fan_out.asked_at);
        }
        let stored = accepted.into_iter().map(|flavour| store(cx, peers, offers, from, flavour)).collect();
        count_matches(cx.now, peers, offers, fan_out, stored);
        offers.reject_offers(cx, peers, from, rejected, over);
    }

    /// Stores the acceptable offers of a catalogue's response; each is checked by its signature.
    fn take_published(
        &mut self,
        cx: &mut Context<'_>,
        peers: &mut Peers,
        offers: &mut Offers,
        OpenRequest { fan_out: id, id: request_id, node: from }: OpenRequest,
        answer: PublishedFlavours,
    ) {
        let Some(fan_out) = self.fan_outs.get_mut(&id) else { return };
        let PublishedFlavours { offers: published, partial, .. } = answer;
        let over = published.len() > fan_out.limit as usize;
        if !published.is_empty() && !fan_out.checked {
            fan_out.checked = true;
            for waiter in &mut fan_out.waiters {
                cx.emit(Effect::StepDone(waiter.trace, Action::SignaturesChecked));
            }
        }
        fan_out.answered(request_id, partial || over, 0);
        let mut stored = BTreeMap::new();
        let mut rejected = Vec::new();
        for signed in published.iter().take(fan_out.limit as usize) {
            if !offers.is_usable(signed) {
                continue;
            }
            match offers.open_signed(cx.now, signed) {
                Ok(flavour) => stored.extend([store(cx, peers, offers, from, flavour)]),
                Err(why) => rejected.push((signed.claimed().map(|claimed| claimed.flavour.clone()), why)),
            }
        }
        count_matches(cx.now, peers, offers, fan_out, stored);
        offers.reject_offers(cx, peers, from, rejected, over);
    }
}

/// Returns whether a node has connected so recently that it may not know this one yet.
fn is_new(now: Time, peers: &Peers, node: &NodeId) -> bool {
    peers.endpoints.get(node).is_some_and(|endpoint| endpoint.up && now < endpoint.since + NEW_CONNECTION)
}

/// Stores an offer, and returns its key and whether it was known before.
fn store(cx: &mut Context<'_>, peers: &Peers, offers: &mut Offers, via: NodeId, flavour: Flavour) -> (OfferKey, bool) {
    let key = (flavour.provider.node, flavour.id);
    let known = offers.index().offer(&key).is_some_and(|offer| offer.outlasts(cx.now));
    offers.store_candidate(cx, peers, via, flavour);
    (key, known)
}

/// Counts the received offers that each caller can use. For another node's query, only new offers count.
fn count_matches(now: Time, peers: &Peers, offers: &Offers, fan_out: &mut FanOut, stored: BTreeMap<OfferKey, bool>) {
    let query = &fan_out.query;
    let filter = offers.viewer_filter(now, query.viewer);
    for (key, known) in stored {
        let Some(offer) = offers.index().offer(&key) else { continue };
        if known && query.viewer != Viewer::Me {
            continue;
        }
        let Some(seen) = filter.visible_flavour(offers.index().scope_of(offer), offer) else { continue };
        if query.exclude.contains(&seen.id) {
            continue;
        }
        let round_trip = peers.endpoints.round_trip_ms(&key.0);
        for waiter in &mut fan_out.waiters {
            waiter.found += usize::from(waiter.selector.fit(&seen, round_trip).is_some());
        }
    }
}
