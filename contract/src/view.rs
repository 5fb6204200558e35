//! Contracts and reservations as the API and the command line show them.

use kernel::{ContractId, Digest, FlavourId, Key, NodeId, Resources, Span, Time};
use rear_proto::{local::Side, message::EndReason, price::Rate};

use crate::{
    contracts::ContractEntry,
    record::{HoldRecord, OrderName},
};

/// A node's part in a contract or a hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Part {
    /// Buys for its own use.
    Consumer,
    /// Sells its own capacity.
    Provider,
    /// Resells capacity. The contract or hold is either the one that this node sold, or the one that it bought as
    /// backing.
    Forwarder,
}

impl Part {
    const fn of(side: Side, paired: bool) -> Self {
        if paired {
            return Self::Forwarder;
        }
        match side {
            Side::Consumer => Self::Consumer,
            Side::Provider => Self::Provider,
        }
    }

    /// Returns the part's name in JSON.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Consumer => "consumer",
            Self::Provider => "provider",
            Self::Forwarder => "forwarder",
        }
    }
}

/// A hold, as a table row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReservationView {
    /// The order's key.
    pub id: Key,
    /// The id of the borrower's request, which is the same at every hop.
    pub request: Key,
    /// The reserved flavour.
    pub flavour: FlavourId,
    /// The reserved part of the flavour.
    pub partition: Resources,
    pub buyer: NodeId,
    pub seller: NodeId,
    pub price: Rate,
    /// Time left to purchase it.
    pub purchase_within: Span,
    pub state: ReservationState,
    /// This node's part in it.
    pub part: Part,
}

/// The state of a hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ReservationState {
    /// It can be purchased.
    Held,
    /// Purchased: it has become a contract.
    Purchased,
    /// Released before its purchase.
    Released,
    /// Not purchased in time.
    Expired,
}

impl ReservationState {
    /// Returns the state's name in JSON.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Held => "Held",
            Self::Purchased => "Purchased",
            Self::Released => "Released",
            Self::Expired => "Expired",
        }
    }
}

/// A contract, as a table row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ContractView {
    pub id: ContractId,
    /// The digest of its bytes, the same for both parties.
    pub digest: Digest,
    /// The key of its order.
    pub key: Key,
    /// The id of the borrower's request, which is the same at every hop.
    pub request: Key,
    pub buyer: NodeId,
    pub seller: NodeId,
    /// The flavour sold.
    pub flavour: FlavourId,
    /// The part of the flavour sold.
    pub partition: Resources,
    pub price: Rate,
    /// Start, by the seller's clock.
    pub start: Time,
    /// End with all renewals, by the seller's clock.
    pub end: Time,
    /// Number of renewals.
    pub renewals: usize,
    /// How long it lasts without contact between its parties; `None` if they agreed on nothing beyond a lease.
    pub away: Option<Span>,
    /// The notice period with which the seller may end the contract early; `None` if it can't be preempted.
    pub notice: Option<Span>,
    pub state: ContractState,
    /// Why it ended, if it has.
    pub reason: Option<EndReason>,
    /// When the contract ended, by this node's clock. This is never after the end of the term, even if the node only
    /// noticed the end later.
    pub ended: Option<Time>,
    /// If the seller is a relay: the digest of the contract that it has bought as backing.
    pub backed_by: Option<Digest>,
    /// Whether this node bought or sold it.
    pub role: Side,
    /// This node's part in it.
    pub part: Part,
}

/// The state of a contract.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ContractState {
    /// Signed, without an open peering.
    Signed,
    /// A peering is open.
    Active,
    /// A party has released it, or is no longer a member of the domain.
    Released,
    /// Its term or its time to activate ran out.
    Expired,
    /// The other party stopped answering, or forgot the contract.
    Lost,
}

impl ContractState {
    /// Returns the state's name in JSON.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Signed => "Signed",
            Self::Active => "Active",
            Self::Released => "Released",
            Self::Expired => "Expired",
            Self::Lost => "Lost",
        }
    }

    /// Returns whether the contract has not ended.
    pub const fn is_live(self) -> bool {
        matches!(self, Self::Signed | Self::Active)
    }
}

impl From<EndReason> for ContractState {
    fn from(reason: EndReason) -> Self {
        match reason {
            EndReason::Released | EndReason::Removed => Self::Released,
            EndReason::Expired | EndReason::NotActivated => Self::Expired,
            EndReason::Lost | EndReason::Forgotten => Self::Lost,
        }
    }
}

impl From<&ContractEntry> for ContractView {
    fn from(entry: &ContractEntry) -> Self {
        let order = &entry.order;
        let reason = entry.record.end.map(|end| end.reason);
        let state = match reason {
            Some(reason) => reason.into(),
            None if entry.active => ContractState::Active,
            None => ContractState::Signed,
        };
        Self {
            id: entry.id,
            digest: entry.digest,
            key: order.key,
            request: order.request_id(),
            buyer: order.buyer,
            seller: order.seller,
            flavour: order.flavour,
            partition: order.partition,
            price: entry.price,
            start: entry.start,
            end: entry.end(),
            away: entry.away,
            notice: entry.notice(),
            renewals: entry.renewals.len(),
            state,
            reason,
            ended: entry.record.end.map(|end| end.at.min(entry.ends())),
            backed_by: entry.backed_by,
            role: entry.record.side,
            part: Part::of(entry.record.side, entry.record.pairing.is_some()),
        }
    }
}

impl ReservationView {
    /// Makes a table row of a hold; `None` if its record can't be read.
    pub(crate) fn of(now: Time, name: &OrderName, hold: &HoldRecord) -> Option<Self> {
        let reserved = hold.reserved.claimed()?;
        let order = reserved.order.claimed()?;
        let state = match (hold.purchased, hold.end.map(|end| end.reason)) {
            (Some(_), _) => ReservationState::Purchased,
            (None, Some(EndReason::Expired)) => ReservationState::Expired,
            (None, Some(_)) => ReservationState::Released,
            (None, None) => ReservationState::Held,
        };
        let left = if state == ReservationState::Held { now.until(hold.lapses) } else { Span::ZERO };
        Some(Self {
            id: name.key,
            request: order.request_id(),
            flavour: order.flavour,
            partition: order.partition,
            buyer: name.buyer,
            seller: order.seller,
            price: reserved.price,
            purchase_within: left,
            state,
            part: Part::of(hold.side, hold.pairing.is_some()),
        })
    }
}
