//! The state of the checks by which `moves.rs` finds a late connection.

use std::time::Duration;

/// Time after which a response is late, on a line that is not congested.
pub(super) const LATE_AFTER: Duration = Duration::from_secs(1);
/// After a false alarm, a response is late only after this multiple of the round-trip time, or of [`LATE_AFTER`].
const TOLERANCE: u32 = 4;

/// The checks of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Check {
    /// The next response may take this long.
    Idle(Duration),
    Open,
    Late,
}

impl Check {
    pub(super) const FIRST: Self = Self::Idle(LATE_AFTER);

    /// Handles any response: a late connection was only congested.
    pub(super) fn responded(&mut self, round_trip: Duration) {
        if *self == Self::Late {
            *self = Self::Idle(round_trip.max(LATE_AFTER) * TOLERANCE);
        }
    }
}
