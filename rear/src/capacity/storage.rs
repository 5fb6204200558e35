//! The accounts of storage. Reserved storage counts in full; kept data, and files beyond a reservation, by their real bytes.
//!
//! A shortage refuses new volumes and limits further writing. It never deletes data, or keeps an owner from it.

use std::collections::BTreeMap;

use kernel::{AllocationId, DomainKey, FlavourId, NodeId, Quantity};
use manager_messages::{Customer, Share, ToVfabric};
use rear_proto::{Code, Flavour, Refusal, operator::ZoneId};

use super::{Capacity, Consumer};
use crate::{
    allocation::{Allocation, Expiry, Status},
    messages::{Context, Effect},
};

/// Maximum number of kept allocations: each has a row, even if it takes no storage.
const MAX_KEPT: u64 = 4096;
/// The drivers let every pod write this much, so a few small files must not keep others from reserving all storage.
const UNCHARGED: u64 = 256 << 20;

/// A limit on kept data that has been passed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Excess {
    /// The data takes more than its part of the offer with this name.
    Storage(String),
    /// There are at least this many kept allocations.
    Number(u64),
}

/// An allocation whose workloads may write beyond its storage.
#[derive(Debug)]
pub(super) struct Writer {
    /// All their bytes.
    bytes: u64,
    /// The most that they may have beyond the storage.
    room: u64,
    /// Whether the Virtual Fabric waits to be told the room.
    has_asked: bool,
}

/// The party that kept data counts for. A partner is one party, whichever supernode has ordered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Keeper {
    Partner(DomainKey),
    Node(NodeId),
    Unknown,
}

/// The storage in use, added up only once for each offer and each share.
#[derive(Default)]
struct Sums<'a> {
    of_offers: BTreeMap<FlavourId, Quantity>,
    of_shares: BTreeMap<(DomainKey, &'a ZoneId), Quantity>,
}

impl Capacity {
    /// Returns the storage that is available to an order, which may return to `kept` data.
    ///
    /// # Errors
    /// `QuotaExceeded` if its customer has or keeps too much.
    pub(super) fn storage_for(
        &self,
        offered: &Flavour,
        wanted: Quantity,
        consumer: Consumer<'_>,
        kept: Option<&Allocation>,
    ) -> Result<Quantity, Refusal> {
        let (keeper, share) = match consumer {
            Consumer::Remote { customer: Customer::Partner(share), .. } => {
                (Keeper::Partner(share.partner), Some(share))
            }
            Consumer::Remote { buyer, .. } => (Keeper::Node(buyer), None),
            Consumer::Local { .. } => (Keeper::Node(self.me), None),
        };
        match kept {
            Some(kept) if is_assured(kept, wanted) => return Ok(offered.available.storage.max(wanted)),
            Some(_) => {}
            None => self.check_kept(&offered.id, wanted, keeper)?,
        }
        let own = kept.map_or(Quantity::ZERO, |kept| kept.resources.storage);
        if let Some(share) = share.filter(|_| !wanted.is_zero()) {
            let limit = Quantity::bytes(share.storage);
            let used = self.used_by(share).max(self.occupied_by(share.partner, &share.zone)).saturating_sub(own);
            if wanted > limit.saturating_sub(used) {
                let used = used.to_units().div_ceil(1 << 20);
                let text = format!(
                    "quota exceeded: the storage limit is {limit}, and {used}Mi is in use, including kept data from \
                     workloads that aren't running, and images"
                );
                return Err(Refusal::new(Code::QuotaExceeded, text));
            }
        }
        Ok(match kept.filter(|kept| kept.role.flavour() == Some(offered.id)) {
            Some(_) => offered.base.storage.saturating_sub(self.used(&offered.id).storage.saturating_sub(own)),
            None => offered.available.storage,
        })
    }

    /// Beyond a limit on kept data, refuses those who have at least an equal part of that limit.
    fn check_kept(&self, flavour: &FlavourId, wanted: Quantity, keeper: Keeper) -> Result<(), Refusal> {
        let keeps_most = |limit: u64, amounts: &mut dyn Iterator<Item = (&Allocation, u64)>| {
            let mut sums = BTreeMap::<Keeper, u64>::new();
            for (allocation, amount) in amounts.filter(|(_, amount)| *amount > 0) {
                let sum = sums.entry(self.keeper(allocation)).or_default();
                *sum = sum.saturating_add(amount);
            }
            sums.get(&keeper).is_some_and(|own| *own >= limit / sums.len() as u64)
        };
        let mut sizes = self.kept_of(flavour).map(|it| (it, it.resources.storage.to_units()));
        let refused = if self.keeps_too_many() && keeps_most(MAX_KEPT, &mut self.kept().map(|it| (it, 1))) {
            "workloads"
        } else if !wanted.is_zero() && self.exceeded_part(flavour).is_some_and(|limit| keeps_most(limit, &mut sizes)) {
            "volumes"
        } else {
            return Ok(());
        };
        let text = format!(
            "the provider is already storing too much of your data to accept new {refused}: delete some data with \
             `tombolo delete ID --delete-data`"
        );
        Err(Refusal::new(Code::QuotaExceeded, text))
    }

    /// Returns the limits on kept data that have been passed.
    pub(crate) fn excesses(&self) -> impl Iterator<Item = Excess> {
        let offers = self.own.iter().filter(|(id, _)| self.exceeded_part(id).is_some());
        let number = self.keeps_too_many().then_some(Excess::Number(MAX_KEPT));
        offers.map(|(_, own)| Excess::Storage(own.offer.name.clone())).chain(number)
    }

    fn keeps_too_many(&self) -> bool {
        self.allocations.len() as u64 >= MAX_KEPT && self.kept().count() as u64 >= MAX_KEPT
    }

    /// Returns the bytes that kept data may take of an offer, if it takes more.
    fn exceeded_part(&self, flavour: &FlavourId) -> Option<u64> {
        let limit = self.offered_storage(flavour)?.to_units().saturating_mul(self.kept_storage) / 100;
        (sum(self.kept_of(flavour).map(|it| it.resources.storage)).to_units() > limit).then_some(limit)
    }

    /// Returns the storage of an offer, if it states any.
    fn offered_storage(&self, flavour: &FlavourId) -> Option<Quantity> {
        self.own.get(flavour).map(|own| own.offer.base.storage).filter(|storage| !storage.is_zero())
    }

    pub(crate) fn kept(&self) -> impl Iterator<Item = &Allocation> {
        self.allocations.values().filter(|it| it.status == Status::Kept)
    }

    fn kept_of(&self, flavour: &FlavourId) -> impl Iterator<Item = &Allocation> {
        self.parts_of(flavour).filter(|it| it.status == Status::Kept)
    }

    fn keeper(&self, allocation: &Allocation) -> Keeper {
        let node = allocation.role.buyer().or_else(|| allocation.is_local().then_some(self.me));
        allocation
            .share()
            .map(|share| Keeper::Partner(share.partner))
            .or(node.map(Keeper::Node))
            .unwrap_or(Keeper::Unknown)
    }

    /// Returns the storage of a flavour that belongs to kept data, or to owners who have returned to theirs.
    pub(super) fn for_data(&self, flavour: &FlavourId) -> Quantity {
        let parts = self.parts_of(flavour).filter(|it| it.kept.is_some() || !it.custody.assured.is_zero());
        sum(parts.map(|it| it.resources.storage))
    }

    /// Returns the bytes that count for a flavour beyond the storage of its allocations.
    pub(super) fn unreserved_of(&self, flavour: &FlavourId) -> Quantity {
        let writers = self.writers.keys().filter_map(|id| self.allocations.get(id));
        sum(writers.filter(|it| it.role.flavour() == Some(*flavour)).map(|it| self.unreserved(it)))
    }

    fn unreserved(&self, allocation: &Allocation) -> Quantity {
        let bytes = self.writers.get(&allocation.id).map(|writer| writer.bytes).filter(|bytes| *bytes > UNCHARGED);
        Quantity::bytes(bytes.unwrap_or_default()).saturating_sub(allocation.resources.storage)
    }

    /// Returns the storage that a partner has on this machine. A sale that is ending may have yielded to the next order.
    fn used_by(&self, share: &Share) -> Quantity {
        let own = self.allocations.values().filter(|it| it.share().is_some_and(|other| other.is_same(share)));
        sum(own
            .filter(|it| it.status != Status::Released)
            .map(|it| it.resources.storage.saturating_add(self.unreserved(it))))
    }

    /// Applies the present terms of partners to their allocations.
    pub(crate) fn apply_shares(&mut self, cx: &mut Context<'_>, shares: &[Share]) {
        let changed = |it: &Allocation| {
            let before = it.share()?;
            Some((it.id, shares.iter().find(|share| share.is_same(before) && *share != before)?))
        };
        for (id, share) in self.allocations.values().filter_map(changed).collect::<Vec<_>>() {
            self.update(cx, &id, |it| it.custody.customer = Some(Customer::Partner(share.clone())));
            self.open_budget(id);
            self.is_room_stale = true;
        }
    }

    /// Notes the bytes that the workloads of an allocation have on the disk.
    pub(crate) fn written(&mut self, cx: &mut Context<'_>, id: AllocationId, bytes: u64) {
        let Some(allocation) = self.allocations.get(&id).filter(|it| it.status != Status::Kept) else {
            return cx.emit(Effect::Vfabric(ToVfabric::Room { allocation: id, bytes: 0 }));
        };
        let before = self.unreserved(allocation);
        // Workloads may always start with the files that they have.
        let room = self.writers.get(&id).map_or(bytes, |writer| writer.room);
        self.writers.insert(id, Writer { bytes, room, has_asked: true });
        self.is_room_stale = true;
        if let Some(flavour) = allocation.role.flavour().filter(|_| self.unreserved(allocation) != before) {
            self.changed(cx, flavour);
        }
    }

    pub(crate) fn storage_limit(&self, allocation: &Allocation) -> u64 {
        let reserved = allocation.resources.storage.to_units();
        let most = reserved.saturating_add(self.free_for(allocation, &mut Sums::default()));
        most.min(self.left_for(allocation)).max(reserved)
    }

    /// Returns the bytes that its offer and its share leave for an allocation, beyond its storage.
    fn free_for<'a>(&self, allocation: &'a Allocation, sums: &mut Sums<'a>) -> u64 {
        let offer = allocation.role.flavour().and_then(|flavour| {
            let limit = self.offered_storage(&flavour)?;
            Some((limit, *sums.of_offers.entry(flavour).or_insert_with(|| self.used(&flavour).storage)))
        });
        let share = allocation.share().map(|share| {
            let used = sums.of_shares.entry((share.partner, &share.zone)).or_insert_with(|| self.used_by(share));
            (Quantity::bytes(share.storage), *used)
        });
        let own = self.unreserved(allocation);
        let free = offer.into_iter().chain(share).map(|(limit, used)| limit.saturating_sub(used.saturating_sub(own)));
        free.min().map_or(u64::MAX, Quantity::to_units)
    }

    /// Tells the Virtual Fabric the room of the writers that have asked, or whose room has changed.
    pub(crate) fn report_room(&mut self, cx: &mut Context<'_>) {
        if !std::mem::take(&mut self.is_room_stale) {
            return;
        }
        self.report_budgets(cx);
        self.report_spare_cpu(cx);
        let mut sums = Sums::default();
        for id in self.writers.keys().copied().collect::<Vec<_>>() {
            let Some(allocation) = self.allocations.get(&id) else { continue };
            let free = self.free_for(allocation, &mut sums);
            let Some(writer) = self.writers.get_mut(&id) else { continue };
            // Bytes that were within the room stay so, whatever others have taken since.
            let permitted = writer.bytes.saturating_sub(allocation.resources.storage.to_units()).min(writer.room);
            let room = free.max(permitted);
            if writer.has_asked || writer.room != room {
                (writer.room, writer.has_asked) = (room, false);
                cx.emit(Effect::Vfabric(ToVfabric::Room { allocation: id, bytes: room }));
            }
        }
    }
}

/// Returns whether the owner of kept data has had this much storage before, or may have.
fn is_assured(kept: &Allocation, wanted: Quantity) -> bool {
    wanted <= kept.custody.assured.max(kept.resources.storage) || kept.kept.is_some_and(|it| it.expiry == Expiry::Never)
}

fn sum(amounts: impl Iterator<Item = Quantity>) -> Quantity {
    amounts.fold(Quantity::ZERO, Quantity::saturating_add)
}
