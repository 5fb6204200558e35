//! Decides which partners get digests, makes them from the offers that each may see, and sends them.

use std::collections::BTreeSet;

use kernel::{
    DomainKey, NodeId, Span, Time,
    planted::{self, Bug},
};
use rear_proto::{
    Request, Response, Trace,
    capacity::{DigestBuilder, Group},
    local::Realm,
    membership::Role,
};

use super::{Digests, OutlineContent, Pace, Rules};
use crate::{
    index::{OfferKey, OfferScope},
    messages::{Context, Effect, PeerResponse},
    offers::Offers,
    peers::Peers,
    visibility::Viewer,
};

/// Minimum heartbeat: receivers limit messages to 240 a minute.
const LEAST_HEARTBEAT: Span = Span::secs(1);

/// Maximum number of offers that a digest is made from: checking an offer takes at least three microseconds, and blocks
/// other work.
const MAX_SUMMARISED: usize = 8192;

impl Digests {
    fn pace(&self) -> Pace {
        let config = &self.config;
        let heartbeat = config.digest_heartbeat.max(LEAST_HEARTBEAT);
        Pace { growth: config.digest_growth, shrink: config.digest_shrink, heartbeat }
    }

    pub(crate) fn are_used(&self, offers: &Offers) -> bool {
        self.config.digests && offers.visibility().is_supernode()
    }

    /// Starts sending digests to a partner's supernode, if the partner may place orders here.
    pub(crate) fn offer_to(&mut self, now: Time, peers: &Peers, offers: &Offers, node: &NodeId) {
        if !self.are_used(offers) {
            return;
        }
        let Some(endpoint) = peers.endpoints.get(node).filter(|endpoint| endpoint.up) else { return };
        let Realm::Partner(domain) = endpoint.realm else { return };
        match self.rules_for(offers, &domain).filter(|_| endpoint.role == Role::Supernode) {
            Some(rules) => self.open(now, endpoint.party(node), domain, rules),
            None => self.close(node),
        }
    }

    /// Returns the rules that apply to a partner; `None` if it may not place orders here.
    fn rules_for(&self, offers: &Offers, domain: &DomainKey) -> Option<Rules> {
        let partner = offers.visibility().partner(domain).filter(|partner| partner.on)?;
        let rules = self.config.expose.iter().enumerate();
        let rules = rules.filter(|(_, rule)| rule.applies_to(partner)).map(|(place, _)| place);
        let mut zones = offers.visibility().zones_of(*domain).map(|place| self.config.expose.len() + place).peekable();
        // Each partner has its own quota and therefore its own view.
        let own = zones.peek().and_then(|_| offers.visibility().place_of(domain)).map(|place| usize::MAX - place);
        Some(rules.chain(zones).chain(own).collect())
    }

    /// The visibility of offers has changed.
    pub(crate) fn review_partners(&mut self, now: Time, peers: &Peers, offers: &Offers) {
        if !self.are_used(offers) {
            return;
        }
        let receivers = self.receivers().copied();
        let partners = peers.endpoints.iter().filter(|(_, endpoint)| matches!(endpoint.realm, Realm::Partner(_)));
        let all: BTreeSet<NodeId> = receivers.chain(partners.map(|(node, _)| *node)).collect();
        for node in all {
            self.offer_to(now, peers, offers, &node);
        }
        self.visibility_changed(now);
    }

    /// Offers have changed or were removed.
    pub(crate) fn update(&mut self, now: Time, offers: &Offers, keys: &BTreeSet<OfferKey>) {
        if self.receivers().next().is_none() {
            return;
        }
        self.offers_changed(now, &self.pace(), offers.visibility().home_domain(), |viewer| {
            let filter = offers.viewer_filter(now, Viewer::Partner(viewer));
            let changed = keys.iter().filter_map(|key| offers.index().offer(key));
            let seen = changed.map(|offer| filter.visible_flavour(offers.index().scope_of(offer), offer));
            seen.map(|seen| seen.map(|seen| Group::of(&seen))).collect()
        });
    }

    /// Checks the outlines that are due, and sends the digests that are due.
    pub(crate) fn send_due(&mut self, cx: &mut Context<'_>, peers: &mut Peers, offers: &Offers) {
        let now = cx.now;
        while let Some((rules, viewer)) = self.due_check(now) {
            let content = outline(now, offers, viewer);
            self.store_check(now, &rules, offers.visibility().home_domain().clone(), content);
        }
        let pace = self.pace();
        while self.has_due_digest(now) {
            let request_id = peers.next_request_id();
            let Some((to, digest)) = self.next(now, &pace, request_id) else { break };
            // Without a response within the usual timeout, the digest is sent again.
            let (request, deadline) = (Request::CapacityDigest(digest), self.config.list_deadline);
            cx.emit(Effect::SendRequest { request_id, to, request, deadline, trace: Trace::None });
        }
    }

    /// Handles the response to a digest; returns whether the request was one.
    pub(crate) fn handle_response(&mut self, now: Time, response: &PeerResponse) -> bool {
        let is_taken = matches!(response.answer, Ok(Response::Taken(_)));
        self.answered(now, &self.pace(), &response.request_id, is_taken)
    }
}

/// Summarises all offers that a viewer sees. Includes offers of unreachable nodes, which may reconnect at any time.
fn outline(now: Time, offers: &Offers, viewer: DomainKey) -> OutlineContent {
    let filter = offers.viewer_filter(now, Viewer::Partner(viewer));
    let scopes = [OfferScope::Own, OfferScope::Domain];
    let count: usize = scopes.iter().map(|scope| offers.index().count(*scope)).sum();
    // The offers that partners may resell are unknown, and checking more than `MAX_SUMMARISED` would block the node for
    // too long.
    if filter.sees_foreign_offers() || count > MAX_SUMMARISED {
        return OutlineContent::Everything;
    }
    let mut summary = DigestBuilder::default();
    for scope in scopes {
        let most = if planted::is(Bug::HideOffers) { 1 } else { usize::MAX };
        for offer in offers.index().all(scope).take(most) {
            if let Some(seen) = filter.visible_flavour(scope, offer) {
                summary.add(Group::of(&seen));
            }
        }
    }
    summary.fit();
    OutlineContent::These(summary)
}
