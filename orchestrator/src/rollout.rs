//! Applies a new submission to an intent that is already running.

mod parting;
pub(crate) mod plan;
pub(crate) mod submissions;
