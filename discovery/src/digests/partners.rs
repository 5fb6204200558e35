//! Decides which partners get digests, makes them from the offers that each may see, and sends them.

use std::collections::BTreeSet;

use kernel::{DomainKey, NodeId, Span, Time, planted::Bug};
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

/// Shortest interval between heartbeats. Receivers only accept 240 messages a minute by default.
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

    /// Returns whether this node sends digests and uses those of partners.
    pub(crate) fn are_used(&self, offers: &Offers) -> bool {
        self.config.digests && offers.visibility().is_supernode()
    }

    /// Starts sending digests to a partner's supernode if the partner may place orders here, and stops otherwise.
    pub(crate) fn start_or_stop_sending(&mut self, now: Time, peers: &Peers, offers: &Offers, node: &NodeId) {
        if !self.are_used(offers) {
            return;
        }
        let Some(endpoint) = peers.endpoints.get(node).filter(|endpoint| endpoint.up) else { return };
        let Realm::Partner(domain) = endpoint.realm else { return };

        if endpoint.role == Role::Supernode
            && let Some(rules) = self.rules_for(offers, &domain)
        {
            self.open(now, endpoint.party(node), domain, rules);
        } else {
            self.close(node);
        }
    }

    /// Returns the rules that apply to a partner; `None` if it may not place orders here.
    ///
    /// An `expose` rule is numbered by its position in the configuration, and the zones are numbered after the rules.
    /// The numbers only serve to tell whether two partners see the same offers.
    fn rules_for(&self, offers: &Offers, domain: &DomainKey) -> Option<Rules> {
        let visibility = offers.visibility();
        let partner = visibility.partner(domain).filter(|partner| partner.on)?;

        let mut rules = Rules::new();
        for (position, rule) in self.config.expose.iter().enumerate() {
            if rule.applies_to(partner) {
                rules.push(position);
            }
        }
        let mut has_zones = false;
        for position in visibility.zones_of(*domain) {
            rules.push(self.config.expose.len() + position);
            has_zones = true;
        }

        // In a zone, each partner has its own quota, and therefore its own view. Add a number that no other
        // partner has.
        if has_zones && let Some(position) = visibility.place_of(domain) {
            rules.push(usize::MAX - position);
        }
        Some(rules)
    }

    /// Decides again which nodes get digests, and has all outlines checked, after the visibility of offers has changed.
    pub(crate) fn review_partners(&mut self, now: Time, peers: &Peers, offers: &Offers) {
        if !self.are_used(offers) {
            return;
        }
        let receivers = self.receivers().copied();
        let partners = peers.endpoints.iter().filter(|(_, endpoint)| matches!(endpoint.realm, Realm::Partner(_)));
        let all: BTreeSet<NodeId> = receivers.chain(partners.map(|(node, _)| *node)).collect();
        for node in all {
            self.start_or_stop_sending(now, peers, offers, &node);
        }
        self.visibility_changed(now);
    }

    /// Updates the outlines after the offers with these keys have changed or were removed.
    pub(crate) fn update(&mut self, now: Time, offers: &Offers, keys: &BTreeSet<OfferKey>) {
        if self.receivers.is_empty() {
            return;
        }
        self.offers_changed(now, &self.pace(), offers.visibility().own_domain_with_name(), |viewer| {
            let filter = offers.viewer_filter(now, Viewer::Partner(viewer));
            keys.iter()
                .filter_map(|key| offers.index().offer(key))
                .filter_map(|offer| filter.visible_flavour(offers.index().scope_of(offer), offer))
                .map(|visible| Group::of(&visible))
                .collect()
        });
    }

    /// Checks the outlines that are due, and sends the digests that are due.
    pub(crate) fn send_due(&mut self, cx: &mut Context<'_>, peers: &mut Peers, offers: &Offers) {
        let now = cx.now;
        while let Some((rules, viewer)) = self.due_check(now) {
            let content = outline(now, offers, viewer);
            self.store_check(now, &rules, offers.visibility().own_domain_with_name().clone(), content);
        }

        let pace = self.pace();
        while self.has_due_digest(now) {
            let request_id = peers.next_request_id();
            let Some((to, digest)) = self.next(now, &pace, request_id) else { break };
            let request = Request::CapacityDigest(digest);
            // Without a response within the usual timeout, the digest is sent again.
            let deadline = self.config.list_deadline;
            cx.emit(Effect::SendRequest { request_id, to, request, deadline, trace: Trace::None });
        }
    }

    /// Handles the response to a digest. Returns `false` if the response belongs to another kind of request.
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
    // Don't rule anything out if the viewer may buy from this domain's partners, whose offers this node doesn't all
    // know, or if checking all offers would block the node for too long.
    if filter.sees_foreign_offers() || count > MAX_SUMMARISED {
        return OutlineContent::Everything;
    }

    let mut summary = DigestBuilder::default();
    for scope in scopes {
        let most = if Bug::HideOffers.is_active() { 1 } else { usize::MAX };
        for offer in offers.index().all(scope).take(most) {
            if let Some(seen) = filter.visible_flavour(scope, offer) {
                summary.add(Group::of(&seen));
            }
        }
    }
    summary.fit();
    OutlineContent::These(summary)
}
