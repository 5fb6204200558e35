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
//! | faulty GPUs | `manager/gpus.rs` |
//! | a search's attempts, and why it found no capacity | `request.rs` |
//! | ranking candidates, rating peers | `rank.rs`, `rating.rs` |
//! | sellers that are tried last | `setbacks.rs` |
//! | recording sellers' failures | `manager/faults.rs` |
//! | the operator's offers | `offer.rs`, `offer/file.rs` |
//! | endpoints of offered services | `offer/access.rs` |

mod allocation;
mod capacity;
mod config;
pub mod gpus;
mod hours;
mod manager;
pub mod messages;
pub mod offer;
mod operator_order;
mod rank;
mod rating;
mod request;
mod setbacks;

#[cfg(test)]
mod tests;

pub use allocation::{Allocation, Custody, Expiry, KeptData, Role, Status};
pub use capacity::{Account, Excess, configured_offers};
pub use config::{Config, Weights};
pub use hours::{BadHours, Hours};
pub use manager::Manager;
pub use manager_messages::EngineState;
pub use messages::{Effect, Input};
pub use rank::{Ranked, Why};
pub use rating::Rating;
pub use request::Choice;
