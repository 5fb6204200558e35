//! Decides when a stopping instance gets SIGTERM, and how much time it then has.
//!
//! A dependency waits for the dependents that are leaving with it, whichever allocations they have. It stops waiting when only its
//! share of the time is left.

use kernel::{AllocationId, Span, Time};
use rear_proto::data::StopOrder;

use super::{Provider, allocation::HostedWorkload};
use crate::{
    config::SHORTEST_GUEST_GRACE,
    context::Context,
    messages::{Effect, Instance, RuntimeCommand},
    shutdown::{GATHERING, Shutdown},
    timers::Timer,
};

/// A stop that is overdue by more than this shows that the node was down or asleep.
const TIMER_TOLERANCE: Span = Span::secs(1);

/// A stop that the runtime hasn't been told about yet.
#[derive(Debug, Clone, Copy)]
pub(super) struct QueuedStop {
    order: StopOrder,
    /// When the instance must have ended.
    deadline: Time,
    /// The time before the deadline that its dependents can't use; `None` until it is known which of them stop too.
    reserve: Option<Span>,
}

kernel::rebase!(QueuedStop: deadline);

/// A workload of an application that may be running on this node.
pub(super) struct Sibling {
    pub(super) instance: Instance,
    pub(super) rank: u8,
    grace: Span,
    is_leaving: bool,
}

impl Provider {
    /// Returns all workloads of an application, including those that haven't been deployed again since this node restarted.
    pub(super) fn siblings(&self, of: Option<StopOrder>) -> Vec<Sibling> {
        let Some(of) = of else { return Vec::new() };
        let is_related = |order: &StopOrder| order.application == of.application;
        let sibling = |allocation: AllocationId, hosted: &HostedWorkload| {
            Some(Sibling {
                rank: hosted.data.options.stop_order.filter(is_related)?.rank,
                instance: Instance { allocation, workload: hosted.workload.name.clone() },
                grace: hosted.grace(&self.config),
                is_leaving: hosted.stopping.is_some() || self.notices.contains_key(&allocation),
            })
        };
        let hosted = self.hosted_allocations.iter();
        let hosted = hosted.flat_map(|(id, it)| it.workloads.values().filter_map(|it| sibling(*id, it)));
        let survivors =
            self.dormant.iter().filter(|(_, it)| it.record.stop_order.as_ref().is_some_and(is_related) && it.may_run());
        hosted.chain(survivors.filter_map(|(at, it)| sibling(at.allocation, &it.clone().hosted()))).collect()
    }

    /// Returns an instance together with the others of its application, if it has a stop order.
    pub fn application_of(&self, instance: &Instance) -> Vec<Instance> {
        let order = self.find(instance).and_then(|it| it.data.options.stop_order);
        self.siblings(order).into_iter().map(|it| it.instance).collect()
    }

    /// Returns whether an instance is being stopped, but may still be running.
    pub fn is_terminating(&self, instance: &Instance) -> bool {
        self.find(instance).is_some_and(|it| it.stopping.is_some())
    }

    /// Returns the workloads that are shutting down, with the longest time that each may take. Their connections pass through this
    /// node. Workers are left out, because their results wait on the disk.
    pub fn shutting_down(&self) -> Vec<(Instance, Span)> {
        let all = self.hosted_allocations.keys().flat_map(|id| self.workloads_on(*id));
        all.filter(|(_, it)| it.stopping.is_some() && !it.workload.has_worker())
            .map(|(instance, it)| (instance, self.time_to_stop(it)))
            .collect()
    }

    /// Returns the shutdown of those workloads of an application that are leaving.
    pub(super) fn shutdown_of(&self, order: Option<StopOrder>) -> Shutdown {
        Shutdown::new(self.siblings(order).into_iter().filter(|it| it.is_leaving).map(|it| (it.rank, it.grace)))
    }

    /// Returns the longest time that a workload and its siblings need to stop.
    pub(super) fn time_to_stop(&self, hosted: &HostedWorkload) -> Span {
        let graces = self.siblings(hosted.data.options.stop_order).into_iter().map(|it| (it.rank, it.grace));
        Shutdown::new(graces).total().max(hosted.grace(&self.config))
    }

    /// Stops an instance now, or after its dependents. Only one that `may_run` can have anything to save.
    pub(super) fn begin_stop(&mut self, cx: &mut Context<'_>, instance: &Instance, may_run: bool) {
        let Some(hosted) = self.find(instance) else { return };
        let left = self.time_left(cx.now, instance.allocation, hosted, may_run);
        let has_dependents = |order: &StopOrder| self.siblings(Some(*order)).iter().any(|it| it.rank < order.rank);
        let Some(order) = hosted.data.options.stop_order.filter(|order| may_run && has_dependents(order)) else {
            return self.terminate(cx, instance, left);
        };
        self.queued_stops.insert(instance.clone(), QueuedStop { order, deadline: cx.now + left, reserve: None });
        cx.timers.set(Timer::QueuedStop(instance.clone()), cx.now + GATHERING);
    }

    /// Returns the time within which a workload must end. A guest loses none because this node is late.
    fn time_left(&self, now: Time, id: AllocationId, hosted: &HostedWorkload, may_run: bool) -> Span {
        let Some(&notice) = self.notices.get(&id) else {
            return self.config.longest_grace(self.hosted_allocations.get(&id).and_then(|it| it.notice_period()));
        };
        let left = now.until(notice.deadline).max(SHORTEST_GUEST_GRACE);
        let is_late = hosted.stop_time(notice, &self.config).is_some_and(|at| now.since(at) > TIMER_TOLERANCE);
        if is_late && may_run && !hosted.is_idle() && !hosted.had_extra_time {
            return left.max(self.time_to_stop(hosted).min(notice.deadline.since(notice.given)));
        }
        left
    }

    /// Carries out a queued stop if its dependents have ended, or have used up their time.
    pub(crate) fn continue_stop(&mut self, cx: &mut Context<'_>, instance: &Instance) {
        let Some(&QueuedStop { order, deadline, reserve }) = self.queued_stops.get(instance) else { return };
        let left = cx.now.until(deadline);
        let reserve = reserve.unwrap_or_else(|| {
            self.shutdown_of(Some(order)).within(left.max(SHORTEST_GUEST_GRACE)).time_from(order.rank)
        });
        if left > reserve && self.siblings(Some(order)).iter().any(|it| it.is_leaving && it.rank < order.rank) {
            self.queued_stops.insert(instance.clone(), QueuedStop { order, deadline, reserve: Some(reserve) });
            return cx.timers.set(Timer::QueuedStop(instance.clone()), deadline - reserve);
        }
        self.unqueue_stop(cx, instance);
        self.terminate(cx, instance, left.max(reserve));
        self.expect_clearing(cx, instance.allocation);
    }

    /// Resumes any stops that were waiting for this instance to exit.
    pub(super) fn continue_stops_after(&mut self, cx: &mut Context<'_>, gone: &Instance) {
        self.unqueue_stop(cx, gone);
        let waiting = self.queued_stops.iter().filter(|(_, stop)| stop.reserve.is_some());
        for instance in Vec::from_iter(waiting.map(|(instance, _)| instance.clone())) {
            self.continue_stop(cx, &instance);
        }
    }

    fn unqueue_stop(&mut self, cx: &mut Context<'_>, instance: &Instance) {
        self.queued_stops.remove(instance);
        cx.timers.cancel(&Timer::QueuedStop(instance.clone()));
    }

    /// Tells the runtime to end an instance within the time that is `left`.
    fn terminate(&mut self, cx: &mut Context<'_>, instance: &Instance, left: Span) {
        let Some(hosted) = self.find(instance) else { return };
        let notice = self.notices.get(&instance.allocation);
        let keep = hosted.keep;
        let sends_results = notice.is_some() && hosted.hold.is_some() && keep.deletion().is_none();
        let grace = if sends_results { left } else { hosted.grace(&self.config).min(left) };
        if notice.is_some_and(|it| grace > cx.now.until(it.deadline).max(SHORTEST_GUEST_GRACE))
            && let Some(hosted) = self.hosted(instance).filter(|it| it.stored)
        {
            hosted.had_extra_time = true;
            self.store_instance(cx, instance);
        }
        cx.emit(Effect::Runtime(RuntimeCommand::Stop { instance: instance.clone(), grace, keep }));
    }
}
