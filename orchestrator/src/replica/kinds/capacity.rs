//! Intents that only buy capacity, and the intents that use that capacity.
//!
//! An intent that uses the capacity of another intent has no contract of its own. It starts when the buying intent has
//! a contract, and fails when that intent is gone.
//!
//! A contract that is lost is not replaced. The intent that bought it fails, but holds on to what is left of the
//! contract until its user deletes the intent. This lets the user end the intents that use the capacity in order.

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
    /// The buying intent has no capacity yet, or nobody may start anything there any more.
    Closed,
    /// The capacity can be used.
    Open(Assignment),
    /// The buying intent is gone, or never existed.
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
    /// Places or fails an intent that uses another intent's capacity, according to the state of that capacity.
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
                        // The place is `fresh`, unless the replica is reclaiming it after a restart.
                        State::LookingUp { request } => self.place(cx, set, index, request, place.clone(), true),
                        State::Reclaiming { request, .. } => self.place(cx, set, index, request, place.clone(), false),
                        _ => {}
                    }
                }
            }
        }
    }
}
