//! Decides which providers get the user's registry logins, and which replicas may share one check of an image.

use kernel::{Digest, Key, Time};
use rear_proto::local::Placement;

use super::IntentState;
use crate::intent::Intent;

impl IntentState {
    /// Takes the logins from a submission that this intent has accepted, without a restart.
    pub(crate) fn renew_pulls(&mut self, submitted: &Intent) {
        self.renewals += 1;
        for (stored, submitted) in self.intent.all_workloads_mut().zip(submitted.all_workloads()) {
            let (stored, new) =
                (&mut stored.image_needs, (submitted.image_needs.logins, submitted.image_needs.shares_logins));
            self.is_dirty |= (stored.logins, stored.shares_logins) != new;
            (stored.logins, stored.shares_logins) = new;
        }
    }

    /// Lets the providers of a retried job ask the registry again, with any new `logins`.
    pub(super) fn renew_job_pulls(&mut self, logins: Option<(Digest, bool)>) {
        self.renewals += 1;
        let Some((bundle, is_shared)) = logins else { return };
        for job in self.intent.workloads.iter_mut().filter(|it| it.tasks.is_some()) {
            job.workload.image_needs.logins = Some(bundle);
            job.workload.image_needs.shares_logins = is_shared;
        }
    }

    /// Returns the bundle with the logins that a replica may use in a place.
    pub(crate) fn logins(&self, index: usize, on: Placement) -> Option<Digest> {
        let needs = &self.intent.component(&self.replicas.get(index)?.component)?.workload.image_needs;
        needs.logins.filter(|_| needs.shares_logins || matches!(on, Placement::Local(_)))
    }

    /// Returns a key that changes whenever the user may expect newer images. `start` tells the runs of this node apart.
    pub(crate) fn submission_key(&self, start: Time) -> Key {
        Key::derive("submission", &[&self.id.0, &start.0.to_le_bytes(), &self.renewals.to_le_bytes()])
    }
}
