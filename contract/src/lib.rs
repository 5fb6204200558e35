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
//! The state is split into parts that know neither the manager nor each other. Each part enforces its own rules and
//! returns the rows to store; `manager.rs` and the files in `manager/` connect the parts with inputs, effects and
//! timers.
//!
//! | file | contents |
//! |---|---|
//! | `messages.rs`, `config.rs` | the manager's inputs and effects, and its settings |
//! | `sales.rs`, `own_orders.rs` | orders that this node received, and orders that it placed, with their progress |
//! | `holds.rs` | reservations that a buyer can still purchase, on both sides |
//! | `contracts.rs`, `contract_entry.rs` | all contracts, and a single one |
//! | `pending_releases.rs` | RELEASEs to repeat until the other party answers |
//! | `keys.rs` | keys of closed and refused orders |
//! | `labels.rs` | the labels by which the new key of a loan finds the data of the old one |
//! | `lapses.rs` | the time for which buyers keep capacity without use, and their pauses |
//! | `standbys.rs` | the sellers that have standby orders from this node |
//! | `relay.rs` | a relay's orders to the next hop and its own promises; pure functions |
//! | `pending_requests.rs`, `waiters.rs` | pending requests to other nodes, and callers that wait for this one |
//! | `timers.rs` | tasks and time limits |
//! | `record.rs`, `allocation.rs`, `refusals.rs` | stored records, ids of allocations, shared refusals |
//! | `retention.rs`, `archive.rs` | ended contracts that leave the ledger: unused ones, and those in archives |
//! | `usage.rs`, `usage/` | the hours and costs of each day |
//! | `audit.rs`, `view.rs` | the checks of `tombolo audit`, and the tables for the API |

mod allocation;
pub mod archive;
pub mod audit;
mod config;
mod contract_entry;
mod contracts;
mod holds;
mod keys;
mod labels;
mod lapses;
mod manager;
pub mod messages;
mod own_orders;
mod pending_releases;
mod pending_requests;
mod record;
mod refusals;
mod relay;
mod retention;
mod sales;
mod standbys;
mod timers;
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
