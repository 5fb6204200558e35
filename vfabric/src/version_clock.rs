//! The version clock: tells which of two messages was sent later, even if it arrives first.
//!
//! Each manager gives its decisions a version, made of its number of starts and a counter. A message without a
//! version is always accepted.

use rear_proto::Epoch;

/// Creates versions. Each is later than the one before, even after a restart.
#[derive(Debug, Default)]
pub(crate) struct VersionClock(Epoch);

impl VersionClock {
    /// Makes the clock for a start of the node.
    pub(crate) const fn begin(starts: u32) -> Self {
        Self(Epoch { starts, changes: 0 })
    }

    /// Returns the next version.
    pub(crate) const fn next(&mut self) -> Epoch {
        self.0.changes += 1;
        self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_grow_across_restarts() {
        let mut clock = VersionClock::begin(1);
        let first = clock.next();
        let second = clock.next();
        let after_restart = VersionClock::begin(2).next();
        assert!(first < second);
        assert!(second < after_restart);
    }
}
