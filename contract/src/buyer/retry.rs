//! Retries a RESERVE or PURCHASE that was refused or got no response.
//!
//! An error tells the manager to give up the order.

use kernel::{Key, NodeId, OutgoingRequestId, Span};
use manager_messages::{PeerOutcome, ToDiscovery};
use rear_proto::{Code, Refusal, Response, local::PathNews};

use super::{Buyer, Failure, own_orders::Stage};
use crate::{
    agenda::{Agenda, Task},
    messages::{Context, Effect, rate},
    refusals::is_no_response,
    releases::Notify,
    this_node::ThisNode,
};

/// The shortest delay before a request to a busy seller is repeated, even if the seller asks for a shorter delay.
const MIN_RETRY_PAUSE: Span = Span::millis(50);

impl Buyer {
    /// Retries a request without a response, or gives it up when its tries or its time are used up.
    pub(crate) fn retry(
        &mut self,
        cx: &mut Context<'_>,
        me: &ThisNode,
        agenda: &mut Agenda,
        key: Key,
    ) -> Result<(), Failure> {
        let Some(tries) = self.orders.tries(&key) else { return Ok(()) };
        if !tries.may_repeat(cx.now, me.config.tries) {
            return self.exhaust(cx, key);
        }
        self.send(cx, me, agenda, key);
        Ok(())
    }

    /// Handles a response that is neither a hold nor a contract, or the lack of a response.
    pub(crate) fn handle_refusal(
        &mut self,
        cx: &mut Context<'_>,
        me: &ThisNode,
        agenda: &mut Agenda,
        key: Key,
        request_id: OutgoingRequestId,
        answer: Result<Response, Refusal>,
    ) -> Result<(), Failure> {
        let Some(own_order) = self.orders.get(&key) else { return Ok(()) };
        let peer = own_order.seller.node;
        let purchasing = matches!(own_order.stage, Stage::Purchasing(..));
        let Some(tries) = self.orders.tries(&key) else { return Ok(()) };
        // Ignore the refusal of an earlier try, because the latest try may still get a different response.
        if !tries.is_latest(request_id) {
            return Ok(());
        }
        let (refusal, responded) = match answer {
            Ok(Response::Refused(refusal)) => (refusal, true),
            Err(refusal) => (refusal, false),
            Ok(_) => return Err(reject(cx, peer, "unexpected response type".to_owned())),
        };

        // A busy seller may name a time for the retry.
        if refusal.code() == Code::Overloaded
            && let Some(after) = refusal.retry_after
        {
            let retry_at = cx.now + after.max(MIN_RETRY_PAUSE);
            if tries.postpone(retry_at) {
                agenda.tasks.set(Task::Retry(key), retry_at);
                return Ok(());
            }
        }

        // Timeouts are retried. A seller that can't be reached is only retried for a PURCHASE, where a hold is at
        // stake. For a RESERVE, the next candidate is the better choice.
        let is_worth_retrying = refusal.code() == Code::Timeout || (purchasing && is_no_response(&refusal));
        if !responded && is_worth_retrying {
            let retry_at = cx.now + me.config.repeat_after;
            if !tries.record_timeout(retry_at, me.config.tries) {
                return self.exhaust(cx, key);
            }
            agenda.tasks.set(Task::Retry(key), retry_at);
            return Ok(());
        }

        if let Some(outcome) = rate_refusal(purchasing, responded, &refusal) {
            rate(cx, peer, outcome);
        }
        // A seller that can't be reached has not refused the flavour, so another route to that seller may work.
        let refusal = if !responded && refusal.code() == Code::Unavailable {
            cx.emit(unreachable(peer));
            Refusal::new(Code::Timeout, format!("{peer} can't be reached"))
        } else {
            refusal
        };
        self.standbys.note_refusal(key, &refusal);

        // Send RELEASE if the seller may have granted the order all the same: an earlier try may still arrive there,
        // and a response that could not be decoded may have been a grant.
        let may_be_granted = tries.is_repeated() || purchasing || refusal.code() == Code::Malformed;
        let notify = if may_be_granted { Notify::Yes } else { Notify::No };
        Err(Failure { notify, ..refusal.into() })
    }

    /// Gives up a pending request as unanswered, even if it has tries left. Always fails, unless the order is unknown.
    pub(crate) fn exhaust(&self, cx: &mut Context<'_>, key: Key) -> Result<(), Failure> {
        let Some(own_order) = self.orders.get(&key) else { return Ok(()) };
        let peer = own_order.seller.node;
        rate(cx, peer, PeerOutcome::Silent);
        cx.emit(unreachable(peer));
        Err(Refusal::new(Code::Timeout, format!("{peer} did not answer in time")).into())
    }
}

/// Rates a seller as failed for sending an invalid response, and returns the failure of the order.
pub(super) fn reject(cx: &mut Context<'_>, seller: NodeId, text: String) -> Failure {
    rate(cx, seller, PeerOutcome::Failed);
    Refusal::new(Code::Malformed, text).into()
}

/// Tells Discovery that an order has not reached a seller, so that the next order takes another path.
const fn unreachable(node: NodeId) -> Effect {
    Effect::Discovery(ToDiscovery::Path { node, news: PathNews::Unreachable })
}

/// Returns how a refusal affects the seller's rating, or `None` if it doesn't count.
fn rate_refusal(purchasing: bool, responded: bool, refusal: &Refusal) -> Option<PeerOutcome> {
    match refusal.code() {
        // The seller was not reached, so the refusal may come from this node itself.
        Code::Unavailable | Code::Overloaded if !responded => None,
        Code::Expired | Code::Overloaded | Code::Storage | Code::ClockSkew => Some(PeerOutcome::Answered),
        // A hold is a promise to sell, which the seller breaks by refusing the purchase.
        _ if purchasing => Some(PeerOutcome::Failed),
        _ => Some(PeerOutcome::Answered),
    }
}
