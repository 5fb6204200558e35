//! Reads the clocks of the container.

use std::time::{Instant, SystemTime};

use kernel::{Span, Time};

#[allow(clippy::disallowed_methods, reason = "the worker is a program of its own, without the daemon's clock")]
pub(crate) fn now() -> Instant {
    Instant::now()
}

/// Returns the time of day.
#[allow(clippy::disallowed_methods, reason = "the worker is a program of its own, without the daemon's clock")]
pub(crate) fn time() -> Time {
    Time(Span::from_std(SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default()).0)
}
