//! The simulator runs the same agents as the daemon, but with virtual time, simulated links and simulated disks.
//!
//! ```text
//!  scenario.toml ──► Scenario ──┐
//!                               ├─► plan ──► World ──► observed events ──► audit, measures ──► Outcome
//!                      seed ────┘             │  ▲
//!                                             └──┘ events, one after the other, by virtual time
//! ```
//! A run is a function of its scenario and seed: the same two always give the same run, to the byte. Nothing here reads
//! a clock, opens a socket, or asks the system for randomness; only the search and the report use threads and a
//! stopwatch.
#![warn(missing_docs)]

pub mod audit;
pub mod measure;
pub mod misbehaviour;
pub mod outcome;
pub mod plan;
#[cfg(feature = "planted")]
pub mod planted;
pub mod regressions;
mod renamed;
pub mod report;
pub mod run;
pub mod scenario;
pub mod search;
pub mod shipped;
pub mod world;

pub use world::observe;
