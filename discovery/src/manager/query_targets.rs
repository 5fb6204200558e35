//! Chooses the endpoints for a query: the domain's supernode, or else its catalogues, and some neighbours; at a
//! supernode, partners and catalogues.

use std::collections::BTreeSet;

use kernel::{FlavourId, NodeId, QueryId, Span, Time};
use rear_proto::{
    Extensions, Request, Trace,
    extensions::{
        Extended as _,
        list_flavours::{BUSY, WITH_DATA},
    },
    flavour::Party,
    limits::MAX_EXCLUDED,
    message::{List, Scope},
};

use super::{Manager, digests::SkippedPartners};
use crate::{
    answering,
    endpoints::Group,
    fan_out::ListQuery,
    index::{Offer, OfferScope},
    messages::{Context, Effect},
    visibility::Viewer,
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

impl Manager {
    /// Returns the endpoints for a query.
    pub(super) fn targets(&mut self, now: Time, query: &ListQuery) -> Targets {
        if self.visibility.is_supernode() {
            return self.foreign_targets(now, query);
        }
        let supernode = self.endpoints.best(Group::Supernode, &BTreeSet::new(), &mut self.rng);
        let most = if supernode.is_some() { self.config.neighbours } else { self.config.endpoints };
        let (neighbours, count) = self.endpoints.choose_neighbours(most, self.config.explore.min(most), &mut self.rng);
        let catalogues: Vec<Party> = match supernode {
            Some(_) => Vec::new(),
            None => self.endpoints.all(Group::Catalogue).collect(),
        };
        // The supernode also knows the offers of the neighbours that are not queried. A catalogue may lack some.
        let partial = supernode.is_none() && neighbours.len() < count;
        let hubs = supernode.into_iter().map(|party| (party, Group::Supernode));
        let hubs = hubs.chain(catalogues.into_iter().map(|party| (party, Group::Catalogue)));
        let neighbours = neighbours.into_iter().map(|party| (party, Group::Neighbour));
        Targets { to: hubs.chain(neighbours).collect(), partial, skipped: SkippedPartners::default() }
    }

    /// Returns one supernode of each partner that may have a match, except the sender's domain, and the catalogues.
    fn foreign_targets(&mut self, now: Time, query: &ListQuery) -> Targets {
        let (mut to, skipped) =
            if self.config.ask_partners { self.partners_to_ask(now, query) } else { Default::default() };
        to.extend(self.endpoints.all(Group::Catalogue).map(|party| (party, Group::Catalogue)));
        Targets { to, partial: false, skipped }
    }

    /// Queries all endpoints in parallel.
    pub(super) fn ask_targets(&mut self, cx: &mut Context<'_>, id: u64, targets: Vec<(Party, Group)>) {
        let Some(trace) = self.fan_outs.get(&id).map(|fan_out| fan_out.route.trace) else { return };
        let supernode = targets.iter().find(|(_, group)| *group == Group::Supernode).map(|(party, _)| party.node);
        for (to, group) in targets {
            // If a supernode is queried, only its steps are added to the trace.
            let trace = if supernode.is_some() && group == Group::Neighbour { Trace::None } else { trace };
            self.send_list(cx, id, to, group, None, trace);
        }
        if let Some(supernode) = supernode {
            let usual = self.endpoints.p95_response_time(&supernode);
            let wait = usual.unwrap_or_else(|| self.config.list_deadline.divided(4)).max(self.config.hedge_least);
            self.second_queries.set(id, cx.now + wait);
        }
    }

    /// Queries a second supernode if the first is slower than usual, and the skipped partners if the others have not
    /// returned enough yet.
    pub(super) fn send_second_query(&mut self, cx: &mut Context<'_>, id: u64) {
        let Some(fan_out) = self.fan_outs.get(&id) else { return };
        if !fan_out.skipped_partners.is_empty() {
            return self.query_skipped(cx, id);
        }
        if !fan_out.waits_for_supernode() || fan_out.deadline <= cx.now {
            return;
        }
        let second = self.endpoints.best(Group::Supernode, &fan_out.asked, &mut self.rng);
        if let Some(second) = second {
            let query = QueryId(self.rng.bytes());
            self.send_list(cx, id, second, Group::Supernode, Some(query), Trace::None);
        }
    }

    /// Queries another endpoint of the same group after a failure, if there is one and enough time.
    pub(super) fn query_replacement(&mut self, cx: &mut Context<'_>, id: u64, failed: &NodeId, group: Option<Group>) {
        self.endpoints.failed(failed);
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
                answering::filters_for_partners(&fan_out.query.selector, fan_out.query.viewer, &self.visibility);
            excluded.extend(self.supernodes_without_match(cx.now, domain, &wanted, !fan_out.query.exclude.is_empty()));
        }
        if let Some(other) = self.endpoints.best(group, &excluded, &mut self.rng) {
            let query = QueryId(self.rng.bytes());
            self.send_list(cx, id, other, group, Some(query), trace);
        }
    }

    /// Sends a query, with the fan-out's id or another one.
    pub(super) fn send_list(
        &mut self,
        cx: &mut Context<'_>,
        id: u64,
        to: Party,
        group: Group,
        query: Option<QueryId>,
        trace: Trace,
    ) {
        let Some(fan_out) = self.fan_outs.get(&id) else { return };
        let (query, mut trail) = match query {
            Some(query) => (query, Vec::new()),
            None => (fan_out.route.query, fan_out.route.trail.clone()),
        };
        trail.push(answering::trail_mark(&query, &self.me));
        let (scope, hops_left) = match group {
            Group::Neighbour | Group::Catalogue => (Scope::Own, 0),
            Group::Supernode | Group::Partner(_) => (Scope::Partners, fan_out.query.hops_left),
        };
        let ListQuery { selector, exclude, with_data, with_busy, .. } = self.query_for(&fan_out.query, group);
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
        let request_id = self.next_request_id();
        self.requests.insert(request_id, (id, to.node));
        self.partner_queries.sent += u64::from(matches!(group, Group::Partner(_)));
        if let Some(fan_out) = self.fan_outs.get_mut(&id) {
            fan_out.open.insert(request_id, group);
            fan_out.asked.insert(to.node);
        }
        cx.emit(Effect::SendRequest { request_id, to, request: Request::List(list), deadline, trace });
    }

    /// Returns a query in the form for a group: selector and excluded ids are translated across the border, and ids
    /// without a translation are left out.
    pub(super) fn query_for(&self, query: &ListQuery, group: Group) -> ListQuery {
        let to = match group {
            Group::Neighbour | Group::Supernode => return query.clone(),
            // Plain nodes know only the catalogues of their own domain, where the ids are the same.
            Group::Catalogue if !self.visibility.is_supernode() => return query.clone(),
            Group::Partner(domain) => Some(domain),
            Group::Catalogue => None,
        };
        let is_theirs = |offer: &&Offer| {
            self.index.scope_of(offer) == OfferScope::Foreign
                && to.is_none_or(|domain| offer.flavour.domain.key == domain)
        };
        let exclude = query
            .exclude
            .iter()
            .flat_map(|id| self.offers_by_id(query.viewer, *id))
            .filter(is_theirs)
            .map(|offer| offer.flavour.id)
            .collect();
        let selector = answering::filters_for_partners(&query.selector, query.viewer, &self.visibility);
        ListQuery { selector, exclude, ..query.clone() }
    }

    /// Returns the offers that have this id for a viewer.
    fn offers_by_id(&self, viewer: Viewer, id: FlavourId) -> Box<dyn Iterator<Item = &Offer> + '_> {
        match viewer {
            Viewer::Me => Box::new(self.index.with_id(id)),
            Viewer::Member => Box::new(self.index.by_inward_id(id)),
            Viewer::Partner(_) => Box::new(self.index.by_outward_id(id)),
        }
    }
}
