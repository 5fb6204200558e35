//! Orders the copies of volumes that a move or a restore needs, one attempt at a time, and decides when to give up.
//!
//! None of this is stored. After a restart, the move asks for its copies again, and each has the full time to succeed.

use kernel::{Span, Time};
use rear_proto::Code;

use crate::{
    context::{Context, TimerKind},
    messages::Effect,
    replica::set::ReplicaSet,
    volumes::{CopyAttempt, CopyFailure, CopyOrder, CopySource, DataCopy, VolumeUse, VolumeView},
};

/// Delay before a failed copy is tried again. It is short, because the workload may be down meanwhile.
const RETRY_PAUSE: Span = Span::secs(1);
/// How long a copy may keep failing without progress: enough for a provider to reboot.
const STALL_TIMEOUT: Span = Span::secs(300);
/// The most time between two looks at a copy that counts as a stall. A move looks at its copies every few seconds, so a
/// longer gap means that this node has slept.
const LONGEST_GAP: Span = Span::secs(10);

/// The copies of an intent that are due.
#[derive(Debug, Default)]
pub(crate) struct Copies {
    due: Vec<DueCopy>,
}

kernel::rebase!(Copies: due);

#[derive(Debug)]
struct DueCopy {
    copy: DataCopy,
    /// The number of the attempt that is running.
    attempt: Option<u64>,
    next_attempt: Time,
    /// For how long the copy has been failing without progress; `None` if it isn't failing.
    stalled_for: Option<Span>,
    /// The time up to which `stalled_for` has been counted.
    counted_until: Time,
}

kernel::rebase!(DueCopy: next_attempt, counted_until);

impl Copies {
    /// Cancels the copies that are no longer `needed`. Starts an attempt for each needed copy, unless an attempt is
    /// running or the copy is pausing after a failure.
    pub(crate) fn follow(&mut self, cx: &mut Context<'_>, set: &ReplicaSet, needed: Vec<DataCopy>) {
        for needless in self.due.extract_if(.., |due| !needed.contains(&due.copy)) {
            if let Some(number) = needless.attempt {
                cx.emit(Effect::Copy(CopyOrder::Cancel(number)));
            }
        }

        for copy in needed {
            if self.due.iter().all(|due| due.copy != copy) {
                self.due.push(DueCopy {
                    copy,
                    attempt: None,
                    next_attempt: cx.now,
                    stalled_for: None,
                    counted_until: cx.now,
                });
            }
        }

        for due in &mut self.due {
            due.count_stall(cx.now);
            if due.attempt.is_none() && due.next_attempt <= cx.now {
                due.start(cx, set);
            }
        }

        match self.due.iter().filter(|due| due.attempt.is_none()).map(|due| due.next_attempt).min() {
            Some(next) => cx.set_timer(TimerKind::Copies, next),
            None => cx.cancel_timer(TimerKind::Copies),
        }
    }

    /// Returns the copy of an attempt; `None` if the attempt has ended or was cancelled.
    pub(crate) fn copy_of(&self, attempt: u64) -> Option<&DataCopy> {
        self.due.iter().find(|due| due.attempt == Some(attempt)).map(|due| &due.copy)
    }

    pub(crate) fn succeeded(&mut self, attempt: u64) {
        self.due.retain(|due| due.attempt != Some(attempt));
    }

    /// Plans another attempt after a failed one.
    ///
    /// # Errors
    /// The reason to give up the move.
    pub(crate) fn failed(
        &mut self,
        now: Time,
        set: &ReplicaSet,
        attempt: u64,
        failure: CopyFailure,
    ) -> Result<(), String> {
        let Some(due) = self.due.iter_mut().find(|due| due.attempt == Some(attempt)) else { return Ok(()) };
        due.attempt = None;
        due.next_attempt = now + RETRY_PAUSE;
        due.count_stall(now);

        let reason = match failure {
            CopyFailure::Permanent(text) => return Err(text),
            CopyFailure::Missing(key) => {
                let volume = source_volumes(set, &due.copy).into_iter().find(|volume| volume.key == key);
                let name = volume.map_or(key, |volume| volume.name);
                return Err(format!("the provider no longer has the volume '{name}'"));
            }
            CopyFailure::Refused(refusal) if refusal.code() == Code::UnsupportedVersion => return Err(refusal.text()),
            // Retry after other refusals: a provider that has just restarted may not know the contract yet.
            CopyFailure::Refused(refusal) => refusal.text(),
            CopyFailure::Disconnected { text, has_sent: true } => {
                // This is progress, because the next attempt only sends what is still missing.
                due.stalled_for = None;
                text
            }
            CopyFailure::Disconnected { text, has_sent: false } | CopyFailure::Disturbed(text) => text,
        };

        let stalled_for = *due.stalled_for.get_or_insert(Span::ZERO);
        if stalled_for >= STALL_TIMEOUT { Err(reason) } else { Ok(()) }
    }
}

impl DueCopy {
    fn count_stall(&mut self, now: Time) {
        if let Some(stalled_for) = &mut self.stalled_for {
            *stalled_for = stalled_for.plus(now.since(self.counted_until).min(LONGEST_GAP));
        }
        self.counted_until = now;
    }

    fn start(&mut self, cx: &mut Context<'_>, set: &ReplicaSet) {
        let volumes = source_volumes(set, &self.copy);
        // The source must still have the volumes that are mounted and hold data, or the target would start without it.
        let with_data = volumes.iter().filter(|volume| volume.state != VolumeUse::Unused && volume.used > Some(0));
        let required = with_data.map(|volume| volume.key.clone()).collect();
        let keys = match &self.copy.keys {
            Some(keys) => keys.values().cloned().collect(),
            None => volumes.into_iter().map(|volume| volume.key).collect(),
        };

        let number = cx.requests.next_copy();
        self.attempt = Some(number);
        let attempt = CopyAttempt { number, copy: self.copy.clone(), sizes: self.copy.sizes.of(keys), required };
        cx.emit(Effect::Copy(CopyOrder::Start(Box::new(attempt))));
    }
}

/// Returns the known volumes of the replica from which a copy is made.
fn source_volumes(set: &ReplicaSet, copy: &DataCopy) -> Vec<VolumeView> {
    let CopySource::Replica(_, workload) = &copy.from else { return Vec::new() };
    set.volume_views().into_iter().filter(|volume| volume.workload == *workload).collect()
}
