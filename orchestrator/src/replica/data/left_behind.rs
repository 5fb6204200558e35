//! Replicas that move although they leave something behind: their containers' files, or their own copy of an image's volume.
//!
//! ```text
//!  it loses its place ──► it searches everywhere, and its data is idle ──┬─ it runs elsewhere ──► the data expires
//!                                                                        └─ its provider is back first ──► it returns to the data
//! ```
//! A slot leaves results that it can't collect in the same way. They stay until its job no longer needs them.

use kernel::Span;
use manager_messages::{DataPlace, Keep};

use super::keep::Stop;
use crate::{
    batch::slot::Slot,
    context::Context,
    replica::{
        idle::IdleData,
        placer::Placer,
        set::ReplicaSet,
        state::{Provider, RESULT_RETRIES, Replica, ReplicaData, State, Volumes},
    },
};

impl Replica {
    /// Returns its data if it has no volumes, but containers that keep their files.
    pub(in crate::replica) fn container_files(&self) -> Option<&ReplicaData> {
        let keeps_files = self.policy.data.keeps_files() && self.provider != Provider::Outdated && !self.is_slot();
        let was_deployed =
            matches!(self.state, State::Deployed { .. } | State::Restarting { .. } | State::Reclaiming { .. })
                || self.is_changing;
        self.data.as_ref().filter(|data| {
            keeps_files
                && data.volumes == Volumes::None
                && data.kept_for > Span::ZERO
                && (data.is_written || was_deployed)
        })
    }

    /// Returns whether it has such containers, and they would survive a restart. Those in a cluster don't.
    pub(crate) fn has_lasting_containers(&self) -> bool {
        self.exit.is_none() && self.container_files().is_some_and(|data| data.cluster.is_none())
    }

    /// Returns the data that stays at its provider when it leaves.
    pub(in crate::replica) fn data_to_leave(&self) -> Option<&ReplicaData> {
        self.own_data().or_else(|| self.container_files())
    }
}

impl ReplicaSet {
    /// Lets a replica that doesn't depend on its data start anywhere.
    pub(in crate::replica) fn leave_data(&mut self, cx: &mut Context<'_>, index: usize) {
        self.set_aside(cx, index, Keep::Wanted);
        self.replicas[index].data = None;
    }

    /// Lets such a replica start afresh, because its provider no longer has the data.
    pub(crate) fn forget_data(&mut self, cx: &mut Context<'_>, index: usize) {
        if self.replicas[index].data_to_leave().is_some() {
            self.events.note_fresh_start(cx, &self.replicas[index], "its previous containers wrote");
        }
        self.replicas[index].data = None;
    }

    /// Lets the data that a replica has left expire, now that it has run elsewhere.
    pub(in crate::replica) fn expire_left_data(&mut self, cx: &mut Context<'_>, index: usize) {
        let keep = self.keep(index, Stop::Removal);
        let replica = &self.replicas[index];
        let places = self.custody.lower(keep, |idle| !replica.is_slot() && idle.awaits(replica));
        for _ in 0..places {
            self.events.note_fresh_start(cx, replica, "it wrote at its previous provider");
        }
    }
}

impl Placer {
    /// Gives up a new place for the one with the data that the replica has left, if both are of the same offer or the replica can
    /// no longer do without the data. Returns whether it has.
    pub(in crate::replica) fn goes_back(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        index: usize,
        place: Option<DataPlace>,
    ) -> bool {
        let replica = &set[index];
        let is_meant = |idle: &IdleData| {
            let is_same_offer = match (idle.data.place, place) {
                (DataPlace::Remote(old), Some(DataPlace::Remote(new))) => old.origin == new.origin,
                (old, new) => matches!((old, new), (DataPlace::Local(_), Some(DataPlace::Local(_)))),
            };
            let is_needed = idle.data.volumes != Volumes::None && !replica.has_siblings;
            idle.awaits(replica) && (is_needed || is_same_offer && !replica.course.has_gone_back)
        };
        let Some(at) = set.custody.idle().iter().rposition(is_meant).filter(|_| replica.needed_data().is_none()) else {
            return false;
        };
        set.release(cx, index);
        let IdleData { name, data, .. } = set.custody.take_idle(cx, at);
        let replica = &mut set.replicas[index];
        replica.workload.name = name;
        replica.data = Some(data);
        replica.losses = 0;
        replica.result_retries = RESULT_RETRIES;
        replica.course.has_gone_back = true;
        replica.slot_mut().into_iter().for_each(Slot::expect_results);
        self.start_attempt(cx, set, index);
        true
    }
}
