//! Takes an admitted order to Discovery and REAR, and refuses it if they do.

use kernel::{AllocationId, FlavourId, Resources, Span};
use manager_messages::{Customer, Share, ToDiscovery, ToFederation, ToRear};
use rear_proto::{
    Code, Mode, Order, Refusal, Response,
    extensions::{
        Extended as _,
        order::{DATA_LABEL, EXCESS, PROBE, STANDBY, WORKLOAD},
        reserve::AGE,
    },
    local::Caller,
    membership::Role,
    message::Reserve,
    story::Action,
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
        let pending = PendingReserve {
            order: reserve.order.clone(),
            endorsement: reserve.endorsement.clone(),
            caller,
            abroad,
            waiters: ticket.into(),
            trace,
            deadline,
            until: cx.now + deadline,
            since: me.promises_count_from(cx.now, reserve.get(AGE)),
            resolving,
            excess: order.get(EXCESS).filter(|_| matches!(caller, Caller::Member(Role::Supernode))).map(Box::new),
            label: None,
            early_release: None,
        };
        let allocation = node(&name);
        let phase = Phase::Requested(Box::new(pending));
        let is_for_others = is_for_others(&caller, order);
        self.sales
            .add_pending(name, Sale { order: reserve.order.digest(), allocation, phase, relay: None, is_for_others });
        if resolving {
            let Order { flavour, partition, .. } = *order;
            let returns = order.returns() || self.data_names.find(order).is_some();
            cx.emit(Effect::Discovery(ToDiscovery::Resolve { allocation, flavour, partition, returns, caller }));
        }
    }

    /// Notes that an order exceeds its quota, and returns whether it can still wait for a turn.
    pub(crate) fn note_excess(&mut self, allocation: AllocationId, excess: Box<Resources>) -> bool {
        let Some(name) = self.sales.of_allocation(&allocation) else { return false };
        let Some(pending) = self.sales.request_mut(&name) else { return false };
        pending.excess = Some(excess);
        pending.order.claimed().is_some_and(|order| order.has(STANDBY))
    }

    /// Notes that Discovery has responded. Returns the order, if it was waiting for that.
    pub(crate) fn end_resolving(&mut self, allocation: AllocationId) -> Option<(OrderName, &PendingReserve)> {
        let name = self.sales.of_allocation(&allocation)?;
        let pending = self.sales.request_mut(&name)?;
        std::mem::take(&mut pending.resolving).then_some((name, pending))
    }

    /// Requests the ordered capacity from REAR. `flavour` is the flavour's id on this node.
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
        let away = Some(me.config.granted_away(order)).filter(|away| *away > Span::ZERO);
        let (partition, ceiling) = (order.partition, order.ceiling);
        let workload = order.get(WORKLOAD);
        let holder = pending.holder(me);
        let excess = pending.excess.clone();
        let is_probe = order.mode == Mode::Hold && order.has(PROBE);
        // The supernode that the order has entered the domain by scopes its label.
        let scope = |label| share.as_ref().map_or(label, |share| self.labels.scoped(&share.partner, &label));
        let (label, inherits) =
            order.get(DATA_LABEL).map_or((None, false), |(label, inherits)| (Some(scope(label)), inherits));
        let share = share.or_else(|| relay::share_of(order, &pending.caller));
        let label = share.as_ref().map(|share| share.partner).zip(label);
        let inherited = || label.and_then(|(partner, label)| self.labels.inherited(&partner, &label));
        let data = data_name(order);
        let found = Some(self.data_names.allocation(order, away)).filter(|id| !self.labels.is_lost_to(id, data));
        let is_first = inherits && !order.returns() && self.data_names.find(order).is_none();
        let allocation = is_first.then(inherited).flatten().or(found).unwrap_or_else(|| node(name));
        let customer = Box::new(match share {
            Some(share) => Customer::Partner(share),
            None if pending.abroad => Customer::Foreign,
            None => Customer::Domain,
        });
        let domain = pending.endorsement.domain().filter(|_| pending.abroad).unwrap_or(me.domain);
        let standby =
            order.get(STANDBY).filter(|_| !is_probe).map(|key| standby_id(&OrderName { key, ..*name }, &me.id));
        let (trace, buyer) = (pending.trace, name.buyer);
        if let Some(earlier) = self.sales.set_allocation(name, allocation) {
            return Some(earlier);
        }
        self.sales.request_mut(name)?.label = label.map(Box::new);
        self.yield_to_members(cx, me, name);
        cx.emit(Effect::StepDone(trace, Action::ContractDrawn));
        cx.emit(Effect::Rear(ToRear::Reserve {
            allocation,
            buyer,
            flavour,
            partition,
            ceiling,
            is_probe,
            workload,
            name: data,
            customer,
            domain,
            standby,
            holder,
            excess,
            trace,
        }));
        None
    }

    /// Refuses an order that REAR can't reserve capacity for, or whose flavour Discovery can't resolve.
    pub(crate) fn refuse(&mut self, cx: &mut Context<'_>, me: &ThisNode, allocation: AllocationId, refusal: Refusal) {
        let Some(name) = self.sales.of_allocation(&allocation) else { return };
        let Some(pending) = self.sales.get_mut(&name).and_then(Sale::take_request) else { return };
        let Some(sale) = self.sales.remove(&name) else { return };
        report_quota(cx, me, ToFederation::ReturnQuota { order: node(&name) });
        let (until, most) = (cx.now + pending.deadline.times(2), me.config.max_refusals_per_buyer);
        if let Some((reason, released)) = pending.early_release {
            self.keys.release(name, reason, until, most);
            released.respond_all(cx, &Response::Released);
        } else if refusal.code() != Code::Overloaded {
            self.keys.refuse(name, sale.order, refusal.clone(), until, most);
        }
        pending.waiters.refuse(cx, refusal);
    }
}
