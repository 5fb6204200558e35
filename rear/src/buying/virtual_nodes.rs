//! The allocations of type VirtualNode: the capacity that this node has bought.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{AllocationId, ContractId, Key, Span};
use manager_messages::{BoughtContract, RemoteData};

use crate::{
    allocation::{Allocation, Role, Status},
    capacity::Capacity,
    messages::Context,
};

#[derive(Debug, Default)]
pub(crate) struct VirtualNodes {
    by_order: BTreeMap<Key, AllocationId>,
    by_contract: BTreeMap<ContractId, AllocationId>,
    /// The notice of each virtual node whose contract has one.
    notices: BTreeMap<AllocationId, Span>,
    /// After a start: the virtual nodes that no contract has confirmed yet.
    unconfirmed: BTreeSet<AllocationId>,
    /// After a start: where the data of each contract is, until a request adopts the contract.
    places: BTreeMap<ContractId, RemoteData>,
}

impl VirtualNodes {
    pub(super) fn of_order(&self, key: &Key) -> Option<AllocationId> {
        self.by_order.get(key).copied()
    }

    pub(super) fn of_contract(&self, id: &ContractId) -> Option<AllocationId> {
        self.by_contract.get(id).copied()
    }

    pub(super) fn notice(&self, id: &AllocationId) -> Option<Span> {
        self.notices.get(id).copied()
    }

    /// Indexes a virtual node by its order and its contract.
    pub(crate) fn index(&mut self, allocation: &Allocation) {
        if let Role::VirtualNode { key, .. } = allocation.role {
            self.by_order.insert(key, allocation.id);
            if let Some(contract) = allocation.contract {
                self.by_contract.insert(contract, allocation.id);
            }
        }
    }

    /// Creates the allocation for a contract.
    pub(super) fn allocate(
        &mut self,
        cx: &mut Context<'_>,
        capacity: &mut Capacity,
        key: Key,
        bought: &BoughtContract,
        origin: Option<Key>,
    ) {
        let role = Role::VirtualNode { key, seller: bought.seller, price: bought.price, origin };
        let allocation = Allocation {
            contract: Some(bought.id),
            provider: Some(bought.provider),
            ..Allocation::new(bought.allocation, role, bought.partition)
        };
        self.index(&allocation);
        if let Some(notice) = bought.notice {
            self.notices.insert(bought.allocation, notice);
        }
        capacity.put(cx, allocation);
    }

    /// Removes an allocation of type VirtualNode.
    pub(crate) fn remove(&mut self, cx: &mut Context<'_>, capacity: &mut Capacity, id: AllocationId) {
        self.unconfirmed.remove(&id);
        self.notices.remove(&id);
        if let Some(freed) = capacity.free(cx, &id) {
            if let Role::VirtualNode { key, .. } = freed.role {
                self.by_order.remove(&key);
            }
            if let Some(contract) = freed.contract {
                self.by_contract.remove(&contract);
            }
        }
    }

    /// Notes where the data of bought contracts is, for the requests that adopt them.
    pub(crate) fn restore_places(&mut self, capacity: &Capacity, place: impl Fn(&ContractId) -> Option<RemoteData>) {
        self.places.clear();
        for (contract, allocation) in &self.by_contract {
            let is_for_request = origin_of(capacity, allocation).is_some();
            if is_for_request && let Some(data) = place(contract) {
                self.places.insert(*contract, data);
            }
        }
    }

    pub(super) fn take_place(&mut self, contract: &ContractId) -> Option<RemoteData> {
        self.places.remove(contract)
    }

    pub(crate) fn await_confirmation(&mut self, id: AllocationId) {
        self.unconfirmed.insert(id);
    }

    pub(super) fn is_confirmed(&self, id: &AllocationId) -> bool {
        !self.unconfirmed.contains(id)
    }

    /// After a restart: handles the confirmation that a contract still exists.
    pub(super) fn confirm(&mut self, cx: &mut Context<'_>, capacity: &mut Capacity, key: Key, bought: &BoughtContract) {
        let allocation = bought.allocation;
        self.unconfirmed.remove(&allocation);
        if let Some(notice) = bought.notice {
            self.notices.insert(allocation, notice);
        }

        if !is_virtual_node(capacity, &allocation) {
            // An allocation is stored in one batch with its contract, so it shouldn't be missing. If it is, no request
            // can claim the new allocation, whose origin is the order's key.
            self.allocate(cx, capacity, key, bought, Some(key));
        } else if let Some(stored) = capacity.allocation(&allocation).filter(|stored| stored.provider.is_none()) {
            capacity.put(cx, Allocation { provider: Some(bought.provider), ..stored.clone() });
        }
    }

    /// Stops waiting after a start, and returns the virtual nodes that no contract has confirmed.
    pub(super) fn settle(&mut self) -> BTreeSet<AllocationId> {
        self.places.clear();
        std::mem::take(&mut self.unconfirmed)
    }
}

/// Returns whether an allocation is a virtual node that has not been released.
pub(crate) fn is_virtual_node(capacity: &Capacity, id: &AllocationId) -> bool {
    capacity.allocation(id).is_some_and(|allocation| {
        matches!(allocation.role, Role::VirtualNode { .. }) && allocation.status != Status::Released
    })
}

/// Returns the key of the order with which a virtual node was bought.
pub(super) fn key_of(capacity: &Capacity, id: &AllocationId) -> Option<Key> {
    match capacity.allocation(id)?.role {
        Role::VirtualNode { key, .. } => Some(key),
        Role::Node { .. } | Role::Forwarding { .. } | Role::Local { .. } | Role::Found { .. } => None,
    }
}

/// Returns the origin of the request that a virtual node was bought for; `None` if the operator bought it.
pub(super) fn origin_of(capacity: &Capacity, id: &AllocationId) -> Option<Key> {
    match capacity.allocation(id)?.role {
        Role::VirtualNode { origin, .. } => origin,
        Role::Node { .. } | Role::Forwarding { .. } | Role::Local { .. } | Role::Found { .. } => None,
    }
}

#[cfg(test)]
mod inspection {
    impl super::VirtualNodes {
        pub(crate) fn is_empty(&self) -> bool {
            self.by_order.is_empty() && self.by_contract.is_empty()
        }
    }
}
