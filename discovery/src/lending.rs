//! Offers of lent machines: the amounts that other domains see, and whether it is worth waiting for them.

use kernel::Resources;
use rear_proto::{Flavour, Selector, lending::LendingTerms};

/// Returns the free amounts that other domains may have.
pub(crate) fn lendable(flavour: &Flavour) -> Resources {
    LendingTerms::read(&flavour.properties).lendable.map_or(flavour.available, |most| flavour.available.min(&most))
}

/// Rewrites an offer for a partner, which can get at most `reach` of it, even if its guests leave.
pub(crate) fn show_abroad(flavour: &mut Flavour, reach: &Resources) {
    let mut terms = LendingTerms::read(&flavour.properties);
    if terms == LendingTerms::default() {
        return;
    }
    flavour.available = lendable(flavour);
    // A partner's users take turns within what it already holds, so `reach` doesn't apply.
    terms.slots = if terms.closed.is_some() { Resources::default() } else { terms.slots.min(&terms.preemptible) };
    terms.preemptible = match terms.closed {
        Some(_) => Resources::default(),
        None => terms.preemptible.min(&reach.saturating_sub(&flavour.available)),
    };
    terms.lendable = None;
    terms.youngest = None;
    terms.write(&mut flavour.properties);
}

/// Returns whether an offer has guests or jobs that could make room, or is closed to guests.
pub(crate) fn is_busy(flavour: &Flavour) -> bool {
    let terms = LendingTerms::read(&flavour.properties);
    terms.closed.is_some() || !terms.preemptible.is_zero() || !terms.slots.is_zero()
}

/// Returns whether an offer has jobs that take turns with other users of their domain.
pub(crate) fn has_slots(flavour: &Flavour) -> bool {
    !LendingTerms::read(&flavour.properties).slots.is_zero()
}

/// Returns whether an offer fails to match only because of its guests or jobs, or because it is closed.
pub(crate) fn matches_later(selector: &Selector, flavour: &Flavour, round_trip: Option<u32>) -> bool {
    let later = || match LendingTerms::read(&flavour.properties).closed {
        Some(_) => Flavour { available: flavour.base, ..flavour.clone() },
        None => flavour.after_turns(),
    };
    selector.fit(flavour, round_trip).is_none() && selector.fit(&later(), round_trip).is_some()
}
