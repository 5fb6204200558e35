//! Values that a node's agent shares with its host, in events, outputs and views.

mod buying;
mod domains;
mod offers;
mod paths;
mod running;

pub use buying::Side;
pub use domains::{Caller, DomainSecret, NodeIdentity, Realm};
pub use offers::Candidate;
pub use paths::PathNews;
pub use running::{LocalPort, Placement};
