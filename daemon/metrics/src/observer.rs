//! Counts events and answers. It sees them in the agent's task, so it only counts.

use std::collections::{BTreeMap, BTreeSet};

use agent::{Batch, Event, Managers, Output, Watch};
use contract::ContractState;
use daemon_host::host::Observer;
use kernel::{ContractId, IntentId, NodeId, Span, Ticket, Time};
use rear_proto::{Response, local::Side};
use system::clock::Stopwatch;

use super::{Counted, Labels};

/// Maximum number of open requests. The agent never answers a node that has disconnected.
const MAX_OPEN: usize = 4096;

pub(super) struct Counting {
    counted: Counted,
    next: Box<dyn Observer>,
    /// The kind of each request without an answer, and the time since its arrival.
    open: BTreeMap<Ticket, (&'static str, Stopwatch)>,
    round_trip: Option<(NodeId, Span)>,
    /// The contracts in force, and the intents that don't run yet.
    live: BTreeSet<ContractId>,
    starting: BTreeSet<IntentId>,
    /// The lost replicas of each intent that are counted already.
    lost: BTreeMap<IntentId, u32>,
}

impl Counting {
    pub(super) fn new(counted: Counted, next: Box<dyn Observer>) -> Self {
        Self {
            counted,
            next,
            open: BTreeMap::new(),
            round_trip: None,
            live: BTreeSet::new(),
            starting: BTreeSet::new(),
            lost: BTreeMap::new(),
        }
    }

    fn answered(&mut self, ticket: Ticket, response: &Response) {
        let Some((kind, since)) = self.open.remove(&ticket) else { return };
        let outcome = match response {
            Response::Refused(refusal) => refusal.code().in_api().name(),
            _ => "ok",
        };
        let labels = vec![("kind", kind.to_owned()), ("outcome", outcome.to_owned())];
        self.counted.requests.get_or_create(&labels).inc();
        let labels: Labels = vec![("kind", kind.to_owned())];
        self.counted.request_duration.get_or_create(&labels).observe(since.elapsed().as_secs_f64());
    }

    fn contract_changed(&mut self, id: ContractId, managers: &Managers) {
        let Some(view) = managers.contract.contract(&id) else { return };
        if view.state.is_live() {
            self.live.insert(id);
        } else if self.live.remove(&id) {
            let labels = vec![("role", view.part.name().to_owned()), ("state", view.state.name().to_owned())];
            self.counted.contracts_ended.get_or_create(&labels).inc();
            if view.state == ContractState::Lost {
                let other = if view.role == Side::Consumer { view.seller } else { view.buyer };
                tracing::warn!(contract = %view.digest, %other, "a contract ended: the other party is not responding");
            }
        }
    }

    fn intent_changed(&mut self, id: IntentId, managers: &Managers) {
        let lost = managers.orchestrator.lost_replicas(&id);
        // A deleted intent has none.
        let counted = if lost == 0 { self.lost.remove(&id) } else { self.lost.insert(id, lost) };
        let new = lost.saturating_sub(counted.unwrap_or_default());
        if new > 0 {
            let name = managers.orchestrator.name(&id).unwrap_or_default();
            tracing::warn!(intent = %id, name, "an intent's replicas have lost their node; looking for a new \
                    provider for {new} of them");
        }
        self.counted.replicas_lost.inc_by(new.into());
        let Some((times, _)) = managers.orchestrator.times(&id) else { return };
        if times.running.is_none() {
            self.starting.insert(id);
            return;
        }
        if !self.starting.remove(&id) {
            return;
        }
        for (phase, from, to) in times.phases() {
            let labels: Labels = vec![("phase", phase.to_owned())];
            self.counted.phases.get_or_create(&labels).observe(to.minus(from).to_std().as_secs_f64());
        }
    }
}

impl Observer for Counting {
    fn before_event(&mut self, now: Time, event: Option<&Event>) {
        self.next.before_event(now, event);
        self.counted.events.inc();
        match event {
            Some(Event::Request { ticket, message, .. }) => {
                if self.open.len() >= MAX_OPEN {
                    self.open.pop_first();
                }
                self.open.insert(*ticket, (message.request.name(), Stopwatch::start()));
            }
            Some(Event::RoundTrip { peer, span }) => self.round_trip = Some((*peer, *span)),
            _ => {}
        }
    }

    fn after_decision(&mut self, now: Time, batch: &Batch, managers: &Managers) {
        self.next.after_decision(now, batch, managers);
        if let Some((peer, span)) = self.round_trip.take() {
            let realm = if managers.federation.own_domain().is_live(now, &peer) { "own" } else { "partner" };
            let labels: Labels = vec![("realm", realm.to_owned())];
            self.counted.round_trip.get_or_create(&labels).observe(span.to_std().as_secs_f64());
        }
        for output in &batch.outputs {
            match output {
                Output::Reply { ticket, response } => self.answered(*ticket, &response.answer),
                Output::Changed(Watch::Contract(id)) => self.contract_changed(*id, managers),
                Output::Changed(Watch::Intent(id)) => self.intent_changed(*id, managers),
                _ => {}
            }
        }
    }
}
