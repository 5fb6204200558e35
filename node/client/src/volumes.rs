//! Copies volumes between their providers and this machine.
//!
//! | file | purpose |
//! |---|---|
//! | `select.rs`, `remote.rs` | finds the volumes that a user names; reaches their providers |
//! | `export.rs`, `output.rs`, `import.rs` | saves a volume as an archive; its file; replaces a volume's content |
//! | `backup.rs` | has the daemon make backups, and reads them |
//! | `fetch.rs` | brings writable mounts home |
//! | `staging.rs`, `meter.rs` | the temporary copy of a volume; progress |

pub mod backup;
pub mod export;
pub mod fetch;
pub mod import;
pub mod meter;
pub mod output;
pub mod remote;
pub mod select;
mod staging;
