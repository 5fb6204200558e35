//! Replicas that start after other workloads. They hold their places meanwhile. The order applies to the first start of a
//! replica. In a later place, it only waits for workloads that are returning from a preemption.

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
    fn meets(&self, condition: Condition) -> bool {
        match (&self.exit, &self.state) {
            (Some(exit), _) => exit.status == Status::Succeeded,
            (None, State::Deployed { run, .. }) => condition == Condition::Ready && run.status == Status::Running,
            (None, _) => false,
        }
    }

    /// Returns whether only other workloads may keep it from its start.
    fn is_placed_early(&self) -> bool {
        self.awaits_others && matches!(self.state, State::Placed { .. }) || self.is_about_to_start()
    }

    /// Returns whether it has a new place to run in, rather than to fetch the result of its only run.
    fn is_about_to_start(&self) -> bool {
        matches!(self.state, State::Placed { fresh: true, .. }) && self.policy.may_repeat() && !self.is_slot()
    }
}

impl Replicas {
    /// Returns the replicas that one still waits for, each with the state that it lacks.
    pub(in crate::replica) fn awaited<'a>(
        &'a self,
        intent: &'a Intent,
        replica: &Replica,
    ) -> impl Iterator<Item = (&'a Replica, Condition)> + use<'a> {
        let inherited = self.needed_names(intent, replica).flat_map(|needed| self.awaited_itself(intent, needed, true));
        let waits_for_it = |first: &Replica| {
            first.component == replica.component || depends_on(intent, &first.component, &replica.component)
        };
        let inherited: Vec<_> = inherited.filter(|(first, _)| !waits_for_it(first)).collect();
        self.awaited_itself(intent, replica, replica.awaits_others || replica.is_about_to_start()).chain(inherited)
    }

    /// Returns the unstarted replicas whose names one may look up at its start. In a cluster, these have no addresses yet.
    fn needed_names<'a, 'b>(
        &'a self,
        intent: &'a Intent,
        replica: &'b Replica,
    ) -> impl Iterator<Item = &'a Replica> + use<'a, 'b> {
        let is_in_cluster = replica.is_about_to_start() && replica.data.is_some_and(|data| data.cluster.is_some());
        let is_unstarted =
            |it: &Replica| it.awaits_others || it.exit.is_none() && !matches!(it.state, State::Deployed { .. });
        let others = self.iter().filter(move |it| is_in_cluster && is_unstarted(it));
        others.filter(move |it| depends_on(intent, &replica.component, &it.component))
    }

    fn awaited_itself<'a>(
        &'a self,
        intent: &'a Intent,
        replica: &Replica,
        is_unstarted: bool,
    ) -> impl Iterator<Item = (&'a Replica, Condition)> + use<'a> {
        let is_first_start = replica.awaits_others;
        let component = is_unstarted.then(|| intent.component(&replica.component)).flatten();
        component.into_iter().flat_map(|component| &component.after).flat_map(move |(name, &condition)| {
            let lacking = self.iter().filter(move |first| first.component == *name && !first.meets(condition));
            let applies =
                move |first: &&Replica| is_first_start || condition == Condition::Ready && first.is_preempted();
            lacking.filter(applies).map(move |first| (first, condition))
        })
    }

    /// Returns whether a replica has its place, and waits for other workloads.
    pub(in crate::replica) fn awaits_turn(&self, intent: &Intent, replica: &Replica) -> bool {
        replica.is_placed_early() && self.awaited(intent, replica).next().is_some()
    }

    /// Returns why a replica with a place doesn't start yet, as a text that follows its name.
    pub(crate) fn order_wait(&self, intent: &Intent, replica: &Replica) -> Option<String> {
        let (first, condition) = self.awaited(intent, replica).next().filter(|_| replica.is_placed_early())?;
        let state = match condition {
            Condition::Ready => "is ready",
            Condition::Succeeded => "has succeeded",
        };
        Some(format!("starts when '{}' {state}", first.workload.name))
    }
}

impl ReplicaSet {
    /// Returns a replica that waits for a failed one, and that failure.
    fn waiting_in_vain(&self) -> Option<(usize, String)> {
        let mut early =
            self.replicas.iter().enumerate().filter(|(index, it)| it.is_placed_early() && !self.stays_in_place(*index));
        early.find_map(|(index, replica)| {
            Some((index, self.replicas.awaited(&self.intent, replica).find_map(|(first, _)| first.failure())?))
        })
    }
}

impl Placer {
    /// Deploys the replicas whose wait is over, and ends those that would wait for ever.
    pub(crate) fn follow_order(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet) {
        if !set.reasons.awaits_order() && set.intent.workloads.iter().all(|component| component.after.is_empty()) {
            return;
        }
        if set.is_live() && set.replicas.iter().any(Replica::is_placed_early) {
            while let Some((index, failure)) = set.waiting_in_vain() {
                let reason = Reason::new(Cause::Lost, format!("it did not start, since {failure}"));
                self.finish(cx, set, index, Status::Failed { reason }, Vec::new());
            }
            self.advance(cx, set);
        }
        // The first links of a chain explain the most.
        let mut next = set
            .replicas
            .iter()
            .filter(|it| set.replicas.awaited(&set.intent, it).any(|(first, _)| !first.awaits_others));
        let reason = next.find_map(|it| {
            Some(format!("workload '{}' {}", it.workload.name, set.replicas.order_wait(&set.intent, it)?))
        });
        set.reasons.update_order(cx, reason);
    }
}
