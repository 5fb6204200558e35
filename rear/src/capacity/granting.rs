//! The only functions that take and free capacity.
//!
//! Two kinds of order return to kept data, and get special treatment. A *visit* orders an empty partition, only to read
//! or delete the data. A *collector* fetches the results that a slot has left. If nothing is free, a few *extra*
//! collectors may run on top of an offer. They only buy the storage that their results are assured of.

use kernel::{AllocationId, FlavourId, Quantity, Resources, Span, planted::Bug};
use manager_messages::{Borrower, COLLECTOR_CPU, COLLECTOR_MEMORY, ToContract, is_storage_only};
use rear_proto::{
    Code, Epoch, Flavour, Refusal, Row, Table, Trace, partition,
    price::{Currency, Money, Period, Rate},
    story::Action,
};

use super::{Capacity, shortfalls::User, taker::Taker};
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
    /// Whether the same order had been granted before.
    pub(crate) repeated: bool,
}

impl Capacity {
    /// Takes a partition of an own flavour. No other function takes capacity.
    ///
    /// Repeating a granted request returns the same grant and changes nothing. The taker may have seen an older
    /// epoch of the flavour, because only the available capacity matters.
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
        taker: Taker<'_>,
        trace: Trace,
    ) -> Result<Grant, Refusal> {
        // A known id means that the order either returns to kept data, or is a repeat.
        let kept = match self.allocations.get(&id) {
            Some(old) if old.status == Status::Kept => Some(old.clone()),
            Some(old) => return repeated_grant(old, flavour, &part, taker),
            None => None,
        };

        // An empty partition runs nothing, so a borrower may visit its data even if nothing is free or on offer.
        let visited = if part.is_zero() { kept.as_ref() } else { None };
        let flavour = visited.and_then(|data| data.role.flavour()).unwrap_or(flavour);
        let (price, guest) = match visited {
            Some(_) => (price_of_visit(taker), None),
            None => self.make_room(cx, flavour, &part, taker, kept.as_ref())?,
        };

        let epoch = self.offers.next_epoch();
        let mut allocation = match taker {
            Taker::Remote { buyer, name, borrower, workload, .. } => Allocation {
                custody: Custody { name: Some(name), borrower: Some(borrower.clone()), ..Custody::default() },
                guest,
                workload,
                ..Allocation::new(id, Role::Node { flavour, buyer, price, granted: epoch }, part)
            },
            Taker::Local { origin } => Allocation {
                status: Status::Active,
                custody: Custody { borrower: Some(Borrower::Domain), ..Custody::default() },
                guest,
                ..Allocation::new(id, Role::Local { flavour, origin }, part)
            },
        };
        if let Some(kept) = &kept {
            inherit_data(&mut allocation, kept);
        }
        // After a loan has ended, an order doesn't name the terms under which the data counts, so a visit keeps the
        // stored borrower.
        if let Some(borrower) = visited.and_then(|data| data.custody.borrower.clone()) {
            allocation.custody.borrower = Some(borrower);
        }
        allocation.apply_retention(self.retention);

        if let Taker::Remote { name, .. } = taker {
            cx.emit(Effect::Contract(ToContract::DataAt { name, allocation: Some(id) }));
            report_step(cx, trace, Action::FlavourReduced);
        }

        allocation.devices = self.choose_devices(&flavour, part.gpu);
        let has_devices = !allocation.devices.is_empty();

        // A firm sale to another domain can't end early, so it takes no part in turns.
        let takes_turns = guest.is_some() || taker.borrower().is_none();
        if takes_turns && let Taker::Remote { holder: Some(holder), .. } = taker {
            allocation.tenure = self.begin_tenure(cx.now, flavour, holder);
        }
        self.put(cx, allocation);

        // If the borrower has returned through another offer, its data no longer takes storage from the earlier offer.
        if let Some(earlier_flavour) = kept.and_then(|data| data.role.flavour())
            && earlier_flavour != flavour
        {
            self.changed(cx, earlier_flavour);
        }
        self.announce(cx, flavour, epoch);
        if has_devices {
            self.announce_gpus(cx, Some(flavour));
        }

        self.note_served(cx, id, taker.borrower(), taker.standby());
        Ok(Grant { price, epoch, notice: guest.map(|guest| guest.notice), repeated: false })
    }

    /// Checks an order against its offer, and displaces unused sales for it. `kept` is the allocation with the data to
    /// which the order returns. Returns the price, and the terms as a guest if the sale has a notice.
    ///
    /// A standby order that doesn't fit is refused too, but may be queued. The refusal then says when to repeat the
    /// order.
    fn make_room(
        &mut self,
        cx: &mut Context<'_>,
        flavour: FlavourId,
        part: &Resources,
        taker: Taker<'_>,
        kept: Option<&Allocation>,
    ) -> Result<(Rate, Option<Guest>), Refusal> {
        // A problem with the container engine doesn't keep a borrower from its data.
        if kept.is_none()
            && let Some(offer) = self.offers.get_listed(&flavour)
        {
            self.engine.check(&flavour, offer, part)?;
        }
        let Some(mut offered) = self.offers.unpaused(&self.allocations, &flavour) else {
            return Err(Refusal::new(Code::NotFound, format!("offer {flavour} is not available from this node")));
        };
        self.check_account(cx.now, &offered.properties, taker)?;
        let user = User::ordering(flavour, taker);
        self.shortfalls.check(&self.offers, &self.allocations, cx.now, user, part, kept)?;

        let is_extra_collector = is_storage_only(part) && kept.is_some_and(|data| data.is_slot);
        if is_extra_collector {
            self.terms.check_extra_collector(&self.allocations, &offered)?;
        } else {
            check_partition(&offered, part, taker)?;
        }
        let price = price_for(&offered, part, taker)?;

        // A buyer that returns to its data is assured of the storage, so it only needs room for the rest.
        let wanted = if kept.is_some() { Resources { storage: Quantity::ZERO, ..*part } } else { *part };
        let borrower = taker.borrower();
        let room =
            self.queue.room_for(&self.offers, &self.allocations, &self.terms, &offered, borrower, taker.standby());

        // An order that would fit anyway is an ordinary guest, however small it is.
        let lacks_room = room.holds(&wanted).is_err();
        let is_collector =
            is_extra_collector || (lacks_room && kept.is_some_and(|data| is_collector(&offered, part, data)));

        // Results can be fetched even while the machine is closed to guests.
        if let Some(closed) = self.terms.closure_of(&offered)
            && borrower.is_some()
            && !is_collector
        {
            return Err(Refusal::new(Code::Unavailable, closed.cause.sentence()));
        }

        // An order that exceeds its domain's quota can only wait for a colleague's slot.
        if let Taker::Remote { excess: Some(_), .. } = taker {
            let mut refusal = Refusal::new(Code::Unavailable, "the borrower's domain has used up its quota");
            refusal.retry_after = self.queue_order(cx, flavour, wanted, taker);
            return Err(refusal);
        }

        // A collector may use the same room as an owner of the machine.
        offered.available = if is_collector {
            self.queue.room_for(&self.offers, &self.allocations, &self.terms, &offered, None, None)
        } else {
            room
        };
        let storage = self.storage.storage_for(&self.offers, &self.allocations, &offered, part.storage, taker, kept)?;
        let available = Resources { storage, ..offered.available };
        if let Err(shortage) = available.holds(part)
            && !Bug::SkipHoldCheck.is_active()
        {
            let mut refusal = Refusal::new(Code::Unavailable, format!("offer {flavour}: {shortage}"));
            if available.holds(&wanted).is_err() {
                refusal.retry_after = self.queue_order(cx, flavour, wanted, taker);
            }
            return Err(refusal);
        }
        self.displace(cx, flavour, &available, part, taker)?;

        let guest = match (borrower, self.terms.notice_of(&offered)) {
            (Some(domain), Some(notice)) => Some(Guest { domain, notice, since: cx.now, is_collector, leaving: None }),
            _ => None,
        };
        Ok((price, guest))
    }

    /// Frees the unused sales that yield to an order, and has Contract end them. They have never had a workload, so
    /// there is nothing to clear first.
    ///
    /// # Errors
    /// `Unavailable` if the buyer's own unused sales take the room.
    fn displace(
        &mut self,
        cx: &mut Context<'_>,
        flavour: FlavourId,
        available: &Resources,
        part: &Resources,
        taker: Taker<'_>,
    ) -> Result<(), Refusal> {
        let buyer = match taker {
            Taker::Remote { buyer, .. } => Some(buyer),
            Taker::Local { .. } => None,
        };
        let Some(displaced) = self.allocations.unused().displaced(&flavour, available, part, buyer) else {
            let text = format!(
                "offer {flavour}: the capacity is held by the borrower's own unused reservations: use or release them"
            );
            return Err(Refusal::new(Code::Unavailable, text));
        };

        for (allocation, _) in displaced {
            self.free(cx, &allocation);
            cx.emit(Effect::Contract(ToContract::Evict { allocation }));
        }
        Ok(())
    }

    /// Chooses the GPUs of a new allocation. GPUs that are withheld from other domains are chosen last.
    pub(super) fn choose_devices(&self, flavour: &FlavourId, count: Quantity) -> Vec<String> {
        if count.is_zero() {
            return Vec::new();
        }
        let Some(offer) = self.offers.get(flavour) else { return Vec::new() };

        let mut free = self.offers.free_devices(&self.allocations, offer, None).unwrap_or_default();
        free.sort_by_key(|name| (!self.offers.can_lend(name), self.terms.is_used_outside(&self.offers, name)));
        free.truncate(usize::try_from(count.to_units()).unwrap_or(usize::MAX));
        free
    }

    /// Frees an allocation of any type; returns `None` if there is no such allocation.
    pub(crate) fn free(&mut self, cx: &mut Context<'_>, id: &AllocationId) -> Option<Allocation> {
        let freed = self.allocations.remove(id)?;
        self.forget_usage(id);
        if let Some(name) = freed.custody.name {
            cx.emit(Effect::Contract(ToContract::DataAt { name, allocation: None }));
        }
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
        let Some(mut allocation) = self.allocations.get(id).cloned() else { return };
        self.forget_usage(id);
        let flavour = allocation.role.flavour();
        let had_devices = !allocation.devices.is_empty();

        // Remember the reserved storage before it shrinks: the borrower always gets that much when it returns.
        allocation.custody.assured = allocation.custody.assured.max(allocation.resources.storage);
        allocation.resources = Resources { storage: Quantity::bytes(kept.bytes), ..Resources::default() };
        allocation.status = Status::Kept;
        allocation.kept = Some(kept);
        allocation.contract = None;
        allocation.devices = Vec::new();
        allocation.guest = None;
        allocation.tenure = None;
        self.put(cx, allocation);

        if had_devices {
            self.announce_gpus(cx, flavour);
        }
        if let Some(flavour) = flavour {
            self.changed(cx, flavour);
        }
    }

    /// Stores a new or changed allocation. Only `take` creates allocations that take capacity of this node.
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

    /// Sets an allocation's status in memory only. There is no need to store it, since a restart makes sales and
    /// purchases inactive again.
    pub(crate) fn set_status(&mut self, id: &AllocationId, status: Status) {
        self.allocations.set_status(id, status);
    }

    /// Adds or replaces an allocation in memory, without storing a row.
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

/// Carries the data's terms over from a kept allocation to the allocation with which the borrower returns to the data.
fn inherit_data(allocation: &mut Allocation, kept: &Allocation) {
    allocation.custody = Custody {
        name: allocation.custody.name,
        borrower: allocation.custody.borrower.take(),
        assured: kept.custody.assured.max(allocation.resources.storage),
        ..kept.custody.clone()
    };
    allocation.is_slot = kept.is_slot;

    // The data keeps its retention period until its borrower is certainly back. A sale is inactive until it is peered.
    if allocation.status == Status::Inactive {
        allocation.kept = kept.kept;
        allocation.awaits_upgrade = kept.awaits_upgrade;
    }
}

/// Checks that an order is a valid partition of its offer.
fn check_partition(offered: &Flavour, part: &Resources, taker: Taker<'_>) -> Result<(), Refusal> {
    // This node may take any amount, and so may a probe, as long as it asks for something.
    let may_take_any_amount = match taker {
        Taker::Remote { is_probe, .. } => is_probe && !part.is_zero(),
        Taker::Local { .. } => true,
    };
    if may_take_any_amount {
        return Ok(());
    }

    match partition::check(offered, part) {
        // A cluster only offers what its own pods leave at present, so the same order may fit later.
        Err(refusal) if refusal.code() == Code::TooLarge && offered.properties.is_from_cluster() => {
            Err(Refusal::new(Code::Unavailable, refusal.text()))
        }
        result => result,
    }
}

/// Returns the price of a visit to kept data: zero, in the buyer's currency if there is a buyer.
fn price_of_visit(taker: Taker<'_>) -> Rate {
    match taker {
        Taker::Remote { ceiling, .. } => Rate { amount: Money(0), ..ceiling },
        Taker::Local { .. } => Rate { amount: Money(0), currency: Currency::EUR, period: Period::Hour },
    }
}

/// Returns the price of a partition, after checking that it is within the buyer's ceiling.
fn price_for(flavour: &Flavour, part: &Resources, taker: Taker<'_>) -> Result<Rate, Refusal> {
    let price = flavour.price_of(part).ok_or_else(|| {
        Refusal::new(Code::TooLarge, format!("offer {}: the price of {part} is too large to compute", flavour.id))
    })?;
    let Taker::Remote { ceiling, .. } = taker else { return Ok(price) };
    match price.within(&ceiling) {
        Some(true) => Ok(price),
        Some(false) if Bug::IgnoreCeiling.is_active() => Ok(price),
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

/// Answers an order whose allocation exists already. Only an exact repeat of a sale gets the earlier grant again.
fn repeated_grant(
    old: &Allocation,
    ordered_flavour: FlavourId,
    part: &Resources,
    taker: Taker<'_>,
) -> Result<Grant, Refusal> {
    if old.status == Status::Released {
        return Err(Refusal::new(Code::Closed, format!("allocation {} has been released", old.id)));
    }

    if let Role::Node { flavour, buyer, price, granted } = old.role
        && let Taker::Remote { buyer: requester, .. } = taker
        && flavour == ordered_flavour
        && buyer == requester
        && old.resources == *part
    {
        return Ok(Grant { price, epoch: granted, notice: old.guest.map(|guest| guest.notice), repeated: true });
    }
    Err(Refusal::new(Code::KeyReused, format!("allocation {} was already used for another order", old.id)))
}

/// Returns whether an order is just large enough to fetch the results that a slot has left here.
fn is_collector(offered: &Flavour, part: &Resources, kept: &Allocation) -> bool {
    let need = Resources { cpu: COLLECTOR_CPU, memory: COLLECTOR_MEMORY, gpu: Quantity::ZERO, ..*part };
    kept.is_slot && partition::covering(offered, &need.min(part)).is_ok_and(|least| least == *part)
}
