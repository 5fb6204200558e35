//! Replaces the crate `futures-timer` in this workspace. Its delays use tokio's clock, which runs in virtual time.

use std::{
    future::Future,
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

use tokio::time::{Instant, Sleep, sleep};

/// A future that completes after a delay.
#[derive(Debug)]
pub struct Delay(Pin<Box<Sleep>>);

impl Delay {
    /// Starts a delay.
    pub fn new(duration: Duration) -> Self {
        Self(Box::pin(sleep(duration)))
    }

    /// Restarts the delay with another duration.
    #[allow(clippy::disallowed_methods, reason = "tokio's clock is virtual here, and this shim provides it")]
    pub fn reset(&mut self, duration: Duration) {
        // If the duration exceeds the range of `Instant`, wait practically forever, as `sleep` does.
        const FAR: Duration = Duration::from_secs(86_400 * 365 * 30);
        let now = Instant::now();
        self.0.as_mut().reset(now.checked_add(duration).unwrap_or(now + FAR));
    }
}

impl Future for Delay {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        self.0.as_mut().poll(context)
    }
}
