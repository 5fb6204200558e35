//! A job's worker that is over its disk limit gets time to end its task and to hand over the result, instead of being killed.

use std::time::Duration;

use driver::pod::LEAST_DISK;

/// The time in which the task must have stopped writing.
const STOPPING: Duration = Duration::from_secs(10);
/// The time in which the worker must be within its limit again.
const HANDING_OVER: Duration = Duration::from_secs(600);

/// The time since a worker was last within its limit.
#[derive(Debug, Clone, Copy)]
pub(super) struct Overrun {
    since: Duration,
    /// Its most bytes while the task was stopping.
    peak: u64,
    is_stopping: bool,
}

impl Overrun {
    pub(super) const fn new(since: Duration) -> Self {
        Self { since, peak: 0, is_stopping: true }
    }

    /// Records a measurement, and returns whether the worker can keep running.
    pub(super) fn tolerates(&mut self, bytes: u64, now: Duration) -> bool {
        let age = now.saturating_sub(self.since);
        if std::mem::replace(&mut self.is_stopping, age < STOPPING) {
            self.peak = self.peak.max(bytes);
        }
        // The headers of the result's archive come on top.
        age < HANDING_OVER && bytes <= self.peak.saturating_add(LEAST_DISK)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn worker_may_neither_keep_growing_nor_stay_over_its_limit() {
        let mut overrun = Overrun::new(Duration::ZERO);
        assert!(overrun.tolerates(1 << 30, Duration::ZERO) && overrun.tolerates(2 << 30, STOPPING));
        assert!(overrun.tolerates(2 << 30, STOPPING * 2));
        assert!(!overrun.tolerates(3 << 30, STOPPING * 2));
        assert!(!overrun.tolerates(1 << 30, HANDING_OVER));
    }
}
