//! Stubs: flavours that sell nothing, and only lead the owners of kept data to its provider.
//!
//! A stub stands in for an offer that its reader can no longer see. It has that offer's origin, but none of its amounts, properties or
//! prices. The only valid order for it has an empty partition and the channel key of the data.

use kernel::{FlavourId, Resources, Span};
use serde::{Deserialize, Serialize};

use crate::{
    flavour::{Domain, Epoch, Flavour, K8Slice, Kind, Party, Policies, Properties},
    lending::LendingTerms,
    price::{Currency, Money, Period, Price},
};

/// The reason why a stub stands in for an offer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Stub {
    /// The provider has withdrawn the offer, or is being drained.
    Withdrawn,
    /// The offer is not shared with the reader's domain, as after a loan.
    NotShared,
}

impl Stub {
    /// Returns the stub for the offer with this origin, which also serves as its id.
    pub fn flavour(self, origin: FlavourId, provider: Party, domain: Domain, expires_in: Span) -> Flavour {
        Flavour {
            id: origin,
            epoch: Epoch::default(),
            owner: provider.node,
            domain,
            provider,
            kind: Kind::K8Slice(K8Slice::default()),
            base: Resources::default(),
            available: Resources::default(),
            properties: Properties::default(),
            policies: Policies::default(),
            price: Price { amount: Money(0), currency: Currency::EUR, period: Period::Hour, priced: Vec::new() },
            location: None,
            origin,
            expires_in,
            lending: LendingTerms::default(),
            gpu_price_part: None,
            stub: Some(self),
        }
    }
}
