//! Offers that pass through a third party. The party to reserve with signs each of them for one domain.
//!
//! A catalogue can neither change such an offer nor invent one. The signature covers the domain that the offer is for,
//! so a catalogue can't present it to another domain.

use kernel::{DomainKey, NodeId, Time};
use serde::{Deserialize, Serialize};

use crate::{flavour::Flavour, refusal::Refusal, signed::Signable};

/// An offer for one domain, signed by the party to reserve with.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Published {
    /// The signer: the party to reserve with, a supernode of the flavour's domain.
    pub by: NodeId,
    /// The domain that may see the offer.
    pub viewer: DomainKey,
    /// When it was signed, by the signer's clock; the latest offer counts.
    pub at: Time,
    /// The offer, with the flavour's id for that domain. Its time to live counts from `at`.
    pub flavour: Flavour,
}

impl Signable for Published {
    const TAG: &'static str = "tombolo published 2";

    fn validate(&self) -> Result<(), Refusal> {
        self.check()
    }
}
