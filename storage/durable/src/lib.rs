//! The files of a node beside its ledger: they are stored atomically, and damage to them never keeps the node down.
//!
//! | file | purpose |
//! |---|---|
//! | `inventory.rs` | all files of a data directory, and the consequences of their loss |
//! | `small_file.rs` | a small file that is replaced as a whole, and moved aside if it is damaged |
//! | `atomic.rs` | the steps of an atomic write |
//! | `seal.rs` | checks files that have their digest as their name, without reading them each time |
//!
//! All functions block while the disk works.

pub mod atomic;
pub mod inventory;
pub mod seal;
mod small_file;

pub use self::small_file::SmallFile;
