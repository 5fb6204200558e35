//! Converts small applications, one rule at a time.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod applications;
mod containers;
mod gpus;
mod jobs;
mod kinds;
mod placement;
mod reach;
mod resources;
mod sample;
mod schedules;
mod services;
mod texts;
mod values;
mod volumes;
mod workloads;
