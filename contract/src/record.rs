//! The stored records: holds, contracts, renewals and closed keys.

use std::ops::RangeInclusive;

use kernel::{ContractId, Digest, Key, NodeId, Time, rebase};
use rear_proto::{
    Contract, Record, Renewal, Reserved, Row, Signed, Table, flavour::Party, local::Side, message::EndReason,
    price::Margin,
};
use serde::{Deserialize, Serialize};

/// The name of an order between two nodes: its buyer and the buyer's key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct OrderName {
    pub(crate) buyer: NodeId,
    pub(crate) key: Key,
}

impl OrderName {
    /// Returns the name as a row's key.
    pub(crate) fn bytes(&self) -> Vec<u8> {
        [self.buyer.as_bytes(), self.key.as_bytes()].concat()
    }

    /// Returns the range of all orders of one buyer.
    pub(crate) const fn all_of(buyer: NodeId) -> RangeInclusive<Self> {
        Self { buyer, key: Key([0; 16]) }..=Self { buyer, key: Key([0xff; 16]) }
    }

    /// Parses a row's key.
    pub(crate) fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (buyer, key) = bytes.split_first_chunk::<32>()?;
        Some(Self { buyer: NodeId(*buyer), key: Key(key.try_into().ok()?) })
    }
}

/// A contract as signed, and its state (table `contracts`, under its id).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ContractRecord {
    /// The contract with both signatures; never changes.
    pub(crate) contract: Signed<Contract>,
    /// Whether this node bought or sold the contract.
    pub(crate) side: Side,
    /// The other party, with its last known addresses.
    pub(crate) peer: Party,
    /// When the contract's time limits began to count, by this node's clock: when the buyer sent its request, or when
    /// the seller signed.
    pub(crate) since: Time,
    /// Whether the buyer renews the contract while it is active.
    pub(crate) renew: bool,
    /// Whether the contract was ever active.
    pub(crate) was_active: bool,
    /// How the contract ended, or `None` while it is live.
    pub(crate) end: Option<End>,
    /// Whether the other end of its channel is in another domain.
    pub(crate) abroad: bool,
    /// At a relay: the contract that this one is joined with.
    pub(crate) pairing: Option<RelayPairing<ContractId>>,
}

impl ContractRecord {
    /// Returns the record of a contract that this node has just signed as its seller.
    pub(crate) const fn sold(contract: Signed<Contract>, buyer: NodeId, since: Time, abroad: bool) -> Self {
        let peer = Party { node: buyer, addresses: Vec::new() };
        let side = Side::Provider;
        Self { contract, side, peer, since, renew: false, was_active: false, end: None, abroad, pairing: None }
    }
}

impl Record for ContractRecord {
    const VERSION: u16 = 2;
}

/// The pairing of the two contracts, or holds, of a relay: the one it sold, and the one it bought as backing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RelayPairing<T> {
    /// The paired contract or hold.
    pub(crate) other: T,
    /// The relay's markup on the price.
    pub(crate) margin: Margin,
    /// Whether the buyer is in another domain.
    pub(crate) leaves: bool,
}

/// How a contract or a hold ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct End {
    pub(crate) reason: EndReason,
    /// The time, by this node's clock.
    pub(crate) at: Time,
    /// Whether this node must send RELEASE, because the other party has yet to confirm the end.
    pub(crate) untold: bool,
    /// Whether REAR waits for the other party's confirmation.
    pub(crate) awaited: bool,
}

impl End {
    /// Notes that the other party knows of the end, or that this node stops sending RELEASE.
    pub(crate) const fn confirm(&mut self) {
        self.untold = false;
        self.awaited = false;
    }
}

/// A hold that this node has given or received (table `reservations`, under its order's name). The record is kept for a
/// while after the hold has ended or was purchased.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct HoldRecord {
    /// The reservation as signed by the seller.
    pub(crate) reserved: Signed<Reserved>,
    /// Whether this node takes or gives the hold.
    pub(crate) side: Side,
    /// The other party, with its last known addresses.
    pub(crate) peer: Party,
    /// Whether to renew the contract that results from purchasing the hold.
    pub(crate) renew: bool,
    /// When the time to purchase the hold runs out, by this node's clock.
    pub(crate) lapses: Time,
    /// When the hold was purchased, if it was.
    pub(crate) purchased: Option<Time>,
    /// How the hold ended without a purchase, if it did.
    pub(crate) end: Option<End>,
    /// Whether the other end of the future channel is in another domain.
    pub(crate) abroad: bool,
    /// At a relay: the hold that this one is joined with.
    pub(crate) pairing: Option<RelayPairing<OrderName>>,
}

impl HoldRecord {
    /// Returns whether the hold can still be purchased.
    pub(crate) const fn is_open(&self) -> bool {
        self.purchased.is_none() && self.end.is_none()
    }
}

impl Record for HoldRecord {
    const VERSION: u16 = 2;
}

/// A renewal as signed (table `renewals`, under the contract's id and the renewal's number, big-endian).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RenewalRecord {
    pub(crate) renewal: Signed<Renewal>,
}

impl Record for RenewalRecord {}

/// Returns the key of a contract's renewal.
pub(crate) fn renewal_key(id: &ContractId, number: u32) -> Vec<u8> {
    [id.as_bytes(), &number.to_be_bytes()].concat()
}

/// Returns the rows that delete a contract with its renewals.
pub(crate) fn rows_that_delete(id: ContractId, renewals: u32) -> impl Iterator<Item = Row> {
    let renewals = (1..=renewals).map(move |number| Row::drop(Table::Renewals, renewal_key(&id, number)));
    renewals.chain([Row::drop(Table::Contracts, id.as_bytes())])
}

/// The key of the row about dropped contracts, in the table `starts`.
pub(crate) const RETENTION_KEY: &[u8] = b"unused";
/// The prefix of the keys of the usage accounting's rows, in the table `starts`.
pub(crate) const USAGE_PREFIX: &[u8] = b"usage/";
/// The prefix of the keys of data labels, in the table `starts`.
pub(crate) const LABEL_PREFIX: &[u8] = b"label/";

/// Returns whether the Contract Manager restores the row with this key in the table `starts`.
pub fn is_own_start_row(key: &[u8]) -> bool {
    key == RETENTION_KEY || key.starts_with(USAGE_PREFIX) || key.starts_with(LABEL_PREFIX)
}

/// The key of an order that has ended, kept so that the key isn't used again (table `keys`, under the order's name).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KeyRecord {
    /// The order that used the key.
    pub(crate) order: Digest,
    /// How that order ended.
    pub(crate) reason: EndReason,
    /// When to forget the key.
    pub(crate) until: Time,
}

impl Record for KeyRecord {}

rebase!(ContractRecord: since, end);
rebase!(HoldRecord: lapses, purchased, end);
rebase!(End: at);
