//! Exponential back-off between retries.

use std::time::Duration;

use crate::{Rng, Span};

/// A back-off policy: each wait is twice as long as the one before, up to the longest.
///
/// ```
/// use kernel::{Backoff, Rng, Span};
///
/// let backoff = Backoff { first: Span::millis(250), longest: Span::secs(15) };
/// assert_eq!(backoff.wait(0), Span::millis(250));
/// assert_eq!(backoff.wait(2), Span::secs(1));
/// // Peers that failed together don't retry together.
/// let wait = backoff.wait(2).jitter(&mut Rng::from_number(1));
/// assert!(Span::millis(750) <= wait && wait <= Span::millis(1250));
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Backoff {
    /// The wait after the first failure.
    pub first: Span,
    /// The longest wait.
    pub longest: Span,
}

impl Backoff {
    /// Returns how long to wait after a failure that followed `failures` others in a row.
    pub fn wait(&self, failures: u32) -> Span {
        self.first.times(1_u64.checked_shl(failures).unwrap_or(u64::MAX)).min(self.longest)
    }

    /// Returns the pauses of a loop that has not failed yet.
    pub const fn pauses(self) -> Pauses {
        Pauses { backoff: self, failures: 0 }
    }
}

/// Counts the failures of a loop that sleeps between its attempts.
#[derive(Debug, Clone)]
pub struct Pauses {
    backoff: Backoff,
    failures: u32,
}

impl Pauses {
    /// Counts a failure, and returns the pause that follows it.
    pub fn after_failure(&mut self) -> Duration {
        let pause = self.backoff.wait(self.failures);
        self.failures = self.failures.saturating_add(1);
        pause.to_std()
    }

    /// Starts again with the first pause.
    pub const fn reset(&mut self) {
        self.failures = 0;
    }
}

impl Span {
    /// Returns a random span between 75 % and 125 % of this one.
    pub fn jitter(self, rng: &mut Rng) -> Self {
        self.times(75 + rng.below(51)).divided(100)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waits_double_up_to_the_longest() {
        let backoff = Backoff { first: Span::millis(250), longest: Span::secs(30) };
        let waits: Vec<_> = (0..9).map(|failures| backoff.wait(failures).0).collect();
        assert_eq!(waits, [250, 500, 1000, 2000, 4000, 8000, 16_000, 30_000, 30_000]);
        assert_eq!([63, 64, u32::MAX].map(|failures| backoff.wait(failures)), [backoff.longest; 3]);
    }

    #[test]
    fn jitter_is_at_most_25_percent() {
        let mut rng = Rng::from_number(1);
        let drawn: std::collections::BTreeSet<_> = (0..1000).map(|_| Span(100).jitter(&mut rng).0).collect();
        assert_eq!(drawn, (75..=125).collect());
    }
}
