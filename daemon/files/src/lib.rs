//! The files and the limits of a node's machine.
//!
//! | file | purpose |
//! |---|---|
//! | `config.rs`, `text.rs` | the settings; text files written by users |
//! | `data_dir.rs`, `system.rs` | the data directory; the files of a node that is a service of the system |
//! | `measure.rs`, `open_files.rs` | capacity and limits of the machine |

pub mod config;
pub mod data_dir;
pub mod measure;
pub mod open_files;
pub mod system;
pub mod text;
