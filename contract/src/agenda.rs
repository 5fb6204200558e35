//! Timers: tasks, and limits that run out.

use kernel::{ContractId, Key, NodeId, TimerKey};

use crate::record::OrderName;

/// A task that is due at a time.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Task {
    /// Retry RESERVE or PURCHASE, or give up.
    Retry(Key),
    /// Retry RELEASE.
    Release(OrderName),
    /// Request a renewal.
    Renew(ContractId),
    /// Send KEEPALIVE.
    Keepalive(NodeId),
    /// Answer a RELEASE even though its capacity is not free yet.
    AnswerRelease(OrderName),
    /// End a sale whose provider is taking too long to vacate it.
    Evict(OrderName),
}

/// A limit that runs out at a time.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Expiry {
    /// The time to purchase a hold.
    Hold(OrderName),
    /// The time to activate a contract.
    Activation(ContractId),
    /// The time for which an unused sale is firm.
    Firm(OrderName),
    /// A contract's lease.
    Lease(ContractId),
    /// A contract's term.
    Term(ContractId),
    /// The time for which RELEASE is retried.
    ReleaseRetries(OrderName),
}

impl TimerKey for Task {
    fn why(&self) -> &'static str {
        match self {
            Self::Retry(_) => "request to retry",
            Self::Release(_) => "RELEASE to retry",
            Self::Renew(_) => "contract to renew",
            Self::Keepalive(_) => "keepalive",
            Self::AnswerRelease(_) => "RELEASE to answer",
            Self::Evict(_) => "time to vacate",
        }
    }
}

impl TimerKey for Expiry {
    fn why(&self) -> &'static str {
        match self {
            Self::Hold(_) => "time to purchase",
            Self::Activation(_) => "time to activate",
            Self::Firm(_) => "firm time",
            Self::Lease(_) => "lease",
            Self::Term(_) => "term",
            Self::ReleaseRetries(_) => "end of the retries of a RELEASE",
        }
    }
}
