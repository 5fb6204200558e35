//! The manager: maps each input to its handler.

mod catalogue;
mod digests;
mod feed_state;
mod feeds;
mod inbox;
mod list_requests;
mod open_runs;
mod paths;
mod pull_runs;
mod query_targets;
mod querying;
mod resolving;
mod responses;
mod search;
mod subscribers;
mod zones;

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

use kernel::{ClockCorrection, NodeId, OutgoingRequestId, RateLimit, Rebase as _, Rng, Span, Time, Timers, Wake};
use manager_messages::{OfferQuery, Partner, ToDiscovery, ToRear};
use rear_proto::{
    RecordError, Request, Response, Selector, Table, Trace,
    flavour::Party,
    local::{Candidate, NodeIdentity, Realm},
    membership::Role,
};

use self::{feed_state::FeedState, open_runs::PullRuns, search::Search};
use crate::{
    addresses::MemberAddresses,
    answering::Queries,
    config::{Config, MINUTE},
    deferred::DeferredQueries,
    digests::Digests,
    endpoints::Endpoints,
    fan_out::{DiscoveryRequest, FanOut},
    index::{Index, Offer, OfferKey, OfferScope, Reception},
    messages::{Context, Effect, Input, LocalCaller},
    persistence::StoredCandidates,
    publishing, record,
    unreachable::Unreachable,
    view::{CandidateView, EndpointView, PartnerQueryCounts},
    visibility::{Viewer, VisibilityState},
};

/// Delay before expired candidates are swept out, so that many go at once; look-ups skip them already.
const SWEEP: Span = Span::secs(1);

/// Maximum average size of a provider's offers, in bytes on the wire, when it has the maximum number of offers.
const AVERAGE_OFFER_BYTES: usize = 2 << 10;

/// The Discovery Manager.
#[derive(Debug)]
pub struct Manager {
    config: Config,
    me: NodeId,
    rng: Rng,
    visibility: VisibilityState,
    index: Index,
    endpoints: Endpoints,
    addresses: MemberAddresses,
    unreachable: Unreachable,
    queries: Queries,
    /// Recent queries from nodes of other domains, per node.
    query_rates: RateLimit<NodeId>,
    stored_candidates: StoredCandidates,
    deferred: DeferredQueries,
    fan_outs: BTreeMap<u64, FanOut>,
    /// When to check each fan-out again.
    deadlines: Timers<u64>,
    /// When to query a second supernode.
    second_queries: Timers<u64>,
    /// Open requests: the fan-out and the remote node of each.
    requests: BTreeMap<OutgoingRequestId, (u64, NodeId)>,
    /// Retries of queries that a node refused because it did not know this node yet.
    retries: Timers<(u64, OutgoingRequestId, NodeId)>,
    next_fan_out: u64,
    next_request: u64,
    /// Recently rejected offers, and why.
    rejected_offers: VecDeque<(Candidate, String)>,
    /// Feeds of offers, sent and received.
    feed_state: FeedState,
    /// Capacity digests, sent to partners and received from them.
    digests: Digests,
    partner_queries: PartnerQueryCounts,
    pull_runs: Box<PullRuns>,
    /// Maximum age of the offers that REAR tries, by its last report.
    max_age: Span,
}

impl Manager {
    /// Creates a manager with an empty index.
    pub fn new(config: Config, me: NodeIdentity, rng: Rng) -> Self {
        Self {
            config,
            me: me.signer.id(),
            rng,
            visibility: VisibilityState::new(&me),
            index: Index::new(me.domain),
            endpoints: Endpoints::default(),
            addresses: MemberAddresses::default(),
            unreachable: Unreachable::default(),
            queries: Queries::default(),
            query_rates: RateLimit::new(MINUTE),
            stored_candidates: StoredCandidates::default(),
            deferred: DeferredQueries::default(),
            fan_outs: BTreeMap::new(),
            deadlines: Timers::default(),
            second_queries: Timers::default(),
            requests: BTreeMap::new(),
            retries: Timers::default(),
            next_fan_out: 0,
            next_request: 0,
            rejected_offers: VecDeque::new(),
            feed_state: FeedState::new(me.signer),
            digests: Digests::default(),
            partner_queries: PartnerQueryCounts::default(),
            pull_runs: Box::default(),
            max_age: Span(u64::MAX),
        }
    }

    /// Restores a stored candidate or subscription; ignores rows of other tables.
    ///
    /// # Errors
    /// When the row can't be read.
    pub fn restore(&mut self, table: Table, key: &[u8], value: &[u8]) -> Result<(), RecordError> {
        if table == Table::Subscriptions {
            return self.restore_pull(key, value);
        }
        if table == Table::Candidates {
            let (flavour, reception) = record::read(key, value)?;
            self.stored_candidates.restored((flavour.provider.node, flavour.id), flavour.epoch, reception.expires);
            self.index.put_candidate(flavour, reception);
        }
        Ok(())
    }

    /// Starts the manager and drops candidates that have expired meanwhile. REAR reports own offers.
    pub fn start(&mut self, now: Time, starts: u32, out: &mut Vec<Effect>) {
        let cx = &mut Context::new(now, out);
        self.feed_state.feeds.begin(starts);
        self.digests.begin(starts, now + self.config.digest_shrink);
        self.deferred.begin(now + self.config.first_contact);
        self.drop_future(cx);
        self.sweep(cx);
        self.enforce_limits(cx, None);
    }

    /// Returns the candidates that have not expired, oldest arrival first.
    pub fn candidates(&self, now: Time) -> impl Iterator<Item = CandidateView<'_>> {
        self.index.all(OfferScope::Others).filter_map(move |offer| {
            let Reception { seen, via, expires } = offer.reception?;
            (expires > now && !offer.is_stub()).then(|| CandidateView {
                flavour: &offer.flavour,
                seen_via: via,
                age: now.since(seen),
                expires_in: now.until(expires),
                round_trip_ms: self.endpoints.round_trip_ms(&offer.flavour.provider.node),
            })
        })
    }

    /// Returns how many offers of other nodes this node keeps as a catalogue.
    pub fn catalogued(&self) -> usize {
        self.feed_state.catalogue.count()
    }

    /// Returns how many offers this node has signed for catalogues since it started.
    pub const fn signatures(&self) -> u64 {
        self.feed_state.publishing.made()
    }

    /// Returns the known endpoints, by node.
    pub fn endpoints(&self) -> impl Iterator<Item = EndpointView<'_>> {
        self.endpoints.iter().map(|(node, endpoint)| EndpointView {
            node: *node,
            addresses: &endpoint.addresses,
            role: endpoint.role,
            realm: endpoint.realm,
            up: endpoint.up,
            round_trip_ms: self.endpoints.round_trip_ms(node),
            last_heard: endpoint.last_response,
            candidates: self.index.count_of(node),
            disbelieved: endpoint.rejected_offers,
        })
    }

    /// Returns a number for a new request.
    fn next_request_id(&mut self) -> OutgoingRequestId {
        let id = OutgoingRequestId(self.next_request);
        self.next_request += 1;
        id
    }

    // -- look-ups ----------------------------------------------------------------------------------------

    fn find(&self, now: Time, pick: &OfferQuery, k: usize, max_age: Span) -> Vec<Candidate> {
        let fresh = |offer: &Offer| {
            // A supernode doesn't query its members: their feeds report each change.
            let is_fed = self.visibility.is_supernode()
                && offer.flavour.domain.key == self.visibility.own_domain()
                && self.endpoints.get(&offer.flavour.provider.node).is_some_and(|provider| provider.up);
            offer.reception.is_some_and(|it| it.expires > now && (is_fed || now.since(it.seen) <= max_age))
        };
        match pick {
            OfferQuery::Matching(selector) => self.on_paths(now, selector, k, fresh),
            OfferQuery::Standby(selector) => {
                let search =
                    Search { viewer: Viewer::Me, scopes: &[OfferScope::Others], selector, sender: None, most: k };
                let busy = self.busy_offers(now, &search, |it| fresh(it.offer) && self.has_path(it.offer));
                let mut candidates = self.on_paths(now, selector, k, fresh);
                candidates.extend(self.candidates_on_paths(now, busy.iter().map(|it| it.offer).collect()));
                candidates
            }
            OfferQuery::WithData(name) => {
                let named = self.index.all(OfferScope::Others).filter(|offer| offer.is_named(*name));
                self.candidates_on_paths(now, named.filter(|it| fresh(it) && self.has_path(it)).take(k).collect())
            }
            // The caller named this flavour, so it may try it even if its provider seems unreachable.
            OfferQuery::Flavour(id, provider) => {
                let offers = self.index.with_id(*id).filter(|offer| fresh(offer)).take(k).collect();
                let mut candidates = self.candidates_on_paths(now, offers);
                candidates.retain(|it| {
                    provider.is_none_or(|node| node == it.flavour.provider.node || node == it.flavour.owner)
                });
                candidates
            }
        }
    }

    /// Returns a candidate for each path to the matching offers.
    fn on_paths(&self, now: Time, selector: &Selector, k: usize, usable: impl Fn(&Offer) -> bool) -> Vec<Candidate> {
        self.candidates_on_paths(now, self.matching(selector, k, |offer| usable(offer) && self.has_path(offer)))
    }

    fn matching(&self, selector: &Selector, k: usize, usable: impl Fn(&Offer) -> bool) -> Vec<&Offer> {
        let round_trip = |node: &NodeId| self.endpoints.round_trip_ms(node);
        let (matches, _) = self.index.matching(OfferScope::Others, selector, k, usable, round_trip);
        matches.into_iter().map(|found| found.offer).collect()
    }

    // -- endpoints --------------------------------------------------------------------------------------

    fn remove_endpoint(&mut self, cx: &mut Context<'_>, node: &NodeId) {
        self.endpoints.forget(node);
        let offers: Vec<OfferKey> = self.index.of_provider(node).collect();
        self.drop_all(cx, offers);
        // Stop waiting for this node's responses; late ones are ignored.
        for (request_id, id) in self.requests_to(node) {
            self.requests.remove(&request_id);
            self.replace_silent(cx, id, request_id, node);
            self.return_results(cx, id);
        }
    }

    /// Repeats open queries to a node that has just connected: the first attempt may have gone to its previous process.
    /// If the node did receive the first attempt, it gives the repeat the same response.
    fn repeat_queries(&mut self, cx: &mut Context<'_>, party: &Party) {
        for (request_id, id) in self.requests_to(&party.node) {
            if self.fan_outs.get(&id).is_some_and(|fan_out| fan_out.deadline > cx.now) {
                self.repeat_list(cx, id, request_id, party.clone());
            }
        }
    }

    /// Returns the open requests to a node, each with its fan-out.
    fn requests_to(&self, node: &NodeId) -> Vec<(OutgoingRequestId, u64)> {
        self.requests.iter().filter(|(_, (_, to))| to == node).map(|(request, (id, _))| (*request, *id)).collect()
    }

    /// Updates the partners; a supernode drops the offers of former partners.
    fn set_partners(&mut self, cx: &mut Context<'_>, partners: Arc<[Partner]>) {
        self.visibility.set_partners(partners);
        if self.visibility.is_supernode() {
            let is_partner = |offer: &&Offer| self.visibility.partner(&offer.flavour.domain.key).is_some();
            let left = self.index.all(OfferScope::Foreign).filter(|offer| !is_partner(offer));
            let left: Vec<OfferKey> = left.map(Offer::key).collect();
            self.drop_all(cx, left);
            self.end_pulls_of_former_partners(cx);
        }
        self.rename_domains();
    }

    /// Shows the offers of other domains under their present names.
    fn rename_domains(&mut self) {
        let renamed = |offer: &Offer| {
            let name = self.visibility.name_of(&offer.flavour.domain);
            (name != offer.flavour.domain.name).then(|| (offer.key(), name))
        };
        let renamed: Vec<_> = self.index.all(OfferScope::Foreign).filter_map(renamed).collect();
        for (key, name) in renamed {
            self.index.rename_domain(&key, name);
            self.feed_state.changed(key);
        }
    }

    // -- limits ------------------------------------------------------------------------------------------

    fn drop_all(&mut self, cx: &mut Context<'_>, keys: Vec<OfferKey>) {
        for key in keys {
            let offer = self.index.remove(&key);
            self.feed_state.dropped(key, offer.and_then(|offer| offer.reception));
            cx.emit_all(self.stored_candidates.removed(&key).map(Effect::Keep));
        }
    }

    /// Drops candidates over the limits, earliest expiry first.
    fn enforce_limits(&mut self, cx: &mut Context<'_>, provider: Option<&NodeId>) {
        if let Some(node) = provider {
            let is_supernode = self.endpoints.get(node).is_some_and(|endpoint| endpoint.role == Role::Supernode);
            let most = match is_supernode {
                true => self.config.candidates_per_supernode,
                false => self.config.candidates_per_provider,
            };
            let over = self.index.count_of(node).saturating_sub(most);
            let first: Vec<OfferKey> = self.index.of_provider(node).take(over).collect();
            self.drop_all(cx, first);
            // A provider with many large offers may have fewer of them.
            while self.index.size_of(node) > most.saturating_mul(AVERAGE_OFFER_BYTES).max(self.config.offer_bytes) {
                let first: Vec<OfferKey> = self.index.of_provider(node).take(1).collect();
                self.drop_all(cx, first);
            }
        }
        let most = match self.visibility.is_supernode() {
            true => self.config.candidates_at_supernode.max(self.config.candidates),
            false => self.config.candidates,
        };
        let over = self.index.count(OfferScope::Others).saturating_sub(most);
        if over > 0 {
            let first: Vec<OfferKey> = self.index.expiring().take(over).map(|(_, key)| key).collect();
            self.drop_all(cx, first);
        }
    }

    fn sweep(&mut self, cx: &mut Context<'_>) {
        let now = cx.now;
        let expired: Vec<OfferKey> =
            self.index.expiring().take_while(|(at, _)| *at <= now).map(|(_, key)| key).collect();
        self.drop_expired(cx, expired);
    }

    /// Drops candidates last seen in the future: the clock was wrong then, and they would stay too long.
    fn drop_future(&mut self, cx: &mut Context<'_>) {
        let now = cx.now;
        let is_future =
            |offer: &&Offer| offer.reception.is_some_and(|reception| reception.seen > now + publishing::SKEW);
        let future: Vec<OfferKey> = self.index.all(OfferScope::Others).filter(is_future).map(Offer::key).collect();
        self.drop_expired(cx, future);
    }

    fn drop_expired(&mut self, cx: &mut Context<'_>, keys: Vec<OfferKey>) {
        for key in &keys {
            if let Some(reception) = self.index.offer(key).and_then(|offer| offer.reception) {
                self.feed_state.expired(*key, &reception.via);
            }
        }
        self.drop_all(cx, keys);
    }

    fn next_sweep(&self) -> Option<Time> {
        self.index.expiring().next().map(|(at, _)| at + SWEEP)
    }

    /// Handles a message from another manager of this node.
    fn handle_message(&mut self, cx: &mut Context<'_>, message: ToDiscovery) {
        let now = cx.now;
        match message {
            ToDiscovery::OwnChanged(flavour) => {
                if self.visibility.learn(&flavour) {
                    self.rename_domains();
                }
                self.feed_state.changed((self.me, flavour.id));
                self.index.put_own(*flavour);
            }
            ToDiscovery::OwnGone(flavour) => {
                self.index.remove(&(self.me, flavour));
                self.feed_state.changed((self.me, flavour));
            }
            ToDiscovery::Find { request, pick, k, max_age } => {
                self.max_age = max_age;
                cx.emit(Effect::Rear(ToRear::Found { request, candidates: self.find(now, &pick, k, max_age) }));
            }
            ToDiscovery::Discover { request: number, selector, ceiling, k, exclude, with_data, standby, trace } => {
                let request = DiscoveryRequest { selector, ceiling, k, exclude, with_data, with_busy: standby, trace };
                self.discover(cx, LocalCaller::Rear(number), request);
            }
            ToDiscovery::Resolve { allocation, flavour, partition, returns, caller } => {
                self.resolve(cx, allocation, flavour, partition, returns, caller);
            }
            ToDiscovery::Path { node, news } => self.handle_path_news(now, node, news),
            ToDiscovery::Zones(zones) => self.set_zones(now, zones),
            ToDiscovery::Partners(partners) => {
                let before = self.visibility.viewers();
                self.set_partners(cx, partners);
                // A partner's list of supernodes may change often; it affects the acceptance of offers, but no viewer.
                if self.visibility.viewers() != before {
                    self.visibility_changed(now);
                }
            }
            ToDiscovery::Secret(secret) => {
                let resale = self.config.expose.iter().any(|rule| rule.resale);
                self.index.rename(secret, resale);
                self.visibility_changed(now);
            }
            ToDiscovery::EndpointUp { party, role, realm } => {
                if party.node != self.me {
                    self.endpoints.up(now, party.clone(), role, realm);
                    self.unreachable.remove(&party.node);
                    self.repeat_queries(cx, &party);
                    self.node_connected(now, &party, role, realm);
                    self.partner_connected(now, &party.node);
                    // A supernode does not query its own domain, so it keeps waiting for partners and catalogues.
                    if !(self.visibility.is_supernode() && realm == Realm::Own) {
                        self.deferred.reached(now + self.config.gather);
                    }
                }
            }
            ToDiscovery::EndpointDown { node } => self.node_disconnected(now, &node),
            ToDiscovery::EndpointGone { node } => {
                self.node_removed(cx, &node);
                self.remove_endpoint(cx, &node);
            }
        }
    }
}

impl kernel::Manager for Manager {
    type Input = Input;
    type Effect = Effect;

    fn handle(&mut self, now: Time, input: Input, out: &mut Vec<Effect>) {
        let cx = &mut Context::new(now, out);
        match input {
            Input::Manager(message) => self.handle_message(cx, message),
            Input::OuterAddresses(addresses) => self.visibility.outer_addresses = addresses,
            Input::Named { domain, addresses } => {
                if self.visibility.named(domain, addresses) {
                    self.rename_domains();
                    self.visibility_changed(now);
                }
            }
            Input::Discover { ticket, selector, k, explain } => {
                let request = DiscoveryRequest {
                    selector,
                    ceiling: None,
                    k,
                    exclude: Vec::new(),
                    with_data: None,
                    with_busy: false,
                    trace: Trace::None,
                };
                self.discover(cx, LocalCaller::Operator { ticket, explain }, request);
            }
            Input::PeerRequest { ticket, from, caller, request, trace } => match *request {
                Request::List(list) => {
                    if let Err(refusal) = self.handle_list(cx, ticket, from, caller, list, trace) {
                        cx.emit(Effect::Reply { ticket, answer: refusal.into() });
                    }
                }
                request => {
                    let answer = self.handle_offer_message(cx, from, caller, request).unwrap_or_else(Response::from);
                    cx.emit(Effect::Reply { ticket, answer });
                }
            },
            Input::PeerResponse { request_id, from, answer, took } => {
                if answer.is_ok() {
                    self.unreachable.remove(&from);
                }
                self.handle_response(cx, request_id, from, answer, took)
            }
            Input::PullCommand { ticket, command } => self.handle_pull_command(cx, ticket, command),
        }
        self.mark_changed_offers(now);
    }

    fn clock_set(&mut self, set: &ClockCorrection, out: &mut Vec<Effect>) {
        self.index.rebase(set);
        self.endpoints.rebase(set);
        self.addresses.rebase(set);
        self.unreachable.rebase(set);
        self.queries.rebase(set);
        self.query_rates.rebase(set);
        self.stored_candidates.rebase(set);
        self.deferred.rebase(set);
        self.fan_outs.rebase(set);
        self.deadlines.rebase(set);
        self.second_queries.rebase(set);
        self.retries.rebase(set);
        self.feed_state.rebase(set);
        self.digests.rebase(set);
        out.extend(self.pull_runs.follow_clock(set).into_iter().map(Effect::Keep));
    }

    fn next_wake(&self) -> Option<Wake> {
        [
            self.deadlines.first().map(|(at, _)| (at, "list-deadline")),
            self.second_queries.first().map(|(at, _)| (at, "second-supernode")),
            self.retries.first().map(|(at, _)| (at, "ask-again")),
            self.next_sweep().map(|at| (at, "candidate-expiry")),
            self.stored_candidates.due().map(|at| (at, "save-candidates")),
            self.deferred.due().map(|at| (at, "first-contact")),
            self.next_feed_wake(),
            self.addresses.next_wake(),
            self.digests.due().map(|at| (at, "capacity-digests")),
            self.pull_runs.pulls.next_wake().map(|at| (at, "subscriptions")),
        ]
        .into_iter()
        .flatten()
        .min()
    }

    fn wake(&mut self, now: Time, out: &mut Vec<Effect>) {
        let cx = &mut Context::new(now, out);
        self.retry_unknown(cx);
        while let Some(id) = self.second_queries.due(now) {
            self.send_second_query(cx, id);
        }
        while let Some(id) = self.deadlines.due(now) {
            self.return_results(cx, id);
            self.accept_late_responses(now, id);
        }
        if self.deferred.due().is_some_and(|at| at <= now) {
            self.send_deferred(cx);
        }
        if self.next_sweep().is_some_and(|at| at <= now) {
            self.sweep(cx);
        }
        cx.emit_all(
            self.stored_candidates.rows(now, &self.index, self.config.save_every).into_iter().map(Effect::Keep),
        );
        self.mark_changed_offers(now);
        self.send_due(cx);
        self.send_digests(cx);
        self.start_due_pulls(cx);
        cx.emit_all(std::iter::from_fn(|| self.addresses.begin_test(now)).map(Effect::TestAddresses));
    }
}

fn candidate(offer: &Offer) -> Option<Candidate> {
    let Reception { seen, via, .. } = offer.reception?;
    Some(Candidate { flavour: (*offer.flavour).clone(), seen, via })
}
