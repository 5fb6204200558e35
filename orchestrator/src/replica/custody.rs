//! The idle data of an intent.

use std::collections::BTreeMap;

use kernel::RequestId;
use manager_messages::{DataPlace, Keep};

use super::{
    idle::{IdleData, Notice},
    inventory::Inventory,
    state::Replica,
    visit::Visit,
};
use crate::{context::Context, view::KeptData};

/// The data that providers keep for an intent while no replica uses it.
#[derive(Debug, Default)]
pub(crate) struct Custody {
    /// Oldest first.
    pub(super) idle: Vec<IdleData>,
    pub(super) inventory: Inventory,
    pub(super) visits: Vec<Visit>,
    /// The orders of ended visits, until they are released. Their providers refuse other orders for the data meanwhile.
    pub(super) closing: BTreeMap<RequestId, DataPlace>,
}

impl Custody {
    pub(crate) const fn has_idle_data(&self) -> bool {
        !self.idle.is_empty()
    }

    pub(super) fn idle_at(&mut self, place: DataPlace) -> Option<&mut IdleData> {
        self.idle.iter_mut().find(|it| it.data.place == place)
    }

    pub(super) fn is_visited(&self, place: DataPlace) -> bool {
        self.visits.iter().any(|it| it.place == place && it.excludes_orders()) || self.is_closing(place)
    }

    pub(super) fn is_closing(&self, place: DataPlace) -> bool {
        self.closing.values().any(|it| *it == place)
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
}
