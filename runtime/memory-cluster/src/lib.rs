//! A Kubernetes cluster in memory, for tests only. Objects are JSON, and have the paths of the API as their keys.
//!
//! | file | contents |
//! |---|---|
//! | `api_server.rs` | the HTTP interface, with the faults that a test plans |
//! | `objects.rs`, `selectors.rs` | the objects with all their versions; selectors of labels and fields |
//! | `admission.rs` | checks and defaults for new objects |
//! | `watches.rs`, `logs.rs`, `sessions.rs` in `api_server/` | calls that last: changes of objects; output of containers; upgraded connections |
//! | `scheduler.rs`, `collector.rs` | the node of each pod; the removal of objects without an owner or a namespace |
//! | `kubelet.rs` | the states of containers, as a test sets them |
//! | `clock.rs` | simulated time |
//!
//! No container runs, and no NetworkPolicy has an effect. A test refuses calls by a [`Fault`] instead of by roles.

#![allow(clippy::unwrap_used, clippy::panic, reason = "a panic fails the test that uses this crate")]

mod admission;
mod api_server;
mod clock;
pub mod collector;
mod kubelet;
mod objects;
pub mod scheduler;
mod selectors;

pub use self::{
    api_server::{ADMIN, ApiServer, Fault, GUEST, Session},
    clock::{Clock, simulated_clock, without_time},
    kubelet::Kubelet,
    objects::{NAMESPACES, NODES, Objects, PODS, is_ready},
};
