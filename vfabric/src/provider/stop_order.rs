//! Decides when a stopping instance gets SIGTERM, and how much time it then has.
//!
//! The workloads of one application are *siblings*, and each has a *rank*: a dependent has a lower rank than its
//! dependencies, and stops first. A sibling is *leaving* if it is being stopped or its allocation has been given
//! notice.
//!
//! A dependency waits for the dependents that are leaving with it, whichever allocations they have. It stops waiting
//! when only its own share of the time is left.

use kernel::{AllocationId, Span, Time};
use rear_proto::data::StopOrder;

use super::{
    Provider,
    allocation::{HostedAllocation, HostedWorkload},
};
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
    /// The time before the deadline that is set aside for this instance and for later ranks, and that its dependents
    /// therefore can't use. `None` until it is known which dependents stop too.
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
    /// Returns all workloads of the application that a stop order belongs to, including those that haven't been
    /// deployed again since this node restarted.
    pub(super) fn siblings(&self, of: Option<StopOrder>) -> Vec<Sibling> {
        let Some(StopOrder { application, .. }) = of else { return Vec::new() };
        let mut siblings = Vec::new();

        for (allocation, hosted_allocation) in &self.hosted_allocations {
            for hosted in hosted_allocation.workloads.values() {
                if let Some(order) = hosted.data.options.stop_order
                    && order.application == application
                {
                    siblings.push(self.sibling(*allocation, hosted, order.rank));
                }
            }
        }

        for (instance, dormant) in self.dormant.iter() {
            if let Some(order) = dormant.record.stop_order
                && order.application == application
                && dormant.may_run()
            {
                siblings.push(self.sibling(instance.allocation, &dormant.clone().hosted(), order.rank));
            }
        }
        siblings
    }

    fn sibling(&self, allocation: AllocationId, hosted: &HostedWorkload, rank: u8) -> Sibling {
        Sibling {
            instance: Instance { allocation, workload: hosted.workload.name.clone() },
            rank,
            grace: hosted.grace(&self.config),
            is_leaving: hosted.stopping.is_some() || self.notices.contains_key(&allocation),
        }
    }

    /// Returns an instance together with the others of its application, if it has a stop order.
    pub fn application_of(&self, instance: &Instance) -> Vec<Instance> {
        let order = self.find(instance).and_then(|hosted| hosted.data.options.stop_order);
        self.siblings(order).into_iter().map(|sibling| sibling.instance).collect()
    }

    /// Returns whether an instance is being stopped, but may still be running.
    pub fn is_terminating(&self, instance: &Instance) -> bool {
        self.find(instance).is_some_and(|hosted| hosted.stopping.is_some())
    }

    /// Returns the workloads that are shutting down, with the longest time that each may take.
    ///
    /// These workloads still need this node, because their connections pass through it. Workers are left out, because
    /// their results wait on the disk.
    pub fn shutting_down(&self) -> Vec<(Instance, Span)> {
        self.hosted_workloads()
            .filter(|(_, hosted)| hosted.stopping.is_some() && !hosted.workload.has_worker())
            .map(|(instance, hosted)| (instance, self.time_to_stop(hosted)))
            .collect()
    }

    /// Returns the time that each rank of an application needs to stop, counting only the siblings that are leaving.
    pub(super) fn shutdown_of(&self, order: Option<StopOrder>) -> Shutdown {
        let leaving = self.siblings(order).into_iter().filter(|sibling| sibling.is_leaving);
        Shutdown::new(leaving.map(|sibling| (sibling.rank, sibling.grace)))
    }

    /// Returns the longest time that a workload and its siblings need to stop.
    pub(super) fn time_to_stop(&self, hosted: &HostedWorkload) -> Span {
        let siblings = self.siblings(hosted.data.options.stop_order);
        let shutdown = Shutdown::new(siblings.into_iter().map(|sibling| (sibling.rank, sibling.grace)));
        shutdown.total().max(hosted.grace(&self.config))
    }

    /// Stops an instance now, or queues the stop until the instance's dependents have ended.
    ///
    /// `may_run` means that the instance's programs may still be running. Otherwise it has no work to save, and so gets
    /// no extra time and waits for nobody.
    pub(super) fn begin_stop(&mut self, cx: &mut Context<'_>, instance: &Instance, may_run: bool) {
        let Some(hosted) = self.find(instance) else { return };
        let left = self.time_left(cx.now, instance.allocation, hosted, may_run);

        if may_run
            && let Some(order) = hosted.data.options.stop_order
            && self.siblings(Some(order)).iter().any(|sibling| sibling.rank < order.rank)
        {
            // The instance has dependents. Wait a moment to see which of them are stopped too.
            self.queued_stops.insert(instance.clone(), QueuedStop { order, deadline: cx.now + left, reserve: None });
            cx.timers.set(Timer::QueuedStop(instance.clone()), cx.now + GATHERING);
        } else {
            self.terminate(cx, instance, left);
        }
    }

    /// Returns the time within which a workload must end.
    fn time_left(&self, now: Time, id: AllocationId, hosted: &HostedWorkload, may_run: bool) -> Span {
        let Some(&notice) = self.notices.get(&id) else {
            let notice_period = self.hosted_allocations.get(&id).and_then(HostedAllocation::notice_period);
            return self.config.longest_grace(notice_period);
        };
        let left = now.until(notice.deadline).max(SHORTEST_GUEST_GRACE);

        // A guest must not lose its time to save because this node was down or asleep when the stop was due. It then
        // gets the time that it needs, up to a whole notice period, but only once.
        let is_late = hosted.stop_time(notice, &self.config).is_some_and(|due| now.since(due) > TIMER_TOLERANCE);
        let has_work_to_save = may_run && !hosted.is_idle();
        if is_late && has_work_to_save && !hosted.had_extra_time {
            let notice_period = notice.deadline.since(notice.given);
            let needed = self.time_to_stop(hosted).min(notice_period);
            return left.max(needed);
        }
        left
    }

    /// Carries out a queued stop if the instance's dependents have ended, or have used up their time.
    pub(crate) fn continue_stop(&mut self, cx: &mut Context<'_>, instance: &Instance) {
        let Some(&QueuedStop { order, deadline, reserve }) = self.queued_stops.get(instance) else { return };
        let left = cx.now.until(deadline);
        let reserve = match reserve {
            Some(reserve) => reserve,
            None => {
                let shutdown = self.shutdown_of(Some(order)).within(left.max(SHORTEST_GUEST_GRACE));
                shutdown.time_from(order.rank)
            }
        };

        if left > reserve && self.has_leaving_dependents(order) {
            self.queued_stops.insert(instance.clone(), QueuedStop { order, deadline, reserve: Some(reserve) });
            cx.timers.set(Timer::QueuedStop(instance.clone()), deadline - reserve);
            return;
        }

        self.unqueue_stop(cx, instance);
        self.terminate(cx, instance, left.max(reserve));
        // The runtime only begins its work now, so the time after which the allocation counts as stuck starts again.
        self.expect_clearing(cx, instance.allocation);
    }

    fn has_leaving_dependents(&self, order: StopOrder) -> bool {
        self.siblings(Some(order)).iter().any(|sibling| sibling.is_leaving && sibling.rank < order.rank)
    }

    /// Resumes any stops that were waiting for this instance to exit.
    pub(super) fn continue_stops_after(&mut self, cx: &mut Context<'_>, gone: &Instance) {
        self.unqueue_stop(cx, gone);

        // A stop without a reserve is still waiting to see which dependents stop with it. Its timer continues it.
        let waiting: Vec<_> = self
            .queued_stops
            .iter()
            .filter(|(_, stop)| stop.reserve.is_some())
            .map(|(instance, _)| instance.clone())
            .collect();
        for instance in waiting {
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

        // A worker that has been given notice may use all the time that is left to send its results.
        let sends_results = notice.is_some() && hosted.hold.is_some() && keep.deletion().is_none();
        let grace = if sends_results { left } else { hosted.grace(&self.config).min(left) };

        // Store that the guest has had time beyond its notice, so that another restart doesn't grant it again.
        let exceeds_notice =
            notice.is_some_and(|notice| grace > cx.now.until(notice.deadline).max(SHORTEST_GUEST_GRACE));
        if exceeds_notice
            && let Some(hosted) = self.hosted(instance)
            && hosted.stored
        {
            hosted.had_extra_time = true;
            self.store_instance(cx, instance);
        }

        cx.emit(Effect::Runtime(RuntimeCommand::Stop { instance: instance.clone(), grace, keep }));
    }
}
