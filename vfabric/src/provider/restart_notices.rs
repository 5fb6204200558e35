//! Tells borrowers that this node has restarted.
//!
//! A provider that has restarted knows no peerings. A borrower with a direct connection notices the restart, but a
//! borrower behind a relay would find out only at its next check of the peering. So the provider sends each borrower a
//! *restart notice* through the contract's channel.
//!
//! ```text
//!  restart ─► notice after a delay, with retries ─┬─ the borrower confirms, or requests its peering ─► done
//!                  ▲                              └─ the contract ends ──────────────────────────────► done
//!                  └── the neighbour can be reached again
//! ```

use std::collections::BTreeMap;

use kernel::{ContractId, NodeId};
use rear_proto::{Trace, fabric::FabricRequest};

use crate::{
    config::Config,
    context::Context,
    pending_requests::{Purpose, RequestResult, lost_at},
    timers::{Timer, Tries},
};

/// The contracts whose borrowers have yet to learn that this node restarted.
#[derive(Debug)]
pub(crate) struct RestartNotices {
    config: Config,
    notices: BTreeMap<ContractId, RestartNotice>,
}

#[derive(Debug)]
struct RestartNotice {
    /// The other party of the contract.
    borrower: NodeId,
    attempt: Tries,
}

impl RestartNotices {
    pub(super) const fn new(config: Config) -> Self {
        Self { config, notices: BTreeMap::new() }
    }

    pub(super) fn schedule(&mut self, cx: &mut Context<'_>, contract: ContractId, borrower: NodeId) {
        self.notices.insert(contract, RestartNotice { borrower, attempt: Tries::default() });
        // Wait before the first notice. Borrowers that see this node reconnect request their peerings within this
        // delay, and then need no notice.
        self.delay(cx, contract);
    }

    /// Handles a notice's timer: counts the pending request as lost, or sends the notice if no request is pending.
    pub(crate) fn due(&mut self, cx: &mut Context<'_>, contract: ContractId) {
        let Some(notice) = self.notices.get_mut(&contract) else { return };
        if let Some(lost) = notice.attempt.pending.take() {
            cx.requests.forget(Some(lost));
            return self.delay(cx, contract);
        }

        let request = FabricRequest::Returned.versioned(cx.versions.next());
        let deadline = self.config.answer_within;
        let id = cx.send(contract, Purpose::RestartNotice(contract), request, deadline, Trace::None);
        notice.attempt.pending = Some(id);
        cx.timers.set(Timer::RestartNotice(contract), lost_at(cx.now, deadline));
    }

    pub(crate) fn handle_response(&mut self, cx: &mut Context<'_>, contract: ContractId, result: &RequestResult) {
        match result {
            RequestResult::Answer(..) => self.stop(cx, contract),
            // The borrower, or a relay in between, may have restarted too. Retries go on for as long as the contract
            // lives.
            RequestResult::Refused(_) | RequestResult::NoResponse(_) => self.delay(cx, contract),
        }
    }

    fn delay(&mut self, cx: &mut Context<'_>, contract: ContractId) {
        let Some(notice) = self.notices.get_mut(&contract) else { return };
        let wait = notice.attempt.failed(&self.config, cx.rng);
        cx.timers.set(Timer::RestartNotice(contract), cx.now + wait);
    }

    /// Starts the notices afresh that go to a node that can be reached again, or to borrowers behind that node.
    pub(super) fn repeat(&mut self, cx: &mut Context<'_>, node: NodeId) {
        for (contract, notice) in self.notices.iter_mut().filter(|(_, notice)| notice.borrower == node) {
            cx.requests.forget(notice.attempt.pending);
            // Reset the back-off, so that the next try follows after the shortest delay.
            notice.attempt.succeeded();
            let wait = notice.attempt.failed(&self.config, cx.rng);
            cx.timers.set(Timer::RestartNotice(*contract), cx.now + wait);
        }
    }

    /// Stops the notices for a contract, because the borrower knows of the restart or the contract has ended.
    pub(super) fn stop(&mut self, cx: &mut Context<'_>, contract: ContractId) {
        if let Some(notice) = self.notices.remove(&contract) {
            cx.requests.forget(notice.attempt.pending);
            cx.timers.cancel(&Timer::RestartNotice(contract));
        }
    }
}
