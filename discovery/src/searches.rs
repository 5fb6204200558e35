//! Searches: the queries that this node sends to other nodes, for a local caller or on behalf of another node's query.
//!
//! A *fan-out* is one query that is sent to several endpoints in parallel. Callers with equal queries share a fan-out.
//! A partner is *skipped* if its capacity digest rules out a match. It is only queried if nobody else has a match.
//!
//! | file | contents |
//! |---|---|
//! | `fan_out.rs`, `deferred.rs` | a query in progress; queries that wait for the first connection |
//! | `start.rs` | starts or joins a fan-out |
//! | `targets.rs` | chooses the endpoints, and sends them the query |
//! | `responses.rs` | handles their responses and failures |
//! | `results.rs` | returns the results to the callers |

mod deferred;
mod fan_out;
mod responses;
mod results;
mod start;
mod targets;

use std::{collections::BTreeMap, sync::Arc};

use kernel::{NodeId, OutgoingRequestId, Span, Time, Timers, Wake};
use rear_proto::{flavour::Party, local::Realm};

use self::{
    deferred::{DeferredQueries, DeferredQuery},
    fan_out::{FanOut, OpenRequest},
};
pub(crate) use self::{fan_out::DiscoveryRequest, results::partners_without_match};
use crate::{
    answers::Answers, config::Config, messages::Context, offers::Offers, peers::Peers, view::PartnerQueryCounts,
};

#[derive(Debug, Default)]
pub(crate) struct Searches {
    config: Arc<Config>,
    deferred: DeferredQueries,
    fan_outs: BTreeMap<u64, FanOut>,
    next_fan_out: u64,
    /// When to check each fan-out again.
    deadlines: Timers<u64>,
    /// When each fan-out queries a second supernode, or the partners that it has skipped.
    second_queries: Timers<u64>,
    /// The requests that haven't had a response yet.
    requests: BTreeMap<OutgoingRequestId, OpenRequest>,
    /// Retries of queries that a node refused because it did not know this node yet.
    retries: Timers<OpenRequest>,
    partner_queries: PartnerQueryCounts,
    /// Maximum age of the offers that REAR is willing to try, as stated in its latest `Find`.
    max_age: Span,
}

kernel::rebase!(Searches: deferred, fan_outs, deadlines, second_queries, retries);

impl Searches {
    pub(crate) fn new(config: Arc<Config>) -> Self {
        Self { config, max_age: Span(u64::MAX), ..Self::default() }
    }

    pub(crate) const fn partner_queries(&self) -> PartnerQueryCounts {
        self.partner_queries
    }

    pub(crate) const fn note_max_age(&mut self, max_age: Span) {
        self.max_age = max_age;
    }

    /// Starts the period in which queries wait for the node's first connection.
    pub(crate) fn start(&mut self, now: Time) {
        self.deferred.begin(now + self.config.first_contact);
    }

    /// Repeats the open queries to a node that has just connected, since the first attempt may have gone to the node's
    /// previous process. If the node did receive the first attempt, it gives the repeat the same response.
    pub(crate) fn node_connected(
        &mut self,
        cx: &mut Context<'_>,
        peers: &mut Peers,
        offers: &Offers,
        party: &Party,
        realm: Realm,
    ) {
        for request in self.requests_to(&party.node) {
            if self.fan_outs.get(&request.fan_out).is_some_and(|fan_out| fan_out.deadline > cx.now) {
                self.repeat_list(cx, peers, offers, request, party.clone());
            }
        }

        // A supernode doesn't query its own domain, so its deferred queries keep waiting for a partner or a catalogue.
        let can_be_queried = !offers.visibility().is_supernode() || realm != Realm::Own;
        if can_be_queried {
            self.deferred.reached(cx.now + self.config.gather);
        }
    }

    /// Stops waiting for the responses of a node that has been removed. Any that still arrive are ignored.
    pub(crate) fn node_removed(
        &mut self,
        cx: &mut Context<'_>,
        peers: &mut Peers,
        offers: &Offers,
        answers: &mut Answers,
        node: &NodeId,
    ) {
        for request in self.requests_to(node) {
            self.requests.remove(&request.id);
            self.replace_silent(cx, peers, offers, request);
            self.return_results(cx, peers, offers, answers, request.fan_out);
        }
    }

    /// Returns the open requests to a node.
    fn requests_to(&self, node: &NodeId) -> Vec<OpenRequest> {
        self.requests.values().filter(|request| request.node == *node).copied().collect()
    }

    pub(crate) fn next_wake(&self) -> Option<Wake> {
        let wakes = [
            self.deadlines.first().map(|(at, _)| (at, "list-deadline")),
            self.second_queries.first().map(|(at, _)| (at, "second-supernode")),
            self.retries.first().map(|(at, _)| (at, "ask-again")),
            self.deferred.due().map(|at| (at, "first-contact")),
        ];
        wakes.into_iter().flatten().min()
    }

    pub(crate) fn wake(&mut self, cx: &mut Context<'_>, peers: &mut Peers, offers: &mut Offers, answers: &mut Answers) {
        let now = cx.now;

        // Repeat the queries that were refused because their receiver didn't know this node yet.
        while let Some(request) = self.retries.due(now) {
            let is_still_open = self.group_of(request).is_some();
            if !is_still_open {
                continue;
            }
            match peers.endpoints.get(&request.node) {
                Some(endpoint) if endpoint.up => {
                    let party = endpoint.party(&request.node);
                    self.repeat_list(cx, peers, offers, request, party);
                }
                Some(_) | None => self.replace_silent(cx, peers, offers, request),
            }
            self.return_results(cx, peers, offers, answers, request.fan_out);
        }

        // One timer serves two purposes: only a supernode skips partners, and only other nodes query a supernode of
        // their own domain.
        while let Some(id) = self.second_queries.due(now) {
            if self.fan_outs.get(&id).is_some_and(|fan_out| !fan_out.skipped_partners.is_empty()) {
                self.query_skipped(cx, peers, offers, answers, id);
            } else {
                self.send_second_query(cx, peers, offers, id);
            }
        }

        while let Some(id) = self.deadlines.due(now) {
            self.return_results(cx, peers, offers, answers, id);
            self.accept_late_responses(now, id);
        }

        if self.deferred.due().is_some_and(|at| at <= now) {
            for DeferredQuery { unsent, deadline, .. } in self.deferred.take() {
                let timeout = now.until(deadline).min(self.config.list_deadline);
                self.fan_out(cx, peers, offers, answers, unsent, timeout);
            }
        }
    }
}
