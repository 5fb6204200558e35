//! What a change of the intent does to its replicas.

pub(crate) mod in_place;
pub(crate) mod next_version;
mod overlap;
mod postponed;
