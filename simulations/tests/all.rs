//! All tests of the simulator that need no planted bugs, as one program, so that it is linked only once.
//!
//! `cargo test` runs a quick sample. `.ci/run simulator` turns on the feature `thorough`, which adds the heavy tests and
//! all seeds.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod agents;
mod lending;
mod misbehaviour;
mod regressions;
mod scenarios;
mod search;
