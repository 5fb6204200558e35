//! Tests of the Contract Manager through its inputs and effects: alone, in pairs, and in pairs and chains that crash.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod audit;
mod away;
mod border;
mod buyer;
mod chain;
mod chain_events;
mod chain_run;
mod chain_world;
mod chaos;
mod clocks;
mod faults;
mod lending;
mod past;
mod relay;
mod relay_ends;
mod restart;
mod samples;
mod seller;
mod story;
mod unused;
mod usage;
mod users;
mod world;
mod world_state;
