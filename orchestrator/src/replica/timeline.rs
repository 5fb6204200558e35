//! When an intent arrived, when it first ran, and since when it has been interrupted.
//!
//! The times are not only for display. The arrival tells older intents from newer ones, and once an intent has run, the
//! replicas that an update adds count as trials.

use kernel::{ClockCorrection, Rebase, Span, Time};

use super::{list::Replicas, state::PhaseTimes};
use crate::{context::Context, intent::Intent, view::Times};

/// The times of an intent.
#[derive(Debug)]
pub(crate) struct Timeline {
    arrived: Time,
    /// Whether all replicas have run at the same time, except those that waited for their turn in the start order.
    has_run: bool,
    /// Since when a replica has lacked a place, if the intent has run before. This isn't stored, so a restart of this
    /// node starts the time again.
    interrupted: Option<Time>,
    /// When each phase ended; set once the intent has run.
    times: Times,
}

impl Timeline {
    pub(super) fn new(arrived: Time) -> Self {
        Self { arrived, has_run: false, interrupted: None, times: Times::default() }
    }

    pub(super) const fn restore(&mut self, has_run: bool, times: Times) {
        self.has_run = has_run;
        self.times = times;
    }

    /// Follows a correction of the clock, and returns whether a stored time has changed.
    pub(super) fn follow_clock(&mut self, correction: &ClockCorrection) -> bool {
        self.interrupted.rebase(correction);
        correction.rebase_changes(&mut self.arrived)
    }

    pub(crate) const fn arrived(&self) -> Time {
        self.arrived
    }

    /// Counts the wait for capacity from another time.
    pub(crate) const fn arrive_at(&mut self, arrived: Time) {
        self.arrived = arrived;
    }

    pub(crate) const fn has_run(&self) -> bool {
        self.has_run
    }

    /// Returns since when the intent has waited to run, for the first time or after an interruption.
    pub(super) const fn waiting_since(&self) -> Option<Time> {
        if self.has_run { self.interrupted } else { Some(self.arrived) }
    }

    /// Notes that a part of the intent needs another place. This has no effect before the intent's first run.
    pub(super) fn note_interruption(&mut self, now: Time) {
        if self.has_run && self.interrupted.is_none() {
            self.interrupted = Some(now);
        }
    }

    /// Notes that all replicas run, have ended or wait for their turn in the start order.
    pub(super) fn note_running(&mut self, cx: &mut Context<'_>, intent: &Intent, replicas: &Replicas) {
        cx.is_dirty |= !self.has_run;
        self.interrupted = None;
        self.has_run = true;

        // The first run is only complete once no replica waits for its turn.
        if self.times.running.is_none() && !replicas.iter().any(|replica| replicas.awaits_turn(intent, replica)) {
            cx.is_dirty = true;
            self.times = Times { running: Some(cx.now.since(self.arrived)), ..self.times(replicas) };
        }
    }

    /// Returns the times of the first complete run, which are empty until then.
    pub(super) const fn first_run(&self) -> Times {
        self.times
    }

    /// Returns when each phase ended that is over for every replica.
    pub(crate) fn times(&self, replicas: &Replicas) -> Times {
        if self.times.running.is_some() {
            return self.times;
        }
        Times {
            discovered: latest(replicas, |times| times.discovered),
            reserved: latest(replicas, |times| times.reserved),
            peered: latest(replicas, |times| times.peered),
            running: None,
        }
    }
}

/// Returns when the last replica finished a phase; `None` if some replica hasn't finished it.
fn latest(replicas: &Replicas, end: fn(&PhaseTimes) -> Option<Span>) -> Option<Span> {
    let ends: Option<Vec<_>> = replicas.iter().map(|replica| end(&replica.phase_times)).collect();
    ends?.into_iter().max()
}
