//! Tables and counts for other crates.

use kernel::{AllocationId, ContractId, Key, NodeId, Resources, Time};
use manager_messages::{Holder, RemoteData};
use rear_proto::user::UserName;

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

    /// Returns the live contracts and the most recently ended ones, sorted by id.
    pub fn contracts(&self) -> impl Iterator<Item = ContractView> + '_ {
        self.contracts.iter().map(ContractView::from)
    }

    /// Returns one contract.
    pub fn contract(&self, id: &ContractId) -> Option<ContractView> {
        self.contracts.get(id).map(ContractView::from)
    }

    /// Returns whether a contract's other party is missing keepalives, and will count as lost if that continues.
    pub fn misses_keepalives(&self, now: Time, contract: &ContractId) -> bool {
        let is_live = self.agenda.expiries.at(&Expiry::Lease(*contract)).is_some();
        if !is_live {
            return false;
        }

        // Three keepalives are sent in each lease, so after half a lease of silence at least one is missing.
        let silence = now.since(self.contracts.last_seen(&self.me, &self.agenda, contract));
        silence > self.me.config.lease.divided(2)
    }

    /// Returns whether the other end of a contract's channel is in another domain.
    pub fn is_abroad(&self, contract: &ContractId) -> bool {
        self.contracts.get(contract).is_some_and(|entry| entry.record.abroad)
    }

    /// Returns the node that really provides a bought contract, as far as this node may know.
    pub fn provider(&self, contract: &ContractId) -> Option<NodeId> {
        Some(self.contracts.get(contract)?.provider(self.me.domain))
    }

    /// Returns the user that the order of a contract names, if both ends are in this domain.
    pub fn named_user(&self, contract: &ContractId) -> Option<UserName> {
        let entry = self.contracts.get(contract)?;
        if entry.record.abroad {
            return None;
        }
        self.me.user_of(&entry.order)
    }

    /// Returns an id for the node that uses a sold contract, even through relays. The id stays the same for that node's
    /// later contracts. `None` if the buyer is a relay that hasn't identified the node.
    pub fn end_borrower(&self, contract: &ContractId) -> Option<Key> {
        let order = &self.contracts.get(contract)?.order;
        let node = match order.options.holder {
            Some(holder) => holder.node.0,
            None if order.options.is_for_itself => Default::default(),
            None => return None,
        };

        // The id also depends on the buyer and the partner, so that neither can pose as another buyer or partner.
        let partner = match &order.options.share {
            Some(share) => share.partner.0,
            None => Default::default(),
        };
        Some(Key::derive("end customer", &[order.buyer.as_bytes(), &partner, &node]))
    }

    /// Does the same for the user at that node. Without a user, the node counts as one.
    pub fn end_user(&self, contract: &ContractId) -> Option<Key> {
        let node = self.end_borrower(contract)?;
        let order = &self.contracts.get(contract)?.order;
        let holder = order.options.holder.unwrap_or_else(|| Holder::new(order.buyer, order.options.user));
        if holder.is_of(None) {
            return Some(node);
        }
        Some(Key::derive("end user", &[node.as_bytes(), holder.user.as_bytes()]))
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
        Some(self.contracts.get(contract)?.record.pairing?.other)
    }

    /// Returns the name by which later orders find the data of a sold contract.
    pub fn data_name(&self, contract: &ContractId) -> Option<AllocationId> {
        self.contracts.get(contract).map(|entry| data_name(&entry.order))
    }

    /// Returns what a later order needs to find the data of a bought contract. An order doesn't record the offer's
    /// origin, so the offer's id takes its place.
    pub fn remote_data(&self, contract: &ContractId) -> Option<RemoteData> {
        let order = &self.contracts.get(contract)?.order;
        Some(RemoteData { origin: order.flavour, channel: order.channel() })
    }

    /// Returns the orders of other nodes that still exist here. Each is identified by the id that an allocation of type
    /// Node would have for it, even at a relay.
    pub fn orders(&self) -> impl Iterator<Item = AllocationId> {
        self.seller.sales().names().map(node)
    }

    /// Returns the holds that this node has given or received, including those that ended recently.
    pub fn reservations(&self, now: Time) -> impl Iterator<Item = ReservationView> + '_ {
        self.holds.iter().filter_map(move |(name, hold)| ReservationView::of(now, name, hold))
    }

    /// Returns the number of unfinished tasks: pending requests, sales that are ending, and unanswered RELEASEs.
    pub fn unsettled(&self) -> usize {
        let releases = self.releases.unsettled();
        self.seller.sales().unsettled() + self.buyer.orders().pending_count() + releases + self.renewals.count()
    }
}
