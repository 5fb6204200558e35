//! The REAR Manager: accounts for this node's capacity, and obtains capacity elsewhere for the orchestrator's requests.
//!
//! It decides how much of this node's own flavours is granted, with one function for all uses; which candidate to try
//! and when to give up; and how each peer is rated. It never contacts other nodes itself (Discovery and Contract do),
//! signs nothing, and knows neither workloads nor channels; it has no clock, socket or disk.
//!
//! ```text
//!                       ┌───────────────────────── rear ─────────────────────────┐
//!   orchestrator ─────► │ LookUp ───────────────► capacity ◄──── Reserve, Close  │ ◄──── Contract (as a seller)
//!        ▲              │ forward ◄────────────────────────────── Forward, Close │ ◄──── Contract (as a relay)
//!        │              │                            │ OwnChanged                │
//!        │              │ Acquire ─ Find ────────────┼────────────────────────►  │ ────► Discovery
//!        │              │    rank ◄─ Found, Discovered ◄──────────────────────── │ ◄────
//!        │              │    │ Start ────────────────────────────────────────►   │ ────► Contract (as a buyer)
//!        │              │    ▼                                                   │
//!        │              │ virtual node ◄─ Signed ◄────────────────────────────── │ ◄────
//!        │              │    │ Peer, Clear ──────────────────────────────────►   │ ────► Virtual Fabric
//!        └── Ready ──── │    ▼ Peered, Cleared ◄──────────────────────────────── │ ◄────
//!                       └────────────────────────────────────────────────────────┘
//! ```
//!
//! | subject | files |
//! |---|---|
//! | this node's available capacity | `capacity.rs` |
//! | granting and freeing it | `capacity/allocations.rs` |
//! | offering it | `capacity/offers.rs` |
//! | from a selector to a signed contract and a virtual node | `manager/acquire.rs`, `manager/virtual_node.rs` |
//! | keeping data after a contract ends | `manager/custody.rs` |
//! | recovering data after an upgrade or a restore | `manager/recovery.rs` |
//! | orders that reuse kept data | `manager/returning.rs` |
//! | storage that is kept, or written beyond a reservation | `capacity/storage.rs` |
//! | notice, lending hours and pause | `lending.rs`, `hours.rs` |
//! | which guests make room, and for whom | `preemption.rs` |
//! | giving notice, and ending the contract | `capacity/guests.rs`, `manager/notices.rs` |
//! | room that is kept for waiting orders | `capacity/standby.rs`, `capacity/admission.rs` |
//! | the owner's programs outside Tombolo | `outside.rs` |
//! | workloads that the owner has evicted | `eviction.rs`, `manager/evictions.rs` |
//! | sold capacity that a cluster has taken back | `manager/displacement.rs`, `capacity/shortfalls.rs` |
//! | faulty GPUs | `manager/gpus.rs` |
//! | a search's attempts, and why it found no capacity | `request.rs` |
//! | ranking candidates, rating peers | `rank.rs`, `rating.rs` |
//! | sellers that are tried last | `setbacks.rs` |
//! | recording sellers' failures | `manager/faults.rs` |
//! | the operator's offers | `offer.rs`, `offer/file.rs` |
//! | endpoints of offered services | `offer/access.rs` |

mod allocation;
#[path = "buying/attempt.rs"]
mod attempt;
mod capacity;
mod conditions;
mod config;
#[path = "selling/eviction.rs"]
mod eviction;
pub mod gpus;
mod hours;
mod lending;
mod manager;
mod max_price;
pub mod messages;
pub mod offer;
mod operator_order;
#[path = "capacity/terms/outside.rs"]
mod outside;
#[path = "buying/packing.rs"]
mod packing;
mod preemption;
mod rank;
mod rating;
#[path = "buying/request.rs"]
mod request;
#[path = "buying/setbacks.rs"]
mod setbacks;
#[path = "buying/standby_round.rs"]
mod standby_round;

#[cfg(test)]
mod tests;

pub use allocation::{Allocation, Custody, Expiry, Guest, KeptData, Role, Status, Tenure};
pub use capacity::{Account, Excess, StandbyOrder, configured_offers};
pub use conditions::conditions;
pub use config::{Config, Weights};
pub use eviction::{EVICTION_PREFIX, Eviction};
pub use hours::{BadHours, Hours};
pub use lending::{DEFAULT_NOTICE, FIRM_PROPERTY, LENDING_KEY, Lending, LendingChange, MAX_NOTICE, Pause};
pub use manager::Manager;
pub use manager_messages::{ClusterId, EngineState, Notice, OutsideUse};
pub use max_price::MaxPrice;
pub use messages::{Effect, EvictionCommand, EvictionOrder, Input};
pub use rank::{Ranked, Why};
pub use rating::Rating;
pub use request::Choice;
