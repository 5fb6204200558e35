//! Postpones the restart of a single replica that gets siblings, so that it serves until one of them does.

use kernel::Span;
use rear_proto::workload::{Status, Workload};

use super::{
    set::ReplicaSet,
    state::{Postponed, Run},
};
use crate::context::{Context, TimerKind};

/// The longest wait for a sibling that has started. It may not become ready until the replica has restarted.
const PATIENCE: Span = Span::secs(60);

impl ReplicaSet {
    /// Returns the name whose address a replica has, if it has all ports.
    pub(crate) fn address_name(&self, index: usize) -> Option<String> {
        let replica = &self[index];
        match &replica.course.postponed {
            Some(postponed) => postponed.address_name.clone(),
            None => {
                let component = self.intent.component(&replica.component).filter(|it| it.workload.all_ports)?;
                Some(component.replica_name(replica.number))
            }
        }
    }

    /// Lets a replica run on as it is. Call this before the intent changes.
    pub(super) fn postpone(&mut self, cx: &mut Context<'_>, index: usize, workload: Workload) {
        self[index].course.postponed = Some(Box::new(Postponed { workload, address_name: self.address_name(index) }));
        cx.set_timer(TimerKind::Postponed, cx.now + PATIENCE);
    }

    /// Restarts the replicas that have a sibling to serve in their place.
    pub(super) fn restart_relieved(&mut self, cx: &mut Context<'_>) {
        self.restart_postponed(cx, |run| run.status == Status::Running);
    }

    /// Restarts the replicas whose siblings have started without becoming ready.
    pub(crate) fn restart_overdue(&mut self, cx: &mut Context<'_>) {
        self.restart_postponed(cx, |_| true);
        if self.is_live() && self.replicas.iter().any(|it| it.course.postponed.is_some()) {
            cx.set_timer(TimerKind::Postponed, cx.now + PATIENCE);
        }
    }

    fn restart_postponed(&mut self, cx: &mut Context<'_>, is_enough: fn(&Run) -> bool) {
        for index in 0..self.replicas.len() {
            let own = &self[index];
            let mut siblings =
                self.replicas.iter().filter(|it| it.component == own.component && it.number != own.number);
            let is_due =
                own.course.postponed.is_some() && self.is_live() && siblings.any(|it| it.run().is_some_and(is_enough));
            let has_ended = own.exit.is_some() || own.run().is_some_and(|run| run.status.is_final());
            let Some(postponed) = self[index].course.postponed.take_if(|_| is_due || has_ended) else { continue };
            if has_ended {
                self[index].workload = postponed.workload;
            } else {
                self.change_in_place(cx, index, postponed.workload);
            }
            cx.mark_changed();
        }
    }
}
