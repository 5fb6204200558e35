//! Tables and counts for other crates.

use kernel::{AllocationId, ContractId, Key, Resources, Time};
use manager_messages::RemoteData;
use rear_proto::{
    extensions::{
        Extended as _,
        order::{HOLDER, OWN, SHARE},
    },
    user::UserName,
};

use super::Manager;
use crate::{
    agenda::Expiry,
    allocation::{data_name, node},
    usage::Usage,
    view::{ContractView, ReservationView},
};

impl Manager {
    /// Returns the usage that this node has counted.
    pub const fn usage(&self) -> &Usage {
        &self.usage
    }

    /// Returns whether this node's disk has room for new promises.
    pub const fn has_disk_space(&self) -> bool {
        self.me.has_disk_space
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
        let is_live = self.agenda.expiries.at(&Expiry::Lease(*contract)).is_some();
        is_live
            && now.since(self.contracts.last_seen(&self.me, &self.agenda, contract)) > self.me.config.lease.divided(2)
    }

    /// Returns whether the other end of a contract's channel is in another domain.
    pub fn is_abroad(&self, contract: &ContractId) -> bool {
        self.contracts.get(contract).is_some_and(|entry| entry.record.abroad)
    }

    /// Returns the user that the order of a contract names, if both ends are in this domain.
    pub fn named_user(&self, contract: &ContractId) -> Option<UserName> {
        self.me.user_of(&self.contracts.get(contract).filter(|entry| !entry.record.abroad)?.order)
    }

    /// Returns an id of the node that uses a sold contract, which is the same for its later ones. `None` if a relay hasn't named it.
    pub fn end_customer(&self, contract: &ContractId) -> Option<Key> {
        let order = &self.contracts.get(contract)?.order;
        let node = order.get(HOLDER).map(|(_, node)| node.0).or_else(|| order.has(OWN).then(Default::default))?;
        // Neither a buyer nor a partner can speak for another one.
        let partner = order.get(SHARE).map(|(partner, ..)| partner.0).unwrap_or_default();
        Some(Key::derive("end customer", &[order.buyer.as_bytes(), &partner, &node]))
    }

    /// Returns the resources that other members have ordered for a user from or through this node.
    pub fn sold_to(&self, user: UserName) -> Resources {
        self.seller.sold_to(&self.me, &self.holds, &self.contracts, user)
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
        self.seller.sales().names().map(node)
    }

    /// Returns the holds given and taken, with those that ended lately.
    pub fn reservations(&self, now: Time) -> impl Iterator<Item = ReservationView> + '_ {
        self.holds.iter().filter_map(move |(name, hold)| ReservationView::of(now, name, hold))
    }

    /// Returns the number of unfinished tasks: pending requests, sales that are ending, and unanswered RELEASEs.
    pub fn unsettled(&self) -> usize {
        let releases = self.releases.unsettled();
        self.seller.sales().unsettled() + self.buyer.orders().pending_count() + releases + self.renewals.count()
    }
}
