//! Stores the library's blobs on one machine: models, images, components and other files, named by their SHA-256.
//!
//! [`Store`] is the entrance. Blobs arrive by [uploads](Store::begin_upload), whose digest is unknown until the end, and
//! by [copies](Store::begin_copy) in pieces. Both continue after a restart. [`Store::tree`] presents blobs as a folder
//! of files, for workloads that mount it. [`manifest`] reads and builds the OCI manifests that name blobs.
//!
//! All functions block while the disk works, so async callers need a thread for them. There is no clock here: callers
//! pass the time. One folder belongs to one open [`Store`]; its clones share it.
//!
//! | subject | files |
//! |---|---|
//! | the store and its folder | `store.rs`, `state.rs`, `folders.rs`, `scan.rs` |
//! | uploads | `upload.rs`, `unfinished.rs`, `prefix.rs` |
//! | copying blobs in chunks | `copy.rs`, `pieces.rs` |
//! | keeping the copies of different parties apart | `senders.rs` |
//! | reading a blob during its copy | `arriving.rs` |
//! | verifying changed files | `check.rs` |
//! | removing unused blobs | `clean.rs`, `guests.rs` |
//! | OCI manifests | `manifest.rs` |
//! | folders of files for workloads | `tree.rs`, `unpacking.rs`, `linking.rs` |
//! | the trees that users mount, and their folders | `packs.rs`, `version.rs` |
//! | `inputs.rs` | the input of a job, as a tree |

mod arriving;
mod check;
mod clean;
mod copy;
mod error;
mod folders;
mod guests;
mod inputs;
mod linking;
pub mod manifest;
mod packs;
mod pieces;
mod prefix;
mod scan;
mod senders;
mod state;
mod store;
mod tree;
mod unfinished;
mod unpacking;
mod upload;
mod version;

#[cfg(test)]
mod tests;

pub use arriving::{Arrived, Arriving};
pub use clean::Cleaned;
pub use copy::Copy;
pub use error::{DiskError, StoreError};
pub use folders::BLOBS;
pub use inputs::NewInput;
pub use manifest::Blob;
pub use packs::{NewTree, StoredTree};
pub use pieces::Piece;
pub use store::{Limits, Store};
pub use unfinished::{ParseUploadIdError, UploadId};
pub use unpacking::Unpacking;
pub use version::{Base, Version};
