//! Handles messages from REAR and the Virtual Fabric about a request. Duplicate and late messages change nothing.

use kernel::{AllocationId, RequestId, Span};
use manager_messages::{DataPlace, DataTerms, ToRear};
use rear_proto::{
    Action, Refusal,
    local::Placement,
    message::EndReason,
    workload::{Cause, Status},
};

use super::{
    IntentState, TargetState,
    data::{RESULT_RETRIES, SLOT_RETRIES},
    here,
    replica::{Assignment, Run, State, Volumes},
    standing::Trouble,
};
use crate::{
    context::{Context, TimerKind},
    messages::Effect,
    view::{Endpoint, Times},
};

/// A replica leaves a provider that has failed this often to prepare it; each further provider gets one more try, since the
/// cause may be the same everywhere.
const PREPARATIONS: u32 = 3;

impl IntentState {
    /// Returns whether a replica waits for or depends on this request.
    pub(crate) fn is_current(&self, index: usize, request: RequestId) -> bool {
        self.replicas.get(index).is_some_and(|replica| replica.request() == Some(request))
    }

    pub(crate) fn looked_up(
        &mut self,
        context: &mut Context<'_>,
        index: usize,
        request: RequestId,
        local: Option<AllocationId>,
    ) {
        match (&self.replicas[index].state, local) {
            (State::LookingUp { .. }, found) => {
                context.record_step(request, Action::ResourcesLookedUp);
                match found {
                    Some(allocation) => {
                        if self.goes_back(context, index, Some(DataPlace::Local(allocation))) {
                            return;
                        }
                        self.note_place(context, index, context.me, Some(DataPlace::Local(allocation)), None);
                        let place = here(context.me, Placement::Local(allocation));
                        self.place(context, index, request, place, true);
                    }
                    None => self.request_remote(context, index, request),
                }
            }
            (State::Reclaiming { on: Placement::Local(_), .. }, Some(allocation)) => {
                let place = here(context.me, Placement::Local(allocation));
                self.place(context, index, request, place, false);
            }
            (State::Reclaiming { on: Placement::Local(_), .. }, None) => {
                self.handle_loss(context, index, "its allocation on this node is gone".to_owned());
            }
            _ => {}
        }
    }

    pub(crate) fn held(&mut self, context: &mut Context<'_>, index: usize, request: RequestId) {
        // REAR also holds another place when the purchased one turned out unusable.
        if matches!(self.replicas[index].state, State::Acquiring { .. } | State::Buying { .. }) {
            self.replicas[index].state = State::Held { request };
            self.replicas[index].course.end_search();
            self.replicas[index].phase_times.discovered.get_or_insert(context.now.since(self.arrived));
            self.changed = true;
            self.advance(context);
        }
    }

    pub(crate) fn ready(
        &mut self,
        context: &mut Context<'_>,
        index: usize,
        request: RequestId,
        place: Assignment,
        data: (Option<DataPlace>, Option<DataTerms>),
    ) {
        match self.replicas[index].state {
            State::Acquiring { .. } | State::Buying { .. } => {
                if self.left_without_data(context, index, data.1) || self.goes_back(context, index, data.0) {
                    return;
                }
                self.note_place(context, index, place.node, data.0, data.1);
                context.record_step(request, Action::ManagementResumed);
                self.place(context, index, request, place, true);
            }
            State::Reclaiming { .. } => {
                data.0.into_iter().for_each(|place| self.learn_place(index, place));
                self.place(context, index, request, place, false);
            }
            _ => {}
        }
    }

    pub(crate) fn failed(&mut self, context: &mut Context<'_>, index: usize, refusal: &Refusal) {
        match self.replicas[index].state {
            State::LookingUp { .. } | State::Acquiring { .. } | State::Held { .. } | State::Buying { .. } => {
                self.refused(context, index, refusal);
            }
            State::Reclaiming { .. } | State::Placed { .. } | State::Deployed { .. } | State::Restarting { .. } => {
                self.handle_loss(context, index, refusal.to_string());
            }
            State::Empty | State::Waiting { .. } => {}
        }
    }

    pub(crate) fn ended(&mut self, context: &mut Context<'_>, index: usize, reason: EndReason, text: String) {
        // A provider that has ended the contract on purpose won't sell another one soon.
        let replica = &mut self.replicas[index];
        replica.slot.iter_mut().for_each(|slot| slot.is_evicted = reason == EndReason::Released);
        let least = if replica.slot.is_some() { SLOT_RETRIES } else { 0 };
        replica.result_retries = if reason == EndReason::Released { least } else { RESULT_RETRIES };
        let has_results = matches!(reason, EndReason::Released | EndReason::Forgotten)
            && replica.slot.is_some()
            && replica.data.is_some();
        if reason != EndReason::Released {
            self.note_lapse(index);
        }
        self.handle_loss(context, index, if has_results { "fetching the remaining results".to_owned() } else { text });
    }

    pub(crate) fn status(&mut self, context: &mut Context<'_>, index: usize, status: Status) {
        let (is_service, is_changing) = (self.replicas[index].is_service(), self.replicas[index].is_changing);
        if !matches!(&self.replicas[index].state, State::Deployed { run, .. } if run.status != status) {
            return;
        }
        self.note_status(context.now, index, &status);
        let is_elsewhere = matches!(self.replicas[index].on(), Some(Placement::Remote(_)));
        let reason = match &status {
            _ if is_changing => None,
            Status::Failed { reason } if is_service => Some(reason),
            Status::BackingOff { reason, .. } if is_elsewhere && reason.cause == Some(Cause::TooLarge) => Some(reason),
            Status::BackingOff { reason, .. }
                if reason.cause == Some(Cause::NotStarted) && self.gives_up_preparing(index) =>
            {
                Some(reason)
            }
            _ => None,
        };
        // Another provider may be able to run it.
        if let Some(reason) = reason {
            if self.replicas[index].slot.is_some() {
                return self.slot_unstarted(context, index, reason);
            }
            if let Some(request) = self.replicas[index].request() {
                self.avoid_offer(context, index, request);
            }
            return self.replace(context, index, reason.to_string());
        }
        let has_run = match &status {
            Status::Running | Status::Succeeded | Status::BackingOff { .. } => true,
            Status::Failed { .. } => status.cause() != Some(Cause::NotStarted),
            Status::Starting | Status::Stopped => false,
        };
        let State::Deployed { run, .. } = &mut self.replicas[index].state else { return };
        run.preparations = run.preparations.filter(|_| !has_run || status.cause() == Some(Cause::NotStarted));
        run.start_checks = run.start_checks.filter(|_| !has_run || status.cause() == Some(Cause::NotStarted));
        // Nothing of it has run there, so it has written nothing.
        let has_run = has_run && run.preparations.is_none();
        let volumes = if status.cause() == Some(Cause::NotStarted) { Volumes::Likely } else { Volumes::Certain };
        run.lacks_data &= status != Status::Running;
        run.status = status;
        self.changed = true;
        match &run.status {
            Status::Running => {
                run.since.get_or_insert(context.now);
                if run.restart_reason.is_some() || is_changing {
                    context.timers.set(self.timer(TimerKind::Stable(index)), context.now + context.config.steady_after);
                }
            }
            Status::BackingOff { reason, .. } => {
                run.failures +=
                    u32::from(!matches!(run.status.cause(), Some(Cause::NotStarted | Cause::Lost | Cause::Exited(0))));
                (run.since, run.restart_reason) = (None, Some(reason.to_string()));
                if self.replicas[index].slot.is_some() {
                    self.task_backs_off(context, index);
                } else {
                    self.limit_retries(context, index);
                }
            }
            Status::Starting | Status::Stopped => run.since = None,
            // The replica finishes when the last lines of its log arrive.
            Status::Succeeded | Status::Failed { .. } => run.restart_reason = None,
        }
        if has_run {
            self.replicas[index].unprepared = 0;
            self.note_written(index, volumes);
            self.note_move(context.now, index);
        }
        self.restart_reason = self.replicas.iter().find_map(super::Replica::restart_reason);
        if matches!(&self.replicas[index].state, State::Deployed { run, .. } if run.status == Status::Running) {
            let replica = &mut self.replicas[index];
            (replica.is_trial, replica.renews_images) = (false, false);
            if let Some(data) = replica.data.as_mut().filter(|data| data.volumes != Volumes::None && !data.is_in_engine)
            {
                data.is_in_engine = replica.workload.image.needs_compose();
            }
            self.take_ports_late(context, index);
            self.stop_replaced(context, |replaced| replaced.by == index);
        }
        self.note_running(context);
    }

    /// Counts a failed preparation of a replica, such as of its image; returns whether it should try another provider.
    fn gives_up_preparing(&mut self, index: usize) -> bool {
        let is_bound = self.intent.within.is_some() || self.contract.is_some();
        let replica = &mut self.replicas[index];
        let volumes = replica.needed_data().map(|data| data.volumes);
        let State::Deployed { run: Run { preparations: Some(failed), is_first, .. }, .. } = &mut replica.state else {
            return false;
        };
        *failed += 1;
        let is_free = !is_bound && volumes.is_none_or(|volumes| *is_first && volumes == Volumes::Likely);
        let gives_up = is_free && *failed >= PREPARATIONS + replica.unprepared;
        if gives_up {
            // The provider's pauses take the place of this node's, and the intent doesn't fail for it.
            (replica.unprepared, replica.losses) = (replica.unprepared + 1, 0);
            replica.forget_written();
        }
        gives_up
    }

    /// If all replicas run, have ended or wait for their turn in the order, records that and clears the reason.
    pub(super) fn note_running(&mut self, context: &Context<'_>) {
        let is_settled = |it: &super::Replica| it.is_running() || it.is_ended_pod() || self.awaits_turn(it);
        let has_slots = self.job.is_none() || self.slots().any(|index| is_settled(&self.replicas[index]));
        let mut others = self.replicas.iter().filter(|replica| replica.slot.is_none());
        if self.target == TargetState::Live && has_slots && others.all(is_settled) {
            // Only failed pods still need an explanation.
            let failure = self.failure().map(Into::into);
            self.is_dirty |= self.reason != failure || !self.has_run;
            self.reason = failure;
            self.interrupted = None;
            self.has_run = true;
            if self.times.running.is_none() && !self.replicas.iter().any(|replica| self.awaits_turn(replica)) {
                self.is_dirty = true;
                self.times = Times { running: Some(context.now.since(self.arrived)), ..self.times() };
            }
        }
    }

    pub(crate) fn exposed(&mut self, context: &mut Context<'_>, index: usize, name: String, url: String) {
        if !matches!(self.replicas[index].state, State::Deployed { .. }) {
            return;
        }
        self.remember_port(index, &name, &url);
        self.replicas[index].course.trouble.take_if(|trouble| matches!(trouble, Trouble::Port(of, _) if *of == name));
        let State::Deployed { run, .. } = &mut self.replicas[index].state else { return };
        let endpoint = Endpoint { name: name.clone(), url };
        match run.endpoints.iter_mut().find(|known| known.name == endpoint.name) {
            Some(known) if *known == endpoint => return,
            Some(known) => *known = endpoint,
            None => run.endpoints.push(endpoint),
        }
        self.settle_address(context, index, &name);
        self.changed = true;
        self.note_running(context);
    }

    // -- releases ---------------------------------------------------------------------------------------

    /// Releases a request's allocation, now that its workload has stopped or its place has ended. A workload that was stopped
    /// for other accounts is deployed again instead.
    pub(crate) fn stopped(&mut self, context: &mut Context<'_>, request: RequestId, is_confirmed: bool) {
        if self.restart(context, request, is_confirmed) {
            return;
        }
        let release = self.releases.iter_mut().find(|release| release.request == request && release.stopping);
        if let Some(release) = release {
            (release.stopping, release.is_confirmed) = (false, is_confirmed);
            context.emit(Effect::Rear(ToRear::Release { request }));
        } else {
            self.replaced_ended(context, request);
        }
    }

    /// Forgets a request whose allocation REAR has released; returns whether its workload has stopped there.
    pub(crate) fn released(&mut self, context: &mut Context<'_>, request: RequestId) -> bool {
        let Some(index) = self.releases.iter().position(|release| release.request == request && !release.stopping)
        else {
            return false;
        };
        let waits = |it: &usize| matches!(self.replicas[*it].state, State::Waiting { .. }) && self.awaits_stop(*it);
        for heir in (0..self.replicas.len()).filter(waits).collect::<Vec<_>>() {
            self.wait(context, heir, Span::ZERO);
        }
        let release = self.releases.remove(index);
        context.requests.close(request);
        self.data_released(release.on, release.is_confirmed);
        self.is_dirty |= release.on.is_some() || self.is_over();
        self.changed |= self.is_over();
        release.is_confirmed
    }
}
