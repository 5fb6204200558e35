//! The files and the limits of a node's machine.
//!
//! | file | purpose |
//! |---|---|
//! | `config.rs`, `overrides.rs`, `text.rs` | the settings; changes to read-only ones; text files written by users |
//! | `data_dir.rs`, `system.rs` | the data directory; the files of a node that is a service of the system |
//! | `inventory.rs`, `repairs.rs`, `last_config.rs` | all files of the data directory; damaged and missing ones; the copy of the settings |
//! | `measure.rs`, `open_files.rs` | capacity and limits of the machine |

pub mod config;
pub mod data_dir;
pub mod erase;
pub mod inventory;
pub mod last_config;
pub mod measure;
pub mod open_files;
pub mod overrides;
pub mod repairs;
pub mod system;
pub mod text;
