//! What submitting an intent again changes without a restart: logins, image checks, kinds and rules for data.

use std::collections::BTreeSet;

use kernel::{Digest, Key, Time};
use rear_proto::{local::Placement, workload::Restart};

use super::heirs::inherit_volumes;
use crate::{
    context::Context,
    intent::{Component, Intent, Workload},
    record::fields::Progress,
    replica::set::ReplicaSet,
};

/// What an intent remembers about its submissions.
#[derive(Debug, Default)]
pub(crate) struct Submissions {
    /// How often the user has submitted the intent again, or restarted it, since the start of this node.
    renewals: u64,
    /// The workloads whose `restart: always` may not come from their compose file. Earlier versions gave that rule to
    /// all servers with volumes.
    implied_restarts: BTreeSet<String>,
}

impl Submissions {
    /// Takes the logins from a submission that this intent has accepted, without a restart.
    pub(crate) fn renew_pulls(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, submitted: &Intent) {
        self.renewals += 1;
        for (stored, submitted) in set.intent_mut().all_workloads_mut().zip(submitted.all_workloads()) {
            let stored = &mut stored.image_needs;
            update(cx, &mut stored.logins, &submitted.image_needs.logins);
            update(cx, &mut stored.shares_logins, &submitted.image_needs.shares_logins);
        }
    }

    /// Lets the providers of a retried job ask the registry again. `logins` has the digest of a bundle with new logins,
    /// and says whether other nodes may use them.
    pub(crate) fn renew_job_pulls(&mut self, set: &mut ReplicaSet, logins: Option<(Digest, bool)>) {
        self.renewals += 1;
        let Some((bundle, is_shared)) = logins else { return };
        for job in set.intent_mut().workloads.iter_mut().filter(|component| component.tasks.is_some()) {
            job.workload.image_needs.logins = Some(bundle);
            job.workload.image_needs.shares_logins = is_shared;
        }
    }

    /// Returns a key that changes whenever the user may expect newer images. `start` tells this node's runs apart.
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

    /// Forgets the implied restart rules of the workloads that an update changes.
    pub(crate) fn follow_update(&mut self, old: &Intent, new: &Intent) {
        self.implied_restarts.retain(|name| {
            let before = old.component(name).map(|component| component.workload.comparable());
            let after = new.component(name).map(|component| component.workload.comparable());
            before == after
        });
    }

    /// Returns a submitted intent as it would have been read by the version of Tombolo that stored the present intent.
    ///
    /// Without this, submitting an unchanged file after an upgrade could replace replicas.
    pub(crate) fn as_stored(&self, set: &ReplicaSet, intent: Intent) -> Intent {
        let former = self.with_stored_defaults(set, intent.clone().with_former_restarts());
        let mut intent = self.with_stored_defaults(set, intent);
        // A change of `reach` alone keeps the containers.
        let program = |component: &Component| Workload { reach: Vec::new(), ..component.workload.comparable() };
        for (component, former) in intent.workloads.iter_mut().zip(former.workloads) {
            if set
                .full_intent()
                .component(&former.workload.name)
                .is_some_and(|stored| program(stored) == program(&former))
            {
                *component = former;
            }
        }
        intent
    }

    fn with_stored_defaults(&self, set: &ReplicaSet, mut intent: Intent) -> Intent {
        inherit_volumes(set, &mut intent);
        intent.keep_image_needs(set.full_intent());
        intent.keep_stored_privileges(set.full_intent());

        let mut inferred = intent.clone();
        inferred.infer_data_rules();
        for (component, inferred) in intent.workloads.iter_mut().zip(inferred.workloads) {
            let workload = &mut component.workload;
            let Some(Component { workload: stored, .. }) = set.intent().component(&workload.name) else { continue };

            // Keep an implied `restart: always` if the workload differs in nothing else.
            if self.implied_restarts.contains(&workload.name)
                && workload.data.resumes
                && workload.restart == Restart::OnFailure
                && stored.comparable() == (Workload { restart: Restart::Always, ..workload.comparable() })
            {
                workload.restart = Restart::Always;
            }

            if workload.data.is_default() && inferred.workload.data == stored.data {
                workload.data = stored.data;
            }

            // If the image is no longer on this machine, keep its stored id: its absence doesn't make it a newer image.
            if workload.image == stored.image {
                workload.images = workload.images.or(stored.images);
            }
        }
        intent.without_new_defaults(set.intent())
    }
}

/// Returns the bundle with the logins that a replica may use in a place. Other nodes only get logins that are shared.
pub(crate) fn logins(set: &ReplicaSet, index: usize, on: Placement) -> Option<Digest> {
    let replica = set.replicas.get(index)?;
    let needs = &set.intent().component(replica.component())?.workload.image_needs;
    if needs.shares_logins || matches!(on, Placement::Local(_)) { needs.logins } else { None }
}

/// Takes the settings that need no restart, such as kinds and rules for data, from an otherwise equal intent.
pub(crate) fn learn_rules(cx: &mut Context<'_>, set: &mut ReplicaSet, same: &Intent) {
    let mut same = same.clone();
    inherit_volumes(set, &mut same);
    for (stored, same) in set.intent_mut().workloads.iter_mut().zip(&same.workloads) {
        update(cx, &mut stored.workload.kind, &same.workload.kind);
        update(cx, &mut stored.workload.data, &same.workload.data);
        update(cx, &mut stored.depends_on, &same.depends_on);
        update(cx, &mut stored.port_sources, &same.port_sources);
        update(cx, &mut stored.volume_names, &same.volume_names);
        update(cx, &mut stored.burstable, &same.burstable);
    }
    set.apply_rules(cx);
}

/// Sets a stored setting of the intent, and has the row written again if that changes the setting.
fn update<T: Clone + PartialEq>(cx: &mut Context<'_>, stored: &mut T, new: &T) {
    cx.is_dirty |= stored != new;
    stored.clone_from(new);
}

/// Notes the ids of images that were not on this machine before, so that their next change is noticed.
pub(crate) fn learn_images(cx: &mut Context<'_>, set: &mut ReplicaSet, same: &Intent) {
    for workload in set.intent_mut().workloads.iter_mut().map(|component| &mut component.workload) {
        if workload.images.is_none()
            && let Some(images) = same.images(&workload.name)
            && same.component(&workload.name).is_some_and(|component| component.workload.image == workload.image)
        {
            workload.images = Some(images);
            cx.is_dirty = true;
        }
    }
}
