//! PURCHASE: turns a hold into a contract.

use kernel::{ContractId, Digest, NodeId, Ticket};
use rear_proto::{
    Code, Refusal, Response, Trace,
    contract::PurchasedHold,
    extensions::{Extended as _, order::PROBE},
    message::{EndReason, PurchaseRequest},
};

use super::Manager;
use crate::{
    messages::Context,
    pending_releases::Notify,
    record::OrderName,
    refusals::{key_reused, lapsed},
    sales::{ContractDraft, Phase},
};

impl Manager {
    /// Handles PURCHASE. Returns `None` if the response waits for the next hop.
    pub(super) fn purchase(
        &mut self,
        cx: &mut Context<'_>,
        ticket: Ticket,
        from: &NodeId,
        request: &PurchaseRequest,
        trace: Trace,
    ) -> Result<Option<Response>, Refusal> {
        let now = cx.now;
        let purchase = request.purchase.open(from).map_err(|error| Refusal::new(Code::Malformed, error.to_string()))?;
        self.check_clock(now, request.now)?;
        self.check_storage()?;
        let name = OrderName { buyer: *from, key: purchase.key };
        let not_held =
            || Refusal::new(Code::NotFound, format!("the sender has no reservation {} on this node", name.key));
        let Some(sale) = self.sales.get(&name) else {
            return Err(self.keys.closed(now, &name).map_or_else(not_held, |reason| lapsed(&name, reason)));
        };
        match &sale.phase {
            Phase::Requested(_) => Err(not_held()),
            Phase::Ending(_) => Err(lapsed(&name, self.keys.closed(now, &name).unwrap_or(EndReason::Released))),
            Phase::Live(contract) => self.purchased_before(&name, contract, purchase.reserved).map(Some),
            Phase::Purchasing(_) => self.join_purchase(now, ticket, &name, request).map(|()| None),
            Phase::Held => {
                let relayed = sale.relay.is_some();
                let hold = self.holds.get(&name).ok_or_else(not_held)?;
                if hold.reserved.digest() != purchase.reserved {
                    return Err(key_reused(&name));
                }
                if hold.lapses.max(self.no_expiry_before) <= now {
                    self.end_sale(cx, name, EndReason::Expired, Notify::No, None);
                    return Err(lapsed(&name, EndReason::Expired));
                }
                if relayed {
                    return self.forward_purchase(cx, ticket, name, request, trace).map(|()| None);
                }
                let reserved = hold.reserved.claimed().ok_or_else(not_held)?;
                let order = reserved.order.claimed().ok_or_else(not_held)?;
                if order.has(PROBE) {
                    let text = format!(
                        "reservation {} only checks whether there is enough capacity, and cannot be purchased",
                        name.key
                    );
                    return Err(Refusal::new(Code::Closed, text));
                }
                let held = PurchasedHold { reserved: hold.reserved.clone(), purchase: request.purchase.clone() };
                let draft = ContractDraft {
                    signed: reserved.order.clone(),
                    order: order.clone(),
                    held: Some(held),
                    abroad: hold.abroad,
                };
                let answer =
                    self.sign_contract(cx, name, draft, reserved.price, reserved.notice(), trace).ok_or_else(|| {
                        Refusal::new(
                            Code::Unavailable,
                            "the provider cannot yet prove that it is a member of its domain",
                        )
                    })?;
                self.hold_purchased(cx, name);
                Ok(Some(answer))
            }
        }
    }

    /// Responds to a PURCHASE of a hold that is already a contract.
    fn purchased_before(&self, name: &OrderName, contract: &ContractId, reserved: Digest) -> Result<Response, Refusal> {
        let signed = self.contracts.get(contract).map(|entry| &entry.record.contract);
        let held = signed.and_then(|signed| signed.claimed()).and_then(|contract| contract.held.as_ref());
        match (signed, held) {
            (Some(signed), Some(held)) if held.reserved.digest() == reserved => Ok(Response::Contract(signed.clone())),
            _ => Err(key_reused(name)),
        }
    }
}
