//! Context for handling one event: the time, request numbers, timers, and the list of effects.
//!
//! A *request* is one attempt to get capacity from REAR, and its number identifies that capacity in all later messages.
//! The *story* of a request is the list of the steps that the managers have taken for it.

use std::collections::BTreeMap;

use kernel::{IntentId, NodeId, RequestId, Span, Time, TimerKey, Timers};
use manager_messages::ToRear;
use rear_proto::{Action, Trace};

use crate::{config::Config, messages::Effect, queue::line::Line};

/// Context for handling one event.
pub(crate) struct Context<'a> {
    pub(crate) now: Time,
    pub(crate) me: NodeId,
    pub(crate) config: &'a Config,
    pub(crate) requests: &'a mut Requests,
    pub(crate) timers: &'a mut Timers<Timer>,
    pub(crate) line: &'a mut Line,
    pub(crate) out: &'a mut Vec<Effect>,
    /// The intent that handles the event.
    pub(crate) intent: IntentId,
    /// Whether the intent's row on disk is out of date.
    pub(crate) is_dirty: bool,
    /// Whether the intent's watchers must be told of a change.
    pub(crate) changed: bool,
}

/// A timer of an intent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Timer {
    pub(crate) intent: IntentId,
    pub(crate) due: TimerKind,
}

impl TimerKey for Timer {
    fn why(&self) -> &'static str {
        match self.due {
            TimerKind::EndOfWait => "end of the wait for capacity",
            TimerKind::Replica(_) => "next search for a place",
            TimerKind::Stable(_) => "check whether a replica is stable",
            TimerKind::IdleData => "expiry of unused data, or next request that its provider keep it",
            TimerKind::Move => "next step of a move",
            TimerKind::Copies => "next attempt to copy volumes",
            TimerKind::Visits => "next request for access to volumes",
            TimerKind::Proposal => "end of the wait for providers to agree to a change",
            TimerKind::Schedules => "next run of a schedule",
            TimerKind::Drained => "stop of removed replicas",
            TimerKind::Postponed => "postponed restart of a replica",
            TimerKind::Accounts => "next request for an account",
            TimerKind::Job => "next check of a job",
            TimerKind::Slots => "check of a job's waiting task slots",
            TimerKind::Starts => "check whether providers have started the replicas",
        }
    }
}

/// Purpose of a timer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum TimerKind {
    /// The time to wait for capacity is over. Sorts first, so that no search starts in vain at that moment.
    EndOfWait,
    /// Time to look for a place for this replica again.
    Replica(usize),
    /// This replica may have run long enough to count as stable again.
    Stable(usize),
    /// Data that no replica uses has expired, or its provider must be asked again to keep it.
    IdleData,
    /// A move needs another order, or has waited for too long.
    Move,
    /// The pause after a failed attempt to copy volumes is over.
    Copies,
    /// An access to volumes needs another order, or has waited for too long.
    Visits,
    /// The providers have not said in time whether they can grant a change.
    Proposal,
    /// A run of one of the intent's schedules may have to start, or to be deleted.
    Schedules,
    /// Time to ask a seller for an account again.
    Accounts,
    /// The workers of a job may need new plans, or the job's results have expired.
    Job,
    /// A slot may have waited for too long.
    Slots,
    /// The replicas that scaling has removed have had time for their last requests.
    Drained,
    /// A replica that has to restart has waited long enough for its new siblings.
    Postponed,
    /// A provider may have taken too long to start a replica.
    Starts,
}

/// Requests that may still receive messages.
#[derive(Debug)]
pub(crate) struct Requests {
    /// The number of the latest request.
    last: u64,
    /// The number of the latest attempt to copy volumes.
    last_copy: u64,
    open: BTreeMap<RequestId, Owner>,
}

kernel::rebase!(Requests: open);

/// Owner of a request.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Owner {
    pub(crate) intent: IntentId,
    /// Index of the replica; `usize::MAX` for a request that belongs to no replica, such as a probe.
    pub(crate) replica: usize,
    /// Number of the replica's attempt.
    pub(crate) attempt: u32,
    /// Start of the request's story: the time of its first step.
    pub(crate) began: Option<Time>,
    /// Whether the request left this node.
    pub(crate) is_remote: bool,
}

kernel::rebase!(Owner: began);

impl Requests {
    pub(crate) const fn new() -> Self {
        Self { last: 0, last_copy: 0, open: BTreeMap::new() }
    }

    /// Returns the latest request.
    pub(crate) const fn last(&self) -> RequestId {
        RequestId(self.last)
    }

    /// Allocates a number for a new attempt to copy volumes.
    pub(crate) const fn next_copy(&mut self) -> u64 {
        self.last_copy += 1;
        self.last_copy
    }

    pub(crate) fn owner(&self, request: RequestId) -> Option<Owner> {
        self.open.get(&request).copied()
    }

    /// Returns when a request's story began. The first call for a request fixes that time, from a step that was taken
    /// `now`, and `since` after the beginning.
    pub(crate) fn began(&mut self, request: RequestId, now: Time, since: Span) -> Time {
        let began = now - since;
        match self.open.get_mut(&request) {
            Some(owner) => *owner.began.get_or_insert(began),
            None => began,
        }
    }

    /// Records that a request left this node.
    pub(crate) fn mark_remote(&mut self, request: RequestId) {
        if let Some(owner) = self.open.get_mut(&request) {
            owner.is_remote = true;
        }
    }

    /// Assigns a request to another replica of its intent.
    pub(crate) fn move_to(&mut self, request: RequestId, replica: usize) {
        if let Some(owner) = self.open.get_mut(&request) {
            owner.replica = replica;
        }
    }

    pub(crate) fn close(&mut self, request: RequestId) {
        self.open.remove(&request);
    }

    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.open.len()
    }
}

impl Context<'_> {
    /// Notes that the intent must be stored, and its watchers told, at the end of the event.
    pub(crate) const fn mark_changed(&mut self) {
        self.is_dirty = true;
        self.changed = true;
    }

    pub(crate) const fn timer(&self, due: TimerKind) -> Timer {
        Timer { intent: self.intent, due }
    }

    pub(crate) fn set_timer(&mut self, due: TimerKind, at: Time) {
        self.timers.set(self.timer(due), at);
    }

    pub(crate) fn cancel_timer(&mut self, due: TimerKind) {
        self.timers.cancel(&self.timer(due));
    }

    /// Allocates a number for a new request.
    pub(crate) fn open(&mut self, replica: usize, attempt: u32) -> RequestId {
        self.requests.last += 1;
        let request = RequestId(self.requests.last);
        self.requests
            .open
            .insert(request, Owner { intent: self.intent, replica, attempt, began: None, is_remote: false });
        request
    }

    /// Gives back any capacity that a request has got, and ignores further messages about the request.
    pub(crate) fn release(&mut self, request: RequestId) {
        self.emit(Effect::Rear(ToRear::Release { request }));
        self.requests.close(request);
    }

    pub(crate) fn emit(&mut self, effect: Effect) {
        self.out.push(effect);
    }

    /// Reports a step of the orchestrator. The step comes back as [`Input::Recorded`](crate::Input::Recorded).
    pub(crate) fn record_step(&mut self, request: RequestId, action: Action) {
        self.emit(Effect::StepDone(trace(request), action));
    }
}

/// Returns the identifier of a request's story.
pub(crate) const fn trace(request: RequestId) -> Trace {
    Trace::Own(request.0)
}
