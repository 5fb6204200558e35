//! Applies a new submission to an intent that is already running.

pub(crate) mod heirs;
mod parting;
pub(crate) mod plan;
pub(crate) mod proposal;
mod regrouping;
mod renaming;
pub(crate) mod restoring;
pub(crate) mod revision;
pub(crate) mod submissions;
