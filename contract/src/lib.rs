//! The Contract Manager: agrees contracts with other nodes, stores the signed contracts, and ends them on time.
//!
//! It handles RESERVE, PURCHASE, RENEW, RELEASE and KEEPALIVE, both as buyer and as seller, and makes and checks every
//! signature on a promise. It also enforces the three time limits that end a contract: the time to activate it, the
//! lease and the term. It asks REAR (the crate `rear`) for capacity, and leaves channels to Network and workloads to
//! Virtual Fabric. It has no clock, socket or disk.
//!
//! # Steps of the protocol
//!
//! This manager has no part in LIST_FLAVOURS, with which a node finds offers before it orders one. The crate
//! `discovery` sends that request, and answers it in `handle_list` (`discovery/src/manager/requests.rs`).
//!
//! RESERVE_FLAVOUR, or RESERVE for short, orders the offer that REAR has chosen. This manager sends and answers it, in
//! four of the steps that `docs/reference/steps.md` lists:
//!
//! 1. `ReserveSent`: the buyer signs an order and sends it (`start` in `buyer/place.rs`).
//! 2. `ContractDrawn`: the seller receives the order (`handle_reserve` in `manager/selling.rs`), checks it (`admit` and
//!    `check_order` in `seller/admit.rs`), and asks REAR for the capacity (`request_capacity` in `seller/reserve.rs`).
//! 3. `ContractAnswered`: once REAR has set the capacity aside, the seller signs the contract and responds (`granted`
//!    in `seller/sign.rs`).
//! 4. `ContractStored`: the buyer receives the contract (`handle_order_response` in `manager/buying.rs`), verifies it
//!    and stores it (`verify_contract` and `store_contract` in `buyer/accept.rs`).
//!
//! A supernode that resells an offer performs `ReserveSent` and `ContractAnswered` too, in `forward` and `resell` in
//! `manager/relaying.rs`. The manager's last step is `ContractFound`: when the buyer connects, the seller looks up the
//! contract for Virtual Fabric (`look_up` in `manager/selling.rs`).
//!
//! An order may ask for a hold instead of a contract, which adds a PURCHASE to the exchange:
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
//! # Terms
//!
//! - An *order* is a buyer's signed request for capacity. The buyer gives it a *key*, by which the seller recognises
//!   retries. A *sale* is the seller's state for one order.
//! - A *hold* is a short reservation, which the buyer can turn into a contract with PURCHASE. Holds, contracts and
//!   renewals are the seller's *promises*.
//! - A contract is *live* until it ends, and *active* while its *peering*, the buyer's session with the provider, is
//!   open.
//! - The *lease* is how long a party may be silent before it counts as unreachable. The contract then ends, unless the
//!   seller has granted an *away* time for which it lasts without contact. The *term* is the contract's duration.
//! - A *relay* is a supernode that resells capacity. It sells a *front* contract to its *requester*, and backs that
//!   with a *back* contract that it has bought from the *next hop*. The two contracts are *joined*.
//! - A node is *abroad* if it is in another domain.
//!
//! # Parts
//!
//! The state is split into parts with private fields. A part's methods get the parts below it as arguments, and return
//! what the other parts must do. The buyer and the seller don't know each other: only the manager connects them, which
//! is what makes a node a relay.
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
//! | `this_node.rs`, `agenda.rs` | this node's identity, membership and settings; timers and pending requests |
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
