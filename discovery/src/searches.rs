//! Searches: queries that this node sends to others, for a caller here or for another node's query.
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
    /// When to query a second supernode.
    second_queries: Timers<u64>,
    requests: BTreeMap<OutgoingRequestId, OpenRequest>,
    /// Retries of queries that a node refused because it did not know this node yet.
    retries: Timers<OpenRequest>,
    partner_queries: PartnerQueryCounts,
    /// Maximum age of the offers that REAR tries, by its last report.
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

    /// Starts to defer queries, until the first connection.
    pub(crate) fn start(&mut self, now: Time) {
        self.deferred.begin(now + self.config.first_contact);
    }

    /// Repeats open queries to a node that has just connected: the first attempt may have gone to its previous process.
    /// If the node did receive the first attempt, it gives the repeat the same response.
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
        // A supernode does not query its own domain, so it keeps waiting for partners and catalogues.
        if !(offers.visibility().is_supernode() && realm == Realm::Own) {
            self.deferred.reached(cx.now + self.config.gather);
        }
    }

    /// Stops waiting for a node's responses; late ones are ignored.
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
        // These nodes did not know this node yet.
        while let Some(request) = self.retries.due(now) {
            if self.group_of(request).is_none() {
                continue;
            }
            match peers.endpoints.get(&request.node).filter(|endpoint| endpoint.up) {
                Some(endpoint) => {
                    let party = endpoint.party(&request.node);
                    self.repeat_list(cx, peers, offers, request, party);
                }
                None => self.replace_silent(cx, peers, offers, request),
            }
            self.return_results(cx, peers, offers, answers, request.fan_out);
        }
        while let Some(id) = self.second_queries.due(now) {
            // The skipped partners get their turn if the others have not returned enough yet.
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
                self.fan_out(cx, peers, offers, answers, unsent, now.until(deadline).min(self.config.list_deadline));
            }
        }
    }
}
