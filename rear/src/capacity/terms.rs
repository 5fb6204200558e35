//! What the lending terms and the owner's programs outside Tombolo mean for each offer at present.
//!
//! The machine is *closed* to guests during a pause and outside the lending hours. Capacity that outside programs use
//! is first *withheld* from new guests, and may later be *reclaimed* from running guests.

mod outside;

use kernel::{ClockCorrection, FlavourId, Quantity, Rebase as _, Resources, Span, Time, planted::Bug};
use manager_messages::{OutsideUse, is_storage_only};
use rear_proto::{Code, Flavour, Kind, Refusal, Row, Table, lending::Closed, limits::MAX_WORDS};

use self::outside::{OutsideHistory, OutsideNeed};
use super::{allocations::Allocations, offers::Offers};
use crate::{
    allocation::Status,
    config::Config,
    lending::{FIRM_PROPERTY, KEEP_DATA_PROPERTY, LENDING_KEY, Lending, LendingChange},
    messages::{Context, Effect},
    offer::Offer,
    preemption::sum,
};

/// The most collectors that may run on top of a full offer. Together, they take 0.4 cores and 512 MiB from the owner.
const MAX_EXTRA_COLLECTORS: usize = 4;

#[derive(Debug, Default)]
pub(crate) struct Terms {
    lending: Lending,
    /// Whether data stays after a contract.
    keeps_data: bool,
    /// How long after a contract data is deleted; `None` if it only becomes overdue.
    deletes_after: Option<Span>,
    /// Why the machine is closed to guests, as of the last review.
    closed: Option<Closed>,
    /// When the current lending hours end, as of the last review.
    hours_end: Option<Time>,
    /// What outside programs need, as of the last review.
    outside: OutsideNeed,
    history: OutsideHistory,
    /// Whether anything has changed since the last review of the guests.
    is_stale: bool,
    /// When the next review is due without a change.
    due: Option<Time>,
}

impl Terms {
    pub(super) fn new(config: &Config) -> Self {
        Self {
            lending: config.lending.clone(),
            keeps_data: config.keep_data > Span::ZERO,
            deletes_after: (!config.becomes_overdue()).then_some(config.keep_data),
            ..Self::default()
        }
    }

    /// States in an offer when its data is deleted, if that ever happens by itself.
    pub(super) fn announce_retention(&self, offered: &mut Flavour) {
        let properties = &mut offered.properties.additional;
        // A supernode adds one more property, the zone.
        if let Some(period) = self.deletes_after
            && properties.len() + 1 < MAX_WORDS
        {
            properties.insert(KEEP_DATA_PROPERTY.to_owned(), period.to_string());
        }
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

    /// Returns the notice that an offer has for other domains; `None` if its sales are firm.
    pub(super) fn notice_of(&self, offered: &Flavour) -> Option<Span> {
        let notice = self.lending.notice?;
        if self.can_reclaim(offered) { Some(notice) } else { None }
    }

    /// Returns the hours in which other domains can use an offer, unless they always can.
    pub(super) fn hours_of(&self, offered: &Flavour) -> Option<String> {
        let hours = self.lending.hours.as_ref()?;
        if runs_workloads(offered) { Some(hours.to_string()) } else { None }
    }

    /// Returns whether sales of an offer may end early, for an owner or for a turn.
    pub(super) fn can_reclaim(&self, offered: &Flavour) -> bool {
        let is_marked_firm = offered.properties.additional.contains_key(FIRM_PROPERTY);
        if !runs_workloads(offered) || is_marked_firm {
            return false;
        }

        // Priced offers are firm. So are all offers of a node that keeps no data, where a preemption would delete data.
        let is_free = offered.price_of(&offered.base).is_some_and(|rate| rate.amount.0 == 0);
        is_free && self.keeps_data
    }

    /// Returns why an offer is closed to guests; `None` if it is open.
    pub(super) fn closure_of(&self, offered: &Flavour) -> Option<Closed> {
        let closed = self.closed?;
        if runs_workloads(offered) && !Bug::SellPaused.is_active() { Some(closed) } else { None }
    }

    /// Checks that another collector can run on top of an offer. That is never possible in a cluster, because a full
    /// cluster would not schedule the collector.
    pub(super) fn check_extra_collector(&self, allocations: &Allocations, offered: &Flavour) -> Result<(), Refusal> {
        let running = allocations
            .parts_of(&offered.id)
            .filter(|part| part.status != Status::Kept && is_storage_only(&part.resources));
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

    /// Returns the part of an offer that is not lent: what outside programs use, and GPUs with unsafe hooks.
    pub(super) fn withheld(&self, offers: &Offers, allocations: &Allocations, offered: &Flavour) -> Resources {
        let mut withheld = self.used_outside(offers, allocations, offered);
        let offer = offers.get(&offered.id);
        if let Some(mut free) = offer.and_then(|offer| offers.free_devices(allocations, offer, Some(&offered.id))) {
            let is_firm = self.notice_of(offered).is_none();
            free.retain(|name| offers.can_lend(name) && (is_firm || !self.is_used_outside(offers, name)));
            withheld.gpu = offered.available.gpu.saturating_sub(Quantity::units(free.len() as u64));
        }
        withheld
    }

    /// Returns the part of an offer that is not lent because of outside programs.
    pub(super) fn used_outside(&self, offers: &Offers, allocations: &Allocations, offered: &Flavour) -> Resources {
        // Nothing is withheld from an offer whose sales are firm.
        if self.notice_of(offered).is_none() {
            return Resources::default();
        }
        let Some(offer) = offers.get(&offered.id) else { return Resources::default() };

        let mut withheld = self.reach(offers, &offered.id, &self.outside.withheld);
        if let Some(free) = offers.free_devices(allocations, offer, Some(&offered.id)) {
            let idle = free.iter().filter(|name| !self.is_used_outside(offers, name)).count();
            withheld.gpu = offered.available.gpu.saturating_sub(Quantity::units(idle as u64));
        }
        withheld
    }

    /// Returns the part of an offer that outside programs take back from guests.
    pub(super) fn reclaimed(&self, offers: &Offers, flavour: &FlavourId) -> Resources {
        self.reach(offers, flavour, &self.outside.reclaimed)
    }

    /// Returns how many of an offer's cores and how much of its memory outside programs take, if they use `used` in
    /// all.
    fn reach(&self, offers: &Offers, flavour: &FlavourId, used: &Resources) -> Resources {
        let Some(offer) = offers.get(flavour).filter(|offer| runs_on_this_machine(offer)) else {
            return Resources::default();
        };
        let offers_here = offers.listed().map(|(_, offer)| offer).filter(|offer| runs_on_this_machine(offer));
        let all_offered = sum(offers_here.map(|offer| offer.base));

        // Outside programs first use the part of the machine that is not offered.
        let not_offered = self.outside.machine.saturating_sub(&all_offered);
        let excess = used.saturating_sub(&not_offered).min(&all_offered);

        // The offers share the rest in proportion to their sizes.
        let cpu = proportion(excess.cpu.to_millis(), offer.base.cpu.to_millis(), all_offered.cpu.to_millis());
        let memory = proportion(excess.memory.to_units(), offer.base.memory.to_units(), all_offered.memory.to_units());
        Resources { cpu: Quantity::millis(cpu), memory: Quantity::bytes(memory), ..Resources::default() }
    }

    /// Returns whether outside programs use the GPU with this name.
    pub(crate) fn is_used_outside(&self, offers: &Offers, gpu: &String) -> bool {
        offers
            .devices()
            .iter()
            .any(|device| device.is_among(std::slice::from_ref(gpu)) && device.is_among(&self.outside.gpus))
    }
}

/// Returns whether an offer's workloads run on this machine, where they compete with the owner's outside programs.
fn runs_on_this_machine(offer: &Offer) -> bool {
    matches!(offer.kind, Kind::K8Slice(_)) && !offer.properties.is_from_cluster()
}

/// Returns `amount × part ÷ whole`; zero if `whole` is zero or the result is out of range.
fn proportion(amount: u64, part: u64, whole: u64) -> u64 {
    let product = u128::from(amount) * u128::from(part);
    let quotient = product.checked_div(u128::from(whole)).unwrap_or_default();
    u64::try_from(quotient).unwrap_or_default()
}

/// Returns whether the terms for guests apply to an offer. Services and sensors don't occupy the machine.
const fn runs_workloads(offered: &Flavour) -> bool {
    matches!(offered.kind, Kind::K8Slice(_))
}
