//! Chooses the endpoints for a query, and sends the query to them.
//!
//! A plain node queries one supernode of its domain, or the catalogues if no supernode is reachable. It also queries
//! some *neighbours*, the other plain nodes of its domain. A supernode queries partners and catalogues.

use std::{cmp::Reverse, collections::BTreeSet};

use kernel::{DomainKey, NodeId, Span, Time};
use rear_proto::{
    Request, Trace,
    flavour::Party,
    limits::MAX_EXCLUDED,
    local::Realm,
    message::{List, Scope},
};

use super::{
    Searches,
    fan_out::{OpenRequest, QueryRoute},
};
use crate::{
    messages::{Context, Effect},
    offers::{CompleteResponse, Offers},
    peers::{Group, Peers},
    query::{self, ListQuery},
    visibility::{Viewer, VisibilityState},
};

/// The endpoints for a query.
#[derive(Debug)]
pub(super) struct Targets {
    pub(super) to: Vec<(Party, Group)>,
    /// Whether endpoints were left out whose offers the chosen endpoints may not know.
    pub(super) partial: bool,
    /// Partners that are skipped at first because their digests rule out a match.
    pub(super) skipped: SkippedPartners,
}

/// Partners that are skipped at first because their digests rule out a match.
#[derive(Debug, Default)]
pub(super) struct SkippedPartners {
    pub(super) domains: BTreeSet<DomainKey>,
    /// The supernodes of these partners that sent the digests.
    supernodes: BTreeSet<NodeId>,
}

impl SkippedPartners {
    /// Returns whether all partners that could be queried are skipped, so that waiting for connections is pointless.
    pub(super) fn are_all(&self, viewer: Viewer, visibility: &VisibilityState) -> bool {
        let mut others = visibility.partners_on().filter(|partner| viewer != Viewer::Partner(partner.domain.key));
        !self.domains.is_empty() && others.all(|partner| self.domains.contains(&partner.domain.key))
    }
}

impl Searches {
    /// Returns the endpoints for a query.
    pub(super) fn targets(&self, now: Time, peers: &mut Peers, offers: &Offers, query: &ListQuery) -> Targets {
        if offers.visibility().is_supernode() {
            let (mut to, skipped) = if self.config.ask_partners {
                partners_to_ask(now, peers, offers.visibility(), query)
            } else {
                (Vec::new(), SkippedPartners::default())
            };
            to.extend(peers.endpoints.all(Group::Catalogue).map(|party| (party, Group::Catalogue)));
            return Targets { to, partial: false, skipped };
        }

        let supernode = peers.choose(Group::Supernode, &BTreeSet::new());
        let most = if supernode.is_some() { self.config.neighbours } else { self.config.endpoints };
        let (neighbours, reachable) = peers.choose_neighbours(most, self.config.explore);
        // A supernode also knows the offers of the neighbours that aren't queried. A catalogue may lack some of them.
        let partial = supernode.is_none() && neighbours.len() < reachable;

        let mut to = match supernode {
            Some(supernode) => vec![(supernode, Group::Supernode)],
            None => peers.endpoints.all(Group::Catalogue).map(|party| (party, Group::Catalogue)).collect(),
        };
        to.extend(neighbours.into_iter().map(|party| (party, Group::Neighbour)));
        Targets { to, partial, skipped: SkippedPartners::default() }
    }

    /// Counts the partners that a query skips, and drops those of their candidates that would match the query.
    ///
    /// A digest that rules out a match says as much as a complete response without any offer, so such
    /// candidates are stale.
    pub(super) fn skip_partners(
        &mut self,
        cx: &mut Context<'_>,
        peers: &Peers,
        offers: &mut Offers,
        query: &ListQuery,
        skipped: &SkippedPartners,
    ) {
        self.partner_queries.saved += skipped.domains.len() as u64;
        for node in &skipped.supernodes {
            let Some(digest) = peers.digest_of(cx.now, node) else { continue };
            let Some(endpoint) = peers.endpoints.get(node) else { continue };
            let Realm::Partner(domain) = endpoint.realm else { continue };

            let query = offers.query_for(query, Group::Partner(domain));
            let empty_response = CompleteResponse { query, own_domain: None, named: BTreeSet::new() };
            offers.prune(cx, node, &empty_response, digest.at);
        }
    }

    /// Sends a fan-out's query to all its endpoints in parallel.
    pub(super) fn ask_targets(
        &mut self,
        cx: &mut Context<'_>,
        peers: &mut Peers,
        offers: &Offers,
        id: u64,
        targets: Vec<(Party, Group)>,
    ) {
        let Some(fan_out) = self.fan_outs.get(&id) else { return };
        let route = fan_out.route.clone();
        let supernode = targets.iter().find(|(_, group)| *group == Group::Supernode).map(|(party, _)| party.node);

        for (to, group) in targets {
            // If a supernode is queried, the trace only gets the supernode's steps, and not those of the neighbours.
            let trace = if supernode.is_some() && group == Group::Neighbour { Trace::None } else { route.trace };
            self.send_list(cx, peers, offers, id, (to, group), QueryRoute { trace, ..route.clone() });
        }

        // Plan a query to a second supernode, in case the first takes longer than it usually does.
        if let Some(supernode) = supernode {
            let usual = peers.endpoints.p95_response_time(&supernode);
            let wait = usual.unwrap_or_else(|| self.config.list_deadline.divided(4)).max(self.config.hedge_least);
            self.second_queries.set(id, cx.now + wait);
        }
    }

    /// Queries a second supernode if the first is slower than usual.
    pub(super) fn send_second_query(&mut self, cx: &mut Context<'_>, peers: &mut Peers, offers: &Offers, id: u64) {
        let Some(fan_out) = self.fan_outs.get(&id) else { return };
        if !fan_out.waits_for_supernode() || fan_out.deadline <= cx.now {
            return;
        }

        if let Some(second) = peers.choose(Group::Supernode, &fan_out.asked) {
            // The query needs a new id: a partner that got one id from both supernodes would refuse the
            // second as a loop.
            let route = QueryRoute::new(peers.new_query_id(), Trace::None);
            self.send_list(cx, peers, offers, id, (second, Group::Supernode), route);
        }
    }

    /// Records that a request has failed, and queries another endpoint of the same group, if there is one
    /// and enough time.
    pub(super) fn query_replacement(
        &mut self,
        cx: &mut Context<'_>,
        peers: &mut Peers,
        offers: &Offers,
        request: OpenRequest,
        group: Option<Group>,
    ) {
        let id = request.fan_out;
        peers.endpoints.failed(&request.node);

        // Only the supernodes of a domain can replace each other. A neighbour only knows its own offers, and all
        // catalogues are queried from the start.
        let Some(group @ (Group::Supernode | Group::Partner(_))) = group else { return };
        let Some(fan_out) = self.fan_outs.get(&id) else { return };
        let another_may_respond = fan_out.open.values().any(|open| *open == group);
        if another_may_respond || cx.now.until(fan_out.deadline) <= self.config.relay_margin {
            return;
        }

        let mut excluded = fan_out.asked.clone();
        if let Group::Partner(domain) = group
            && fan_out.trusts_digests
            && fan_out.query.with_data.is_none()
        {
            let wanted =
                query::filters_for_partners(&fan_out.query.selector, fan_out.query.viewer, offers.visibility());
            let was_refused = !fan_out.query.exclude.is_empty();
            excluded.extend(peers.supernodes_without_match(cx.now, domain, &wanted, was_refused));
        }
        if let Some(replacement) = peers.choose(group, &excluded) {
            let route = QueryRoute::new(peers.new_query_id(), fan_out.route.trace);
            self.send_list(cx, peers, offers, id, (replacement, group), route);
        }
    }

    /// Sends a fan-out's query to one endpoint as a LIST_FLAVOURS. `route` is the fan-out's own route, or a new one.
    pub(super) fn send_list(
        &mut self,
        cx: &mut Context<'_>,
        peers: &mut Peers,
        offers: &Offers,
        id: u64,
        (to, group): (Party, Group),
        route: QueryRoute,
    ) {
        let Some(fan_out) = self.fan_outs.get_mut(&id) else { return };
        let QueryRoute { query, mut trail, trace } = route;
        trail.push(query::trail_mark(&query, &offers.me()));

        // Only supernodes pass a query on.
        let (scope, hops_left) = match group {
            Group::Neighbour | Group::Catalogue => (Scope::Own, 0),
            Group::Supernode | Group::Partner(_) => (Scope::Partners, fan_out.query.hops_left),
        };
        let ListQuery { selector, exclude, with_data, with_busy, .. } = offers.query_for(&fan_out.query, group);
        let deadline: Span = cx.now.until(fan_out.deadline);
        let list = List {
            query,
            selector,
            limit: fan_out.limit,
            scope,
            exclude: exclude.into_iter().take(MAX_EXCLUDED).collect(),
            hops_left,
            trail,
            deadline,
            only: None,
            with_data,
            with_busy,
        };

        let request_id = peers.next_request_id();
        self.requests.insert(request_id, OpenRequest { fan_out: id, id: request_id, node: to.node });
        fan_out.open.insert(request_id, group);
        fan_out.asked.insert(to.node);
        if matches!(group, Group::Partner(_)) {
            self.partner_queries.sent += 1;
        }
        cx.emit(Effect::SendRequest { request_id, to, request: Request::List(list), deadline, trace });
    }
}

/// Returns one supernode of each partner that may have a match, and the partners to skip. The partners with the most
/// capacity come first. The domain that the query came from is left out.
fn partners_to_ask(
    now: Time,
    peers: &mut Peers,
    visibility: &VisibilityState,
    query: &ListQuery,
) -> (Vec<(Party, Group)>, SkippedPartners) {
    let wanted = query::filters_for_partners(&query.selector, query.viewer, visibility);
    // A caller excludes the offers whose providers have refused its orders.
    let was_refused = !query.exclude.is_empty();

    let mut chosen = Vec::new();
    let mut skipped = SkippedPartners::default();
    for partner in visibility.partners_on() {
        let domain = partner.domain.key;
        if query.viewer == Viewer::Partner(domain) {
            continue;
        }

        let ruled_out = match query.with_data {
            // A digest only shows free capacity, and the offer that holds the buyer's data may have none.
            Some(_) => BTreeSet::new(),
            None => peers.supernodes_without_match(now, domain, &wanted, was_refused),
        };
        let group = Group::Partner(domain);
        if let Some(party) = peers.choose(group, &ruled_out) {
            let capacity = match peers.digest_of(now, &party.node) {
                Some(received) => received.digest.most(&wanted),
                None => u32::MAX,
            };
            chosen.push((capacity, party, group));
        } else if !ruled_out.is_empty() {
            skipped.domains.insert(domain);
            skipped.supernodes.extend(ruled_out);
        }
    }

    chosen.sort_by_key(|(capacity, ..)| Reverse(*capacity));
    let targets = chosen.into_iter().map(|(_, party, group)| (party, group)).collect();
    (targets, skipped)
}
