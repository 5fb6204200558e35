//! Renewals of a contract: the buyer's request, the seller's checks, and the signed results.

use kernel::{OutgoingRequestId, Span, Ticket, Time, planted::Bug};
use rear_proto::{Code, Refusal, Renewal, RenewalRequest, Row, Signed, Signer, Table, local::Side};

use super::ContractEntry;
use crate::{
    record::{RenewalRecord, renewal_key},
    refusals::key_reused,
};

/// A pending renewal at the buyer.
#[derive(Debug)]
pub(crate) struct PendingRenewal {
    pub(crate) request: Signed<RenewalRequest>,
    /// The latest try, while it waits for its response.
    pub(crate) inflight: Option<OutgoingRequestId>,
    /// The operators' commands that wait for the renewal.
    pub(crate) waiters: Vec<Ticket>,
}

impl ContractEntry {
    /// Returns the number of the next renewal.
    pub(crate) fn next_renewal(&self) -> u32 {
        u32::try_from(self.renewals.len()).unwrap_or(u32::MAX).saturating_add(1)
    }

    /// Returns when to renew the contract: once `percent` of the newest renewal's duration has passed.
    pub(crate) fn renew_at(&self, percent: u64) -> Time {
        let left_of_renewal = self.latest_term.times(100u64.saturating_sub(percent)).divided(100);
        // The first term is longer than a renewal by the away time. That much must always be left, so that the contract
        // can last through an outage.
        let outage_reserve = self.term.minus(self.renewal_term());
        self.ends() - left_of_renewal.plus(outage_reserve)
    }

    /// Returns the term of a renewal.
    pub(super) fn renewal_term(&self) -> Span {
        self.order.renewal().min(self.term)
    }

    /// Adds a renewal that both parties signed; returns the row to store.
    pub(crate) fn renew(&mut self, renewal: Signed<Renewal>, term: Span) -> Row {
        let key = renewal_key(&self.id, self.next_renewal());
        let row = Row::put(Table::Renewals, key, &RenewalRecord { renewal: renewal.clone() });
        self.add_renewal(renewal, term);
        row
    }

    /// Adds a renewal that is already stored.
    pub(crate) fn add_renewal(&mut self, renewal: Signed<Renewal>, term: Span) {
        self.renewals.push(renewal);
        self.renewed = self.renewed.plus(if Bug::RenewTwice.is_active() { term.times(2) } else { term });
        self.latest_term = term;
    }

    // -- at the buyer -----------------------------------------------------------------------------------

    /// Returns whether the buyer should still request the next renewal.
    pub(crate) fn wants_renewal(&self) -> bool {
        self.record.side == Side::Consumer
            && self.record.renew
            && self.active
            && self.is_live()
            && self.renewing.is_none()
            && !self.renewal_refused
    }

    /// Returns the pending renewal, or begins the next one. The request depends on the contract alone, so retries are
    /// identical, even after a restart.
    pub(crate) fn begin_renewal(&mut self, signer: &Signer) -> &mut PendingRenewal {
        let request = RenewalRequest {
            contract: self.digest,
            n: self.next_renewal(),
            term: self.renewal_term(),
            ceiling: self.order.ceiling,
        };
        self.renewing.get_or_insert_with(|| PendingRenewal {
            request: Signed::new(request, signer),
            inflight: None,
            waiters: Vec::new(),
        })
    }

    /// Removes the pending renewal; returns the tickets that waited for it.
    pub(crate) fn end_renewing(&mut self) -> Vec<Ticket> {
        self.renewing.take().map(|renewing| renewing.waiters).unwrap_or_default()
    }

    // -- at the seller ----------------------------------------------------------------------------------

    /// Returns the renewal that the seller granted before, if the buyer repeats its request. `None` if the request is
    /// for the next renewal.
    ///
    /// # Errors
    /// When the request is neither a repeat nor the next renewal.
    pub(crate) fn previous_grant(
        &self,
        n: u32,
        request: &Signed<RenewalRequest>,
    ) -> Result<Option<Signed<Renewal>>, Refusal> {
        // Renewals are numbered from 1, without gaps.
        let next = self.next_renewal();
        if n == 0 || n > next {
            let text = format!("renewal {n} of contract {} is out of order; renewals so far: {}", self.id, next - 1);
            return Err(Refusal::new(Code::Malformed, text));
        }

        let Some(granted) = self.renewals.get(n as usize - 1) else { return Ok(None) };
        let is_repeat = granted.claimed().is_some_and(|renewal| renewal.request.digest() == request.digest());
        if is_repeat { Ok(Some(granted.clone())) } else { Err(key_reused(&self.name())) }
    }

    /// Checks a renewal request against the contract, and against this node's limits for one term and for the total
    /// duration.
    pub(crate) fn check_renewal(&self, request: &RenewalRequest, max: Span, max_total: Span) -> Result<(), Refusal> {
        let id = self.id;
        let price = self.price;
        match price.within(&request.ceiling) {
            Some(true) => {}
            Some(false) => {
                let text = format!("contract {id} costs {price}, more than the maximum price of {}", request.ceiling);
                return Err(Refusal::new(Code::PriceTooLow, text));
            }
            None => {
                let text = format!("contract {id} is paid in {}, not {}", price.currency, request.ceiling.currency);
                return Err(Refusal::new(Code::CurrencyMismatch, text));
            }
        }

        if request.term == Span::ZERO {
            let text = format!("the request to renew contract {id} does not specify a duration");
            return Err(Refusal::new(Code::Malformed, text));
        }
        let total = self.term.plus(self.renewed).plus(request.term);
        if request.term > max || total > max_total {
            let text = format!(
                "cannot extend the contract by {} to a total of {total}: the limits are {max} per renewal and {max_total} in total",
                request.term
            );
            return Err(Refusal::new(Code::TooLarge, text));
        }
        Ok(())
    }
}
