//! Works with the volumes of this node's applications, wherever they are stored.
//!
//! | file | purpose |
//! |---|---|
//! | `access.rs` | opens streams to volumes, with the orchestrator's permission |
//! | `backups.rs` | copies volumes to this node, on demand or on a schedule |
//! | `backups/history.rs` | decides when a backup is due, and which ones to keep |
//! | `backups/reading.rs` | writes a backup to an archive or a provider |
//! | `backups/schedules.rs` | copies the schedules into a backup of the node, and back |
//! | `moves.rs` | copies volumes to a new provider, from the old one or from a backup, on the orchestrator's orders |
//!
//! Exports and imports run in the command line, to which the API relays a stream.

mod access;
mod backups;
mod moves;

pub use access::{Access, Providers};
pub use backups::{Backups, schedules::copy_schedules};
pub use moves::{Copier, LateBackups};
pub use volume_sync::Holes;
