//! The life of one intent, from its arrival until everything is released.

mod addresses;
mod all_ports;
mod backoff;
mod capacity_intents;
mod data;
mod data_orders;
mod early_ports;
mod events;
mod exit;
mod finished;
mod idle_data;
mod in_line;
mod in_place;
mod job;
mod keep;
mod local_ports;
mod moving;
mod notes;
mod order;
mod persistence;
mod pinned;
mod placing;
mod pulls;
mod replica;
mod responses;
mod restarting;
mod scaling;
mod scheduled;
mod services;
mod silence;
mod slot;
mod standing;
mod unstarted;
mod update;
mod upgrade;
mod uses;
mod waiting;

use std::collections::{BTreeMap, BTreeSet};

use kernel::{ClockCorrection, ContractId, IntentId, Key, NodeId, Rebase as _, RequestId, Time};
use manager_messages::{ToRear, ToVfabric};
use rear_proto::{Action, Row, Step, Table, local::Placement, story::StepNode};

pub(crate) use self::capacity_intents::CapacityState;
pub(crate) use self::data_orders::OrderNews;
pub(crate) use self::exit::ReplicaExit;
pub(crate) use self::finished::{MAX_LOG_BYTES, SHORT_LOG, replica_of};
pub(crate) use self::job::task_row_of;
pub(crate) use self::replica::{Assignment, ReplicaData, State, Volumes};
pub(crate) use self::update::UpdateKind;
use self::{
    addresses::Addresses,
    events::Events,
    idle_data::{IdleData, Notice},
    in_line::InLine,
    job::Job,
    keep::Stop,
    replica::{PhaseTimes, Provider, Replica},
    slot::Slot,
    standing::Course,
    update::Replaced,
    waiting::Search,
};
use crate::{
    context::{Context, Owner, Timer, TimerKind},
    intent::{Image, Intent},
    messages::Effect,
    story::{RecordedStep, Steps},
    view::{Change, IntentView, Log, LogPlace, Obstacle, Phase, Times, WorkloadView},
};
use serde::{Deserialize, Serialize};

/// An intent with its replicas and everything requested for them.
#[derive(Debug)]
pub(crate) struct IntentState {
    id: IntentId,
    intent: Intent,
    arrived: Time,
    /// The number of its submission.
    number: u64,
    /// How often the user has submitted it again or restarted it since the start of this node.
    renewals: u64,
    /// Contract made by hand that the intent must run on.
    contract: Option<ContractId>,
    target: TargetState,
    reason: Option<Why>,
    /// Why a provider restarts or restarted a replica. Not written to disk, since it soon recurs or is over.
    restart_reason: Option<String>,
    /// Why a replica waits for other workloads.
    order_reason: Option<String>,
    /// Whether all replicas have run at the same time, except those that waited for their turn in the order.
    has_run: bool,
    /// Since when a part of an intent that has run lacks a place; after a restart, since then.
    interrupted: Option<Time>,
    /// Number of replicas whose provider was lost since the start of this node.
    lost_replicas: u32,
    /// Whether all replicas have had a place at the same time; from then on each is replaced individually.
    was_placed: bool,
    /// When each phase ended; set once the intent has run.
    times: Times,
    replicas: Vec<Replica>,
    releases: Vec<PendingRelease>,
    /// After a change of the intent: old replicas that run until their replacements do.
    replaced: Vec<Replaced>,
    addresses: Addresses,
    steps: Steps,
    events: Events,
    /// Replicas whose exit status must still be written to disk.
    unsaved_exits: Vec<usize>,
    search: Search,
    /// Set while it waits for capacity.
    in_line: Option<InLine>,
    /// Before this time, no job gives up slots for it: that has not helped.
    pub(crate) next_turn: Time,
    /// Set if a workload has tasks.
    job: Option<Job>,
    /// For each schedule, the time of its latest run, or that from which on it applies.
    scheduled: BTreeMap<String, Time>,
    /// Why a run that is due can't start.
    schedule_trouble: Option<String>,
    /// For each missing account, when to ask its seller again.
    account_requests: BTreeMap<RequestId, Time>,
    /// The places of the services whose accounts the workloads have, in the order of the used services.
    known_accounts: Vec<Placement>,
    /// The data that no replica uses, oldest first.
    idle: Vec<IdleData>,
    /// The workloads whose `restart: always` may not be in their compose file: earlier versions gave it to servers with volumes.
    implied_restarts: BTreeSet<String>,
    /// Whether the owner has deleted the data, too.
    deletes_data: bool,
    /// Whether the row on disk is out of date.
    is_dirty: bool,
    /// Whether watchers must be told of a change.
    changed: bool,
}

/// The reason for the phase of an intent: a text for people, and its cause for programs.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Why {
    text: String,
    obstacle: Option<Obstacle>,
}

impl From<String> for Why {
    fn from(text: String) -> Self {
        Self { text, obstacle: None }
    }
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

/// A request whose allocation is being released.
#[derive(Debug)]
struct PendingRelease {
    request: RequestId,
    replica: usize,
    origin: Key,
    on: Option<Placement>,
    /// Whether the Virtual Fabric must still confirm that the workload has stopped.
    stopping: bool,
    /// Whether the provider has confirmed that it has stopped.
    is_confirmed: bool,
}

/// The reason of an intent that was stopped by its number of replicas.
const NO_REPLICAS: &str = "it is stopped: it has 0 replicas";

impl IntentState {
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
            course: Course::default(),
        };
        let replicas = intent.replicas(id).map(replica).collect();
        let scheduled = intent.schedules.iter().map(|schedule| (schedule.name.clone(), arrived)).collect();
        Self {
            id,
            job: Job::of(&intent),
            intent,
            arrived,
            number: 0,
            renewals: 0,
            contract,
            target: TargetState::Live,
            reason: None,
            restart_reason: None,
            order_reason: None,
            has_run: false,
            interrupted: None,
            lost_replicas: 0,
            was_placed: false,
            times: Times::default(),
            replicas,
            releases: Vec::new(),
            replaced: Vec::new(),
            addresses: Addresses::new(),
            steps: Steps::default(),
            events: Events::default(),
            unsaved_exits: Vec::new(),
            search: Search::default(),
            in_line: None,
            next_turn: Time::default(),
            scheduled,
            schedule_trouble: None,
            account_requests: BTreeMap::new(),
            known_accounts: Vec::new(),
            idle: Vec::new(),
            implied_restarts: BTreeSet::new(),
            deletes_data: false,
            is_dirty: true,
            changed: true,
        }
    }

    const fn timer(&self, due: TimerKind) -> Timer {
        Timer { intent: self.id, due }
    }

    /// Requests capacity for each replica of a new intent; `number` counts the submissions.
    pub(crate) fn submit(&mut self, context: &mut Context<'_>, number: u64) {
        self.number = number;
        self.events.add(context.now, None, Change::Submitted);
        for index in 0..self.replicas.len() {
            if self.replicas[index].slot.is_none() {
                self.request_capacity(context, index);
            }
        }
        if self.job.is_some() {
            self.advance(context);
        }
    }

    /// Adjusts all times to a change of the clock.
    pub(crate) fn follow_clock(&mut self, set: &ClockCorrection) {
        self.is_dirty |= set.rebase_changes(&mut self.arrived);
        self.interrupted.rebase(set);
        self.events.rebase(set);
        self.is_dirty |= self.replicas.iter().any(|replica| replica.data.is_some_and(|data| data.until.is_some()));
        self.is_dirty |= self.has_idle_data();
        self.idle.rebase(set);
        self.replicas.rebase(set);
        self.search.rebase(set);
        self.in_line.rebase(set);
        self.next_turn.rebase(set);
        self.job.rebase(set);
        self.account_requests.rebase(set);
    }

    /// Resumes after a restart: replicas that had a place claim it, open requests start again, and releases continue.
    ///
    /// Doesn't start an intent whose time to wait for capacity ended while the node was down: its user no longer
    /// expects it.
    pub(crate) fn resume(&mut self, context: &mut Context<'_>) {
        let is_late = self.target == TargetState::Live && self.is_out_of_time(context.now);
        self.events.add(context.now, None, Change::Resumed);
        self.note_earlier_data(context);
        self.resume_job(context);
        let keeps: Vec<_> = (0..self.replicas.len()).map(|index| self.keep(index, Stop::Release)).collect();
        let of_removed = self.keep(usize::MAX, Stop::Removal);
        for release in &mut self.releases {
            let Some(on) = release.on else { continue };
            release.request = context.open(self.id, release.replica, 0);
            let request = release.request;
            // The capacity belongs to another intent, which keeps it.
            if self.intent.within.is_none() {
                context.emit(Effect::Rear(ToRear::Adopt { request, on, origin: release.origin }));
            }
            let workload = self.replicas.get(release.replica).map_or_else(String::new, |r| r.workload.name.clone());
            let keep = keeps.get(release.replica).copied().unwrap_or(of_removed);
            let idle = self.idle.iter().find(|it| matches!(it.notice, Notice::Stopping(at, _) if at == on));
            let (workload, keep) = idle.map_or((workload, keep), |idle| (idle.name.clone(), idle.keep));
            context.emit(Effect::Vfabric(ToVfabric::Undeploy { request, on, workload, keep }));
        }
        for index in 0..self.replicas.len() {
            let replica = &mut self.replicas[index];
            match replica.state {
                State::Reclaiming { on, .. } => {
                    let request = context.open(self.id, index, replica.attempt);
                    replica.state = State::Reclaiming { request, on };
                    if self.intent.within.is_none() {
                        context.emit(Effect::Rear(ToRear::Adopt { request, on, origin: replica.origin }));
                    }
                }
                // The job opens slots as it needs them.
                _ if replica.slot.is_some() && !replica.awaits_data() => {}
                _ if self.target == TargetState::Live && !is_late && replica.exit.is_none() => {
                    self.note_interruption(context.now);
                    self.start_attempt(context, index)
                }
                _ => {}
            }
        }
        if is_late && self.lacks_place() {
            self.fail_wait(context);
        }
        // The intent may have had nothing but open requests.
        self.is_dirty |= self.is_over();
        self.changed = true;
    }

    /// Deletes the intent: stops its workloads and releases everything. Providers keep its data for a while, unless
    /// `deletes_data`.
    pub(crate) fn delete(&mut self, context: &mut Context<'_>, deletes_data: bool) {
        let was = match self.target {
            TargetState::Live => self.phase(),
            TargetState::Failed => Phase::Failed,
            TargetState::Deleting { .. } => {
                if deletes_data {
                    self.give_up_idle(Stop::DeleteData);
                }
                return;
            }
        };
        self.deletes_data = deletes_data;
        self.cancel_wait_timer(context);
        self.target = TargetState::Deleting { was };
        self.events.add(context.now, None, Change::Deleted);
        self.reason = Some("it is being deleted".to_owned().into());
        self.stop_replaced(context, |_| true);
        (0..self.replicas.len()).for_each(|index| self.stop_and_release(context, index));
        self.give_up_idle(Stop::Removal);
        (self.is_dirty, self.changed) = (true, true);
    }

    /// Fails the intent: stops its workloads, releases everything, and keeps the reason for the user.
    fn fail(&mut self, context: &mut Context<'_>, why: impl Into<Why>) {
        if self.target != TargetState::Live {
            return;
        }
        self.cancel_wait_timer(context);
        self.target = TargetState::Failed;
        self.reason = Some(why.into());
        let problem = self.standing().problem.unwrap_or_default();
        self.events.add(context.now, None, Change::Failed(problem));
        self.stop_replaced(context, |_| true);
        (0..self.replicas.len()).for_each(|index| self.stop_and_release(context, index));
        (self.is_dirty, self.changed) = (true, true);
    }

    /// Returns whether the intent was deleted, everything is released, and no provider keeps data of it.
    pub(crate) fn is_over(&self) -> bool {
        matches!(self.target, TargetState::Deleting { .. }) && self.releases.is_empty() && !self.has_idle_data()
    }

    pub(crate) const fn has_idle_data(&self) -> bool {
        !self.idle.is_empty()
    }

    /// Writes and reports the changes made while handling one event.
    pub(crate) fn close(&mut self, context: &mut Context<'_>) {
        self.follow_order(context);
        self.leave_line();
        self.tend_job(context);
        self.update_line(context);
        self.tend_idle_data(context);
        if self.phase() == Phase::Deleted {
            self.reason = None;
        }
        if !self.is_over() {
            self.save_job(context);
        }
        if std::mem::take(&mut self.is_dirty) {
            if self.is_over() {
                self.drop_rows(context);
            } else {
                context.emit(Effect::Keep(Row::put(Table::Intents, self.id.as_bytes(), &self.record())));
                self.save_exits(context);
            }
        }
        self.request_accounts(context);
        if std::mem::take(&mut self.changed) {
            self.check_schedules_now(context);
            context.emit(Effect::Changed { intent: self.id });
        }
    }

    // -- the story --------------------------------------------------------------------------------------

    /// Adds a step that a manager did for one of the intent's requests.
    pub(crate) fn recorded(&mut self, me: &NodeId, owner: Owner, request: RequestId, began: Time, step: Step) {
        let at = (began + step.at).since(self.arrived);
        let replica = u16::try_from(owner.replica).unwrap_or(u16::MAX);
        let Owner { attempt, is_remote, .. } = owner;
        // Only steps of this node's own managers show how far REAR has come.
        let own = step.node == StepNode::Node(*me);
        // Last step of a story: write the story to disk, so that it survives a restart.
        self.is_dirty |= own && step.action == Action::WorkloadDeployed;
        self.steps.add_step(me, RecordedStep { replica, attempt, is_remote, action: step.action, node: step.node, at });
        if own
            && let Some(replica) = self.replicas.get_mut(owner.replica)
            && replica.request() == Some(request)
        {
            replica.update_stage(step.action, at);
        }
        self.changed = true;
    }

    // -- views ------------------------------------------------------------------------------------------

    pub(crate) const fn arrived(&self) -> Time {
        self.arrived
    }

    pub(crate) const fn intent(&self) -> &Intent {
        &self.intent
    }

    pub(crate) const fn id(&self) -> IntentId {
        self.id
    }

    pub(crate) fn replicas(&self) -> &[Replica] {
        &self.replicas
    }

    /// Returns the current phase.
    pub(crate) fn phase(&self) -> Phase {
        match self.target {
            TargetState::Live => {
                let of = |replica: &Replica| replica.phase(self.was_placed || replica.attempt > 0);
                let others = self.replicas.iter().filter(|replica| replica.slot.is_none()).map(of);
                // One slot is enough, also between two tasks.
                let slots = self.slots().map(|index| of(&self.replicas[index])).max();
                let slots = slots.map(|phase| if self.has_working_job() { phase.max(Phase::Running) } else { phase });
                let phase = others.chain(slots).min().unwrap_or(Phase::Running);
                let phase = if self.address_trouble().is_some() { phase.min(Phase::Deploying) } else { phase };
                // An intent with schedules waits for their times.
                if self.intent.schedules.is_empty() { phase } else { phase.min(Phase::Running) }
            }
            TargetState::Failed => Phase::Failed,
            TargetState::Deleting { .. } if self.releases.is_empty() => Phase::Deleted,
            TargetState::Deleting { was } => was,
        }
    }

    pub(crate) fn view(&self, me: &NodeId) -> IntentView {
        let steps = self.steps.views(me, |index| self.replicas.get(index).map(|replica| replica.workload.name.clone()));
        IntentView {
            id: self.id,
            name: self.intent.name.clone(),
            phase: self.phase(),
            reason: self.reason().map(str::to_owned),
            obstacle: self.obstacle(),
            standing: self.standing(),
            story: self.steps.story(me),
            arrived: self.arrived,
            workloads: self.workloads(),
            addresses: self.address_views(),
            times: self.times(),
            steps,
            kept: self.kept_data(),
            tasks: self.tasks(),
            position: None,
        }
    }

    /// Returns the views of all replicas.
    pub(crate) fn workloads(&self) -> Vec<WorkloadView> {
        let works = self.has_working_job();
        let view = |(index, replica): (usize, &Replica)| {
            let mut view = replica.view(self.standing_of(replica, works), self.notes(replica));
            view.reason = view.reason.or_else(|| Some(format!("it {}", self.order_wait(replica)?)));
            if let Some(old) = self.old_endpoints(index) {
                view.endpoints = old.to_vec();
            }
            view
        };
        self.shown().map(view).collect()
    }

    /// Returns the replicas that views show: of the slots of a job, those that have a place, or else one.
    fn shown(&self) -> impl Iterator<Item = (usize, &Replica)> {
        let open = self.slots().find(|index| !self.replicas[*index].is_closed_slot());
        let single = open.or_else(|| self.slots().next()).filter(|_| self.placed_slots() == 0);
        let replicas = self.replicas.iter().enumerate();
        replicas.filter(move |(index, it)| it.slot.is_none() || it.on().is_some() || single == Some(*index))
    }

    /// Returns the reason for the current phase, if it needs one.
    pub(crate) fn reason(&self) -> Option<&str> {
        let is_live = self.target == TargetState::Live;
        let is_stopped = is_live && self.replicas.iter().all(Replica::is_service) && self.intent.schedules.is_empty();
        let restart_reason = self.restart_reason.as_deref().filter(|_| self.phase() != Phase::Succeeded);
        let restart_reason = restart_reason.or(self.schedule_trouble.as_deref()).filter(|_| is_live);
        let own = self.reason.as_ref().map(|why| &*why.text).or(self.order_reason.as_deref());
        self.job_wait()
            .or(restart_reason)
            .or(own)
            .or_else(|| self.address_trouble())
            .or(is_stopped.then_some(NO_REPLICAS))
    }

    /// Returns the cause for which the intent lacks a place.
    pub(crate) fn obstacle(&self) -> Option<Obstacle> {
        self.reason.as_ref()?.obstacle
    }

    /// Returns the host name of a replica's pages.
    pub(crate) fn page_host(&self, index: usize) -> Option<String> {
        Some(crate::page_host(&self.intent.name, &self.replicas.get(index)?.workload.name))
    }

    /// Returns how long the intent has waited to run, at first or again; `None` if it runs, has ended, or has nothing to run, such
    /// as one with schedules only.
    pub(crate) fn waited(&self, now: Time) -> Option<kernel::Span> {
        let since = if self.has_run { self.interrupted } else { Some(self.arrived) };
        let may_run = self.target == TargetState::Live && !self.replicas.is_empty();
        since.filter(|_| may_run).map(|since| now.since(since))
    }

    /// Returns whether a replica looks for a place.
    pub(crate) fn lacks_place(&self) -> bool {
        self.target == TargetState::Live && self.shown().any(|(_, it)| it.on().is_none() && it.exit.is_none())
    }

    /// Returns how many of its replicas have lost their provider since the start of this node.
    pub(crate) const fn lost_replicas(&self) -> u32 {
        self.lost_replicas
    }

    /// Notes that a part of the intent needs another place.
    fn note_interruption(&mut self, now: Time) {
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

    /// Returns the first log of any replica, or the first one of the named workload or replica.
    pub(crate) fn log_of(&self, workload: Option<&str>) -> Option<Log<'_>> {
        let named =
            |replica: &&Replica| workload.is_none_or(|name| replica.workload.name == name || replica.component == name);
        self.replicas.iter().filter(named).find_map(|replica| {
            let place = match &replica.exit {
                Some(exit) => LogPlace::Kept(&exit.lines),
                None => LogPlace::Live(replica.on().and(replica.request())?),
            };
            Some(Log { replica: &replica.workload.name, place })
        })
    }
}

/// Returns the place of a replica that runs on this node.
const fn here(me: NodeId, on: Placement) -> replica::Assignment {
    replica::Assignment { on, node: me, price: None }
}

impl PendingRelease {
    const fn new(request: RequestId, replica: usize, origin: Key, on: Option<Placement>, stopping: bool) -> Self {
        Self { request, replica, origin, on, stopping, is_confirmed: false }
    }
}
