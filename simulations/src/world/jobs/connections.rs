//! Connections between executors and workers. One keeps the order of its data, and lasts while all routers of its contract do.

use std::collections::BTreeSet;

use kernel::{ContractId, RequestId, Span};
use orchestrator::messages::{SlotNews, WorkerPlace};
use rear_proto::{
    local::Placement,
    tasks::{Brief, Plan, Progress},
};
use vfabric::messages::Instance;

use super::{
    Step,
    worker::{TaskResult, heartbeat, is_interrupted},
};
use crate::{
    plan::NodeNo,
    world::{World, channel::next_hop},
};

/// More hops than any channel has.
const MAX_HOPS: usize = 16;

#[derive(Debug)]
pub(super) struct Connection {
    slot: (NodeNo, RequestId),
    process: u64,
    latency: Span,
    heartbeat: Span,
}

/// The data in a connection.
#[derive(Debug)]
pub(super) enum Payload {
    Plan {
        plan: Plan,
        interrupts: bool,
    },
    /// The runs whose results the worker may remove.
    Confirm(BTreeSet<u64>),
    /// The provider is stopping the worker.
    Leaving,
    /// News for the executor, each result with its run.
    News(Vec<(SlotNews, Option<u64>)>),
}

impl World {
    /// Opens a connection to a worker, if it runs and can be reached; returns its number.
    pub(super) fn open_connection(
        &mut self,
        slot: (NodeNo, RequestId),
        place: &WorkerPlace,
        brief: &Brief,
    ) -> Option<u64> {
        let (provider, instance) = self.reach(slot.0, place)?;
        let process = self.jobs.process_of(provider, &instance)?;
        let connection = self.jobs.number();
        let progress = self.jobs.worker(process)?.connect(connection, brief.lease);
        self.jobs.worker(process)?.job = self.jobs.slots.get(&slot).map(|served| served.intent);
        self.name_job(process, brief.key);
        let link = if self.domain(slot.0) == self.domain(provider) { self.links.inside } else { self.links.between };
        let latency = link.latency.draw(&mut self.rng);
        // Heartbeats would take most of the time of a long replay, so there they grow with the lease.
        let least = if self.jobs.work.is_empty() { Span::ZERO } else { brief.lease.divided(12) };
        let heartbeat = heartbeat(brief.lease).max(least);
        self.jobs.connections.insert(connection, Connection { slot, process, latency, heartbeat });
        self.schedule_step(heartbeat, Step::Beat { connection });
        self.send_payload(connection, Payload::News(vec![(SlotNews::Connected { connection, progress }, None)]));
        self.move_worker(process);
        Some(connection)
    }

    /// Returns the provider and the instance of a worker, if its borrower can reach it.
    fn reach(&self, borrower: NodeNo, WorkerPlace { on, workload, .. }: &WorkerPlace) -> Option<(NodeNo, Instance)> {
        match *on {
            _ if self.is_asleep(borrower) => None,
            Placement::Local(allocation) => Some((borrower, Instance { allocation, workload: workload.clone() })),
            Placement::Remote(contract) => {
                let (provider, contract) = self.far_end(borrower, contract)?;
                Some((provider, self.managers(provider)?.vfabric.provider().instance_of(&contract, workload)?))
            }
        }
    }

    /// Follows a channel from router to router; returns its other end, and the contract there.
    fn far_end(&self, mut from: NodeNo, mut contract: ContractId) -> Option<(NodeNo, ContractId)> {
        let mut to = self.node(from).running.routes.get(&contract)?.peer.node;
        for _ in 0..MAX_HOPS {
            let at = self.index(&to).filter(|at| !self.is_cut(from, *at) && self.accepts(*at, from, &contract))?;
            let Some(junction) = self.junction(at, &contract) else { return Some((at, contract)) };
            let (next, name, _) = next_hop(junction, contract, &self.id(from))?;
            (from, to, contract) = (at, next.node, name);
        }
        None
    }

    pub(super) fn send_payload(&mut self, connection: u64, payload: Payload) {
        if let Some(&Connection { latency, .. }) = self.jobs.connections.get(&connection) {
            self.schedule_step(latency, Step::Arrive { connection, payload });
        }
    }

    /// Sends the news of a worker.
    pub(super) fn send_news(&mut self, connection: u64, results: Vec<TaskResult>, progress: Option<Progress>) {
        let news = |end| if is_interrupted(&end) { SlotNews::Interrupted(end.attempt) } else { SlotNews::Ended(end) };
        let ends = results.into_iter().map(|(run, end)| (news(end), Some(run)));
        let news: Vec<_> = ends.chain(progress.map(|progress| (SlotNews::Progress(progress), None))).collect();
        if !news.is_empty() {
            self.send_payload(connection, Payload::News(news));
        }
    }

    pub(super) fn arrive(&mut self, connection: u64, payload: Payload) {
        let Some(&Connection { slot, process, .. }) = self.check_connection(connection) else { return };
        self.note(|world| format!("  {} ⇄ worker of request {}: {payload:?}", world.name(slot.0), slot.1.0));
        let Some(worker) = self.jobs.worker(process) else { return };
        match payload {
            Payload::Plan { plan, interrupts } => {
                let run = interrupts.then(|| worker.interrupt(&plan.tasks)).flatten();
                worker.follow(plan);
                run.into_iter().for_each(|run| self.end_interrupted(process, run));
            }
            Payload::Confirm(runs) => worker.remove(&runs),
            Payload::Leaving => {
                worker.is_reporting_leave = false;
                self.take_news(slot, connection, vec![(SlotNews::Leaving, None)]);
            }
            Payload::News(news) => return self.take_news(slot, connection, news),
        }
        self.move_worker(process);
    }

    pub(super) fn beat(&mut self, connection: u64) {
        if let Some(&Connection { heartbeat, .. }) = self.check_connection(connection) {
            self.schedule_step(heartbeat, Step::Beat { connection });
        }
    }

    /// Returns whether an executor still uses a connection, and can reach its other end.
    pub(super) fn is_reached(&self, connection: u64) -> bool {
        let Some(Connection { slot, .. }) = self.jobs.connections.get(&connection) else { return false };
        let served = self.jobs.slots.get(slot).filter(|served| served.connection == Some(connection));
        served.is_some_and(|served| self.reach(slot.0, &served.place).is_some())
    }

    /// Returns a connection if it still works. Otherwise it ends, which each end notices within three heartbeats.
    fn check_connection(&mut self, connection: u64) -> Option<&Connection> {
        let &Connection { slot, process, heartbeat, .. } = self.jobs.connections.get(&connection)?;
        if self.is_reached(connection)
            && self.jobs.worker(process).is_some_and(|worker| worker.connection == Some(connection))
        {
            return self.jobs.connections.get(&connection);
        }
        self.jobs.connections.remove(&connection);
        for step in [Step::Disconnected { slot, connection }, Step::Alone { process, connection }] {
            let delay = Span(self.rng.below(heartbeat.times(3).0));
            self.schedule_step(delay, step);
        }
        None
    }
}
