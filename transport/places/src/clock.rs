//! The clock by which connections become idle. It is that of tokio's timers, so it is virtual in tests and simulations.

use tokio::time::Instant;

#[allow(clippy::disallowed_methods, reason = "no manager's decision depends on it")]
pub(crate) fn now() -> Instant {
    Instant::now()
}
