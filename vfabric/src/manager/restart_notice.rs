//! A provider that has restarted knows no peerings. A consumer with a direct connection notices the restart; one
//! behind a relay does not, and would find out only at its next check. So the provider tells each consumer through
//! the contract's channel.
//!
//! ```text
//!  restart ─► notice after a delay, with retries ─┬─ the consumer confirms, or requests its peering ─► done
//!                  ▲                              └─ the contract ends ──────────────────────────────► done
//!                  └── the neighbour can be reached again
//! ```

use kernel::{ContractId, NodeId, Time};
use rear_proto::{
    Refusal, Trace,
    extensions::{Extended as _, fabric_request::VERSION},
    fabric::{FabricRequest, FabricResponse},
};

use super::Manager;
use crate::{
    messages::Context,
    peerings::Phase,
    pending_requests::{Purpose, RequestResult, lost_at, request_message},
    responses::{plain, response},
    timers::{Timer, Tries},
};

/// A customer that has yet to learn that this node restarted.
#[derive(Debug)]
pub(crate) struct RestartNotice {
    /// The other party of the contract.
    customer: NodeId,
    attempt: Tries,
}

impl Manager {
    /// At the provider: handles a contract that was restored after a restart.
    pub(crate) fn schedule_notice(&mut self, now: Time, contract: ContractId, customer: NodeId) {
        if self.allocations.contains_key(&contract) {
            return;
        }
        self.restart_notices.insert(contract, RestartNotice { customer, attempt: Tries::default() });
        // Peers that see this node reconnect ask within this delay.
        self.delay_notice(now, contract);
    }

    pub(crate) fn notice_due(&mut self, cx: &mut Context<'_>, contract: ContractId) {
        let Some(notice) = self.restart_notices.get_mut(&contract) else { return };
        if let Some(lost) = notice.attempt.pending.take() {
            self.pending_requests.forget(Some(lost));
            return self.delay_notice(cx.now, contract);
        }
        let mut message = request_message(FabricRequest::Returned);
        message.set(VERSION, &self.versions.next());
        let deadline = self.config.answer_within;
        let id =
            self.pending_requests.send(cx, contract, Purpose::RestartNotice(contract), message, deadline, Trace::None);
        notice.attempt.pending = Some(id);
        self.timers.set(Timer::RestartNotice(contract), lost_at(cx.now, deadline));
    }

    pub(crate) fn handle_notice_response(&mut self, now: Time, contract: ContractId, result: &RequestResult) {
        match result {
            RequestResult::Answer(..) => self.stop_notices(contract),
            // The consumer, or a relay in between, may have restarted too. Retries go on for as long as the contract
            // lives.
            RequestResult::Refused(_) | RequestResult::NoResponse(_) => self.delay_notice(now, contract),
        }
    }

    fn delay_notice(&mut self, now: Time, contract: ContractId) {
        let Some(notice) = self.restart_notices.get_mut(&contract) else { return };
        let wait = notice.attempt.failed(&self.config, &mut self.rng);
        self.timers.set(Timer::RestartNotice(contract), now + wait);
    }

    /// Restarts the notices for a node that can be reached again: to itself, or to consumers behind it.
    pub(crate) fn repeat_notices(&mut self, now: Time, node: NodeId) {
        for (contract, notice) in self.restart_notices.iter_mut().filter(|(_, it)| it.customer == node) {
            self.pending_requests.forget(notice.attempt.pending);
            notice.attempt.succeeded();
            self.timers.set(Timer::RestartNotice(*contract), now + notice.attempt.failed(&self.config, &mut self.rng));
        }
    }

    /// Stops the notices for a contract, because the consumer knows or need not know.
    pub(crate) fn stop_notices(&mut self, contract: ContractId) {
        if let Some(notice) = self.restart_notices.remove(&contract) {
            self.pending_requests.forget(notice.attempt.pending);
            self.timers.cancel(&Timer::RestartNotice(contract));
        }
    }

    /// At the consumer: handles the remote party's notice that it has restarted. Requests the peering again; the new
    /// offer then makes this node deploy its workloads there again.
    pub(crate) fn handle_restart_notice(
        &mut self,
        cx: &mut Context<'_>,
        ticket: kernel::Ticket,
        contract: ContractId,
        start_count: Option<u32>,
    ) -> Result<(), Refusal> {
        let now = cx.now;
        let peering = self.peering_of(contract)?;
        let known = peering.phase == Phase::Open && start_count.is_some() && peering.start_count == start_count;
        let reopens = !known && peering.phase != Phase::Lost;
        // Each notice causes a request, and another for each replica. The sender repeats it anyway, and must not set
        // the pace.
        if reopens && peering.restart_request_at.is_some_and(|at| now < at + self.config.first_retry) {
            return Err(Refusal::new(
                rear_proto::Code::Overloaded,
                "the same restart notification was already received a moment ago",
            ));
        }
        cx.emit(response(ticket, plain(FabricResponse::Done)));
        if reopens {
            self.reopen_now(cx, contract);
        }
        Ok(())
    }
}
