//! Signs holds and contracts, and starts them.

use kernel::{AllocationId, Span, Time};
use manager_messages::{ToFederation, ToRear};
use rear_proto::{
    Contract, Mode, Reserved, Response, Signed, Trace, flavour::Party, local::Side, message::EndReason, price::Rate,
    story::Action, tunnel,
};

use super::{
    Seller, report_quota,
    sales::{Draft, Phase, Sale, check_age},
};
use crate::{
    agenda::Agenda,
    allocation::{data_name, node},
    config::Config,
    contracts::{ContractEntry, Contracts},
    holds::Holds,
    messages::{Context, Effect},
    record::{ContractRecord, HoldRecord},
    refusals::order_closed,
    this_node::ThisNode,
};

/// Capacity that REAR has set aside, with its terms.
pub(crate) struct Grant {
    pub(crate) allocation: AllocationId,
    pub(crate) price: Rate,
    /// The notice period, if the provider may preempt the contract.
    pub(crate) notice: Option<Span>,
}

impl Seller {
    /// Handles REAR's grant of capacity: signs a hold or a contract, and responds to the buyer.
    pub(crate) fn granted(
        &mut self,
        cx: &mut Context<'_>,
        me: &ThisNode,
        agenda: &mut Agenda,
        holds: &mut Holds,
        contracts: &mut Contracts,
        grant: Grant,
    ) {
        let allocation = grant.allocation;
        let Some(name) = self.sales.of_allocation(&allocation) else {
            // No order waits for this capacity any more, so give it back.
            cx.emit(Effect::Rear(ToRear::Close { allocation, reason: EndReason::Released }));
            return;
        };
        let Some(pending) = self.sales.get_mut(&name).and_then(Sale::take_request) else { return };
        let draft = pending.draft();

        if let Some(&(partner, label)) = pending.label.as_deref()
            && let Some(draft) = &draft
            && let Some(row) = self.labels.ordered(allocation, (partner, data_name(&draft.order)), label)
        {
            cx.emit(Effect::Keep(row));
        }

        // While the order waited for REAR, it may have been released or have become too old.
        let answer = match (draft, &pending.early_release) {
            (_, Some((reason, _))) => Err(*reason),
            (None, None) => Err(EndReason::Released),
            (Some(draft), None) if check_age(cx.now, &draft.order).is_err() || me.credentials.is_none() => {
                Err(EndReason::Expired)
            }
            (Some(draft), None) if draft.order.mode == Mode::Direct => {
                self.rates.count_served(cx.now, &draft.order);
                self.sign_contract(cx, me, agenda, contracts, draft, grant).ok_or(EndReason::Released)
            }
            (Some(draft), None) => {
                let reserved = hold_terms(cx.now, &me.config, &draft, &grant);
                Ok(self.sign_hold(cx, me, agenda, holds, &draft, reserved))
            }
        };

        match answer {
            Ok(answer) => pending.waiters.respond_all(cx, &answer),
            Err(reason) => {
                pending.waiters.refuse(cx, order_closed(&name, reason));
                self.return_capacity(cx, me, agenda, name, reason);
                // RELEASEs that came early get their response once REAR has the capacity back.
                if let Some((_, releases)) = pending.early_release {
                    self.sales.advance(&name, Phase::Ending(releases));
                }
            }
        }
    }

    /// Signs and stores a hold, and returns the response for the buyer.
    pub(super) fn sign_hold(
        &mut self,
        cx: &mut Context<'_>,
        me: &ThisNode,
        agenda: &mut Agenda,
        holds: &mut Holds,
        draft: &Draft,
        reserved: Reserved,
    ) -> Response {
        let name = draft.name();
        self.rates.count_served(cx.now, &draft.order);
        let firm_until = reserved.firm_for.map(|firm| cx.now + firm);
        self.note_unused(cx, agenda, name, draft.order.flavour, firm_until);

        let relay = self.sales.get(&name).and_then(|sale| sale.relay);
        let hold = HoldRecord {
            lapses: cx.now + reserved.purchase_within,
            reserved: Signed::new(reserved, &me.signer),
            side: Side::Provider,
            peer: Party { node: name.buyer, addresses: Vec::new() },
            renew: false,
            purchased: None,
            end: None,
            abroad: draft.abroad,
            pairing: relay.map(|relay| relay.pairing(me.order(relay.back))),
        };
        let answer = Response::Reserved(hold.reserved.clone());
        holds.add(cx, agenda, name, hold);
        self.sales.advance(&name, Phase::Held);
        answer
    }

    /// Signs, stores and starts a contract for this node's own capacity, and returns the response for the buyer.
    ///
    /// Returns `None` if this node has no credentials to endorse its tunnel key with, or if the sale is gone.
    pub(crate) fn sign_contract(
        &mut self,
        cx: &mut Context<'_>,
        me: &ThisNode,
        agenda: &mut Agenda,
        contracts: &mut Contracts,
        draft: Draft,
        Grant { allocation, price, notice }: Grant,
    ) -> Option<Response> {
        let now = cx.now;
        let name = draft.name();
        let Draft { signed, order, held, abroad, trace } = draft;
        let tunnel_key = tunnel::offered(&me.signer, &order.key);

        // The allocation's id depends on the away time, so a contract must keep the away time of its hold.
        let away = match held.as_ref().and_then(|held| held.reserved.claimed()) {
            Some(hold) => hold.away,
            None => me.config.granted_away(&order),
        };
        let firm_for = me.config.firm_time(order.activate_within, None);
        let contract = Contract {
            order: signed,
            held,
            price,
            start: now,
            term: me.config.granted_term(order.term),
            activate_within: order.activate_within,
            backed_by: None,
            tunnel_key,
            endorsement: me.own_endorsement(tunnel_key)?,
            away,
            firm_for,
            notice,
        };

        let record = ContractRecord::sold(Signed::new(contract, &me.signer), name.buyer, now, abroad);
        let entry = ContractEntry::new(record)?;
        let id = entry.id;
        self.sales.advance(&name, Phase::Live(id))?;
        cx.emit(Effect::Keep(entry.row()));
        report_contract(cx, me, allocation, &entry, trace);
        cx.emit(Effect::Network(entry.deploy_router(trace)));

        let answer = Response::Contract(entry.record.contract.clone());
        contracts.start(now, me, agenda, entry);
        self.note_unused(cx, agenda, name, order.flavour, firm_for.map(|firm| now + firm));
        cx.emit(Effect::Changed { contract: id });
        Some(answer)
    }
}

/// Returns the unsigned hold for capacity that REAR has granted on this node.
fn hold_terms(now: Time, config: &Config, draft: &Draft, grant: &Grant) -> Reserved {
    let purchase_within = config.purchase_within;
    Reserved {
        order: draft.signed.clone(),
        price: grant.price,
        term: config.granted_term(draft.order.term),
        purchase_within,
        at: now,
        away: config.granted_away(&draft.order),
        firm_for: config.firm_time(purchase_within, None),
        notice: grant.notice,
    }
}

/// Tells REAR and Federation that an order has become a contract.
pub(super) fn report_contract(
    cx: &mut Context<'_>,
    me: &ThisNode,
    allocation: AllocationId,
    entry: &ContractEntry,
    trace: Trace,
) {
    cx.emit(Effect::Rear(ToRear::Bind { allocation, contract: entry.id }));
    report_quota(cx, me, ToFederation::ContractMade { order: node(&entry.name()), contract: entry.id });
    cx.emit(Effect::StepDone(trace, Action::ContractAnswered));
}
