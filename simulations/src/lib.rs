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
//!
//! | subject | file |
//! |---|---|
//! | from scenario to run | `scenario.rs`, `plan.rs`, `world.rs` |
//! | tests that control it step by step | `world/control.rs`, `simulations/tests/agents/` |
//! | a new kind of fault | `scenario/fault_table.rs`, `scenario/faults.rs`, `plan/acts.rs`, `world/fault_injection.rs` |
//! | the same fault outside of the simulator | `simulations/stack/src/fault_schedule.rs`, `simulations/tombolo-sim/src/processes/schedule.rs` |
//! | nodes that misbehave, here and in `stack` | `misbehaviour/byzantine.rs` |
//! | measuring the harm that they do | `misbehaviour/watch.rs`, `run/comparison.rs` |
//! | simulated job workers, whose tasks only take up time | `world/jobs.rs` |
//! | owners who take their machines back | `scenario/options.rs`, `world/owners.rs` |
//! | job traces from CSV files | `replay.rs` |
//! | checks of invariants | `audit.rs`, `audit/` |
//! | planted bugs | `kernel/src/planted.rs`, `simulations/tests/mutations.rs` |
#![warn(missing_docs)]

pub mod audit;
pub mod measure;
pub mod misbehaviour;
pub mod outcome;
pub mod plan;
#[cfg(feature = "planted")]
pub mod planted;
pub mod regressions;
pub mod replay;
pub mod report;
pub mod run;
pub mod scenario;
pub mod search;
pub mod shipped;
pub mod world;

pub use world::observe;
