//! Tests of complete agents with simulated links, disks and clocks: several managers, several nodes, crashes and
//! losses, each controlled by the test. Runs that depend on a seed alone are scenarios (`tests/scenarios.rs`).
//!
//! A failed run prints a command with `TOMBOLO_SEED` that repeats it.
//! `TOMBOLO_TRACE=1` prints all its events, and `TOMBOLO_SEEDS=0..1000` runs each storm with other seeds.

mod absence;
mod borders;
mod clocks;
mod digests;
mod faults;
mod folders;
mod guarantees;
mod handover;
mod hosts;
mod interleavings;
mod jobs;
mod line;
mod malicious_member;
mod malicious_partner;
mod many_nodes;
mod members;
mod moves;
mod networks;
mod path_crashes;
mod pools;
mod random_actions;
mod repeats;
mod restarts;
mod shares;
mod subscriptions;
mod tasks;
mod unused;
mod usage;
mod users;
mod vanished;
mod world;
mod zones;
