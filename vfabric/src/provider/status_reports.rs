//! Reports the status of a borrower's workloads to the borrower until the borrower confirms it.
//!
//! Such a Status request is called a *push*. Only the latest status matters: a new status is pushed at once in place of
//! the old one, and if two messages cross, their versions tell the borrower which is the later.

use kernel::{ContractId, NodeId, Ticket};
use rear_proto::{
    Code, Refusal, Trace,
    data::DataStatus,
    fabric::{FabricRequest, FabricResponse, Report, StatusUpdate},
    workload::Status,
};

use super::Provider;
use crate::{
    context::Context,
    messages::Instance,
    pending_requests::{Purpose, RequestResult, lost_at},
    timers::Timer,
};

impl Provider {
    /// Reports the new status of a borrower's instance.
    ///
    /// `replied` means that the response to the instance's Deploy has just contained that status. The status then needs
    /// no push unless that response gets lost, so the push waits as long as a response may take.
    pub(crate) fn report_status(&mut self, cx: &mut Context<'_>, instance: &Instance, replied: bool) {
        let at = cx.now + self.config.answer_within;
        let Some(hosted) = self.hosted(instance) else { return };
        hosted.unconfirmed = true;
        if replied {
            cx.timers.set(Timer::Push(instance.clone()), at);
        } else {
            hosted.push.failures = 0;
            self.push(cx, instance);
        }
    }

    /// Sends an instance's status to its borrower, unless the borrower has confirmed it or the instance is stopping.
    fn push(&mut self, cx: &mut Context<'_>, instance: &Instance) {
        let Some(contract) = self.contract_of(instance) else { return };
        let Some(hosted) = self.hosted(instance) else { return };
        if !hosted.unconfirmed || hosted.stopping.is_some() {
            return;
        }
        let Some(status) = hosted.status.clone() else { return };
        let data = hosted.data.status.within_limits();

        // This push replaces any that is still pending.
        cx.requests.forget(hosted.push.pending.take());

        let update = StatusUpdate {
            workload: instance.workload.clone(),
            report: Report { status, data },
            notice: self.notice_for_borrower(cx.now, instance.allocation),
            eviction: self.eviction(instance.allocation).map(Refusal::text),
        };
        let message = FabricRequest::Status(Box::new(update)).versioned(cx.versions.next());
        let deadline = self.config.answer_within;
        let id = cx.send(contract, Purpose::Push(instance.clone()), message, deadline, Trace::None);
        if let Some(hosted) = self.hosted(instance) {
            hosted.push.pending = Some(id);
        }
        cx.timers.set(Timer::Push(instance.clone()), lost_at(cx.now, deadline));
    }

    pub(crate) fn handle_status_response(
        &mut self,
        cx: &mut Context<'_>,
        instance: &Instance,
        id: u64,
        result: RequestResult,
    ) {
        let Some(hosted_allocation) = self.hosted_allocations.get_mut(&instance.allocation) else { return };
        let Some(hosted) = hosted_allocation.workloads.get_mut(&instance.workload) else { return };
        // The response to an earlier push doesn't confirm the latest status.
        if hosted.push.pending != Some(id) {
            return;
        }

        let needs_retry = match result {
            RequestResult::Answer(..) => false,
            // A borrower that does not know the replica has restarted, and soon deploys all its replicas again.
            RequestResult::Refused(refusal) => !matches!(refusal.code(), Code::NotFound | Code::Closed),
            RequestResult::NoResponse(_) => true,
        };
        let timer = Timer::Push(instance.clone());
        if needs_retry {
            let wait = hosted.push.failed(&self.config, cx.rng);
            cx.timers.set(timer, cx.now + wait);
        } else {
            hosted.unconfirmed = false;
            hosted.push.succeeded();
            cx.timers.cancel(&timer);
        }
    }

    /// Handles a push's timer: counts the pending push as lost, or sends the status if no push is pending.
    pub(crate) fn push_due(&mut self, cx: &mut Context<'_>, instance: &Instance) {
        let Some(hosted) = self.hosted(instance) else { return };
        match hosted.push.pending {
            Some(id) => {
                cx.requests.forget(Some(id));
                self.handle_status_response(cx, instance, id, RequestResult::NoResponse(Code::Timeout.into()));
            }
            None => self.push(cx, instance),
        }
    }

    /// Handles a borrower that can be reached again: repeats every status and restart notice that it hasn't confirmed.
    pub(crate) fn peer_up(&mut self, cx: &mut Context<'_>, node: NodeId) {
        let mut instances = Vec::new();
        for (allocation, hosted) in &self.hosted_allocations {
            if hosted.tenant().is_some_and(|tenant| tenant.borrower == node) {
                instances.extend(self.workloads_on(*allocation).map(|(instance, _)| instance));
            }
        }
        for instance in instances {
            self.push(cx, &instance);
        }
        self.restart_notices.repeat(cx, node);
    }

    /// Tells the borrower of a restored contract that this node has restarted, unless the borrower has already opened
    /// its peering again.
    pub(crate) fn contract_restored(&mut self, cx: &mut Context<'_>, contract: ContractId, borrower: NodeId) {
        if !self.allocations.contains_key(&contract) {
            self.restart_notices.schedule(cx, contract, borrower);
        }
    }
}

/// Responds to a Deploy with the instance's current status.
pub(super) fn reply_deployed(cx: &mut Context<'_>, ticket: Ticket, status: Status, data: DataStatus) {
    let report = Report { status, data: data.within_limits() };
    let version = cx.versions.next();
    cx.respond(ticket, FabricResponse::Deployed(report).versioned(version));
}
