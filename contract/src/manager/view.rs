//! Tables and counts for other crates.

use kernel::{AllocationId, ContractId, Time};
use manager_messages::RemoteData;
use rear_proto::user::UserName;

use super::Manager;
use crate::{
    allocation::{data_name, node},
    timers::Expiry,
    view::{ContractView, ReservationView},
};

impl Manager {
    /// Returns whether this node's disk has room for new promises.
    pub const fn has_disk_space(&self) -> bool {
        self.storage
    }

    /// Returns the live contracts and those that ended last, by id.
    pub fn contracts(&self) -> impl Iterator<Item = ContractView> + '_ {
        self.contracts.iter().map(ContractView::from)
    }

    /// Returns one contract.
    pub fn contract(&self, id: &ContractId) -> Option<ContractView> {
        self.contracts.get(id).map(ContractView::from)
    }

    /// Returns whether a contract's other party misses keepalives, so that it will count as lost. A lease lasts for three of
    /// them.
    pub fn misses_keepalives(&self, now: Time, contract: &ContractId) -> bool {
        let is_live = self.expiries.at(&Expiry::Lease(*contract)).is_some();
        is_live && now.since(self.last_seen(contract)) > self.config.lease.divided(2)
    }

    /// Returns whether the other end of a contract's channel is in another domain.
    pub fn is_abroad(&self, contract: &ContractId) -> bool {
        self.contracts.get(contract).is_some_and(|entry| entry.record.abroad)
    }

    /// Returns the user that the order of a contract names, if both ends are in this domain.
    pub fn named_user(&self, contract: &ContractId) -> Option<UserName> {
        self.user_of(&self.contracts.get(contract).filter(|entry| !entry.record.abroad)?.order)
    }

    /// Returns when a contract's term ends, by this node's clock.
    pub fn term_end(&self, contract: &ContractId) -> Option<Time> {
        Some(self.contracts.get(contract)?.ends())
    }

    /// At a relay: returns the contract that is joined with this one.
    pub fn joined_with(&self, contract: &ContractId) -> Option<ContractId> {
        Some(self.contracts.get(contract)?.record.link?.other)
    }

    /// Returns the name by which later orders find the data of a sold contract.
    pub fn data_name(&self, contract: &ContractId) -> Option<AllocationId> {
        self.contracts.get(contract).map(|entry| data_name(&entry.order))
    }

    /// Returns the way to the data of a bought contract. Orders have no origin, so the offer's id takes its place.
    pub fn remote_data(&self, contract: &ContractId) -> Option<RemoteData> {
        let order = &self.contracts.get(contract)?.order;
        Some(RemoteData { origin: order.flavour, channel: order.channel() })
    }

    /// Returns the orders that still exist here, by the id that an allocation of type Node has for them, even at a
    /// relay.
    pub fn orders(&self) -> impl Iterator<Item = AllocationId> {
        self.sales.names().map(node)
    }

    /// Returns the holds given and taken, with those that ended lately.
    pub fn reservations(&self, now: Time) -> impl Iterator<Item = ReservationView> + '_ {
        self.holds.iter().filter_map(move |(name, hold)| ReservationView::of(now, name, hold))
    }

    /// Returns the number of unfinished tasks: pending requests, sales that are ending, and unanswered RELEASEs.
    pub fn unsettled(&self) -> usize {
        let releases = self.pending_releases.values().filter(|pending| !pending.is_overdue).count();
        self.sales.unsettled() + self.own_orders.pending_count() + releases + self.renewing.len()
    }
}
