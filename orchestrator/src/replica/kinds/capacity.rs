//! Intents that only buy capacity, and the intents that use it.
//!
//! An intent that uses the capacity of another one has no contract of its own. It starts when there is a contract, and fails
//! when the other intent is gone. A contract that is lost is not replaced: the intent that bought it fails, and keeps the
//! rest of the contract until its user deletes it. So the user can end the intents that use it in order.

use rear_proto::workload::{Cause, Reason, Status};

use crate::{
    context::Context,
    replica::{
        placer::Placer,
        set::{ReplicaSet, TargetState},
        state::{Assignment, Replica, State},
    },
};

/// The state of bought capacity, for the intents that use it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum CapacityState {
    /// It has no capacity yet, or nobody may start anything there any more.
    Closed,
    /// Its capacity can be used.
    Open(Assignment),
    /// It is gone, or there never was one.
    Gone,
}

impl ReplicaSet {
    /// Returns whether the intent only buys capacity for others.
    pub(crate) const fn buys_capacity(&self) -> bool {
        self.intent.capacity.is_some()
    }

    /// Returns whether its user has deleted the intent.
    pub(crate) const fn is_deleting(&self) -> bool {
        matches!(self.target, TargetState::Deleting { .. })
    }

    /// Returns the state of the capacity that this intent buys.
    pub(crate) fn capacity(&self) -> CapacityState {
        match (&self.target, self.replicas.iter().as_slice()) {
            (TargetState::Live, [Replica { state, exit, .. }]) if self.buys_capacity() => match state {
                State::Deployed { place, .. } if exit.is_none() => CapacityState::Open(place.clone()),
                _ => CapacityState::Closed,
            },
            _ => CapacityState::Gone,
        }
    }

    /// Notes that the contract for the capacity has ended or will end soon.
    pub(in crate::replica) fn lose_capacity(&mut self, cx: &mut Context<'_>, index: usize, why: String) {
        if self[index].exit.is_none() {
            self.reasons.explain(why.clone());
            self.replicas.note_exit(index, Status::Failed { reason: Reason::new(Cause::Lost, why) }, Vec::new());
            cx.mark_changed();
        }
    }
}

impl Placer {
    /// Follows the capacity that this intent uses.
    pub(crate) fn follow_capacity(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, capacity: &CapacityState) {
        if !set.is_live() {
            return;
        }
        match capacity {
            CapacityState::Closed => {}
            CapacityState::Gone => {
                self.fail(cx, set, "the capacity that this workload was using is no longer available".to_owned())
            }
            CapacityState::Open(place) => {
                for index in 0..set.replicas.len() {
                    match set[index].state {
                        State::LookingUp { request } => self.place(cx, set, index, request, place.clone(), true),
                        State::Reclaiming { request, .. } => self.place(cx, set, index, request, place.clone(), false),
                        _ => {}
                    }
                }
            }
        }
    }
}
