//! The checks of a RESERVE before anything is done for it: signature, endorsement, clocks, disk, key and limits.

use kernel::{Resource, Resources, Span, Time, planted::Bug};
use rear_proto::{Code, Order, Refusal, local::Caller, message::Reserve, user::UserName};

use super::{
    Seller,
    sales::{Phase, check_age, orders_for_others},
};
use crate::{
    config::Config, contracts::Contracts, holds::Holds, messages::Incoming, record::OrderName,
    refusals::no_credentials, this_node::ThisNode,
};

impl Seller {
    /// Checks the sender of a RESERVE, its endorsement and the order's key, and that this node can make promises now.
    ///
    /// Returns the verified order, and whether the other end of the future channel is in another domain.
    pub(crate) fn admit<'a>(
        &self,
        now: Time,
        me: &ThisNode,
        Incoming { from, caller, .. }: &Incoming,
        reserve: &'a Reserve,
    ) -> Result<(&'a Order, bool), Refusal> {
        let order = reserve.order.open(from).map_err(|error| Refusal::new(Code::Malformed, error.to_string()))?;
        if order.buyer != *from || order.seller != me.id || order.buyer == order.seller {
            let text =
                format!("order {} does not name the sender as its borrower and this node as its provider", order.key);
            return Err(Refusal::new(Code::Malformed, text));
        }

        let endorser = me.verify_endorsement(&reserve.endorsement, &order.tunnel_key, from, now).map_err(|error| {
            let text = format!("order {} has no valid proof of who owns its encryption key: {error}", order.key);
            Refusal::new(Code::NotAMember, text)
        })?;
        if let Caller::Partner { domain, .. } = caller
            && endorser != *domain
        {
            let text = format!(
                "the encryption key in order {} is not certified by the domain that the order comes from",
                order.key
            );
            return Err(Refusal::new(Code::NotAMember, text));
        }

        me.check_clock(now, reserve.now)?;
        // A buyer can reach its data even if the disk is full, since deleting the data may be the way to free space.
        let returns_to_data = order.returns() && self.data_names.find(order).is_some();
        if !returns_to_data {
            me.check_storage()?;
        }

        // A repeat of an order that still has a sale is left to `repeat_reserve`.
        let name = OrderName { buyer: *from, key: order.key };
        if self.sales.get(&name).is_none()
            && !Bug::ForgetRepeats.is_active()
            && let Some(refusal) = self.keys.refusal(now, &name, &reserve.order.digest())
        {
            return Err(refusal);
        }

        let abroad = endorser != me.domain;
        Ok((order, abroad))
    }

    /// Checks a new order against all limits, and counts it towards its buyer's hourly limit.
    pub(crate) fn check_order(
        &mut self,
        now: Time,
        me: &ThisNode,
        holds: &Holds,
        contracts: &Contracts,
        caller: &Caller,
        order: &Order,
    ) -> Result<(), Refusal> {
        self.within_limits(now, me, caller, order)?;
        self.check_user(me, holds, contracts, caller, order)?;
        if !is_for_others(caller, order) {
            self.lapses.check(now, order.buyer, order.flavour)?;
        }
        self.rates.count_order(now, me, order, caller)
    }

    /// Checks an order against this node's own limits.
    fn within_limits(&self, now: Time, me: &ThisNode, caller: &Caller, order: &Order) -> Result<(), Refusal> {
        let Config { max_term, max_activate_within, pending, .. } = &me.config;
        if me.credentials.is_none() {
            return Err(no_credentials());
        }
        check_age(now, order)?;

        if order.term == Span::ZERO {
            let text = format!("order {} does not specify how long the contract should last", order.key);
            return Err(Refusal::new(Code::Malformed, text));
        }
        // Only the duration of a renewal has to fit the limit. The first term also includes the away time, so this node
        // grants a shorter first term instead of refusing the order.
        if order.renewal() > *max_term {
            let term = order.term;
            let text = format!("the requested contract duration of {term} exceeds the provider's limit of {max_term}");
            return Err(Refusal::new(Code::TooLarge, text));
        }
        if order.activate_within > *max_activate_within {
            let text = format!(
                "the borrower wants up to {} in which to start using the contract, but the provider allows at most \
                 {max_activate_within}",
                order.activate_within
            );
            return Err(Refusal::new(Code::TooLarge, text));
        }

        let (own, all) = self.sales.pending(order.buyer);
        let most = if orders_for_others(caller) { me.config.pending_per_partner } else { me.config.pending_per_buyer };
        if own >= most || all >= *pending {
            let text = format!(
                "too many reservations and contracts are waiting to be activated; {own} of them belong to this borrower"
            );
            return Err(Refusal::new(Code::Overloaded, text).retry_after(me.config.activate_within));
        }
        Ok(())
    }

    /// Checks that a member's order is for that member's own user. The order must also fit into the user's limit,
    /// together with what this node has already sold to the user.
    fn check_user(
        &self,
        me: &ThisNode,
        holds: &Holds,
        contracts: &Contracts,
        caller: &Caller,
        order: &Order,
    ) -> Result<(), Refusal> {
        if !matches!(caller, Caller::Member(_)) {
            return Ok(());
        }
        let Some(user) = me.user_of(order) else { return Ok(()) };
        if let Some(claimed) = order.options.user
            && claimed != user
        {
            let text = format!("the borrower's node was invited for user {user}, so it can't order for user {claimed}");
            return Err(Refusal::new(Code::NotShared, text));
        }

        let Some(limit) = me.roster.limits.get(&user) else { return Ok(()) };
        let left = limit.saturating_sub(&self.sold_to(me, holds, contracts, user));
        for resource in Resource::ALL {
            // Lowering a user's storage limit must not lock the user out of data that is already stored.
            let is_exempt = resource == Resource::Storage && order.returns();
            if !is_exempt && order.partition.of(resource) > left.of(resource) {
                let text = format!("it would exceed {user}'s {resource} limit of {}", limit.of(resource));
                return Err(Refusal::new(Code::QuotaExceeded, text));
            }
        }
        Ok(())
    }

    /// Returns the resources that other members have ordered for a user from or through this node.
    pub(crate) fn sold_to(&self, me: &ThisNode, holds: &Holds, contracts: &Contracts, user: UserName) -> Resources {
        let orders = self.sales.names().filter_map(|name| self.domestic_order(holds, contracts, name));
        let of_user = orders.filter(|order| me.user_of(order) == Some(user));
        of_user.fold(Resources::default(), |sum, order| sum.saturating_add(&order.partition))
    }

    /// Returns the order of a sale, unless the sale is to another domain or is ending.
    fn domestic_order<'a>(&'a self, holds: &'a Holds, contracts: &'a Contracts, name: &OrderName) -> Option<&'a Order> {
        match &self.sales.get(name)?.phase {
            Phase::Requested(pending) if pending.abroad => None,
            Phase::Requested(pending) => pending.order.claimed(),
            Phase::Held | Phase::Purchasing(_) => {
                let hold = holds.get(name).filter(|hold| !hold.abroad)?;
                hold.reserved.claimed()?.order.claimed()
            }
            Phase::Live(contract) => {
                let entry = contracts.get(contract).filter(|entry| !entry.record.abroad)?;
                Some(&entry.order)
            }
            Phase::Ending(_) => None,
        }
    }
}

/// Returns whether a relay may have placed an order for another node.
///
/// Such an order earns its buyer no lapse if it goes unused. The relay counts the lapses of each of its members itself,
/// so that one member can't get the orders of all members refused.
pub(super) fn is_for_others(caller: &Caller, order: &Order) -> bool {
    orders_for_others(caller) && !order.options.is_for_itself
}
