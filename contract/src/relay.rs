//! Relaying: a relay forwards an order to the next hop as an order of its own. This file computes that order, and the
//! terms of the relay's own promise.
//!
//! The *front* order or contract is between the requester and the relay. It is backed by the *back* order or contract,
//! which is between the relay and the next hop. The relay's seller signs the front promise, its buyer places the back
//! order, and `manager/relaying.rs` connects the two.
//!
//! The functions are pure, so a restarted relay sends the same back order again without having stored it.
//!
//! ```text
//!  requester        relay                                     next hop
//!  RESERVE{front} ─► Resolve ─► NextHop ► RESERVE{back} ─────► …
//!  Contract{front} ◄─ signs, backed by ◄─ verifies ◄────────── Contract{back}
//!  RELEASE ────────► both end ──────────► RELEASE ───────────► …
//!  Released ◄─────────────────────── confirmed ◄────────────── Released
//! ```

use kernel::{FlavourId, Key, NodeId, Span, Time, planted::Bug, rebase};
use manager_messages::{NextHop, Share, ToNetwork};
use rear_proto::{
    Code, Endorsement, Order, Purchase, Refusal, Signed, Signer, Trace,
    contract::OrderOptions,
    local::Caller,
    membership::{Credentials, Role},
    price::{Margin, Rate},
};

use crate::{
    contracts::ContractEntry,
    record::{OrderName, RelayPairing},
    waiters::Waiters,
};

/// At a relay: a sale's pairing with the order that this node has placed with the next hop.
#[derive(Debug, Clone, Copy)]
pub(crate) struct BackOrder {
    /// The key of the back order.
    pub(crate) back: Key,
    /// The relay's markup on the price.
    pub(crate) margin: Margin,
    /// Whether the buyer is in another domain.
    pub(crate) leaves: bool,
    /// Whether REAR has an allocation of type Forwarding for the sale.
    pub(crate) at_rear: bool,
}

impl BackOrder {
    /// Returns the pairing to store with one of the relay's two holds or contracts.
    pub(crate) const fn pairing<T>(&self, other: T) -> RelayPairing<T> {
        RelayPairing { other, margin: self.margin, leaves: self.leaves }
    }

    /// Rebuilds the value from a stored pairing after a restart.
    pub(crate) const fn restored<T>(back: Key, pairing: &RelayPairing<T>, at_rear: bool) -> Self {
        Self { back, margin: pairing.margin, leaves: pairing.leaves, at_rear }
    }
}

/// A purchase that was forwarded to the next hop.
#[derive(Debug)]
pub(crate) struct ForwardedPurchase {
    /// The requester's purchase.
    pub(crate) purchase: Signed<Purchase>,
    /// The callers that wait for the contract.
    pub(crate) waiters: Waiters,
    pub(crate) trace: Trace,
    /// When the callers stop waiting.
    pub(crate) until: Time,
}

/// A back order before it is signed. A relay's seller prepares it, and hands it to the relay's buyer.
pub(crate) struct ForwardedOrder {
    pub(crate) front: OrderName,
    /// If the front order is a standby order: the requester's standby id, and its id for the offer.
    pub(crate) standby: Option<(Key, FlavourId)>,
    pub(crate) order: Order,
    /// Endorses the requester's tunnel key.
    pub(crate) endorsement: Endorsement,
    pub(crate) next_hop: NextHop,
    pub(crate) trace: Trace,
    /// The time from which the next hop's time limits count.
    pub(crate) since: Time,
    /// When a response is no longer useful.
    pub(crate) until: Time,
}

rebase!(ForwardedPurchase: until);

/// Derives the key of a relay's own order from the order that it forwards.
pub(crate) fn key(front: &OrderName, me: &NodeId, next: &NodeId) -> Key {
    Key::derive("relay", &[front.key.as_bytes(), front.buyer.as_bytes(), me.as_bytes(), next.as_bytes()])
}

/// Returns the back order for a front order. The result depends on nothing but the front order and the route.
pub(crate) fn order(front: &Order, me: NodeId, next_hop: &NextHop) -> Order {
    let name = OrderName { buyer: front.buyer, key: front.key };
    let renewal = if front.renewal() == front.term { None } else { Some(front.renewal()) };
    Order {
        key: key(&name, &me, &next_hop.seller.node),
        buyer: me,
        seller: next_hop.seller.node,
        placed: front.placed,
        flavour: next_hop.flavour,
        epoch: front.epoch,
        partition: front.partition,
        mode: front.mode,
        term: front.term,
        activate_within: front.activate_within,
        // Leave room for the relay's markup below the requester's ceiling.
        ceiling: Rate { amount: next_hop.margin.off(front.ceiling.amount), ..front.ceiling },
        tunnel_key: front.tunnel_key,
        options: OrderOptions {
            away: front.options.away,
            renewal,
            returns: front.returns(),
            is_probe: front.options.is_probe,
            workload: front.options.workload,
            ..OrderOptions::default()
        },
    }
}

/// Returns the terms of the partner behind an order (its *share*), which a supernode states to a provider of its domain.
pub(crate) fn share_of(order: &Order, caller: &Caller) -> Option<Share> {
    // Only the domain's own supernodes may state these terms.
    if !matches!(caller, Caller::Member(Role::Supernode)) {
        return None;
    }

    order.options.share.clone().map(Share::from)
}

/// Returns the endorsement that a relay passes on with a tunnel key. `leaves` says whether the key leaves the domain.
///
/// Within a domain, a supernode's endorsement is passed on unchanged. This supernode substitutes its own endorsement
/// for a member's, and for any endorsement that goes to another domain.
pub(crate) fn endorse(
    received: &Endorsement,
    key: [u8; 32],
    leaves: bool,
    credentials: &Credentials,
    signer: &Signer,
) -> Endorsement {
    match received {
        Endorsement::Supernode(_) if !leaves => received.clone(),
        Endorsement::Supernode(_) | Endorsement::Member(_) => Endorsement::vouch(key, credentials.clone(), signer),
    }
}

/// Returns a relay's price: the next hop's price plus the markup.
///
/// # Errors
/// When the total is over the requester's ceiling, or in another currency.
pub(crate) fn price(back_price: Rate, margin: Margin, ceiling: &Rate) -> Result<Rate, Refusal> {
    let Some(amount) = margin.on(back_price.amount) else { return Err(Code::PriceTooLow.into()) };
    let total = Rate { amount, ..back_price };
    match total.within(ceiling) {
        Some(true) => Ok(total),
        Some(false) => Err(Code::PriceTooLow.into()),
        None => Err(Code::CurrencyMismatch.into()),
    }
}

/// How much earlier a front promise ends than the back promise behind it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct NestedTime {
    /// Time since this node sent its own request.
    pub(crate) spent: Span,
    /// The safety margin.
    pub(crate) margin: Span,
}

impl NestedTime {
    /// Uses the configured margin, but at most a tenth of the shortest time promised.
    pub(crate) fn new(spent: Span, margin: Span, promised: &[Span]) -> Self {
        let tenth = promised.iter().min().map_or(Span::ZERO, |shortest| shortest.divided(10));
        Self { spent, margin: margin.min(tenth) }
    }

    /// Returns how much time this node may promise its requester, if the next hop has promised `back_limit`. The next
    /// hop's limit counts from this node's request, so part of it is already spent.
    ///
    /// # Errors
    /// `Expired` if less than two margins would be left.
    pub(crate) fn within(&self, back_limit: Span) -> Result<Span, Refusal> {
        let deduction = if Bug::OutlastBack.is_active() { Span::ZERO } else { self.spent.plus(self.margin) };
        let left = back_limit.minus(deduction);
        if left < self.margin.times(2) || left == Span::ZERO {
            return Err(Refusal::new(
                Code::Expired,
                "the next node on the route to the provider set a deadline that is too short",
            ));
        }
        Ok(left)
    }
}

/// Returns the refusal that a requester gets when the next hop refused: the reason, but nothing that identifies the
/// next hop. Problems between this node and the next hop become `Unavailable`.
pub(crate) fn anonymised(refusal: &Refusal) -> Refusal {
    let code = match refusal.code() {
        Code::Evicted => return Refusal::new(Code::Evicted, refusal.text()),
        Code::Malformed
        | Code::KeyReused
        | Code::NotAMember
        | Code::NotShared
        | Code::ClockSkew
        | Code::NotFound
        | Code::UnsupportedVersion => Code::Unavailable,
        code => code,
    };
    let mut anonymous = Refusal::from(code);
    anonymous.retry_after = refusal.retry_after;
    anonymous
}

/// Returns the message that deploys the virtual router between a relay's two contracts.
pub(crate) fn join_message(front: &ContractEntry, back: &ContractEntry, trace: Trace) -> ToNetwork {
    let buyer = front.record.peer.clone();
    let seller = back.record.peer.clone();
    ToNetwork::Join { front: front.id, buyer, back: back.id, seller, trace }
}
