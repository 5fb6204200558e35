//! Values that a node's agent shares with its host, in events, outputs and views.
//!
//! The deprecated types are messages between managers, which no host needs.

mod buying;
mod domains;
mod frozen;
mod offers;
mod paths;
mod running;

pub use buying::Side;
pub use domains::{Caller, DomainSecret, NodeIdentity, Realm};
pub use frozen::*;
pub use offers::Candidate;
pub use paths::PathNews;
pub use running::{LocalPort, Placement};

pub use crate::renamed::local::*;
