//! Ends forwarded TCP connections so that a program never mistakes part of the data for all of it.

mod idle;
mod socket;

pub use idle::{IdleBudget, IdleLimit};
pub use socket::Socket;
