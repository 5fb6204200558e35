//! Ends a chain of contracts from its provider's end, so that interrupted tasks can still send their results through it.

use kernel::{AllocationId, Span};
use manager_messages::ToRear;
use rear_proto::{
    Code, Extensions, Refusal, Request, Response, Trace,
    extensions::{Extended as _, release::VACATE},
    message::{EndReason, Release},
};

use crate::{
    manager::Manager,
    messages::{Context, Effect},
    pending_releases::Notify,
    pending_requests::Purpose,
    record::OrderName,
    sales::{Phase, Sale},
    timers::Task,
};

/// The time for the next hop to respond, which it does without waiting for anything.
const ANSWER_WITHIN: Span = Span::secs(3);
/// The time for the provider to end its contract: a little more than its workers get.
const VACATE_WITHIN: Span = Span::secs(65);

impl Manager {
    /// Asks the next hop to end the contract behind an allocation. Without an active one, this evicts the allocation at once.
    pub(crate) fn vacate(&mut self, cx: &mut Context<'_>, allocation: AllocationId) {
        let chain = self.sales.of_allocation(&allocation).and_then(|name| {
            let Phase::Live(front) = self.sales.get(&name)?.phase else { return None };
            let back = self.contracts.live(&self.contracts.live(&front)?.record.link?.other)?;
            Some((name, back.name(), back.record.peer.clone()))
        });
        let Some((name, OrderName { buyer, key }, to)) = chain else { return self.evict(cx, allocation) };
        let mut release = Release { key, buyer, reason: EndReason::Released, extensions: Extensions::new() };
        release.set(VACATE, &());
        self.send_request(cx, Purpose::Vacate(name), to, Request::Release(release), ANSWER_WITHIN, Trace::None);
        self.tasks.set_earlier(Task::Evict(name), cx.now + VACATE_WITHIN);
    }

    /// Ends the sale unless the next hop has agreed. It may be unreachable, or too old to wait for its workers.
    pub(crate) fn handle_vacate_response(
        &mut self,
        cx: &mut Context<'_>,
        name: OrderName,
        answer: &Result<Response, Refusal>,
    ) {
        if !matches!(answer, Ok(Response::Refused(refusal)) if refusal.code() == Code::Unavailable) {
            self.end_sale(cx, name, EndReason::Released, Notify::Yes, None);
        }
    }

    /// Passes a relay's request on to REAR, and returns whether the sale has a live contract to vacate.
    pub(crate) fn vacates_for_relay(&self, cx: &mut Context<'_>, name: &OrderName) -> bool {
        let Some(&Sale { allocation, phase: Phase::Live(_), .. }) = self.sales.get(name) else { return false };
        cx.emit(Effect::Rear(ToRear::Vacate { allocation }));
        true
    }
}
