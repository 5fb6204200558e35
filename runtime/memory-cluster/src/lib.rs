//! A Kubernetes cluster in memory, for tests only. Objects are JSON, and have the paths of the API as their keys.
//!
//! | file | contents |
//! |---|---|
//! | `api_server.rs` | the HTTP interface, with the faults that a test plans |
//! | `objects.rs` | the objects with all their versions |
//! | `scheduler.rs` | the node of each pod |
//! | `clock.rs` | simulated time |

#![allow(clippy::unwrap_used, clippy::panic, reason = "a panic fails the test that uses this crate")]

mod api_server;
mod clock;
mod objects;
pub mod scheduler;

pub use self::{
    api_server::{ADMIN, ApiServer, Fault, GUEST},
    clock::{Clock, simulated_clock, without_time},
    objects::{NODES, Objects, is_ready},
};
