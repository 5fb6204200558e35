//! Describes the end of a job for a notification.

use rear_proto::workload::{Cause, Status};

use super::{slots::MAX_UNSTARTED, state::Batch};
use crate::{
    job_ends::{JobEnd, Outcome},
    replica::set::ReplicaSet,
};

impl Batch {
    /// Returns the job's end, if it has ended since the previous call.
    pub(crate) fn take_new_end(&mut self, set: &ReplicaSet) -> Option<JobEnd> {
        let is_new = std::mem::take(&mut self.has_new_end);
        let (ended, status) = self.end.as_ref().filter(|_| is_new)?;
        let outcome = if *status == Status::Succeeded {
            Outcome::Succeeded
        } else if self.has_ended_by_stop(set) {
            Outcome::Stopped
        } else {
            Outcome::Failed
        };
        Some(JobEnd {
            outcome,
            reason: if outcome == Outcome::Failed { self.public_reason(set, status) } else { None },
            tasks: self.table.count(),
            succeeded: self.table.succeeded(),
            failed: self.table.failed(),
            submitted: set.timeline.arrived(),
            started: self.began,
            ended: *ended,
        })
    }

    /// Returns why the job has failed, without a provider's own words about a workload, which may quote its command.
    fn public_reason(&self, set: &ReplicaSet, status: &Status) -> Option<String> {
        if let Status::Failed { reason } = status {
            let could_not_start = self.unstarted >= MAX_UNSTARTED || reason.cause == Some(Cause::NotStarted);
            let text = if could_not_start { "it could not start" } else { reason.text() };
            return Some(text.to_owned());
        }
        if set.replicas.iter().any(|replica| !replica.is_slot() && replica.failure().is_some()) {
            return Some("another workload of its intent failed".to_owned());
        }
        set.reasons.text().map(str::to_owned)
    }
}
