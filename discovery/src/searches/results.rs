//! Returns the results of fan-outs to their callers, after a last try at the skipped partners.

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
        let done = fan_out.done(cx.now);
        let is_over = fan_out.open.is_empty();
        if !done.is_empty() {
            let exclude = fan_out.query.exclude.clone();
            for (waiter, outcome) in &done {
                return_result(cx, peers, offers, answers, waiter, &exclude, *outcome);
            }
        }
        if is_over {
            self.remove_fan_out(id);
        }
    }

    /// Keeps accepting late responses after the deadline: nobody waits for them, but they fill the index.
    pub(super) fn accept_late_responses(&mut self, now: Time, id: u64) {
        let Some(fan_out) = self.fan_outs.get_mut(&id) else { return };
        let late = fan_out.deadline + self.config.list_deadline;
        if fan_out.until < late && late > now {
            fan_out.until = late;
            self.deadlines.set(id, late);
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

    /// Queries the skipped partners after all, if the fan-out has found nothing for one of its callers. Digests are at
    /// least some milliseconds old, and minutes old if one was lost: they determine the order of queries, never the
    /// final result.
    pub(super) fn query_skipped(
        &mut self,
        cx: &mut Context<'_>,
        peers: &mut Peers,
        offers: &Offers,
        answers: &Answers,
        id: u64,
    ) {
        let now = cx.now;
        let finds_nothing = |fan_out: &FanOut| {
            !fan_out.skipped_partners.is_empty()
                && now < fan_out.deadline
                && self.lacks_candidates(now, peers, offers, answers, fan_out)
        };
        if !self.fan_outs.get(&id).is_some_and(finds_nothing) {
            return;
        }
        let Some(fan_out) = self.fan_outs.get_mut(&id) else { return };
        let skipped = std::mem::take(&mut fan_out.skipped_partners);
        let route = fan_out.route.clone();
        let asked = fan_out.asked.clone();
        fan_out.trusts_digests = false;
        if asked.is_empty() {
            let here = fan_out.waiters.iter().filter(|waiter| matches!(waiter.receiver, ResultReceiver::Here(_)));
            cx.emit_all(here.map(|waiter| Effect::StepDone(waiter.trace, Action::ListSent)));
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
        let usable = |offer: &Offer, max_age: Span| {
            offer.reception.is_some_and(|received| received.expires > now && now.since(received.seen) <= max_age)
                && offers.has_path(peers, offer)
                && !exclude.contains(&offer.flavour.id)
        };
        let is_cheap = |waiter: &Waiter, offer: &Offer| {
            waiter.ceiling.is_none_or(|ceiling| {
                let round_trip = peers.endpoints.round_trip_ms(&offer.flavour.provider.node);
                let fit = waiter.selector.fit(&offer.flavour, round_trip);
                fit.is_some_and(|fit| fit.price.within(&ceiling) == Some(true))
            })
        };
        let matches = |waiter: &Waiter, max_age| {
            let is_of_use = |offer: &Offer| usable(offer, max_age) && is_cheap(waiter, offer);
            !offers.matching(peers, &waiter.selector, 1, is_of_use).is_empty()
        };
        fan_out.waiters.iter().any(|waiter| match waiter.receiver {
            ResultReceiver::Here(LocalCaller::Rear(_)) => !matches(waiter, self.max_age),
            ResultReceiver::Here(LocalCaller::Operator { .. }) => !matches(waiter, Span(u64::MAX)),
            ResultReceiver::Query(query) => {
                answers.waiting(&query).is_some_and(|pending| answers.has_no_match(now, peers, offers, pending))
            }
        })
    }
}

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
        ResultReceiver::Query(query) => return answers.answer_query(cx, peers, offers, query, outcome),
    };
    if asked > 0 {
        cx.emit(Effect::StepDone(*trace, Action::CandidatesPopulated));
    }
    cx.emit(Effect::StepDone(*trace, Action::DiscoveryOver));
    match caller {
        LocalCaller::Rear(request) => cx.emit(Effect::Rear(ToRear::Discovered { request, partial, silent })),
        LocalCaller::Operator { ticket, explain } => {
            let is_live = |offer: &Offer| {
                offer.reception.is_none_or(|reception| reception.expires > now) && !exclude.contains(&offer.flavour.id)
            };
            let search = Search { viewer: Viewer::Me, scopes: &[OfferScope::Others], selector, sender: None, most: *k };
            let (hits, _) = offers.search_for(now, peers, &search, |id| exclude.contains(id));
            let candidates = hits.iter().filter_map(|hit| hit.candidate()).collect();
            let ruled_out = if explain { offers.ruled_out(now, peers, selector, is_live) } else { Vec::new() };
            let remarks =
                if explain { no_match_remarks(now, peers, offers.visibility(), selector) } else { Vec::new() };
            let found = Discovered { candidates, ruled_out, partial, silent, asked, remarks };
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
    let excludes_match = |partner: &&Partner| {
        let up = peers.endpoints.all(Group::Partner(partner.domain.key)).count();
        up > 0 && peers.supernodes_without_match(now, partner.domain.key, &wanted, false).len() == up
    };
    visibility.partners_on().filter(excludes_match).collect()
}
