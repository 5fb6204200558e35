//! All tests of the crate, as one program.
#![allow(clippy::unwrap_used, clippy::panic)]

mod builds;
mod files;
mod gpus;
mod keys;
mod merging;
mod networks;
mod sample;
mod services;
mod variables;
