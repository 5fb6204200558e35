//! Finds a place for each replica, deploys the replica there, and releases the place.
//!
//! The *line* is the queue of this node's intents that wait for capacity. A replica is *returning* if an update has
//! ended its contract, and it needs another contract from the provider that has its data. Its intent is then *swapping*
//! contracts, and other replicas must not take the capacity that is free in between.

use std::fmt::Display;

use kernel::{RequestId, Span, Time, planted::Bug};
use manager_messages::{DataPlace, Keep, Preferences, SearchOptions, Site, ToRear, ToVfabric};
use rear_proto::{Action, Code, Mode, Refusal, local::Placement, price::Rate, workload::Status};

use crate::{
    context::{Context, TimerKind, trace},
    messages::Effect,
    queue::{
        demand::{exceeded_limit, has_rival},
        entry::longest_pause,
    },
    replica::{
        data::keep::Stop,
        list::Replicas,
        placer::Placer,
        reasons::Why,
        set::ReplicaSet,
        state::{Assignment, PhaseTimes, Replica, Run, Stage, State, Trouble},
        stop_order::stop_order,
    },
    view::{Need, Obstacle},
};

/// How often a new replica lets a returning replica search first. With the default pause, this takes half a minute.
const MAX_YIELDS: u32 = 120;
/// Number of refusals after which a returning replica is assumed to have lost its capacity to somebody else. The first
/// refusals may only be due to an outdated offer.
const SWAP_REFUSALS: u32 = 3;
/// Delay before a replica with data checks its user's limit again. Such a replica isn't in the line, so nothing else
/// wakes it.
const LIMIT_RETRY_PAUSE: Span = Span::secs(5);

impl Replica {
    /// Returns whether the replica lacks a place, and has no data that ties it to a particular provider.
    pub(crate) fn needs_place(&self) -> bool {
        self.on().is_none() && self.exit.is_none() && !self.is_closed_slot() && self.needed_data().is_none()
    }

    /// Returns the machine of the replica's place, if that is known.
    ///
    /// The seller doesn't identify the machine, because it may be a supernode that stands for many machines.
    pub(crate) fn site(&self) -> Option<Site> {
        match (self.place()?.on, self.data.map(|data| data.place)) {
            (Placement::Local(_), _) => Some(Site::Local),
            (Placement::Remote(_), Some(DataPlace::Remote(data))) => Some(Site::Remote(data.origin)),
            (Placement::Remote(_), Some(DataPlace::Local(_)) | None) => None,
        }
    }

    /// Returns whether the replica waits for the intents ahead of it in the line, without a search of its own.
    pub(crate) fn is_held(&self) -> bool {
        matches!(self.state, State::Waiting { until: Time::MAX }) && self.needs_place()
    }
}

impl Replicas {
    /// Returns whether a replica waits because of its user's limit.
    pub(crate) fn is_over_limit(&self) -> bool {
        self.iter()
            .any(|replica| replica.course.exceeded_limit.is_some() && matches!(replica.state, State::Waiting { .. }))
    }

    /// Returns whether a new replica must postpone its search, because it could take the capacity of a returning
    /// replica, which can't go elsewhere.
    fn must_yield(&self, index: usize) -> bool {
        let replica = &self[index];
        replica.is_trial
            && replica.needed_data().is_none()
            && replica.attempt < MAX_YIELDS
            && self.iter().any(|other| other.course.is_returning)
    }
}

impl ReplicaSet {
    /// Requests capacity on other nodes.
    pub(super) fn request_remote(
        &mut self,
        cx: &mut Context<'_>,
        index: usize,
        request: RequestId,
        options: SearchOptions,
    ) {
        // A single replica buys directly; several first hold capacity until all have some.
        let mode = if self.was_placed || self.replicas.len() - self.replicas.slots().count() == 1 {
            Mode::Direct
        } else {
            Mode::Hold
        };
        let ceiling = self.ceiling(index);
        let away = self.replicas.away(&self.intent, index);
        let data = match self.replicas[index].needed_data().map(|data| data.place) {
            Some(DataPlace::Remote(data)) => Some(data),
            Some(DataPlace::Local(_)) | None => None,
        };
        let selector = self.selector(index);
        let preferences = Box::new(self.preferences(index));

        let replica = &mut self.replicas[index];
        replica.state = State::Acquiring { request, stage: Stage::Discovering };
        cx.requests.mark_remote(request);
        self.steps.mark_remote(index, replica.attempt);
        cx.record_step(request, Action::PassedToRear);
        cx.emit(Effect::Rear(ToRear::Acquire {
            request,
            selector,
            mode,
            term: self.intent.term,
            away,
            data,
            ceiling,
            options,
            preferences,
            origin: replica.origin,
            trace: trace(request),
        }));
        cx.changed = true;
    }

    fn preferences(&self, index: usize) -> Preferences {
        let Some(component) = self.intent.component(&self.replicas[index].component) else {
            return Preferences::default();
        };
        Preferences { near_files: component.workload.image_needs.near_files.clone() }
    }

    /// Returns the highest price that a replica may pay; `None` if there is no limit.
    pub(crate) fn ceiling(&self, index: usize) -> Option<Rate> {
        let replica = &self.replicas[index];
        if let Some(service) = self.intent.uses.iter().find(|service| service.name == replica.component)
            && let Some(ceiling) = service.ceiling
        {
            return Some(ceiling);
        }
        if let Some(ceiling) = self.intent.ceiling_with(replica.workload.resources.gpu) {
            return Some(ceiling);
        }
        self.replicas.loan_ceiling(&self.intent, replica)
    }

    /// Returns the needs of each replica.
    pub(crate) fn needs(&self) -> impl Iterator<Item = Need> {
        self.replicas.shown().map(|(index, replica)| Need {
            replica: replica.workload.name.clone(),
            selector: self.selector(index),
            ceiling: self.ceiling(index),
            local_build: self.local_build(index),
            tie: replica.tie(),
        })
    }

    /// Deploys a replica if it is in the state `Placed`.
    pub(crate) fn deploy(&mut self, cx: &mut Context<'_>, index: usize) {
        let buys_capacity = self.buys_capacity();
        let first_run = match self.timeline.first_run().running {
            Some(after) => Some(self.timeline.arrived() + after),
            // An intent in which some workloads still wait for others has never run as a whole, so use its arrival.
            None if self.was_placed => Some(self.timeline.arrived()),
            None => None,
        };

        let replica = &mut self.replicas[index];
        let State::Placed { request, place, fresh } = &replica.state else { return };
        let request = *request;
        let place = place.clone();
        let fresh = *fresh || replica.awaits_others;
        if replica.awaits_others {
            replica.awaits_others = false;
            cx.is_dirty = true;
        }
        cx.changed = true;

        // Bought capacity has no program to start.
        if buys_capacity {
            let run = Run { status: Status::Running, since: Some(cx.now), ..Run::starting() };
            replica.state = State::Deployed { request, place, run };
            return;
        }

        if fresh {
            cx.record_step(request, Action::WorkloadDeployed);
            replica.failures.pause = None;
        }
        replica.course.stop_order = stop_order(self.id, &self.intent, &replica.component);
        replica.update_burstable(&self.intent);
        replica.update_cannot_move(&self.intent);
        let workload = Box::new(replica.workload.clone());
        cx.emit(Effect::Vfabric(ToVfabric::Deploy {
            request,
            on: place.on,
            workload,
            options: replica.options(&self.intent, &self.log_histories),
        }));

        if let Some(data) = &mut replica.data
            && data.is_claimed
        {
            data.is_claimed = false;
            cx.is_dirty = true;
        }

        // A job from before a restart of this node has been running since the intent's first run at most. That time
        // decides how long the job waits for a silent provider.
        let since = if !fresh && replica.policy.ends_by_itself() { first_run } else { None };
        // Failed preparations only count until a workload has run, and a replica may have run before the restart.
        let preparations = if fresh || replica.is_slot() { Some(0) } else { None };
        let run = Run { is_first: replica.needed_data().is_none(), since, preparations, ..Run::starting() };
        replica.state = State::Deployed { request, place, run };
    }

    /// Prefixes a reason with the name of the workload or the used service. Bought capacity gets no prefix.
    pub(in crate::replica) fn about(&self, index: usize, reason: &impl Display) -> String {
        if self.buys_capacity() {
            return reason.to_string();
        }
        let replica = &self.replicas[index];
        let what = if replica.is_service() { "service" } else { "workload" };
        format!("{what} '{}': {reason}", replica.workload.name)
    }

    /// Makes a replica search again after `delay`.
    pub(in crate::replica) fn wait(&mut self, cx: &mut Context<'_>, index: usize, delay: Span) {
        let until = cx.now + delay;
        self.replicas[index].state = State::Waiting { until };
        cx.set_timer(TimerKind::Replica(index), until);
    }

    /// Stops a replica's workload and releases its allocation.
    pub(crate) fn stop_and_release(&mut self, cx: &mut Context<'_>, index: usize) {
        let keep = self.keep(index, Stop::Release);
        // A replica that will search again holds on to its data, so that it can return to it.
        if !self.is_live() || self.replicas[index].exit.is_some() {
            self.set_aside(cx, index, keep);
        }
        self.vacate(cx, index, keep);
    }

    /// Stops a replica and any copy of it at a silent provider, and turns its data into idle data.
    pub(crate) fn stop_for_good(&mut self, cx: &mut Context<'_>, index: usize, stop: Stop) {
        let keep = self.keep(index, stop);
        self.set_aside(cx, index, keep);
        self.vacate(cx, index, keep);
        self.stop_old_copies(cx, |copy| copy.by == index && copy.left.is_some());
    }

    /// Releases a lost place without waiting for the workload to stop.
    fn abandon(&mut self, cx: &mut Context<'_>, index: usize) {
        if !self.replicas[index].awaits_result() {
            self.stop(cx, index, self.keep(index, Stop::Loss));
        }
        self.release(cx, index);
    }

    /// Leaves a provider that still responds.
    ///
    /// Unlike `abandon`, this waits for the workload to stop before it ends the contract. If the end of the contract
    /// overtook the stop, the provider would keep everything for a replica that never returns.
    pub(super) fn withdraw(&mut self, cx: &mut Context<'_>, index: usize) {
        let replica = &self.replicas[index];
        if matches!(replica.on(), Some(Placement::Remote(_))) && replica.needed_data().is_none() {
            self.vacate(cx, index, self.keep(index, Stop::Loss));
        } else {
            self.abandon(cx, index);
        }
    }

    /// Ends a replica's search or its use of a place. If its workload may be running, the place is only released once
    /// the workload has stopped.
    fn vacate(&mut self, cx: &mut Context<'_>, index: usize, keep: Keep) {
        self.replicas[index].is_queued = false;
        if matches!(self.replicas[index].state, State::Waiting { .. }) {
            cx.cancel_timer(TimerKind::Replica(index));
            self.replicas[index].state = State::Empty;
        }

        let is_stopping = self.stop(cx, index, keep);
        if is_stopping {
            self.releases.take_from(cx, index, &mut self.replicas[index], true);
        } else {
            self.release(cx, index);
        }
    }

    /// Asks the Virtual Fabric to stop a replica's workload if it may be running. Returns whether a stop was requested.
    fn stop(&self, cx: &mut Context<'_>, index: usize, keep: Keep) -> bool {
        let replica = &self.replicas[index];
        let (State::Reclaiming { request, on }
        | State::Deployed { request, place: Assignment { on, .. }, .. }
        | State::Restarting { request, place: Assignment { on, .. } }) = &replica.state
        else {
            return false;
        };
        if self.buys_capacity() {
            return false;
        }
        cx.emit(Effect::Vfabric(ToVfabric::Undeploy {
            request: *request,
            on: *on,
            workload: replica.workload.name.clone(),
            keep: self.custody.keep_at_stop(*on, &replica.workload.name, keep),
        }));
        true
    }

    /// Releases a replica's allocation without waiting for the workload to stop.
    pub(in crate::replica) fn release(&mut self, cx: &mut Context<'_>, index: usize) {
        if let Some(request) = self[index].request() {
            cx.emit(Effect::Rear(ToRear::Release { request }));
            self.releases.take_from(cx, index, &mut self.replicas[index], false);
        }
    }
}

/// Returns whether a replica has got far enough for its intent to purchase the reservations.
///
/// A queued replica counts as ready: its provider only accepts its order after the others have been purchased, so the
/// intent buys its capacity in portions.
const fn is_ready_for_purchase(replica: &Replica) -> bool {
    match replica.state {
        State::Held { .. }
        | State::Buying { .. }
        | State::Placed { .. }
        | State::Deployed { .. }
        | State::Restarting { .. } => true,
        State::Waiting { .. } => replica.is_queued,
        State::Empty | State::LookingUp { .. } | State::Acquiring { .. } | State::Reclaiming { .. } => false,
    }
}

impl Placer {
    /// Requests capacity for a replica: on this node first, or on the contract that the user named.
    pub(crate) fn request_capacity(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, index: usize) {
        set.end_collecting(index);
        set[index].course.exceeded_limit = exceeded_limit(&cx.line.shares, set, index);
        if self.wait_in_line(cx, set, index) || self.postpone_search(cx, set, index) {
            return;
        }

        // A new worker can't tell whether its predecessor had begun a task, so it must not run any.
        if !set[index].policy.may_repeat() && set[index].needed_data().is_some() {
            set[index].only_collect();
        }

        let buys_capacity = set.buys_capacity();
        let options = self.search_options(cx, set, index);
        let is_pinned = set.local_build(index).is_some();
        let data = set[index].needed_data().map(|data| data.place);

        let replica = &mut set.replicas[index];
        let request = cx.open(index, replica.attempt);
        replica.phase_times = PhaseTimes::default();
        replica.is_queued = false;
        if index == 0 && replica.attempt == 0 {
            // Recorded once for the whole intent, at the start of the first replica's story.
            cx.record_step(request, Action::IntentArrived);
            cx.record_step(request, Action::IntentTranslated);
        }

        if let Some(limit) = &replica.course.exceeded_limit {
            // REAR isn't asked. The request fails as soon as the current event has been handled.
            cx.line.over_limit.push((request, Refusal::new(Code::QuotaExceeded, format!("it would exceed {limit}"))));
            replica.state = State::LookingUp { request };
        } else if set.intent.within.is_some() {
            // The replica uses another intent's capacity. `follow_capacity` places it once that intent has its
            // contract.
            replica.state = State::LookingUp { request };
        } else if buys_capacity || matches!(data, Some(DataPlace::Remote(_))) {
            set.request_remote(cx, index, request, options);
        } else if let Some(contract) = set.contract {
            replica.state = State::Acquiring { request, stage: Stage::Discovering };
            cx.requests.mark_remote(request);
            set.steps.mark_remote(index, replica.attempt);
            cx.emit(Effect::Rear(ToRear::Use { request, contract, trace: trace(request) }));
        } else {
            replica.state = State::LookingUp { request };
            let origin = replica.origin;
            // Only a replica that must run on this node asks it to make room. Any other replica first looks for free
            // capacity elsewhere.
            let must_run_here = is_pinned || data.is_some();
            cx.emit(Effect::Rear(ToRear::LookUp {
                request,
                selector: set.selector(index),
                data: match data {
                    Some(DataPlace::Local(allocation)) => Some(allocation),
                    Some(DataPlace::Remote(_)) | None => None,
                },
                options: SearchOptions { stands_by: options.stands_by && must_run_here, ..options },
                origin,
                trace: trace(request),
            }));
        }
        cx.changed = true;
    }

    /// Makes a replica wait if it must not search at the moment. Returns whether it waits.
    fn postpone_search(&self, cx: &mut Context<'_>, set: &mut ReplicaSet, index: usize) -> bool {
        // An earlier copy still uses the replica's data. `ReplicaSet::released` ends this pause early.
        if set.releases.awaits_stop(index, &set[index]) {
            set.wait(cx, index, cx.config.longest_retry);
            return true;
        }

        // Don't take capacity that a returning replica has just freed, or race with a user who is ahead in the line.
        let is_in_line = self.queue.is_in_line() && set[index].needs_place();
        let is_any_swapping = !cx.line.swapping.is_empty();
        if set.replicas.must_yield(index) || (is_in_line && (is_any_swapping || has_rival(cx.line, set, index))) {
            set.wait(cx, index, cx.config.first_retry);
            return true;
        }

        // The replica's order would replace the contract under which an executor accesses its volumes.
        if set[index].data.is_some_and(|data| self.visits.exclude_orders(data.place)) {
            let trouble = Trouble::Data("will start once its volumes have been copied".to_owned());
            self.note_trouble(set, cx.now, index, trouble);
            cx.changed = true;
            set.wait(cx, index, cx.config.longest_retry);
            return true;
        }

        if let Some(limit) = &set[index].course.exceeded_limit
            && set[index].needed_data().is_some()
        {
            let trouble = Trouble::Data(format!("would exceed {limit}"));
            self.note_trouble(set, cx.now, index, trouble);
            cx.changed = true;
            set.wait(cx, index, LIMIT_RETRY_PAUSE);
            return true;
        }
        false
    }

    /// Starts another attempt to place a replica, under a new number. The story keeps the steps of the previous
    /// attempt.
    pub(crate) fn start_attempt(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, index: usize) {
        let replica = &mut set.replicas[index];
        let before = replica.attempt;
        replica.attempt = before.saturating_add(1);
        if set.was_placed || set.timeline.has_run() {
            set.steps.remove_before(index, before);
        } else {
            set.steps.start_over(index, replica.attempt);
        }
        self.request_capacity(cx, set, index);
    }

    /// Records that a replica has a place. `fresh` is `false` if it has reclaimed its old place after a restart.
    pub(crate) fn place(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        index: usize,
        request: RequestId,
        place: Assignment,
        fresh: bool,
    ) {
        if fresh {
            set.events.note_placement(cx.now, &mut set.replicas[index], place.node);
        }

        let replica = &mut set.replicas[index];
        replica.course.end_search();
        replica.course.node = Some(place.node);
        replica.course.has_gone_back = false;
        replica.course.loan_price = None;
        replica.mark_placed(cx.now.since(set.timeline.arrived()));
        replica.state = State::Placed { request, place, fresh };
        replica.silence = None;
        cx.mark_changed();

        if fresh {
            cx.line.note_start(set.id, cx.now);
            cx.line.shares.note_start(set.intent.user, cx.now);
            if let Some(slot) = set.slot(index) {
                slot.note_placement();
            }
        }

        // Stop the workload before deploying it if the provider may still have another version of it, or the result of
        // the run that has left the data.
        let may_have_other_version = if fresh { set[index].is_collector() } else { set[index].is_changing };
        if may_have_other_version || set[index].data.is_some_and(|data| data.is_claimed) {
            set.redeploy(cx, index);
        }

        self.keep_together(cx, set);
        self.advance(cx, set);
        self.begin_next_portion(cx, set);
    }

    /// Requests capacity for the replicas that a provider's limit on concurrent orders has queued, once all other
    /// replicas have their places.
    fn begin_next_portion(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet) {
        if set.was_placed || !set.is_live() {
            return;
        }
        let are_others_placed =
            set.replicas.iter().all(|replica| replica.is_queued || replica.on().is_some() || replica.is_slot());
        if !are_others_placed {
            return;
        }

        for index in 0..set.replicas.len() {
            if matches!(set[index].state, State::Waiting { .. }) {
                cx.cancel_timer(TimerKind::Replica(index));
                self.start_attempt(cx, set, index);
            }
        }
    }

    /// Takes the steps that need all replicas: purchases once all have a reservation, and deploys once all have
    /// a place.
    pub(crate) fn advance(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet) {
        if !set.is_live() {
            return;
        }

        if !set.was_placed {
            // The slots of a job don't count, because they only open after the other replicas have their places.
            if !set.replicas.iter().filter(|replica| !replica.is_slot()).all(is_ready_for_purchase) {
                return;
            }
            for replica in set.replicas.iter_mut() {
                if let State::Held { request } = replica.state {
                    replica.state = State::Buying { request, stage: Stage::Reserving };
                    cx.emit(Effect::Rear(ToRear::Purchase { request }));
                    cx.changed = true;
                }
            }

            if !set.replicas.iter().all(|replica| replica.on().is_some() || replica.is_slot()) {
                return;
            }
            set.was_placed = true;
            // The search is over, and with it the reason for the wait.
            set.reasons.clear();
            cx.is_dirty = true;
            cx.cancel_timer(TimerKind::EndOfWait);
        }

        let accounts = set.replicas.accounts();
        if let Some(accounts) = &accounts {
            self.renew_accounts(cx, set, accounts);
        }

        for index in 0..set.replicas.len() {
            let replica = &set[index];
            let is_its_turn = set.replicas.awaited(&set.intent, replica).next().is_none();
            // Used services are deployed first, because the workloads need their accounts there.
            let has_needed_accounts = accounts.is_some() || replica.is_service();
            if !replica.is_slot() && is_its_turn && has_needed_accounts {
                set.deploy(cx, index);
            }
        }
        set.note_running(cx);
    }

    /// Handles the loss of a replica's place or reservation: releases what is left, and looks for a new place.
    pub(crate) fn replace(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, index: usize, why: String) {
        self.replace_with(cx, set, index, why, ReplicaSet::abandon);
    }

    /// Like [`replace`](Self::replace), but `leave` gives up the old place.
    pub(super) fn replace_with(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        index: usize,
        why: String,
        leave: fn(&mut ReplicaSet, &mut Context<'_>, usize),
    ) {
        let is_late = self.queue.is_out_of_time(set, cx.now) && !set[index].is_slot();
        let replica = &mut set.replicas[index];
        let was_reclaiming = matches!(replica.state, State::Reclaiming { .. });

        // After a steady run, the back-off starts again from the shortest pause.
        if let State::Deployed { run, .. } = &replica.state
            && run.since.is_some_and(|since| cx.now.since(since) >= cx.config.steady_after)
        {
            replica.losses = 0;
        }
        replica.losses = replica.losses.saturating_add(1);
        replica.silence = None;
        let losses = replica.losses;

        // A reservation, or a place that the provider took back after giving notice, doesn't count as lost.
        if replica.on().is_some() && replica.notice_cause().is_none() {
            self.lost_replicas += 1;
        }
        set.timeline.note_interruption(cx.now);
        set[index].note_custody(cx);
        self.note_trouble(set, cx.now, index, Trouble::Lost(why.clone()));
        let why = Why { text: set.about(index, &why), obstacle: Some(Obstacle::Lost) };

        leave(set, cx, index);
        if is_late && (was_reclaiming || losses > cx.config.losses_before_running) {
            return self.fail(cx, set, why);
        }
        set.reasons.explain(why);
        // If the user had named a contract, it has ended, and nobody makes another one by hand.
        set.contract = None;

        if Bug::LeaveLost.is_active() {
            set[index].losses = 0;
        } else if set[index].needed_data().is_some_and(|data| data.kept_for == Span::ZERO) {
            // This provider keeps no data after a contract has ended.
            self.lose_data(cx, set, index);
        } else if losses == 1 {
            self.start_attempt(cx, set, index);
        } else {
            let delay = set[index].backoff(cx.config, losses - 1);
            let longest = if set.timeline.has_run() { cx.config.longest_retry } else { longest_pause(set, cx.config) };
            set.wait(cx, index, delay.min(longest));
        }
        cx.mark_changed();
    }

    /// Handles a refusal for lack of capacity.
    ///
    /// An intent that has never run retries until its time to wait is over. An intent that has run retries for
    /// as long as it lives.
    pub(super) fn refused(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, index: usize, refusal: &Refusal) {
        let replica = &mut set.replicas[index];
        if replica.needed_data().is_none() {
            replica.course.has_gone_back = false;
        }
        if self.refused_at_data(cx, set, index, refusal) {
            return;
        }

        let why = Why { text: set.about(index, refusal), obstacle: Some(Obstacle::Refused(refusal.code())) };
        let replica = &mut set.replicas[index];
        if let Some(request) = replica.request() {
            // There is nothing to release, because REAR has already done that.
            cx.requests.close(request);
            replica.state = State::Waiting { until: cx.now };
        }

        self.queue.enter_line(cx, set, index, refusal);
        if self.refused_further_slot(cx, set, index, refusal) {
            return;
        }
        self.note_trouble(set, cx.now, index, Trouble::Refused(refusal.clone()));
        if !set.timeline.has_run() {
            return self.refused_before_first_run(cx, set, index, refusal, why);
        }

        let replica = &mut set.replicas[index];
        replica.losses = replica.losses.saturating_add(1);
        let delay = replica.backoff(cx.config, replica.losses);
        self.queue.note_pause(cx.now, delay);
        self.make_room(cx, set, index);

        let requested_delay = refusal.retry_after.unwrap_or(Span::ZERO).min(cx.config.longest_retry);
        set.reasons.explain(why);
        set.timeline.note_interruption(cx.now);
        set.wait(cx, index, delay.max(requested_delay));
        cx.mark_changed();
    }

    /// Retries a replica if its pause is over.
    pub(crate) fn retry(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, index: usize) {
        // A version that has failed in its place uses the same timer as a search.
        set.retry_in_place(cx, index);

        let Some(replica) = set.replicas.get(index) else { return };
        let is_due = matches!(replica.state, State::Waiting { until } if until <= cx.now);
        if !is_due || !set.is_live() {
            return;
        }

        if self.queue.is_done_waiting(set, cx.now) && set.replicas.placed_slots() == 0 {
            self.fail_wait(cx, set);
        } else {
            self.start_attempt(cx, set, index);
        }
    }

    /// Returns whether a replica with data has stopped, and is about to get a new contract from the same provider.
    pub(crate) fn swaps_contract(&self, set: &ReplicaSet) -> bool {
        if !set.is_live() {
            return false;
        }

        let mut returning = set.replicas.iter().enumerate().filter(|(_, replica)| replica.course.is_returning);
        returning.any(|(index, replica)| {
            let is_still_expected = replica.losses < SWAP_REFUSALS && replica.searches == 0;
            let is_stopping = set.releases.iter().any(|release| release.replica == index && release.stopping);
            let may_order = replica.data.is_some_and(|data| !self.visits.exclude_orders(data.place));
            is_still_expected && !is_stopping && may_order
        })
    }
}
