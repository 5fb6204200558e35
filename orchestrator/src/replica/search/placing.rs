//! Finds a place for each replica, and releases it.

use std::fmt::Display;

use kernel::{
    RequestId, Span, Time,
    planted::{self, Bug},
};
use manager_messages::{DataPlace, Keep, SearchOptions, Site, ToRear, ToVfabric};
use rear_proto::{Action, Code, Mode, Refusal, local::Placement, price::Rate, workload::Status};

use crate::{
    batch::slot::Slot,
    context::{Context, TimerKind, trace},
    messages::Effect,
    queue::{
        demand::{exceeded_limit, has_rival},
        entry::longest_pause,
    },
    replica::{
        backoff::backoff,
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

/// How often a new replica lets one with data go first: for half a minute, with the default pause.
const MAX_YIELDS: u32 = 120;
/// The refusals after which a returning replica has lost its room. The first ones may be due to an outdated offer.
const SWAP_REFUSALS: u32 = 3;
/// How often a replica with data checks its user's limit. It isn't in the queue, so nothing else wakes it.
const LIMIT_RETRY_PAUSE: Span = Span::secs(5);

impl Replica {
    /// Returns whether it needs a place anywhere, and has none.
    pub(crate) fn needs_place(&self) -> bool {
        self.on().is_none() && self.exit.is_none() && !self.is_closed_slot() && self.needed_data().is_none()
    }

    /// Returns the machine of its place, if that is known. The seller may be a supernode that stands for many machines.
    pub(crate) fn site(&self) -> Option<Site> {
        match (self.place()?.on, self.data.map(|data| data.place)) {
            (Placement::Local(_), _) => Some(Site::Local),
            (Placement::Remote(_), Some(DataPlace::Remote(data))) => Some(Site::Remote(data.origin)),
            (Placement::Remote(_), Some(DataPlace::Local(_)) | None) => None,
        }
    }

    /// Returns whether it waits for the intents ahead, without a search of its own.
    pub(crate) fn is_held(&self) -> bool {
        matches!(self.state, State::Waiting { until: Time::MAX }) && self.needs_place()
    }
}

impl Replicas {
    /// Returns whether a replica waits because of its user's limit.
    pub(crate) fn is_over_limit(&self) -> bool {
        self.iter().any(|it| it.course.exceeded_limit.is_some() && matches!(it.state, State::Waiting { .. }))
    }

    /// Returns whether a new replica could take the capacity of one that is between two contracts, and can't go elsewhere.
    fn must_yield(&self, index: usize) -> bool {
        let replica = &self[index];
        replica.is_trial
            && replica.needed_data().is_none()
            && replica.attempt < MAX_YIELDS
            && self.iter().any(|it| it.course.is_returning)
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
            origin: replica.origin,
            trace: trace(request),
        }));
        cx.changed = true;
    }

    /// Returns the highest price that a replica may have.
    pub(crate) fn ceiling(&self, index: usize) -> Option<Rate> {
        let component = &self.replicas[index].component;
        let service = self.intent.uses.iter().find(|service| service.name == *component);
        service
            .and_then(|service| service.ceiling)
            .or_else(|| self.intent.ceiling_with(self.replicas[index].workload.resources.gpu))
            .or_else(|| self.replicas.loan_ceiling(&self.intent, &self.replicas[index]))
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

    /// Deploys a replica that has a place.
    pub(crate) fn deploy(&mut self, cx: &mut Context<'_>, index: usize) {
        let buys_capacity = self.buys_capacity();
        // An intent whose later steps are still waiting has never run as a whole.
        let first_run = self
            .timeline
            .first_run()
            .running
            .or(self.was_placed.then_some(Span::ZERO))
            .map(|after| self.timeline.arrived() + after);
        let replica = &mut self.replicas[index];
        let State::Placed { request, place, fresh } = &replica.state else { return };
        let request = *request;
        let place = place.clone();
        let fresh = *fresh || replica.awaits_others;
        cx.is_dirty |= std::mem::take(&mut replica.awaits_others);
        cx.changed = true;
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
        let workload = Box::new(replica.workload.clone());
        cx.emit(Effect::Vfabric(ToVfabric::Deploy {
            request,
            on: place.on,
            workload,
            options: replica.options(&self.intent),
        }));
        cx.is_dirty |= replica.data.as_mut().is_some_and(|data| std::mem::take(&mut data.is_claimed));
        // A job from before a restart has run since then at most, which decides how long it waits for its provider.
        let since = first_run.filter(|_| !fresh && replica.policy.ends_by_itself());
        // It may have run before that restart.
        let preparations = (fresh || replica.is_slot()).then_some(0);
        let run = Run { is_first: replica.needed_data().is_none(), since, preparations, ..Run::starting() };
        replica.state = State::Deployed { request, place, run };
    }

    /// Returns a reason that names the workload or the used service, if the intent has any.
    pub(in crate::replica) fn about(&self, index: usize, reason: &impl Display) -> String {
        if self.buys_capacity() {
            return reason.to_string();
        }
        let replica = &self.replicas[index];
        let what = if replica.is_service() { "service" } else { "workload" };
        format!("{what} '{}': {reason}", replica.workload.name)
    }

    pub(in crate::replica) fn wait(&mut self, cx: &mut Context<'_>, index: usize, delay: Span) {
        let until = cx.now + delay;
        self.replicas[index].state = State::Waiting { until };
        cx.set_timer(TimerKind::Replica(index), until);
    }

    /// Stops a replica's workload and releases its allocation.
    pub(crate) fn stop_and_release(&mut self, cx: &mut Context<'_>, index: usize) {
        let keep = self.keep(index, Stop::Release);
        if !self.is_live() || self.replicas[index].exit.is_some() {
            self.set_aside(cx, index, keep);
        }
        self.vacate(cx, index, keep);
    }

    /// Stops all copies of a replica, and parts it from its data.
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

    /// Leaves a provider that still responds. If the end of the contract overtook the stop, the provider would keep everything for
    /// a replica that never returns.
    pub(super) fn withdraw(&mut self, cx: &mut Context<'_>, index: usize) {
        let replica = &self.replicas[index];
        if matches!(replica.on(), Some(Placement::Remote(_))) && replica.needed_data().is_none() {
            self.vacate(cx, index, self.keep(index, Stop::Loss));
        } else {
            self.abandon(cx, index);
        }
    }

    fn vacate(&mut self, cx: &mut Context<'_>, index: usize, keep: Keep) {
        self.replicas[index].is_queued = false;
        if matches!(self.replicas[index].state, State::Waiting { .. }) {
            cx.cancel_timer(TimerKind::Replica(index));
            self.replicas[index].state = State::Empty;
        }
        if self.stop(cx, index, keep) {
            self.releases.take_from(cx, index, &mut self.replicas[index], true);
        } else {
            self.release(cx, index);
        }
    }

    /// Stops a replica's workload if it runs or may run; returns whether it has.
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
            keep,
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

impl Placer {
    /// Requests capacity for a replica: on this node first, or on the contract that the user named.
    pub(crate) fn request_capacity(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, index: usize) {
        set[index].course.exceeded_limit = exceeded_limit(&cx.line.shares, set, index);
        if self.wait_in_line(cx, set, index) {
            return;
        }
        if set.releases.awaits_stop(index, &set[index]) {
            return set.wait(cx, index, cx.config.longest_retry);
        }
        let is_queued = self.queue.is_in_line() && set[index].needs_place();
        if set.replicas.must_yield(index)
            || is_queued && (!cx.line.swapping.is_empty() || has_rival(cx.line, set, index))
        {
            return set.wait(cx, index, cx.config.first_retry);
        }
        if set[index].data.is_some_and(|data| self.visits.exclude_orders(data.place)) {
            self.note_trouble(
                set,
                cx.now,
                index,
                Trouble::Data("will start once its volumes have been copied".to_owned()),
            );
            cx.changed = true;
            return set.wait(cx, index, cx.config.longest_retry);
        }
        if let Some(limit) = set[index].course.exceeded_limit.clone().filter(|_| set[index].needed_data().is_some()) {
            self.note_trouble(set, cx.now, index, Trouble::Data(format!("would exceed {limit}")));
            cx.changed = true;
            return set.wait(cx, index, LIMIT_RETRY_PAUSE);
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
            cx.line.over_limit.push((request, Refusal::new(Code::QuotaExceeded, format!("it would exceed {limit}"))));
            replica.state = State::LookingUp { request };
        } else if set.intent.within.is_some() {
            // Until the other intent has its contract.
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
            cx.emit(Effect::Rear(ToRear::LookUp {
                request,
                selector: set.selector(index),
                data: match data {
                    Some(DataPlace::Local(allocation)) => Some(allocation),
                    Some(DataPlace::Remote(_)) | None => None,
                },
                // Any other replica first looks for free capacity elsewhere.
                options: SearchOptions { stands_by: options.stands_by && (is_pinned || data.is_some()), ..options },
                origin,
                trace: trace(request),
            }));
        }
        cx.changed = true;
    }

    /// Starts another attempt under a new number. The story keeps the steps of the attempt before it.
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

    /// Records that a replica has a place. `fresh` is `false` if it claimed its old place after a restart.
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
            set.slot(index).into_iter().for_each(Slot::note_placement);
        }
        // The provider may still have another version, or the result of the run that has left the data.
        let differs = if fresh { set[index].is_collector() } else { set[index].is_changing };
        if differs || set[index].data.is_some_and(|data| data.is_claimed) {
            set.redeploy(cx, index);
        }
        self.keep_together(cx, set);
        self.advance(cx, set);
        self.begin_next_portion(cx, set);
    }

    /// Requests capacity for the queued replicas once all others have their places.
    fn begin_next_portion(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet) {
        let is_settled = |replica: &Replica| replica.is_queued || replica.on().is_some() || replica.is_slot();
        if set.was_placed || !set.is_live() || !set.replicas.iter().all(is_settled) {
            return;
        }
        for index in 0..set.replicas.len() {
            if matches!(set[index].state, State::Waiting { .. }) {
                cx.cancel_timer(TimerKind::Replica(index));
                self.start_attempt(cx, set, index);
            }
        }
    }

    /// Takes the steps that need all replicas: purchases once all are held, deploys once all have a place.
    ///
    /// Queued replicas count as held: their provider accepts them only after the others, so they are bought in
    /// portions.
    pub(crate) fn advance(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet) {
        if !set.is_live() {
            return;
        }
        if !set.was_placed {
            let has_or_may_get_capacity = |replica: &Replica| match replica.state {
                State::Held { .. }
                | State::Buying { .. }
                | State::Placed { .. }
                | State::Deployed { .. }
                | State::Restarting { .. } => true,
                State::Waiting { .. } => replica.is_queued,
                State::Empty | State::LookingUp { .. } | State::Acquiring { .. } | State::Reclaiming { .. } => false,
            };
            // Slots open afterwards.
            if !set.replicas.iter().filter(|replica| !replica.is_slot()).all(has_or_may_get_capacity) {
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
            let is_due = set.replicas.awaited(&set.intent, replica).next().is_none();
            if !replica.is_slot() && is_due && (accounts.is_some() || replica.is_service()) {
                set.deploy(cx, index);
            }
        }
        set.note_running(cx);
    }

    /// Handles the loss of a replica's place or reservation: releases the rest of it, and looks for a new place.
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
        let was_adopted = matches!(replica.state, State::Reclaiming { .. });
        if let State::Deployed { run, .. } = &replica.state
            && run.since.is_some_and(|since| cx.now.since(since) >= cx.config.steady_after)
        {
            replica.losses = 0;
        }
        replica.losses = replica.losses.saturating_add(1);
        replica.silence = None;
        let losses = replica.losses;
        self.lost_replicas += u32::from(set[index].on().is_some() && set[index].notice_cause().is_none());
        set.timeline.note_interruption(cx.now);
        set[index].note_custody(cx);
        self.note_trouble(set, cx.now, index, Trouble::Lost(why.clone()));
        let why = Why { text: set.about(index, &why), obstacle: Some(Obstacle::Lost) };
        leave(set, cx, index);
        if is_late && (was_adopted || losses > cx.config.losses_before_running) {
            return self.fail(cx, set, why);
        }
        set.reasons.explain(why);
        // The user's contract has ended, and nobody makes another one by hand.
        set.contract = None;
        if planted::is(Bug::LeaveLost) {
            set[index].losses = 0;
        } else if set[index].needed_data().is_some_and(|data| data.kept_for == Span::ZERO) {
            self.lose_data(cx, set, index);
        } else if losses == 1 {
            self.start_attempt(cx, set, index);
        } else {
            let delay = backoff(cx.config, losses - 1, set[index].origin.0[0]);
            let longest = if set.timeline.has_run() { cx.config.longest_retry } else { longest_pause(set, cx.config) };
            set.wait(cx, index, delay.min(longest));
        }
        cx.mark_changed();
    }

    /// Handles a refusal for lack of capacity: retries until the intent's wait is over if it has never run, and as long
    /// as the intent lives if it has.
    pub(super) fn refused(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, index: usize, refusal: &Refusal) {
        let replica = &mut set.replicas[index];
        replica.course.has_gone_back &= replica.needed_data().is_some();
        if self.refused_at_data(cx, set, index, refusal) {
            return;
        }
        let why = Why { text: set.about(index, refusal), obstacle: Some(Obstacle::Refused(refusal.code())) };
        let replica = &mut set.replicas[index];
        if let Some(request) = replica.request() {
            // REAR has released everything already.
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
        let delay = backoff(cx.config, replica.losses, replica.origin.0[0]);
        self.queue.note_pause(cx.now, delay);
        self.make_room(cx, set, index);
        let requested = refusal.retry_after.unwrap_or(Span::ZERO).min(cx.config.longest_retry);
        set.reasons.explain(why);
        set.timeline.note_interruption(cx.now);
        set.wait(cx, index, delay.max(requested));
        cx.mark_changed();
    }

    /// Retries a replica if its pause is over.
    pub(crate) fn retry(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, index: usize) {
        set.retry_in_place(cx, index);
        let is_due = |replica: &Replica| matches!(replica.state, State::Waiting { until } if until <= cx.now);
        if !set.replicas.get(index).is_some_and(is_due) || !set.is_live() {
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
        let is_stopping = |index| set.releases.iter().any(|it| it.replica == index && it.stopping);
        let mut returning = set.replicas.iter().enumerate().filter(|(_, it)| it.course.is_returning);
        set.is_live()
            && returning.any(|(index, it)| {
                it.losses < SWAP_REFUSALS
                    && it.searches == 0
                    && !is_stopping(index)
                    && it.data.is_some_and(|data| !self.visits.exclude_orders(data.place))
            })
    }
}
