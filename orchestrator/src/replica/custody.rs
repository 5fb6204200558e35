//! The idle data of an intent: what providers keep for it while no replica uses it.

pub(crate) mod orders;

use kernel::Time;
use manager_messages::{DataPlace, Keep};
use rear_proto::local::Placement;

use super::{
    idle::{IdleData, Notice},
    list::Replicas,
    releases::Releases,
    state::{RESULT_RETRIES, Replica, ReplicaData, Volumes},
};
use crate::{
    context::Context,
    view::{DataRisk, KeptData},
};

/// The data that providers keep for an intent while no replica uses it.
#[derive(Debug, Default)]
pub(crate) struct Custody {
    /// Oldest first.
    idle: Vec<IdleData>,
}

kernel::rebase!(Custody: idle);

/// The two kinds of data that a replica can claim.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DataKind {
    /// Volumes, or an account.
    Volumes,
    /// The files of stopped containers.
    Files,
}

/// Notes that data which had no volumes has some now, because its mounted files were saved.
fn turn_files_into_volumes(data: &mut ReplicaData) {
    if data.volumes == Volumes::None {
        data.volumes = Volumes::Certain;
        data.is_written = true;
    }
}

impl Custody {
    pub(crate) const fn has_idle_data(&self) -> bool {
        !self.idle.is_empty()
    }

    fn idle_at(&mut self, place: DataPlace) -> Option<&mut IdleData> {
        self.idle.iter_mut().find(|idle| idle.data.place == place)
    }

    /// Lets another workload claim the idle data in a place.
    pub(crate) fn reassign(&mut self, place: DataPlace, component: &str) {
        if let Some(idle) = self.idle_at(place) {
            component.clone_into(&mut idle.component);
        }
    }

    /// Keeps replicas from returning to their containers' files, except in the `settled` places, which are known to
    /// suit a new `where`.
    pub(crate) fn leave_container_files(&mut self, settled: &[DataPlace]) {
        for idle in &mut self.idle {
            if idle.is_of_containers() && !settled.contains(&idle.data.place) {
                idle.is_stale = true;
            }
        }
    }

    /// Removes the idle data at a position in the list, and ends any order for it.
    pub(super) fn take_idle(&mut self, cx: &mut Context<'_>, at: usize) -> IdleData {
        cx.mark_changed();
        let mut idle = self.idle.remove(at);
        idle.end_order(cx);
        idle
    }

    /// Returns whether providers have data that only this intent can reach, or that it has yet to delete.
    pub(crate) fn has_data_elsewhere(&self) -> bool {
        self.idle.iter().any(|idle| idle.is_kept() || idle.keep.deletion().is_some())
    }

    /// Returns the data that stays at providers, with the names of its replicas.
    pub(crate) fn kept_data(&self) -> Vec<KeptData> {
        let mut kept = Vec::new();
        for idle in self.idle.iter().filter(|idle| idle.is_kept()) {
            let Some(until) = idle.data.promised_until() else { continue };
            let becomes_overdue = idle.becomes_overdue() && (idle.keep == Keep::Wanted || idle.is_late);
            kept.push(KeptData { workload: idle.name.clone(), node: idle.data.node, until, becomes_overdue });
        }
        kept
    }

    /// Returns the name of a workload whose provider has not confirmed that it has stopped.
    pub(crate) fn unconfirmed_stop(&self) -> Option<&str> {
        self.idle
            .iter()
            // A preempted replica needs no confirmation, because its provider stops it anyway.
            .filter(|idle| !idle.data.is_preempted && !idle.is_stale)
            .find(|idle| idle.keep == Keep::Wanted && idle.notice == Notice::Due && !idle.data.is_claimed)
            .map(|idle| &*idle.component)
    }

    /// Returns whether the provider of the wanted data in a place has yet to confirm that its workload has stopped.
    pub(super) fn is_stop_unconfirmed(&self, place: DataPlace) -> bool {
        self.at(place).is_some_and(|idle| idle.keep == Keep::Wanted && idle.notice != Notice::Confirmed)
    }

    /// Returns what stays when a workload stops in a place: `keep`, or more if its data has been set aside as wanted.
    pub(super) fn keep_at_stop(&self, on: Placement, workload: &str, keep: Keep) -> Keep {
        let is_wanted = self.idle.iter().any(|idle| {
            let is_stopping = matches!(idle.notice, Notice::Stopping(place, _) if place == on);
            is_stopping && idle.name == workload && idle.keep == Keep::Wanted
        });
        if is_wanted && keep == Keep::Data { Keep::Wanted } else { keep }
    }

    pub(crate) fn has_data_to_delete(&self) -> bool {
        self.idle.iter().any(|idle| idle.keep.deletion().is_some())
    }

    pub(crate) fn has_left_account(&self, replica: &Replica) -> bool {
        self.idle.iter().any(|idle| idle.is_of(replica) && idle.service.is_some())
    }

    pub(super) fn idle(&self) -> &[IdleData] {
        &self.idle
    }

    pub(super) fn at(&self, place: DataPlace) -> Option<&IdleData> {
        self.idle.iter().find(|idle| idle.data.place == place)
    }

    pub(super) fn add(&mut self, idle: IdleData) {
        self.idle.push(idle);
    }

    /// Lets at most `keep` stay of the data that `is_meant` selects.
    pub(super) fn lower(&mut self, keep: Keep, is_meant: impl Fn(&IdleData) -> bool) {
        for idle in self.idle.iter_mut().filter(|idle| is_meant(idle)) {
            idle.lower(keep);
        }
    }

    /// Lets at most `keep` stay of the data in a place.
    pub(crate) fn lower_at(&mut self, place: DataPlace, keep: Keep) {
        if let Some(idle) = self.idle_at(place) {
            idle.lower(keep);
        }
    }

    /// Notes that the data in a place has been superseded, so that no replica may start on it.
    pub(super) fn mark_stale(&mut self, place: DataPlace, keep: Keep) {
        if let Some(idle) = self.idle_at(place) {
            idle.is_stale = true;
            idle.lower(keep);
        }
    }

    pub(super) fn mark_gone(&mut self, place: DataPlace) {
        if let Some(idle) = self.idle_at(place) {
            idle.data.is_gone = true;
        }
    }

    pub(super) fn forget_volumes(&mut self, place: DataPlace) {
        if let Some(idle) = self.idle_at(place) {
            idle.data.volumes = Volumes::None;
        }
    }

    /// Notes that the mounted files in a place have become volumes, whether they are idle or a replica uses them.
    pub(super) fn note_saved_files(&mut self, place: DataPlace, replicas: &mut Replicas, is_live: bool) {
        if let Some(idle) = self.idle_at(place) {
            // If a replacement has already started without the files, it must not return to them later.
            let is_replaced = is_live && idle.keep < Keep::Wanted && replicas.iter().any(|replica| idle.is_of(replica));
            if is_replaced {
                idle.is_stale = true;
            }
            turn_files_into_volumes(&mut idle.data);
        }

        for replica in replicas.iter_mut() {
            if let Some(data) = &mut replica.data
                && data.place == place
            {
                turn_files_into_volumes(data);
            }
        }
    }

    /// Gives a replica the latest idle data of this kind that it has left, unless it already has data of its own. Call
    /// this before the replica looks for a place.
    pub(super) fn claim(
        &mut self,
        cx: &mut Context<'_>,
        kind: DataKind,
        index: usize,
        replicas: &mut Replicas,
        releases: &mut Releases,
    ) {
        let replica = &mut replicas[index];
        let wants_files = kind == DataKind::Files;
        let latest = self.idle.iter().rposition(|idle| idle.suits(replica) && idle.is_of_containers() == wants_files);
        let Some(at) = latest else { return };
        if replica.own_data().is_some() {
            return;
        }

        let IdleData { name, data, notice, .. } = self.take_idle(cx, at);
        // If the earlier copy is still stopping, the replica has to wait for it.
        if let Notice::Stopping(on, _) = notice {
            releases.hand_over(on, index);
        }
        // The provider finds the data by the name under which it was written.
        replica.workload.name = name;
        replica.data = Some(ReplicaData { is_claimed: true, ..data });
        replica.result_retries = RESULT_RETRIES;
    }

    /// Forgets the idle data in the places to which replicas have returned.
    pub(super) fn note_returns(&mut self, replicas: &Replicas) {
        self.idle.retain(|idle| {
            let mut owners = replicas.iter().filter(|replica| idle.is_of(replica));
            !owners.any(|owner| owner.data.is_some_and(|data| data.place == idle.data.place))
        });
    }

    /// Returns the earliest time at which a provider deletes data that no replica is using, but that is still wanted.
    pub(crate) fn expiry(&self, replicas: &Replicas) -> Option<Time> {
        let unplaced = replicas.iter().filter(|replica| replica.on().is_none());
        let awaited = unplaced.filter_map(|replica| replica.own_data().or_else(|| replica.left_results()));
        let wanted = self.idle.iter().filter(|idle| idle.keep == Keep::Wanted && !idle.is_stale).map(|idle| &idle.data);
        let timed = awaited.chain(wanted).filter(|data| !data.becomes_overdue && !data.is_gone);
        timed.filter_map(ReplicaData::promised_until).min()
    }

    /// Returns why data of the intent may be lost without its owner's command.
    pub(crate) fn data_risk(&self, replicas: &Replicas, now: Time) -> Option<DataRisk> {
        let awaited = replicas.iter().filter(|replica| replica.on().is_none()).filter_map(Replica::own_data);
        let wanted = self.idle.iter().filter(|idle| idle.keep == Keep::Wanted);
        // The owner can't reach the files of a container that has been replaced, so a warning would have no remedy.
        let wanted = wanted.filter(|idle| !(idle.is_stale && idle.is_of_containers())).map(|idle| &idle.data);

        if awaited.chain(wanted).any(|data| data.is_overdue(now)) {
            Some(DataRisk::Overdue)
        } else if replicas.iter().any(Replica::is_unprotected) {
            Some(DataRisk::NotKept)
        } else {
            None
        }
    }
}
