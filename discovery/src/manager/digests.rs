//! Sends capacity digests to partners' supernodes, and uses received ones to skip useless queries.

use std::{cmp::Reverse, collections::BTreeSet};

use kernel::{
    DomainKey, NodeId, OutgoingRequestId, Span, Time,
    planted::{self, Bug},
};
use rear_proto::{
    Action, CapacityDigest, Code, Refusal, Request, Response, Selector, Trace,
    capacity::{DigestBuilder, Group},
    flavour::Party,
    local::{Caller, Realm},
    membership::Role,
    message::FeedAck,
};

use super::{Manager, responses::CompleteResponse};
use crate::{
    answering,
    digests::{OutlineContent, Pace, Rules},
    endpoints::Group as Endpoints,
    fan_out::{FanOut, ListQuery, ResultReceiver, Waiter},
    index::{Offer, OfferKey, OfferScope},
    messages::{Context, Effect, LocalCaller},
    view::PartnerQueryCounts,
    visibility::Viewer,
};

/// Maximum age of a digest that rules out a domain, once providers have refused the caller's orders: capacity changes
/// quickly then, and a useless query costs less than an intent without a place.
const MAX_AGE_AFTER_REFUSAL: Span = Span::secs(3);

/// Minimum heartbeat: receivers limit messages to 240 a minute.
const LEAST_HEARTBEAT: Span = Span::secs(1);

/// Maximum number of offers that a digest is made from: checking an offer takes at least three microseconds, and blocks
/// other work.
const MAX_SUMMARISED: usize = 8192;

/// Partners that are skipped at first because their digests rule out a match.
#[derive(Debug, Default)]
pub(super) struct SkippedPartners {
    pub(super) domains: BTreeSet<DomainKey>,
    supernodes: BTreeSet<NodeId>,
}

impl Manager {
    fn digest_pace(&self) -> Pace {
        let config = &self.config;
        let heartbeat = config.digest_heartbeat.max(LEAST_HEARTBEAT);
        Pace { growth: config.digest_growth, shrink: config.digest_shrink, heartbeat }
    }

    const fn has_digests(&self) -> bool {
        self.config.digests && self.visibility.is_supernode()
    }

    // -- sending digests --------------------------------------------------------------------------------

    /// A partner's supernode has connected: sends it a digest, and drops the one received before.
    pub(super) fn partner_connected(&mut self, now: Time, node: &NodeId) {
        self.partner_disconnected(node);
        self.open_digest(now, node);
    }

    /// A node is unreachable, or no longer belongs to a partner.
    pub(super) fn partner_disconnected(&mut self, node: &NodeId) {
        self.digests.close(node);
        self.digests.drop_received(node);
    }

    /// Starts sending digests to a partner's supernode, if the partner may place orders here.
    fn open_digest(&mut self, now: Time, node: &NodeId) {
        if !self.has_digests() {
            return;
        }
        let Some(endpoint) = self.endpoints.get(node).filter(|endpoint| endpoint.up) else { return };
        let Realm::Partner(domain) = endpoint.realm else { return };
        match self.rules_for(&domain).filter(|_| endpoint.role == Role::Supernode) {
            Some(rules) => self.digests.open(now, endpoint.party(node), domain, rules),
            None => self.digests.close(node),
        }
    }

    /// Returns the rules that apply to a partner; `None` if it may not place orders here.
    fn rules_for(&self, domain: &DomainKey) -> Option<Rules> {
        let partner = self.visibility.partner(domain).filter(|partner| partner.on)?;
        let rules = self.config.expose.iter().enumerate();
        let rules = rules.filter(|(_, rule)| rule.applies_to(partner)).map(|(place, _)| place);
        let mut zones = self.visibility.zones_of(*domain).map(|place| self.config.expose.len() + place).peekable();
        // Each partner has its own quota and therefore its own view.
        let own = zones.peek().and_then(|_| self.visibility.place_of(domain)).map(|place| usize::MAX - place);
        Some(rules.chain(zones).chain(own).collect())
    }

    /// The visibility of offers has changed.
    pub(super) fn digest_visibility_changed(&mut self, now: Time) {
        if !self.has_digests() {
            return;
        }
        let receivers = self.digests.receivers().copied();
        let partners = self.endpoints.iter().filter(|(_, endpoint)| matches!(endpoint.realm, Realm::Partner(_)));
        let all: BTreeSet<NodeId> = receivers.chain(partners.map(|(node, _)| *node)).collect();
        for node in all {
            self.open_digest(now, &node);
        }
        self.digests.visibility_changed(now);
    }

    /// Offers have changed or were removed.
    pub(super) fn update_digests(&mut self, now: Time, keys: &BTreeSet<OfferKey>) {
        if self.digests.receivers().next().is_none() {
            return;
        }
        let (pace, mut digests) = (self.digest_pace(), std::mem::take(&mut self.digests));
        digests.offers_changed(now, &pace, self.visibility.home_domain(), |viewer| {
            let filter = self.viewer_filter(now, Viewer::Partner(viewer));
            let offers = keys.iter().filter_map(|key| self.index.offer(key));
            offers
                .map(|offer| filter.visible_flavour(self.index.scope_of(offer), offer).map(|seen| Group::of(&seen)))
                .collect()
        });
        self.digests = digests;
    }

    /// Summarises all offers that a viewer sees. Includes offers of unreachable nodes, which may reconnect at any time.
    fn outline(&self, now: Time, viewer: DomainKey) -> OutlineContent {
        let filter = self.viewer_filter(now, Viewer::Partner(viewer));
        let scopes = [OfferScope::Own, OfferScope::Domain];
        let count: usize = scopes.iter().map(|scope| self.index.count(*scope)).sum();
        // The offers that partners may resell are unknown, and checking more than `MAX_SUMMARISED` would block the node for
        // too long.
        if filter.sees_foreign_offers() || count > MAX_SUMMARISED {
            return OutlineContent::Everything;
        }
        let mut summary = DigestBuilder::default();
        for scope in scopes {
            let most = if planted::is(Bug::HideOffers) { 1 } else { usize::MAX };
            for offer in self.index.all(scope).take(most) {
                if let Some(seen) = filter.visible_flavour(scope, offer) {
                    summary.add(Group::of(&seen));
                }
            }
        }
        summary.fit();
        OutlineContent::These(summary)
    }

    /// Checks the outlines that are due, and sends the digests that are due.
    pub(super) fn send_digests(&mut self, cx: &mut Context<'_>) {
        let now = cx.now;
        while let Some((rules, viewer)) = self.digests.due_check(now) {
            let content = self.outline(now, viewer);
            self.digests.store_check(now, &rules, self.visibility.home_domain().clone(), content);
        }
        let pace = self.digest_pace();
        while self.digests.has_due_digest(now) {
            let request_id = self.next_request_id();
            let Some((to, digest)) = self.digests.next(now, &pace, request_id) else { break };
            // Without a response within the usual timeout, the digest is sent again.
            let (request, deadline) = (Request::CapacityDigest(digest), self.config.list_deadline);
            cx.emit(Effect::SendRequest { request_id, to, request, deadline, trace: Trace::None });
        }
    }

    /// Handles the response to a digest; returns whether the request was one.
    pub(super) fn handle_digest_response(
        &mut self,
        now: Time,
        request_id: &OutgoingRequestId,
        answer: &Result<Response, Refusal>,
    ) -> bool {
        let pace = self.digest_pace();
        self.digests.answered(now, &pace, request_id, matches!(answer, Ok(Response::Taken(_))))
    }

    // -- received digests -------------------------------------------------------------------------------

    /// Stores a digest from a partner's supernode.
    pub(super) fn receive_digest(
        &mut self,
        now: Time,
        from: NodeId,
        caller: &Caller,
        digest: CapacityDigest,
    ) -> Result<Response, Refusal> {
        let Caller::Partner { domain, .. } = caller else {
            return Err(Refusal::new(
                Code::NotShared,
                "only a partner's supernode may send a digest (a summary of its domain's offers)",
            ));
        };
        if digest.domain.key != *domain {
            return Err(Refusal::new(
                Code::Malformed,
                "a digest (a summary of offers) must describe the sender's own domain",
            ));
        }
        // The sender retries soon. Until this node can reach it, this node does not query it anyway.
        if self.endpoints.get(&from).is_none_or(|endpoint| !endpoint.up || endpoint.realm != Realm::Partner(*domain)) {
            return Err(Refusal::new(Code::Unavailable, "this node is not connected to the sender yet"));
        }
        let next = digest.number.changes.saturating_add(1);
        if self.has_digests() {
            self.digests.store_received(now, from, digest, self.config.longest_life);
        }
        Ok(Response::Taken(FeedAck { next }))
    }

    // -- using digests ----------------------------------------------------------------------------------

    /// Returns the partner's supernodes whose digests rule out a match; with `doubted`, only recent digests count.
    pub(super) fn supernodes_without_match(
        &self,
        now: Time,
        domain: DomainKey,
        wanted: &Selector,
        doubted: bool,
    ) -> BTreeSet<NodeId> {
        let excludes_match = |party: &Party| {
            let received = self.digests.of(now, &party.node);
            received.is_some_and(|received| {
                let is_stale = doubted && now.since(received.at) > MAX_AGE_AFTER_REFUSAL;
                !is_stale && !received.digest.may_have(wanted)
            })
        };
        self.endpoints.all(Endpoints::Partner(domain)).filter(excludes_match).map(|party| party.node).collect()
    }

    /// Returns one supernode of each partner that may have a match, those with the most capacity first, and the
    /// partners to skip. Leaves out the domain that the query came from.
    pub(super) fn partners_to_ask(
        &mut self,
        now: Time,
        query: &ListQuery,
    ) -> (Vec<(Party, Endpoints)>, SkippedPartners) {
        let wanted = answering::filters_for_partners(&query.selector, query.viewer, &self.visibility);
        let doubted = !query.exclude.is_empty();
        let (mut asked, mut skipped) = (Vec::new(), SkippedPartners::default());
        let domains: Vec<DomainKey> = self.visibility.partners_on().map(|partner| partner.domain.key).collect();
        for domain in domains.into_iter().filter(|domain| query.viewer != Viewer::Partner(*domain)) {
            let excluded = match query.with_data {
                // A digest shows only free capacity, and the offer with the data may have none.
                Some(_) => BTreeSet::new(),
                None => self.supernodes_without_match(now, domain, &wanted, doubted),
            };
            let group = Endpoints::Partner(domain);
            match self.endpoints.best(group, &excluded, &mut self.rng) {
                Some(party) => {
                    let most =
                        self.digests.of(now, &party.node).map_or(u32::MAX, |received| received.digest.most(&wanted));
                    asked.push((Reverse(most), party, group));
                }
                None if excluded.is_empty() => {}
                None => {
                    skipped.domains.insert(domain);
                    skipped.supernodes.extend(excluded);
                }
            }
        }
        asked.sort_by_key(|(most, ..)| *most);
        (asked.into_iter().map(|(_, party, group)| (party, group)).collect(), skipped)
    }

    /// Skips partners for a query. Drops their candidates that would match, as after a complete response without them.
    pub(super) fn skip_partners(&mut self, cx: &mut Context<'_>, query: &ListQuery, skipped: &SkippedPartners) {
        self.partner_queries.saved += skipped.domains.len() as u64;
        for node in &skipped.supernodes {
            let Some(at) = self.digests.of(cx.now, node).map(|received| received.at) else { continue };
            let Some(Realm::Partner(domain)) = self.endpoints.get(node).map(|endpoint| endpoint.realm) else {
                continue;
            };
            // The digest counts as a complete response without any offer.
            let query = self.query_for(query, Endpoints::Partner(domain));
            self.prune(cx, node, &CompleteResponse { query, own_domain: None, named: BTreeSet::new() }, at);
        }
    }

    /// Queries the skipped partners after all, if the fan-out has found nothing for one of its callers. Digests are at
    /// least some milliseconds old, and minutes old if one was lost: they determine the order of queries, never the
    /// final result.
    pub(super) fn query_skipped(&mut self, cx: &mut Context<'_>, id: u64) {
        let now = cx.now;
        let finds_nothing = |fan_out: &FanOut| {
            !fan_out.skipped_partners.is_empty() && now < fan_out.deadline && self.lacks_candidates(now, fan_out)
        };
        if !self.fan_outs.get(&id).is_some_and(finds_nothing) {
            return;
        }
        let Some(fan_out) = self.fan_outs.get_mut(&id) else { return };
        let (skipped, trace) = (std::mem::take(&mut fan_out.skipped_partners), fan_out.route.trace);
        let asked = fan_out.asked.clone();
        fan_out.trusts_digests = false;
        if asked.is_empty() {
            let here = fan_out.waiters.iter().filter(|waiter| matches!(waiter.receiver, ResultReceiver::Here(_)));
            cx.emit_all(here.map(|waiter| Effect::StepDone(waiter.trace, Action::ListSent)));
        }
        for domain in skipped {
            let group = Endpoints::Partner(domain);
            let Some(party) = self.endpoints.best(group, &asked, &mut self.rng) else { continue };
            self.partner_queries.saved = self.partner_queries.saved.saturating_sub(1);
            self.partner_queries.after_all += 1;
            self.send_list(cx, id, party, group, None, trace);
        }
    }

    /// Returns whether one of the callers has no usable candidate.
    fn lacks_candidates(&self, now: Time, fan_out: &FanOut) -> bool {
        let exclude = &fan_out.query.exclude;
        let usable = |offer: &Offer, max_age: Span| {
            offer.reception.is_some_and(|received| received.expires > now && now.since(received.seen) <= max_age)
                && self.has_path(offer)
                && !exclude.contains(&offer.flavour.id)
        };
        let is_cheap = |waiter: &Waiter, offer: &Offer| {
            waiter.ceiling.is_none_or(|ceiling| {
                let round_trip = self.endpoints.round_trip_ms(&offer.flavour.provider.node);
                let fit = waiter.selector.fit(&offer.flavour, round_trip);
                fit.is_some_and(|fit| fit.price.within(&ceiling) == Some(true))
            })
        };
        let matches = |waiter: &Waiter, max_age| {
            let is_of_use = |offer: &Offer| usable(offer, max_age) && is_cheap(waiter, offer);
            !self.matching(&waiter.selector, 1, is_of_use).is_empty()
        };
        fan_out.waiters.iter().any(|waiter| match waiter.receiver {
            ResultReceiver::Here(LocalCaller::Rear(_)) => !matches(waiter, self.max_age),
            ResultReceiver::Here(LocalCaller::Operator { .. }) => !matches(waiter, Span(u64::MAX)),
            ResultReceiver::Query(query) => {
                self.queries.waiting_query(&query).is_some_and(|pending| self.has_no_match(now, pending))
            }
        })
    }

    /// Returns whether all partners that could be queried are skipped, so that waiting for connections is pointless.
    pub(super) fn all_are_skipped(&self, viewer: Viewer, skipped: &SkippedPartners) -> bool {
        let mut others = self.visibility.partners_on().filter(|partner| viewer != Viewer::Partner(partner.domain.key));
        !skipped.domains.is_empty() && others.all(|partner| skipped.domains.contains(&partner.domain.key))
    }

    /// Returns a sentence for each partner whose digests rule out a match.
    pub(super) fn no_match_remarks(&self, now: Time, wanted: &Selector) -> Vec<String> {
        let without_match = self.partners_without_match(now, wanted);
        let partners = self.visibility.partners_on().filter(|partner| without_match.contains(&partner.domain.key));
        partners.map(|partner| format!("domain {} reports no matching offers", partner.name)).collect()
    }

    /// Returns the partners for which the digests of all reachable supernodes rule out a match.
    pub fn partners_without_match(&self, now: Time, wanted: &Selector) -> Vec<DomainKey> {
        let wanted = answering::filters_for_partners(wanted, Viewer::Me, &self.visibility);
        let excludes_match = |domain: &DomainKey| {
            let up = self.endpoints.all(Endpoints::Partner(*domain)).count();
            up > 0 && self.supernodes_without_match(now, *domain, &wanted, false).len() == up
        };
        self.visibility.partners_on().map(|partner| partner.domain.key).filter(excludes_match).collect()
    }

    /// Returns the counts of queries to partners since this node started.
    pub const fn partner_lists(&self) -> PartnerQueryCounts {
        self.partner_queries
    }
}
