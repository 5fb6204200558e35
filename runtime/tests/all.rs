//! Tests of the drivers, as one program.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod commands;
mod kubernetes;
mod services;
mod support;
