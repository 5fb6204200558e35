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
//! The manager dispatches the inputs to four parts. Each owns its state, and gets the parts that it uses as arguments:
//!
//! ```text
//! Seller ──► Custodian ──► Capacity ◄── Buyer
//! ```
//!
//! | part | subject | files |
//! |---|---|---|
//! | `capacity/` | allocations, and the only functions that take and free capacity | `allocations.rs`, `granting.rs` |
//! | | this node's offers, its GPUs and its container engine | `offers.rs`, `engine.rs`, `announcing.rs` |
//! | | what the lending terms and the owner's outside programs leave for guests | `terms.rs` |
//! | | room that is kept for waiting orders; turns and notices | `queue.rs`, `reviewing.rs` |
//! | | storage and CPU beyond a reservation | `storage.rs`, `spare_cpu.rs`, `usage.rs` |
//! | | orders for which a cluster has had no room | `shortfalls.rs` |
//! | `custody/` | keeping data after a contract, also after an upgrade or a restore | `recovery.rs` |
//! | `selling/` | sold and relayed allocations, and ending them early | `ending.rs`, `evictions.rs`, `gpu_faults.rs` |
//! | `buying/` | from a selector to a signed contract and a virtual node | `searching.rs`, `peering.rs` |
//! | | requests for this node's own capacity | `local.rs` |
//! | | asking full providers to make room | `standing_by.rs`, `waitlists.rs` |
//! | | a search's attempts, and why it found no capacity | `request.rs` |
//! | | choosing between sellers, and recording their failures | `sellers.rs`, `setbacks.rs` |
//! | | the operator's orders | `operator_orders.rs` |
//!
//! The other files define records and rules that the parts use:
//!
//! | subject | files |
//! |---|---|
//! | allocations | `allocation.rs` |
//! | the operator's offers, and the endpoints of offered services | `offer.rs`, `offer/file.rs`, `offer/access.rs` |
//! | notice, lending hours and pause | `lending.rs`, `hours.rs` |
//! | which guests make room, and for whom | `preemption.rs` |
//! | ranking candidates, rating peers | `rank.rs`, `rating.rs` |

mod allocation;
mod buying;
mod capacity;
mod conditions;
mod config;
mod custody;
pub mod gpus;
mod hours;
mod lending;
mod manager;
mod max_price;
pub mod messages;
pub mod offer;
mod preemption;
mod rank;
mod rating;
mod selling;

#[cfg(test)]
mod tests;

pub use allocation::{Allocation, Custody, Expiry, Guest, KeptData, Role, Status, Tenure};
pub use buying::Choice;
pub use capacity::{Account, Excess, StandbyOrder, configured_offers};
pub use conditions::conditions;
pub use config::{Config, Weights};
pub use hours::{BadHours, Hours};
pub use lending::{DEFAULT_NOTICE, FIRM_PROPERTY, LENDING_KEY, Lending, LendingChange, MAX_NOTICE, Pause};
pub use manager::Manager;
pub use manager_messages::{ClusterId, EngineState, Notice, OutsideUse};
pub use max_price::MaxPrice;
pub use messages::{Effect, EvictionCommand, EvictionOrder, Input};
pub use rank::{Ranked, Why};
pub use rating::Rating;
pub use selling::{EVICTION_PREFIX, Eviction};
