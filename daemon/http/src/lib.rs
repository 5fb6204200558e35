//! The parts of HTTP that the API, the gateway and the library share.

pub mod body;
pub mod last_port;
pub mod listener;
pub mod partners;
pub mod problem;
pub mod secrets;
