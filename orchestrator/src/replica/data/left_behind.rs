//! Replicas that move although they leave something behind: their containers' files, or their own copy of an image's
//! volume.
//!
//! ```text
//!  it loses its place ──► it searches everywhere, and its data is idle ──┬─ it runs elsewhere ──► the data is stale
//!                                                                        └─ its provider is back first ──► it returns to the data
//! ```
//!
//! In the same way, a slot leaves behind the results that it can't collect. They stay until its job no longer needs
//! them.

use kernel::Span;
use manager_messages::{DataPlace, Keep};

use super::keep::Stop;
use crate::{
    context::Context,
    replica::{
        idle::IdleData,
        placer::Placer,
        set::ReplicaSet,
        state::{RESULT_RETRIES, Replica, ReplicaData, State, Volumes},
    },
};

impl Replica {
    /// Returns the replica's data if it has no volumes, but has containers whose files its provider keeps.
    pub(in crate::replica) fn container_files(&self) -> Option<&ReplicaData> {
        let data = self.data.as_ref()?;
        let keeps_files = self.policy.data.keeps_files() && !self.is_slot();
        if !keeps_files || data.volumes != Volumes::None || data.kept_for == Span::ZERO {
            return None;
        }

        let was_deployed =
            matches!(self.state, State::Deployed { .. } | State::Restarting { .. } | State::Reclaiming { .. })
                || self.is_changing;
        if data.is_written || was_deployed { Some(data) } else { None }
    }

    /// Returns whether the replica has containers whose files would survive a restart. In a cluster, the files don't.
    pub(crate) fn has_lasting_containers(&self) -> bool {
        self.exit.is_none() && self.has_container_files()
    }

    /// Returns the same, even if the containers have just exited.
    pub(super) fn has_container_files(&self) -> bool {
        self.container_files().is_some_and(|data| data.cluster.is_none())
    }

    /// Returns the data that stays at the provider when the replica leaves.
    pub(in crate::replica) fn data_to_leave(&self) -> Option<&ReplicaData> {
        self.own_data().or_else(|| self.container_files())
    }
}

impl ReplicaSet {
    /// Lets a replica that doesn't depend on its data start anywhere. The data stays wanted until the replica has run
    /// elsewhere.
    pub(in crate::replica) fn leave_data(&mut self, cx: &mut Context<'_>, index: usize) {
        self.set_aside(cx, index, Keep::Wanted);
        self.replicas[index].data = None;
    }

    /// Sets aside a replica's own copy of its image's volumes, because its next version starts without them.
    pub(crate) fn leave_image_volumes(&mut self, cx: &mut Context<'_>, index: usize) {
        self.events.note_fresh_start(cx, &self.replicas[index], "it had in its image's volume");
        let place = self.replicas[index].data_to_leave().map(|data| data.place);
        let keep = self.keep(index, Stop::Pause);
        self.set_aside(cx, index, keep);
        if let Some(place) = place {
            self.custody.mark_stale(place, keep);
        }
    }

    /// Lets a replica that doesn't depend on its data start afresh, because its provider no longer has the data.
    pub(crate) fn forget_data(&mut self, cx: &mut Context<'_>, index: usize) {
        if self.replicas[index].data_to_leave().is_some() {
            self.events.note_fresh_start(cx, &self.replicas[index], "its previous containers wrote");
        }
        self.replicas[index].data = None;
    }

    /// Keeps a replica that has run elsewhere from returning to the data that it has left.
    ///
    /// That data has no other copy, so it stays wanted. Only the containers of several replicas are interchangeable, so
    /// their files expire.
    pub(in crate::replica) fn retire_left_data(&mut self, cx: &mut Context<'_>, index: usize) {
        let removal = self.keep(index, Stop::Removal);
        let replica = &self.replicas[index];
        let mut left = Vec::new();
        for idle in self.custody.idle().iter().filter(|idle| !replica.is_slot() && idle.awaits(replica)) {
            let is_disposable = removal != Keep::Data || (idle.is_of_containers() && replica.has_siblings);
            left.push((idle.data.place, if is_disposable { removal } else { Keep::Wanted }));
        }
        for (place, keep) in left {
            self.custody.mark_stale(place, keep);
            self.events.note_fresh_start(cx, replica, "it wrote at its previous provider");
        }
    }
}

impl Placer {
    /// Gives up a new place to ask for the data that the replica has left behind. Returns whether it has done so.
    ///
    /// A replica goes back if the new `place` belongs to the same offer as the data, which shows that its provider has
    /// returned. It also goes back if it can no longer do without the data.
    pub(in crate::replica) fn goes_back(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        index: usize,
        place: Option<DataPlace>,
    ) -> bool {
        let replica = &set[index];
        let latest = set.custody.idle().iter().rposition(|idle| {
            let is_same_offer = match (idle.data.place, place) {
                (DataPlace::Remote(old), Some(DataPlace::Remote(new))) => old.origin == new.origin,
                (DataPlace::Local(_), Some(DataPlace::Local(_))) => true,
                (DataPlace::Remote(_) | DataPlace::Local(_), _) => false,
            };
            // Don't give up two places in a row for data that the replica can do without.
            let is_worth_trying = is_same_offer && !replica.course.has_gone_back;
            let is_needed = idle.data.volumes != Volumes::None && !replica.has_siblings;
            idle.awaits(replica) && (is_needed || is_worth_trying)
        });
        let Some(at) = latest else { return false };
        if replica.needed_data().is_some() {
            return false;
        }

        set.release(cx, index);
        let IdleData { name, data, .. } = set.custody.take_idle(cx, at);
        let replica = &mut set.replicas[index];
        replica.workload.name = name;
        replica.data = Some(data);
        replica.losses = 0;
        replica.result_retries = RESULT_RETRIES;
        replica.course.has_gone_back = true;
        if let Some(slot) = replica.slot_mut() {
            slot.expect_results();
        }

        self.start_attempt(cx, set, index);
        true
    }
}
