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
//! as soon as they see the node again or receive its notice (`manager/restart_notice.rs`). The manager stores rows
//! for one purpose: a workload that has ended, or that may run only once, must not start again after a restart
//! (`record.rs`, `manager/ended.rs`).
//!
//! | subject | files |
//! |---|---|
//! | peerings and replicas at the consumer | `manager/peering.rs`, `manager/replica.rs` |
//! | hosted workloads at the provider | `manager/serve.rs`, `manager/hosting.rs` |
//! | workloads that must not run again | `manager/ended.rs` |
//! | stopped workloads whose data is kept | `manager/dormant.rs` |
//! | streams that copy or delete volumes | `manager/volume_streams.rs` |

mod check;
pub mod config;
mod data_status;
mod hosted_allocation;
mod hosted_data;
mod images;
mod last_lines;
mod manager;
pub mod messages;
mod peerings;
mod pending_requests;
mod programs;
mod record;
mod replicas;
mod responses;
mod shutdown;
mod timers;
mod version_clock;
mod view;

pub use config::Config;
pub use manager::Manager;
pub use messages::{Effect, Input};
pub use programs::{Occupant, Program, ProgramState};
pub use view::{HostedVolume, PeeringState, PeeringView, UnclearedView, WorkloadView};
