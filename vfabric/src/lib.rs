//! The Virtual Fabric Manager: peerings, virtual nodes, and the lifecycle of workloads at both ends of a contract.
//!
//! ```text
//!        consumer                                              provider
//!  REAR ── Peer ──► peering ── ResourceRequest ──────────────► look-up in Contract ── Peered ──► REAR
//!  REAR ◄─ Peered ─ peering ◄── ResourceOffer ───────────── allocation ◄── Activated ─────────── REAR
//!
//!  orchestrator ─ Deploy ─► replica ── Deploy ───────────────► hosted ── Start ──► runtime
//!                           replica ◄─ Missing ── component ── hosted ◄─ missing ─ runtime
//!  orchestrator ◄─ Status ─ replica ◄─ Deployed, Status ────── hosted ◄─ status ── runtime
//! ```
//!
//! A replica on this node takes the same path without the network. Messages between the two nodes may be lost,
//! repeated or reordered. Therefore each request is retried until it gets a response, has no further effect when
//! repeated, and carries a version that exposes outdated messages (`version_clock.rs`).
//!
//! This manager decides neither the end of a contract nor the purpose of a replica, and the only capacity that it
//! counts is the use of a single partition. After a restart nothing runs here, because the runtime removes all
//! instances, and other components restore almost all of the manager's state: Contract the contracts, REAR the
//! peerings, the orchestrator the replicas. At a provider, the consumers request their peerings and workloads again
//! as soon as they see the node again or receive its notice (`provider/restart_notices.rs`). The manager stores rows
//! for one purpose: a workload that has ended, or that may run only once, must not start again after a restart
//! (`provider/record.rs`, `provider/ended.rs`).
//!
//! | file | contents |
//! |---|---|
//! | `manager.rs` | passes each input to one of the two parts |
//! | `consumer.rs` | the part that opens peerings, and deploys and stops this node's replicas |
//! | `provider.rs` | the part that runs workloads, for customers and for the consumer on this node |
//! | `replicas.rs` | the consumer's replicas, to which both parts report |
//! | `wire.rs` | the requests and responses between two nodes, and their encoding |

pub mod config;
mod consumer;
mod context;
mod data_status;
mod last_lines;
mod manager;
pub mod messages;
mod pending_requests;
mod provider;
mod replicas;
mod shutdown;
mod timers;
mod version_clock;
mod view;
mod wire;

pub use config::Config;
pub use consumer::Consumer;
pub use manager::Manager;
pub use manager_messages::{Deployment, Program};
pub use messages::{Effect, Input};
pub use provider::Provider;
pub use view::{
    HostedProgram, HostedVolume, Occupant, PeeringState, PeeringView, ProgramState, UnclearedView, WorkloadView,
};
