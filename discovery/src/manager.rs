//! The manager: passes each input to the parts that it concerns.
//!
//! `requests.rs` handles the requests of other nodes, `subscribing.rs` subscribes to their feeds, and `view.rs` has the
//! tables that other crates read.

mod requests;
mod subscribing;
mod view;

use std::sync::Arc;

use kernel::{ClockCorrection, NodeId, RateLimit, Rebase as _, Rng, Time, Wake};
use manager_messages::{ToDiscovery, ToRear};
use rear_proto::{
    RecordError, Request, Response, Table, Trace,
    flavour::Party,
    local::{NodeIdentity, Realm},
    membership::Role,
};

use crate::{
    advertiser::Advertiser,
    answers::Answers,
    config::{Config, MINUTE},
    digests::Digests,
    messages::{Context, Effect, Input, LocalCaller, PeerResponse},
    offers::{OfferChanges, Offers},
    peers::Peers,
    pull_runs::PullRuns,
    searches::{DiscoveryRequest, Searches},
    subscriptions::Subscriptions,
};

/// The Discovery Manager.
#[derive(Debug)]
pub struct Manager {
    config: Arc<Config>,
    peers: Peers,
    offers: Offers,
    answers: Answers,
    searches: Searches,
    advertiser: Advertiser,
    digests: Digests,
    subscriptions: Subscriptions,
    pull_runs: Box<PullRuns>,
    /// Limits the rate of feed messages, digests and subscriptions from each node of another domain.
    message_rates: RateLimit<NodeId>,
}

impl Manager {
    /// Creates a manager with an empty index.
    pub fn new(config: Config, me: NodeIdentity, rng: Rng) -> Self {
        let config = Arc::new(config);
        Self {
            peers: Peers::new(rng),
            offers: Offers::new(config.clone(), &me),
            answers: Answers::new(config.clone()),
            searches: Searches::new(config.clone()),
            advertiser: Advertiser::new(config.clone(), me.signer),
            digests: Digests::new(config.clone()),
            subscriptions: Subscriptions::default(),
            pull_runs: Box::new(PullRuns::new(config.clone())),
            message_rates: RateLimit::new(MINUTE),
            config,
        }
    }

    /// Restores a stored candidate or subscription; ignores rows of other tables.
    ///
    /// # Errors
    /// When the row can't be read.
    pub fn restore(&mut self, table: Table, key: &[u8], value: &[u8]) -> Result<(), RecordError> {
        if table == Table::Subscriptions {
            return self.pull_runs.restore(key, value);
        }
        if table == Table::Candidates {
            return self.offers.restore(key, value);
        }
        Ok(())
    }

    /// Starts the manager, and drops the restored candidates that expired while the node was stopped.
    ///
    /// `starts` counts how often this node has started. The node's own offers aren't restored: REAR reports them.
    pub fn start(&mut self, now: Time, starts: u32, out: &mut Vec<Effect>) {
        let cx = &mut Context::new(now, out);
        self.advertiser.start(starts);
        self.digests.begin(starts, now + self.config.digest_shrink);
        self.searches.start(now);
        self.offers.members.started = now;
        self.offers.drop_future(cx, &self.subscriptions);
        self.offers.sweep(cx, &self.subscriptions);
        // Without a provider, only the limit for the whole index applies.
        self.offers.enforce_limits(cx, &self.peers, None);
    }

    /// Ends the feeds, subscription and digests of a node that is unreachable. Its offers stay until they expire.
    fn endpoint_down(&mut self, now: Time, node: &NodeId) {
        self.peers.endpoints.down(now, node);
        self.peers.drop_digest(node);
        self.advertiser.node_disconnected(now, &self.peers, &self.offers, node);
        self.offers.sender_left(node);
        self.subscriptions.end(node);
        self.digests.close(node);
    }

    /// Handles a node that has connected, moved or restarted.
    ///
    /// The node may have lost its state, so the feeds, the subscription and the digests that involve it start again.
    fn endpoint_up(&mut self, cx: &mut Context<'_>, party: &Party, role: Role, realm: Realm) {
        self.peers.endpoints.up(cx.now, party.clone(), role, realm);
        self.peers.reached(&party.node);
        self.offers.members.note_absence(cx, party.node, false);
        self.searches.node_connected(cx, &mut self.peers, &self.offers, party, realm);
        self.peers.drop_digest(&party.node);
        self.advertiser.node_connected(cx.now, &self.peers, &self.offers, party, role, realm);
        self.subscriptions.end(&party.node);
        self.subscribe(cx.now, party, realm);
        self.digests.close(&party.node);
        self.digests.start_or_stop_sending(cx.now, &self.peers, &self.offers, &party.node);
    }

    /// Tells the feeds and digests that the set of offers that each viewer may see could have changed.
    fn visibility_changed(&mut self, now: Time) {
        self.advertiser.visibility_changed(now, &self.offers);
        self.digests.review_partners(now, &self.peers, &self.offers);

        // Subscriptions are configured by the partner's name, so another one may apply once a partner is renamed.
        let connected: Vec<_> = self
            .peers
            .endpoints
            .iter()
            .filter(|(_, endpoint)| endpoint.up)
            .map(|(node, endpoint)| (endpoint.party(node), endpoint.realm))
            .collect();
        for (party, realm) in connected {
            self.subscribe(now, &party, realm);
        }
    }

    /// Tells the feeds and digests which offers have changed.
    fn pass_on_changes(&mut self, now: Time) {
        let OfferChanges { index, catalogue } = self.offers.take_changes();
        if !catalogue.is_empty() {
            self.advertiser.catalogue_changed(now, &self.offers, &catalogue);
        }
        if !index.is_empty() {
            self.digests.update(now, &self.offers, &index);
            self.advertiser.offers_changed(now, &self.offers, &index);
        }
    }

    /// Passes a response to the part that has sent the request.
    fn handle_response(&mut self, cx: &mut Context<'_>, response: PeerResponse) {
        if response.answer.is_ok() {
            self.peers.reached(&response.from);
        }

        // Each part recognises the ids of its own requests, and returns `false` for any other response.
        let is_handled = self.advertiser.handle_response(cx.now, &response)
            || self.digests.handle_response(cx.now, &response)
            || self.handle_subscription_response(cx, &response)
            || self.pull_runs.handle_response(cx, &mut self.peers, &mut self.offers, &response);
        if !is_handled {
            self.searches.handle_response(cx, &mut self.peers, &mut self.offers, &mut self.answers, response);
        }
    }

    /// Handles a message from another manager of this node.
    fn handle_message(&mut self, cx: &mut Context<'_>, message: ToDiscovery) {
        let now = cx.now;
        match message {
            ToDiscovery::OwnChanged(flavour) => self.offers.put_own(*flavour),
            ToDiscovery::OwnGone(flavour) => self.offers.remove_own(flavour),
            ToDiscovery::Find { request, pick, k, max_age } => {
                self.searches.note_max_age(max_age);
                let candidates = self.offers.find(now, &self.peers, &pick, k, max_age);
                cx.emit(Effect::Rear(ToRear::Found { request, candidates }));
            }
            ToDiscovery::Discover { request: number, selector, ceiling, k, exclude, with_data, standby, trace } => {
                let request = DiscoveryRequest { selector, ceiling, k, exclude, with_data, with_busy: standby, trace };
                let caller = LocalCaller::Rear(number);
                self.searches.discover(cx, &mut self.peers, &mut self.offers, &mut self.answers, caller, request);
            }
            ToDiscovery::Resolve { allocation, flavour, partition, returns, caller } => {
                let (route, quota_order) = self.offers.resolve(now, &self.peers, flavour, partition, returns, caller);
                cx.emit(Effect::Resolved { allocation, quota_order, route });
            }
            ToDiscovery::Path { node, news } => self.peers.handle_path_news(now, node, news),
            ToDiscovery::Zones(zones) => {
                if self.offers.set_zones(zones) {
                    self.visibility_changed(now);
                }
            }
            ToDiscovery::Partners(partners) => {
                let before = self.offers.visibility().viewers();
                self.offers.set_partners(cx, partners);
                if self.offers.visibility().is_supernode() {
                    self.pull_runs.end_former_partners(cx, &self.offers);
                }
                // A partner's list of supernodes may change often. The list decides which offers are accepted, but not
                // what a viewer sees, so `viewers` leaves it out.
                if self.offers.visibility().viewers() != before {
                    self.visibility_changed(now);
                }
            }
            ToDiscovery::Secret(secret) => {
                self.offers.set_secret(secret);
                self.visibility_changed(now);
            }
            ToDiscovery::EndpointUp { party, .. } if party.node == self.offers.me() => {}
            ToDiscovery::EndpointUp { party, role, realm } => self.endpoint_up(cx, &party, role, realm),
            ToDiscovery::EndpointDown { node } => {
                self.endpoint_down(now, &node);
                self.offers.members.note_absence(cx, node, true);
            }
            ToDiscovery::EndpointGone { node } => {
                self.endpoint_down(now, &node);
                self.peers.endpoints.forget(&node);
                self.offers.remove_sender(cx, &node);
                self.searches.node_removed(cx, &mut self.peers, &self.offers, &mut self.answers, &node);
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
            Input::OuterAddresses(addresses) => self.offers.set_outer_addresses(addresses),
            Input::Named { domain, addresses } => {
                if self.offers.set_names(domain, addresses) {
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
                let caller = LocalCaller::Operator { ticket, explain };
                self.searches.discover(cx, &mut self.peers, &mut self.offers, &mut self.answers, caller, request);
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
                self.handle_response(cx, PeerResponse { request_id, from, answer, took });
            }
            Input::PullCommand { ticket, command } => {
                self.pull_runs.handle_command(cx, &mut self.peers, &self.offers, ticket, command)
            }
        }
        self.pass_on_changes(now);
    }

    fn clock_set(&mut self, set: &ClockCorrection, out: &mut Vec<Effect>) {
        self.peers.rebase(set);
        self.offers.rebase(set);
        self.answers.rebase(set);
        self.searches.rebase(set);
        self.advertiser.rebase(set);
        self.subscriptions.rebase(set);
        self.message_rates.rebase(set);
        self.digests.rebase(set);
        for row in self.pull_runs.follow_clock(set) {
            out.push(Effect::Keep(row));
        }
    }

    fn next_wake(&self) -> Option<Wake> {
        [
            self.searches.next_wake(),
            self.offers.next_wake(),
            self.advertiser.next_wake(),
            self.subscriptions.due().map(|(at, _)| (at, "subscriptions")),
            self.peers.addresses.next_wake(),
            self.digests.due().map(|at| (at, "capacity-digests")),
            self.pull_runs.pulls().next_wake().map(|at| (at, "subscriptions")),
        ]
        .into_iter()
        .flatten()
        .min()
    }

    fn wake(&mut self, now: Time, out: &mut Vec<Effect>) {
        let cx = &mut Context::new(now, out);
        self.searches.wake(cx, &mut self.peers, &mut self.offers, &mut self.answers);
        self.offers.wake(cx, &self.subscriptions);
        self.pass_on_changes(now);
        self.advertiser.send_due(cx, &mut self.peers, &self.offers);
        self.send_subscriptions(cx);
        self.digests.send_due(cx, &mut self.peers, &self.offers);
        self.pull_runs.start_due(cx, &mut self.peers, &self.offers);
        while let Some(member) = self.peers.addresses.begin_test(now) {
            cx.emit(Effect::TestAddresses(member));
        }
    }
}
