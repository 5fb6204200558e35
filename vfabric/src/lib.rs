//! The Virtual Fabric Manager: peerings, virtual nodes, and the lifecycle of workloads at both ends of a contract.
//!
//! The *borrower* is the node whose workloads run under a contract, and the *provider* is the node that runs them. A
//! *peering* is the session between the two nodes under one contract. A *replica* is a workload that the borrower wants
//! to run, and an *instance* is that workload on the node that runs it.
//!
//! # Its part in the protocol
//!
//! This manager takes no part in LIST_FLAVOURS (see the crate `discovery`) or RESERVE_FLAVOUR (see `contract`): its
//! work begins when RESERVE_FLAVOUR has produced a contract. It performs the steps that follow:
//!
//! | step | at the borrower | at the provider |
//! |---|---|---|
//! | ResourceRequest | `peer` in `borrower/connecting.rs` | `serve_open`, `looked_up` in `provider/serve.rs` |
//! | ResourceOffer | `opened` in `borrower/connecting.rs` | `activated`, `send_offer` in `provider/serve.rs` |
//! | Deploy | `deploy` in `borrower/deploying.rs` | `serve_deploy` in `provider/serve.rs` |
//! | Status | `handle_provider_status` in `borrower/deploying.rs` | `report_status` in `provider/status_reports.rs` |
//! | Undeploy | `undeploy` in `borrower/stopping.rs` | `serve_undeploy` in `provider/serve.rs` |
//!
//! ```text
//!        borrower                                              provider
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
//! counts is the use of a single *partition*: the resources of one contract.
//!
//! # Restarts
//!
//! After a restart, the manager tells the runtime to remove all instances, and other managers restore almost all of its
//! state: Contract restores the contracts, REAR the peerings, and the orchestrator the replicas. A provider's borrowers
//! request their peerings and workloads again as soon as they see the node again or receive its restart notice
//! (`provider/restart_notices.rs`). The manager's own rows keep a workload that has ended, or that may run only once,
//! from starting again after a restart (`provider/record.rs`, `provider/ended.rs`). They also record the data that
//! workloads have left on this node (`provider/dormant.rs`).
//!
//! # Files
//!
//! | file | contents |
//! |---|---|
//! | `manager.rs` | passes each input to one of the two parts |
//! | `borrower.rs` | the part that opens peerings, and deploys and stops this node's replicas |
//! | `provider.rs` | the part that runs workloads, for other nodes and for the borrower on this node |
//! | `replicas.rs` | the borrower's replicas, to which both parts report |

mod borrower;
pub mod config;
mod context;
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

pub use borrower::Borrower;
pub use config::Config;
pub use manager::Manager;
pub use manager_messages::{Deployment, Program};
pub use messages::{Effect, Input};
pub use provider::Provider;
pub use view::{
    HostedProgram, HostedVolume, Occupant, PeeringState, PeeringView, ProgramState, UnclearedView, WorkloadView,
};
