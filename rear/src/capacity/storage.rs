//! The accounts of storage. Reserved storage counts in full; kept data, and files beyond a reservation, by their real bytes.
//!
//! A shortage refuses new volumes and limits further writing. It never deletes data, or keeps an owner from it.

mod budgets;

use std::collections::BTreeMap;

use kernel::{AllocationId, DomainKey, FlavourId, NodeId, Quantity};
use manager_messages::{Customer, Share, ToVfabric};
use rear_proto::{Code, Flavour, Refusal, operator::ZoneId};

use super::{allocations::Allocations, consumer::Consumer, offers::Offers};
use crate::{
    allocation::{Allocation, Expiry, Status},
    config::Config,
    messages::{Context, Effect},
    preemption::sum,
};

/// Maximum number of kept allocations: each has a row, even if it takes no storage.
const MAX_KEPT: u64 = 4096;

/// A limit on kept data that has been passed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Excess {
    /// The data takes more than its part of the offer with this name.
    Storage(String),
    /// There are at least this many kept allocations.
    Number(u64),
}

#[derive(Debug, Default)]
pub(crate) struct Storage {
    /// The part of an offer's storage that kept data may take, in per cent.
    kept_storage: u64,
    writers: BTreeMap<AllocationId, Writer>,
    /// The allocations in use whose partners have a storage limit.
    occupants: BTreeMap<AllocationId, budgets::Occupant>,
}

/// An allocation whose workloads may write beyond its storage.
#[derive(Debug)]
struct Writer {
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

impl Storage {
    pub(super) fn new(config: &Config) -> Self {
        Self { kept_storage: config.kept_storage.min(100), ..Self::default() }
    }

    /// Returns the storage that is available to an order, which may return to `kept` data.
    ///
    /// # Errors
    /// `QuotaExceeded` if its customer has or keeps too much.
    pub(super) fn storage_for(
        &self,
        offers: &Offers,
        allocations: &Allocations,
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
            Consumer::Local { .. } => (Keeper::Node(offers.me()), None),
        };
        match kept {
            Some(kept) if is_assured(kept, wanted) => return Ok(offered.available.storage.max(wanted)),
            Some(_) => {}
            None => self.check_kept(offers, allocations, &offered.id, wanted, keeper)?,
        }
        let own = kept.map_or(Quantity::ZERO, |kept| kept.resources.storage);
        if let Some(share) = share.filter(|_| !wanted.is_zero()) {
            let limit = Quantity::bytes(share.storage);
            let used = used_by(allocations, share)
                .max(self.occupied_by(allocations, share.partner, &share.zone))
                .saturating_sub(own);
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
            Some(_) => offered.base.storage.saturating_sub(allocations.used(&offered.id).storage.saturating_sub(own)),
            None => offered.available.storage,
        })
    }

    /// Beyond a limit on kept data, refuses those who have at least an equal part of that limit.
    fn check_kept(
        &self,
        offers: &Offers,
        allocations: &Allocations,
        flavour: &FlavourId,
        wanted: Quantity,
        keeper: Keeper,
    ) -> Result<(), Refusal> {
        let keeps_most = |limit: u64, amounts: &mut dyn Iterator<Item = (&Allocation, u64)>| {
            let mut sums = BTreeMap::<Keeper, u64>::new();
            for (allocation, amount) in amounts.filter(|(_, amount)| *amount > 0) {
                let sum = sums.entry(Keeper::of(offers.me(), allocation)).or_default();
                *sum = sum.saturating_add(amount);
            }
            sums.get(&keeper).is_some_and(|own| *own >= limit / sums.len() as u64)
        };
        let mut sizes = allocations.kept_of(flavour).map(|it| (it, it.resources.storage.to_units()));
        let refused = if keeps_too_many(allocations) && keeps_most(MAX_KEPT, &mut allocations.kept().map(|it| (it, 1)))
        {
            "workloads"
        } else if !wanted.is_zero()
            && self.exceeded_part(offers, allocations, flavour).is_some_and(|limit| keeps_most(limit, &mut sizes))
        {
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
    pub(crate) fn excesses(&self, offers: &Offers, allocations: &Allocations) -> impl Iterator<Item = Excess> {
        let offers = offers.all().filter(|(id, _)| self.exceeded_part(offers, allocations, id).is_some());
        let number = keeps_too_many(allocations).then_some(Excess::Number(MAX_KEPT));
        offers.map(|(_, own)| Excess::Storage(own.offer.name.clone())).chain(number)
    }

    /// Returns the bytes that kept data may take of an offer, if it takes more.
    fn exceeded_part(&self, offers: &Offers, allocations: &Allocations, flavour: &FlavourId) -> Option<u64> {
        let limit = offered_storage(offers, flavour)?.to_units().saturating_mul(self.kept_storage) / 100;
        (sum(allocations.kept_of(flavour).map(|data| data.resources)).storage.to_units() > limit).then_some(limit)
    }

    /// Follows an allocation whose workloads have this many bytes on the disk.
    pub(super) fn note_writer(&mut self, id: AllocationId, bytes: u64) {
        // Workloads may always start with the files that they have.
        self.writers.entry(id).or_insert(Writer { room: bytes, has_asked: true }).has_asked = true;
    }

    pub(super) fn forget(&mut self, id: &AllocationId) {
        self.writers.remove(id);
        self.occupants.remove(id);
    }

    pub(crate) fn storage_limit(&self, offers: &Offers, allocations: &Allocations, allocation: &Allocation) -> u64 {
        let reserved = allocation.resources.storage.to_units();
        let most = reserved.saturating_add(free_for(offers, allocations, allocation, &mut Sums::default()));
        most.min(self.left_for(allocations, allocation)).max(reserved)
    }

    /// Tells the Virtual Fabric the room of the writers that have asked, or whose room has changed.
    pub(super) fn report_room(&mut self, cx: &mut Context<'_>, offers: &Offers, allocations: &Allocations) {
        let mut sums = Sums::default();
        for (&id, writer) in &mut self.writers {
            let Some(allocation) = allocations.get(&id) else { continue };
            let free = free_for(offers, allocations, allocation, &mut sums);
            // Bytes that were within the room stay so, whatever others have taken since.
            let permitted =
                allocations.written(&id).saturating_sub(allocation.resources.storage.to_units()).min(writer.room);
            let room = free.max(permitted);
            if writer.has_asked || writer.room != room {
                *writer = Writer { room, has_asked: false };
                cx.emit(Effect::Vfabric(ToVfabric::Room { allocation: id, bytes: room }));
            }
        }
    }
}

impl Keeper {
    fn of(me: NodeId, allocation: &Allocation) -> Self {
        let node = allocation.role.buyer().or_else(|| allocation.is_local().then_some(me));
        allocation.share().map(|share| Self::Partner(share.partner)).or(node.map(Self::Node)).unwrap_or(Self::Unknown)
    }
}

fn keeps_too_many(allocations: &Allocations) -> bool {
    allocations.living().len() as u64 >= MAX_KEPT && allocations.kept().count() as u64 >= MAX_KEPT
}

/// Returns the storage of an offer, if it states any.
fn offered_storage(offers: &Offers, flavour: &FlavourId) -> Option<Quantity> {
    offers.get(flavour).map(|offer| offer.base.storage).filter(|storage| !storage.is_zero())
}

/// Returns the storage that a partner has on this machine. A sale that is ending may have yielded to the next order.
fn used_by(allocations: &Allocations, share: &Share) -> Quantity {
    let own = allocations.living().filter(|it| it.share().is_some_and(|other| other.is_same(share)));
    let staying = own.filter(|sale| sale.status != Status::Released);
    staying
        .map(|sale| sale.resources.storage.saturating_add(allocations.unreserved(sale)))
        .fold(Quantity::ZERO, Quantity::saturating_add)
}

/// Returns the bytes that its offer and its share leave for an allocation, beyond its storage.
fn free_for<'a>(offers: &Offers, allocations: &Allocations, allocation: &'a Allocation, sums: &mut Sums<'a>) -> u64 {
    let offer = allocation.role.flavour().and_then(|flavour| {
        let limit = offered_storage(offers, &flavour)?;
        Some((limit, *sums.of_offers.entry(flavour).or_insert_with(|| allocations.used(&flavour).storage)))
    });
    let share = allocation.share().map(|share| {
        let used = sums.of_shares.entry((share.partner, &share.zone)).or_insert_with(|| used_by(allocations, share));
        (Quantity::bytes(share.storage), *used)
    });
    let own = allocations.unreserved(allocation);
    let free = offer.into_iter().chain(share).map(|(limit, used)| limit.saturating_sub(used.saturating_sub(own)));
    free.min().map_or(u64::MAX, Quantity::to_units)
}

/// Returns whether the owner of kept data has had this much storage before, or may have.
fn is_assured(kept: &Allocation, wanted: Quantity) -> bool {
    wanted <= kept.custody.assured.max(kept.resources.storage) || kept.kept.is_some_and(|it| it.expiry == Expiry::Never)
}
