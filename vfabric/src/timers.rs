//! Timers, and the back-off between tries.

use kernel::{AllocationId, Backoff, ContractId, RequestId, Rng, Span};

use crate::{config::Config, messages::Instance};

/// The timers. Each value has at most one due time.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Timer {
    /// Request a peering again.
    Peering(ContractId),
    /// Deploy a replica again.
    Replica(RequestId),
    /// Send a replica's Undeploy again, or report the replica as unreachable.
    RetryUndeploy(RequestId),
    /// Report a replica's status to its borrower again.
    Push(Instance),
    /// Tell a borrower that this node has restarted.
    RestartNotice(ContractId),
    /// Give up the log request with this number, which has had no response.
    Logs(u64),
    /// Send an empty response to a request that follows the log of an ended workload.
    EmptyLog {
        /// The number of the inquiry.
        inquiry: u64,
        /// The number of the next line to request.
        next: u64,
    },
    /// Report that an allocation can't be cleared.
    Stuck(AllocationId),
    /// Stop waiting for the workers of an allocation that is about to end.
    Vacate(AllocationId),
    /// Stop the next workload of an allocation that has been given notice.
    Notice(AllocationId),
    /// Check whether a stopping instance still has to wait for its dependents.
    QueuedStop(Instance),
}

impl kernel::TimerKey for Timer {
    fn why(&self) -> &'static str {
        match self {
            Self::Peering(_) => "peering",
            Self::Replica(_) => "deploy",
            Self::RetryUndeploy(_) => "undeploy",
            Self::Push(_) => "status",
            Self::RestartNotice(_) => "returned",
            Self::Logs(_) | Self::EmptyLog { .. } => "logs",
            Self::Stuck(_) => "stuck",
            Self::Vacate(_) => "vacate",
            Self::Notice(_) => "notice",
            Self::QueuedStop(_) => "stop order",
        }
    }
}

/// The tries of a request that is repeated until it gets a response.
#[derive(Debug, Default)]
pub(crate) struct Tries {
    /// The number of the pending request.
    pub(crate) pending: Option<u64>,
    /// How many tries in a row have failed.
    pub(crate) failures: u32,
}

impl Tries {
    /// Notes a failure, and returns the back-off before the next try.
    pub(crate) fn failed(&mut self, config: &Config, rng: &mut Rng) -> Span {
        self.pending = None;
        let wait = Backoff { first: config.first_retry, longest: config.longest_retry }.wait(self.failures);
        self.failures = self.failures.saturating_add(1);
        // Random variation keeps nodes that failed together from retrying together.
        wait.jitter(rng)
    }

    /// Notes a success.
    pub(crate) const fn succeeded(&mut self) {
        self.pending = None;
        self.failures = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waits_double_up_to_the_longest() {
        let config = Config::default();
        let mut rng = Rng::from_number(1);
        let mut attempt = Tries::default();
        let waits: Vec<_> = (0..100).map(|_| attempt.failed(&config, &mut rng)).collect();
        assert!(waits[0] >= Span::millis(187), "{waits:?}");
        assert!(waits[0] <= Span::millis(313), "{waits:?}");
        assert!(waits[9..].iter().all(|wait| *wait >= Span::millis(11_250) && *wait <= Span::millis(18_750)));
    }
}
