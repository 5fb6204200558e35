//! Simulates the daemon's real code in virtual time: its event loop and I/O tasks over libp2p (Noise, Yamux), with many
//! nodes in one thread.
//!
//! ```text
//!  plan, seed ──► world ──► machines, each: disk · components · clock · network   (simulated)
//!                   │                          └── daemon::node, transport   (as shipped)
//!                   └──► trace, audit ──► report
//! ```
//! turmoil simulates the network and the clock. A run depends only on the plan and the seed. QUIC, mDNS, sled, wasmtime
//! and the local API are not part of the simulation. This is a separate workspace because libp2p reads the time through
//! two crates that are replaced here (`shims/`); the shipped program is built without the replacements.
//!
//! | subject | files |
//! |---|---|
//! | a run | `input.rs`, `world.rs`, `membership.rs`, `users.rs` |
//! | a machine | `machine.rs`, `clock.rs`, `disk.rs`, `network.rs`, `workloads.rs` |
//! | faults | `fault_schedule.rs`, `misbehaviour.rs` |
//! | checks | `audit.rs`, `trace.rs` |

mod audit;
mod clock;
mod disk;
mod fault_schedule;
mod input;
mod machine;
mod membership;
mod misbehaviour;
mod network;
mod trace;
mod users;
mod workloads;
mod world;

pub use input::{PhaseDurations, SimulationInput};
pub use trace::Text;
pub use users::IntentOutcome;
pub use world::{Report, run};
