//! Forwards streams, and ends TCP connections so that a program never mistakes part of the data for all of it.

mod forward;
mod idle;
mod socket;

pub use forward::forward;
pub use idle::{IdleBudget, IdleLimit};
pub use socket::Socket;
