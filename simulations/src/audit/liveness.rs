//! Checks that every intent reaches a stated state in time: it runs, it was refused or failed with a reason, or it is
//! gone.

use std::collections::{BTreeMap, BTreeSet};

use agent::{Batch, Command, Event, Output, Watch};
use kernel::{IntentId, Span, Time};
use orchestrator::{Intent, Phase, view::WorkloadView};
use rear_proto::{
    Table,
    workload::{Cause, Restart},
};

use super::{Checked, failed};
use crate::{plan::NodeNo, scenario::Scenario, world::World};

/// Limit for the search for a provider: two rounds of queries, some seconds each, and sixteen candidates that may each
/// let a request time out.
const STATED_WITHIN: Span = Span::secs(180);
/// Limit for a deletion: workloads are stopped, then killed after a grace period, and an unreachable remote party may
/// have to time out.
const DELETED_WITHIN: Span = Span::secs(180);

/// The intents of the world.
#[derive(Debug)]
pub(super) struct Liveness {
    stated_within: Span,
    intents: BTreeMap<IntentId, TrackedIntent>,
    /// The deadline of each intent to reach a stated state, in the world's time.
    due: BTreeSet<(Time, IntentId)>,
}

#[derive(Debug)]
struct TrackedIntent {
    node: NodeNo,
    deleted: bool,
    /// Whether the node has accepted the intent; it may forget it only in a crash before the intent is on the disk.
    known: bool,
    /// Whether all its workloads end by themselves.
    is_job: bool,
    /// Whether its user has all its results, so that it may give way to a new intent.
    is_fetched: bool,
    due: Option<Time>,
}

impl TrackedIntent {
    /// Replaces its deadline, also among those of all intents.
    fn set_deadline(&mut self, all: &mut BTreeSet<(Time, IntentId)>, intent: IntentId, due: Option<Time>) {
        if let Some(before) = std::mem::replace(&mut self.due, due) {
            all.remove(&(before, intent));
        }
        all.extend(due.map(|due| (due, intent)));
    }
}

impl Liveness {
    pub(super) fn new(scenario: &Scenario) -> Self {
        let stated_within = scenario.hold.stated_within.unwrap_or(STATED_WITHIN);
        Self { stated_within, intents: BTreeMap::new(), due: BTreeSet::new() }
    }

    pub(super) fn record_submission(&mut self, world: &World, node: NodeNo, intent: IntentId) {
        let due = world.now() + self.stated_within;
        self.intents.insert(
            intent,
            TrackedIntent { node, deleted: false, known: false, is_job: false, is_fetched: false, due: Some(due) },
        );
        self.due.insert((due, intent));
    }

    /// Notes whether a submitted intent is a job.
    pub(super) fn record_event(&mut self, event: &Event) {
        if let Event::Command { command, .. } = event
            && let Command::Submit { id, intent, .. } = &**command
            && let Some(tracked) = self.intents.get_mut(id)
        {
            let mut workloads = intent.workloads.iter().map(|component| &component.workload);
            tracked.is_job = workloads.all(|workload| workload.ports.is_empty() && workload.restart != Restart::Always);
        }
    }

    pub(super) fn record_deletion(&mut self, world: &World, intent: IntentId) {
        if let Some(tracked) = self.intents.get_mut(&intent) {
            tracked.deleted = true;
            let due = world.now() + DELETED_WITHIN;
            tracked.set_deadline(&mut self.due, intent, Some(due));
        }
    }

    pub(super) fn record_stop(&mut self, node: NodeNo) {
        for (intent, tracked) in self.intents.iter_mut().filter(|(_, tracked)| tracked.node == node) {
            tracked.known = false;
            tracked.set_deadline(&mut self.due, *intent, None);
        }
    }

    pub(super) fn record_start(&mut self, world: &World, node: NodeNo) -> Checked {
        let disk = world.disk(node);
        let mut of_it = Vec::new();
        for (intent, tracked) in self.intents.iter_mut().filter(|(_, tracked)| tracked.node == node) {
            tracked.known = disk.has(Table::Intents, &intent.0);
            of_it.push(*intent);
        }
        of_it.into_iter().try_for_each(|intent| self.check_intent(world, intent))
    }

    /// Checks the intents that an event changed.
    pub(super) fn check_batch(&mut self, world: &World, batch: &Batch) -> Checked {
        for output in &batch.outputs {
            if let Output::Changed(Watch::Intent(intent)) = output {
                self.check_intent(world, *intent)?;
                self.check_placed(world, intent)?;
            }
        }
        Ok(())
    }

    /// Checks that each replica of an active intent has a provider, or that the orchestrator looks for one, now or
    /// later.
    fn check_placed(&self, world: &World, intent: &IntentId) -> Checked {
        let Some(tracked) = self.intents.get(intent).filter(|intent| !intent.deleted && intent.due.is_some()) else {
            return Ok(());
        };
        let workloads = world.managers(tracked.node).map(|managers| managers.orchestrator.workloads(intent));
        let lost = workloads.into_iter().flatten().find(|workload| workload.status == "Gone");
        lost.map_or(Ok(()), |workload| {
            failed(
                "liveness",
                tracked.node,
                format!(
                    "workload {} of intent {intent} has no provider, and the node is not looking for one",
                    workload.name
                ),
            )
        })
    }

    fn check_intent(&mut self, world: &World, intent: IntentId) -> Checked {
        let Some(tracked) = self.intents.get_mut(&intent) else { return Ok(()) };
        let phase = world.managers(tracked.node).and_then(|managers| managers.orchestrator.phase(&intent));
        if phase.is_none() && tracked.known && !tracked.deleted && !tracked.is_fetched {
            return failed("liveness", tracked.node, format!("intent {intent} was lost without being deleted"));
        }
        tracked.known |= phase.is_some();
        let ended = world.managers(tracked.node).filter(|_| phase.is_some_and(Phase::has_ended));
        let tasks = ended.and_then(|managers| managers.orchestrator.tasks(&intent));
        tracked.is_fetched = tasks.is_some_and(|tasks| !tasks.is_unfetched);
        let now = world.now();
        let within = if tracked.deleted { DELETED_WITHIN } else { self.stated_within };
        // The time of a job only counts once its earlier jobs have succeeded.
        let definition = world.managers(tracked.node).and_then(|managers| managers.orchestrator.definition(&intent));
        let awaits_jobs = !tracked.deleted && definition.is_some_and(Intent::awaits_jobs);
        if is_stated(phase, tracked.deleted) || awaits_jobs {
            tracked.set_deadline(&mut self.due, intent, None);
            if matches!(phase, None | Some(Phase::Deleted)) {
                self.intents.remove(&intent);
            }
        } else if tracked.due.is_none() {
            tracked.set_deadline(&mut self.due, intent, Some(now + within));
        }
        Ok(())
    }

    /// Checks the intents whose deadline has passed.
    pub(super) fn sweep(&mut self, world: &World) -> Checked {
        while let Some(&(due, intent)) = self.due.first().filter(|(due, _)| *due <= world.now()) {
            self.due.remove(&(due, intent));
            let Some(tracked) = self.intents.get_mut(&intent) else { continue };
            tracked.due = None;
            let node = tracked.node;
            let Some(managers) = world.managers(node) else { continue };
            let phase = managers.orchestrator.phase(&intent);
            // A suspended node decides nothing. Databases, and jobs that may run only once, wait for their provider.
            let stays = |workload: &WorkloadView| workload.silence.is_some_and(|silence| silence.until.is_none());
            // One whose volume is missing waits for its owner; the simulated runtime starts all others.
            let lacks_volume = |workload: &WorkloadView| workload.cause == Some(Cause::NotStarted);
            let waits = managers.orchestrator.awaits_data(&intent)
                || managers.orchestrator.intent(&intent).is_some_and(|view| view.is_moving)
                || managers
                    .orchestrator
                    .workloads(&intent)
                    .iter()
                    .any(|workload| stays(workload) || lacks_volume(workload));
            // Jobs wait for a day in the line, and those with tasks go on waiting after they have run.
            let is_patient = managers.orchestrator.tasks(&intent).is_some()
                || tracked.is_job
                    && managers
                        .orchestrator
                        .wait(&intent, world.clock(node))
                        .is_some_and(|(_, left)| left > Some(Span::ZERO));
            // A scenario's shorter limit also holds for the line.
            let is_patient = is_patient && self.stated_within >= STATED_WITHIN;
            let waits = waits || is_patient && managers.orchestrator.positions().contains_key(&intent);
            if world.is_asleep(node) || !tracked.deleted && waits {
                let due = world.now() + self.stated_within;
                tracked.set_deadline(&mut self.due, intent, Some(due));
            } else if !is_stated(phase, tracked.deleted) {
                let what = if tracked.deleted { "its deletion" } else { "its submission or the loss of its provider" };
                let phase = phase.map_or("unknown", Phase::name);
                return failed("liveness", node, format!("intent {intent} is still {phase}, too long after {what}"));
            }
        }
        Ok(())
    }
}

/// Returns whether an intent is in a stated state: it runs, has ended, or never will run. An unknown intent was never
/// stored.
fn is_stated(phase: Option<Phase>, deleted: bool) -> bool {
    match phase {
        None | Some(Phase::Deleted) => true,
        Some(Phase::Running | Phase::Succeeded | Phase::Failed) => !deleted,
        Some(Phase::Pending | Phase::Discovering | Phase::Reserving | Phase::Peering | Phase::Deploying) => false,
    }
}
