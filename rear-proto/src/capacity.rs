//! Capacity digests: summaries of about a kilobyte of the offers that a domain makes to one viewer. With them, a domain
//! can query only those partners that may have matching offers.
//!
//! ```text
//!  offers as the viewer sees them ─► Group::of each ─► Gathering: merges similar groups until they fit ───► digest
//!                                                           selector ─► may_have: no, or perhaps ◄────────────┘
//! ```
//! A digest may have false positives, but no false negatives: it rules out a selector only if no summarised offer can
//! match. The caller selects the visible offers, the time to send a digest, and its lifetime.

mod builder;
mod group;
mod price_floor;
mod words;

use kernel::Span;
use serde::{Deserialize, Serialize};

pub use builder::{DigestBuilder, MOST_BYTES, MOST_GROUPS};
pub use group::Group;
pub use price_floor::{PriceFloor, ResourcePrice};
pub use words::Words;

use crate::{
    flavour::{Domain, Epoch},
    selector::{Field, Filter, Selector},
};

crate::growing!(CapacityDigest);

/// CAPACITY_DIGEST: a summary of all offers that the sender's domain may show the receiver's. It replaces any earlier
/// one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct CapacityDigest {
    /// The digest's number. It grows with every digest of the sender, also across restarts.
    pub number: Epoch,
    /// The domain that makes these offers.
    pub domain: Domain,
    /// The groups of offers; each offer belongs to one group.
    pub groups: Vec<Group>,
    /// Whether every selector may match, regardless of the groups.
    pub everything: bool,
    /// How long the digest is valid without an update.
    pub expires_in: Span,
}

impl CapacityDigest {
    /// Returns whether a summarised offer may match. If this returns `false`, none does.
    ///
    /// Ignores filters on latency: the sender of the digest can't know the receiver's latency to each provider.
    pub fn may_have(&self, selector: &Selector) -> bool {
        self.everything || self.fitting(selector).next().is_some()
    }

    /// Returns an upper bound for the number of matching offers.
    pub fn most(&self, selector: &Selector) -> u32 {
        if self.everything {
            return u32::MAX;
        }
        self.fitting(selector).fold(0, |most, group| most.saturating_add(group.count))
    }

    fn fitting<'a>(&'a self, selector: &'a Selector) -> impl Iterator<Item = &'a Group> {
        let need = selector.need();
        let is_here = self.is_of(selector);
        self.groups.iter().filter(move |group| is_here && group.may_have(selector, &need))
    }

    /// Returns whether the selector's filters on the domain match this domain.
    fn is_of(&self, selector: &Selector) -> bool {
        let names = Words::alike([self.domain.name.clone(), self.domain.key.to_string()]);
        selector.filters.iter().all(|filter| match filter {
            Filter::Word(Field::Domain, test) => names.may_meet(test),
            Filter::Word(..)
            | Filter::Amount(..)
            | Filter::Price(_)
            | Filter::Latency(_)
            | Filter::Gpu(_)
            | Filter::Reach(_) => true,
        })
    }
}
