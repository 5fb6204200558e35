//! Allocations, with the only functions that take and free capacity.

use kernel::{
    AllocationId, ClockCorrection, FlavourId, Quantity, Resources,
    planted::{self, Bug},
};
use manager_messages::{Customer, ToContract};
use rear_proto::{
    Code, Epoch, Flavour, Refusal, Row, Table, Trace, partition,
    price::{Currency, Money, Period, Rate},
    story::Action,
};

use super::{Capacity, Consumer};
use crate::{
    allocation::{Allocation, Custody, KeptData, Role, Status},
    messages::{Context, Effect},
};

/// A grant of capacity.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Grant {
    pub(crate) price: Rate,
    pub(crate) epoch: Epoch,
    /// Whether it had been granted before.
    pub(crate) repeated: bool,
}

impl Capacity {
    /// Returns the allocations, recently freed ones last.
    pub(crate) fn allocations(&self) -> impl Iterator<Item = &Allocation> {
        // A customer that returns to its data gets the same id again.
        self.allocations.values().chain(self.released.iter().filter(|it| !self.allocations.contains_key(&it.id)))
    }

    pub(crate) fn live_allocations(&self) -> impl Iterator<Item = &Allocation> {
        self.allocations.values()
    }

    pub(crate) fn allocation(&self, id: &AllocationId) -> Option<&Allocation> {
        self.allocations.get(id)
    }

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
        let price = match (visited, consumer) {
            (Some(_), Consumer::Remote { ceiling, .. }) => Rate { amount: Money(0), ..ceiling },
            (Some(_), Consumer::Local { .. }) => {
                Rate { amount: Money(0), currency: Currency::EUR, period: Period::Hour }
            }
            (None, _) => self.make_room(cx, flavour, &part, consumer, kept.as_ref())?,
        };
        let epoch = self.next_epoch();
        let (role, status) = match consumer {
            Consumer::Remote { buyer, .. } => (Role::Node { flavour, buyer, price, granted: epoch }, Status::Inactive),
            Consumer::Local { origin } => (Role::Local { flavour, origin }, Status::Active),
        };
        let (name, customer) = match consumer {
            Consumer::Remote { name, customer, .. } => (Some(name), Some(customer.clone())),
            Consumer::Local { .. } => (None, Some(Customer::Domain)),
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
        if let Some(earlier) = earlier {
            self.parts.remove(&(earlier, id));
        }
        // The data keeps its time until its user is certainly back.
        let kept = kept.and_then(|kept| kept.kept).filter(|_| status == Status::Inactive);
        let devices = self.choose_devices(&flavour, part.gpu);
        let has_devices = !devices.is_empty();
        let mut allocation = Allocation { id, role, status, contract: None, resources: part, kept, devices, custody };
        allocation.promise(self.promise);
        self.put(cx, allocation);
        if let Some(earlier) = earlier {
            self.changed(cx, earlier);
        }
        self.announce(cx, flavour, epoch);
        if has_devices {
            self.announce_gpus(cx, Some(flavour));
        }
        Ok(Grant { price, epoch, repeated: false })
    }

    /// Checks an order against its offer, displaces unused sales for it, and returns its price.
    fn make_room(
        &mut self,
        cx: &mut Context<'_>,
        flavour: FlavourId,
        part: &Resources,
        consumer: Consumer<'_>,
        kept: Option<&Allocation>,
    ) -> Result<Rate, Refusal> {
        if kept.is_none() {
            self.check_engine(&flavour, part)?;
        }
        let offered = self
            .unpaused(&flavour)
            .ok_or_else(|| Refusal::new(Code::NotFound, format!("flavour {flavour} is not offered here")))?;
        if matches!(consumer, Consumer::Remote { is_probe, .. } if !is_probe || part.is_zero()) {
            partition::check(&offered, part)?;
        }
        let price = price_for(&offered, part, consumer)?;
        let storage = self.storage_for(&offered, part.storage, consumer, kept)?;
        let available = Resources { storage, ..offered.available };
        if let Err(shortage) = available.holds(part)
            && !planted::is(Bug::SkipHoldCheck)
        {
            return Err(Refusal::new(Code::Unavailable, format!("flavour {flavour}: {shortage}")));
        }
        self.displace(cx, flavour, &available, part, consumer)?;
        Ok(price)
    }

    /// Frees an allocation of any type; returns `None` if there is no such allocation.
    pub(crate) fn free(&mut self, cx: &mut Context<'_>, id: &AllocationId) -> Option<Allocation> {
        let mut freed = self.allocations.remove(id)?;
        self.unused.remove(id);
        self.writers.remove(id);
        cx.emit_all(freed.custody.name.map(|name| Effect::Contract(ToContract::DataAt { name, allocation: None })));
        cx.emit(Effect::Keep(Row::drop(Table::Allocations, id.as_bytes())));
        if let Some(flavour) = freed.role.flavour() {
            self.parts.remove(&(flavour, *id));
            self.changed(cx, flavour);
        }
        if !std::mem::take(&mut freed.devices).is_empty() {
            self.announce_gpus(cx, freed.role.flavour());
        }
        freed.status = Status::Released;
        self.released.retain(|earlier| earlier.id != freed.id);
        self.released.push_back(freed.clone());
        while self.released.len() > self.released_shown {
            self.released.pop_front();
        }
        Some(freed)
    }

    /// Reduces an allocation to the storage that its data takes.
    pub(crate) fn keep(&mut self, cx: &mut Context<'_>, id: &AllocationId, kept: KeptData) {
        let Some(allocation) = self.allocations.get(id).cloned() else { return };
        self.writers.remove(id);
        let (flavour, storage) = (allocation.role.flavour(), Quantity::bytes(kept.bytes));
        let assured = allocation.custody.assured.max(allocation.resources.storage);
        let custody = Custody { assured, ..allocation.custody };
        let resources = Resources { storage, ..Resources::default() };
        let (status, kept) = (Status::Kept, Some(kept));
        let had_devices = !allocation.devices.is_empty();
        self.put(
            cx,
            Allocation { status, contract: None, resources, kept, devices: Vec::new(), custody, ..allocation },
        );
        if had_devices {
            self.announce_gpus(cx, flavour);
        }
        if let Some(flavour) = flavour {
            self.changed(cx, flavour);
        }
    }

    /// Adjusts all stored times to the new clock.
    pub(crate) fn rebase_times(&mut self, cx: &mut Context<'_>, set: &ClockCorrection) {
        for (id, allocation) in &mut self.allocations {
            if set.rebase_changes(allocation) {
                cx.emit(Effect::Keep(Row::put(Table::Allocations, id.as_bytes(), allocation)));
            }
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
        if let Some(allocation) = self.allocations.get_mut(id) {
            allocation.status = status;
        }
    }

    pub(crate) fn restore_allocation(&mut self, allocation: Allocation) {
        if let Some(flavour) = allocation.role.flavour() {
            self.parts.insert((flavour, allocation.id));
        }
        self.allocations.insert(allocation.id, allocation);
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
        Refusal::new(Code::TooLarge, format!("flavour {}: the price of {part} is too large", flavour.id))
    })?;
    let Consumer::Remote { ceiling, .. } = consumer else { return Ok(price) };
    match price.within(&ceiling) {
        Some(true) => Ok(price),
        Some(false) if planted::is(Bug::IgnoreCeiling) => Ok(price),
        Some(false) => Err(Refusal::new(
            Code::PriceTooLow,
            format!("flavour {}: {price} for {part} exceeds the maximum price of {ceiling}", flavour.id),
        )),
        None => Err(Refusal::new(
            Code::CurrencyMismatch,
            format!("flavour {} is priced in {}, not in {}", flavour.id, price.currency, ceiling.currency),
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
            Ok(Grant { price: *price, epoch: *granted, repeated: true })
        }
        _ => Err(Refusal::new(Code::KeyReused, format!("allocation {} was already used for another order", old.id))),
    }
}
