//! The whole crate, as users of a cluster see it. The API server and the agent are in memory, and time is simulated.

#![allow(clippy::unwrap_used, clippy::panic)]

mod agent;
mod cluster;
mod configuration;
mod faults;
mod kubelet;
mod liqo;
mod mirrors;
mod nodes;
mod pods;
mod random;
mod restarts;
mod services;
