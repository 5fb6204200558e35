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

mod allocation;
mod capacity;
mod config;
pub mod gpus;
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
pub use manager::Manager;
pub use manager_messages::EngineState;
pub use messages::{Effect, Input};
pub use rank::{Ranked, Why};
pub use rating::Rating;
pub use request::Choice;
