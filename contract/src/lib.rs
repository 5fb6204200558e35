//! The Contract Manager: agrees contracts with other nodes, stores the signed contracts, and ends them on time.
//!
//! On both sides it decides about RESERVE, PURCHASE, RENEW, RELEASE and KEEPALIVE, makes and checks every signature
//! on a promise, and runs the three clocks that end a contract: time to activate, lease and term. It asks REAR for
//! capacity, and leaves channels to Network and workloads to Virtual Fabric. It has no clock, socket or disk. At a
//! supernode, a contract may be backed by one that the supernode bought from the next hop (`relay`).
//!
//! ```text
//!      buyer                                   seller
//!      Start ──► RESERVE{order} ─────────────► checks ──► Reserve ──► REAR
//!                                 Reserved ◄── hold ◄──────────────── Granted
//!   Purchase ──► PURCHASE ───────────────────► │
//!   verified ◄── Contract ◄──────────────────── signed, stored, bound
//!      │                                       │
//!      └─ activate within, lease (KEEPALIVE), term (RENEW) ─┘
//!        End ──► RELEASE ────────────────────► Close ──► REAR
//!      Ended ◄── Released ◄──────────────────── Freed ◄──┘
//! ```
//!
//! The state is split into parts with private fields. A part's methods get the parts below it as arguments, and return what the
//! others must do. The buyer and the seller don't know each other: only the manager connects them, which makes a relay.
//!
//! ```text
//! manager ─┬─► buyer, seller ──────────────────────► releases, holds, contracts ─┐
//!          └─► forwarded renewals, usage, retention ► contracts ─────────────────┴─► this node, agenda
//! ```
//!
//! | file | contents |
//! |---|---|
//! | `messages.rs`, `config.rs` | the manager's inputs and effects, and its settings |
//! | `manager.rs`, `manager/` | passes inputs to the parts, and connects them |
//! | `buyer.rs`, `buyer/` | orders that this node has placed |
//! | `seller.rs`, `seller/` | orders that this node has received |
//! | `contracts.rs`, `contracts/` | all contracts, with their leases and renewals |
//! | `holds.rs` | reservations that a buyer can still purchase, on both sides |
//! | `releases.rs` | RELEASEs to repeat until the other party answers |
//! | `relay.rs`, `forwarded_renewals.rs` | the rules for a relay's orders and promises, and its pending renewals |
//! | `this_node.rs`, `agenda.rs` | this node's identity and standing; timers and pending requests |
//! | `keys.rs`, `waiters.rs` | keys of closed and refused orders; callers that wait for a response |
//! | `record.rs`, `allocation.rs`, `refusals.rs` | stored records, ids of allocations, shared refusals |
//! | `retention.rs`, `archive.rs` | ended contracts that leave the ledger: unused ones, and those in archives |
//! | `usage.rs`, `usage/` | the hours and costs of each day |
//! | `audit.rs`, `view.rs` | the checks of `tombolo audit`, and the tables for the API |

mod agenda;
mod allocation;
pub mod archive;
pub mod audit;
mod buyer;
mod config;
mod contracts;
mod forwarded_renewals;
mod holds;
mod keys;
mod manager;
pub mod messages;
mod record;
mod refusals;
mod relay;
mod releases;
mod retention;
mod seller;
mod this_node;
pub mod usage;
mod view;
mod waiters;

#[cfg(test)]
mod tests;

pub use config::Config;
pub use manager::Manager;
pub use messages::{Effect, Input};
pub use record::is_own_start_row;
pub use refusals::CLOCK_REMEDY;
pub use view::{ContractState, ContractView, Part, ReservationState, ReservationView};
