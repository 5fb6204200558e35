//! RELEASEs to other parties, each retried until the other party answers or the contract would have ended by itself.

use kernel::{ContractId, OutgoingRequestId, Time};
use rear_proto::{flavour::Party, message::EndReason};

use crate::record::End;

/// A pending RELEASE.
#[derive(Debug)]
pub(crate) struct PendingRelease {
    pub(crate) peer: Party,
    pub(crate) reason: EndReason,
    /// Whether REAR waits for the response.
    pub(crate) awaited: bool,
    pub(crate) about: ReleaseSubject,
    /// How many tries got no response.
    failures: u32,
    inflight: Option<OutgoingRequestId>,
    /// Whether the time for retries has passed.
    pub(crate) expired: bool,
    /// When the other party ends the contract by itself, if that is later than a lease.
    pub(crate) until: Option<Time>,
    /// Whether the other party has been silent for a lease, so that nothing waits for its response any more.
    pub(crate) is_overdue: bool,
}

/// The subject of a RELEASE.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReleaseSubject {
    /// A request that this node gave up; nothing of it is stored.
    Request,
    /// A hold.
    Hold,
    /// A contract.
    Contract(ContractId),
}

/// Whether to send a RELEASE to the other party.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Notify {
    /// Don't send it: the other party knows, or sending to it is forbidden.
    No,
    /// Send it.
    Yes,
    /// Send it, and tell REAR of the end only after the response: then the capacity is free.
    Awaited,
}

impl Notify {
    /// Returns the record of an end with this reason.
    pub(crate) fn end(self, reason: EndReason, at: Time) -> End {
        End { reason, at, untold: self != Self::No, awaited: self == Self::Awaited }
    }
}

impl PendingRelease {
    pub(crate) const fn new(peer: Party, reason: EndReason, awaited: bool, about: ReleaseSubject) -> Self {
        Self {
            peer,
            reason,
            awaited,
            about,
            failures: 0,
            inflight: None,
            expired: false,
            until: None,
            is_overdue: false,
        }
    }

    /// Notes that a RELEASE was sent.
    pub(crate) const fn record_sent(&mut self, request_id: OutgoingRequestId) {
        self.inflight = Some(request_id);
    }

    /// Notes that a try got no response. If it was the latest, returns how many failed before it.
    pub(crate) fn record_timeout(&mut self, request_id: OutgoingRequestId) -> Option<u32> {
        self.inflight.take_if(|latest| *latest == request_id)?;
        let before = self.failures;
        self.failures = before.saturating_add(1);
        Some(before)
    }

    /// Ends the retries; returns whether a try is still pending.
    pub(crate) const fn stop(&mut self) -> bool {
        self.expired = true;
        self.inflight.is_some()
    }
}
