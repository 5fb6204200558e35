//! Slots that are held up: each wait has a sentence for the user, and a deadline that deletes nothing at the provider.
//!
//! | a slot waits for | at its deadline |
//! |---|---|
//! | its start | it moves (`unstarted.rs`) |
//! | its worker, or a transfer | it moves, and its tasks run again |
//! | space on this node's disk | the job stops, and a retry fetches the results |
//! | anything, while its job stops | the job ends (`stopping.rs`), and a retry fetches the results |
//!
//! Work that can't be done again has no deadline, unless its job stops.
//!
//! A wait is measured by counting checks rather than by the clock, so it doesn't grow while this node sleeps.

use kernel::{NodeId, Span};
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

/// The deadline of waits that may need action by a person, who may be asleep.
const LONG_TIMEOUT: Span = Span::secs(86_400);

const COLLECTING: &str = "fetching the remaining results and checkpoints from a provider";

impl Wait {
    /// `me` is this node. The sentence names it, because a lab's members read it on their own machines.
    fn sentence(self, me: NodeId) -> String {
        match self {
            Self::Start => "waiting for a provider to download and start the job".to_owned(),
            Self::Exit | Self::Results => "waiting for the output and files of the interrupted tasks".to_owned(),
            Self::Worker => "the job's container at a provider can't be reached".to_owned(),
            Self::Transfer => "a transfer of files, results or checkpoints has stalled".to_owned(),
            Self::Space => format!(
                "results can't be downloaded to node {} because its disk is nearly full: free some space there",
                me.short()
            ),
        }
    }
}

impl Batch {
    /// Returns what the slots of the job are waiting for.
    pub(crate) fn delay(&self) -> Option<&str> {
        if self.end.is_some() {
            return None;
        }
        self.earlier_wait().or(self.wait.as_deref())
    }

    /// Returns what holds up a slot at present.
    fn wait_of(&self, set: &ReplicaSet, index: usize) -> Option<Wait> {
        let replica = &set[index];
        let slot = replica.slot()?;
        if replica.is_closed_slot() {
            return None;
        }
        // A silent provider has its own sentence and deadline.
        if replica.silence().is_some() && !self.is_stopping() {
            return None;
        }

        let is_starting = match replica.state() {
            State::Deployed { run, .. } => run.status == Status::Starting && run.restart_reason.is_none(),
            _ => false,
        };
        if slot.transfer == Transfer::LacksSpace && slot.connection.is_some() {
            Some(Wait::Space)
        } else if slot.transfer == Transfer::Stalls {
            Some(Wait::Transfer)
        } else if slot.served.is_some() && slot.connection.is_none() {
            Some(Wait::Worker)
        } else if self.is_stopping() {
            Some(Wait::Results)
        } else if is_starting {
            Some(Wait::Start)
        } else if !slot.interrupted.is_empty() {
            Some(Wait::Exit)
        } else {
            None
        }
    }

    /// Updates the sentence that tells the user what the job waits for, and plans the next check while a slot waits.
    pub(super) fn watch_slots(&mut self, cx: &mut Context<'_>, set: &ReplicaSet) {
        let timer = cx.timer(TimerKind::Slots);
        let mut most_important = None;
        for index in set.replicas.slots() {
            let wait = self.wait_of(set, index);
            let Some(slot) = set[index].slot() else { continue };
            // A wait that has just ended needs one more check, which resets the slot's count.
            if wait.is_some() || slot.wait.is_some() {
                cx.timers.set_earlier(timer, cx.now + CHECK_INTERVAL);
            }
            let is_long = wait == slot.wait && slot.waited >= NOTICEABLE && wait != Some(Wait::Exit);
            if self.is_stopping() || is_long || wait == Some(Wait::Space) {
                most_important = most_important.max(wait);
            }
        }

        let sentence = match most_important {
            Some(wait) => Some(wait.sentence(cx.me)),
            None if has_only_collectors(set) || self.deliveries.are_awaited() => Some(COLLECTING.to_owned()),
            None => None,
        };
        let sentence = sentence.map(|sentence| match &self.stopping {
            Some(reason) => format!("stopping ({reason}): {sentence}"),
            None => sentence,
        });
        if self.wait != sentence {
            self.wait = sentence;
            cx.changed = true;
        }
    }

    /// Counts the time of each wait, and ends the waits that have reached their deadline.
    pub(crate) fn check_slots(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, placer: &mut Placer) {
        for index in set.replicas.slots() {
            let wait = self.wait_of(set, index);
            let is_stopping = self.is_stopping();
            let Some(slot) = set.slot(index) else { continue };
            let is_same_wait = wait.is_some() && wait == slot.wait;
            slot.wait = wait;
            slot.waited = if is_same_wait || is_stopping { slot.waited.plus(CHECK_INTERVAL) } else { Span::ZERO };
            let waited = slot.waited;

            // `collect_results` applies the deadlines of a stopping job.
            if is_stopping || set.has_unique_work(index) {
                continue;
            }
            match wait {
                // Only stop if the provider keeps the slot's data. Otherwise, the stop would delete the results.
                Some(Wait::Space) if waited >= LONG_TIMEOUT && set[index].needed_data().is_some() => {
                    let why = format!(
                        "the disk of node {} was too full for the job's results, and still had no room after {waited}",
                        cx.me.short()
                    );
                    self.begin_stop(cx, set, why.into());
                }
                Some(wait @ (Wait::Worker | Wait::Transfer)) => self.check_worker(cx, set, placer, index, wait),
                Some(Wait::Space | Wait::Start | Wait::Results | Wait::Exit) | None => {}
            }
        }
    }

    /// Gives up a worker once the wait has taken longer than it would take to repeat the worker's latest task.
    fn check_worker(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        placer: &mut Placer,
        index: usize,
        wait: Wait,
    ) {
        let Some(slot) = set[index].slot() else { return };
        // The time for which the task had run when the wait began.
        let began = slot.since.filter(|_| slot.has_work());
        let patience = began.map_or(Span::ZERO, |since| cx.now.since(since).minus(slot.waited));
        if slot.waited < patience.clamp(WORKER_TIMEOUT, LONG_TIMEOUT) {
            return;
        }

        let why = format!("{}; gave up after {}", wait.sentence(cx.me), slot.waited);
        if !slot.has_reported {
            return self.slot_unstarted(cx, set, placer, index, &Reason::new(Cause::NotStarted, why));
        }
        // The oldest task counts as lost, so that a transfer that always stalls isn't repeated for ever.
        let oldest = slot.tasks().next();
        if let Some(task) = oldest {
            self.lose_task(cx, set, index, task);
        }
        placer.move_slot(cx, set, index, why);
    }
}

/// Returns whether the job has slots with a place, and all of these only collect results.
fn has_only_collectors(set: &ReplicaSet) -> bool {
    let placed = set.replicas.iter().filter(|replica| replica.on().is_some());
    let mut slots = placed.filter_map(|replica| replica.slot()).peekable();
    slots.peek().is_some() && slots.all(|slot| slot.only_collects)
}
