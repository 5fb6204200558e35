//! Stops the workloads of an allocation while its contract still lasts, so that their customer can fetch the last results.
//!
//! Without a notice, workers and workloads with a stop order stop at once, and the end of the contract stops the rest. A notice is
//! used like this:
//!
//! ```text
//!          given                                                            deadline
//!  worker    ├─ task may finish ─┼──────── task saves ────────┼─ results travel ─┤
//!  others    ├─ keep running ───────────────────────────────────┼─ grace period ─┤
//! ```
//! A workload that would lose all its work keeps running for at least half of the notice, even if that shortens its grace period.
//! Workloads with a stop order begin to stop together, early enough to have their grace periods one after the other.

use std::collections::BTreeSet;

use kernel::{AllocationId, Span, Time, planted::Mutation};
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

/// The time that a customer gets to read the last log lines, or to delete a worker's volume: a few round trips.
const CLEANUP_GRACE: Span = Span::secs(2);

const PREEMPTED: &str = "its provider needed the machine back, and 'restart: never' prevents running it again";

impl Provider {
    /// Begins to vacate an allocation. A repetition doesn't extend its time.
    pub(crate) fn vacate(
        &mut self,
        cx: &mut Context<'_>,
        replicas: &mut Replicas,
        id: AllocationId,
        notice: Option<Notice>,
    ) {
        let is_news = notice.is_some() && !self.notices.contains_key(&id);
        match notice {
            Some(notice) => self.notices.extend(is_news.then_some((id, notice))),
            None => self.shorten_notice(cx.now, id),
        }
        let early = self.workloads_on(id).filter(|(_, it)| it.needs_contract_to_stop());
        let grace = early.map(|(_, it)| self.time_to_stop(it).min(self.config.grace)).max().unwrap_or(CLEANUP_GRACE);
        cx.timers.set_earlier(Timer::Vacate(id), self.notices.get(&id).map_or(cx.now + grace, |it| it.deadline));
        if is_news {
            for instance in Vec::from_iter(self.workloads_on(id).map(|(instance, _)| instance)) {
                self.report_status(cx, &instance, false);
                cx.emit(Effect::Runtime(RuntimeCommand::RestorePriority { instance }));
            }
        }
        self.continue_vacating(cx, replicas, id);
        for other in self.sibling_allocations(id) {
            self.continue_vacating(cx, replicas, other);
        }
    }

    /// Returns the other allocations whose stop times depend on the notice of this one.
    fn sibling_allocations(&self, id: AllocationId) -> BTreeSet<AllocationId> {
        let stored = self.dormant.on(id).map(|(_, dormant)| dormant.record.stop_order);
        let orders = self.workloads_on(id).map(|(_, it)| it.data.options.stop_order).chain(stored);
        orders.flat_map(|order| self.siblings(order)).map(|it| it.instance.allocation).filter(|it| *it != id).collect()
    }

    /// Leaves guests that have been given notice no more time than they would get without it.
    fn shorten_notice(&mut self, now: Time, id: AllocationId) {
        let grace = self.workloads_on(id).map(|(_, it)| self.time_to_stop(it)).max();
        let deadline = now + grace.unwrap_or_else(|| self.config.usual_grace());
        if let Some(notice) = self.notices.get_mut(&id) {
            notice.deadline = notice.deadline.min(deadline);
        }
    }

    pub(super) fn workloads_on(&self, allocation: AllocationId) -> impl Iterator<Item = (Instance, &HostedWorkload)> {
        let all = self.hosted_allocations.get(&allocation).into_iter().flat_map(|it| &it.workloads);
        all.map(move |(name, hosted)| (Instance { allocation, workload: name.clone() }, hosted))
    }

    /// Returns when each workload has to stop, including those that haven't been deployed again since this node restarted.
    fn stop_times(&self, now: Time, id: AllocationId) -> Vec<(Instance, Time)> {
        let time = |hosted: &HostedWorkload| match self.notices.get(&id) {
            Some(&notice) => {
                let alone = hosted.stop_time(notice, &self.config)?;
                Some(self.joint_stop_time(hosted).map_or(alone, |joint| joint.min(alone)))
            }
            None => hosted.needs_contract_to_stop().then_some(now),
        };
        let survivors = self.dormant.on(id).filter(|(_, dormant)| dormant.may_run());
        let survivors =
            survivors.filter_map(|(instance, dormant)| Some((instance.clone(), time(&dormant.clone().hosted())?)));
        self.workloads_on(id).filter_map(|(instance, it)| Some((instance, time(it)?))).chain(survivors).collect()
    }

    /// Returns when a workload's application has to begin its shutdown, if several of its ranks have been given notice.
    fn joint_stop_time(&self, hosted: &HostedWorkload) -> Option<Time> {
        let order = hosted.data.options.stop_order?;
        let siblings = self.siblings(Some(order));
        let noticed = || siblings.iter().filter_map(|it| Some((it.rank, self.notices.get(&it.instance.allocation)?)));
        let deadline = noticed().map(|(_, notice)| notice.deadline).min()?;
        noticed().any(|(rank, _)| rank != order.rank).then(|| deadline - self.shutdown_of(Some(order)).total())
    }

    /// Stops the workloads whose time has come, if their allocation is being vacated.
    pub(crate) fn continue_vacating(&mut self, cx: &mut Context<'_>, replicas: &mut Replicas, id: AllocationId) {
        if !cx.timers.has(&Timer::Vacate(id)) {
            return;
        }
        self.update_holds(cx, id);
        let stops = self.stop_times(cx.now, id);
        if stops.is_empty() && self.awaits_cleanup(id) {
            cx.timers.set_earlier(Timer::Vacate(id), cx.now + CLEANUP_GRACE);
        } else if stops.is_empty() {
            report_vacated(cx, id);
        }
        for (instance, at) in stops {
            if at > cx.now {
                cx.timers.set_earlier(Timer::Notice(id), at);
            } else if self.hosted(&instance).is_some_and(|it| it.fails_if_stopped()) {
                // Its customer reads the log and then stops it, unless the end of the contract comes first.
                self.instance_status(
                    cx,
                    replicas,
                    &instance,
                    Status::Failed { reason: Reason::new(Cause::Lost, PREEMPTED) },
                );
            } else if Mutation::DropAtNotice.is_active() {
                self.stop_here(cx, &instance, Keep::Nothing(Deletion::Owner));
            } else {
                self.stop_here(cx, &instance, Keep::All);
            }
        }
    }

    /// Returns whether a customer would need another contract just to clean up.
    fn awaits_cleanup(&self, id: AllocationId) -> bool {
        let Some(allocation) = self.hosted_allocations.get(&id).filter(|it| it.contract().is_some()) else {
            return false;
        };
        let must_leave = self.notices.contains_key(&id) || self.eviction(id).is_some();
        let has_stopped_worker = self.dormant.on(id).any(|(_, dormant)| dormant.workload.has_worker());
        must_leave && !allocation.workloads.is_empty() || has_stopped_worker
    }

    /// Returns the notice of an allocation as it is sent to the customer.
    pub(super) fn notice_for_customer(&self, now: Time, id: AllocationId) -> Option<(Span, NoticeCause)> {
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
    /// Returns whether it may use its contract's channel while it stops: for results, or to reach siblings on other nodes.
    fn needs_contract_to_stop(&self) -> bool {
        if self.workload.has_worker() {
            return self.status == Some(Status::Running);
        }
        self.data.options.stop_order.is_some() && !self.runs_once() && !self.log.is_closed()
    }

    /// Returns whether it is down for a reason that lies with this node, so that it has no work to save.
    fn waits_for_provider(&self) -> bool {
        let Some(Status::BackingOff { reason, .. }) = &self.status else { return false };
        matches!(reason.cause, Some(Cause::Lost | Cause::NotStarted))
    }

    pub(super) fn fails_if_stopped(&self) -> bool {
        self.runs_once() && !self.workload.has_worker()
    }

    /// Returns when it has to stop; `None` if that can wait until the contract has ended.
    pub(super) fn stop_time(&self, notice: Notice, config: &Config) -> Option<Time> {
        let Notice { given, deadline, .. } = notice;
        let period = deadline.since(given);
        let delay = if self.log.is_closed() {
            return None;
        } else if self.is_idle() || self.waits_for_provider() {
            Span::ZERO
        } else if self.workload.has_worker() {
            period.divided(4)
        } else if self.fails_if_stopped() {
            period.minus(self.grace(config)).minus(CLEANUP_GRACE).max(period.divided(2))
        } else if self.workload.restart != Restart::Always && !self.may_have_data() {
            period.minus(self.grace(config)).max(period.divided(2))
        } else {
            period.minus(self.grace(config))
        };
        Some(given + delay)
    }
}
