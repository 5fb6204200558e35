//! Slots that are held up: each wait has a sentence for the user, and a deadline that deletes nothing at the provider.
//!
//! | a slot waits for | at its deadline |
//! |---|---|
//! | its start | it moves (`unstarted.rs`) |
//! | its worker, or a transfer | it moves, and its tasks run again |
//! | space on this node's disk | the job stops, and a retry fetches the results |
//! | anything, while its job stops | the job ends (`stopping.rs`), and a retry fetches the results |
//!
//! The time is counted in checks, so it stands still while this node sleeps.

use kernel::Span;
use rear_proto::workload::{Cause, Reason, Status};

use super::{slot::Wait, state::Batch};
use crate::{
    context::{Context, TimerKind},
    messages::Transfer,
    replica::{placer::Placer, set::ReplicaSet, state::State},
};

/// The time between two checks; the shortest waits last a few seconds.
const CHECK_INTERVAL: Span = Span::secs(1);

/// Shorter waits for a provider are normal, and not worth a sentence.
const NOTICEABLE: Span = Span::secs(15);

/// The least time that a worker gets to respond: far more than a restart of its provider takes.
const WORKER_TIMEOUT: Span = Span::secs(300);

/// The time for waits that may need a person, who may be asleep.
const LONG_TIMEOUT: Span = Span::secs(86_400);

const COLLECTING: &str = "fetching the remaining results and checkpoints from a provider";

impl Wait {
    pub(crate) const fn sentence(self) -> &'static str {
        match self {
            Self::Start => "waiting for a provider to download and start the job",
            Self::Exit | Self::Results => "waiting for the output and files of the interrupted tasks",
            Self::Worker => "the job's container at a provider can't be reached",
            Self::Transfer => "a transfer of files, results or checkpoints has stalled",
            Self::Space => "results can't be downloaded because this node's disk is nearly full: free some space",
        }
    }
}

impl Batch {
    /// Returns what the slots of the job are waiting for.
    pub(crate) fn delay(&self) -> Option<&str> {
        self.wait.as_deref().filter(|_| self.end.is_none())
    }

    fn wait_of(&self, set: &ReplicaSet, index: usize) -> Option<Wait> {
        let replica = &set[index];
        let slot = replica.slot().filter(|_| !replica.is_closed_slot())?;
        let is_starting = matches!(replica.state(), State::Deployed { run, .. } if run.status == Status::Starting && run.restart_reason.is_none());
        match slot.transfer {
            // A silent provider has its own sentence and deadline.
            _ if replica.silence().is_some() && !self.is_stopping() => None,
            Transfer::LacksSpace if slot.connection.is_some() => Some(Wait::Space),
            Transfer::Stalls => Some(Wait::Transfer),
            _ if slot.served.is_some() && slot.connection.is_none() => Some(Wait::Worker),
            _ if self.is_stopping() => Some(Wait::Results),
            _ if is_starting => Some(Wait::Start),
            _ => (!slot.interrupted.is_empty()).then_some(Wait::Exit),
        }
    }

    /// Updates the sentence, and plans the next check while a slot waits.
    pub(super) fn watch_slots(&mut self, cx: &mut Context<'_>, set: &ReplicaSet) {
        let timer = cx.timer(TimerKind::Slots);
        let is_stopping = self.is_stopping();
        let mut shown = None;
        for index in set.replicas.slots() {
            let wait = self.wait_of(set, index);
            let Some(slot) = set[index].slot() else { continue };
            if wait.or(slot.wait).is_some() {
                cx.timers.set_earlier(timer, cx.now + CHECK_INTERVAL);
            }
            let is_long = wait == slot.wait && slot.waited >= NOTICEABLE && wait != Some(Wait::Exit);
            shown = shown.max(wait.filter(|wait| is_stopping || is_long || *wait == Wait::Space));
        }
        let placed = || set.replicas.iter().filter(|it| it.on().is_some()).filter_map(|it| it.slot());
        let only_collects = placed().next().is_some() && placed().all(|slot| slot.only_collects);
        let sentence =
            shown.map(Wait::sentence).or(only_collects.then_some(COLLECTING)).map(|sentence| match &self.stopping {
                Some(reason) => format!("stopping ({reason}): {sentence}"),
                None => sentence.to_owned(),
            });
        cx.changed |= self.wait != sentence;
        self.wait = sentence;
    }

    /// Counts the time of each wait, and ends those that have reached their deadline.
    pub(crate) fn check_slots(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, placer: &mut Placer) {
        for index in set.replicas.slots() {
            let wait = self.wait_of(set, index);
            let is_stopping = self.is_stopping();
            let Some(slot) = set.slot(index) else { continue };
            let is_same = std::mem::replace(&mut slot.wait, wait) == wait && wait.is_some();
            slot.waited = if is_same || is_stopping { slot.waited.plus(CHECK_INTERVAL) } else { Span::ZERO };
            let waited = slot.waited;
            match wait.filter(|_| !is_stopping) {
                // A provider that keeps no data would delete the results.
                Some(Wait::Space) if waited >= LONG_TIMEOUT && set[index].needed_data().is_some() => {
                    self.begin_stop(
                        cx,
                        set,
                        format!(
                            "this node's disk was too full for the job's results, and still had no room after \
                             {waited}"
                        )
                        .into(),
                    );
                }
                Some(wait @ (Wait::Worker | Wait::Transfer)) => self.check_worker(cx, set, placer, index, wait),
                Some(Wait::Space | Wait::Start | Wait::Results | Wait::Exit) | None => {}
            }
        }
    }

    /// Gives up a worker once the wait has taken longer than its latest task would take again.
    fn check_worker(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        placer: &mut Placer,
        index: usize,
        wait: Wait,
    ) {
        let Some(slot) = set[index].slot() else { return };
        let patience = match slot.since {
            _ if slot.is_idle() && !slot.is_restored => Span::ZERO,
            _ if self.runs_once => LONG_TIMEOUT,
            since => since.map_or(Span::ZERO, |since| cx.now.since(since).minus(slot.waited)),
        };
        if slot.waited < patience.clamp(WORKER_TIMEOUT, LONG_TIMEOUT) {
            return;
        }
        let why = format!("{}; gave up after {}", wait.sentence(), slot.waited);
        if !slot.has_reported {
            return self.slot_unstarted(cx, set, placer, index, &Reason::new(Cause::NotStarted, why));
        }
        // The oldest task counts as lost, so that a transfer that always stalls isn't repeated for ever.
        let oldest = slot.tasks().next();
        oldest.into_iter().for_each(|task| self.lose_task(cx, set, index, task));
        placer.move_slot(cx, set, index, why);
    }
}
