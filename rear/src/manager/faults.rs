//! Decides which failures are faults of a seller, for its setback and its rating.

use kernel::RequestId;
use manager_messages::PeerOutcome;
use rear_proto::{Code, Refusal, message::EndReason};

use super::Manager;
use crate::{
    messages::Context,
    request::{Search, Stage},
    setbacks::{Fault, Source},
};

impl Manager {
    /// Judges the failure of a request's current order, purchase or peering.
    pub(super) fn judge_failure(&mut self, cx: &mut Context<'_>, id: RequestId, refusal: &Refusal) {
        let Some(request) = self.requests.get(&id) else { return };
        let Some(search @ Search { current: Some(attempt), .. }) = &request.search else { return };
        let (source, is_ordering) = (attempt.source, matches!(request.stage, Stage::Reserving(_)));
        if refusal.is_eviction() {
            return;
        }
        // While another path is left, this one may be at fault.
        if search.queue.iter().any(|other| (other.source, other.flavour) == (source, attempt.flavour)) {
            return;
        }
        let is_withheld = matches!(refusal.code(), Code::Unavailable | Code::NotFound | Code::PriceTooLow);
        if is_ordering && is_withheld {
            // A lender that has paused shows nothing as free, but still gets the orders for its data.
            if search.data.is_some() && refusal.code() == Code::Unavailable && !attempt.direct {
                return;
            }
            // Contract rates a refusal as a response, since it doesn't know the offer.
            if self.setbacks.note_refusal(cx.now, source, attempt.flavour, attempt.seen) && attempt.direct {
                self.ratings.note_outcome(cx, attempt.seller.node, PeerOutcome::Silent);
            }
            return;
        }
        let is_broken = is_withheld
            || matches!(refusal.code(), Code::Timeout | Code::Malformed)
            || matches!(request.stage, Stage::Peering(_));
        if is_broken && attempt.detours.is_empty() {
            self.setbacks.note_fault(cx.now, source, Fault::Broken);
        }
    }

    /// Gives up a provider that is silent, or that the request avoids because it has not started the workload.
    pub(super) fn give_up(&mut self, cx: &mut Context<'_>, id: RequestId) {
        let undelivered = self.requests.get(&id).and_then(|request| {
            let ((seller, flavour), source) = request.bought.zip(request.source)?;
            self.avoids(&request.origin?, seller, flavour).then_some((seller, source))
        });
        let Some((seller, source)) = undelivered else { return self.release(cx, id, EndReason::Lost) };
        self.setbacks.note_fault(cx.now, source, Fault::Undelivered);
        // A lost contract lowers the rating of its seller, but a supernode in between has done its part.
        let reason = if source == Source::Member(seller) { EndReason::Lost } else { EndReason::Released };
        self.release(cx, id, reason);
    }
}
