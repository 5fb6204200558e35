//! *Vacates* an allocation: stops its workloads while the contract still lasts, so that their borrower can fetch the
//! last results.
//!
//! Without a notice, workers and workloads with a stop order stop at once, and the end of the contract stops the rest.
//! The time of a notice is used like this:
//!
//! ```text
//!          given                                                            deadline
//!  worker    ├─ task may finish ─┼──────── task saves ────────┼─ results travel ─┤
//!  others    ├─ keep running ───────────────────────────────────┼─ grace period ─┤
//! ```
//! A server that can't move begins its grace period at once, if somebody is waiting for the machine.
//! A workload that would lose all its work keeps running for at least half of the notice, even if that shortens its
//! grace period. Workloads with a stop order begin to stop together, early enough to have their grace periods one after
//! the other.
//!
//! An allocation counts as being vacated for as long as its `Timer::Vacate` is set.

use std::collections::BTreeSet;

use kernel::{AllocationId, Span, Time, planted::Bug};
use manager_messages::{Keep, Notice};
use rear_proto::{
    data::Deletion,
    lending::NoticeCause,
    workload::{Cause, Reason, Restart, Status},
};

use super::{Provider, allocation::HostedWorkload};
use crate::{
    config::Config,
    context::Context,
    messages::{Effect, Instance, RuntimeCommand},
    replicas::Replicas,
    timers::Timer,
};

/// The time that a borrower gets to read the last log lines, or to delete a worker's volume: a few round trips.
const CLEANUP_GRACE: Span = Span::secs(2);

const PREEMPTED: &str = "its provider needed the machine back, and 'restart: never' prevents running it again";

impl Provider {
    /// Begins to vacate an allocation. A repeated order doesn't extend the allocation's time.
    pub(crate) fn vacate(
        &mut self,
        cx: &mut Context<'_>,
        replicas: &mut Replicas,
        id: AllocationId,
        notice: Option<Notice>,
    ) {
        let is_new_notice = notice.is_some() && !self.notices.contains_key(&id);
        match notice {
            Some(notice) => {
                self.notices.entry(id).or_insert(notice);
            }
            None => self.shorten_notice(cx.now, id),
        }

        let deadline = match self.notices.get(&id) {
            Some(notice) => notice.deadline,
            None => cx.now + self.time_to_vacate(id),
        };
        cx.timers.set_earlier(Timer::Vacate(id), deadline);

        if is_new_notice {
            let instances: Vec<_> = self.workloads_on(id).map(|(instance, _)| instance).collect();
            for instance in instances {
                // The status report carries the notice to the borrower.
                self.report_status(cx, &instance, false);
                cx.emit(Effect::Runtime(RuntimeCommand::RestorePriority { instance }));
            }
        }

        self.continue_vacating(cx, replicas, id);
        for other in self.sibling_allocations(id) {
            self.continue_vacating(cx, replicas, other);
        }
    }

    /// Returns the time that an allocation without a notice gets: enough for the workloads that need the contract while
    /// they stop.
    fn time_to_vacate(&self, id: AllocationId) -> Span {
        self.workloads_on(id)
            .filter(|(_, hosted)| hosted.needs_contract_to_stop())
            .map(|(_, hosted)| self.time_to_stop(hosted).min(self.config.grace))
            .max()
            .unwrap_or(CLEANUP_GRACE)
    }

    /// Returns the other allocations that run workloads of the same applications as this allocation. Their stop times
    /// depend on this allocation's notice.
    fn sibling_allocations(&self, id: AllocationId) -> BTreeSet<AllocationId> {
        let hosted_orders = self.workloads_on(id).map(|(_, hosted)| hosted.data.options.stop_order);
        let dormant_orders = self.dormant.on(id).map(|(_, dormant)| dormant.record.stop_order);
        hosted_orders
            .chain(dormant_orders)
            .flat_map(|order| self.siblings(order))
            .map(|sibling| sibling.instance.allocation)
            .filter(|allocation| *allocation != id)
            .collect()
    }

    /// Shortens an allocation's notice when this node is drained, so that the guests have no more time than they would
    /// get without a notice.
    fn shorten_notice(&mut self, now: Time, id: AllocationId) {
        let grace = self.workloads_on(id).map(|(_, hosted)| self.time_to_stop(hosted)).max();
        let deadline = now + grace.unwrap_or_else(|| self.config.usual_grace());
        if let Some(notice) = self.notices.get_mut(&id) {
            notice.deadline = notice.deadline.min(deadline);
        }
    }

    /// Returns the hosted workloads of an allocation.
    pub(super) fn workloads_on(&self, allocation: AllocationId) -> impl Iterator<Item = (Instance, &HostedWorkload)> {
        let hosted_allocation = self.hosted_allocations.get(&allocation);
        let workloads = hosted_allocation.into_iter().flat_map(|hosted_allocation| &hosted_allocation.workloads);
        workloads.map(move |(name, hosted)| (Instance { allocation, workload: name.clone() }, hosted))
    }

    /// Returns the workloads that have to stop before the contract ends, each with its time. This includes workloads
    /// that haven't been deployed again since this node restarted.
    fn stop_times(&self, now: Time, id: AllocationId) -> Vec<(Instance, Time)> {
        let mut stops = Vec::new();
        for (instance, hosted) in self.workloads_on(id) {
            if let Some(at) = self.stop_time_of(now, id, hosted) {
                stops.push((instance, at));
            }
        }
        for (instance, dormant) in self.dormant.on(id) {
            if dormant.may_run()
                && let Some(at) = self.stop_time_of(now, id, &dormant.clone().hosted())
            {
                stops.push((instance.clone(), at));
            }
        }
        stops
    }

    /// Returns when a workload on a vacating allocation has to stop; `None` if that can wait until the contract has
    /// ended.
    fn stop_time_of(&self, now: Time, id: AllocationId, hosted: &HostedWorkload) -> Option<Time> {
        let Some(&notice) = self.notices.get(&id) else {
            return if hosted.needs_contract_to_stop() { Some(now) } else { None };
        };
        let alone = hosted.stop_time(notice, &self.config)?;
        if hosted.data.options.cannot_move && notice.cause.is_urgent() {
            return Some(now);
        }
        match self.joint_stop_time(hosted) {
            Some(joint) => Some(joint.min(alone)),
            None => Some(alone),
        }
    }

    /// Returns when a workload's application has to begin its shutdown; `None` unless a sibling of another rank has
    /// been given notice.
    fn joint_stop_time(&self, hosted: &HostedWorkload) -> Option<Time> {
        let order = hosted.data.options.stop_order?;

        let mut deadlines = Vec::new();
        let mut other_rank_has_notice = false;
        for sibling in self.siblings(Some(order)) {
            let Some(notice) = self.notices.get(&sibling.instance.allocation) else { continue };
            deadlines.push(notice.deadline);
            if sibling.rank != order.rank {
                other_rank_has_notice = true;
            }
        }
        if !other_rank_has_notice {
            return None;
        }

        let earliest_deadline = deadlines.into_iter().min()?;
        Some(earliest_deadline - self.shutdown_of(Some(order)).total())
    }

    /// Stops the workloads whose time has come, if their allocation is being vacated.
    pub(crate) fn continue_vacating(&mut self, cx: &mut Context<'_>, replicas: &mut Replicas, id: AllocationId) {
        if !cx.timers.has(&Timer::Vacate(id)) {
            return;
        }
        self.update_holds(cx, id);

        let stops = self.stop_times(cx.now, id);
        if stops.is_empty() {
            if self.awaits_cleanup(id) {
                cx.timers.set_earlier(Timer::Vacate(id), cx.now + CLEANUP_GRACE);
            } else {
                report_vacated(cx, id);
            }
            return;
        }

        for (instance, at) in stops {
            if at > cx.now {
                cx.timers.set_earlier(Timer::Notice(id), at);
            } else if self.find(&instance).is_some_and(HostedWorkload::fails_if_stopped) {
                // Only report the failure. The borrower reads the log and then stops the workload, unless the end of
                // the contract comes first.
                let status = Status::Failed { reason: Reason::new(Cause::Lost, PREEMPTED) };
                self.instance_status(cx, replicas, &instance, status);
            } else if Bug::DropAtNotice.is_active() {
                self.stop_here(cx, &instance, Keep::Nothing(Deletion::Owner));
            } else {
                self.stop_here(cx, &instance, Keep::All);
            }
        }
    }

    /// Returns whether the borrower still has logs to read or a worker's volume to delete. If the contract ended at
    /// once, the borrower would need another contract just for that.
    fn awaits_cleanup(&self, id: AllocationId) -> bool {
        let Some(allocation) = self.hosted_allocations.get(&id) else { return false };
        if allocation.contract().is_none() {
            return false;
        }

        let must_leave = self.notices.contains_key(&id) || self.eviction(id).is_some();
        let has_workloads = !allocation.workloads.is_empty();
        let has_stopped_worker = self.dormant.on(id).any(|(_, dormant)| dormant.record.workload.has_worker());
        (must_leave && has_workloads) || has_stopped_worker
    }

    /// Returns the notice of an allocation as it is sent to the borrower: the time that is left, and the reason.
    pub(super) fn notice_for_borrower(&self, now: Time, id: AllocationId) -> Option<(Span, NoticeCause)> {
        let notice = self.notices.get(&id)?;
        Some((now.until(notice.deadline), notice.cause))
    }
}

pub(crate) fn report_vacated(cx: &mut Context<'_>, allocation: AllocationId) {
    end_vacating(cx, allocation);
    cx.emit(Effect::Vacated { allocation });
}

pub(super) fn end_vacating(cx: &mut Context<'_>, allocation: AllocationId) {
    cx.timers.cancel(&Timer::Vacate(allocation));
    cx.timers.cancel(&Timer::Notice(allocation));
}

impl HostedWorkload {
    /// Returns whether the workload may use its contract's channel while it stops: to send results, or to reach
    /// siblings on other nodes.
    fn needs_contract_to_stop(&self) -> bool {
        if self.workload.has_worker() {
            return self.status == Some(Status::Running);
        }
        self.data.options.stop_order.is_some() && !self.runs_once() && !self.log.is_closed()
    }

    /// Returns whether the workload is down for a reason that lies with this node, so that it has no work to save.
    fn waits_for_provider(&self) -> bool {
        let Some(Status::BackingOff { reason, .. }) = &self.status else { return false };
        matches!(reason.cause, Some(Cause::Lost | Cause::NotStarted))
    }

    /// Returns whether stopping the workload makes it fail for good, because it must not run again.
    pub(super) fn fails_if_stopped(&self) -> bool {
        self.runs_once() && !self.workload.has_worker()
    }

    /// Returns when the workload has to stop under a notice, regardless of its siblings; `None` if that can wait until
    /// the contract has ended.
    pub(super) fn stop_time(&self, notice: Notice, config: &Config) -> Option<Time> {
        if self.log.is_closed() {
            return None;
        }

        let Notice { given, deadline, .. } = notice;
        let period = deadline.since(given);
        let delay = if self.is_idle() || self.waits_for_provider() {
            Span::ZERO
        } else if self.workload.has_worker() {
            // The worker's task may finish during the first quarter of the notice.
            period.divided(4)
        } else if self.fails_if_stopped() {
            // The borrower needs a moment to read the log before it stops the workload.
            period.minus(self.grace(config)).minus(CLEANUP_GRACE).max(period.divided(2))
        } else if self.workload.restart != Restart::Always && !self.may_have_data() {
            // A job without data would lose all its work, so it gets at least half of the notice to finish.
            period.minus(self.grace(config)).max(period.divided(2))
        } else {
            period.minus(self.grace(config))
        };
        Some(given + delay)
    }
}
