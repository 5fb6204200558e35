//! The driver through its public interface, with real components.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod commands;
mod services;
mod support;
