//! The files and the limits of a node's machine.
//!
//! | file | purpose |
//! |---|---|
//! | `config.rs`, `overrides.rs` | the settings; changes to read-only ones |
//! | `data_dir.rs`, `system.rs` | the data directory; the files of a node that is a service of the system |
//! | `repairs.rs`, `last_config.rs` | damaged and missing files; the copy of the settings |
//! | `measure.rs`, `open_files.rs` | capacity and limits of the machine |

pub mod config;
pub mod data_dir;
pub mod erase;
pub mod last_config;
pub mod measure;
pub mod open_files;
pub mod overrides;
pub mod repairs;
pub mod system;
