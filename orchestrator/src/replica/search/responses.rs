//! Handles messages from REAR and the Virtual Fabric about a request. Duplicate and late messages change nothing.

use kernel::{AllocationId, NodeId, RequestId, Span};
use manager_messages::{DataPlace, DataTerms};
use rear_proto::{
    Action, Refusal,
    local::Placement,
    message::EndReason,
    workload::{Cause, Reason, Status},
};

use crate::{
    context::{Context, TimerKind},
    replica::{
        placer::Placer,
        set::ReplicaSet,
        state::{Assignment, RESULT_RETRIES, Replica, Run, SLOT_RETRIES, State, Volumes},
    },
};

/// A replica leaves a provider that has failed this often to prepare it; each further provider gets one more try, since the
/// cause may be the same everywhere.
const PREPARATIONS: u32 = 3;

impl ReplicaSet {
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
            replica.unprepared += 1;
            replica.losses = 0;
            replica.forget_written();
        }
        gives_up
    }

    /// If all replicas run, have ended or wait for their turn in the order, records that and clears the reason.
    pub(crate) fn note_running(&mut self, cx: &mut Context<'_>) {
        let is_settled =
            |it: &Replica| it.is_running() || it.is_ended_pod() || self.replicas.awaits_turn(&self.intent, it);
        let has_slots =
            self.intent.job().is_none() || self.replicas.slots().any(|index| is_settled(&self.replicas[index]));
        let mut others = self.replicas.iter().filter(|replica| !replica.is_slot());
        if self.is_live() && has_slots && others.all(is_settled) {
            // Only failed pods still need an explanation.
            let failure = self.replicas.failure();
            cx.is_dirty |= self.reasons.replace(failure);
            self.timeline.note_running(cx, &self.intent, &self.replicas);
        }
    }

    /// Releases a request's allocation, now that its workload has stopped or its place has ended.
    pub(crate) fn release_stopped(&mut self, cx: &mut Context<'_>, request: RequestId, is_confirmed: bool) {
        if !self.releases.stopped(cx, request, is_confirmed) {
            self.old_copy_ended(cx, request);
        }
    }

    /// Forgets a request whose allocation REAR has released; returns whether its workload has stopped there, or `None` if
    /// no release was pending.
    pub(crate) fn released(&mut self, cx: &mut Context<'_>, request: RequestId) -> Option<bool> {
        let index = self.releases.iter().position(|release| release.request == request && !release.stopping)?;
        let waits = |it: &usize| {
            matches!(self.replicas[*it].state, State::Waiting { .. }) && self.releases.awaits_stop(*it, &self[*it])
        };
        for heir in (0..self.replicas.len()).filter(waits).collect::<Vec<_>>() {
            self.wait(cx, heir, Span::ZERO);
        }
        let release = self.releases.remove(index);
        cx.requests.close(request);
        self.custody.data_released(cx, release.on, release.is_confirmed);
        cx.is_dirty |= release.on.is_some();
        cx.changed |= self.is_deleting() && !self.is_releasing();
        Some(release.is_confirmed)
    }

    /// Returns the reason to try another provider, if a new status gives one.
    pub(crate) fn reason_to_leave(&mut self, index: usize, status: &Status) -> Option<Reason> {
        let is_elsewhere = matches!(self.replicas[index].on(), Some(Placement::Remote(_)));
        let reason = match status {
            _ if self.replicas[index].is_changing => None,
            Status::Failed { reason } if self.replicas[index].is_service() => Some(reason),
            Status::BackingOff { reason, .. } if is_elsewhere && reason.cause == Some(Cause::TooLarge) => Some(reason),
            Status::BackingOff { reason, .. }
                if reason.cause == Some(Cause::NotStarted) && self.gives_up_preparing(index) =>
            {
                Some(reason)
            }
            _ => None,
        };
        reason.cloned()
    }

    pub(crate) fn apply_status(&mut self, cx: &mut Context<'_>, index: usize, status: Status) {
        let is_changing = self.replicas[index].is_changing;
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
        cx.changed = true;
        match &run.status {
            Status::Running => {
                run.since.get_or_insert(cx.now);
                if run.restart_reason.is_some() || is_changing {
                    cx.set_timer(TimerKind::Stable(index), cx.now + cx.config.steady_after);
                }
            }
            Status::BackingOff { reason, .. } => {
                run.failures += u32::from(run.own_failure().is_some());
                run.since = None;
                run.restart_reason = Some(reason.to_string());
            }
            Status::Starting | Status::Stopped => run.since = None,
            // The replica finishes when the last lines of its log arrive.
            Status::Succeeded | Status::Failed { .. } => run.restart_reason = None,
        }
        self.replicas.limit_retries(cx, &self.intent, index);
        if has_run {
            self.replicas[index].unprepared = 0;
            self.replicas[index].note_written(cx, volumes);
            self.expire_left_data(cx, index);
        }

        if matches!(&self.replicas[index].state, State::Deployed { run, .. } if run.status == Status::Running) {
            let replica = &mut self.replicas[index];
            replica.course.is_preempted &= replica.notice_cause().is_some();
            replica.is_trial = false;
            replica.renews_images = false;
            if let Some(data) = replica.data.as_mut().filter(|data| data.volumes != Volumes::None && !data.is_in_engine)
            {
                data.is_in_engine = replica.workload.needs_compose();
            }
            self.old_copies.take_ports_late(cx, &self.replicas, index);
            self.stop_old_copies(cx, |copy| copy.by == index);
            self.restart_relieved(cx);
        }
    }
}

impl Placer {
    pub(crate) fn looked_up(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        index: usize,
        request: RequestId,
        local: Option<AllocationId>,
    ) {
        match (&set[index].state, local) {
            (State::LookingUp { .. }, found) => {
                cx.record_step(request, Action::ResourcesLookedUp);
                match found {
                    Some(allocation) => {
                        if self.goes_back(cx, set, index, Some(DataPlace::Local(allocation))) {
                            return;
                        }
                        set.note_place(cx, index, cx.me, Some(DataPlace::Local(allocation)), None);
                        let place = here(cx.me, Placement::Local(allocation));
                        self.place(cx, set, index, request, place, true);
                    }
                    None => {
                        let options = self.search_options(cx, set, index);
                        set.request_remote(cx, index, request, options);
                    }
                }
            }
            (State::Reclaiming { on: Placement::Local(_), .. }, Some(allocation)) => {
                let place = here(cx.me, Placement::Local(allocation));
                self.place(cx, set, index, request, place, false);
            }
            (State::Reclaiming { on: Placement::Local(_), .. }, None) => {
                self.handle_loss(
                    cx,
                    set,
                    index,
                    "the capacity reserved for it on this node is no longer available".to_owned(),
                );
            }
            _ => {}
        }
    }

    pub(crate) fn held(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, index: usize, request: RequestId) {
        // REAR also holds another place when the purchased one turned out unusable.
        if matches!(set[index].state, State::Acquiring { .. } | State::Buying { .. }) {
            set[index].state = State::Held { request };
            set[index].course.end_search();
            set.replicas[index].phase_times.discovered.get_or_insert(cx.now.since(set.timeline.arrived()));
            cx.changed = true;
            self.advance(cx, set);
        }
    }

    pub(crate) fn acquired(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        index: usize,
        request: RequestId,
        place: Assignment,
        data: (Option<DataPlace>, Option<DataTerms>),
    ) {
        match set[index].state {
            State::Acquiring { .. } | State::Buying { .. } => {
                if self.left_without_data(cx, set, index, data.1) || self.goes_back(cx, set, index, data.0) {
                    return;
                }
                set.note_place(cx, index, place.node, data.0, data.1);
                cx.record_step(request, Action::ManagementResumed);
                self.place(cx, set, index, request, place, true);
            }
            State::Reclaiming { .. } => {
                data.0.into_iter().for_each(|place| set[index].learn_place(cx, place));
                self.place(cx, set, index, request, place, false);
            }
            _ => {}
        }
    }

    pub(crate) fn request_failed(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        index: usize,
        refusal: &Refusal,
    ) {
        match set[index].state {
            State::LookingUp { .. } | State::Acquiring { .. } | State::Held { .. } | State::Buying { .. } => {
                self.search_failed(cx, set, index, refusal);
            }
            State::Reclaiming { .. } | State::Placed { .. } | State::Deployed { .. } | State::Restarting { .. } => {
                self.handle_loss(cx, set, index, refusal.to_string());
            }
            State::Empty | State::Waiting { .. } => {}
        }
    }

    pub(crate) fn contract_ended(
        &mut self,
        cx: &mut Context<'_>,
        set: &mut ReplicaSet,
        index: usize,
        reason: EndReason,
        text: String,
    ) {
        let cause = set[index].notice_cause();
        if cause.is_some() {
            set[index].losses = 0;
            self.wait_anew(set, cx.now);
        }
        // This node may have missed the notice.
        let is_taken_back = reason == EndReason::Released && set[index].place().is_some_and(|it| it.notice.is_some());
        set[index].course.is_preempted |= is_taken_back;
        set[index].course.evicted_at = set[index].eviction().map(|_| cx.now);
        let text = set[index].eviction().or_else(|| cause.map(|cause| cause.sentence().to_owned())).unwrap_or(text);
        // A provider that has ended the contract on purpose won't sell another one soon.
        let replica = &mut set.replicas[index];

        let least = if replica.is_slot() { SLOT_RETRIES } else { 0 };
        replica.result_retries = if reason == EndReason::Released { least } else { RESULT_RETRIES };
        let has_results = matches!(reason, EndReason::Released | EndReason::Forgotten)
            && replica.is_slot()
            && replica.needed_data().is_some();
        if reason != EndReason::Released {
            set.note_lapse(index);
        }
        self.handle_loss(cx, set, index, if has_results { "fetching the remaining results".to_owned() } else { text });
    }

    /// Looks for another provider for a replica that its present one can't run.
    pub(crate) fn move_on(&mut self, cx: &mut Context<'_>, set: &mut ReplicaSet, index: usize, why: String) {
        if let Some(request) = set[index].request() {
            set.avoid_offer(cx, index, request);
        }
        self.replace_with(cx, set, index, why, ReplicaSet::withdraw);
    }
}

/// Returns the place of a replica that runs on this node.
const fn here(me: NodeId, on: Placement) -> Assignment {
    Assignment { on, node: me, price: None, notice: None }
}
