//! The agent makes a node's decisions: it has all managers, the queue of their inputs and one route table, but no clock,
//! socket or disk.
//!
//! ```text
//!  event ──► queue ──► manager ──► effects ──► route ──┬──► an input for another manager
//!              ▲                                       ├──► a row to store    ┐
//!              └─────────── until it is empty ◄────────┘    an output         ┘ one batch
//! ```
//!
//! One event goes in, the managers run until the queue is empty, and one [`Batch`] comes out: rows to store, and outputs
//! such as messages to send. The host of an [`Agent`] (the daemon, a test or a simulation) must store the rows before
//! it carries out the outputs that make promises ([`Output::promises`]).
//!
//! | file | purpose |
//! |---|---|
//! | `event.rs`, `command.rs`, `config.rs` | events, outputs and batches; operators' commands; settings |
//! | `agent.rs`, `agent/` | the loop; commands, requests of nodes, clock changes and networks |
//! | `managers.rs`, `input_queue.rs` | the list of managers; their inputs, in an order on which no result depends |
//! | `route.rs` | maps each effect to an input, a row or an output |
//! | `trace.rs` | collects the steps of workflows |
//! | `invariants.rs` | checks for tests and debug builds |
#![warn(missing_docs)]

mod agent;
mod command;
mod config;
mod event;
mod input_queue;
pub mod invariants;
mod managers;
mod renamed;
mod route;
mod trace;

pub use agent::Agent;
pub use command::{Command, CommandResponse};
pub use config::Config;
pub use event::{Batch, Event, Output, Watch};
pub use managers::Managers;
pub use rear_proto::local::NodeIdentity as Identity;
pub use renamed::*;
