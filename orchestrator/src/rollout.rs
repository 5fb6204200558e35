//! Applies a new submission, or a command such as `scale` or `stop`, to an intent that is already running.
//!
//! The change first becomes a `Revision` (`revision.rs`). `Rollout::plan` (`plan.rs`) then checks it, and decides what
//! becomes of each replica and its data. If providers have to confirm that they have room, the change waits as a
//! `Proposal` (`proposal.rs`).

pub(crate) mod heirs;
mod parting;
pub(crate) mod plan;
pub(crate) mod proposal;
mod regrouping;
mod renaming;
pub(crate) mod restoring;
pub(crate) mod revision;
pub(crate) mod submissions;
