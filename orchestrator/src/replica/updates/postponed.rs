//! Postpones the restart of a single replica that gets siblings, so that it serves until one of them does.

use kernel::Span;
use manager_messages::Deployment;
use rear_proto::workload::Status;

use crate::{
    context::{Context, TimerKind},
    replica::{
        list::Replicas,
        set::ReplicaSet,
        state::{Postponed, Replica, Run},
    },
};

/// The interval between two checks for siblings that have started without becoming ready.
const PATIENCE: Span = Span::secs(150);

impl Replicas {
    fn runs_of_siblings(&self, index: usize) -> impl Iterator<Item = &Run> {
        let own = &self[index];
        self.iter()
            .filter(|other| other.component == own.component && other.number != own.number)
            .filter_map(Replica::run)
    }
}

impl ReplicaSet {
    /// Returns the name whose address a replica has; `None` unless the replica is reachable on all ports.
    pub(crate) fn address_name(&self, index: usize) -> Option<String> {
        let replica = &self[index];
        match &replica.course.postponed {
            Some(postponed) => postponed.address_name.clone(),
            None => {
                let component =
                    self.intent.component(&replica.component).filter(|component| component.workload.all_ports)?;
                Some(component.replica_name(replica.number))
            }
        }
    }

    /// Lets a replica run on as it is, and remembers the `workload` that it will get later.
    ///
    /// Call this before the intent changes, since the replica keeps its present address until it restarts.
    pub(super) fn postpone(&mut self, cx: &mut Context<'_>, index: usize, workload: Deployment) {
        self[index].course.postponed =
            Some(Box::new(Postponed { workload, address_name: self.address_name(index), has_seen_sibling: false }));
        cx.set_timer(TimerKind::Postponed, cx.now + PATIENCE);
    }

    /// Restarts the replicas that have a sibling to serve in their place.
    pub(in crate::replica) fn restart_relieved(&mut self, cx: &mut Context<'_>) {
        for index in self.postponed() {
            if self.replicas.runs_of_siblings(index).any(|run| run.status == Status::Running) {
                self.end_postponement(cx, index);
            }
        }
    }

    /// Restarts the replicas whose siblings have been unready since the last check. The siblings may be waiting
    /// for that restart.
    pub(crate) fn restart_overdue(&mut self, cx: &mut Context<'_>) {
        for index in self.postponed() {
            let has_sibling = self.replicas.runs_of_siblings(index).next().is_some();
            let Some(postponed) = &mut self[index].course.postponed else { continue };
            let had_sibling = postponed.has_seen_sibling;
            postponed.has_seen_sibling = has_sibling;

            if had_sibling && has_sibling {
                self.end_postponement(cx, index);
            } else {
                cx.set_timer(TimerKind::Postponed, cx.now + PATIENCE);
            }
        }
    }

    /// Applies a replica's postponed change, if it has one. A replica that has ended doesn't run again for it.
    pub(in crate::replica) fn end_postponement(&mut self, cx: &mut Context<'_>, index: usize) {
        let replica = &mut self[index];
        let Some(postponed) = replica.course.postponed.take() else { return };
        if replica.exit.is_some() || replica.run().is_some_and(|run| run.status.is_final()) {
            replica.workload = postponed.workload;
        } else {
            self.change_in_place(cx, index, postponed.workload);
        }
        cx.mark_changed();
    }

    /// Returns the indexes of the replicas with a postponed change. There are none once the intent is ending.
    fn postponed(&self) -> Vec<usize> {
        if !self.is_live() {
            return Vec::new();
        }
        (0..self.replicas.len()).filter(|index| self[*index].course.postponed.is_some()).collect()
    }
}
