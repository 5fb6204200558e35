//! Checks the work that managers repeat by their timers: runs of schedules, subscriptions to libraries, and news for partners
//! that use HTTP.

use std::collections::BTreeSet;

use agent::{Batch, Output, Watch};
use kernel::{IntentId, Span};
use orchestrator::intent::Calendar;
use rear_proto::library::{Change, LibraryAnswer, Position};

use super::{Checked, failed};
use crate::{plan::NodeNo, world::World};

/// How late a run may start: a node that wakes up handles the events of its sleep first.
const SLACK: Span = Span::secs(2);

/// The intents with schedules.
#[derive(Debug, Default)]
pub(super) struct Schedules {
    intents: BTreeSet<(NodeNo, IntentId)>,
    /// Those that had missed a time at the last sweep.
    late: BTreeSet<IntentId>,
}

impl Schedules {
    pub(super) fn record_batch(&mut self, world: &World, node: NodeNo, batch: &Batch) {
        for output in &batch.outputs {
            if let Output::Changed(Watch::Intent(intent)) = output
                && world.managers(node).is_some_and(|managers| !managers.orchestrator.schedules(*intent).is_empty())
            {
                self.intents.insert((node, *intent));
            }
        }
    }

    /// Checks that each time of a schedule has its run, unless an earlier one is still going, and that old runs go.
    pub(super) fn sweep(&mut self, world: &World) -> Checked {
        let was_late = std::mem::take(&mut self.late);
        for &(node, intent) in &self.intents {
            let Some(managers) = world.managers(node).filter(|_| !world.is_asleep(node)) else { continue };
            for view in managers.orchestrator.schedules(intent) {
                let going = view.runs.iter().filter(|run| !run.phase.has_ended()).count();
                if going > 1 {
                    return failed("schedule", node, format!("intent {intent} has {going} runs that overlap"));
                }
                let kept = usize::from(view.schedule.keep_succeeded) + usize::from(view.schedule.keep_failed) + 1;
                let calendar = Calendar::new(&view.schedule.times, None).ok();
                let missed = calendar.and_then(|calendar| calendar.latest(view.since, world.clock(node) - SLACK));
                let problem = match missed {
                    Some(at) if going == 0 => {
                        format!("intent {intent} missed the run that was scheduled for timestamp {}", at.0)
                    }
                    _ if view.runs.len() > 2 * kept => {
                        format!("intent {intent} has {} runs in its history, which exceeds its limit", view.runs.len())
                    }
                    _ => continue,
                };
                // The manager acts in the event after the end of a run.
                if was_late.contains(&intent) {
                    return failed("schedule", node, problem);
                }
                self.late.insert(intent);
            }
        }
        Ok(())
    }
}

/// Checks that subscribers have all revisions, and partners that use HTTP the latest statement.
pub(super) fn check_quiet(world: &World) -> Checked {
    for node in 0..world.count() {
        let Some(managers) = world.managers(node) else { continue };
        for (_, relationship) in managers.federation.interconnect().relationships() {
            if relationship.web().is_some()
                && relationship.has_begun()
                && world.received_by_http(node) != Some(relationship.statement())
            {
                return failed(
                    "borders",
                    node,
                    format!("partner {} has not received this node's latest partnership state", relationship.name()),
                );
            }
        }
        for (_, subscription) in managers.library.subscriptions() {
            let publisher = (0..world.count()).find(|other| world.domain_key(*other) == subscription.partner);
            let Some((publisher, theirs)) =
                publisher.and_then(|publisher| Some((publisher, world.managers(publisher)?)))
            else {
                continue;
            };
            let all = theirs.library.changes(&world.domain_key(node), Position::default(), &subscription.pattern);
            let LibraryAnswer::Changes { changes, .. } = all else { continue };
            for change in changes {
                let Change::Released { item, release, .. } = change else { continue };
                let name = format!("{}/{item}", world.plan().domain_of(publisher));
                let copy = name.parse().ok().zip(release.claimed());
                if copy.is_none_or(|(name, release)| managers.library.revision(&name, &release.revision).is_none()) {
                    return failed(
                        "library",
                        node,
                        format!("the library subscription has not received one of the revisions of {name}"),
                    );
                }
            }
        }
    }
    Ok(())
}
