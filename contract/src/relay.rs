//! Relaying: a relay forwards an order to the next hop as an order of its own. This file computes that order, and the
//! relay's own promise.
//!
//! The *front* order or contract is between the requester and the relay; the *back* one, between the relay and the
//! next hop, backs it. The functions are pure, so a restarted relay sends the same order again without having stored
//! it. The seller signs the front promise, the buyer places the back order, and `manager/relaying.rs` connects the two.
//!
//! ```text
//!  requester        relay                                     next hop
//!  RESERVE{front} ─► Resolve ─► NextHop ► RESERVE{back} ─────► …
//!  Contract{front} ◄─ signs, backed by ◄─ verifies ◄────────── Contract{back}
//!  RELEASE ────────► both end ──────────► RELEASE ───────────► …
//!  Released ◄─────────────────────── confirmed ◄────────────── Released
//! ```

use kernel::{
    FlavourId, Key, NodeId, Span, Time,
    planted::{self, Bug},
    rebase,
};
use manager_messages::{NextHop, Share, ToNetwork};
use rear_proto::{
    Code, Endorsement, Order, Purchase, Refusal, Signed, Signer, Trace, away,
    extensions::{
        Extended as _,
        order::{CPU_LIMIT, PROBE, RETURNS, SHARE, WORKLOAD},
    },
    local::Caller,
    membership::{Credentials, Role},
    price::{Margin, Rate},
};

use crate::{
    contracts::ContractEntry,
    record::{OrderName, RelayLink},
    waiters::Waiters,
};

/// At a relay: the own order that backs a sale.
#[derive(Debug, Clone, Copy)]
pub(crate) struct BackOrder {
    /// The key of that order.
    pub(crate) back: Key,
    /// The relay's markup on the price.
    pub(crate) margin: Margin,
    /// Whether the buyer is in another domain.
    pub(crate) leaves: bool,
    /// Whether REAR has an allocation of type Forwarding for the sale.
    pub(crate) at_rear: bool,
}

impl BackOrder {
    /// Returns the link to store with one of the relay's two holds or contracts.
    pub(crate) const fn link<T>(&self, other: T) -> RelayLink<T> {
        RelayLink { other, margin: self.margin, leaves: self.leaves }
    }

    /// Rebuilds the value from a stored link after a restart.
    pub(crate) const fn restored<T>(back: Key, link: &RelayLink<T>, at_rear: bool) -> Self {
        Self { back, margin: link.margin, leaves: link.leaves, at_rear }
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
    /// When they stop waiting.
    pub(crate) until: Time,
}

/// A relay's own order before it is signed: what its seller hands to its buyer.
pub(crate) struct ForwardedOrder {
    pub(crate) front: OrderName,
    /// If the front order is a standby order: the requester's ids for it and for the offer.
    pub(crate) standby: Option<(Key, FlavourId)>,
    pub(crate) order: Order,
    /// Endorses the requester's tunnel key.
    pub(crate) endorsement: Endorsement,
    pub(crate) next_hop: NextHop,
    pub(crate) trace: Trace,
    /// Start of the terms that the next hop promises.
    pub(crate) since: Time,
    /// When a response is no longer useful.
    pub(crate) until: Time,
}

rebase!(ForwardedPurchase: until);

/// Derives the key of a relay's own order from the order that it forwards.
pub(crate) fn key(front: &OrderName, me: &NodeId, next: &NodeId) -> Key {
    Key::derive("relay", &[front.key.as_bytes(), front.buyer.as_bytes(), me.as_bytes(), next.as_bytes()])
}

/// Returns a relay's own order for the order that it forwards. It depends on nothing but that order and the route.
pub(crate) fn order(front: &Order, me: NodeId, next_hop: &NextHop) -> Order {
    let name = OrderName { buyer: front.buyer, key: front.key };
    let mut order = Order {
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
        ceiling: Rate { amount: next_hop.margin.off(front.ceiling.amount), ..front.ceiling },
        tunnel_key: front.tunnel_key,
        extensions: away::of_order(
            front.away().unwrap_or_default(),
            None,
            Some(front.renewal()).filter(|renewal| *renewal != front.term),
        ),
    };
    if front.has(PROBE) {
        order.mark(PROBE);
    }
    if let Some(workload) = front.get(WORKLOAD) {
        order.set(WORKLOAD, &workload);
    }
    if front.returns() {
        order.set(RETURNS, &());
    }
    order
}

/// Tells a provider of this domain the terms of the partner behind an order.
pub(crate) fn add_share(order: &mut Order, Share { partner, zone, storage, is_loan, cpu }: Share) {
    order.set(SHARE, &(partner, zone, storage, is_loan));
    order.set(CPU_LIMIT, &cpu);
}

/// Returns these terms. Only the domain's own supernodes may state them.
pub(crate) fn share_of(order: &Order, caller: &Caller) -> Option<Share> {
    let (partner, zone, storage, is_loan) = order.get(SHARE)?;
    let cpu = order.get(CPU_LIMIT).unwrap_or_default();
    matches!(caller, Caller::Member(Role::Supernode)).then_some(Share { partner, zone, storage, is_loan, cpu })
}

/// Returns the endorsement that a relay passes on with a tunnel key. Within a domain, a supernode's endorsement is
/// passed on unchanged. A member's endorsement, and any that crosses a border, is replaced by this supernode's.
pub(crate) fn endorse(
    held: &Endorsement,
    key: [u8; 32],
    leaves: bool,
    credentials: &Credentials,
    signer: &Signer,
) -> Endorsement {
    match held {
        Endorsement::Supernode(_) if !leaves => held.clone(),
        Endorsement::Supernode(_) | Endorsement::Member(_) => Endorsement::vouch(key, credentials.clone(), signer),
    }
}

/// Returns a relay's price: the next hop's price plus the markup.
///
/// # Errors
/// When that is over the requester's ceiling, or in another currency.
pub(crate) fn price(inner: Rate, margin: Margin, ceiling: &Rate) -> Result<Rate, Refusal> {
    let total = margin.on(inner.amount).map(|amount| Rate { amount, ..inner });
    match total.map(|total| (total, total.within(ceiling))) {
        Some((total, Some(true))) => Ok(total),
        Some((_, None)) => Err(Code::CurrencyMismatch.into()),
        Some((_, Some(false))) | None => Err(Code::PriceTooLow.into()),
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

    /// Returns how much of a time promised by the next hop this node may promise itself. The next hop's time counts
    /// from this node's request.
    ///
    /// # Errors
    /// `Expired` if less than two margins would be left.
    pub(crate) fn within(&self, inner: Span) -> Result<Span, Refusal> {
        let less = if planted::is(Bug::OutlastBack) { Span::ZERO } else { self.spent.plus(self.margin) };
        let left = inner.minus(less);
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
    if refusal.is_eviction() {
        return Refusal::eviction(refusal.text());
    }
    let code = match refusal.code() {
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
    let (buyer, seller) = (front.record.peer.clone(), back.record.peer.clone());
    ToNetwork::Join { front: front.id, buyer, back: back.id, seller, trace }
}
