//! The one task that hosts the agent: passes it events, commits its batches, and hands its outputs to the executors.
//!
//! ```text
//! executors, decoder, API ──► queue ──► agent ──► batch ─┬─ outputs that promise nothing ────────────► executors
//!                                                        └─ rows ─► committer ─ durable ─► the rest ─► executors
//! ```
//!
//! The queue is bounded. The host never waits for an executor, so executors may wait for the host: full queues can't
//! cause a deadlock.

mod handle;

#[cfg(test)]
mod tests;

use std::{collections::BTreeMap, sync::Arc};

use agent::{Agent, Batch, CommandResponse, Event, Managers, Output, invariants::Grants};
use kernel::{ClockCorrection, Jump, STORE_TIME_EVERY, Ticket, Time};
use ledger::{
    commit::{CommitLog, Health},
    row,
};
use rear_proto::{Refusal, ResponseMessage, Signer, fabric::FabricResponseMessage, record::encrypted};
use tokio::sync::{mpsc, oneshot};
use tokio_util::sync::CancellationToken;

pub use self::handle::{AgentHandle, Inbox, NodeStopping, channel};

use self::handle::HostMessage;
use crate::{
    clock::{Clock, ClockMonitor},
    failpoint::Failpoint,
};

/// The executors: carry out the agent's outputs.
pub trait Executor: Send + 'static {
    /// Starts one output and returns without waiting. The host has already answered the requests that wait for a
    /// response.
    fn perform(&mut self, output: Output);

    /// Replaces the supernodes of other domains that share a pool with this node.
    fn set_pool_peers(&mut self, _peers: &std::collections::BTreeSet<kernel::NodeId>) {}

    /// Prepares an output while its rows are being stored, in ways that promise nothing. The output may never follow.
    fn prepare(&mut self, output: &Output) {
        let _ = output;
    }
}

/// Observes all events and decisions of the agent, in order, without influence on them.
pub trait Observer: Send + 'static {
    /// Called before the agent handles an event. `event` is `None` when the agent only checks the time: at the start
    /// and when a timer is due.
    fn before_event(&mut self, now: Time, event: Option<&Event>) {
        let _ = (now, event);
    }

    /// Called after the agent has decided on `batch`, before any of it is stored or sent.
    fn after_decision(&mut self, now: Time, batch: &Batch, managers: &Managers);

    /// Returns whether all outputs pass through the commit log, not only promises; a simulation intercepts them behind it.
    fn needs_all_outputs(&self) -> bool {
        false
    }
}

/// Observes nothing.
impl Observer for () {
    fn after_decision(&mut self, _: Time, _: &Batch, _: &Managers) {}
}

impl Observer for Grants {
    #[allow(clippy::panic, reason = "a broken invariant must not go unnoticed")]
    fn after_decision(&mut self, _: Time, _: &Batch, managers: &Managers) {
        if let Err(violation) = self.check(managers) {
            panic!("{violation}");
        }
    }
}

/// Why the host ended without being stopped.
#[derive(Debug, thiserror::Error)]
pub enum HostError {
    /// The node can store nothing more, so it must promise nothing more.
    #[error("shutting down, since the ledger cannot be written: {0}")]
    Storage(String),
}

/// The host: the agent and its surroundings.
pub struct Host<D> {
    /// The agent.
    pub agent: Box<Agent>,
    /// The clock.
    pub clock: Arc<Clock>,
    /// Detects jumps of the wall clock.
    pub jumps: ClockMonitor,
    /// How the clock was set while the node was down.
    pub set: Option<ClockCorrection>,
    /// The node's key, which encrypts the rows of private tables.
    pub signer: Signer,
    /// Makes batches durable.
    pub commit_log: Box<dyn CommitLog<Vec<Output>>>,
    /// Outputs whose rows are durable, from `commit_log`.
    pub durable: mpsc::UnboundedReceiver<Vec<Output>>,
    /// Carries out the agent's outputs.
    pub executors: D,
    /// The handle that others use, for notifying watchers.
    pub agent_handle: AgentHandle,
    /// Rows that are stored with the first batch, such as the number of this run.
    pub first_rows: Vec<rear_proto::Row>,
    /// Makes the row that stores the latest reported time and the start of the clock's unadjusted period. The next run
    /// compares them with its clock.
    pub time_row: Box<dyn Fn(Time, Time) -> rear_proto::Row + Send>,
    /// Observes the agent.
    pub observer: Box<dyn Observer>,
    /// The failpoint, for tests.
    pub failpoint: Failpoint,
}

/// Requests that wait for a response.
#[derive(Default)]
struct PendingResponses {
    next: u64,
    requests: BTreeMap<Ticket, oneshot::Sender<ResponseMessage>>,
    fabric_requests: BTreeMap<Ticket, oneshot::Sender<FabricResponseMessage>>,
    commands: BTreeMap<Ticket, oneshot::Sender<Result<CommandResponse, Refusal>>>,
}

impl PendingResponses {
    fn ticket(&mut self) -> Ticket {
        self.next += 1;
        Ticket(self.next)
    }

    /// Passes a response to its caller; returns any other output.
    fn respond(&mut self, output: Output) -> Option<Output> {
        match output {
            Output::Reply { ticket, response } => send(self.requests.remove(&ticket), *response),
            Output::FabricReply { ticket, response } => send(self.fabric_requests.remove(&ticket), *response),
            Output::Respond { ticket, result } => send(self.commands.remove(&ticket), result),
            output => return Some(output),
        }
        None
    }
}

/// Sends a response, unless its caller has stopped waiting.
fn send<T>(caller: Option<oneshot::Sender<T>>, response: T) {
    if let Some(caller) = caller {
        let _ = caller.send(response);
    }
}

impl<D: Executor> Host<D> {
    /// Starts the agent, and serves until it is stopped or storage fails; returns the stopped agent.
    ///
    /// # Errors
    /// When the ledger fails.
    pub async fn run(
        mut self,
        mut inbox: Inbox,
        starts: u32,
        stop: CancellationToken,
    ) -> Result<Box<Agent>, HostError> {
        let mut pending = PendingResponses::default();
        let mut health = self.commit_log.health();
        let mut store_timer = tokio::time::interval(STORE_TIME_EVERY.to_std());
        store_timer.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        // The first tick completes at once; it is not needed, since the start stores the time itself.
        store_timer.tick().await;
        if let Some(set) = self.set {
            self.clock_set(set, &mut pending)?;
        }
        let now = self.clock.now();
        self.observer.before_event(now, None);
        let mut batch = self.agent.start(now, starts);
        batch.rows.insert(0, (self.time_row)(now, self.jumps.since()));
        batch.rows.splice(1..1, std::mem::take(&mut self.first_rows));
        self.commit(now, batch, &mut pending)?;
        if matches!(*health.borrow_and_update(), Health::DiskFull { .. }) {
            self.handle(Event::Storage { ok: false }, &mut pending)?;
        }
        let mut pool_peers = None;
        loop {
            if let Some(peers) =
                self.agent.managers().federation.pool_peers().filter(|peers| Some(*peers) != pool_peers.as_ref())
            {
                self.executors.set_pool_peers(pool_peers.insert(std::sync::Arc::clone(peers)));
            }
            let wake = self.agent.next_wake().map(|(at, _)| self.clock.now().until(at).to_std());
            self.jumps.expect_check(wake.map_or(store_timer.period(), |wake| wake.min(store_timer.period())));
            tokio::select! {
                biased;
                () = stop.cancelled() => break,
                durable = self.durable.recv() => match durable {
                    Some(outputs) => {
                        outputs.into_iter().for_each(|output| self.perform(output, &mut pending));
                        self.failpoint.batch_durable();
                    }
                    None => return Err(self.failed()),
                },
                changed = health.changed() => {
                    let now = health.borrow_and_update().clone();
                    match now {
                        Health::Failed(_) => return Err(self.failed()),
                        Health::Ok | Health::DiskFull { .. } => {
                            self.handle(Event::Storage { ok: now == Health::Ok }, &mut pending)?;
                        }
                    }
                    if changed.is_err() {
                        return Err(self.failed());
                    }
                },
                () = sleep(wake), if wake.is_some() => {
                    self.failpoint.before_event();
                    let now = self.now(&mut pending)?;
                    self.observer.before_event(now, None);
                    let batch = self.agent.wake(now);
                    self.commit(now, batch, &mut pending)?;
                },
                _ = store_timer.tick() => {
                    self.now(&mut pending)?;
                    self.store_time(&mut pending)?;
                },
                message = inbox.0.recv(), if self.commit_log.has_capacity() => match message {
                    Some(message) => self.handle_message(message, &mut pending)?,
                    None => break,
                },
                () = self.commit_log.capacity(), if !self.commit_log.has_capacity() => {},
            }
        }
        // Callers still get the responses that become durable from now on; without them, they would consider stored
        // changes refused. Other outputs are dropped: the executors are shutting down too.
        let Self { agent, commit_log, mut durable, .. } = self;
        let respond = async {
            while let Some(outputs) = durable.recv().await {
                outputs.into_iter().for_each(|output| drop(pending.respond(output)));
            }
        };
        let (closed, ()) = tokio::join!(commit_log.close(), respond);
        closed.map_err(|error| HostError::Storage(error.to_string()))?;
        Ok(agent)
    }

    /// Passes an event to the agent at once.
    fn handle(&mut self, event: Event, pending: &mut PendingResponses) -> Result<(), HostError> {
        let now = self.clock.now();
        self.observer.before_event(now, Some(&event));
        let batch = self.agent.handle(now, event);
        self.commit(now, batch, pending)
    }

    /// Returns the current time. Reports a jump of the clock to the agent first, so that no timer fires late because of
    /// it.
    fn now(&mut self, pending: &mut PendingResponses) -> Result<Time, HostError> {
        match self.jumps.jumped() {
            None => {}
            Some(Jump::Ahead(by)) => {
                tracing::warn!(
                    "the clock jumped ahead by {by}: no contract will expire for one lease period (contract.lease), \
                     so that other nodes have time to confirm their contracts"
                );
                self.handle(Event::ClockJumped, pending)?;
                // Stored before anything that uses the new time: the clock may be wrong, and be corrected while the
                // node is down.
                self.store_time(pending)?;
            }
            Some(Jump::Set(set)) => self.clock_set(set, pending)?,
        }
        Ok(self.clock.now())
    }

    /// Stores the current time and the start of the clock's unadjusted period.
    fn store_time(&mut self, pending: &mut PendingResponses) -> Result<(), HostError> {
        let now = self.clock.now();
        let batch = Batch { rows: vec![(self.time_row)(now, self.jumps.since())], ..Batch::default() };
        self.commit(now, batch, pending)
    }

    /// Reports to the agent that the clock was set, and stores the corrected time with the rows that this changes.
    fn clock_set(&mut self, set: ClockCorrection, pending: &mut PendingResponses) -> Result<(), HostError> {
        let by = set.offset();
        let direction = if set.after < set.before { "back" } else { "forward again" };
        tracing::warn!(
            "the clock was set {direction} by {by}: timers were adjusted to compensate. Use a time service such as \
             NTP to keep the clock accurate"
        );
        let now = self.clock.now();
        let event = Event::ClockSet(set);
        self.observer.before_event(now, Some(&event));
        let mut batch = self.agent.handle(now, event);
        batch.rows.push((self.time_row)(now, self.jumps.since()));
        self.commit(now, batch, pending)
    }

    fn handle_message(&mut self, message: HostMessage, pending: &mut PendingResponses) -> Result<(), HostError> {
        if !matches!(message, HostMessage::Read(_) | HostMessage::Event(Event::Network(_))) {
            self.failpoint.before_event();
        }
        let now = self.now(pending)?;
        let event = match message {
            HostMessage::Event(event) => event,
            HostMessage::Request { from, request, response } => {
                let ticket = pending.ticket();
                pending.requests.insert(ticket, response);
                Event::Request { ticket, from, message: request }
            }
            HostMessage::FabricRequest { contract, request, response } => {
                let ticket = pending.ticket();
                pending.fabric_requests.insert(ticket, response);
                Event::ContractRequest { ticket, contract, message: request }
            }
            HostMessage::Command { command, response } => {
                let ticket = pending.ticket();
                pending.commands.insert(ticket, response);
                Event::Command { ticket, command }
            }
            HostMessage::Store { rows, response } => {
                let ticket = pending.ticket();
                pending.commands.insert(ticket, response);
                // Any response waits for the rows, and the caller ignores its content.
                let outputs = vec![Output::Respond { ticket, result: Ok(CommandResponse::Renewed) }];
                return self.commit(now, Batch { rows, outputs, ..Batch::default() }, pending);
            }
            HostMessage::Read(query) => {
                query(self.agent.managers(), now);
                return Ok(());
            }
        };
        // Each connection in a network causes such events, which leave the tables as they are.
        let changes_tables = !matches!(event, Event::Network(_));
        self.observer.before_event(now, Some(&event));
        let batch = self.agent.handle(now, event);
        if changes_tables { self.commit(now, batch, pending) } else { self.release(now, batch, pending) }
    }

    /// Counts a change of the tables, and releases its batch.
    fn commit(&mut self, now: Time, batch: Batch, pending: &mut PendingResponses) -> Result<(), HostError> {
        self.agent_handle.count_change();
        self.release(now, batch, pending)
    }

    /// Immediately releases outputs that promise nothing; the others wait until their rows and all earlier ones are
    /// durable.
    fn release(&mut self, now: Time, batch: Batch, pending: &mut PendingResponses) -> Result<(), HostError> {
        self.observer.after_decision(now, &batch, self.agent.managers());
        let Batch { rows, outputs, actions: steps } = batch;
        for step in &steps {
            tracing::debug!(?step, "done");
        }
        let all_wait = self.observer.needs_all_outputs();
        let (promises, free): (Vec<_>, Vec<_>) = outputs.into_iter().partition(|output| all_wait || output.promises());
        self.failpoint.after_steps(&steps, !(rows.is_empty() && promises.is_empty()));
        free.into_iter().for_each(|output| self.perform(output, pending));
        if rows.is_empty() && promises.is_empty() {
            return Ok(());
        }
        promises.iter().for_each(|output| self.executors.prepare(output));
        let rows = rows.into_iter().map(|row| encrypted::encrypt_row(&self.signer, row).map(row::Row::from));
        let rows = rows.collect::<Result<_, _>>().map_err(|error| HostError::Storage(error.to_string()))?;
        self.commit_log.submit(rows, promises).map_err(|_| self.failed())
    }

    fn perform(&mut self, output: Output, pending: &mut PendingResponses) {
        match pending.respond(output) {
            Some(Output::Changed(change)) => self.agent_handle.notify_watchers(change),
            Some(output) => self.executors.perform(output),
            None => {}
        }
    }

    fn failed(&self) -> HostError {
        let reason = match &*self.commit_log.health().borrow() {
            Health::Failed(reason) => reason.clone(),
            Health::Ok | Health::DiskFull { .. } => "it is closed".to_owned(),
        };
        HostError::Storage(reason)
    }
}

async fn sleep(span: Option<std::time::Duration>) {
    match span {
        Some(span) => tokio::time::sleep(span).await,
        None => std::future::pending().await,
    }
}
