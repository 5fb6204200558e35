//! The replicas of one intent.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::{Index, IndexMut},
};

use kernel::{ClockCorrection, ContractId, IntentId, Key, Rebase, RequestId, Time};
use manager_messages::Deployment;
use rear_proto::{Action, Step, story::StepNode, workload::Restart};
use serde::{Deserialize, Serialize};

use super::{
    custody::Custody,
    events::Events,
    inventory::Inventory,
    list::Replicas,
    log_history::LogHistories,
    old_copies::OldCopies,
    reasons::Reasons,
    releases::Releases,
    shared_places::SharedPlaces,
    state::{Course, PhaseTimes, Replica, State},
    timeline::Timeline,
};
use crate::{
    batch::slot::Slot,
    context::{Context, Owner},
    intent::{Image, Intent},
    story::{RecordedStep, Steps},
    view::Phase,
};

/// Target state of an intent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) enum TargetState {
    /// Should run.
    #[default]
    Live,
    /// Failed; its allocations are released.
    Failed,
    /// Deleted by its user; shows its previous phase until everything is released.
    Deleting {
        /// The previous phase.
        was: Phase,
    },
}

/// What the user has stopped. The intent that runs meanwhile lacks these parts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Stopped {
    /// The names of the stopped services and schedules.
    pub(crate) names: BTreeSet<String>,
    pub(crate) full_intent: Intent,
}

/// The replicas of an intent, with the capacity and the data that they hold.
///
/// The set connects several parts, each of which owns its state.
#[derive(Debug)]
pub(crate) struct ReplicaSet {
    pub(super) id: IntentId,
    pub(super) intent: Intent,
    pub(super) stopped: Option<Box<Stopped>>,

    /// The position of the intent among the submissions to this node.
    pub(super) number: u64,
    /// Contract made by hand that the intent must run on.
    pub(super) contract: Option<ContractId>,
    pub(super) target: TargetState,

    /// Whether all replicas have had a place at the same time; from then on each is replaced individually.
    pub(super) was_placed: bool,
    pub(crate) replicas: Replicas,
    pub(crate) old_copies: OldCopies,
    pub(super) releases: Releases,
    pub(crate) shared_places: SharedPlaces,
    pub(crate) custody: Custody,
    pub(crate) inventory: Inventory,
    pub(crate) reasons: Reasons,
    pub(crate) timeline: Timeline,
    pub(crate) steps: Steps,
    pub(crate) events: Events,
    pub(crate) log_histories: LogHistories,
    /// Whether the owner has deleted the data, too.
    pub(super) deletes_data: bool,
}

impl Replica {
    /// Creates a replica of `component` that has yet to look for a place.
    fn new(id: IntentId, intent: &Intent, workload: Deployment, component: String, number: u16) -> Self {
        // Used services and bought capacity have no definition among the intent's workloads.
        let definition = intent.component(&component);
        let runs_tasks = definition.is_some_and(|definition| definition.tasks.is_some());

        Self {
            workload,
            origin: Key::derive("origin", &[id.as_bytes(), component.as_bytes(), &number.to_le_bytes()]),
            is_pod: definition.is_some_and(|definition| {
                matches!(definition.workload.image, Image::Pod(_))
                    || definition.workload.restart == Restart::OnInterruption
            }),
            slot: if runs_tasks { Some(Slot::new(number)) } else { None },
            awaits_others: definition.is_some_and(|definition| !definition.after.is_empty()),
            has_siblings: definition.is_some_and(|definition| definition.replicas > 1),
            policy: intent.policy(&component),
            component,
            number,
            longest_grace: None,
            renews_images: false,
            searches: 0,
            attempt: 0,
            losses: 0,
            state: State::Empty,
            is_queued: false,
            is_trial: false,
            is_changing: false,
            last_ports: BTreeMap::new(),
            phase_times: PhaseTimes::default(),
            exit: None,
            silence: None,
            data: None,
            result_retries: 0,
            unprepared: 0,
            failures: Default::default(),
            course: Course::default(),
        }
    }
}

impl ReplicaSet {
    pub(crate) fn new(id: IntentId, intent: Intent, arrived: Time, contract: Option<ContractId>) -> Self {
        let replicas = intent
            .replicas(id)
            .map(|(workload, component, number)| Replica::new(id, &intent, workload, component, number))
            .collect();

        Self {
            id,
            intent,
            stopped: None,
            number: 0,
            contract,
            target: TargetState::Live,
            was_placed: false,
            replicas: Replicas::new(replicas),
            old_copies: OldCopies::default(),
            releases: Releases::default(),
            shared_places: SharedPlaces::default(),
            custody: Custody::default(),
            inventory: Inventory::default(),
            reasons: Reasons::default(),
            timeline: Timeline::new(arrived),
            steps: Steps::default(),
            events: Events::default(),
            log_histories: LogHistories::default(),
            deletes_data: false,
        }
    }

    /// Creates the replicas of another version of the intent, except for the stopped services in `names`.
    pub(crate) fn next_version(&self, intent: Intent, names: &BTreeSet<String>) -> Self {
        let stopped = if names.is_empty() {
            None
        } else {
            Some(Box::new(Stopped { names: names.clone(), full_intent: intent.clone() }))
        };
        Self { stopped, ..Self::new(self.id, intent.without_services(names), self.timeline.arrived(), None) }
    }

    /// Adjusts all times to a change of the clock.
    pub(crate) fn rebase_times(&mut self, cx: &mut Context<'_>, correction: &ClockCorrection) {
        cx.is_dirty |= self.timeline.follow_clock(correction);
        self.events.rebase(correction);

        // The row also has the times at which data expires.
        cx.is_dirty |= self.replicas.iter().any(|replica| replica.data.is_some_and(|data| data.until.is_some()));
        cx.is_dirty |= self.custody.has_idle_data();
        self.custody.rebase(correction);
        self.replicas.rebase(correction);
    }

    /// Returns whether the intent was deleted, everything is released, and no provider keeps data of it.
    pub(crate) fn is_over(&self) -> bool {
        matches!(self.target, TargetState::Deleting { .. }) && !self.is_releasing() && !self.custody.has_idle_data()
    }

    /// Adds a step that a manager did for one of the intent's requests, whose story started at `began`.
    pub(crate) fn recorded(&mut self, cx: &mut Context<'_>, owner: Owner, request: RequestId, began: Time, step: Step) {
        let at = (began + step.at).since(self.timeline.arrived());
        let replica = u16::try_from(owner.replica).unwrap_or(u16::MAX);
        let Owner { attempt, is_remote, .. } = owner;
        let is_own_step = step.node == StepNode::Node(cx.me);

        // This is the last step of a story. Write the story to disk, so that it survives a restart.
        if is_own_step && step.action == Action::WorkloadDeployed {
            cx.is_dirty = true;
        }
        self.steps.add_step(
            &cx.me,
            RecordedStep { replica, attempt, is_remote, action: step.action, node: step.node, at, details: Vec::new() },
        );

        // Only the steps of this node's own managers show how far REAR has come.
        if is_own_step
            && let Some(replica) = self.replicas.get_mut(owner.replica)
            && replica.request() == Some(request)
        {
            replica.update_stage(step.action, at);
        }
        cx.changed = true;
    }

    /// Returns how long the intent has waited to run, for the first time or after an interruption.
    ///
    /// Returns `None` if the intent runs, has ended, waits for other jobs, or has nothing to run, for example because
    /// it only has schedules.
    pub(crate) fn waited(&self, now: Time) -> Option<kernel::Span> {
        if !self.is_live() || self.replicas.is_empty() || self.intent.awaits_jobs() {
            return None;
        }
        self.timeline.waiting_since().map(|since| now.since(since))
    }

    /// Returns whether a replica looks for a place.
    pub(crate) fn lacks_place(&self) -> bool {
        let may_start = self.is_live() && !self.intent.awaits_jobs();
        may_start && self.replicas.shown().any(|(_, replica)| replica.on().is_none() && replica.exit.is_none())
    }

    pub(crate) fn is_live(&self) -> bool {
        self.target == TargetState::Live
    }

    /// Returns whether some capacity has yet to be released.
    pub(crate) fn is_releasing(&self) -> bool {
        !self.releases.is_empty()
    }

    /// Returns the intent, for changes that neither add, remove nor restart a replica.
    pub(crate) fn intent_mut(&mut self) -> &mut Intent {
        &mut self.intent
    }
}

impl Index<usize> for ReplicaSet {
    type Output = Replica;

    fn index(&self, index: usize) -> &Replica {
        &self.replicas[index]
    }
}

impl IndexMut<usize> for ReplicaSet {
    fn index_mut(&mut self, index: usize) -> &mut Replica {
        &mut self.replicas[index]
    }
}

/// Read access for the other parts of the intent.
impl ReplicaSet {
    pub(crate) fn id(&self) -> IntentId {
        self.id
    }

    pub(crate) fn intent(&self) -> &Intent {
        &self.intent
    }

    /// Returns the intent including its stopped parts.
    pub(crate) fn full_intent(&self) -> &Intent {
        self.stopped.as_ref().map_or(&self.intent, |stopped| &stopped.full_intent)
    }

    /// Returns the names of the stopped services and schedules.
    pub(crate) fn stopped(&self) -> BTreeSet<String> {
        self.stopped.as_ref().map(|stopped| stopped.names.clone()).unwrap_or_default()
    }

    pub(crate) const fn has_stopped_parts(&self) -> bool {
        self.stopped.is_some()
    }

    pub(crate) fn number(&self) -> u64 {
        self.number
    }

    pub(crate) fn contract(&self) -> Option<ContractId> {
        self.contract
    }

    pub(crate) fn target(&self) -> TargetState {
        self.target
    }

    pub(crate) fn was_placed(&self) -> bool {
        self.was_placed
    }
}
