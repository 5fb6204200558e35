//! Refusals that several files use.

use kernel::NodeId;
use rear_proto::{Code, Refusal, message::EndReason};

use crate::record::OrderName;

/// The advice that ends the text of a refusal for clocks that differ. It names no node, because neither buyer nor
/// seller can tell whose clock is wrong.
pub const CLOCK_REMEDY: &str = ": correct it with a time service such as NTP";

/// Returns the refusal for an order that has ended.
pub(crate) fn order_closed(name: &OrderName, reason: EndReason) -> Refusal {
    Refusal::new(Code::Closed, format!("reservation {} has ended: {}", name.key, reason.name()))
}

/// Returns the refusal for a key that was used before with other content.
pub(crate) fn key_reused(name: &OrderName) -> Refusal {
    Refusal::new(Code::KeyReused, format!("reservation {} was already requested with different content", name.key))
}

/// Returns the refusal for a PURCHASE of a reservation that has ended.
pub(crate) fn lapsed(name: &OrderName, reason: EndReason) -> Refusal {
    if reason == EndReason::Expired {
        return Refusal::new(Code::Expired, format!("the deadline for purchasing reservation {} has passed", name.key));
    }
    order_closed(name, reason)
}

/// Returns the refusal for a buyer when the provider's disk is nearly full.
pub(crate) fn full_disk_of(node: &NodeId) -> Refusal {
    let text = format!(
        "the disk of the provider, node {node}, is nearly full; that node won't accept new reservations until space \
         is freed"
    );
    Refusal::new(Code::Storage, text)
}

/// Returns the refusal for this node's user when this node's own disk is nearly full.
pub(crate) fn full_disk_here(me: &NodeId) -> Refusal {
    // A lab's members read this on their own machines, so it can't say "this node".
    let text = format!(
        "the disk of the borrower, node {}, is nearly full; free some space there to place new orders",
        me.short()
    );
    Refusal::new(Code::Storage, text)
}

/// Returns the refusal for a PURCHASE without a hold.
pub(crate) fn not_held(name: &OrderName) -> Refusal {
    Refusal::new(Code::NotFound, format!("the sender has no reservation {} on this node", name.key))
}

/// Returns the refusal of a seller that has no credentials yet.
pub(crate) fn no_credentials() -> Refusal {
    Refusal::new(Code::Unavailable, "the provider cannot yet prove that it is a member of its domain")
}

/// Returns a relay's refusal of a request that leaves no time for the next hop.
pub(crate) fn too_late_to_forward() -> Refusal {
    let text = "the order's deadline is too close for this node to forward the order towards the provider";
    Refusal::new(Code::Timeout, text)
}

/// Returns whether a refusal has one of the codes that this node also gets when no response arrives at all.
pub(crate) fn is_no_response(refusal: &Refusal) -> bool {
    matches!(refusal.code(), Code::Timeout | Code::Unavailable)
}
