//! The order in which the workloads of an intent start.

use std::collections::BTreeSet;

use rear_proto::workload::Restart;
use serde::{Deserialize, Serialize};

use super::{
    Component, Intent,
    check::{Checked, wrong},
};

/// The state that all replicas of a workload must reach before another workload starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Condition {
    /// They run and pass their readiness probes, or have succeeded.
    Ready,
    /// They have ended with success.
    Succeeded,
}

impl Intent {
    /// Checks that each workload can start some time.
    pub(super) fn check_order(&self) -> Checked {
        if self.schedules.iter().flat_map(|schedule| &schedule.workloads).any(|component| !component.after.is_empty()) {
            return wrong("schedules", "scheduled workloads cannot have 'after': remove it");
        }
        let path = |at: usize| format!("spec.workloads[{at}].after");
        for (at, component) in self.workloads.iter().enumerate() {
            for (name, condition) in &component.after {
                let Some(first) = self.component(name) else {
                    return wrong(path(at), format!("there is no workload '{}'", name.escape_debug()));
                };
                if component.tasks.is_some() || first.tasks.is_some() {
                    return wrong(
                        path(at),
                        "a workload with tasks or files can't be part of a startup order: remove 'after'",
                    );
                }
                if *condition == Condition::Succeeded && first.workload.restart == Restart::Always {
                    let why = format!(
                        "'{name}' has 'restart: always', so it never succeeds: change its 'restart', or \
                            wait for 'ready' instead"
                    );
                    return wrong(path(at), why);
                }
            }
        }
        match self.workloads.iter().enumerate().find(|(_, component)| self.awaits_itself(component)) {
            Some((at, Component { workload, .. })) => {
                let why =
                    format!("'{}' would wait for itself: remove an 'after' entry to break the cycle", workload.name);
                wrong(path(at), why)
            }
            None => Ok(()),
        }
    }

    fn awaits_itself(&self, component: &Component) -> bool {
        let mut earlier = BTreeSet::new();
        let mut open = Vec::from_iter(component.after.keys());
        while let Some(name) = open.pop() {
            if earlier.insert(name) {
                open.extend(self.component(name).into_iter().flat_map(|first| first.after.keys()));
            }
        }
        earlier.contains(&component.workload.name)
    }
}
