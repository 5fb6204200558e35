//! A node: its agent while it is up, and the parts that survive a restart: disk, clock and components.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use agent::{Agent, Event, Identity, Output};
use kernel::{ClockCorrection, ContractId, Digest, Jump, JumpDetector, Key, NodeId, Span, Ticket, Time};
use network::messages::{RelayRoute, Route};
use rear_proto::{Row, data::PodOptions};
use vfabric::{Deployment, messages::Instance};

use super::{
    connections::Connection,
    message::{ReturnPath, Waiter},
    retries::PendingStep,
    rows::{Rows, SharedRows},
};
use crate::{
    misbehaviour::Byzantine,
    plan::NodeNo,
    scenario::{LinkSpec, Range},
};

/// A node.
#[derive(Debug)]
pub(crate) struct Node {
    pub(crate) id: NodeId,
    pub(crate) identity: Identity,
    /// Its addresses; empty if it can only dial out.
    pub(crate) addresses: Vec<String>,
    pub(crate) agent: Option<Box<Agent>>,
    /// The number of its starts.
    pub(crate) starts: u32,
    /// The version of its program.
    pub(crate) version: u8,
    pub(crate) clock: Clock,
    pub(crate) disk: Disk,
    /// The next wake-up of its agent, in the world's time.
    pub(crate) next_wake: Option<Time>,
    /// The time at which its outgoing link is free again.
    pub(crate) link_free: Time,
    /// The temporary properties of its links, with the number of the act that set them.
    pub(crate) link_spec: Option<(u32, LinkSpec)>,
    /// The percentage of its responses that are false.
    pub(crate) lie_percent: u64,
    tickets: u64,
    /// The state that ends with a crash.
    pub(crate) running: Box<RunState>,
    /// The components that it stores.
    pub(crate) modules: BTreeSet<Digest>,
    /// The volumes of its pods, each with its number.
    pub(crate) volumes: BTreeMap<Instance, u64>,
    /// Whether it has left for good.
    pub(crate) gone: bool,
    pub(crate) sleep: Option<Sleep>,
}

/// The suspension of a node.
#[derive(Debug)]
pub(crate) struct Sleep {
    /// The number of the fault that caused it.
    pub(crate) act: u32,
    pub(crate) since: Time,
    /// The events that the node handles when it wakes up.
    pub(crate) held: Vec<Event>,
}

/// The state of a node between start and end.
#[derive(Debug, Default)]
pub(crate) struct RunState {
    /// Its connections.
    pub(crate) peers: BTreeMap<NodeNo, Connection>,
    /// Peers to which it wants to stay connected, and whether it is dialling them.
    pub(crate) wanted: BTreeMap<NodeNo, bool>,
    /// Peers that it is dialling: the connection's number, and when it opens.
    pub(crate) dialling: BTreeMap<NodeNo, (u64, Time)>,
    /// Nodes that it refuses.
    pub(crate) blocked: BTreeSet<NodeNo>,
    /// Its pending requests, with their receivers.
    pub(crate) sent_requests: BTreeMap<u64, NodeNo>,
    /// Its pending requests inside channels, with the next nodes on their paths.
    pub(crate) sent_channel_requests: BTreeMap<u64, NodeNo>,
    /// Pending requests of other nodes, with their connections.
    pub(crate) requests: BTreeMap<Ticket, (Waiter, u64)>,
    /// Pending requests inside channels.
    pub(crate) channel_requests: BTreeMap<Ticket, ReturnPath>,
    /// Pending commands of operators, with the setup steps that wait for them.
    pub(crate) commands: BTreeMap<Ticket, Option<PendingStep>>,
    pub(crate) routes: BTreeMap<ContractId, Route>,
    /// Each junction under both of its contracts.
    pub(crate) junctions: BTreeMap<ContractId, RelayRoute>,
    /// Its actions for networks, which only tests carry out.
    pub(crate) network_actions: Vec<network::networks::Action>,
    /// Running instances.
    pub(crate) instances: BTreeSet<Instance>,
    /// Those of them that can't start because their volume is missing.
    pub(crate) without_volume: BTreeMap<Instance, (Deployment, PodOptions)>,
    /// Its misbehaviour, if it has any.
    pub(crate) byzantine: Option<Box<Byzantine>>,
}

/// A clock that can be wrong.
#[derive(Debug)]
pub(crate) struct Clock {
    /// The milliseconds by which it is ahead of the world.
    pub(crate) ahead: i64,
    last_time: Time,
    /// The total time for which the node has been suspended.
    slept: Span,
    jumps: JumpDetector,
    /// The time of its last jump, by the clock itself.
    pub(crate) jumped: Time,
    /// The total of all corrections; times in documents signed before them can be off by up to this much.
    pub(crate) set: Span,
}

impl Default for Clock {
    fn default() -> Self {
        let begin = Time::default();
        Self {
            ahead: 0,
            last_time: begin,
            slept: Span::ZERO,
            jumps: JumpDetector::new(begin, Span::ZERO, begin),
            jumped: begin,
            set: Span::ZERO,
        }
    }
}

/// A disk: the synced rows, and the batches that wait for a sync, with their outputs.
#[derive(Debug, Default)]
pub(crate) struct Disk {
    pub(crate) rows: Rows,
    pub(crate) waiting: VecDeque<(Vec<Row>, Vec<Output>)>,
    /// The number of batches in the current sync.
    pub(crate) syncing: Option<usize>,
    /// The number of batches with rows that were lost when the node last stopped.
    pub(crate) lost_batches: usize,
    /// Whether it has no room for promises.
    pub(crate) full: bool,
    /// The temporary duration of a sync, with the number of the act that set it.
    pub(crate) sync: Option<(u32, Range<Span>)>,
    /// The rows of its latest backup.
    pub(crate) backup: Option<Rows>,
    /// The mark of its latest restore.
    pub(crate) restore: Option<Key>,
}

impl Node {
    pub(crate) fn new(me: Identity, addresses: Vec<String>, rows: &[Row], shared: &mut SharedRows) -> Self {
        let mut disk = Disk::default();
        rows.iter().for_each(|row| disk.rows.apply(row, shared));
        Self {
            id: me.signer.id(),
            identity: me,
            addresses,
            agent: None,
            starts: 0,
            version: 1,
            clock: Clock::default(),
            disk,
            next_wake: None,
            link_free: Time::default(),
            link_spec: None,
            lie_percent: 0,
            tickets: 0,
            running: Box::default(),
            modules: BTreeSet::new(),
            volumes: BTreeMap::new(),
            gone: false,
            sleep: None,
        }
    }

    /// Removes a pending request of this node; returns its receiver.
    pub(crate) fn take_request(&mut self, request: u64) -> Option<NodeNo> {
        remove_and_shrink(&mut self.running.sent_requests, &request)
    }

    /// Removes a pending request of another node; returns the waiter and the connection.
    pub(crate) fn take_waiter(&mut self, ticket: Ticket) -> Option<(Waiter, u64)> {
        remove_and_shrink(&mut self.running.requests, &ticket)
    }

    pub(crate) fn ticket(&mut self) -> Ticket {
        self.tickets += 1;
        Ticket(self.tickets)
    }

    /// Removes a pending dial, which has succeeded or failed.
    pub(crate) fn dialled(&mut self, to: NodeNo) {
        remove_and_shrink(&mut self.running.dialling, &to);
    }

    pub(crate) fn waiter(&self, node: NodeNo, request: u64) -> Waiter {
        Waiter { node, start: self.starts, request }
    }

    /// Ends the agent and loses all unsynced rows, except for the first `kept` of the waiting batches.
    pub(crate) fn shut_down(&mut self, kept: usize, shared: &mut SharedRows) {
        self.agent = None;
        self.sleep = None;
        self.next_wake = None;
        self.disk.syncing = None;
        self.disk.lost_batches = self.disk.waiting.iter().skip(kept).filter(|(rows, _)| !rows.is_empty()).count();
        for (rows, _) in std::mem::take(&mut self.disk.waiting).into_iter().take(kept) {
            rows.iter().for_each(|row| self.disk.rows.apply(row, shared));
        }
        *self.running = RunState::default();
    }
}

/// Removes an entry, and frees the map's memory when it is empty; `BTreeMap` would keep it.
fn remove_and_shrink<K: Ord, V>(map: &mut BTreeMap<K, V>, key: &K) -> Option<V> {
    let value = map.remove(key);
    if map.is_empty() {
        *map = BTreeMap::new();
    }
    value
}

impl Clock {
    /// Returns the time and remembers it.
    pub(crate) fn read_and_store(&mut self, world: Time) -> Time {
        self.last_time = self.peek(world);
        self.last_time
    }

    /// Returns the time without remembering it.
    pub(crate) fn peek(&self, world: Time) -> Time {
        self.last_time.max(self.wall(world))
    }

    /// Returns the wall clock, which can run backwards.
    const fn wall(&self, world: Time) -> Time {
        Time(world.0.saturating_add_signed(self.ahead))
    }

    /// Returns the monotonic clock, which doesn't count suspensions.
    fn monotonic(&self, world: Time) -> Span {
        Span(world.0).minus(self.slept)
    }

    /// Returns the world's time at which the clock will show `at`.
    pub(crate) fn world_time(&self, at: Time, world: Time) -> Time {
        if at <= self.last_time {
            return world;
        }
        world.max(Time(at.0.saturating_add_signed(self.ahead.saturating_neg())))
    }

    /// Resumes the clock for a restart; returns the event for the agent if the clock was set back since the last run.
    pub(crate) fn resume(&mut self, world: Time) -> Option<Event> {
        let (watch, set) =
            JumpDetector::resume(self.wall(world), self.monotonic(world), self.last_time, Some(self.jumps.since()));
        self.jumps = watch;
        set.map(|set| self.apply_correction(set))
    }

    /// Ends a suspension; returns the event for the agent if it was long enough for a daemon to notice.
    pub(crate) fn wake_up(&mut self, world: Time, slept: Span) -> Option<Event> {
        self.slept = self.slept.plus(slept);
        self.jump(world)
    }

    /// Returns the event for the agent if the clock has jumped.
    pub(crate) fn jump(&mut self, world: Time) -> Option<Event> {
        Some(match self.jumps.check(self.wall(world), self.monotonic(world), self.last_time)? {
            Jump::Ahead(_) => Event::ClockJumped,
            Jump::Set(set) => self.apply_correction(set),
        })
    }

    fn apply_correction(&mut self, set: ClockCorrection) -> Event {
        (self.last_time, self.jumped) = (set.after, set.after);
        self.set = self.set.plus(set.offset());
        Event::ClockSet(set)
    }
}

impl Disk {
    /// Returns the rows as they will be after all pending syncs.
    pub(crate) fn all(&self) -> Rows {
        let mut all = self.rows.clone();
        let mut shared = SharedRows::default();
        self.waiting.iter().flat_map(|(rows, _)| rows).for_each(|row| all.apply(row, &mut shared));
        all
    }
}
