//! `/v1/reservations`: held partitions.

use kernel::{FlavourId, Key, NodeId, Span, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Amounts, AmountsBody, ReservationState, an_hour};

/// A part of an offer that is set aside for a buyer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Reservation {
    /// The reservation's id.
    pub id: Key,
    /// The id of the borrower's request. The reservations and contracts of all hops between the borrower and the
    /// provider have the same.
    #[serde(default)]
    pub request: Option<Key>,
    /// The id of the offer (flavour) that the capacity comes from.
    pub flavour: FlavourId,
    /// The reserved resources.
    pub partition: Amounts,
    /// The node that may purchase the reservation.
    pub buyer: NodeId,
    /// The node that has set the capacity aside.
    pub seller: NodeId,
    /// The number of seconds left to purchase the reservation.
    #[schemars(transform = crate::volatile::mark)]
    pub purchase_within_s: u64,
    /// The deadline for purchasing the reservation, in milliseconds since 1970.
    pub purchase_by: Option<Time>,
    /// `Held`, `Purchased`, `Released` or `Expired`.
    pub state: ReservationState,
}

/// The body of `POST /v1/reservations`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ReserveBody {
    /// The id of the offer (flavour).
    pub flavour: String,
    /// The node to buy from, if the same offer is available from several nodes.
    pub provider: Option<String>,
    /// The requested amounts.
    #[serde(default)]
    pub resources: AmountsBody,
    /// Whether to reserve the capacity without buying it yet.
    #[serde(default)]
    pub hold: bool,
    /// The term of the contract.
    #[serde(default = "an_hour")]
    pub term: Span,
    /// How soon the buyer must start using the contract; otherwise the contract expires.
    #[serde(default = "five_minutes")]
    pub activate_within: Span,
}

const fn five_minutes() -> Span {
    Span::secs(300)
}
