//! The parts of HTTP that the API, the gateway and the library share.
//!
//! | subject | files |
//! |---|---|
//! | listeners | `listener.rs`, `last_port.rs` |
//! | requests | `body.rs`, `secrets.rs` |
//! | errors | `problem.rs` |
//! | TLS and the client for partners | `partners.rs` |

pub mod body;
pub mod last_port;
pub mod listener;
pub mod partners;
pub mod problem;
pub mod secrets;
