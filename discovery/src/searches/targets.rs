//! Chooses the endpoints for a query, and sends it to them: the domain's supernode, or else its catalogues, and some neighbours;
//! at a supernode, partners and catalogues.

use std::{cmp::Reverse, collections::BTreeSet};

use kernel::{DomainKey, NodeId, Span, Time};
use rear_proto::{
    Extensions, Request, Trace,
    extensions::{
        Extended as _,
        list_flavours::{BUSY, WITH_DATA},
    },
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
    /// Whether further endpoints could be queried.
    pub(super) partial: bool,
    /// Partners that are skipped at first because their digests rule out a match.
    pub(super) skipped: SkippedPartners,
}

/// Partners that are skipped at first because their digests rule out a match.
#[derive(Debug, Default)]
pub(super) struct SkippedPartners {
    pub(super) domains: BTreeSet<DomainKey>,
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
                Default::default()
            };
            to.extend(peers.endpoints.all(Group::Catalogue).map(|party| (party, Group::Catalogue)));
            return Targets { to, partial: false, skipped };
        }
        let supernode = peers.choose(Group::Supernode, &BTreeSet::new());
        let most = if supernode.is_some() { self.config.neighbours } else { self.config.endpoints };
        let (neighbours, count) = peers.choose_neighbours(most, self.config.explore);
        let catalogues: Vec<Party> = match supernode {
            Some(_) => Vec::new(),
            None => peers.endpoints.all(Group::Catalogue).collect(),
        };
        // The supernode also knows the offers of the neighbours that are not queried. A catalogue may lack some.
        let partial = supernode.is_none() && neighbours.len() < count;
        let hubs = supernode.into_iter().map(|party| (party, Group::Supernode));
        let hubs = hubs.chain(catalogues.into_iter().map(|party| (party, Group::Catalogue)));
        let neighbours = neighbours.into_iter().map(|party| (party, Group::Neighbour));
        Targets { to: hubs.chain(neighbours).collect(), partial, skipped: SkippedPartners::default() }
    }

    /// Skips partners for a query. Drops their candidates that would match, as after a complete response without them.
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
            let Some(at) = peers.digest_of(cx.now, node).map(|received| received.at) else { continue };
            let Some(Realm::Partner(domain)) = peers.endpoints.get(node).map(|endpoint| endpoint.realm) else {
                continue;
            };
            // The digest counts as a complete response without any offer.
            let query = offers.query_for(query, Group::Partner(domain));
            offers.prune(cx, node, &CompleteResponse { query, own_domain: None, named: BTreeSet::new() }, at);
        }
    }

    /// Queries all endpoints in parallel.
    pub(super) fn ask_targets(
        &mut self,
        cx: &mut Context<'_>,
        peers: &mut Peers,
        offers: &Offers,
        id: u64,
        targets: Vec<(Party, Group)>,
    ) {
        let Some(route) = self.fan_outs.get(&id).map(|fan_out| fan_out.route.clone()) else { return };
        let supernode = targets.iter().find(|(_, group)| *group == Group::Supernode).map(|(party, _)| party.node);
        for (to, group) in targets {
            // If a supernode is queried, only its steps are added to the trace.
            let trace = if supernode.is_some() && group == Group::Neighbour { Trace::None } else { route.trace };
            self.send_list(cx, peers, offers, id, (to, group), QueryRoute { trace, ..route.clone() });
        }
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
        let second = peers.choose(Group::Supernode, &fan_out.asked);
        if let Some(second) = second {
            let route = QueryRoute::new(peers.new_query_id(), Trace::None);
            self.send_list(cx, peers, offers, id, (second, Group::Supernode), route);
        }
    }

    /// Queries another endpoint of the same group after a failure, if there is one and enough time.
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
        let Some(group @ (Group::Supernode | Group::Partner(_))) = group else { return };
        let Some(fan_out) = self.fan_outs.get(&id) else { return };
        let is_asked = fan_out.open.values().any(|open| *open == group);
        if is_asked || cx.now.until(fan_out.deadline) <= self.config.relay_margin {
            return;
        }
        let trace = fan_out.route.trace;
        let mut excluded = fan_out.asked.clone();
        if let Group::Partner(domain) = group
            && fan_out.trusts_digests
            && fan_out.query.with_data.is_none()
        {
            let wanted =
                query::filters_for_partners(&fan_out.query.selector, fan_out.query.viewer, offers.visibility());
            excluded.extend(peers.supernodes_without_match(cx.now, domain, &wanted, !fan_out.query.exclude.is_empty()));
        }
        if let Some(other) = peers.choose(group, &excluded) {
            let route = QueryRoute::new(peers.new_query_id(), trace);
            self.send_list(cx, peers, offers, id, (other, group), route);
        }
    }

    /// Sends a fan-out's query to one endpoint, on the fan-out's route or a new one.
    pub(super) fn send_list(
        &mut self,
        cx: &mut Context<'_>,
        peers: &mut Peers,
        offers: &Offers,
        id: u64,
        (to, group): (Party, Group),
        route: QueryRoute,
    ) {
        let Some(fan_out) = self.fan_outs.get(&id) else { return };
        let QueryRoute { query, mut trail, trace } = route;
        trail.push(query::trail_mark(&query, &offers.me()));
        let (scope, hops_left) = match group {
            Group::Neighbour | Group::Catalogue => (Scope::Own, 0),
            Group::Supernode | Group::Partner(_) => (Scope::Partners, fan_out.query.hops_left),
        };
        let ListQuery { selector, exclude, with_data, with_busy, .. } = offers.query_for(&fan_out.query, group);
        let deadline: Span = cx.now.until(fan_out.deadline);
        let mut list = List {
            query,
            selector,
            limit: fan_out.limit,
            scope,
            exclude: exclude.into_iter().take(MAX_EXCLUDED).collect(),
            hops_left,
            trail,
            deadline,
            extensions: Extensions::new(),
        };
        if let Some(name) = with_data {
            list.set(WITH_DATA, &name);
        }
        if with_busy {
            list.mark(BUSY);
        }
        let request_id = peers.next_request_id();
        self.requests.insert(request_id, OpenRequest { fan_out: id, id: request_id, node: to.node });
        self.partner_queries.sent += u64::from(matches!(group, Group::Partner(_)));
        if let Some(fan_out) = self.fan_outs.get_mut(&id) {
            fan_out.open.insert(request_id, group);
            fan_out.asked.insert(to.node);
        }
        cx.emit(Effect::SendRequest { request_id, to, request: Request::List(list), deadline, trace });
    }
}

/// Returns one supernode of each partner that may have a match, those with the most capacity first, and the
/// partners to skip. Leaves out the domain that the query came from.
fn partners_to_ask(
    now: Time,
    peers: &mut Peers,
    visibility: &VisibilityState,
    query: &ListQuery,
) -> (Vec<(Party, Group)>, SkippedPartners) {
    let wanted = query::filters_for_partners(&query.selector, query.viewer, visibility);
    let doubted = !query.exclude.is_empty();
    let mut asked = Vec::new();
    let mut skipped = SkippedPartners::default();
    let domains = visibility.partners_on().map(|partner| partner.domain.key);
    for domain in domains.filter(|domain| query.viewer != Viewer::Partner(*domain)) {
        let excluded = match query.with_data {
            // A digest shows only free capacity, and the offer with the data may have none.
            Some(_) => BTreeSet::new(),
            None => peers.supernodes_without_match(now, domain, &wanted, doubted),
        };
        let group = Group::Partner(domain);
        if let Some(party) = peers.choose(group, &excluded) {
            let most = peers.digest_of(now, &party.node).map_or(u32::MAX, |received| received.digest.most(&wanted));
            asked.push((Reverse(most), party, group));
        } else if !excluded.is_empty() {
            skipped.domains.insert(domain);
            skipped.supernodes.extend(excluded);
        }
    }
    asked.sort_by_key(|(most, ..)| *most);
    (asked.into_iter().map(|(_, party, group)| (party, group)).collect(), skipped)
}
