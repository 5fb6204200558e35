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
//! Messages and streams of a contract without a router are refused, in both directions. The same applies to messages
//! under joined contracts, since a relay never sends any in the channel. The manager does not inspect traffic or decide
//! whether a contract lives. It stores no rows: after a restart Contract deploys the routers again, with the same keys,
//! since these are derived.
//!
//! | file | purpose |
//! |---|---|
//! | `manager.rs`, `messages.rs`, `config.rs` | virtual routers; their inputs and effects; their settings |
//! | `networks.rs` | names and connections in the networks of federations, which need no contract |

pub mod config;
mod manager;
pub mod messages;
pub mod networks;

pub use config::Config;
pub use manager::{Manager, RouterView};
pub use messages::{Effect, Input};
