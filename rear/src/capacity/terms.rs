//! What the lending terms and the owner's outside programs mean for each offer at present.

mod outside;

use kernel::{ClockCorrection, FlavourId, Quantity, Rebase as _, Resource, Resources, Span, Time, planted::Mutation};
use manager_messages::{OutsideUse, is_storage_only};
use rear_proto::{Code, Flavour, Kind, Refusal, Row, Table, lending::Closed};

use self::outside::{OutsideHistory, OutsideNeed};
use super::{allocations::Allocations, offers::Offers};
use crate::{
    allocation::Status,
    config::Config,
    lending::{FIRM_PROPERTY, LENDING_KEY, Lending, LendingChange},
    messages::{Context, Effect},
    offer::Offer,
    preemption::sum,
};

/// The most collectors outside an offer. Together, they can take 0.4 cores and 512 MiB from the owner.
const MAX_EXTRA_COLLECTORS: usize = 4;

#[derive(Debug, Default)]
pub(crate) struct Terms {
    lending: Lending,
    /// Whether data stays after a contract.
    keeps_data: bool,
    /// As of the last review, like `hours_end` and `outside`.
    closed: Option<Closed>,
    hours_end: Option<Time>,
    outside: OutsideNeed,
    history: OutsideHistory,
    /// Whether anything has changed since the last review of the guests.
    is_stale: bool,
    /// When the next review is due without a change.
    due: Option<Time>,
}

impl Terms {
    pub(super) fn new(config: &Config) -> Self {
        Self { lending: config.lending.clone(), keeps_data: config.keep_data > Span::ZERO, ..Self::default() }
    }

    pub(crate) const fn lending(&self) -> &Lending {
        &self.lending
    }

    pub(crate) const fn closed(&self) -> Option<Closed> {
        self.closed
    }

    pub(crate) fn review_due(&self) -> Option<Time> {
        self.due
    }

    pub(crate) fn need_review(&self, now: Time) -> bool {
        self.is_stale || self.due.is_some_and(|at| at <= now)
    }

    pub(super) fn request_review(&mut self) {
        self.is_stale = true;
    }

    pub(super) fn note_review(&mut self, next: Option<Time>) {
        self.due = next;
        self.is_stale = false;
    }

    pub(super) fn restore(&mut self, lending: Lending) {
        self.lending = lending;
    }

    pub(super) fn change(&mut self, cx: &mut Context<'_>, change: LendingChange) -> Result<(), Refusal> {
        self.lending.apply(cx.now, change)?;
        self.store(cx);
        Ok(())
    }

    pub(super) fn note_outside_use(&mut self, now: Time, report: OutsideUse) {
        self.history.record(now, report);
        self.is_stale = true;
    }

    pub(super) fn rebase_times(&mut self, cx: &mut Context<'_>, set: &ClockCorrection) {
        if set.rebase_changes(&mut self.lending) {
            self.store(cx);
        }
        self.history.rebase(set);
        self.is_stale = true;
    }

    fn store(&mut self, cx: &mut Context<'_>) {
        cx.emit(Effect::Keep(Row::put(Table::Starts, LENDING_KEY, &self.lending)));
        self.is_stale = true;
    }

    /// Brings everything that depends on the clock up to date; returns whether that changes the offers.
    pub(super) fn refresh(&mut self, cx: &mut Context<'_>) -> bool {
        if self.lending.pause_ends().is_some_and(|at| at <= cx.now) {
            self.lending.pause = None;
            self.store(cx);
        }
        self.history.expire(cx.now);
        let closed = self.lending.closed(cx.now);
        let outside = self.history.need();
        let has_changed = closed != self.closed || outside != self.outside;
        self.closed = closed;
        self.outside = outside;
        self.hours_end = self.lending.hours_end(cx.now);
        has_changed
    }

    /// Returns when a notice must begin, so that it ends with the lending hours.
    pub(super) fn last_call(&self, notice: Span) -> Option<Time> {
        self.hours_end.map(|end| Time(end.0.saturating_sub(notice.0)))
    }

    /// Returns the times at which the clock alone changes the terms.
    pub(super) fn deadlines(&self) -> [Option<Time>; 4] {
        let closes = self.last_call(self.lending.notice.unwrap_or_default());
        [closes, self.closed.and_then(|closed| closed.until), self.lending.pause_ends(), self.history.expires()]
    }

    /// Returns the notice that an offer has for other domains. Priced offers are firm, and so are all if a preemption would
    /// delete data.
    pub(super) fn notice_of(&self, offered: &Flavour) -> Option<Span> {
        self.lending.notice.filter(|_| self.can_reclaim(offered))
    }

    /// Returns whether sales of an offer may end early, for an owner or for a turn.
    pub(super) fn can_reclaim(&self, offered: &Flavour) -> bool {
        let is_free = || offered.price_of(&offered.base).is_some_and(|rate| rate.amount.0 == 0);
        let can_preempt = runs_workloads(offered) && !offered.properties.additional.contains_key(FIRM_PROPERTY);
        can_preempt && is_free() && self.keeps_data
    }

    pub(super) fn closure_of(&self, offered: &Flavour) -> Option<Closed> {
        self.closed.filter(|_| runs_workloads(offered) && !Mutation::SellPaused.is_active())
    }

    /// Checks that another collector can run outside an offer. A full cluster would not schedule it.
    pub(super) fn check_extra_collector(&self, allocations: &Allocations, offered: &Flavour) -> Result<(), Refusal> {
        let running =
            allocations.parts_of(&offered.id).filter(|it| it.status != Status::Kept && is_storage_only(&it.resources));
        if self.notice_of(offered).is_none()
            || offered.properties.is_from_cluster()
            || running.count() >= MAX_EXTRA_COLLECTORS
        {
            return Err(Refusal::new(
                Code::Unavailable,
                "the provider has no free capacity to send the job's results right now",
            ));
        }
        Ok(())
    }

    /// Returns the part of an offer that is not lent because of outside programs.
    pub(super) fn withheld(&self, offers: &Offers, allocations: &Allocations, offered: &Flavour) -> Resources {
        let Some(offer) = self.notice_of(offered).and(offers.get(&offered.id)) else { return Resources::default() };
        let free = offers.free_devices(allocations, offer, Some(&offered.id));
        let idle = free.map(|free| free.iter().filter(|name| !self.is_used_outside(offers, name)).count() as u64);
        let gpu = idle.map_or(Quantity::ZERO, |idle| offered.available.gpu.saturating_sub(Quantity::units(idle)));
        Resources { gpu, ..self.reach(offers, &offered.id, &self.outside.withheld) }
    }

    /// Returns the part of an offer that outside programs take back from guests.
    pub(super) fn reclaimed(&self, offers: &Offers, flavour: &FlavourId) -> Resources {
        self.reach(offers, flavour, &self.outside.reclaimed)
    }

    /// Returns how far outside programs reach into an offer. They first use the part of the machine that is not offered, and
    /// the offers share the rest by their sizes.
    fn reach(&self, offers: &Offers, flavour: &FlavourId, used: &Resources) -> Resources {
        let is_here = |it: &&Offer| matches!(it.kind, Kind::K8Slice(_)) && !it.properties.is_from_cluster();
        let mut reach = Resources::default();
        let Some(offer) = offers.get(flavour).filter(is_here) else { return reach };
        let all = sum(offers.listed().map(|(_, offer)| offer).filter(is_here).map(|it| it.base));
        let excess = used.saturating_sub(&self.outside.machine.saturating_sub(&all)).min(&all);
        let part = |resource, count: fn(Quantity) -> u64| {
            let [excess, own, all] = [excess, offer.base, all].map(|it| u128::from(count(it.of(resource))));
            (excess * own).checked_div(all).and_then(|it| u64::try_from(it).ok()).unwrap_or_default()
        };
        reach.cpu = Quantity::millis(part(Resource::Cpu, Quantity::to_millis));
        reach.memory = Quantity::bytes(part(Resource::Memory, Quantity::to_units));
        reach
    }

    pub(super) fn is_used_outside(&self, offers: &Offers, gpu: &String) -> bool {
        offers.devices().iter().any(|it| it.is_among(std::slice::from_ref(gpu)) && it.is_among(&self.outside.gpus))
    }
}

/// Services and sensors don't occupy the machine, so the terms for guests don't apply to them.
const fn runs_workloads(offered: &Flavour) -> bool {
    matches!(offered.kind, Kind::K8Slice(_))
}
