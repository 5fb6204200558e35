//! The checks of a RESERVE before anything is done for it: signature, endorsement, clocks, disk, limits and repeats.

use kernel::{
    ContractId, DomainKey, NodeId, Span, Ticket, Time,
    planted::{self, Bug},
};
use rear_proto::{
    Code, Endorsement, Order, Refusal, Response,
    contract::EndorsementError,
    extensions::{Extended as _, order::STANDBY},
    local::Caller,
    membership::Role,
    message::{EndReason, Reserve},
};

use super::Manager;
use crate::{
    config::{Config, MAX_DEADLINE},
    record::OrderName,
    refusals::{CLOCK_REMEDY, full_disk_of, key_reused, order_closed},
    sales::{Phase, check_age},
};

impl Manager {
    /// Checks the sender and its endorsement, and that this node can make promises now. Returns the order, and
    /// whether the other end of the future channel is in another domain.
    pub(crate) fn admit<'a>(
        &self,
        now: Time,
        from: &NodeId,
        caller: &Caller,
        reserve: &'a Reserve,
    ) -> Result<(&'a Order, bool), Refusal> {
        let malformed = |text: String| Refusal::new(Code::Malformed, text);
        let order = reserve.order.open(from).map_err(|error| malformed(error.to_string()))?;
        if order.buyer != *from || order.seller != self.me || order.buyer == order.seller {
            return Err(malformed(format!(
                "order {} does not name the sender as its borrower and this node as its provider",
                order.key
            )));
        }
        let endorser =
            self.verify_endorsement(&reserve.endorsement, &order.tunnel_key, from, now).map_err(|error| {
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
        self.check_clock(now, reserve.now)?;
        // Owners can always reach their data: deleting it may be the way to free the disk.
        if !order.returns() || self.data_names.find(order).is_none() {
            self.check_storage()?;
        }
        Ok((order, endorser != self.domain))
    }

    /// Verifies the endorsement of a tunnel key: by its owner as a member, or by a supernode of this domain or a
    /// partner's. Returns the endorsing domain.
    pub(crate) fn verify_endorsement(
        &self,
        endorsement: &Endorsement,
        key: &[u8; 32],
        bearer: &NodeId,
        now: Time,
    ) -> Result<DomainKey, EndorsementError> {
        let is_partner = |domain: &DomainKey| self.partners.iter().any(|partner| partner.domain.key == *domain);
        endorsement.verify(key, bearer, &self.domain, is_partner, now)
    }

    /// Checks that a caller may begin new business. Federation has already checked its permission to send requests.
    pub(crate) fn may_trade(&self, caller: &Caller) -> Result<(), Refusal> {
        match caller {
            Caller::Member(_) => Ok(()),
            Caller::Partner { on: true, .. } if self.role == Role::Supernode => Ok(()),
            Caller::Partner { .. } | Caller::Visitor { .. } | Caller::Stranger => Err(Code::NotAMember.into()),
        }
    }

    /// Checks that the requester's clock is close enough to this node's.
    pub(crate) fn check_clock(&self, now: Time, theirs: Time) -> Result<(), Refusal> {
        let difference = now.since(theirs).max(theirs.since(now));
        if difference <= self.config.clock_skew {
            return Ok(());
        }
        let off = if theirs > now { "ahead of" } else { "behind" };
        let (difference, most) = (Span::secs(difference.0.div_ceil(1000)), self.config.clock_skew);
        let text = format!(
            "the borrower's clock is {difference} {off} the provider's, more than the {most} allowed{CLOCK_REMEDY}"
        );
        Err(Refusal::new(Code::ClockSkew, text))
    }

    /// Checks that the disk has room for a promise.
    pub(crate) fn check_storage(&self) -> Result<(), Refusal> {
        if self.storage || planted::is(Bug::PromiseWhenFull) { Ok(()) } else { Err(full_disk_of(&self.me)) }
    }

    /// Checks an order against this node's own limits.
    pub(crate) fn within_limits(&self, now: Time, caller: &Caller, order: &Order) -> Result<(), Refusal> {
        let refusal = |code, text: String| Err(Refusal::new(code, text));
        let Config { max_term, max_activate_within, pending, .. } = &self.config;
        if self.credentials.is_none() {
            return refusal(
                Code::Unavailable,
                "the provider cannot yet prove that it is a member of its domain".to_owned(),
            );
        }
        check_age(now, order)?;
        if order.term == Span::ZERO {
            return refusal(
                Code::Malformed,
                format!("order {} does not specify how long the contract should last", order.key),
            );
        }
        // The term outlasts the time without contact, so this node grants a shorter one if need be.
        if order.renewal() > *max_term {
            return refusal(
                Code::TooLarge,
                format!("the requested contract duration of {} exceeds the provider's limit of {max_term}", order.term),
            );
        }
        if order.activate_within > *max_activate_within {
            let text = format!(
                "the borrower wants up to {} in which to start using the contract, but the provider allows at most \
                 {max_activate_within}",
                order.activate_within
            );
            return refusal(Code::TooLarge, text);
        }
        let (own, all) = self.sales.pending(order.buyer);
        let most =
            if orders_for_others(caller) { self.config.pending_per_partner } else { self.config.pending_per_buyer };
        if own >= most || all >= *pending {
            let text = format!(
                "too many reservations and contracts are waiting to be activated; {own} of them belong to this borrower"
            );
            return Err(Refusal::new(Code::Overloaded, text).retry_after(self.config.activate_within));
        }
        Ok(())
    }

    /// Counts another promise to a buyer, unless the buyer has used up its hourly limit.
    pub(crate) fn count_promise(&mut self, now: Time, buyer: &NodeId, caller: &Caller) -> Result<(), Refusal> {
        let most = self.hourly_limit(caller);
        self.promises.check(now, buyer, 1, most).map_err(|after| Config::too_many_orders(most, after))
    }

    /// Counts a new order. A standby order is repeated every few seconds and stores nothing, so a buyer may send its hourly
    /// limit of those each minute.
    pub(crate) fn count_order(&mut self, now: Time, order: &Order, caller: &Caller) -> Result<(), Refusal> {
        if !order.has(STANDBY) {
            return self.count_promise(now, &order.buyer, caller);
        }
        let most = self.hourly_limit(caller);
        self.promises.check(now, &order.buyer, 0, most).map_err(|after| Config::too_many_orders(most, after))?;
        self.standby_rates.check(now, &order.buyer, 1, most).map_err(|after| {
            Refusal::new(
                Code::Overloaded,
                format!("too many standby orders (requests to wait for capacity): the limit is {most} per minute"),
            )
            .retry_after(after)
        })
    }

    /// Counts the promise for a standby order that has got its room. Other orders were counted when they arrived.
    pub(crate) fn count_served(&mut self, now: Time, order: &Order) {
        if order.has(STANDBY) {
            let _ = self.promises.check(now, &order.buyer, 1, u32::MAX);
        }
    }

    const fn hourly_limit(&self, caller: &Caller) -> u32 {
        if orders_for_others(caller) { self.config.orders_per_hour_per_partner } else { self.config.orders_per_hour }
    }

    /// Handles a RESERVE for a known sale: returns the response, or lets the caller wait for the pending one.
    pub(crate) fn handle_repeat(
        &mut self,
        now: Time,
        ticket: Ticket,
        name: &OrderName,
        reserve: &Reserve,
    ) -> Result<Option<Response>, Refusal> {
        let sale = self.sales.get_mut(name).filter(|sale| sale.order == reserve.order.digest());
        match &mut sale.ok_or_else(|| key_reused(name))?.phase {
            Phase::Requested(pending) => {
                pending.waiters.add_repeat(ticket)?;
                pending.until = pending.until.max(now + reserve.deadline.min(MAX_DEADLINE));
                Ok(None)
            }
            Phase::Held | Phase::Purchasing(_) => {
                let hold = self.holds.get(name).ok_or(Code::NotFound)?;
                Ok(Some(Response::Reserved(hold.reserved.clone())))
            }
            &mut Phase::Live(contract) => Ok(Some(self.original_response(&contract))),
            Phase::Ending(_) => Err(order_closed(name, self.keys.closed(now, name).unwrap_or(EndReason::Released))),
        }
    }

    /// Returns the response that the RESERVE of a contract got: the hold, if there was one.
    fn original_response(&self, contract: &ContractId) -> Response {
        let Some(entry) = self.contracts.get(contract) else { return Refusal::from(Code::NotFound).into() };
        let signed = &entry.record.contract;
        match signed.claimed().and_then(|contract| contract.held.as_ref()) {
            Some(held) => Response::Reserved(held.reserved.clone()),
            None => Response::Contract(signed.clone()),
        }
    }
}

/// Returns whether a caller also orders for other nodes.
pub(super) const fn orders_for_others(caller: &Caller) -> bool {
    matches!(caller, Caller::Partner { .. } | Caller::Member(Role::Supernode))
}
