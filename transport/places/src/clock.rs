//! The clock by which connections become idle, and round trips are timed. It is that of tokio's timers, so it is virtual in tests
//! and simulations.

use tokio::time::Instant;

#[allow(clippy::disallowed_methods, reason = "no manager's decision depends on it")]
pub fn now() -> Instant {
    Instant::now()
}
