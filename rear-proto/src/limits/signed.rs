//! Validation of signed values, which happens when they are opened.

use kernel::{Resources, Span};

use super::{MAX_ISSUERS, MAX_REVOKED, MAX_SUPERNODES, MAX_TERM, at_most, longest, malformed, party};
use crate::{
    contract::{Contract, Order, Renewal, RenewalRequest, Reserved},
    membership::{Descriptor, IssuerList},
    published::Published,
    refusal::Refusal,
};

impl IssuerList {
    pub(crate) fn check(&self) -> Result<(), Refusal> {
        self.domain.validate()?;
        at_most("issuers", self.issuers.len(), MAX_ISSUERS)
    }
}

impl Descriptor {
    pub(crate) fn check(&self) -> Result<(), Refusal> {
        at_most("supernodes", self.supernodes.len(), MAX_SUPERNODES)?;
        self.supernodes.iter().try_for_each(party)?;
        at_most("removed nodes", self.revoked.len(), MAX_REVOKED)
    }
}

impl Order {
    pub(crate) fn check(&self) -> Result<(), Refusal> {
        if self.buyer == self.seller {
            return Err(malformed("the order", "names the same node as buyer and seller"));
        }
        // An order that only deletes data needs no capacity.
        if self.partition == Resources::default() && !self.returns() {
            return Err(malformed("the order", "has an empty partition"));
        }
        term(self.term)?;
        longest("time to activate", self.activate_within, MAX_TERM)?;
        self.ceiling.validate()
    }
}

impl Reserved {
    pub(crate) fn check(&self) -> Result<(), Refusal> {
        self.price.validate()?;
        longest("term", self.term, MAX_TERM)?;
        longest("time to purchase", self.purchase_within, MAX_TERM)
    }
}

impl Contract {
    pub(crate) fn check(&self) -> Result<(), Refusal> {
        self.price.validate()?;
        longest("term", self.term, MAX_TERM)?;
        longest("time to activate", self.activate_within, MAX_TERM)
    }
}

impl Published {
    pub(crate) fn check(&self) -> Result<(), Refusal> {
        self.flavour.validate()?;
        if self.flavour.provider.node != self.by {
            return Err(malformed("the offer", "was not signed by the provider that it names"));
        }
        Ok(())
    }
}

impl RenewalRequest {
    pub(crate) fn check(&self) -> Result<(), Refusal> {
        term(self.term)?;
        self.ceiling.validate()
    }
}

impl Renewal {
    pub(crate) fn check(&self) -> Result<(), Refusal> {
        self.price.validate()?;
        longest("term", self.term, MAX_TERM)
    }
}

fn term(span: Span) -> Result<(), Refusal> {
    if span == Span::ZERO {
        Err(malformed("the term", "must be longer than zero"))
    } else {
        longest("term", span, MAX_TERM)
    }
}
