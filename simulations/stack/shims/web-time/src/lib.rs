//! Replaces the crate `web-time` in this workspace. Its instants come from tokio's clock, which runs in virtual time.

pub use std::time::{Duration, SystemTime, SystemTimeError, UNIX_EPOCH};

pub use tokio::time::Instant;
