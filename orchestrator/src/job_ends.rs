//! Decides which ends of a job are announced, and keeps each of them until the daemon has queued its notification.
//!
//! An end is only considered at the moment at which it happens, so configuring a command announces no earlier jobs.

use kernel::{IntentId, Span, Time};
use rear_proto::user::UserName;
use serde::{Deserialize, Serialize};

use crate::{
    batch::state::Batch,
    context::Context,
    intent::{Intent, NotifyOn},
    replica::set::ReplicaSet,
};

/// The most ends that one job keeps; a further one replaces the oldest. They only pile up if its user retries it while
/// the daemon's queue is full.
const MAX_ENDS: usize = 8;

/// An end of a job that the daemon has yet to confirm with
/// [`ExecutorReport::Announced`](crate::messages::ExecutorReport::Announced).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Announcement {
    pub job: IntentId,
    pub name: String,
    pub user: Option<UserName>,
    pub end: JobEnd,
}

/// How a job has ended. It is a copy, because a retry changes the job.
///
/// Rows contain it as JSON, so new fields must be optional.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobEnd {
    pub outcome: Outcome,
    /// Why it has failed.
    pub reason: Option<String>,
    pub tasks: u32,
    pub succeeded: u32,
    pub failed: u32,
    pub submitted: Time,
    /// When its first slot ran, since the latest retry.
    pub started: Option<Time>,
    /// Differs between the ends of one job.
    pub ended: Time,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Outcome {
    Succeeded,
    Failed,
    /// Its user has stopped it.
    Stopped,
}

/// The unconfirmed ends of one job, oldest first. A deleted intent stays until there are none.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct JobEnds(Vec<JobEnd>);

impl JobEnds {
    pub(crate) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn announcements(&self, set: &ReplicaSet) -> impl Iterator<Item = Announcement> {
        let job = set.id();
        let intent = set.intent();
        self.0.iter().map(move |end| Announcement {
            job,
            name: intent.name.clone(),
            user: intent.user,
            end: end.clone(),
        })
    }

    /// Keeps the end of a job that has ended in this event, if its user wants to hear of it.
    pub(crate) fn follow(&mut self, cx: &mut Context<'_>, batch: Option<&mut Batch>, set: &ReplicaSet) {
        let end = batch.and_then(|batch| batch.take_new_end(set));
        let Some(default) = cx.config.notify else {
            // Without a command, nothing would ever confirm the ends from before a restart.
            cx.is_dirty |= !self.is_empty();
            self.0.clear();
            return;
        };
        let Some(mut end) = end else { return };
        if !is_wanted(set.intent(), default, end.outcome) {
            return;
        }

        if let Some(previous) = self.0.last() {
            end.ended = end.ended.max(previous.ended + Span::millis(1));
        }
        if self.0.len() >= MAX_ENDS {
            self.0.remove(0);
        }
        self.0.push(end);
        cx.mark_changed();
    }

    /// Forgets the end at this time.
    pub(crate) fn confirm(&mut self, cx: &mut Context<'_>, ended: Time) {
        self.0.retain(|end| end.ended != ended);
        cx.is_dirty = true;
    }
}

fn is_wanted(intent: &Intent, default: NotifyOn, outcome: Outcome) -> bool {
    // The exit code of a shell is merely that of the last command that its user has typed.
    let default = if intent.is_shell() { NotifyOn::Never } else { default };
    match intent.notify.unwrap_or(default) {
        NotifyOn::End => true,
        NotifyOn::Fail => outcome == Outcome::Failed,
        NotifyOn::Never => false,
    }
}
