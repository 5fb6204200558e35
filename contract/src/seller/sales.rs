//! Sales: orders that other nodes placed here, from the first RESERVE until their capacity is free again.

use std::collections::{BTreeMap, BTreeSet};

use kernel::{AllocationId, ClockCorrection, ContractId, Digest, Key, NodeId, Rebase, Span, Time, rebase};
use manager_messages::Holder;
use rear_proto::{
    Code, Endorsement, Order, Purchase, Refusal, Signed, Trace,
    contract::{LATEST_START, PurchasedHold},
    local::Caller,
    membership::Role,
    message::EndReason,
};

use crate::{
    record::{HoldRecord, OrderName},
    refusals::CLOCK_REMEDY,
    relay::{BackOrder, ForwardedPurchase},
    this_node::ThisNode,
    waiters::Waiters,
};

/// The sales of a node.
#[derive(Debug, Default)]
pub(crate) struct Sales {
    by_name: BTreeMap<OrderName, Sale>,
    by_allocation: BTreeMap<AllocationId, OrderName>,
    /// Sales that are not active yet: they hold capacity that nobody pays for.
    pending: BTreeSet<OrderName>,
    /// At a relay: sales by the key of this node's own order to the next hop.
    by_back: BTreeMap<Key, OrderName>,
}

/// One order of a buyer.
#[derive(Debug)]
pub(crate) struct Sale {
    /// Digest of the order, which identifies the content of a RESERVE.
    pub(crate) order: Digest,
    pub(crate) allocation: AllocationId,
    pub(crate) phase: Phase,
    /// At a relay: this node's own order to the next hop, which backs this sale.
    pub(crate) relay: Option<BackOrder>,
    /// Whether the buyer may be a relay that has placed the order for another node.
    pub(crate) is_for_others: bool,
}

/// The progress of a sale.
#[derive(Debug)]
pub(crate) enum Phase {
    /// Waits for Discovery, REAR or the next hop.
    Requested(Box<PendingReserve>),
    /// The buyer has a hold, and can purchase it.
    Held,
    /// Waits for the next hop to turn its hold into a contract.
    Purchasing(Box<ForwardedPurchase>),
    /// The sale has become a contract.
    Live(ContractId),
    /// The sale has ended, but its capacity is not free yet. The buyer's RELEASEs get their response when it is.
    Ending(Waiters),
}

/// A RESERVE that waits for its response.
#[derive(Debug)]
pub(crate) struct PendingReserve {
    pub(crate) order: Signed<Order>,
    /// Endorses the buyer's tunnel key.
    pub(crate) endorsement: Endorsement,
    pub(crate) caller: Caller,
    /// Whether the other end of the future channel is in another domain.
    pub(crate) abroad: bool,
    pub(crate) waiters: Waiters,
    pub(crate) trace: Trace,
    pub(crate) deadline: Span,
    /// When the requester stops waiting.
    pub(crate) until: Time,
    /// The time from which the next hop's time limits count; see `ThisNode::promises_count_from`.
    pub(crate) since: Time,
    /// Whether Discovery has yet to resolve the flavour.
    pub(crate) resolving: bool,
    /// The amounts by which a standby order exceeds its partner's quota.
    pub(crate) excess: Option<Box<kernel::Resources>>,
    /// The partner that the order is for, and the label of its data.
    pub(crate) label: Option<Box<(kernel::DomainKey, Key)>>,
    /// Set if the order is released before it has a response: the reason, and the RELEASEs that wait for the capacity
    /// to be free.
    pub(crate) early_release: Option<(EndReason, Waiters)>,
}

/// What the seller needs to know in order to sign a hold or a contract.
pub(crate) struct Draft {
    /// The order as the buyer signed it.
    pub(crate) signed: Signed<Order>,
    /// The same order, decoded.
    pub(crate) order: Order,
    /// The hold and its purchase, if the contract comes from a hold.
    pub(crate) held: Option<PurchasedHold>,
    /// Whether the other end of the future channel is in another domain.
    pub(crate) abroad: bool,
    pub(crate) trace: Trace,
}

impl Draft {
    /// Returns the draft of the contract for a purchased hold.
    pub(crate) fn of_hold(hold: &HoldRecord, purchase: &Signed<Purchase>, trace: Trace) -> Option<Self> {
        let signed = hold.reserved.claimed()?.order.clone();
        let held = PurchasedHold { reserved: hold.reserved.clone(), purchase: purchase.clone() };
        Some(Self { order: signed.claimed()?.clone(), signed, held: Some(held), abroad: hold.abroad, trace })
    }

    pub(super) const fn name(&self) -> OrderName {
        OrderName { buyer: self.order.buyer, key: self.order.key }
    }
}

impl PendingReserve {
    pub(super) fn draft(&self) -> Option<Draft> {
        let order = self.order.claimed()?.clone();
        Some(Draft { signed: self.order.clone(), order, held: None, abroad: self.abroad, trace: self.trace })
    }

    /// Returns the user and the node that the order is really for. `None` if the order comes from another domain and
    /// doesn't say.
    ///
    /// Only supernodes may speak for other nodes. For any other buyer, the holder is that buyer itself.
    pub(super) fn holder(&self, me: &ThisNode) -> Option<Holder> {
        let order = self.order.claimed()?;
        match order.options.holder {
            Some(holder) if orders_for_others(&self.caller) => Some(holder),
            _ if self.abroad => None,
            _ => Some(Holder::new(order.buyer, me.user_of(order))),
        }
    }
}

rebase!(PendingReserve: since, until);

impl Rebase for Sale {
    fn rebase(&mut self, set: &ClockCorrection) {
        match &mut self.phase {
            Phase::Requested(pending) => pending.rebase(set),
            Phase::Purchasing(purchasing) => purchasing.rebase(set),
            Phase::Held | Phase::Live(_) | Phase::Ending(_) => {}
        }
    }
}

rebase!(Sales: by_name);

impl Sale {
    /// Takes the pending RESERVE out of a sale of this node's own capacity, so that the caller can answer it. The sale
    /// is left in the phase `Ending`, unless the caller moves it on.
    pub(super) fn take_request(&mut self) -> Option<PendingReserve> {
        if self.relay.is_some() || !matches!(self.phase, Phase::Requested(_)) {
            return None;
        }
        match std::mem::replace(&mut self.phase, Phase::Ending(Waiters::default())) {
            Phase::Requested(pending) => Some(*pending),
            Phase::Held | Phase::Purchasing(_) | Phase::Live(_) | Phase::Ending(_) => None,
        }
    }

    pub(crate) const fn is_ending(&self) -> bool {
        matches!(self.phase, Phase::Ending(_))
    }

    const fn is_unsettled(&self) -> bool {
        match self.phase {
            Phase::Requested(_) | Phase::Purchasing(_) | Phase::Ending(_) => true,
            Phase::Held | Phase::Live(_) => false,
        }
    }
}

impl Sales {
    pub(crate) fn get(&self, name: &OrderName) -> Option<&Sale> {
        self.by_name.get(name)
    }

    pub(super) fn get_mut(&mut self, name: &OrderName) -> Option<&mut Sale> {
        self.by_name.get_mut(name)
    }

    /// Returns the RESERVE of a sale, while it waits for its response.
    pub(super) fn request(&self, name: &OrderName) -> Option<&PendingReserve> {
        let Phase::Requested(pending) = &self.get(name)?.phase else { return None };
        Some(pending)
    }

    pub(super) fn request_mut(&mut self, name: &OrderName) -> Option<&mut PendingReserve> {
        let Phase::Requested(pending) = &mut self.get_mut(name)?.phase else { return None };
        Some(pending)
    }

    /// Moves a sale to another phase; returns the previous phase, or `None` if there is no such sale.
    pub(super) fn advance(&mut self, name: &OrderName, phase: Phase) -> Option<Phase> {
        let sale = self.get_mut(name)?;
        Some(std::mem::replace(&mut sale.phase, phase))
    }

    /// Returns the order that an allocation belongs to.
    pub(crate) fn of_allocation(&self, allocation: &AllocationId) -> Option<OrderName> {
        self.by_allocation.get(allocation).copied()
    }

    /// At a relay: returns the sale backed by this node's own order `back`, unless that sale is gone.
    pub(crate) fn by_back_order(&self, back: &Key) -> Option<OrderName> {
        self.by_back.get(back).copied()
    }

    /// Returns the orders of one buyer.
    pub(crate) fn of_buyer(&self, buyer: NodeId) -> Vec<OrderName> {
        self.by_name.range(OrderName::all_of(buyer)).map(|(name, _)| *name).collect()
    }

    /// Returns all orders that still exist here.
    pub(crate) fn names(&self) -> impl Iterator<Item = &OrderName> {
        self.by_name.keys()
    }

    /// Returns how many sales are not active yet: first the number for this buyer, then the number for all buyers.
    pub(super) fn pending(&self, buyer: NodeId) -> (usize, usize) {
        (self.pending.range(OrderName::all_of(buyer)).count(), self.pending.len())
    }

    /// Returns how many sales wait for a response, or for their capacity to be free.
    pub(crate) fn unsettled(&self) -> usize {
        self.by_name.values().filter(|sale| sale.is_unsettled()).count()
    }

    /// Adds a sale that was active, or is ending.
    pub(super) fn add(&mut self, name: OrderName, sale: Sale) {
        self.by_allocation.insert(sale.allocation, name);
        if let Some(relay) = sale.relay {
            self.by_back.insert(relay.back, name);
        }
        self.by_name.insert(name, sale);
    }

    /// Adds a sale that is not active yet.
    pub(super) fn add_pending(&mut self, name: OrderName, sale: Sale) {
        self.add(name, sale);
        self.pending.insert(name);
    }

    /// Pairs a sale with this node's own order that backs it, and gives it an allocation of type Forwarding.
    pub(super) fn set_back_order(&mut self, name: &OrderName, relay: BackOrder, allocation: AllocationId) {
        let Some(sale) = self.by_name.get_mut(name) else { return };
        self.by_allocation.remove(&sale.allocation);
        self.by_allocation.insert(allocation, *name);
        self.by_back.insert(relay.back, *name);
        sale.allocation = allocation;
        sale.relay = Some(relay);
    }

    /// Gives a sale the id of its allocation. If an earlier sale still has that allocation, this returns the earlier
    /// sale and changes nothing.
    pub(super) fn set_allocation(&mut self, name: &OrderName, allocation: AllocationId) -> Option<OrderName> {
        if let Some(earlier) = self.by_allocation.get(&allocation)
            && earlier != name
        {
            return Some(*earlier);
        }

        if let Some(sale) = self.by_name.get_mut(name) {
            self.by_allocation.remove(&sale.allocation);
            self.by_allocation.insert(allocation, *name);
            sale.allocation = allocation;
        }
        None
    }

    /// Marks a sale as active.
    pub(super) fn activate(&mut self, name: &OrderName) {
        self.pending.remove(name);
    }

    /// Starts to end a sale; returns its previous phase.
    pub(super) fn end(&mut self, name: &OrderName) -> Option<Phase> {
        self.pending.remove(name);
        self.advance(name, Phase::Ending(Waiters::default()))
    }

    /// Removes a sale that is ending; returns the callers that wait for its end.
    pub(super) fn remove_ending(&mut self, name: &OrderName) -> Option<Waiters> {
        if !self.get(name)?.is_ending() {
            return None;
        }
        match self.remove(name)?.phase {
            Phase::Ending(waiters) => Some(waiters),
            Phase::Requested(_) | Phase::Held | Phase::Purchasing(_) | Phase::Live(_) => None,
        }
    }

    pub(super) fn remove(&mut self, name: &OrderName) -> Option<Sale> {
        let sale = self.by_name.remove(name)?;
        self.by_allocation.remove(&sale.allocation);
        self.pending.remove(name);
        if let Some(relay) = sale.relay {
            self.by_back.remove(&relay.back);
        }
        Some(sale)
    }

    /// Returns whether there are no sales.
    #[cfg(test)]
    pub(crate) fn is_empty(&self) -> bool {
        let Self { by_name, by_allocation, pending, by_back } = self;
        by_name.is_empty() && by_allocation.is_empty() && pending.is_empty() && by_back.is_empty()
    }
}

/// Checks that the buyer placed the order within [`LATEST_START`] of now, in either direction.
pub(crate) fn check_age(now: Time, order: &Order) -> Result<(), Refusal> {
    let age = now.since(order.placed);
    let ahead = order.placed.since(now);
    let key = order.key;

    let text = if age > LATEST_START {
        format!("order {key} was placed {age} ago, more than the {LATEST_START} allowed: place a new order")
    } else if ahead > LATEST_START {
        format!(
            "the borrower's clock was {ahead} ahead of the provider's when order {key} was placed, more than the \
             {LATEST_START} allowed{CLOCK_REMEDY}"
        )
    } else {
        return Ok(());
    };
    Err(Refusal::new(Code::Expired, text))
}

/// Returns whether a caller also orders for other nodes.
pub(super) const fn orders_for_others(caller: &Caller) -> bool {
    matches!(caller, Caller::Partner { .. } | Caller::Member(Role::Supernode))
}
