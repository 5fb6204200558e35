//! The Network Manager: keeps a virtual router for each live contract. A router admits the streams of its contract; at
//! a relay it forwards them between the two contracts that the relay joins.
//!
//! ```text
//!  Contract ── Deploy ────────►┌─────────┐── Install ───────► the tunnel
//!           ── Join ──────────►│         │── Join ──────────►
//!           ── Closed ────────►│ routers │── Remove ────────►
//!           ◄── Activated ─────│         │◄── Metered ───────
//!                              │         │
//!  Virtual  ── Send ──────────►│ one per │── SendRequest ───► the remote party of the contract,
//!  Fabric   ── SendComponent ─►│ live    │── SendComponent ─► inside its encrypted channel
//!           ◄── Received ──────│ contract│◄── PeerRequest ───
//!           ◄── Answered ──────│         │◄── PeerResponse ──
//!                              └─────────┘
//! ```
//!
//! The *tunnel* is the executor that carries the streams. Messages and streams of a contract without a router are
//! refused, in both directions. The same applies to messages under joined contracts, since a relay never sends any in
//! the channel. The manager does not inspect traffic or decide whether a contract lives. It stores no rows: after a
//! restart Contract deploys the routers again, and they get the same keys, because the keys are derived.
//!
//! # Its part in the protocol
//!
//! This manager takes no part in LIST_FLAVOURS (see the crate `discovery`) or RESERVE_FLAVOUR (see `contract`), which
//! travel outside any contract's channel. Once RESERVE_FLAVOUR has produced a contract, it performs these steps, all in
//! `manager.rs`:
//!
//! | step | function |
//! |---|---|
//! | the buyer and the seller each deploy a virtual router | `deploy` |
//! | a relay deploys one router that joins the contract that it sold to the contract that it bought | `join` |
//! | the Virtual Fabric's requests are passed into and out of the channel | `handle_message`, `handle_peer_request` |
//! | a relay's contract counts as active, because traffic has passed in both directions | `handle_traffic` |
//! | the router is removed when its contract ends | `remove` |
//!
//! # Files
//!
//! | file | purpose |
//! |---|---|
//! | `manager.rs`, `messages.rs`, `config.rs` | virtual routers; their inputs and effects; their settings |
//! | `networks.rs` | names and connections in the networks of federations, and links between the providers of one intent |

pub mod config;
mod manager;
pub mod messages;
pub mod networks;

pub use config::Config;
pub use manager::{Manager, RouterView, Sales};
pub use messages::{Effect, Input};
