//! The clocks of a simulated machine. They run in virtual time, and the wall clock may be wrong.

use std::{
    sync::{
        Arc,
        atomic::{AtomicI64, Ordering},
    },
    time::Duration,
};

use daemon::clock::ClockSource;
use tokio::time::Instant;

/// The wall-clock time at which simulations begin, in milliseconds since 1970.
pub(crate) const START_MS: u64 = 1_700_000_000_000;

/// The clocks of a machine since its last start.
pub(crate) struct VirtualClock {
    /// The time of the start, in milliseconds since 1970.
    base: u64,
    since: Instant,
    /// Milliseconds by which the wall clock is ahead.
    offset_ms: Arc<AtomicI64>,
}

impl VirtualClock {
    /// Starts the clocks. `start_ms` is the wall-clock time at which the simulation began. Call this on the simulated
    /// machine.
    #[allow(clippy::disallowed_methods, reason = "this reads turmoil's virtual time")]
    pub(crate) fn start(start_ms: u64, offset_ms: Arc<AtomicI64>) -> Self {
        let age = turmoil::sim_elapsed().unwrap_or_default();
        Self { base: start_ms.saturating_add(millis(age)), since: Instant::now(), offset_ms }
    }
}

impl ClockSource for VirtualClock {
    fn wall(&self) -> u64 {
        (self.base + millis(self.since.elapsed())).saturating_add_signed(self.offset_ms.load(Ordering::Relaxed))
    }

    fn steady(&self) -> Duration {
        self.since.elapsed()
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
