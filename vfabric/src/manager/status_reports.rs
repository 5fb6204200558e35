//! Reports the status of a customer's workloads to the customer until the customer confirms it.
//!
//! Only the latest status matters: a new one is reported at once in place of the old one, and the version tells which
//! of two messages that cross is the later one.

use kernel::{AllocationId, Time};
use rear_proto::{
    Code, Trace,
    extensions::{
        Extended as _,
        fabric_request::{CAUSE, EVICTION, NOTICE, VERSION, VOLUMES},
    },
    fabric::FabricRequest,
};

use super::Manager;
use crate::{
    messages::{Context, Instance},
    pending_requests::{Purpose, RequestResult, lost_at, request_message},
    timers::Timer,
};

impl Manager {
    /// Reports the new status of a customer's instance.
    ///
    /// `replied` means that the response to its Deploy has just contained that status. It then needs no report unless
    /// that response gets lost, so the report waits as long as a response may take.
    pub(crate) fn report_status(&mut self, cx: &mut Context<'_>, instance: &Instance, replied: bool) {
        let at = cx.now + self.config.answer_within;
        let Some(hosted) = self.hosted(instance) else { return };
        hosted.unconfirmed = true;
        if replied {
            self.timers.set(Timer::Push(instance.clone()), at);
        } else {
            hosted.push.failures = 0;
            self.push(cx, instance);
        }
    }

    fn push(&mut self, cx: &mut Context<'_>, instance: &Instance) {
        let Some(contract) = self.hosted_allocations.get(&instance.allocation).and_then(|it| it.contract()) else {
            return;
        };
        let Some(hosted) = self.hosted(instance) else { return };
        let (true, None, Some(status)) = (hosted.unconfirmed, &hosted.stopping, hosted.status.clone()) else { return };
        let before = hosted.push.pending.take();
        let data = hosted.data.status.clone();
        self.pending_requests.forget(before);
        let cause = status.cause();
        let mut message = request_message(FabricRequest::Status { workload: instance.workload.clone(), status });
        message.set(VERSION, &self.versions.next());
        if let Some(cause) = &cause {
            message.set(CAUSE, cause);
        }
        if let Some(notice) = self.notice_for_customer(cx.now, instance.allocation) {
            message.set(NOTICE, &notice);
        }
        if let Some(eviction) = self.eviction(instance.allocation) {
            message.set(EVICTION, &eviction.text());
        }
        data.write(VOLUMES, &mut message.extensions);
        let deadline = self.config.answer_within;
        let id =
            self.pending_requests.send(cx, contract, Purpose::Push(instance.clone()), message, deadline, Trace::None);
        if let Some(hosted) = self.hosted(instance) {
            hosted.push.pending = Some(id);
        }
        self.timers.set(Timer::Push(instance.clone()), lost_at(cx.now, deadline));
    }

    pub(crate) fn handle_status_response(&mut self, now: Time, instance: &Instance, id: u64, result: RequestResult) {
        let (config, rng) = (&self.config, &mut self.rng);
        let hosted = self
            .hosted_allocations
            .get_mut(&instance.allocation)
            .and_then(|it| it.workloads.get_mut(&instance.workload));
        let Some(hosted) = hosted.filter(|hosted| hosted.push.pending == Some(id)) else { return };
        let again = match result {
            RequestResult::Answer(..) => false,
            // A customer that does not know the replica has restarted, and soon deploys all its replicas again.
            RequestResult::Refused(refusal) => !matches!(refusal.code(), Code::NotFound | Code::Closed),
            RequestResult::NoResponse(_) => true,
        };
        let due = Timer::Push(instance.clone());
        if again {
            let wait = hosted.push.failed(config, rng);
            self.timers.set(due, now + wait);
        } else {
            hosted.unconfirmed = false;
            hosted.push.succeeded();
            self.timers.cancel(&due);
        }
    }

    pub(crate) fn push_due(&mut self, cx: &mut Context<'_>, instance: &Instance) {
        let Some(hosted) = self.hosted(instance) else { return };
        match hosted.push.pending {
            Some(id) => {
                self.pending_requests.forget(Some(id));
                self.handle_status_response(cx.now, instance, id, RequestResult::NoResponse(Code::Timeout.into()));
            }
            None => self.push(cx, instance),
        }
    }

    /// Reports all unconfirmed statuses to a customer that can be reached again.
    pub(crate) fn push_all(&mut self, cx: &mut Context<'_>, allocation: AllocationId) {
        let Some(hosted_allocation) = self.hosted_allocations.get_mut(&allocation) else { return };
        let names: Vec<_> = hosted_allocation.workloads.keys().cloned().collect();
        for workload in names {
            self.push(cx, &Instance { allocation, workload });
        }
    }
}
