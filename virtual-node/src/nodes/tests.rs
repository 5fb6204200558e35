//! The decisions about nodes, in the situations of the manual and in random ones.

#![allow(clippy::unwrap_used, clippy::panic)]

mod buying;
mod cluster;
mod draining;
mod gpus;
mod idling;
mod random;
