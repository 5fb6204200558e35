//! The pauses between the attempts to place a replica.

use kernel::{Backoff, Key, Span};

use super::state::Replica;
use crate::config::Config;

/// The longest pause between two searches for data that is probably gone. It is long because each search may buy a
/// contract.
pub(super) const LONGEST_SEARCH_PAUSE: Span = Span::secs(600);

/// Returns the pause before the next search for data that `searches` earlier searches have missed.
///
/// The first pauses are short, because a provider that was restored finds the data within seconds.
pub(super) fn search_pause(searches: u32) -> Span {
    Backoff { first: Span::secs(2), longest: LONGEST_SEARCH_PAUSE }.wait(searches)
}

/// Returns the pause after `failures` failures in a row, which doubles each time.
///
/// `spread` shortens the pause by up to a quarter, so that borrowers who lost the same node don't all retry at once.
pub(crate) fn backoff(config: &Config, failures: u32, spread: u8) -> Span {
    let backoff = Backoff { first: config.first_retry, longest: config.longest_retry };
    let delay = backoff.wait(failures.saturating_sub(1));
    delay.minus(delay.divided(4).times(u64::from(spread)).divided(255))
}

impl Replica {
    /// Returns the pause after `failures` failures in a row. The replica's origin supplies the spread.
    pub(super) fn backoff(&self, config: &Config, failures: u32) -> Span {
        let Key([spread, ..]) = self.origin;
        backoff(config, failures, spread)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waits_double_up_to_the_longest() {
        let config = Config::default();
        let waits: Vec<_> = (1..=9).map(|failures| backoff(&config, failures, 0).0).collect();
        assert_eq!(waits, [250, 500, 1000, 2000, 4000, 8000, 16_000, 30_000, 30_000]);
        assert_eq!(backoff(&config, u32::MAX, 0), config.longest_retry);
        assert_eq!(backoff(&config, 1, 255), Span::millis(188));
    }
}
