//! Generated: the public API of version 0.4 (commit ef7118f0).
//!
//! A compile error here means that your change breaks programs written for that release. Undo the break, and don't edit
//! this file or generate it again. node/compatibility/README.md explains the promise.

#![allow(warnings, clippy::all, reason = "this code never runs, and must not change for a new lint")]

mod agent;
mod kernel;
mod rear_proto;
mod runtime;
mod simulations;
mod transport;
