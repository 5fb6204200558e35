//! The parts of HTTP that the API, the gateway and the library share.
#![allow(missing_docs, reason = "only other parts of the daemon use it")]

pub mod body;
pub mod listener;
pub mod partners;
pub mod problem;
pub mod secrets;
