//! Offers of lent machines: the amounts that other domains see, and whether it is worth waiting for them.
//!
//! A *guest* is a workload of another domain. An offer is *closed* while its machine takes no guests. Its *slots* are
//! the amounts that jobs hold, and could hand over to another user of their own domain, which is called taking *turns*.

use kernel::Resources;
use rear_proto::{Flavour, Selector};

/// Returns the free amounts that other domains may have.
pub(crate) fn lendable(flavour: &Flavour) -> Resources {
    match flavour.lending.lendable {
        Some(limit) => flavour.available.min(&limit),
        None => flavour.available,
    }
}

/// Rewrites an offer's lending terms for a partner. `reach` is the most that the partner can get of the offer, even if
/// all guests leave.
pub(crate) fn show_abroad(flavour: &mut Flavour, reach: &Resources) {
    flavour.available = lendable(flavour);
    let terms = &mut flavour.lending;
    if terms.closed.is_some() {
        terms.slots = Resources::default();
        terms.preemptible = Resources::default();
    } else {
        // A partner's users take turns within what the partner already holds, so `reach` doesn't limit the slots.
        terms.slots = terms.slots.min(&terms.preemptible);
        terms.preemptible = terms.preemptible.min(&reach.saturating_sub(&flavour.available));
    }

    // Other domains learn neither the lending limit, which is applied above, nor when the newest guest arrived.
    terms.lendable = None;
    terms.youngest = None;
}

/// Returns whether an offer has guests or jobs that could make room, or is closed to guests.
pub(crate) fn is_busy(flavour: &Flavour) -> bool {
    let terms = &flavour.lending;
    terms.closed.is_some() || !terms.preemptible.is_zero() || !terms.slots.is_zero()
}

/// Returns whether an offer has jobs that take turns with other users of their domain.
pub(crate) fn has_slots(flavour: &Flavour) -> bool {
    !flavour.lending.slots.is_zero()
}

/// Returns whether an offer fails to match only because of its guests or jobs, or because it is closed.
pub(crate) fn matches_later(selector: &Selector, flavour: &Flavour, round_trip: Option<u32>) -> bool {
    if selector.fit(flavour, round_trip).is_some() {
        return false;
    }
    let later = match flavour.lending.closed {
        Some(_) => Flavour { available: flavour.base, ..flavour.clone() },
        None => flavour.after_turns(),
    };
    selector.fit(&later, round_trip).is_some()
}
