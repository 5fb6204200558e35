//! The replicas of one intent.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::{Index, IndexMut},
};

use kernel::{ClockCorrection, ContractId, IntentId, Key, Rebase, RequestId, Time};
use manager_messages::ClusterId;
use rear_proto::{Action, Step, local::Placement, story::StepNode};
use serde::{Deserialize, Serialize};

use super::{
    custody::Custody,
    events::Events,
    replaced::Replaced,
    state::{Course, PhaseTimes, Provider, Replica, State},
};
use crate::{
    batch::slot::Slot,
    context::{Context, Owner},
    intent::{Image, Intent},
    story::{RecordedStep, Steps},
    view::{Obstacle, Phase, Times},
};

/// The reason for the phase of an intent: a text for people, and its cause for programs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Why {
    pub(super) text: String,
    pub(super) obstacle: Option<Obstacle>,
}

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
    /// The services and schedules.
    pub(crate) names: BTreeSet<String>,
    pub(crate) full_intent: Intent,
}

/// A request whose allocation is being released.
#[derive(Debug)]
pub(crate) struct PendingRelease {
    pub(super) request: RequestId,
    pub(super) replica: usize,
    pub(super) origin: Key,
    pub(super) on: Option<Placement>,
    /// Whether the Virtual Fabric must still confirm that the workload has stopped.
    pub(super) stopping: bool,
    /// Whether the provider has confirmed that it has stopped.
    pub(super) is_confirmed: bool,
}

/// The replicas of an intent, with the capacity and the data that they hold.
#[derive(Debug)]
pub(crate) struct ReplicaSet {
    pub(super) id: IntentId,
    pub(super) intent: Intent,
    pub(super) stopped: Option<Box<Stopped>>,
    pub(super) arrived: Time,
    /// The number of its submission.
    pub(super) number: u64,
    /// Contract made by hand that the intent must run on.
    pub(super) contract: Option<ContractId>,
    pub(super) target: TargetState,
    pub(super) reason: Option<Why>,
    /// Why a provider restarts or restarted a replica. Not written to disk, since it soon recurs or is over.
    pub(super) restart_reason: Option<String>,
    /// Why a replica waits for other workloads.
    pub(super) order_reason: Option<String>,
    /// Whether all replicas have run at the same time, except those that waited for their turn in the order.
    pub(super) has_run: bool,
    /// Since when a part of an intent that has run lacks a place; after a restart, since then.
    pub(super) interrupted: Option<Time>,
    /// Whether all replicas have had a place at the same time; from then on each is replaced individually.
    pub(super) was_placed: bool,
    /// The cluster that had no room for all replicas in the latest search.
    pub(super) tried_cluster: Option<ClusterId>,
    /// When each phase ended; set once the intent has run.
    pub(super) times: Times,
    pub(super) replicas: Vec<Replica>,
    pub(super) releases: Vec<PendingRelease>,
    /// After a change of the intent: old replicas that run until their replacements do.
    pub(super) replaced: Vec<Replaced>,
    pub(super) steps: Steps,
    pub(super) events: Events,
    /// Replicas whose exit status must still be written to disk.
    pub(super) unsaved_exits: Vec<usize>,
    pub(crate) custody: Custody,
    /// Whether the owner has deleted the data, too.
    pub(super) deletes_data: bool,
}

impl PendingRelease {
    pub(super) const fn new(
        request: RequestId,
        replica: usize,
        origin: Key,
        on: Option<Placement>,
        stopping: bool,
    ) -> Self {
        Self { request, replica, origin, on, stopping, is_confirmed: false }
    }
}

impl ReplicaSet {
    pub(crate) fn new(id: IntentId, intent: Intent, arrived: Time, contract: Option<ContractId>) -> Self {
        let replica = |(workload, component, number): (_, String, u16)| Replica {
            workload,
            origin: Key::derive("origin", &[id.as_bytes(), component.as_bytes(), &number.to_le_bytes()]),
            is_pod: intent.component(&component).is_some_and(|it| matches!(it.workload.image, Image::Pod(_))),
            slot: intent.component(&component).and_then(|it| it.tasks.as_ref()).map(|_| Slot::new(number)),
            awaits_others: intent.component(&component).is_some_and(|it| !it.after.is_empty()),
            has_siblings: intent.component(&component).is_some_and(|it| it.replicas > 1),
            policy: intent.policy(&component),
            component,
            number,
            provider: Provider::Unknown,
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
        };
        let replicas = intent.replicas(id).map(replica).collect();
        Self {
            id,
            intent,
            stopped: None,
            arrived,
            number: 0,
            contract,
            target: TargetState::Live,
            reason: None,
            restart_reason: None,
            order_reason: None,
            has_run: false,
            interrupted: None,
            was_placed: false,
            tried_cluster: None,
            times: Times::default(),
            replicas,
            releases: Vec::new(),
            replaced: Vec::new(),
            steps: Steps::default(),
            events: Events::default(),
            unsaved_exits: Vec::new(),
            custody: Custody::default(),
            deletes_data: false,
        }
    }

    /// Creates the replicas of another version of the intent, except for the services with these names.
    pub(crate) fn next_version(&self, intent: Intent, names: &BTreeSet<String>) -> Self {
        let stopped =
            (!names.is_empty()).then(|| Box::new(Stopped { names: names.clone(), full_intent: intent.clone() }));
        Self { stopped, ..Self::new(self.id, intent.without_services(names), self.arrived, None) }
    }

    /// Adjusts all times to a change of the clock.
    pub(crate) fn rebase_times(&mut self, cx: &mut Context<'_>, set: &ClockCorrection) {
        cx.is_dirty |= set.rebase_changes(&mut self.arrived);
        self.interrupted.rebase(set);
        self.events.rebase(set);
        cx.is_dirty |= self.replicas.iter().any(|replica| replica.data.is_some_and(|data| data.until.is_some()));
        cx.is_dirty |= self.custody.has_idle_data();
        self.custody.idle.rebase(set);
        self.custody.visits.rebase(set);
        self.replicas.rebase(set);
    }

    /// Returns whether the intent was deleted, everything is released, and no provider keeps data of it.
    pub(crate) fn is_over(&self) -> bool {
        matches!(self.target, TargetState::Deleting { .. })
            && !self.is_releasing()
            && !self.custody.has_idle_data()
            && self.custody.closing.is_empty()
    }

    /// Adds a step that a manager did for one of the intent's requests.
    pub(crate) fn recorded(&mut self, cx: &mut Context<'_>, owner: Owner, request: RequestId, began: Time, step: Step) {
        let at = (began + step.at).since(self.arrived);
        let replica = u16::try_from(owner.replica).unwrap_or(u16::MAX);
        let Owner { attempt, is_remote, .. } = owner;
        // Only steps of this node's own managers show how far REAR has come.
        let own = step.node == StepNode::Node(cx.me);
        // Last step of a story: write the story to disk, so that it survives a restart.
        cx.is_dirty |= own && step.action == Action::WorkloadDeployed;
        self.steps
            .add_step(&cx.me, RecordedStep { replica, attempt, is_remote, action: step.action, node: step.node, at });
        if own
            && let Some(replica) = self.replicas.get_mut(owner.replica)
            && replica.request() == Some(request)
        {
            replica.update_stage(step.action, at);
        }
        cx.changed = true;
    }

    /// Returns the replicas that views show: of the slots of a job, those that have a place, or else one.
    pub(crate) fn shown(&self) -> impl Iterator<Item = (usize, &Replica)> {
        let open = self.slots().find(|index| !self.replicas[*index].is_closed_slot());
        let single = open.or_else(|| self.slots().next()).filter(|_| self.placed_slots() == 0);
        let replicas = self.replicas.iter().enumerate();
        replicas.filter(move |(index, it)| !it.is_slot() || it.on().is_some() || single == Some(*index))
    }

    /// Returns the cause for which the intent lacks a place.
    pub(crate) fn obstacle(&self) -> Option<Obstacle> {
        self.reason.as_ref()?.obstacle
    }

    /// Returns how long the intent has waited to run, at first or again; `None` if it runs, has ended, or has nothing to run, such
    /// as one with schedules only.
    pub(crate) fn waited(&self, now: Time) -> Option<kernel::Span> {
        let since = if self.has_run { self.interrupted } else { Some(self.arrived) };
        let may_run = self.is_live() && !self.replicas.is_empty();
        since.filter(|_| may_run).map(|since| now.since(since))
    }

    /// Returns whether a replica looks for a place.
    pub(crate) fn lacks_place(&self) -> bool {
        self.is_live() && self.shown().any(|(_, it)| it.on().is_none() && it.exit.is_none())
    }

    /// Notes that a part of the intent needs another place.
    pub(super) fn note_interruption(&mut self, now: Time) {
        self.interrupted = self.interrupted.or(self.has_run.then_some(now));
    }

    /// Returns when each phase ended that is over for every replica.
    pub(crate) fn times(&self) -> Times {
        if self.times.running.is_some() {
            return self.times;
        }
        let latest = |of: fn(&PhaseTimes) -> Option<kernel::Span>| {
            let times: Option<Vec<_>> = self.replicas.iter().map(|replica| of(&replica.phase_times)).collect();
            times.and_then(|times| times.into_iter().max())
        };
        Times {
            discovered: latest(|times| times.discovered),
            reserved: latest(|times| times.reserved),
            peered: latest(|times| times.peered),
            running: None,
        }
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

    pub(crate) fn explain(&mut self, reason: Option<String>) {
        self.reason = reason.map(Into::into);
    }

    /// Returns why the intent has failed, or why a replica hasn't started.
    pub(crate) fn own_reason(&self) -> Option<&str> {
        self.reason.as_ref().map(|why| &*why.text).or(self.order_reason.as_deref())
    }
}

impl From<String> for Why {
    fn from(text: String) -> Self {
        Self { text, obstacle: None }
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
        self.stopped.as_ref().map_or(&self.intent, |it| &it.full_intent)
    }

    pub(crate) fn stopped(&self) -> BTreeSet<String> {
        self.stopped.as_ref().map(|it| it.names.clone()).unwrap_or_default()
    }

    pub(crate) const fn has_stopped_parts(&self) -> bool {
        self.stopped.is_some()
    }

    pub(crate) fn arrived(&self) -> Time {
        self.arrived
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

    pub(crate) fn restart_reason(&self) -> Option<&str> {
        self.restart_reason.as_deref()
    }

    pub(crate) fn has_run(&self) -> bool {
        self.has_run
    }

    pub(crate) fn was_placed(&self) -> bool {
        self.was_placed
    }

    pub(crate) fn replicas(&self) -> &[Replica] {
        &self.replicas
    }

    pub(crate) fn replaced(&self) -> &[Replaced] {
        &self.replaced
    }

    pub(crate) fn steps(&self) -> &Steps {
        &self.steps
    }
}
