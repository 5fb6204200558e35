//! Changes the numbers of replicas without restarting those that stay.
//!
//! A single replica is called `web`, and the first of several `web-1`. Its provider knows it by that name, so it keeps the name
//! until another version replaces it.

use std::collections::BTreeMap;

use kernel::Span;
use rear_proto::{Code, Refusal, workload::Workload};

use super::{Context, IntentState, TargetState, replica::Replica, update::UpdateKind};
use crate::{context::TimerKind, intent::Component};

/// Time between the last new connection to a removed replica and its stop. A server that stops closes the connections whose
/// requests are still on their way, which takes a round trip.
const DRAIN_GRACE: Span = Span::secs(2);

impl IntentState {
    /// Sets the numbers of replicas of the named workloads.
    ///
    /// # Errors
    /// If a workload is unknown or has data or tasks, a number is too large, or the intent can't be changed.
    pub(crate) fn scale(&mut self, context: &mut Context<'_>, replicas: &BTreeMap<String, u16>) -> Result<(), Refusal> {
        let mut intent = self.intent.clone();
        // Beside a workload without replicas, jobs that have succeeded decide the phase.
        let is_paused = self.target == TargetState::Live && intent.workloads.iter().any(|it| it.replicas == 0);
        if self.phase().has_ended() && !is_paused || self.is_deleting() {
            let text = format!("intent '{}' has ended or is ending: submit it again", intent.name);
            return Err(Refusal::new(Code::Closed, text));
        }
        for (name, number) in replicas {
            let Some(component) = intent.workloads.iter_mut().find(|it| it.workload.name == *name) else {
                let known: Vec<_> = self.intent.workloads.iter().map(|it| it.workload.name.as_str()).collect();
                let known = if known.is_empty() { "none".to_owned() } else { known.join(", ") };
                let text =
                    format!("intent '{}' has no workload '{}'; it has {known}", intent.name, name.escape_debug());
                return Err(Refusal::new(Code::NotFound, text));
            };
            if component.replicas != *number {
                check_scalable(component)?;
                component.replicas = *number;
            }
        }
        if intent == self.intent {
            return Ok(());
        }
        intent.check().map_err(|invalid| Refusal::new(Code::Malformed, invalid.why))?;
        self.update(context, intent, UpdateKind::Scaling)
    }

    /// Lets the removed replicas that have ports run for a moment, without new connections.
    pub(super) fn drain(&mut self, context: &mut Context<'_>, is_removed: impl Fn(usize) -> bool) {
        for index in (0..self.replicas.len()).filter(|index| is_removed(*index)) {
            if !self.replicas[index].workload.ports.is_empty() {
                self.replace_by(context.now, index, usize::MAX);
                context.timers.set(self.timer(TimerKind::Drained), context.now + DRAIN_GRACE);
            }
        }
    }

    /// Stops the old replicas that nothing replaces.
    pub(crate) fn stop_removed(&mut self, context: &mut Context<'_>) {
        context.timers.cancel(&self.timer(TimerKind::Drained));
        self.stop_replaced(context, |replaced| replaced.by == usize::MAX);
    }

    /// Gives the first replica of each workload in a changed intent the name under which it runs, if it differs in nothing else.
    pub(super) fn keep_names(&self, new: &mut Self, kind: UpdateKind) {
        for component in &new.intent.workloads {
            let name = &component.workload.name;
            let is_first = |replica: &Replica| replica.component == *name && replica.slot.is_none();
            let (Some(before), Some(old), Some(first)) = (
                self.intent.component(name),
                self.replicas.iter().find(|replica| is_first(replica)),
                new.replicas.iter_mut().find(|replica| is_first(replica)),
            ) else {
                continue;
            };
            // The replicas of a workload with all ports reach each other by their names.
            let may_keep = !component.workload.all_ports
                && (kind == UpdateKind::Scaling || before.replica_name(1) == component.replica_name(1));
            let renamed = Workload { name: old.workload.name.clone(), ..first.workload.clone() };
            // Its provider finds its volumes by that name.
            if old.own_data().is_some()
                || may_keep && (old.on().is_some() || old.exit.is_some()) && renamed == old.workload
            {
                first.workload = renamed;
            }
        }
    }

    /// Returns the workloads whose first replica has kept an earlier name, each with that name.
    pub(super) fn kept_names(&self) -> impl Iterator<Item = (&str, &str)> {
        self.intent.workloads.iter().filter(|component| component.tasks.is_none()).filter_map(|component| {
            let first = self.replicas.iter().find(|replica| replica.component == component.workload.name)?;
            (first.workload.name != component.replica_name(1)).then_some((&*first.component, &*first.workload.name))
        })
    }
}

/// Checks that another number of replicas costs a workload neither data nor results.
fn check_scalable(Component { workload, replicas, tasks, .. }: &Component) -> Result<(), Refusal> {
    let why = if tasks.is_some() {
        "it runs tasks, so its number of replicas is managed automatically"
    } else if *replicas > 0 && workload.declares_volumes() {
        "each replica has its own volumes, so a new one would lack the data, and a removed one would lose it. To stop it for a \
         while, use `tombolo delete`, which keeps the data, and then `tombolo intents restore`"
    } else {
        return Ok(());
    };
    Err(Refusal::new(Code::Malformed, format!("cannot scale workload '{}': {why}", workload.name)))
}
