//! The idle data of an intent.

pub(crate) mod orders;

use kernel::Time;
use manager_messages::{DataPlace, Keep};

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

impl Custody {
    pub(crate) const fn has_idle_data(&self) -> bool {
        !self.idle.is_empty()
    }

    fn idle_at(&mut self, place: DataPlace) -> Option<&mut IdleData> {
        self.idle.iter_mut().find(|it| it.data.place == place)
    }

    /// Lets another workload claim the idle data in a place.
    pub(crate) fn reassign(&mut self, place: DataPlace, component: &str) {
        self.idle_at(place).into_iter().for_each(|idle| component.clone_into(&mut idle.component));
    }

    /// Keeps replicas from returning to their containers' files, except in the places that are known to suit a new `where`.
    pub(crate) fn leave_container_files(&mut self, settled: &[DataPlace]) {
        for idle in &mut self.idle {
            idle.is_stale |= idle.is_of_containers() && !settled.contains(&idle.data.place);
        }
    }

    pub(super) fn take_idle(&mut self, cx: &mut Context<'_>, at: usize) -> IdleData {
        cx.mark_changed();
        let mut idle = self.idle.remove(at);
        idle.end_order(cx);
        idle
    }

    /// Returns whether only this intent leads to data at providers, or has yet to delete some.
    pub(crate) fn has_data_elsewhere(&self) -> bool {
        self.idle.iter().any(|it| it.is_kept() || it.keep.deletion().is_some())
    }

    /// Returns the data that stays at providers, with the names of its replicas.
    pub(crate) fn kept_data(&self) -> Vec<KeptData> {
        let view = |it: &IdleData| {
            let workload = it.name.clone();
            let node = it.data.node;
            let until = it.data.until?;
            let becomes_overdue = it.becomes_overdue() && (it.keep == Keep::Wanted || it.is_late);
            Some(KeptData { workload, node, until, becomes_overdue })
        };
        self.idle.iter().filter(|it| it.is_kept()).filter_map(view).collect()
    }

    /// Returns a replica whose provider has not confirmed that it has stopped. A lender stops a preempted one by itself.
    pub(crate) fn unconfirmed_stop(&self) -> Option<&str> {
        self.idle
            .iter()
            .filter(|it| !it.data.is_preempted)
            .find(|it| it.keep == Keep::Wanted && it.notice == Notice::Due && !it.data.is_claimed)
            .map(|it| &*it.component)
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

    /// Lets less stay of the data that `is_meant` selects, and returns how many places that concerns.
    pub(super) fn lower(&mut self, keep: Keep, is_meant: impl Fn(&IdleData) -> bool) -> usize {
        let mut count = 0;
        for idle in self.idle.iter_mut().filter(|idle| is_meant(idle)) {
            idle.lower(keep);
            count += 1;
        }
        count
    }

    pub(crate) fn lower_at(&mut self, place: DataPlace, keep: Keep) {
        if let Some(idle) = self.idle_at(place) {
            idle.lower(keep);
        }
    }

    /// Notes that a move has copied the data in a place, so that no replica may start on it.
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

    /// Notes that the mounted files in a place have become volumes, whether they are idle or a replica has them.
    pub(super) fn note_saved_files(&mut self, place: DataPlace, replicas: &mut Replicas, is_live: bool) {
        let idle = self.idle_at(place).map(|idle| {
            // Its replacement has started without them.
            idle.is_stale |= is_live && idle.keep < Keep::Wanted && replicas.iter().any(|replica| idle.is_of(replica));
            &mut idle.data
        });
        let in_use = replicas.iter_mut().filter_map(|replica| replica.data.as_mut());
        for data in in_use.chain(idle).filter(|data| data.place == place && data.volumes == Volumes::None) {
            data.volumes = Volumes::Certain;
            data.is_written = true;
        }
    }

    /// Gives a replica that has yet to look for a place the latest data of this kind that it has left.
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
        let Some(at) = latest.filter(|_| replica.own_data().is_none()) else { return };
        let IdleData { name, data, notice, .. } = self.take_idle(cx, at);
        if let Notice::Stopping(on, _) = notice {
            releases.hand_over(on, index);
        }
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

    /// Returns why data of the intent may be lost without its owner's command.
    pub(crate) fn data_risk(&self, replicas: &Replicas, now: Time) -> Option<DataRisk> {
        let waiting = replicas.iter().filter(|it| it.on().is_none()).filter_map(Replica::own_data);
        let idle = self.idle.iter().filter(|it| it.keep == Keep::Wanted).map(|it| &it.data);
        if waiting.chain(idle).any(|data| data.is_overdue(now)) {
            return Some(DataRisk::Overdue);
        }
        replicas.iter().any(Replica::is_unprotected).then_some(DataRisk::NotKept)
    }
}
