//! The calls about this node and the members of its domain.

pub(super) mod doctor;
pub(super) mod overview;
pub(super) mod process;
pub(super) mod reachability;
