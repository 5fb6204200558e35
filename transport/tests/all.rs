//! Tests of connections between nodes, in one program to link it only once.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod common;
mod connections;
mod introductions;
mod proxy;
mod relays;
mod requests;
mod sessions;
mod strangers;
mod tunnels;
mod twins;
mod versions;
