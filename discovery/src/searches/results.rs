//! Returns the results of fan-outs to their callers. If a fan-out has found nothing, it first queries the partners that
//! it skipped because of their digests.

use std::collections::BTreeSet;

use kernel::{FlavourId, Span, Time};
use manager_messages::{Partner, ToRear};
use rear_proto::{Action, Selector};

use super::{
    Searches,
    fan_out::{FanOut, ResultReceiver, Waiter},
};
use crate::{
    answers::{Answers, Outcome},
    index::{Offer, OfferScope},
    messages::{Context, Discovered, Effect, LocalCaller},
    offers::{Offers, Search},
    peers::{Group, Peers},
    query,
    visibility::{Viewer, VisibilityState},
};

impl Searches {
    /// Returns the results to callers that need not wait any longer, and removes a finished fan-out.
    pub(super) fn return_results(
        &mut self,
        cx: &mut Context<'_>,
        peers: &mut Peers,
        offers: &Offers,
        answers: &mut Answers,
        id: u64,
    ) {
        if self.fan_outs.get(&id).is_some_and(|fan_out| fan_out.open.is_empty()) {
            self.query_skipped(cx, peers, offers, answers, id);
        }

        let Some(fan_out) = self.fan_outs.get_mut(&id) else { return };
        for (waiter, outcome) in fan_out.done(cx.now) {
            return_result(cx, peers, offers, answers, &waiter, &fan_out.query.exclude, outcome);
        }
        if fan_out.open.is_empty() {
            self.remove_fan_out(id);
        }
    }

    /// Keeps a fan-out for one more timeout after its deadline, and then removes it. Nobody waits for late responses,
    /// but their offers fill the index.
    pub(super) fn accept_late_responses(&mut self, now: Time, id: u64) {
        let Some(fan_out) = self.fan_outs.get_mut(&id) else { return };
        let keep_until = fan_out.deadline + self.config.list_deadline;
        if fan_out.until < keep_until && now < keep_until {
            fan_out.until = keep_until;
            self.deadlines.set(id, keep_until);
        } else {
            self.remove_fan_out(id);
        }
    }

    fn remove_fan_out(&mut self, id: u64) {
        if let Some(fan_out) = self.fan_outs.remove(&id) {
            self.deadlines.cancel(&id);
            self.second_queries.cancel(&id);
            for request_id in fan_out.open.into_keys() {
                self.requests.remove(&request_id);
            }
        }
    }

    /// Queries the skipped partners after all, if the fan-out has found nothing for one of its callers.
    ///
    /// A digest is at least some milliseconds old, and minutes old if its successor was lost. Digests therefore only
    /// determine the order of queries, and never the final result.
    pub(super) fn query_skipped(
        &mut self,
        cx: &mut Context<'_>,
        peers: &mut Peers,
        offers: &Offers,
        answers: &Answers,
        id: u64,
    ) {
        let now = cx.now;
        let Some(fan_out) = self.fan_outs.get(&id) else { return };
        if fan_out.skipped_partners.is_empty() || fan_out.deadline <= now {
            return;
        }
        if !self.lacks_candidates(now, peers, offers, answers, fan_out) {
            return;
        }

        let Some(fan_out) = self.fan_outs.get_mut(&id) else { return };
        let skipped = std::mem::take(&mut fan_out.skipped_partners);
        let route = fan_out.route.clone();
        let asked = fan_out.asked.clone();
        fan_out.trusts_digests = false;

        // If all endpoints were skipped, the fan-out didn't report this step when it started.
        if asked.is_empty() {
            for waiter in &fan_out.waiters {
                if matches!(waiter.receiver, ResultReceiver::Here(_)) {
                    cx.emit(Effect::StepDone(waiter.trace, Action::ListSent));
                }
            }
        }

        for domain in skipped {
            let group = Group::Partner(domain);
            let Some(party) = peers.choose(group, &asked) else { continue };
            self.partner_queries.saved = self.partner_queries.saved.saturating_sub(1);
            self.partner_queries.after_all += 1;
            self.send_list(cx, peers, offers, id, (party, group), route.clone());
        }
    }

    /// Returns whether one of the callers has no usable candidate.
    fn lacks_candidates(&self, now: Time, peers: &Peers, offers: &Offers, answers: &Answers, fan_out: &FanOut) -> bool {
        let exclude = &fan_out.query.exclude;
        fan_out.waiters.iter().any(|waiter| match waiter.receiver {
            ResultReceiver::Here(LocalCaller::Rear(_)) => {
                !has_candidate(now, peers, offers, waiter, exclude, self.max_age)
            }
            ResultReceiver::Here(LocalCaller::Operator { .. }) => {
                !has_candidate(now, peers, offers, waiter, exclude, Span(u64::MAX))
            }
            ResultReceiver::Query(query) => {
                answers.waiting(&query).is_some_and(|pending| answers.has_no_match(now, peers, offers, pending))
            }
        })
    }
}

/// Returns whether the index has a candidate that a local caller can use, and that was reported within `max_age`.
fn has_candidate(
    now: Time,
    peers: &Peers,
    offers: &Offers,
    waiter: &Waiter,
    exclude: &BTreeSet<FlavourId>,
    max_age: Span,
) -> bool {
    let usable = offers.matching(peers, &waiter.selector, 1, |offer| {
        let is_fresh =
            offer.reception.is_some_and(|reception| reception.expires > now && now.since(reception.seen) <= max_age);
        is_fresh
            && offers.has_path(peers, offer)
            && !exclude.contains(&offer.flavour.id)
            && is_affordable(peers, waiter, offer)
    });
    !usable.is_empty()
}

/// Returns whether the price of an offer is within the caller's ceiling, if the caller has one.
fn is_affordable(peers: &Peers, waiter: &Waiter, offer: &Offer) -> bool {
    let Some(ceiling) = waiter.ceiling else { return true };
    let round_trip = peers.endpoints.round_trip_ms(&offer.flavour.provider.node);
    let Some(fit) = waiter.selector.fit(&offer.flavour, round_trip) else { return false };
    fit.price.within(&ceiling) == Some(true)
}

/// Gives one caller the result of its search.
pub(super) fn return_result(
    cx: &mut Context<'_>,
    peers: &Peers,
    offers: &Offers,
    answers: &mut Answers,
    waiter: &Waiter,
    exclude: &BTreeSet<FlavourId>,
    outcome: Outcome,
) {
    let now = cx.now;
    let Waiter { receiver, selector, k, trace, .. } = waiter;
    let Outcome { asked, silent, partial } = outcome;
    let caller = match receiver {
        ResultReceiver::Here(caller) => *caller,
        ResultReceiver::Query(query) => {
            answers.answer_query(cx, peers, offers, query, outcome);
            return;
        }
    };

    if asked > 0 {
        cx.emit(Effect::StepDone(*trace, Action::CandidatesPopulated));
    }
    cx.emit(Effect::StepDone(*trace, Action::DiscoveryOver));

    match caller {
        // REAR only learns that the search is over. It gets the offers from the index, with `Find`.
        LocalCaller::Rear(request) => cx.emit(Effect::Rear(ToRear::Discovered { request, partial, silent })),
        LocalCaller::Operator { ticket, explain } => {
            let search = Search { viewer: Viewer::Me, scopes: &[OfferScope::Others], selector, sender: None, most: *k };
            let (hits, _) = offers.search_for(now, peers, &search, |id| exclude.contains(id));
            let candidates = hits.iter().filter_map(|hit| hit.candidate()).collect();

            let mut found =
                Discovered { candidates, ruled_out: Vec::new(), partial, silent, asked, remarks: Vec::new() };
            if explain {
                found.ruled_out = offers.ruled_out(now, peers, selector, |offer| {
                    offer.reception.is_none_or(|reception| reception.expires > now)
                        && !exclude.contains(&offer.flavour.id)
                });
                found.remarks = no_match_remarks(now, peers, offers.visibility(), selector);
            }
            cx.emit(Effect::Respond { ticket, found });
        }
    }
}

/// Returns a sentence for each partner whose digests rule out a match.
fn no_match_remarks(now: Time, peers: &Peers, visibility: &VisibilityState, wanted: &Selector) -> Vec<String> {
    let partners = partners_without_match(now, peers, visibility, wanted);
    partners.iter().map(|partner| format!("domain {} reports no matching offers", partner.name)).collect()
}

/// Returns the partners for which the digests of all reachable supernodes rule out a match.
pub(crate) fn partners_without_match<'a>(
    now: Time,
    peers: &Peers,
    visibility: &'a VisibilityState,
    wanted: &Selector,
) -> Vec<&'a Partner> {
    let wanted = query::filters_for_partners(wanted, Viewer::Me, visibility);
    let mut partners = Vec::new();
    for partner in visibility.partners_on() {
        let domain = partner.domain.key;
        let reachable = peers.endpoints.all(Group::Partner(domain)).count();
        // No order has been refused here (`was_refused`), so older digests count too.
        if reachable > 0 && peers.supernodes_without_match(now, domain, &wanted, false).len() == reachable {
            partners.push(partner);
        }
    }
    partners
}
