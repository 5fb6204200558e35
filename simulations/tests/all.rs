//! All tests of the simulator that need no planted bugs, as one program, so that it is linked only once.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod agents;
mod lending;
mod misbehaviour;
mod regressions;
mod scenarios;
mod search;
