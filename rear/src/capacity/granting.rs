//! The only functions that take and free capacity.
//!
//! If nothing is free, a few collectors may run outside an offer. They only buy the storage that their results are assured of.

use kernel::{
    AllocationId, FlavourId, Quantity, Resources, Span,
    planted::{self, Bug},
};
use manager_messages::{COLLECTOR_CPU, COLLECTOR_MEMORY, Customer, ToContract, is_storage_only};
use rear_proto::{
    Code, Epoch, Flavour, Refusal, Row, Table, Trace, partition,
    price::{Currency, Money, Period, Rate},
    story::Action,
};

use super::{Capacity, consumer::Consumer, shortfalls::User};
use crate::{
    allocation::{Allocation, Custody, Guest, KeptData, Role, Status},
    messages::{Context, Effect},
};

/// A grant of capacity.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Grant {
    pub(crate) price: Rate,
    pub(crate) epoch: Epoch,
    pub(crate) notice: Option<Span>,
    /// Whether it had been granted before.
    pub(crate) repeated: bool,
}

impl Capacity {
    /// Takes a partition of an own flavour; nothing else takes its capacity. Repeating a granted request returns the
    /// same grant and changes nothing. The consumer may have seen an older epoch; only the available capacity matters.
    ///
    /// # Errors
    /// `NotFound`; for other nodes also `BelowMinimum`, `NotAStep`, `TooLarge`, `PriceTooLow` and `CurrencyMismatch`;
    /// `Unavailable`; `QuotaExceeded`; `Closed` or `KeyReused` if the id was used before.
    pub(crate) fn take(
        &mut self,
        cx: &mut Context<'_>,
        id: AllocationId,
        flavour: FlavourId,
        part: Resources,
        consumer: Consumer<'_>,
        trace: Trace,
    ) -> Result<Grant, Refusal> {
        let kept = match self.allocations.get(&id) {
            Some(old) if old.status == Status::Kept => Some(old.clone()),
            Some(old) => return repeated_grant(old, flavour, &part, consumer),
            None => None,
        };
        // An empty partition runs nothing, so it leads an owner to its data even if nothing is free or on offer.
        let visited = kept.as_ref().filter(|_| part.is_zero());
        let flavour = visited.and_then(|it| it.role.flavour()).unwrap_or(flavour);
        let (price, guest) = match (visited, consumer) {
            (Some(_), Consumer::Remote { ceiling, .. }) => (Rate { amount: Money(0), ..ceiling }, None),
            (Some(_), Consumer::Local { .. }) => {
                (Rate { amount: Money(0), currency: Currency::EUR, period: Period::Hour }, None)
            }
            (None, _) => self.make_room(cx, flavour, &part, consumer, kept.as_ref())?,
        };
        let epoch = self.offers.next_epoch();
        let (role, status) = match consumer {
            Consumer::Remote { buyer, .. } => (Role::Node { flavour, buyer, price, granted: epoch }, Status::Inactive),
            Consumer::Local { origin } => (Role::Local { flavour, origin }, Status::Active),
        };
        let (name, customer, workload) = match consumer {
            Consumer::Remote { name, customer, workload, .. } => (Some(name), Some(customer.clone()), workload),
            Consumer::Local { .. } => (None, Some(Customer::Domain), None),
        };
        // After a loan, an order no longer names the terms under which the data counts.
        let customer = visited.and_then(|it| it.custody.customer.clone()).or(customer);
        let before =
            kept.as_ref().map(|it| Custody { assured: it.custody.assured.max(part.storage), ..it.custody.clone() });
        let custody = Custody { name, customer, ..before.unwrap_or_default() };
        cx.emit_all(name.map(|name| Effect::Contract(ToContract::DataAt { name, allocation: Some(id) })));
        if matches!(consumer, Consumer::Remote { .. }) {
            report_step(cx, trace, Action::FlavourReduced);
        }
        let earlier = kept.as_ref().and_then(|kept| kept.role.flavour()).filter(|earlier| *earlier != flavour);
        let is_slot = kept.as_ref().is_some_and(|it| it.is_slot);
        // The data keeps its time until its user is certainly back.
        let kept = kept.and_then(|kept| kept.kept).filter(|_| status == Status::Inactive);
        let devices = self.choose_devices(&flavour, part.gpu);
        let tenure = match consumer {
            Consumer::Remote { holder, .. } if guest.is_some() || consumer.borrower().is_none() => {
                holder.and_then(|it| self.begin_tenure(cx.now, flavour, it))
            }
            Consumer::Remote { .. } | Consumer::Local { .. } => None,
        };
        let has_devices = !devices.is_empty();
        let mut allocation = Allocation {
            id,
            role,
            status,
            contract: None,
            resources: part,
            kept,
            devices,
            custody,
            is_slot,
            is_stateless: false,
            guest,
            workload,
            tenure,
        };
        allocation.promise(self.promise);
        self.put(cx, allocation);
        if let Some(earlier) = earlier {
            self.changed(cx, earlier);
        }
        self.announce(cx, flavour, epoch);
        if has_devices {
            self.announce_gpus(cx, Some(flavour));
        }
        self.note_served(cx, id, consumer.borrower(), consumer.standby());
        Ok(Grant { price, epoch, notice: guest.map(|it| it.notice), repeated: false })
    }

    /// Checks an order against its offer, displaces unused sales for it, and returns its price and its terms as a guest.
    fn make_room(
        &mut self,
        cx: &mut Context<'_>,
        flavour: FlavourId,
        part: &Resources,
        consumer: Consumer<'_>,
        kept: Option<&Allocation>,
    ) -> Result<(Rate, Option<Guest>), Refusal> {
        if kept.is_none()
            && let Some(offer) = self.offers.get_listed(&flavour)
        {
            self.engine.check(&flavour, offer, part)?;
        }
        let mut offered = self
            .offers
            .unpaused(&self.allocations, &flavour)
            .ok_or_else(|| Refusal::new(Code::NotFound, format!("offer {flavour} is not available from this node")))?;
        self.shortfalls.check(
            &self.offers,
            &self.allocations,
            cx.now,
            User::ordering(flavour, consumer),
            part,
            kept,
        )?;
        let is_extra = is_storage_only(part) && kept.is_some_and(|it| it.is_slot);
        if is_extra {
            self.terms.check_extra_collector(&self.allocations, &offered)?;
        } else if matches!(consumer, Consumer::Remote { is_probe, .. } if !is_probe || part.is_zero()) {
            partition::check(&offered, part).map_err(|refusal| match refusal.code() {
                // The offer of a cluster is only what its own pods leave at present.
                Code::TooLarge if offered.properties.is_from_cluster() => {
                    Refusal::new(Code::Unavailable, refusal.text())
                }
                _ => refusal,
            })?;
        }
        let price = price_for(&offered, part, consumer)?;
        let borrower = consumer.borrower();
        // A buyer that returns to its data is assured of the storage.
        let wanted = kept.map_or(*part, |_| Resources { storage: Quantity::ZERO, ..*part });
        let room =
            self.queue.room_for(&self.offers, &self.allocations, &self.terms, &offered, borrower, consumer.standby());
        let is_collector =
            is_extra || room.holds(&wanted).is_err() && kept.is_some_and(|it| is_collector(&offered, part, it));
        if let Some(closed) = self.terms.closure_of(&offered).filter(|_| borrower.is_some() && !is_collector) {
            return Err(Refusal::new(Code::Unavailable, closed.cause.sentence()));
        }
        if let Consumer::Remote { excess: Some(_), .. } = consumer {
            let mut refusal = Refusal::new(Code::Unavailable, "the borrower's domain has used up its quota");
            refusal.retry_after = self.queue_order(cx, flavour, wanted, consumer);
            return Err(refusal);
        }
        offered.available = if is_collector {
            self.queue.room_for(&self.offers, &self.allocations, &self.terms, &offered, None, None)
        } else {
            room
        };
        let storage =
            self.storage.storage_for(&self.offers, &self.allocations, &offered, part.storage, consumer, kept)?;
        let available = Resources { storage, ..offered.available };
        if let Err(shortage) = available.holds(part)
            && !planted::is(Bug::SkipHoldCheck)
        {
            let mut refusal = Refusal::new(Code::Unavailable, format!("offer {flavour}: {shortage}"));
            if available.holds(&wanted).is_err() {
                refusal.retry_after = self.queue_order(cx, flavour, wanted, consumer);
            }
            return Err(refusal);
        }
        self.displace(cx, flavour, &available, part, consumer)?;
        let guest = |(domain, notice)| Guest { domain, notice, since: cx.now, is_collector, leaving: None };
        Ok((price, borrower.zip(self.terms.notice_of(&offered)).map(guest)))
    }

    /// Frees the allocations that yield to an order, and ends their sales. They have never had a workload.
    ///
    /// # Errors
    /// `Unavailable` if the buyer's own unused sales take the room.
    fn displace(
        &mut self,
        cx: &mut Context<'_>,
        flavour: FlavourId,
        available: &Resources,
        part: &Resources,
        consumer: Consumer<'_>,
    ) -> Result<(), Refusal> {
        let buyer = match consumer {
            Consumer::Remote { buyer, .. } => Some(buyer),
            Consumer::Local { .. } => None,
        };
        let displaced = self.allocations.unused().displaced(&flavour, available, part, buyer).ok_or_else(|| {
            let text = format!(
                "offer {flavour}: the capacity is held by the borrower's own unused reservations: use or release them"
            );
            Refusal::new(Code::Unavailable, text)
        })?;
        for (allocation, _) in displaced {
            self.free(cx, &allocation);
            cx.emit(Effect::Contract(ToContract::Evict { allocation }));
        }
        Ok(())
    }

    /// Chooses the devices of a new allocation; those that outside programs use come last.
    pub(super) fn choose_devices(&self, flavour: &FlavourId, count: Quantity) -> Vec<String> {
        let Some(offer) = self.offers.get(flavour).filter(|_| !count.is_zero()) else { return Vec::new() };
        let mut free = self.offers.free_devices(&self.allocations, offer, None).unwrap_or_default();
        free.sort_by_key(|name| self.terms.is_used_outside(&self.offers, name));
        free.into_iter().take(usize::try_from(count.to_units()).unwrap_or(usize::MAX)).collect()
    }

    /// Frees an allocation of any type; returns `None` if there is no such allocation.
    pub(crate) fn free(&mut self, cx: &mut Context<'_>, id: &AllocationId) -> Option<Allocation> {
        let freed = self.allocations.remove(id)?;
        self.forget_usage(id);
        cx.emit_all(freed.custody.name.map(|name| Effect::Contract(ToContract::DataAt { name, allocation: None })));
        cx.emit(Effect::Keep(Row::drop(Table::Allocations, id.as_bytes())));
        if let Some(flavour) = freed.role.flavour() {
            self.changed(cx, flavour);
        }
        if !freed.devices.is_empty() {
            self.announce_gpus(cx, freed.role.flavour());
        }
        Some(freed)
    }

    /// Reduces an allocation to the storage that its data takes.
    pub(crate) fn keep(&mut self, cx: &mut Context<'_>, id: &AllocationId, kept: KeptData) {
        let Some(allocation) = self.allocations.get(id).cloned() else { return };
        self.forget_usage(id);
        let (flavour, storage) = (allocation.role.flavour(), Quantity::bytes(kept.bytes));
        let assured = allocation.custody.assured.max(allocation.resources.storage);
        let custody = Custody { assured, ..allocation.custody };
        let resources = Resources { storage, ..Resources::default() };
        let (status, kept) = (Status::Kept, Some(kept));
        let had_devices = !allocation.devices.is_empty();
        self.put(
            cx,
            Allocation {
                status,
                contract: None,
                resources,
                kept,
                devices: Vec::new(),
                custody,
                guest: None,
                tenure: None,
                ..allocation
            },
        );
        if had_devices {
            self.announce_gpus(cx, flavour);
        }
        if let Some(flavour) = flavour {
            self.changed(cx, flavour);
        }
    }

    /// Stores a new or changed allocation. New ones that take capacity here are created by `take` alone.
    pub(crate) fn put(&mut self, cx: &mut Context<'_>, allocation: Allocation) {
        cx.emit(Effect::Keep(Row::put(Table::Allocations, allocation.id.as_bytes(), &allocation)));
        self.restore_allocation(allocation);
    }

    /// Changes an allocation, and stores it if that makes a difference.
    pub(crate) fn update(&mut self, cx: &mut Context<'_>, id: &AllocationId, change: impl FnOnce(&mut Allocation)) {
        let Some(before) = self.allocations.get(id) else { return };
        let mut allocation = before.clone();
        change(&mut allocation);
        if allocation != *before {
            self.put(cx, allocation);
        }
    }

    /// Sets an allocation's status without storing it: after a restart no allocation is active.
    pub(crate) fn set_status(&mut self, id: &AllocationId, status: Status) {
        self.allocations.set_status(id, status);
    }

    pub(crate) fn restore_allocation(&mut self, allocation: Allocation) {
        if allocation.role.flavour().is_some() {
            self.terms.request_review();
        }
        self.allocations.insert(allocation);
    }
}

/// Reports a completed step, if the trace is followed.
pub(crate) fn report_step(cx: &mut Context<'_>, trace: Trace, action: Action) {
    match trace {
        Trace::None => {}
        Trace::Own(_) | Trace::Served(_) => cx.emit(Effect::StepDone(trace, action)),
    }
}

/// Checks the ceiling, and returns the price.
fn price_for(flavour: &Flavour, part: &Resources, consumer: Consumer<'_>) -> Result<Rate, Refusal> {
    let price = flavour.price_of(part).ok_or_else(|| {
        Refusal::new(Code::TooLarge, format!("offer {}: the price of {part} is too large to compute", flavour.id))
    })?;
    let Consumer::Remote { ceiling, .. } = consumer else { return Ok(price) };
    match price.within(&ceiling) {
        Some(true) => Ok(price),
        Some(false) if planted::is(Bug::IgnoreCeiling) => Ok(price),
        Some(false) => Err(Refusal::new(
            Code::PriceTooLow,
            format!("offer {}: {price} for {part} exceeds the maximum price of {ceiling}", flavour.id),
        )),
        None => Err(Refusal::new(
            Code::CurrencyMismatch,
            format!("offer {} is priced in {}, not in {}", flavour.id, price.currency, ceiling.currency),
        )),
    }
}

/// Answers a repeated request.
fn repeated_grant(old: &Allocation, of: FlavourId, part: &Resources, consumer: Consumer<'_>) -> Result<Grant, Refusal> {
    match (&old.role, consumer) {
        _ if old.status == Status::Released => {
            Err(Refusal::new(Code::Closed, format!("allocation {} has been released", old.id)))
        }
        (Role::Node { flavour, buyer, price, granted }, Consumer::Remote { buyer: requester, .. })
            if *flavour == of && *buyer == requester && old.resources == *part =>
        {
            Ok(Grant { price: *price, epoch: *granted, notice: old.guest.map(|it| it.notice), repeated: true })
        }
        _ => Err(Refusal::new(Code::KeyReused, format!("allocation {} was already used for another order", old.id))),
    }
}

/// Returns whether an order is just large enough to fetch the results that a slot has left here.
fn is_collector(offered: &Flavour, part: &Resources, kept: &Allocation) -> bool {
    let need = Resources { cpu: COLLECTOR_CPU, memory: COLLECTOR_MEMORY, gpu: Quantity::ZERO, ..*part };
    kept.is_slot && partition::covering(offered, &need.min(part)).is_ok_and(|least| least == *part)
}
