//! The agents of nodes: each event passes through its node's agent, whose batch reaches the disk before the outputs
//! that depend on it leave.

use agent::{Agent, Batch, Event, Output};
use kernel::{Rng, Span};
use rear_proto::membership::Role;
use vfabric::messages::RuntimeEvent;

use super::{
    Rows, ScheduledEvent, World,
    observe::WorldEvent,
    trace::{Mark, abridged},
};
use crate::plan::NodeNo;

/// Limit for wake-ups of one agent at one moment; more of them are an endless loop.
const MAX_WAKES: u32 = 1000;

impl World {
    /// Passes one event to a node's agent, and carries out the resulting batch.
    pub(super) fn handle_event(&mut self, node: NodeNo, event: Event) {
        if self.node(node).agent.is_none() {
            return;
        }
        if let Some(sleep) = &mut self.node_mut(node).sleep {
            return sleep.held.push(event);
        }
        self.note(|world| format!("  {} ◄ {}", world.name(node), abridged(&event)));
        self.notify_observers(&WorldEvent::Coming { node, event: &event });
        let name = name(&event);
        let now = self.now;
        let state = self.node_mut(node);
        let now = state.clock.read_and_store(now);
        let Some(agent) = &mut state.agent else { return };
        let batch = agent.handle(now, event);
        self.apply_batch(node, name, batch);
    }

    pub(super) fn wake(&mut self, node: NodeNo) {
        let now = self.now;
        let state = self.node_mut(node);
        if state.next_wake != Some(now) {
            return;
        }
        state.next_wake = None;
        if state.sleep.is_some() {
            return;
        }
        let clock_time = state.clock.read_and_store(now);
        let Some(agent) = &mut state.agent else { return };
        let next = agent.next_wake();
        if next.is_none_or(|(at, _)| at > clock_time) {
            return self.plan_wake(node);
        }
        let reason = next.map(|(_, reason)| reason);
        let batch = agent.wake(clock_time);
        let is_repeated = self.last_wake.0 == now && self.last_wake.1 == node;
        self.last_wake = (now, node, if is_repeated { self.last_wake.2 + 1 } else { 0 });
        if self.last_wake.2 > MAX_WAKES {
            let detail = format!("the node's timer keeps firing without simulated time advancing: {reason:?}");
            return self.record_violation("liveness", node, detail);
        }
        self.apply_batch(node, "wake", batch);
    }

    /// Schedules the agent's next wake-up, unless one is scheduled by then.
    pub(super) fn plan_wake(&mut self, node: NodeNo) {
        let now = self.now;
        let state = self.node_mut(node);
        let Some((at, _)) = state.agent.as_ref().and_then(|agent| agent.next_wake()) else { return };
        let at = state.clock.world_time(at, now);
        if state.next_wake.is_none_or(|planned| at < planned || planned < now) {
            state.next_wake = Some(at);
            self.queue.push(at, ScheduledEvent::Wake { node });
        }
    }

    /// Carries out the outputs that make no promises, and queues the rest for the disk.
    pub(super) fn apply_batch(&mut self, node: NodeNo, event: &'static str, batch: Batch) {
        self.events += 1;
        let mark = if event == "wake" { Mark::Wake } else { Mark::Event };
        let counts = [node, (batch.rows.len() << 16 | batch.outputs.len() & 0xffff) as u32];
        self.trace.record(mark, self.now, counts, event.as_bytes());
        for row in &batch.rows {
            self.trace.record(Mark::Key, self.now, [node, u32::from(row.value.is_some())], &row.key);
            self.trace.record(Mark::Row, self.now, [node, row.table as u32], row.value.as_deref().unwrap_or_default());
        }
        self.notify_observers(&WorldEvent::Settled { node, event, batch: &batch });
        let Batch { rows, outputs, actions: _ } = batch;
        let run = self.node(node).starts;
        let (promises, free): (Vec<_>, Vec<_>) = outputs.into_iter().partition(Output::promises);
        free.into_iter().for_each(|output| self.carry_out(node, output));
        let disk = &mut self.node_mut(node).disk;
        if rows.is_empty() && disk.waiting.is_empty() {
            // With nothing to store, the outputs leave at once.
            promises.into_iter().for_each(|output| self.carry_out(node, output));
        } else if !rows.is_empty() || !promises.is_empty() {
            disk.waiting.push_back((rows, promises));
            self.sync(node, run);
        }
        self.plan_wake(node);
    }

    /// Starts to sync all queued rows, unless a sync is running.
    pub(super) fn sync(&mut self, node: NodeNo, run: u32) {
        let usual = self.disks.sync;
        let disk = &mut self.node_mut(node).disk;
        if disk.syncing.is_some() || disk.waiting.is_empty() {
            return;
        }
        disk.syncing = Some(disk.waiting.len());
        let duration = disk.sync.map_or(usual, |(_, sync)| sync).draw(&mut self.rng);
        self.schedule_after(duration, ScheduledEvent::Synced { node, run });
    }

    pub(super) fn synced(&mut self, node: NodeNo, run: u32) {
        if !self.is_in_run(node, run) {
            return;
        }
        if self.node(node).sleep.is_some() {
            return self.schedule_after(Span::secs(1), ScheduledEvent::Synced { node, run });
        }
        let disk = &mut self.nodes[node as usize].disk;
        let Some(count) = disk.syncing.take() else { return };
        let done: Vec<_> = disk.waiting.drain(..count).collect();
        let mut outputs = Vec::new();
        for (rows, promises) in done {
            rows.iter().for_each(|row| disk.rows.apply(row, &mut self.shared));
            outputs.extend(promises);
        }
        self.sync(node, run);
        outputs.into_iter().for_each(|output| self.carry_out(node, output));
    }

    // -- starts -----------------------------------------------------------------------------------------

    pub(super) fn restore_agent(&self, node: NodeNo, rows: &Rows, rng: Rng) -> Result<Agent, rear_proto::RecordError> {
        let state = self.node(node);
        let plan = &self.plan.nodes[node as usize];
        let mut config = self.plan.domains[plan.domain as usize].config.clone();
        // Assigned, not cloned into the existing list: that would allocate spare capacity.
        config.rear.offers = plan.offers.clone();
        let gpus: u64 = plan.offers.iter().map(|offer| offer.base.gpu.to_units()).sum();
        if gpus > 0 {
            let card = |number| rear_proto::gpu::Device { name: format!("card-{number}"), ..Default::default() };
            config.rear.gpus = Some((0..gpus).map(card).collect());
        }
        if let Some(lending) = self.lending.get(&node) {
            config.rear.lending = lending.clone();
        }
        config.rear.restore = state.disk.restore;
        if plan.role == Role::Supernode {
            config.federation.catalogues.extend(self.catalogues.iter().cloned());
        }
        let mut agent = Agent::new(config, state.identity.clone(), rng);
        for (table, key, value) in rows.iter() {
            agent.restore(table, key, value)?;
        }
        Ok(agent)
    }

    /// Starts a node from the rows on its disk.
    pub(super) fn start_node(&mut self, node: NodeNo) {
        if self.node(node).agent.is_some() || self.node(node).gone {
            return;
        }
        let rng = self.rng.fork();
        let shuffle = self.rng.fork();
        let mut agent = match self.restore_agent(node, &self.node(node).disk.rows, rng) {
            Ok(agent) => agent,
            Err(error) => {
                return self.record_violation("disk", node, format!("cannot restore the agent from disk: {error}"));
            }
        };
        if !self.controls.in_order {
            agent.shuffle(shuffle);
        }
        let now = self.now;
        let state = self.node_mut(node);
        state.starts += 1;
        let correction = state.clock.resume(now);
        let run = state.starts;
        let clock_time = state.clock.read_and_store(now);
        let correction = correction.map(|correction| agent.handle(clock_time, correction));
        let batch = agent.start(clock_time, run);
        state.agent = Some(Box::new(agent));
        self.start_misbehaving(node);
        self.note(|world| format!("{} starts", world.name(node)));
        self.trace.record(Mark::Life, now, [node, run], &[]);
        self.notify_observers(&WorldEvent::Born { node, run });
        if let Some(correction) = correction {
            self.apply_batch(node, "clock set", correction);
        }
        self.apply_batch(node, "start", batch);
        let addresses = self.node(node).addresses.clone();
        if !addresses.is_empty() {
            self.handle_event(node, Event::Addresses(addresses));
        }
        // The agent must know that the disk is full before it makes promises.
        if self.node(node).disk.full {
            self.set_disk_full(node, true);
        }
    }
}

const fn name(event: &Event) -> &'static str {
    match event {
        Event::PeerUp { .. } => "peer up",
        Event::PeerDown { .. } => "peer down",
        Event::RoundTrip { .. } => "round trip",
        Event::Path { .. } => "path",
        Event::Addresses(_) => "addresses",
        Event::Named(_) => "name",
        Event::DuplicateKey { .. } => "doubled",
        Event::Request { .. } => "asked",
        Event::Response { .. } => "answered",
        Event::ContractRequest { .. } => "heard",
        Event::ContractResponse { .. } => "far end answered",
        Event::Metered { .. } => "metered",
        Event::Network(_) => "network",
        Event::Runtime(RuntimeEvent::Status { .. }) => "instance status",
        Event::Runtime(RuntimeEvent::Missing { .. }) => "instance missing",
        Event::Runtime(RuntimeEvent::Gone { .. }) => "instance gone",
        Event::Runtime(RuntimeEvent::LastLines { .. }) => "last lines",
        Event::Runtime(RuntimeEvent::Data { .. }) => "instance data",
        Event::Runtime(RuntimeEvent::Stored { .. }) => "stored data",
        Event::Runtime(RuntimeEvent::VolumesOpened { .. } | RuntimeEvent::VolumesClosed { .. }) => "volume stream",
        Event::Runtime(RuntimeEvent::LogsRead { .. }) => "logs read",
        Event::Runtime(RuntimeEvent::EngineDisk { .. }) => "engine's disk",
        Event::Runtime(RuntimeEvent::Engine(_)) => "engine",
        Event::Runtime(RuntimeEvent::Held { .. }) => "worker held",
        Event::Runtime(RuntimeEvent::OutsideUse(_)) => "outside use",
        Event::Runtime(RuntimeEvent::Preempted { .. } | RuntimeEvent::NoRoom { .. }) => "displacement",
        Event::Exposed { .. } => "exposed",
        Event::NotExposed { .. } => "not exposed",
        Event::AccountOpened { .. } => "account opened",
        Event::AccountFailed { .. } => "account failed",
        Event::Command { .. } => "command",
        Event::Storage { .. } => "storage",
        Event::Gpus(_) => "gpus",
        Event::ClockJumped => "clock jumped",
        Event::ClockSet(_) => "clock set",
    }
}
