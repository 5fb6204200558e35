//! Decides what stays of a replica when it stops. No other code on the owner's node asks for the deletion of data.

use kernel::planted::Bug;
use manager_messages::Keep;
use rear_proto::data::Deletion;

use crate::replica::set::{ReplicaSet, TargetState};

/// Why a replica stops.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stop {
    /// The replica starts again under the same contract.
    Restart,
    /// The owner has stopped, changed or removed the replica, and may want its data again.
    Pause,
    /// The replica has ended, or gives its place back.
    Release,
    /// The replica has lost its place, or its provider can't run it.
    Loss,
    /// The replica won't return to this place: other replicas replace it, or it runs elsewhere.
    Removal,
    /// The owner has passed `--delete-data`.
    DeleteData,
}

impl ReplicaSet {
    /// Returns the parts of a replica that stay when it stops. For data without a replica, `index` is `usize::MAX`.
    pub(crate) fn keep(&self, index: usize, stop: Stop) -> Keep {
        const NOTHING: Keep = Keep::Nothing(Deletion::Owner);

        // The volumes of a virtual node's pod end with the pod, as its cluster expects.
        let ends_with_pod = self.intent.within.is_some() && stop != Stop::Restart;
        if stop == Stop::DeleteData || self.deletes_data || ends_with_pod {
            return NOTHING;
        }
        if stop == Stop::Pause {
            return Keep::Wanted;
        }
        if stop == Stop::Removal {
            return Keep::Data;
        }
        let Some(replica) = self.replicas.get(index) else { return Keep::Data };

        if let Some(slot) = &replica.slot {
            let is_lost_after_report = stop == Stop::Loss && slot.has_reported();
            let may_have_results = replica.workload.has_worker()
                && (stop == Stop::Restart || is_lost_after_report || replica.needed_data().is_some());
            // Deleting a job also deletes its results.
            return if may_have_results && !self.is_deleting() { Keep::Data } else { NOTHING };
        }

        if replica.has_succeeded() && Bug::DeleteOnSuccess.is_active() {
            return NOTHING;
        }

        let may_return = match self.target {
            TargetState::Deleting { .. } => false,
            TargetState::Live if replica.exit.is_none() => {
                stop == Stop::Restart
                    || replica.needed_data().is_some()
                    || (stop == Stop::Loss && self.custody.idle().iter().any(|idle| idle.awaits(replica)))
            }
            // As with Docker, an exited container stays. No command starts a run of a schedule again.
            TargetState::Live | TargetState::Failed => {
                replica.own_data().is_some() || (replica.has_container_files() && self.intent.run.is_none())
            }
        };
        if may_return { Keep::Wanted } else { Keep::Data }
    }
}
