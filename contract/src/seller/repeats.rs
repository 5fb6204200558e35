//! Responds to a RESERVE or PURCHASE that the buyer has sent before, with the response that the first request got.
//!
//! If the first request has no response yet, the functions return `None`, and the repeat waits for the same response.

use kernel::{Digest, Ticket, Time};
use rear_proto::{
    Code, Contract, Refusal, Reserved, Response, Signed,
    message::{EndReason, PurchaseRequest, Reserve},
};

use super::{Seller, sales::Phase};
use crate::{
    config::MAX_DEADLINE,
    contracts::Contracts,
    holds::Holds,
    record::OrderName,
    refusals::{key_reused, lapsed, not_held, order_closed},
};

impl Seller {
    /// Handles a RESERVE for a known sale: returns the response, or lets the caller wait for the pending one.
    pub(crate) fn repeat_reserve(
        &mut self,
        now: Time,
        holds: &Holds,
        contracts: &Contracts,
        ticket: Ticket,
        name: &OrderName,
        reserve: &Reserve,
    ) -> Result<Option<Response>, Refusal> {
        let Some(sale) = self.sales.get_mut(name).filter(|sale| sale.order == reserve.order.digest()) else {
            return Err(key_reused(name));
        };

        match &mut sale.phase {
            Phase::Requested(pending) => {
                pending.waiters.add_repeat(ticket)?;
                pending.until = pending.until.max(now + reserve.deadline.min(MAX_DEADLINE));
                Ok(None)
            }
            Phase::Held | Phase::Purchasing(_) => {
                let hold = holds.get(name).ok_or(Code::NotFound)?;
                Ok(Some(Response::Reserved(hold.reserved.clone())))
            }
            Phase::Live(contract) => {
                // If the contract came from purchasing a hold, the original response to the RESERVE was that hold.
                let signed = &contracts.get(contract).ok_or(Code::NotFound)?.record.contract;
                Ok(Some(match purchased_hold(signed) {
                    Some(reserved) => Response::Reserved(reserved.clone()),
                    None => Response::Contract(signed.clone()),
                }))
            }
            Phase::Ending(_) => Err(order_closed(name, self.keys.closed(now, name).unwrap_or(EndReason::Released))),
        }
    }

    /// Handles a PURCHASE for an order that is not in the phase `Held`. `reserved` is the digest of the hold that the
    /// PURCHASE names.
    pub(crate) fn repeat_purchase(
        &mut self,
        now: Time,
        contracts: &Contracts,
        ticket: Ticket,
        name: &OrderName,
        reserved: Digest,
        request: &PurchaseRequest,
    ) -> Result<Option<Response>, Refusal> {
        let closed = self.keys.closed(now, name);
        match self.sales.get_mut(name).map(|sale| &mut sale.phase) {
            None => match closed {
                Some(reason) => Err(lapsed(name, reason)),
                None => Err(not_held(name)),
            },
            Some(Phase::Requested(_) | Phase::Held) => Err(not_held(name)),
            Some(Phase::Ending(_)) => Err(lapsed(name, closed.unwrap_or(EndReason::Released))),
            Some(Phase::Live(contract)) => {
                let signed = &contracts.get(contract).ok_or_else(|| key_reused(name))?.record.contract;
                if purchased_hold(signed).is_none_or(|hold| hold.digest() != reserved) {
                    return Err(key_reused(name));
                }
                Ok(Some(Response::Contract(signed.clone())))
            }
            Some(Phase::Purchasing(purchasing)) => {
                if purchasing.purchase.digest() != request.purchase.digest() {
                    return Err(key_reused(name));
                }
                purchasing.waiters.add_repeat(ticket)?;
                purchasing.until = purchasing.until.max(now + request.deadline.min(MAX_DEADLINE));
                Ok(None)
            }
        }
    }
}

/// Returns the hold that was purchased to make a contract. `None` if the contract was ordered directly.
fn purchased_hold(contract: &Signed<Contract>) -> Option<&Signed<Reserved>> {
    Some(&contract.claimed()?.held.as_ref()?.reserved)
}
