//! Replicas that start after other workloads, and hold their places until it is their *turn*.
//!
//! The order applies to the first start of a replica. In a later place, the replica only waits for workloads that are
//! returning from a preemption.

use rear_proto::workload::{Cause, Reason, Status};

use crate::{
    context::Context,
    intent::{Condition, Intent},
    replica::{
        list::Replicas,
        placer::Placer,
        set::ReplicaSet,
        state::{Replica, State},
        stop_order::depends_on,
    },
};

impl Replica {
    /// Returns whether the replica is in the state for which other workloads wait. Success also counts as being ready.
    fn meets(&self, condition: Condition) -> bool {
        match (&self.exit, &self.state) {
            (Some(exit), _) => exit.status == Status::Succeeded,
            (None, State::Deployed { run, .. }) => condition == Condition::Ready && run.status == Status::Running,
            (None, _) => false,
        }
    }

    /// Returns whether the replica has its place, so that only other workloads can keep it from starting.
    fn is_placed_early(&self) -> bool {
        let awaits_first_start = self.awaits_others && matches!(self.state, State::Placed { .. });
        awaits_first_start || self.is_about_to_start()
    }

    /// Returns whether the replica has a new place in which it will run, rather than only fetch the result of
    /// its one run.
    fn is_about_to_start(&self) -> bool {
        matches!(self.state, State::Placed { fresh: true, .. }) && self.policy.may_repeat() && !self.is_slot()
    }
}

impl Replicas {
    /// Returns the replicas that `replica` still waits for, each with the condition that it has yet to meet.
    pub(in crate::replica) fn awaited<'a>(
        &'a self,
        intent: &'a Intent,
        replica: &Replica,
    ) -> impl Iterator<Item = (&'a Replica, Condition)> + use<'a> {
        // A replica that needs the name of an unstarted replica also waits for whatever that replica waits for.
        let mut inherited = Vec::new();
        for needed in self.needed_names(intent, replica) {
            for (awaited, condition) in self.awaited_directly(intent, needed, true) {
                // Waiting for its own workload, or for a workload that depends on it, would be a deadlock.
                let is_cycle = awaited.component == replica.component
                    || depends_on(intent, &awaited.component, &replica.component);
                if !is_cycle {
                    inherited.push((awaited, condition));
                }
            }
        }

        let is_unstarted = replica.awaits_others || replica.is_about_to_start();
        self.awaited_directly(intent, replica, is_unstarted).chain(inherited)
    }

    /// Returns the unstarted replicas whose names `replica` may look up when it starts. This only matters in a cluster,
    /// where such replicas have no addresses yet.
    fn needed_names(&self, intent: &Intent, replica: &Replica) -> Vec<&Replica> {
        let starts_in_cluster = replica.is_about_to_start() && replica.data.is_some_and(|data| data.cluster.is_some());
        if !starts_in_cluster {
            return Vec::new();
        }

        self.iter()
            .filter(|other| other.awaits_others || (other.exit.is_none() && other.run().is_none()))
            .filter(|other| depends_on(intent, &replica.component, &other.component))
            .collect()
    }

    /// Returns the replicas that `replica` waits for because of its own `after`. It waits for none unless
    /// `is_unstarted`.
    fn awaited_directly<'a>(
        &'a self,
        intent: &'a Intent,
        replica: &Replica,
        is_unstarted: bool,
    ) -> impl Iterator<Item = (&'a Replica, Condition)> + use<'a> {
        let is_first_start = replica.awaits_others;
        let component = if is_unstarted { intent.component(&replica.component) } else { None };
        let conditions = component.into_iter().flat_map(|component| &component.after);

        conditions.flat_map(move |(name, &condition)| {
            self.iter()
                .filter(move |other| other.component == *name && !other.meets(condition))
                .filter(move |other| is_first_start || (condition == Condition::Ready && other.is_preempted()))
                .map(move |other| (other, condition))
        })
    }

    /// Returns whether a replica has its place, and waits for other workloads.
    pub(in crate::replica) fn awaits_turn(&self, intent: &Intent, replica: &Replica) -> bool {
        replica.is_placed_early() && self.awaited(intent, replica).next().is_some()
    }

    /// Returns why a replica with a place doesn't start yet, as a text that follows the replica's name.
    pub(crate) fn order_wait(&self, intent: &Intent, replica: &Replica) -> Option<String> {
        if !replica.is_placed_early() {
            return None;
        }

        let (awaited, condition) = self.awaited(intent, replica).next()?;
        let state = match condition {
            Condition::Ready => "is ready",
            Condition::Succeeded => "has succeeded",
        };
        Some(format!("starts when '{}' {state}", awaited.workload.name))
    }
}

impl ReplicaSet {
    /// Returns the index of a replica that waits for a failed replica, and the reason for that failure.
    fn waiting_in_vain(&self) -> Option<(usize, String)> {
        for (index, replica) in self.replicas.iter().enumerate() {
            if !replica.is_placed_early() || self.stays_in_place(index) {
                continue;
            }
            let mut awaited = self.replicas.awaited(&self.intent, replica);
            if let Some(failure) = awaited.find_map(|(other, _)| other.failure()) {
                return Some((index, failure));
            }
        }
        None
    }

    /// Returns the intent's reason for waiting, if a replica waits for its turn.
    fn order_reason(&self) -> Option<String> {
        for replica in self.replicas.iter() {
            // In a chain of waiting replicas, the first link explains the most: it waits for a replica that isn't
            // waiting itself.
            let is_first_in_chain = self.replicas.awaited(&self.intent, replica).any(|(other, _)| !other.awaits_others);
            if is_first_in_chain && let Some(wait) = self.replicas.order_wait(&self.intent, replica) {
                return Some(format!("workload '{}' {wait}", replica.workload.name));
            }
        }
        None
    }
}

impl Placer {
    /// Deploys the replicas whose wait is over, and ends the replicas that would wait for ever.
    pub(crate) fn follow_order(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet) {
        // An intent without a start order may still have to clear the reason that an earlier version has left.
        if !set.reasons.awaits_order() && set.intent.workloads.iter().all(|component| component.after.is_empty()) {
            return;
        }

        if set.is_live() && set.replicas.iter().any(Replica::is_placed_early) {
            // Each failure may in turn end the replicas that wait for the failed one.
            while let Some((index, failure)) = set.waiting_in_vain() {
                let reason = Reason::new(Cause::Lost, format!("it did not start, since {failure}"));
                self.finish(cx, set, index, Status::Failed { reason }, Vec::new());
            }
            self.advance(cx, set);
        }

        let reason = set.order_reason();
        set.reasons.update_order(cx, reason);
    }
}
