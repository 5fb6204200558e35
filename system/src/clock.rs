//! Reads the machine's clocks, for the daemon and the command line.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use kernel::{Span, Time};

/// Measures how long something takes, for progress and reports.
#[derive(Debug, Clone, Copy)]
pub struct Stopwatch(Instant);

impl Stopwatch {
    /// Starts to measure.
    #[allow(clippy::disallowed_methods, reason = "this is the file that reads the clock")]
    pub fn start() -> Self {
        Self(Instant::now())
    }

    /// Returns the time since the start.
    pub fn elapsed(&self) -> Duration {
        self.0.elapsed()
    }
}

/// Returns the time by the wall clock, which can be set forward and back.
#[allow(clippy::disallowed_methods, reason = "this is the file that reads the clock")]
pub fn wall() -> Time {
    Time(Span::from_std(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()).0)
}
