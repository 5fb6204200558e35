//! Read-only views of the manager's state, for the daemon and the simulator.

use kernel::{AllocationId, ContractId, DomainKey, NodeId, Quantity, RequestId, Resources, Time};
use manager_messages::{Borrower, EngineState};
use rear_proto::{Flavour, Selector, gpu::Device, lending::Closed, local::Candidate, operator::ZoneId};

use super::Manager;
use crate::{
    allocation::{Allocation, Guest, Role, Status},
    buying::{Choice, Source, probe_origin},
    capacity::{Account, Excess, StandbyOrder},
    custody,
    gpus::GpuShortage,
    lending::Lending,
    offer::Offer,
    rank::Ranked,
    rating::Rating,
    selling::Eviction,
};

impl Manager {
    /// Returns this node's own flavours, with the available capacity.
    pub fn flavours(&self) -> impl Iterator<Item = Flavour> {
        self.capacity.flavours()
    }

    /// Returns the allocations; recently freed ones come last, as `Released`.
    pub fn allocations(&self) -> impl Iterator<Item = &Allocation> {
        self.capacity.allocations().with_released()
    }

    /// Returns the allocations that are not freed, for checking invariants.
    pub fn living(&self) -> impl Iterator<Item = &Allocation> {
        self.capacity.allocations().living()
    }

    pub fn allocation(&self, id: &AllocationId) -> Option<&Allocation> {
        self.capacity.allocation(id)
    }

    /// Returns the contract that uses an allocation of this node's capacity, and the allocation's offer if that still
    /// exists. Intents of this node have no contract, and neither has kept data: the allocation's id takes its place.
    pub fn sold(&self, allocation: &AllocationId) -> Option<(ContractId, Option<&Offer>)> {
        let allocation = self.capacity.allocation(allocation)?;
        let flavour = allocation.role.flavour()?;

        let is_only_data = allocation.kept.is_some() && allocation.status != Status::Inactive;
        let contract = match allocation.contract {
            Some(contract) => contract,
            None if allocation.is_local() || is_only_data => ContractId(allocation.id.0),
            None => return None,
        };
        Some((contract, self.capacity.offers().get(&flavour)))
    }

    /// Returns the GPUs of an allocation, by their names for the container engine.
    pub fn devices_of(&self, allocation: &AllocationId) -> &[String] {
        self.capacity.allocation(allocation).map_or(&[], |allocation| &allocation.devices)
    }

    /// Returns the ratings.
    pub fn ratings(&self) -> impl Iterator<Item = (NodeId, &Rating)> {
        self.buyer.sellers().ratings().all()
    }

    /// Returns whether an offer of another node comes after all others, because its seller has not kept its word.
    pub fn is_tried_last(&self, now: Time, offer: &Flavour) -> bool {
        self.buyer.sellers().setbacks().is_last(now, Source::of(offer, self.capacity.offers().is_of_domain(offer)))
    }

    /// Ranks candidates as a request would, best first. Candidates that don't match the selector are left out.
    pub fn rank(&self, selector: &Selector, candidates: Vec<Candidate>) -> Vec<Ranked> {
        self.buyer.sellers().rank(self.capacity.offers(), selector, candidates)
    }

    /// Returns the account of each own flavour, for checking invariants.
    pub fn books(&self) -> impl Iterator<Item = Account> {
        self.capacity.books()
    }

    /// Returns the result of a request's search, if it has searched since the start of this node.
    pub fn choice(&self, request: RequestId) -> Option<Choice> {
        self.buyer.requests().get(&request)?.choice
    }

    /// Returns the number of open requests, operators' orders, standby orders, and slots that yield to standby orders.
    pub fn pending(&self) -> usize {
        self.buyer.pending() + self.capacity.queue().pending()
    }

    /// Returns the capacity of an allocation that a workload of this node is using. The hold of a probe isn't in use.
    pub fn local_use(&self, id: &AllocationId) -> Option<Resources> {
        let allocation = self.capacity.allocation(id).filter(|allocation| allocation.status == Status::Active)?;
        let Role::Local { origin, .. } = allocation.role else { return None };

        // A probe's origin is derived from the id of the allocation that it probes.
        let is_probe = self.living().any(|probed| probed.is_local() && probe_origin(&probed.id) == origin);
        if is_probe { None } else { Some(allocation.resources) }
    }

    /// Returns when a workload last asked for capacity that this node only offers on demand.
    pub const fn last_demand(&self) -> Option<kernel::Time> {
        self.capacity.last_demand()
    }

    /// Returns whether this node is being drained.
    pub fn is_draining(&self) -> bool {
        self.capacity.offers().is_draining()
    }

    /// Returns whether the offers with containers are paused, because the container engine's disk is nearly full.
    pub const fn is_engine_full(&self) -> bool {
        self.capacity.engine().is_full()
    }

    /// Returns the state of Docker or Podman, if this node uses one of them.
    pub const fn engine(&self) -> Option<&EngineState> {
        self.capacity.engine().state()
    }

    /// Returns the GPUs of this machine.
    pub fn gpus(&self) -> &[Device] {
        self.capacity.offers().devices()
    }

    /// Returns whether any of this node's offers sells this GPU.
    pub fn offers_gpu(&self, device: &Device) -> bool {
        self.capacity.offers().listed().any(|(_, offer)| offer.devices(self.gpus()).contains(&device))
    }

    /// Returns whether a GPU isn't lent because programs outside Tombolo are using it, or did a moment ago.
    pub fn withholds_gpu(&self, device: &Device) -> bool {
        self.lending().notice.is_some() && self.capacity.terms().is_used_outside(self.capacity.offers(), &device.name)
    }

    /// Returns the offers that have more GPUs than this machine can supply. Other nodes see these offers with fewer
    /// GPUs.
    pub fn gpu_shortages(&self) -> impl Iterator<Item = (&Offer, GpuShortage)> {
        let offers = self.capacity.offers();
        offers.listed().filter_map(|(_, offer)| {
            let shortage = offers.gpu_shortage(offer)?;
            Some((offer, shortage))
        })
    }

    /// Returns the terms on which this machine is lent.
    pub const fn lending(&self) -> &Lending {
        self.capacity.terms().lending()
    }

    /// Returns why nothing is lent now, and until when.
    pub const fn closed(&self) -> Option<Closed> {
        self.capacity.terms().closed()
    }

    /// Returns the terms of an allocation whose contract has a notice.
    pub fn guest(&self, id: &AllocationId) -> Option<&Guest> {
        self.capacity.allocation(id)?.guest.as_ref()
    }

    /// Returns the allocations in which other domains may run workloads. These include firm sales, but no collectors.
    pub fn guests(&self) -> impl Iterator<Item = &Allocation> {
        self.living().filter(|allocation| {
            let is_sold = allocation.role.buyer().is_some() && allocation.status != Status::Kept;
            let is_foreign = allocation.custody.borrower != Some(Borrower::Domain);
            let is_collector = allocation.guest.is_some_and(|guest| guest.is_collector);
            is_sold && is_foreign && !allocation.resources.cpu.is_zero() && !is_collector
        })
    }

    /// Returns the offered capacity that is not lent, because programs outside Tombolo use it.
    pub fn withheld(&self) -> Resources {
        self.capacity.all_withheld()
    }

    /// Returns the standby orders that this node has accepted, oldest first.
    pub fn standbys(&self) -> impl Iterator<Item = StandbyOrder> {
        self.capacity.queue().orders().copied()
    }

    /// Returns the workloads that must stay off this machine.
    pub fn evictions(&self) -> impl Iterator<Item = &Eviction> {
        self.seller.evictions().iter()
    }

    /// Returns the allocations of which only data is left.
    pub fn kept(&self) -> impl Iterator<Item = &Allocation> {
        self.capacity.allocations().kept()
    }

    /// Returns the limits on kept data that have been exceeded.
    pub fn excesses(&self) -> impl Iterator<Item = Excess> {
        self.capacity.storage().excesses(self.capacity.offers(), self.capacity.allocations())
    }

    /// Returns whether a sold contract only lets its buyer read or delete kept data.
    pub fn is_data_only(&self, contract: ContractId) -> bool {
        self.living().any(|sale| sale.contract == Some(contract) && sale.is_data_only())
    }

    /// Returns the most bytes that an allocation may have: its storage, and whatever is free in its offer and its loan.
    pub fn storage_limit(&self, id: &AllocationId) -> u64 {
        let Some(allocation) = self.allocation(id) else { return 0 };
        if allocation.status != Status::Active || allocation.is_data_only() {
            return 0;
        }
        self.capacity.storage().storage_limit(self.capacity.offers(), self.capacity.allocations(), allocation)
    }

    /// Returns the storage that a partner has reserved or filled on this machine. Running workloads are only measured
    /// if the partner has a storage limit.
    pub fn occupied_by(&self, partner: DomainKey, zone: &ZoneId) -> Quantity {
        self.capacity.storage().occupied_by(self.capacity.allocations(), partner, zone)
    }

    /// Returns the bytes that a partner has really filled on this machine, as opposed to reserved.
    pub fn filled_by(&self, partner: DomainKey, zone: &ZoneId) -> u64 {
        self.capacity.storage().filled_by(self.capacity.allocations(), partner, zone)
    }

    /// Returns whether the data of an allocation stays after its end.
    pub fn keeps_data(&self, id: &AllocationId) -> bool {
        custody::keeps_data(&self.capacity, id)
    }

    /// Returns the names by which orders find data here, each with its allocation.
    pub fn data_names(&self) -> impl Iterator<Item = (AllocationId, AllocationId)> {
        self.living().filter_map(|allocation| allocation.custody.name.map(|name| (name, allocation.id)))
    }
}
