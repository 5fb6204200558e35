//! All tests of the real stack, as one program, so that it is linked only once.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod determinism;
mod faults;
mod misbehaviour;
mod plans;
mod stories;
