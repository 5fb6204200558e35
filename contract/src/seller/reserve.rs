//! Passes an admitted order to Discovery and REAR, and refuses the order if either of them does.

use kernel::{AllocationId, DomainKey, FlavourId, Key, Resources, Span};
use manager_messages::{Borrower, Share, ToDiscovery, ToFederation, ToRear};
use rear_proto::{
    Code, Mode, Order, Refusal, Response, local::Caller, membership::Role, message::Reserve, story::Action,
};

use super::{
    Seller,
    admit::is_for_others,
    report_quota,
    sales::{PendingReserve, Phase, Sale},
};
use crate::{
    allocation::{data_name, node, standby_id},
    config::MAX_DEADLINE,
    messages::{Context, Effect, Incoming},
    record::OrderName,
    relay,
    this_node::ThisNode,
};

impl Seller {
    /// Adds the sale for a new order. A supernode first asks Discovery where the order leads.
    pub(crate) fn add(
        &mut self,
        cx: &mut Context<'_>,
        me: &ThisNode,
        incoming: Incoming,
        reserve: &Reserve,
        order: &Order,
        abroad: bool,
    ) {
        let Incoming { ticket, from, caller, trace } = incoming;
        let name = OrderName { buyer: from, key: order.key };
        let deadline = reserve.deadline.min(MAX_DEADLINE);
        let resolving = me.role == Role::Supernode;
        // Only the domain's own supernodes may state that an order exceeds a partner's quota.
        let excess =
            if matches!(caller, Caller::Member(Role::Supernode)) { order.options.excess.clone() } else { None };
        let pending = PendingReserve {
            order: reserve.order.clone(),
            endorsement: reserve.endorsement.clone(),
            caller,
            abroad,
            waiters: ticket.into(),
            trace,
            deadline,
            until: cx.now + deadline,
            since: me.promises_count_from(cx.now, reserve.age),
            resolving,
            excess,
            label: None,
            early_release: None,
        };

        // This id is provisional. The sale gets its real allocation in `request_capacity` or `note_forwarded`.
        let allocation = node(&name);
        let sale = Sale {
            order: reserve.order.digest(),
            allocation,
            phase: Phase::Requested(Box::new(pending)),
            relay: None,
            is_for_others: is_for_others(&caller, order),
        };
        self.sales.add_pending(name, sale);

        if resolving {
            let Order { flavour, partition, .. } = *order;
            let returns = order.returns() || self.data_names.find(order).is_some();
            cx.emit(Effect::Discovery(ToDiscovery::Resolve { allocation, flavour, partition, returns, caller }));
        }
    }

    /// Notes by how much an order exceeds its partner's quota. Returns whether it is a standby order, which may still
    /// wait for its user's turn at the provider.
    pub(crate) fn note_excess(&mut self, allocation: AllocationId, excess: Box<Resources>) -> bool {
        let Some(name) = self.sales.of_allocation(&allocation) else { return false };
        let Some(pending) = self.sales.request_mut(&name) else { return false };
        pending.excess = Some(excess);
        pending.order.claimed().is_some_and(|order| order.options.standby.is_some())
    }

    /// Notes that Discovery has said where an order leads. Returns the order, if it was waiting for that answer.
    pub(crate) fn end_resolving(&mut self, allocation: AllocationId) -> Option<(OrderName, &PendingReserve)> {
        let name = self.sales.of_allocation(&allocation)?;
        let pending = self.sales.request_mut(&name)?;
        if !pending.resolving {
            return None;
        }
        pending.resolving = false;
        Some((name, pending))
    }

    /// Requests the ordered capacity from REAR. `flavour` is the flavour's id on this node. `share` has the terms of
    /// the partner behind the order, if this node is the supernode through which the order has entered the domain.
    ///
    /// If an earlier sale still has the order's allocation, this returns that sale and requests nothing.
    pub(crate) fn request_capacity(
        &mut self,
        cx: &mut Context<'_>,
        me: &ThisNode,
        name: &OrderName,
        flavour: FlavourId,
        share: Option<Share>,
    ) -> Option<OrderName> {
        let pending = self.sales.request(name)?;
        let order = pending.order.claimed()?;

        // A data label is scoped exactly once, by the supernode through which the order enters the domain.
        let (label, inherits) = match (order.options.data_label, &share) {
            (Some(label), Some(share)) => (Some(self.labels.scoped(&share.partner, &label.key)), label.inherits),
            (Some(label), None) => (Some(label.key), label.inherits),
            (None, _) => (None, false),
        };
        // A member learns the partner's terms from its supernode's order. A label only counts if there is a partner.
        let share = share.or_else(|| relay::share_of(order, &pending.caller));
        let label = share.as_ref().map(|share| share.partner).zip(label);
        let allocation = self.choose_allocation(me, name, order, label, inherits);

        let borrower = Box::new(match share {
            Some(share) => Borrower::Partner(share),
            None if pending.abroad => Borrower::Foreign,
            None => Borrower::Domain,
        });
        let domain = match pending.endorsement.domain() {
            Some(domain) if pending.abroad => domain,
            _ => me.domain,
        };
        let is_probe = order.mode == Mode::Hold && order.options.is_probe;
        let standby = match order.options.standby {
            Some(key) if !is_probe => Some(standby_id(&OrderName { key, ..*name }, &me.id)),
            _ => None,
        };
        let trace = pending.trace;
        let request = ToRear::Reserve {
            allocation,
            buyer: name.buyer,
            flavour,
            partition: order.partition,
            ceiling: order.ceiling,
            is_probe,
            workload: order.options.workload,
            name: data_name(order),
            borrower,
            domain,
            standby,
            holder: pending.holder(me),
            excess: pending.excess.clone(),
            trace,
        };

        if let Some(earlier) = self.sales.set_allocation(name, allocation) {
            return Some(earlier);
        }
        self.sales.request_mut(name)?.label = label.map(Box::new);
        self.yield_to_members(cx, me, name);
        cx.emit(Effect::StepDone(trace, Action::ContractDrawn));
        cx.emit(Effect::Rear(request));
        None
    }

    /// Chooses the allocation for an order, and with it the data that the order gets.
    ///
    /// `label` is the partner behind the order and its scoped data label. `inherits` says whether the order may take
    /// over data that the partner stored under an earlier key; see `labels.rs`.
    fn choose_allocation(
        &self,
        me: &ThisNode,
        name: &OrderName,
        order: &Order,
        label: Option<(DomainKey, Key)>,
        inherits: bool,
    ) -> AllocationId {
        // Only an order that has no data of its own can inherit any.
        let may_inherit = inherits && !order.returns() && self.data_names.find(order).is_none();
        if may_inherit
            && let Some((partner, label)) = label
            && let Some(inherited) = self.labels.inherited(&partner, &label)
        {
            return inherited;
        }

        let granted_away = me.config.granted_away(order);
        let away = if granted_away > Span::ZERO { Some(granted_away) } else { None };
        let allocation = self.data_names.allocation(order, away);
        // Data that has passed to a partner's new key is out of the old key's reach, so start with a new allocation.
        if self.labels.is_lost_to(&allocation, data_name(order)) { node(name) } else { allocation }
    }

    /// Refuses an order that REAR can't reserve capacity for, or whose flavour Discovery can't resolve.
    pub(crate) fn refuse(&mut self, cx: &mut Context<'_>, me: &ThisNode, allocation: AllocationId, refusal: Refusal) {
        let Some(name) = self.sales.of_allocation(&allocation) else { return };
        let Some(pending) = self.sales.get_mut(&name).and_then(Sale::take_request) else { return };
        let Some(sale) = self.sales.remove(&name) else { return };
        report_quota(cx, me, ToFederation::ReturnQuota { order: node(&name) });

        // Remember the outcome, so that the buyer's retries get the same answer. `Overloaded` is the exception, because
        // it invites the buyer to try again.
        let until = cx.now + pending.deadline.times(2);
        let most = me.config.max_refusals_per_buyer;
        if let Some((reason, released)) = pending.early_release {
            self.keys.release(name, reason, until, most);
            released.respond_all(cx, &Response::Released);
        } else if refusal.code() != Code::Overloaded {
            self.keys.refuse(name, sale.order, refusal.clone(), until, most);
        }
        pending.waiters.refuse(cx, refusal);
    }
}
