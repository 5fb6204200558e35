//! All tests of the crate, as one program.
#![allow(clippy::unwrap_used, clippy::panic)]

mod files;
mod merging;
mod sample;
mod services;
mod variables;
