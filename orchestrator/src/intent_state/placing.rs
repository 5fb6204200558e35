//! Finds a place for each replica, and releases it.

use std::fmt::Display;

use kernel::{
    RequestId, Span,
    planted::{self, Bug},
};
use manager_messages::{DataPlace, Keep, ToRear, ToVfabric};
use rear_proto::{Action, Mode, Refusal, local::Placement, price::Rate, workload::Status};

use super::{
    IntentState, PendingRelease, TargetState, Why,
    backoff::backoff,
    keep::Stop,
    replica::{Assignment, PhaseTimes, Replica, Run, Stage, State},
    standing::Trouble,
};
use crate::{
    context::{Context, TimerKind, trace},
    messages::Effect,
    view::{Need, Obstacle},
};

impl IntentState {
    /// Requests capacity for a replica: on this node first, or on the contract that the user named.
    pub(super) fn request_capacity(&mut self, context: &mut Context<'_>, index: usize) {
        if self.wait_in_line(context, index) {
            return;
        }
        if self.awaits_stop(index) {
            return self.wait(context, index, context.config.longest_retry);
        }
        let buys_capacity = self.buys_capacity();
        let data = self.replicas[index].needed_data().map(|data| data.place);
        let replica = &mut self.replicas[index];
        let request = context.open(self.id, index, replica.attempt);
        replica.phase_times = PhaseTimes::default();
        replica.is_queued = false;
        if index == 0 && replica.attempt == 0 {
            // Recorded once for the whole intent, at the start of the first replica's story.
            context.record_step(request, Action::IntentArrived);
            context.record_step(request, Action::IntentTranslated);
        }
        if self.intent.within.is_some() {
            // Until the other intent has its contract.
            replica.state = State::LookingUp { request };
        } else if buys_capacity || matches!(data, Some(DataPlace::Remote(_))) {
            self.request_remote(context, index, request);
        } else if let Some(contract) = self.contract {
            replica.state = State::Acquiring { request, stage: Stage::Discovering };
            context.requests.mark_remote(request);
            self.steps.mark_remote(index, replica.attempt);
            context.emit(Effect::Rear(ToRear::Use { request, contract, trace: trace(request) }));
        } else {
            replica.state = State::LookingUp { request };
            let selector = self.intent.selector(&replica.component, &replica.workload);
            context.emit(Effect::Rear(ToRear::LookUp {
                request,
                selector,
                data: match data {
                    Some(DataPlace::Local(allocation)) => Some(allocation),
                    Some(DataPlace::Remote(_)) | None => None,
                },
                origin: replica.origin,
                trace: trace(request),
            }));
        }
        self.changed = true;
    }

    /// Returns whether the data that a replica has claimed is still in use by its earlier copy.
    pub(super) fn awaits_stop(&self, index: usize) -> bool {
        let replica = &self.replicas[index];
        let is_earlier = |release: &PendingRelease| release.origin == replica.origin && release.on.is_some();
        replica.data.is_some_and(|data| data.is_claimed && !data.is_gone)
            && replica.losses == 0
            && replica.searches == 0
            && self.releases.iter().any(is_earlier)
    }

    /// Starts another attempt under a new number. The story keeps the steps of the attempt before it.
    pub(super) fn start_attempt(&mut self, context: &mut Context<'_>, index: usize) {
        let replica = &mut self.replicas[index];
        let before = replica.attempt;
        replica.attempt = before.saturating_add(1);
        if self.was_placed || self.has_run {
            self.steps.remove_before(index, before);
        } else {
            self.steps.start_over(index, replica.attempt);
        }
        self.request_capacity(context, index);
    }

    /// Requests capacity on other nodes.
    pub(super) fn request_remote(&mut self, context: &mut Context<'_>, index: usize, request: RequestId) {
        // A single replica buys directly; several first hold capacity until all have some.
        let mode =
            if self.was_placed || self.replicas.len() - self.slots().count() == 1 { Mode::Direct } else { Mode::Hold };
        let (ceiling, away) = (self.ceiling(index), self.away(index));
        let data = match self.replicas[index].needed_data().map(|data| data.place) {
            Some(DataPlace::Remote(data)) => Some(data),
            Some(DataPlace::Local(_)) | None => None,
        };
        let replica = &mut self.replicas[index];
        replica.state = State::Acquiring { request, stage: Stage::Discovering };
        context.requests.mark_remote(request);
        self.steps.mark_remote(index, replica.attempt);
        context.record_step(request, Action::PassedToRear);
        context.emit(Effect::Rear(ToRear::Acquire {
            request,
            selector: self.intent.selector(&replica.component, &replica.workload),
            mode,
            term: self.intent.term,
            away,
            data,
            ceiling,
            origin: replica.origin,
            trace: trace(request),
        }));
        self.changed = true;
    }

    /// Returns the highest price that a replica may have.
    pub(super) fn ceiling(&self, index: usize) -> Option<Rate> {
        let component = &self.replicas[index].component;
        let service = self.intent.uses.iter().find(|service| service.name == *component);
        service
            .and_then(|service| service.ceiling)
            .or_else(|| self.intent.ceiling_with(self.replicas[index].workload.resources.gpu))
    }

    /// Returns the needs of each replica.
    pub(crate) fn needs(&self) -> impl Iterator<Item = Need> {
        self.shown().map(|(index, replica)| Need {
            replica: replica.workload.name.clone(),
            selector: self.intent.selector(&replica.component, &replica.workload),
            ceiling: self.ceiling(index),
            local_build: self.local_build(index),
        })
    }

    /// Records that a replica has a place. `fresh` is `false` if it claimed its old place after a restart.
    pub(super) fn place(
        &mut self,
        context: &mut Context<'_>,
        index: usize,
        request: RequestId,
        place: Assignment,
        fresh: bool,
    ) {
        if fresh {
            self.note_placement(context.now, index, place.node);
        }
        let replica = &mut self.replicas[index];
        replica.course.end_search();
        (replica.course.node, replica.course.has_gone_back) = (Some(place.node), false);
        replica.mark_placed(context.now.since(self.arrived));
        (replica.state, replica.silence) = (State::Placed { request, place, fresh }, None);
        (self.is_dirty, self.changed) = (true, true);
        if fresh {
            context.line.note_start(self.id, context.now);
            self.slot_placed(index);
        }
        // The provider may still have another version, or the result of the run that has left the data.
        if !fresh && self.replicas[index].is_changing || self.replicas[index].data.is_some_and(|data| data.is_claimed) {
            self.redeploy(context, index);
        }
        self.advance(context);
        self.begin_next_portion(context);
    }

    /// Requests capacity for the queued replicas once all others have their places.
    fn begin_next_portion(&mut self, context: &mut Context<'_>) {
        let is_settled = |replica: &Replica| replica.is_queued || replica.on().is_some() || replica.slot.is_some();
        if self.was_placed || self.target != TargetState::Live || !self.replicas.iter().all(is_settled) {
            return;
        }
        for index in 0..self.replicas.len() {
            if matches!(self.replicas[index].state, State::Waiting { .. }) {
                context.timers.cancel(&self.timer(TimerKind::Replica(index)));
                self.start_attempt(context, index);
            }
        }
    }

    /// Takes the steps that need all replicas: purchases once all are held, deploys once all have a place.
    ///
    /// Queued replicas count as held: their provider accepts them only after the others, so they are bought in
    /// portions.
    pub(super) fn advance(&mut self, context: &mut Context<'_>) {
        if self.target != TargetState::Live {
            return;
        }
        if !self.was_placed {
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
            if !self.replicas.iter().filter(|replica| replica.slot.is_none()).all(has_or_may_get_capacity) {
                return;
            }
            for replica in &mut self.replicas {
                if let State::Held { request } = replica.state {
                    replica.state = State::Buying { request, stage: Stage::Reserving };
                    context.emit(Effect::Rear(ToRear::Purchase { request }));
                    self.changed = true;
                }
            }
            if !self.replicas.iter().all(|replica| replica.on().is_some() || replica.slot.is_some()) {
                return;
            }
            self.was_placed = true;
            // The search is over, and with it the reason for the wait.
            self.reason = None;
            self.is_dirty = true;
            self.cancel_wait_timer(context);
        }
        let accounts = self.accounts();
        if let Some(accounts) = &accounts {
            self.renew_accounts(context, accounts);
        }
        for index in 0..self.replicas.len() {
            let replica = &self.replicas[index];
            let is_due = self.awaited(replica).next().is_none();
            if replica.slot.is_none() && is_due && (accounts.is_some() || replica.is_service()) {
                self.deploy(context, index);
            }
        }
        self.note_running(context);
    }

    /// Deploys a replica that has a place.
    pub(super) fn deploy(&mut self, context: &mut Context<'_>, index: usize) {
        let buys_capacity = self.buys_capacity();
        let first_run = self.times.running.map(|after| self.arrived + after);
        let replica = &mut self.replicas[index];
        let State::Placed { request, place, fresh } = &replica.state else { return };
        let (request, place, fresh) = (*request, place.clone(), *fresh || replica.awaits_others);
        self.is_dirty |= std::mem::take(&mut replica.awaits_others);
        self.changed = true;
        if buys_capacity {
            let run = Run { status: Status::Running, since: Some(context.now), ..Run::starting() };
            replica.state = State::Deployed { request, place, run };
            return;
        }
        if fresh {
            context.record_step(request, Action::WorkloadDeployed);
        }
        let workload = Box::new(replica.workload.clone());
        context.emit(Effect::Vfabric(ToVfabric::Deploy {
            request,
            on: place.on,
            workload,
            options: replica.options(&self.intent),
        }));
        self.is_dirty |= replica.data.as_mut().is_some_and(|data| std::mem::take(&mut data.is_claimed));
        // A job from before a restart has run since then at most, which decides how long it waits for its provider.
        let since = first_run.filter(|_| !fresh && replica.policy.ends_by_itself());
        // It may have run before that restart.
        let preparations = (fresh || replica.slot.is_some()).then_some(0);
        let run = Run { is_first: replica.needed_data().is_none(), since, preparations, ..Run::starting() };
        replica.state = State::Deployed { request, place, run };
    }

    /// Handles the loss of a replica's place or reservation: releases the rest of it, and looks for a new place.
    pub(super) fn replace(&mut self, context: &mut Context<'_>, index: usize, why: String) {
        let is_late = self.is_out_of_time(context.now) && self.replicas[index].slot.is_none();
        let replica = &mut self.replicas[index];
        let was_adopted = matches!(replica.state, State::Reclaiming { .. });
        if let State::Deployed { run, .. } = &replica.state
            && run.since.is_some_and(|since| context.now.since(since) >= context.config.steady_after)
        {
            replica.losses = 0;
        }
        replica.losses = replica.losses.saturating_add(1);
        replica.silence = None;
        let losses = replica.losses;
        self.lost_replicas += u32::from(self.replicas[index].on().is_some());
        self.note_interruption(context.now);
        self.note_custody(context.now, index);
        self.note_trouble(context.now, index, Trouble::Lost(why.clone()));
        let why = Why { text: self.about(index, &why), obstacle: Some(Obstacle::Lost) };
        // Nothing depends any more on whether the old workload could be stopped, so don't wait for it.
        let has_result = self.replicas[index].awaits_result();
        if !has_result {
            self.stop(context, index, self.keep(index, Stop::Loss));
        }
        self.release(context, index);
        if is_late && (was_adopted || losses > context.config.losses_before_running) {
            return self.fail(context, why);
        }
        self.reason = Some(why);
        // The user's contract has ended, and nobody makes another one by hand.
        self.contract = None;
        if planted::is(Bug::LeaveLost) {
            self.replicas[index].losses = 0;
        } else if self.replicas[index].needed_data().is_some_and(|data| data.kept_for == Span::ZERO) {
            self.lose_data(context, index);
        } else if losses == 1 {
            self.start_attempt(context, index);
        } else {
            let delay = backoff(context.config, losses - 1, self.replicas[index].origin.0[0]);
            let longest = if self.has_run { context.config.longest_retry } else { self.longest_pause(context.config) };
            self.wait(context, index, delay.min(longest));
        }
        (self.is_dirty, self.changed) = (true, true);
    }

    /// Returns a reason that names the workload or the used service, if the intent has any.
    pub(super) fn about(&self, index: usize, reason: &impl Display) -> String {
        if self.buys_capacity() {
            return reason.to_string();
        }
        let replica = &self.replicas[index];
        let what = if replica.is_service() { "service" } else { "workload" };
        format!("{what} '{}': {reason}", replica.workload.name)
    }

    /// Handles a refusal for lack of capacity: retries until the intent's wait is over if it has never run, and as long
    /// as the intent lives if it has.
    pub(super) fn refused(&mut self, context: &mut Context<'_>, index: usize, refusal: &Refusal) {
        let replica = &mut self.replicas[index];
        replica.course.has_gone_back &= replica.needed_data().is_some();
        if self.refused_at_data(context, index, refusal) {
            return;
        }
        let why = Why { text: self.about(index, refusal), obstacle: Some(Obstacle::Refused(refusal.code())) };
        let replica = &mut self.replicas[index];
        if let Some(request) = replica.request() {
            // REAR has released everything already.
            context.requests.close(request);
            replica.state = State::Waiting { until: context.now };
        }
        self.enter_line(context, index, refusal);
        if self.refused_further_slot(context, index, refusal) {
            return;
        }
        self.note_trouble(context.now, index, Trouble::Refused(refusal.clone()));
        if !self.has_run {
            return self.refused_before_first_run(context, index, refusal, why);
        }
        let replica = &mut self.replicas[index];
        replica.losses = replica.losses.saturating_add(1);
        let delay = backoff(context.config, replica.losses, replica.origin.0[0]);
        self.search.note_pause(context.now, delay);
        self.make_room(context, index);
        let requested = refusal.retry_after.unwrap_or(Span::ZERO).min(context.config.longest_retry);
        self.reason = Some(why);
        self.note_interruption(context.now);
        self.wait(context, index, delay.max(requested));
        (self.is_dirty, self.changed) = (true, true);
    }

    pub(super) fn wait(&mut self, context: &mut Context<'_>, index: usize, delay: Span) {
        let until = context.now + delay;
        self.replicas[index].state = State::Waiting { until };
        context.timers.set(self.timer(TimerKind::Replica(index)), until);
    }

    /// Retries a replica if its pause is over.
    pub(crate) fn retry(&mut self, context: &mut Context<'_>, index: usize) {
        self.retry_in_place(context, index);
        let is_due = |replica: &Replica| matches!(replica.state, State::Waiting { until } if until <= context.now);
        if !self.replicas.get(index).is_some_and(is_due) || self.target != TargetState::Live {
            return;
        }
        if self.is_done_waiting(context.now) && self.placed_slots() == 0 {
            self.fail_wait(context);
        } else {
            self.start_attempt(context, index);
        }
    }

    /// Stops a replica's workload and releases its allocation.
    pub(super) fn stop_and_release(&mut self, context: &mut Context<'_>, index: usize) {
        let keep = self.keep(index, Stop::Release);
        if self.target != TargetState::Live || self.replicas[index].exit.is_some() {
            self.set_aside(context.now, index, keep);
        }
        self.vacate(context, index, keep);
    }

    /// Stops all copies of a replica, and parts it from its data.
    pub(super) fn stop_for_good(&mut self, context: &mut Context<'_>, index: usize, stop: Stop) {
        let keep = self.keep(index, stop);
        self.set_aside(context.now, index, keep);
        self.vacate(context, index, keep);
        self.stop_replaced(context, |replaced| replaced.by == index && replaced.left.is_some());
    }

    fn vacate(&mut self, context: &mut Context<'_>, index: usize, keep: Keep) {
        self.replicas[index].is_queued = false;
        if matches!(self.replicas[index].state, State::Waiting { .. }) {
            context.timers.cancel(&self.timer(TimerKind::Replica(index)));
            self.replicas[index].state = State::Empty;
        }
        match self.stop(context, index, keep) {
            Some((request, on)) => self.track_release(index, request, Some(on), true),
            None => self.release(context, index),
        }
    }

    /// Stops a replica's workload if it runs or may run; returns the request and place that it had.
    fn stop(&mut self, context: &mut Context<'_>, index: usize, keep: Keep) -> Option<(RequestId, Placement)> {
        let replica = &self.replicas[index];
        let (State::Reclaiming { request, on }
        | State::Deployed { request, place: Assignment { on, .. }, .. }
        | State::Restarting { request, place: Assignment { on, .. } }) = &replica.state
        else {
            return None;
        };
        if self.buys_capacity() {
            return None;
        }
        context.emit(Effect::Vfabric(ToVfabric::Undeploy {
            request: *request,
            on: *on,
            workload: replica.workload.name.clone(),
            keep,
        }));
        Some((*request, *on))
    }

    /// Releases a replica's allocation without waiting for the workload to stop.
    pub(super) fn release(&mut self, context: &mut Context<'_>, index: usize) {
        let replica = &self.replicas[index];
        if let Some(request) = replica.request() {
            context.emit(Effect::Rear(ToRear::Release { request }));
            self.track_release(index, request, replica.on(), false);
        }
    }

    fn track_release(&mut self, index: usize, request: RequestId, on: Option<Placement>, stopping: bool) {
        let replica = &mut self.replicas[index];
        replica.state = State::Empty;
        self.releases.push(PendingRelease::new(request, index, replica.origin, on, stopping));
        self.changed = true;
    }
}
