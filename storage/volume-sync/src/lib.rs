//! Copies volumes between providers, folders, snapshots and archives.
//!
//! In each *pass*, the source describes its files with a digest for every block, the sink says which blocks it lacks, and only
//! those are sent. So a copy resumes by running again. A sink without files says so once, and gets the blocks along with their
//! description. Neither end trusts the other.
//!
//! | file | contents |
//! |---|---|
//! | `transfer.rs` | the copy |
//! | `client.rs`, `server.rs` | sends requests to a source or a sink; carries them out |
//! | `provider.rs` | what all drivers do with those requests |
//! | `protocol.rs`, `frames.rs`, `error.rs` | the messages; their encoding; failures |
//! | `piece.rs`, `blocks.rs` | the description of files, and of their contents |
//! | `outline.rs` | checks that a description is a tree |
//! | `contents.rs` | reads and writes the chunks of a file |
//! | `folder.rs`, `folder/` | volumes in a file system |
//! | `store.rs`, `store/` | snapshots, and tar archives of them |
//! | `tar_sink.rs`, `tar_headers.rs` | a tar file as a sink; the headers of its entries |

mod blocks;
mod client;
mod contents;
mod error;
mod folder;
pub mod frames;
mod outline;
mod piece;
pub mod protocol;
pub mod provider;
mod server;
mod store;
mod tar_headers;
mod tar_sink;
#[cfg(test)]
mod tests;
mod transfer;

pub use client::Volumes;
pub use error::Error;
pub use folder::{Folders, RECORD, STAGING_FOLDER};
pub use outline::{Skipped, Summary};
pub use protocol::{Listing, VolumeId, VolumeInfo};
pub use store::{Holes, Store};
pub use transfer::{Progress, Transfer};
