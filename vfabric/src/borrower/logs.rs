//! Fetches the log lines of this node's replicas: the lines that the operator asks for, and the last lines of a replica
//! that has ended.

use kernel::{RequestId, Span, Ticket};
use rear_proto::{
    Code, Refusal, Trace,
    fabric::{FabricRequest, FabricResponse},
    local::Placement,
};

use super::Borrower;
use crate::{
    context::Context,
    last_lines::LogTail,
    messages::{Effect, Instance},
    pending_requests::{Purpose, RequestResult, lost_at},
    provider::Provider,
    timers::Timer,
};

/// How many requests for the last lines may fail before this node gives up. By then the provider is gone or has lost
/// the lines, and waiting any longer would only prolong a contract that costs money.
const TRIES: u32 = 3;

impl Borrower {
    /// Handles the operator's request for lines of a replica that runs or is shutting down.
    pub(crate) fn logs(
        &mut self,
        cx: &mut Context<'_>,
        provider: &mut Provider,
        ticket: Ticket,
        request: RequestId,
        from: u64,
        wait: Span,
    ) {
        let (on, workload) = match (self.replicas.get(&request), self.stopping_replicas.get(&request)) {
            (Some(replica), _) => (replica.on, replica.workload.name.clone()),
            (None, Some(replica)) => (replica.on, replica.workload.clone()),
            (None, None) => {
                let refusal = Refusal::new(Code::NotFound, "the replica is not deployed");
                return cx.emit(Effect::Respond { ticket, result: Err(refusal) });
            }
        };

        let wait = wait.min(self.config.longest_wait);
        match on {
            Placement::Local(allocation) => {
                provider.read_own_log(cx, ticket, Instance { allocation, workload }, from, wait);
            }
            Placement::Remote(contract) => {
                let message = FabricRequest::Logs { workload, from, wait };
                let deadline = wait.plus(self.config.answer_within);
                let id = cx.send(contract, Purpose::Logs(ticket), message, deadline, Trace::None);
                cx.timers.set(Timer::Logs(id), lost_at(cx.now, deadline));
            }
        }
    }

    /// Handles a provider's response to the operator's request.
    pub(crate) fn handle_logs_response(
        &mut self,
        cx: &mut Context<'_>,
        id: u64,
        ticket: Ticket,
        result: RequestResult,
    ) {
        cx.timers.cancel(&Timer::Logs(id));
        let result = match result {
            RequestResult::Answer(FabricResponse::Logs { lines, next }, _) => Ok((lines, next)),
            other => Err(other.into_refusal()),
        };
        cx.emit(Effect::Respond { ticket, result });
    }

    /// Requests the last lines of an ended replica from the provider.
    pub(crate) fn request_last_lines(&mut self, cx: &mut Context<'_>, request: RequestId) {
        let Some(replica) = self.replicas.get_mut(&request) else { return };
        let Placement::Remote(contract) = replica.on else { return };
        let LogTail::Reading(reader) = &replica.log else { return };

        let message =
            FabricRequest::Logs { workload: replica.workload.name.clone(), from: reader.from(), wait: Span::ZERO };
        cx.requests.forget(replica.attempt.pending.take());
        let deadline = self.config.answer_within;
        let id = cx.send(contract, Purpose::LastLines(request), message, deadline, Trace::None);
        self.set_pending(cx, request, id, deadline);
    }

    /// Handles a provider's response to a request for the last lines: requests more lines, schedules another try, or
    /// reports the lines that have been read.
    pub(crate) fn handle_last_lines_response(
        &mut self,
        cx: &mut Context<'_>,
        request: RequestId,
        result: RequestResult,
    ) {
        let provider_has_restarted =
            matches!(&result, RequestResult::Refused(refusal) if refusal.code() == Code::Closed);
        let Some(replica) = self.replicas.get_mut(&request) else { return };
        let Placement::Remote(contract) = replica.on else { return };
        let LogTail::Reading(reader) = &mut replica.log else { return };

        let retry_pause = match result {
            RequestResult::Answer(FabricResponse::Logs { lines, next }, _) => {
                let has_more = reader.take(lines, next);
                if has_more {
                    return self.request_last_lines(cx, request);
                }
                None
            }
            // The provider has forgotten the replica: the lines are lost.
            RequestResult::Refused(refusal) if refusal.code() == Code::NotFound => None,
            RequestResult::Answer(..) | RequestResult::Refused(_) | RequestResult::NoResponse(_) => {
                let pause = replica.attempt.failed(&self.config, cx.rng);
                if replica.attempt.failures < TRIES { Some(pause) } else { None }
            }
        };
        let Some(retry_pause) = retry_pause else {
            let lines = replica.log.lines().to_vec();
            return self.replicas.report_last_lines(cx, request, lines);
        };

        if provider_has_restarted {
            // `begin_deploy` retries as soon as the peering is open. The timer covers the case that it never opens.
            cx.timers.set(Timer::Replica(request), cx.now + self.config.longest_retry);
            self.reopen_soon(cx, contract);
        } else {
            cx.timers.set(Timer::Replica(request), cx.now + retry_pause);
        }
    }

    /// Requests the last lines again, or counts the pending request as lost.
    pub(crate) fn last_lines_due(&mut self, cx: &mut Context<'_>, request: RequestId) {
        let lost = self.replicas.get_mut(&request).and_then(|replica| replica.attempt.pending.take());
        if lost.is_some() {
            cx.requests.forget(lost);
            self.handle_last_lines_response(cx, request, RequestResult::NoResponse(Code::Timeout.into()));
        } else {
            self.request_last_lines(cx, request);
        }
    }
}
