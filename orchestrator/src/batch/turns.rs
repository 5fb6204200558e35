//! Gives up slots for other intents.

use kernel::NodeId;

use super::state::Batch;
use crate::{
    context::Context,
    replica::{set::ReplicaSet, state::Replica},
};

impl Batch {
    /// Returns whether tasks are waiting for a slot. Otherwise, each slot closes after its task anyway.
    pub(crate) fn has_backlog(&self, set: &ReplicaSet) -> bool {
        self.table.left() as usize > set.replicas.placed_slots()
    }

    /// Returns whether the job can lend a slot to an intent of the same priority.
    pub(crate) fn can_lend(&self, set: &ReplicaSet) -> bool {
        !self.has_lent && working_slots(set).nth(1).is_some()
    }

    /// Closes slots after their tasks, for another intent.
    pub(crate) fn retire(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, slots: &[usize]) {
        for index in slots {
            let keeps_task = self.runs_once;
            let Some(slot) = set.slot(*index) else { continue };
            slot.is_retiring = true;
            slot.needs_plan = true;
            if !keeps_task {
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
        replica.slot().filter(|slot| slot.takes_tasks() && replica.silence().is_none())?;
        Some((index, replica.place()?.node))
    })
}

/// Resumes the slots that were due to close for another intent.
pub(crate) fn keep_slots(set: &mut ReplicaSet) {
    set.replicas.slots_mut().for_each(|slot| slot.is_retiring = false);
}

/// Returns whether a slot has yet to close for another intent, or its place is not released yet.
pub(crate) fn is_retiring(set: &ReplicaSet) -> bool {
    let retires = |replica: &Replica| replica.on().is_some() && replica.slot().is_some_and(|it| it.is_retiring);
    set.replicas.iter().any(retires) || set.is_releasing()
}
