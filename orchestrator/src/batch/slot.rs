//! The state of a slot: a replica that runs one task of a job after another.
//!
//! If the tasks share a container, a *worker* in it runs them. The worker gets a *plan* from this node, with its next
//! tasks and a *share* of the other tasks, which it runs if this node becomes unreachable.

use std::collections::{BTreeSet, VecDeque};

use kernel::{RequestId, Span, Time};
use manager_messages::allocations::Lifetime;
use rear_proto::tasks::{Attempt, Share};

use crate::{context::Context, messages::Transfer};

/// The time after which a quiet worker is assumed to have read its latest orders, which it doesn't acknowledge.
pub(super) const SETTLING: Span = Span::secs(3);

/// The longest wait for a checkpoint at a provider that is full. It covers the working day of the provider's owner.
const COLLECT_TIMEOUT: Span = Span::secs(12 * 3600);

/// Something that holds up a slot, in the order of importance to the user.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Wait {
    /// The worker has interrupted a task, and is about to exit.
    Exit,
    /// The provider has not started the slot yet.
    Start,
    /// The job is stopping, and needs the slot's last results.
    Results,
    /// The worker can't be reached.
    Worker,
    /// A transfer has stalled.
    Transfer,
    /// This node's disk is too full.
    Space,
}

/// The tasks of a slot, and the contact with its worker.
#[derive(Debug, Default)]
pub(crate) struct Slot {
    /// The slot's number, from 1.
    pub(super) number: u16,
    /// The tasks that the slot has been given, but has not begun.
    pub(super) queue: VecDeque<u32>,
    /// The task that is running.
    pub(super) running: Option<u32>,
    /// When the running task began, or saved its latest checkpoint.
    pub(super) since: Option<Time>,
    /// The copy of `since` in the intent's row, which may be up to a lease older. It is `None` for short tasks, since
    /// they lose little work by a move.
    stored_since: Option<Time>,
    /// Whether `since` is from before this node's restart, and the worker hasn't said yet which task it is running.
    pub(super) is_restored: bool,
    /// The tasks whose results wait at the worker.
    pub(super) finished: BTreeSet<u32>,
    /// The attempt whose pod or component is deployed, or not removed yet.
    pub(super) instance: Option<Attempt>,
    /// The request whose worker the daemon has been told to stay connected to.
    pub(super) served: Option<RequestId>,
    /// The number of the daemon's connection to the worker.
    pub(super) connection: Option<u64>,
    /// Whether the worker may have run tasks that this node doesn't know of.
    pub(super) is_unreported: bool,
    /// Whether the worker has reported from the slot's current place, or may have.
    pub(super) has_reported: bool,
    /// Whether the worker needs a new plan.
    pub(super) needs_plan: bool,
    /// The share in the worker's latest plan.
    pub(super) share: Share,
    /// Whether the slot closes after its current task, to make room for another intent.
    pub(super) is_retiring: bool,
    /// Whether the slot is a *collector*: it has too little capacity for tasks, and only hands over results.
    pub(super) only_collects: bool,
    /// Whether the slot has looked for a place before.
    pub(super) has_searched: bool,
    /// The attempts that the worker has interrupted. A worker that has interrupted an attempt begins no further task.
    pub(super) interrupted: BTreeSet<Attempt>,
    /// Whether the provider's machine has run out of memory.
    pub(super) lacks_memory: bool,
    /// Whether the slot's pod or component was told to end, because the job is stopping.
    pub(super) is_ending: bool,
    /// Whether the provider has ended the contract on purpose.
    pub(super) is_evicted: bool,
    /// Whether the provider is about to end the contract, so that the slot gets no further tasks.
    pub(super) is_leaving: bool,
    /// The time of the allocation that the slot is in, if any. It is unknown after a restart of this node.
    pub(super) lifetime: Option<Lifetime>,
    /// When the slot was placed there, until a task has ended or saved a checkpoint.
    pub(super) unproductive_since: Option<Time>,
    /// Whether that allocation has too little time left for another task.
    pub(super) is_out_of_time: bool,
    /// Whether the contract has ended although the provider responds, so that the results there are within reach.
    pub(super) can_collect: bool,
    /// Until when the slot keeps asking for the checkpoint that its task has left with the provider.
    collects_until: Option<Time>,
    /// Whether the slot gets no tasks because all tasks at its provider have failed so far.
    pub(super) is_suspended: bool,
    pub(super) transfer: Transfer,
    /// What held the slot up at the latest check.
    pub(super) wait: Option<Wait>,
    /// For how long the slot has made no progress.
    pub(super) waited: Span,
    /// Whether the slot has got a place since the last call of `Batch::tend_job`.
    pub(super) is_newly_placed: bool,
    /// Whether the job's row is out of date.
    pub(super) is_unsaved: bool,
}

kernel::rebase!(Slot: since, stored_since, collects_until, unproductive_since);

impl Slot {
    pub(crate) const fn has_reported(&self) -> bool {
        self.has_reported
    }

    pub(crate) const fn can_collect(&self) -> bool {
        self.can_collect
    }

    pub(crate) const fn only_collects(&self) -> bool {
        self.only_collects
    }

    /// Notes that the slot returns to a worker that may have results.
    pub(crate) const fn expect_results(&mut self) {
        self.has_reported = true;
        self.is_unreported = true;
        self.can_collect = true;
    }

    pub(crate) fn new(number: u16) -> Self {
        Self { number, ..Self::default() }
    }

    /// Returns the tasks in the order in which they began, or will.
    pub(crate) fn tasks(&self) -> impl Iterator<Item = u32> {
        self.finished.iter().chain(&self.running).chain(&self.queue).copied()
    }

    /// Returns the number of the slot's tasks that have yet to end.
    pub(super) fn load(&self) -> usize {
        if self.running.is_some() { self.queue.len() + 1 } else { self.queue.len() }
    }

    /// Returns the start of the work that a move would lose; `None` if the slot has no tasks.
    pub(crate) fn working_since(&self, now: Time) -> Option<Time> {
        if self.is_restored {
            return self.since;
        }
        if self.is_idle() {
            return None;
        }
        match self.since {
            Some(since) if self.running.is_some() => Some(since),
            _ => Some(now),
        }
    }

    /// Notes that a task has begun or saved a checkpoint. `usual_duration` is how long the job's tasks take.
    pub(super) fn begin_work(&mut self, cx: &mut Context<'_>, usual_duration: Option<Span>) {
        let lease = cx.config.lease;
        let tasks_are_short = usual_duration.is_some_and(|duration| duration < lease);
        // A recent stored time is close enough, and saves a write of the intent's row.
        let stored_since = match self.stored_since {
            _ if tasks_are_short => None,
            Some(stored) if cx.now.since(stored) < lease => Some(stored),
            _ => Some(cx.now),
        };
        if self.stored_since != stored_since {
            self.stored_since = stored_since;
            cx.is_dirty = true;
        }
        self.since = Some(cx.now);
    }

    pub(super) const fn forget_work(&mut self) {
        self.stored_since = None;
        self.is_restored = false;
        self.collects_until = None;
    }

    /// Returns whether a checkpoint at a full provider is still worth waiting for. The slot waits for as long as it
    /// would take to repeat the work.
    pub(crate) fn awaits_checkpoint(&mut self, now: Time) -> bool {
        if !self.can_collect {
            return false;
        }
        let Some(since) = self.working_since(now) else { return false };
        let patience = now.since(since).min(COLLECT_TIMEOUT);
        let until = *self.collects_until.get_or_insert(now + patience);
        now < until
    }

    pub(crate) const fn stored_since(&self) -> Option<Time> {
        self.stored_since
    }

    pub(crate) const fn restore_since(&mut self, stored: Option<Time>) {
        self.stored_since = stored;
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.load() == 0 && self.finished.is_empty()
    }

    /// Returns whether the slot has tasks, or had one before this node's restart.
    pub(crate) fn has_work(&self) -> bool {
        !self.is_idle() || self.is_restored
    }

    pub(crate) fn takes_tasks(&self) -> bool {
        !self.is_retiring
            && !self.is_leaving
            && !self.is_out_of_time
            && !self.only_collects
            && !self.is_suspended
            && self.interrupted.is_empty()
    }

    /// Removes a task from the slot. If the worker `may_run` the task still, it gets a new plan without the task.
    pub(crate) fn remove(&mut self, task: u32, may_run: bool) {
        if self.finished.contains(&task) {
            self.finished.remove(&task);
        } else if self.running == Some(task) {
            self.running = None;
        } else if let Some(position) = self.queue.iter().position(|queued| *queued == task) {
            self.queue.remove(position);
        }
        if may_run {
            self.needs_plan = true;
        }
    }

    pub(crate) const fn note_placement(&mut self) {
        self.is_newly_placed = true;
        self.lifetime = None;
        self.is_out_of_time = false;
        self.is_leaving = false;
        self.collects_until = None;
    }

    pub(crate) const fn stop_collecting(&mut self) {
        self.only_collects = false;
        self.is_unsaved = true;
    }

    pub(crate) const fn collect_only(&mut self) {
        self.only_collects = true;
        self.is_unsaved = true;
    }
}
