//! Gives up slots for another intent whose turn it is. `manager/turns.rs` decides when a job must do so.

use std::collections::BTreeSet;

use kernel::NodeId;

use super::{slot::Slot, state::Batch};
use crate::{context::Context, replica::set::ReplicaSet};

impl Batch {
    /// Returns whether tasks are waiting for a slot. Otherwise, each slot closes after its task anyway.
    pub(crate) fn has_backlog(&self, set: &ReplicaSet) -> bool {
        self.table.left() as usize > set.replicas.placed_slots()
    }

    /// Returns whether the job can lend a slot to an intent of the same priority.
    pub(crate) fn can_lend(&self, set: &ReplicaSet) -> bool {
        let mut places = working_slots(set).map(|(index, _)| set[index].on());
        let first = places.next();
        !self.has_lent && places.any(|place| set.seats() == 1 || Some(place) != first)
    }

    /// Closes slots after their current tasks, along with those that share their places.
    pub(crate) fn retire(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, slots: &[usize]) {
        let slots: BTreeSet<_> = slots.iter().flat_map(|index| set.neighbours(*index)).collect();
        for index in &slots {
            let Some(slot) = set.slot(*index) else { continue };
            slot.is_retiring = true;
            slot.needs_plan = true;
            // The worker may already have begun a queued task, so a task that must not run twice stays with it.
            if !self.runs_once {
                self.take_back_queue(cx, set, *index);
            }
        }
        self.has_lent = true;
    }
}

/// Returns the slots that run tasks: the index of each, and its provider.
pub(crate) fn working_slots(set: &ReplicaSet) -> impl Iterator<Item = (usize, NodeId)> {
    set.replicas.slots().filter_map(|index| {
        let replica = &set[index];
        let place = replica.place()?;
        let is_working = replica.slot().is_some_and(Slot::takes_tasks) && replica.silence().is_none();
        is_working.then_some((index, place.node))
    })
}

/// Resumes the slots that were due to close for another intent.
pub(crate) fn keep_slots(set: &mut ReplicaSet) {
    for slot in set.replicas.slots_mut() {
        slot.is_retiring = false;
    }
}

/// Returns whether a slot has yet to close for another intent, or its place is not released yet.
pub(crate) fn is_retiring(set: &ReplicaSet) -> bool {
    let has_retiring_slot = set
        .replicas
        .iter()
        .any(|replica| replica.on().is_some() && replica.slot().is_some_and(|slot| slot.is_retiring));
    has_retiring_slot || set.is_releasing()
}
