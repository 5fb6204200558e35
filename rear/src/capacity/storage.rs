//! The accounts of storage. Reserved storage counts in full. Kept data, and files beyond a reservation, count by their
//! real size.
//!
//! A shortage of storage refuses new volumes and limits further writing. It never deletes data, and never keeps a
//! borrower from its data. A *share* is a partner's terms in a zone, which may include a storage limit.

mod budgets;

use std::collections::BTreeMap;

use kernel::{AllocationId, DomainKey, FlavourId, NodeId, Quantity};
use manager_messages::{Borrower, Share, ToVfabric};
use rear_proto::{Code, Flavour, Refusal, operator::ZoneId};

use super::{allocations::Allocations, offers::Offers, taker::Taker};
use crate::{
    allocation::{Allocation, Expiry, Status},
    config::Config,
    messages::{Context, Effect},
    preemption::sum,
};

/// Maximum number of kept allocations. A limit is needed because each has a row, even if it takes no storage.
const MAX_KEPT: u64 = 4096;

/// A limit on kept data that has been exceeded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Excess {
    /// Kept data takes more than the permitted percentage of the storage in the offer with this name.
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
    /// The most bytes that the workloads may have beyond the reserved storage.
    room: u64,
    /// Whether the Virtual Fabric waits to be told the room.
    has_asked: bool,
}

/// The party that kept data counts for. Once there is too much kept data, only the parties that keep at least an equal
/// part are refused, so that one borrower's data can't lock out all the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum DataOwner {
    Partner(DomainKey),
    Node(NodeId),
    Unknown,
}

/// A cache of the storage in use, so that it is added up only once for each offer and each share.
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
    /// `QuotaExceeded` if the order exceeds its borrower's storage limit, or if the borrower keeps too much data here.
    pub(super) fn storage_for(
        &self,
        offers: &Offers,
        allocations: &Allocations,
        offered: &Flavour,
        wanted: Quantity,
        taker: Taker<'_>,
        kept: Option<&Allocation>,
    ) -> Result<Quantity, Refusal> {
        let (data_owner, share) = match taker {
            Taker::Remote { borrower: Borrower::Partner(share), .. } => {
                (DataOwner::Partner(share.partner), Some(share))
            }
            Taker::Remote { buyer, .. } => (DataOwner::Node(buyer), None),
            Taker::Local { .. } => (DataOwner::Node(offers.me()), None),
        };
        match kept {
            // A returning borrower always gets the storage that it had before, whatever has been sold since.
            Some(kept) if is_assured(kept, wanted) => return Ok(offered.available.storage.max(wanted)),
            Some(_) => {}
            None => self.check_kept(offers, allocations, &offered.id, wanted, data_owner)?,
        }

        // The order takes the place of the kept data, so the data must not count against the order.
        let own = kept.map_or(Quantity::ZERO, |kept| kept.resources.storage);
        if let Some(share) = share
            && !wanted.is_zero()
        {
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

        let is_data_in_this_offer = kept.is_some_and(|kept| kept.role.flavour() == Some(offered.id));
        if !is_data_in_this_offer {
            return Ok(offered.available.storage);
        }
        let used_by_others = allocations.used(&offered.id).storage.saturating_sub(own);
        Ok(offered.base.storage.saturating_sub(used_by_others))
    }

    /// Checks a new order against the limits on kept data. Once a limit is exceeded, only the borrowers who keep the
    /// most are refused.
    fn check_kept(
        &self,
        offers: &Offers,
        allocations: &Allocations,
        flavour: &FlavourId,
        wanted: Quantity,
        data_owner: DataOwner,
    ) -> Result<(), Refusal> {
        let me = offers.me();
        let counts = allocations.kept().map(|data| (DataOwner::of(me, data), 1));
        let sizes =
            allocations.kept_of(flavour).map(|data| (DataOwner::of(me, data), data.resources.storage.to_units()));

        let refused = if keeps_too_many(allocations) && data_owner.has_equal_part(MAX_KEPT, counts) {
            "workloads"
        } else if !wanted.is_zero()
            && let Some(limit) = self.exceeded_part(offers, allocations, flavour)
            && data_owner.has_equal_part(limit, sizes)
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

    /// Returns the limits on kept data that have been exceeded.
    pub(crate) fn excesses(&self, offers: &Offers, allocations: &Allocations) -> impl Iterator<Item = Excess> {
        let mut excesses = Vec::new();
        for (id, own) in offers.all() {
            if self.exceeded_part(offers, allocations, id).is_some() {
                excesses.push(Excess::Storage(own.offer.name.clone()));
            }
        }
        if keeps_too_many(allocations) {
            excesses.push(Excess::Number(MAX_KEPT));
        }
        excesses.into_iter()
    }

    /// Returns the most bytes that kept data may take of an offer, but only if the data exceeds that limit.
    fn exceeded_part(&self, offers: &Offers, allocations: &Allocations, flavour: &FlavourId) -> Option<u64> {
        let limit = offered_storage(offers, flavour)?.to_units().saturating_mul(self.kept_storage) / 100;
        let kept = sum(allocations.kept_of(flavour).map(|data| data.resources)).storage;
        if kept.to_units() > limit { Some(limit) } else { None }
    }

    /// Notes that an allocation's workloads have this many bytes on the disk, and that the Virtual Fabric waits to be
    /// told their room.
    pub(super) fn note_writer(&mut self, id: AllocationId, bytes: u64) {
        // Workloads may always start with the files that they have, so the first room covers those files.
        let writer = self.writers.entry(id).or_insert(Writer { room: bytes, has_asked: true });
        writer.has_asked = true;
    }

    pub(super) fn forget(&mut self, id: &AllocationId) {
        self.writers.remove(id);
        self.occupants.remove(id);
    }

    /// Returns the most bytes that an allocation may have on the disk, which is never less than it has reserved.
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
            // Bytes that were written within the room stay permitted, whatever other allocations have taken since.
            let unreserved = allocations.written(&id).saturating_sub(allocation.resources.storage.to_units());
            let permitted = unreserved.min(writer.room);
            let room = free.max(permitted);
            if writer.has_asked || writer.room != room {
                *writer = Writer { room, has_asked: false };
                cx.emit(Effect::Vfabric(ToVfabric::Room { allocation: id, bytes: room }));
            }
        }
    }
}

impl DataOwner {
    /// Returns the party whose part of the kept data an allocation counts towards. A partner is one party, whichever
    /// of its supernodes has ordered, so it gets no larger part by having more of them.
    fn of(me: NodeId, allocation: &Allocation) -> Self {
        if let Some(share) = allocation.share() {
            Self::Partner(share.partner)
        } else if let Some(buyer) = allocation.role.buyer() {
            Self::Node(buyer)
        } else if allocation.is_local() {
            Self::Node(me)
        } else {
            Self::Unknown
        }
    }

    /// Returns whether this party has at least the part of `limit` that it would get if all parties shared it equally.
    /// `amounts` has an entry for each kept allocation.
    fn has_equal_part(self, limit: u64, amounts: impl Iterator<Item = (Self, u64)>) -> bool {
        let mut sums = BTreeMap::<Self, u64>::new();
        for (data_owner, amount) in amounts.filter(|(_, amount)| *amount > 0) {
            let sum = sums.entry(data_owner).or_default();
            *sum = sum.saturating_add(amount);
        }
        sums.get(&self).is_some_and(|own| *own >= limit / sums.len() as u64)
    }
}

fn keeps_too_many(allocations: &Allocations) -> bool {
    // The first test is cheap, and nearly always saves counting.
    allocations.living().len() as u64 >= MAX_KEPT && allocations.kept().count() as u64 >= MAX_KEPT
}

/// Returns the storage of an offer, if it states any.
fn offered_storage(offers: &Offers, flavour: &FlavourId) -> Option<Quantity> {
    offers.get(flavour).map(|offer| offer.base.storage).filter(|storage| !storage.is_zero())
}

/// Returns the storage that a partner has on this machine. Released sales don't count, because their quota may already
/// have gone to the next order.
fn used_by(allocations: &Allocations, share: &Share) -> Quantity {
    let own = allocations.living().filter(|sale| sale.share().is_some_and(|other| other.is_same(share)));
    let staying = own.filter(|sale| sale.status != Status::Released);
    staying
        .map(|sale| sale.resources.storage.saturating_add(allocations.unreserved(sale)))
        .fold(Quantity::ZERO, Quantity::saturating_add)
}

/// Returns the bytes that an allocation may have beyond its reserved storage, as limited by its offer and by its share.
fn free_for<'a>(offers: &Offers, allocations: &Allocations, allocation: &'a Allocation, sums: &mut Sums<'a>) -> u64 {
    // The sums include what the allocation itself has written, which must not reduce its own room.
    let own = allocations.unreserved(allocation);
    let mut free = u64::MAX;

    if let Some(flavour) = allocation.role.flavour()
        && let Some(limit) = offered_storage(offers, &flavour)
    {
        let used = *sums.of_offers.entry(flavour).or_insert_with(|| allocations.used(&flavour).storage);
        free = limit.saturating_sub(used.saturating_sub(own)).to_units();
    }

    if let Some(share) = allocation.share() {
        let limit = Quantity::bytes(share.storage);
        let used = *sums.of_shares.entry((share.partner, &share.zone)).or_insert_with(|| used_by(allocations, share));
        free = free.min(limit.saturating_sub(used.saturating_sub(own)).to_units());
    }
    free
}

/// Returns whether the owner of kept data has had this much storage before, or may have had it.
fn is_assured(kept: &Allocation, wanted: Quantity) -> bool {
    let had_before = kept.custody.assured.max(kept.resources.storage);
    // Data that never expires was found on the disk, and nobody knows how much storage its owner had.
    let are_terms_unknown = kept.kept.is_some_and(|data| data.expiry == Expiry::Never);
    wanted <= had_before || are_terms_unknown
}
