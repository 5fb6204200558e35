//! The driver through its public interface, against a cluster in memory. Time is simulated, except in tests with sockets.
//!
//! `real_cluster.rs` has the tests that need a real cluster.

#![allow(clippy::unwrap_used, clippy::panic)]

mod access;
mod adoption;
mod calls;
mod capacity;
mod copies;
mod faults;
mod gpus;
mod library;
mod life_cycle;
mod liqo;
mod logs;
mod names;
mod namespaces;
mod neighbours;
mod openshift;
mod placeholders;
mod placement;
mod platforms;
mod preemption;
mod programs;
mod provider;
mod relay;
mod resource_slices;
mod stopping;
mod translation;
mod volume_streams;
mod volumes;
