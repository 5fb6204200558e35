//! The state of a slot: a replica that runs one task of a job after another.

use std::collections::{BTreeSet, VecDeque};

use kernel::{RequestId, Span, Time};
use rear_proto::tasks::{Attempt, Share};

use crate::{context::Context, messages::Transfer};

/// The time after which a quiet worker is assumed to have read its latest orders, which it doesn't acknowledge.
pub(super) const SETTLING: Span = Span::secs(3);

/// The longest wait for a checkpoint at a full provider: the working day of its owner.
const COLLECT_TIMEOUT: Span = Span::secs(12 * 3600);

/// Something that holds up a slot, in the order of importance to the user.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Wait {
    /// Its worker has interrupted a task, and is about to exit.
    Exit,
    /// Its provider has not started it yet.
    Start,
    /// Its job is stopping, and needs its last results.
    Results,
    /// Its worker can't be reached.
    Worker,
    /// A transfer has stalled.
    Transfer,
    /// This node's disk is too full.
    Space,
}

/// The tasks of a slot, and the contact to its worker.
#[derive(Debug, Default)]
pub(crate) struct Slot {
    /// Its number, from 1.
    pub(super) number: u16,
    /// The tasks that it has not begun.
    pub(super) queue: VecDeque<u32>,
    /// The task that runs.
    pub(super) running: Option<u32>,
    /// When that task began, or saved its latest checkpoint.
    pub(super) since: Option<Time>,
    /// The stored copy of `since`, which may be up to a lease older. Short tasks have none, since they lose little by a move.
    stored_since: Option<Time>,
    /// Whether `since` is from before this node's restart, and the worker hasn't said yet which task it is running.
    pub(super) is_restored: bool,
    /// The tasks whose results wait at its worker.
    pub(super) finished: BTreeSet<u32>,
    /// The task whose pod or component is deployed, or not removed yet.
    pub(super) instance: Option<Attempt>,
    /// The request whose worker the daemon serves.
    pub(super) served: Option<RequestId>,
    /// The number of the daemon's connection to the worker.
    pub(super) connection: Option<u64>,
    /// Whether its worker may have run tasks of which this node doesn't know.
    pub(super) is_unreported: bool,
    /// Whether its worker has reported in its present place, or may have.
    pub(super) has_reported: bool,
    /// Whether its worker needs a new plan.
    pub(super) needs_plan: bool,
    /// The share in its latest plan.
    pub(super) share: Share,
    /// Whether it closes after its task, for another intent.
    pub(super) is_retiring: bool,
    /// Whether it has too little capacity for tasks, and only hands over results.
    pub(super) only_collects: bool,
    /// Whether it has looked for a place before.
    pub(super) has_searched: bool,
    /// The attempts that its worker has interrupted. Such a worker begins no further task.
    pub(super) interrupted: BTreeSet<Attempt>,
    /// Whether its provider's machine has run out of memory.
    pub(super) lacks_memory: bool,
    /// Whether its pod or component was told to end, because the job is stopping.
    pub(super) is_ending: bool,
    /// Whether its provider has ended the contract on purpose.
    pub(super) is_evicted: bool,
    /// Whether its provider is about to end the contract, so that it gets no further tasks.
    pub(super) is_leaving: bool,
    /// Whether its contract has ended although its provider responds, so that the results there are within reach.
    pub(super) can_collect: bool,
    /// How long it keeps asking for the checkpoint that its task has left with the provider.
    collects_until: Option<Time>,
    /// Whether it gets no tasks because its provider has failed all so far.
    pub(super) is_suspended: bool,
    pub(super) transfer: Transfer,
    /// What held it up at the latest check.
    pub(super) wait: Option<Wait>,
    /// For how long it has made no progress.
    pub(super) waited: Span,
    /// Whether it has been placed since the batch last looked.
    pub(super) is_newly_placed: bool,
    /// Whether the job's row is out of date.
    pub(super) is_unsaved: bool,
}

kernel::rebase!(Slot: since, stored_since, collects_until);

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

    /// Notes that it returns to a worker that may have results.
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

    /// Returns the number of its tasks that have yet to end.
    pub(super) fn load(&self) -> usize {
        self.queue.len() + usize::from(self.running.is_some())
    }

    /// Returns the start of the work that a move would lose; `None` if it has no tasks.
    pub(crate) fn working_since(&self, now: Time) -> Option<Time> {
        if self.is_restored {
            return self.since;
        }
        (!self.is_idle()).then(|| self.since.filter(|_| self.running.is_some()).unwrap_or(now))
    }

    /// Notes that a task has begun or saved a checkpoint. `usual` is how long the job's tasks take.
    pub(super) fn begin_work(&mut self, cx: &mut Context<'_>, usual: Option<Span>) {
        let lease = cx.config.lease;
        let recent = self.stored_since.filter(|stored| cx.now.since(*stored) < lease);
        let stored = usual.is_none_or(|usual| usual >= lease).then_some(recent.unwrap_or(cx.now));
        cx.is_dirty |= std::mem::replace(&mut self.stored_since, stored) != stored;
        self.since = Some(cx.now);
    }

    pub(super) const fn forget_work(&mut self) {
        self.stored_since = None;
        self.is_restored = false;
        self.collects_until = None;
    }

    /// Returns whether a checkpoint at a full provider is still worth waiting for. It waits as long as the work would take again.
    pub(crate) fn awaits_checkpoint(&mut self, now: Time) -> bool {
        let Some(since) = self.working_since(now).filter(|_| self.can_collect) else { return false };
        now < *self.collects_until.get_or_insert(now + now.since(since).min(COLLECT_TIMEOUT))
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

    pub(super) fn takes_tasks(&self) -> bool {
        !self.is_retiring
            && !self.is_leaving
            && !self.only_collects
            && !self.is_suspended
            && self.interrupted.is_empty()
    }

    /// Removes a task. Its worker gets a new plan if it `may_run` the task still.
    pub(crate) fn remove(&mut self, task: u32, may_run: bool) {
        if !self.finished.remove(&task) && self.running.take_if(|running| *running == task).is_none() {
            let at = self.queue.iter().position(|queued| *queued == task);
            at.and_then(|at| self.queue.remove(at));
        }
        self.needs_plan |= may_run;
    }

    pub(crate) const fn note_placement(&mut self) {
        self.is_newly_placed = true;
        self.is_leaving = false;
        self.collects_until = None;
    }

    pub(crate) const fn collect_only(&mut self) {
        self.only_collects = true;
        self.is_unsaved = true;
    }
}
