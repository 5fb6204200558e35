//! Intents that have run and then stopped running, as their own nodes see it. A node learns of a lost provider only after a while.

use std::collections::{BTreeMap, BTreeSet};

use agent::Managers;
use kernel::IntentId;
use orchestrator::Phase;

use super::gauge::Gauge;
use crate::plan::NodeNo;

/// The interruptions that last at the moment.
#[derive(Debug)]
pub(super) struct Interruptions {
    open: BTreeMap<NodeNo, BTreeSet<IntentId>>,
    /// The number of interrupted intents.
    pub(super) gauge: Gauge,
}

impl Interruptions {
    pub(super) fn new(bucket: u64) -> Self {
        Self { open: BTreeMap::new(), gauge: Gauge::new(bucket) }
    }

    /// Looks at an intent whose row has changed. Returns whether an interruption has begun.
    pub(super) fn begin(&mut self, now: u64, node: NodeNo, managers: &Managers, intent: IntentId) -> bool {
        let has_begun = is_interrupted(managers, &intent) && self.open.entry(node).or_default().insert(intent);
        self.gauge.add(now, has_begun.into());
        has_begun
    }

    /// Ends the interruptions of a node's intents that run again or have ended; all of them if the node is down.
    pub(super) fn end(&mut self, now: u64, node: NodeNo, managers: Option<&Managers>) {
        let Some(open) = self.open.get_mut(&node) else { return };
        open.retain(|intent| {
            let lasts = managers.is_some_and(|managers| is_interrupted(managers, intent));
            self.gauge.add(now, -i64::from(!lasts));
            lasts
        });
        if open.is_empty() {
            self.open.remove(&node);
        }
    }
}

fn is_interrupted(managers: &Managers, intent: &IntentId) -> bool {
    let orchestrator = &managers.orchestrator;
    orchestrator.times(intent).is_some_and(|(times, _)| times.running.is_some())
        && orchestrator.phase(intent).is_some_and(|phase| phase < Phase::Running)
}
