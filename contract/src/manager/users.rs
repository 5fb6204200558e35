//! The users behind orders: who they are, what the next hop learns about them, and whether they stay within their limits.

use kernel::{ContractId, Key, Resource, Resources};
use manager_messages::Holder;
use rear_proto::{
    Code, Order, Refusal,
    extensions::{
        Extended as _,
        order::{HOLDER, OWN, SHARE, USER},
    },
    local::Caller,
    user::UserName,
};

use super::{Manager, admit::orders_for_others};
use crate::{
    record::OrderName,
    sales::{PendingReserve, Phase},
};

impl Manager {
    /// Returns the user of an order from this domain. A member's invitation counts even if the order names nobody.
    pub(super) fn user_of(&self, order: &Order) -> Option<UserName> {
        self.roster.users.get(&order.buyer).copied().or_else(|| order.get(USER))
    }

    /// Returns who is behind an order. Only supernodes may speak for other nodes.
    pub(super) fn holder_of(&self, pending: &PendingReserve) -> Option<Holder> {
        let order = pending.order.claimed()?;
        let stated = order.get(HOLDER).filter(|_| orders_for_others(&pending.caller));
        let member = || (!pending.abroad).then(|| Holder::new(order.buyer, self.user_of(order)));
        stated.map(|(user, node)| Holder { user, node }).or_else(member)
    }

    /// Returns an id of the node that uses a sold contract, which is the same for its later ones. `None` if a relay hasn't named it.
    pub fn end_customer(&self, contract: &ContractId) -> Option<Key> {
        let order = &self.contracts.get(contract)?.order;
        let node = order.get(HOLDER).map(|(_, node)| node.0).or_else(|| order.has(OWN).then(Default::default))?;
        // Neither a buyer nor a partner can speak for another one.
        let partner = order.get(SHARE).map(|(partner, ..)| partner.0).unwrap_or_default();
        Some(Key::derive("end customer", &[order.buyer.as_bytes(), &partner, &node]))
    }

    /// Tells a seller who is behind an order. Another domain gets ids that it can't trace to a name, or compare with other sellers'.
    pub(super) fn add_holder(&self, order: &mut Order, holder: Holder, is_abroad: bool) {
        let hide = |id: Key| {
            let secret = self.signer.derive("tombolo holder 1", &[id.as_bytes(), order.seller.as_bytes()]);
            Key::derive("holder", &[&secret])
        };
        let ids = if is_abroad { (hide(holder.user), hide(holder.node)) } else { (holder.user, holder.node) };
        order.set(HOLDER, &ids);
    }

    /// Checks that a member's order is for its own user, and fits that user's limit beside the other sales of this node.
    pub(super) fn check_user(&self, caller: &Caller, order: &Order) -> Result<(), Refusal> {
        let Some(user) = self.user_of(order).filter(|_| matches!(caller, Caller::Member(_))) else { return Ok(()) };
        if let Some(claimed) = order.get(USER).filter(|claimed| *claimed != user) {
            let text = format!("the borrower's node was invited for user {user}, so it can't order for user {claimed}");
            return Err(Refusal::new(Code::NotShared, text));
        }
        let Some(limit) = self.roster.limits.get(&user) else { return Ok(()) };
        let left = limit.saturating_sub(&self.sold_to(user));
        // A lower limit must not keep users from their data.
        let counts = |it: &Resource| *it != Resource::Storage || !order.returns();
        let Some(resource) = Resource::ALL.into_iter().filter(counts).find(|it| order.partition.of(*it) > left.of(*it))
        else {
            return Ok(());
        };
        Err(Refusal::new(
            Code::QuotaExceeded,
            format!("it would exceed {user}'s {resource} limit of {}", limit.of(resource)),
        ))
    }

    /// Returns the resources that other members have ordered for a user from or through this node.
    pub fn sold_to(&self, user: UserName) -> Resources {
        let orders = self.sales.names().filter_map(|name| self.domestic_order(name));
        orders
            .filter(|order| self.user_of(order) == Some(user))
            .fold(Resources::default(), |sum, order| sum.saturating_add(&order.partition))
    }

    /// Returns the order of a sale to this domain, unless the sale is ending.
    fn domestic_order(&self, name: &OrderName) -> Option<&Order> {
        match &self.sales.get(name)?.phase {
            Phase::Requested(pending) => pending.order.claimed().filter(|_| !pending.abroad),
            Phase::Held | Phase::Purchasing(_) => {
                self.holds.get(name).filter(|it| !it.abroad)?.reserved.claimed()?.order.claimed()
            }
            Phase::Live(contract) => Some(&self.contracts.get(contract).filter(|it| !it.record.abroad)?.order),
            Phase::Ending(_) => None,
        }
    }
}
