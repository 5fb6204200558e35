//! What the parts of the manager are waiting for: timers, and the responses of other nodes.
//!
//! All parts share one agenda, which therefore decides the order of work that is due at the same time.

use std::collections::BTreeMap;

use kernel::{
    ClockCorrection, ContractId, Key, NodeId, OutgoingRequestId, Rebase, Span, Time, TimerKey, Timers, rebase,
};
use rear_proto::{Request, Trace, flavour::Party};

use crate::{
    messages::{Context, Effect},
    record::OrderName,
};

#[derive(Debug, Default)]
pub(crate) struct Agenda {
    /// Tasks that are due at a time.
    pub(crate) tasks: Timers<Task>,
    /// Time limits that run out. They are kept apart from the tasks, because a clock jump suspends only the limits.
    pub(crate) expiries: Timers<Expiry>,
    /// Requests that wait for a response.
    requests: BTreeMap<OutgoingRequestId, Purpose>,
    last_request: u64,
}

rebase!(Agenda: tasks, expiries, requests);

impl Agenda {
    /// Sends a request to another node, and remembers its purpose.
    pub(crate) fn send(
        &mut self,
        cx: &mut Context<'_>,
        purpose: Purpose,
        to: Party,
        request: Request,
        deadline: Span,
        trace: Trace,
    ) -> OutgoingRequestId {
        self.last_request += 1;
        let request_id = OutgoingRequestId(self.last_request);
        self.requests.insert(request_id, purpose);
        cx.emit(Effect::SendRequest { request_id, to, request, deadline, trace });
        request_id
    }

    /// Returns the purpose of a request when its first response arrives, and forgets it.
    pub(crate) fn take_purpose(&mut self, request_id: &OutgoingRequestId) -> Option<Purpose> {
        self.requests.remove(request_id)
    }
}

/// The purpose of a request.
#[derive(Debug)]
pub(crate) enum Purpose {
    /// RESERVE or PURCHASE for the order with this key.
    Buy(Key),
    /// RENEW for this contract.
    Renew(ContractId),
    /// RELEASE for this order.
    Release(OrderName),
    /// RELEASE that asks the next hop to vacate the contract that backs this sale.
    Vacate(OrderName),
    /// RELEASE that withdraws a standby order.
    WithdrawStandby,
    /// KEEPALIVE, with the time when it was sent and the contracts that it names.
    Keepalive { sent: Time, contracts: Vec<ContractId> },
}

impl Rebase for Purpose {
    fn rebase(&mut self, set: &ClockCorrection) {
        match self {
            Self::Keepalive { sent, .. } => sent.rebase(set),
            Self::Buy(_) | Self::Renew(_) | Self::Release(_) | Self::Vacate(_) | Self::WithdrawStandby => {}
        }
    }
}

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
    /// The time for which an unused sale is firm: guaranteed not to be cancelled for another order.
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
