//! What submitting an intent again changes without a restart: logins, image checks, kinds and rules for data.

use std::collections::BTreeSet;

use kernel::{Digest, Key, Time};
use rear_proto::{local::Placement, workload::Restart};

use super::heirs::inherit_volumes;
use crate::{
    context::Context,
    intent::{Intent, Workload},
    record::fields::Progress,
    replica::set::ReplicaSet,
};

#[derive(Debug, Default)]
pub(crate) struct Submissions {
    /// How often the user has submitted it again or restarted it since the start of this node.
    renewals: u64,
    /// The workloads whose `restart: always` may not be in their compose file: earlier versions gave it to servers with volumes.
    implied_restarts: BTreeSet<String>,
}

impl Submissions {
    /// Takes the logins from a submission that this intent has accepted, without a restart.
    pub(crate) fn renew_pulls(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, submitted: &Intent) {
        self.renewals += 1;
        for (stored, submitted) in set.intent_mut().all_workloads_mut().zip(submitted.all_workloads()) {
            let stored = &mut stored.image_needs;
            let new = (submitted.image_needs.logins, submitted.image_needs.shares_logins);
            cx.is_dirty |= (stored.logins, stored.shares_logins) != new;
            (stored.logins, stored.shares_logins) = new;
        }
    }

    /// Lets the providers of a retried job ask the registry again, with any new `logins`.
    pub(crate) fn renew_job_pulls(&mut self, set: &mut ReplicaSet, logins: Option<(Digest, bool)>) {
        self.renewals += 1;
        let Some((bundle, is_shared)) = logins else { return };
        for job in set.intent_mut().workloads.iter_mut().filter(|it| it.tasks.is_some()) {
            job.workload.image_needs.logins = Some(bundle);
            job.workload.image_needs.shares_logins = is_shared;
        }
    }

    /// Returns a key that changes whenever the user may expect newer images. `start` tells the runs of this node apart.
    pub(crate) fn submission_key(&self, set: &ReplicaSet, start: Time) -> Key {
        Key::derive("submission", &[&set.id().0, &start.0.to_le_bytes(), &self.renewals.to_le_bytes()])
    }

    pub(crate) fn restored(intent: &Intent, row: &Progress) -> Self {
        let implied_restarts =
            if row.lacks_data_details { intent.implied_restarts() } else { row.implied_restarts.clone() };
        Self { renewals: 0, implied_restarts }
    }

    pub(crate) fn stored(&self) -> BTreeSet<String> {
        self.implied_restarts.clone()
    }

    /// Lets providers look for newer images.
    pub(crate) const fn renew(&mut self) {
        self.renewals += 1;
    }

    pub(crate) fn follow_update(&mut self, old: &Intent, new: &Intent) {
        let comparable = |intent: &Intent, name: &str| intent.component(name).map(|it| it.workload.comparable());
        self.implied_restarts.retain(|name| comparable(old, name) == comparable(new, name));
    }

    /// Returns a submitted intent as the version that stored this one would have read it, so that the same file replaces nothing.
    pub(crate) fn as_stored(&self, set: &ReplicaSet, mut intent: Intent) -> Intent {
        inherit_volumes(set, &mut intent);
        intent.keep_image_needs(set.full_intent());
        intent.keep_stored_privileges(set.full_intent());
        let mut inferred = intent.clone();
        inferred.infer_data_rules();
        for (workload, inferred) in intent.workloads.iter_mut().map(|it| &mut it.workload).zip(inferred.workloads) {
            let Some(stored) = set.intent().component(&workload.name).map(|it| &it.workload) else { continue };
            if self.implied_restarts.contains(&workload.name)
                && (workload.data.resumes, workload.restart) == (true, Restart::OnFailure)
                && stored.comparable() == (Workload { restart: Restart::Always, ..workload.comparable() })
            {
                workload.restart = Restart::Always;
            }
            if workload.data.is_default() && inferred.workload.data == stored.data {
                workload.data = stored.data;
            }
            // An image that is not on this machine any more is no newer one.
            if workload.image == stored.image {
                workload.images = workload.images.or(stored.images);
            }
        }
        intent.without_new_defaults(set.intent())
    }
}

/// Returns the bundle with the logins that a replica may use in a place.
pub(crate) fn logins(set: &ReplicaSet, index: usize, on: Placement) -> Option<Digest> {
    let needs = &set.intent().component(set.replicas.get(index)?.component())?.workload.image_needs;
    needs.logins.filter(|_| needs.shares_logins || matches!(on, Placement::Local(_)))
}

/// Takes the kinds and the rules for data from an intent that is otherwise the same.
pub(crate) fn learn_rules(cx: &mut Context<'_>, set: &mut ReplicaSet, same: &Intent) {
    let mut same = same.clone();
    inherit_volumes(set, &mut same);
    for (stored, same) in set.intent_mut().workloads.iter_mut().zip(&same.workloads) {
        cx.is_dirty |= std::mem::replace(&mut stored.workload.kind, same.workload.kind) != same.workload.kind;
        cx.is_dirty |= std::mem::replace(&mut stored.workload.data, same.workload.data) != same.workload.data;
        cx.is_dirty |= std::mem::replace(&mut stored.depends_on, same.depends_on.clone()) != same.depends_on;
        cx.is_dirty |= std::mem::replace(&mut stored.port_sources, same.port_sources.clone()) != same.port_sources;
        cx.is_dirty |= std::mem::replace(&mut stored.volume_names, same.volume_names.clone()) != same.volume_names;
        cx.is_dirty |= std::mem::replace(&mut stored.burstable, same.burstable.clone()) != same.burstable;
    }
    set.apply_rules(cx);
}

/// Notes the ids of images that were not on this machine before, so that their next change is noticed.
pub(crate) fn learn_images(cx: &mut Context<'_>, set: &mut ReplicaSet, same: &Intent) {
    for workload in set.intent_mut().workloads.iter_mut().map(|component| &mut component.workload) {
        if let (None, Some(images)) = (workload.images, same.images(&workload.name))
            && same.component(&workload.name).is_some_and(|it| it.workload.image == workload.image)
        {
            workload.images = Some(images);
            cx.is_dirty = true;
        }
    }
}
