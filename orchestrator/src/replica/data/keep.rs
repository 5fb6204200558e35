//! Decides what stays of a replica when it stops. No other place of the owner's node asks for the deletion of data.

use kernel::planted::Mutation;
use manager_messages::Keep;
use rear_proto::data::Deletion;

use crate::replica::set::{ReplicaSet, TargetState};

/// Why a replica stops.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stop {
    /// It starts again under the same contract.
    Restart,
    /// Its owner has stopped, changed or removed it, and may want its data again.
    Pause,
    /// It has ended, or gives its place back.
    Release,
    /// It has lost its place, or its provider can't run it.
    Loss,
    /// It won't return: others replace it, or it runs elsewhere.
    Removal,
    /// Its owner has passed `--delete-data`.
    DeleteData,
}

impl ReplicaSet {
    /// Returns the parts of a replica that stay when it stops.
    pub(crate) fn keep(&self, index: usize, stop: Stop) -> Keep {
        const NOTHING: Keep = Keep::Nothing(Deletion::Owner);
        // The volumes of a virtual node's pod end with the pod, as its cluster expects.
        if stop == Stop::DeleteData || self.deletes_data || self.intent.within.is_some() && stop != Stop::Restart {
            return NOTHING;
        }
        if stop == Stop::Pause {
            return Keep::Wanted;
        }
        let Some(replica) = self.replicas.get(index).filter(|_| stop != Stop::Removal) else { return Keep::Data };
        if let Some(slot) = &replica.slot {
            let may_have_results = replica.workload.has_worker()
                && (stop == Stop::Restart
                    || stop == Stop::Loss && slot.has_reported()
                    || replica.needed_data().is_some());
            // The deletion of a job is that of its results.
            return if may_have_results && !self.is_deleting() { Keep::Data } else { NOTHING };
        }
        let has_succeeded = replica.has_succeeded();
        if has_succeeded && Mutation::DeleteOnSuccess.is_active() {
            return NOTHING;
        }
        let returns = match self.target {
            TargetState::Deleting { .. } => false,
            TargetState::Live if replica.exit.is_none() => {
                stop == Stop::Restart
                    || replica.needed_data().is_some()
                    || stop == Stop::Loss && self.custody.idle().iter().any(|idle| idle.awaits(replica))
            }
            TargetState::Live | TargetState::Failed => {
                let is_wanted = replica.policy.keeps_data_after_success() || self.intent.run.is_some();
                replica.own_data().is_some() && (is_wanted || !has_succeeded)
            }
        };
        if returns { Keep::Wanted } else { Keep::Data }
    }
}
