//! Stubs: flavours that sell nothing, and only lead the owners of kept data to its provider.
//!
//! A stub stands in for an offer that its reader can no longer see. It has that offer's origin, but none of its amounts, properties or
//! prices. The only valid order for it has an empty partition and the channel key of the data.

use kernel::{FlavourId, Resources, Span};

use crate::{
    flavour::{Domain, Epoch, Flavour, K8Slice, Kind, Party, Policies, Properties},
    price::{Currency, Money, Period, Price},
};

/// The property that marks a stub, and holds its reason.
const PROPERTY: &str = "data-only";

/// The reason why a stub stands in for an offer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stub {
    /// The provider has withdrawn the offer, or is being drained.
    Withdrawn,
    /// The offer is not shared with the reader's domain, as after a loan.
    NotShared,
}

impl Stub {
    /// Returns the reason of a stub; `None` for a real offer.
    pub fn of(flavour: &Flavour) -> Option<Self> {
        let word = flavour.properties.additional.get(PROPERTY).filter(|_| flavour.base.is_zero())?;
        Some(if word == Self::NotShared.word() { Self::NotShared } else { Self::Withdrawn })
    }

    /// Returns the stub for the offer with this origin, which also serves as its id.
    pub fn flavour(self, origin: FlavourId, provider: Party, domain: Domain, expires_in: Span) -> Flavour {
        let additional = [(PROPERTY.to_owned(), self.word().to_owned())].into();
        Flavour {
            id: origin,
            epoch: Epoch::default(),
            owner: provider.node,
            domain,
            provider,
            kind: Kind::K8Slice(K8Slice::default()),
            base: Resources::default(),
            available: Resources::default(),
            properties: Properties { additional, ..Properties::default() },
            policies: Policies::default(),
            price: Price { amount: Money(0), currency: Currency::EUR, period: Period::Hour, priced: Vec::new() },
            location: None,
            origin,
            expires_in,
        }
    }

    const fn word(self) -> &'static str {
        match self {
            Self::Withdrawn => "withdrawn",
            Self::NotShared => "not-shared",
        }
    }
}
