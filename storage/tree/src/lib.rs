//! Reads and writes trees of files. They keep their hard links, holes, times, permissions and empty folders, and no symbolic link
//! is ever followed.
//!
//! | file | contents |
//! |---|---|
//! | `entry.rs` | a file, folder or link, without its contents |
//! | `root.rs` | opens the paths below a folder, one name at a time |
//! | `source.rs` | lists a folder, and opens its files |
//! | `sink.rs` | creates, replaces and removes entries in a folder |
//! | `attributes.rs` | owners, permissions, times and extended attributes |
//! | `holes.rs` | the parts of a file without data |
//! | `tar_writer.rs`, `tar_file.rs` | writes entries as tar; lists, filters and unpacks an archive on disk |
//! | `index.rs` | the entries of a version, with the digests of their chunks |
//! | `packs.rs` | stores a version as its differences from an earlier one |
//! | `update.rs` | turns a folder into another version |
//! | `input.rs` | the names in the tree of a job |

mod attributes;
mod entry;
pub mod holes;
mod index;
pub mod input;
mod packs;
mod root;
mod sink;
mod source;
pub mod tar_file;
mod tar_writer;
#[cfg(test)]
mod tests;
mod update;

pub use archive::Kind;
pub use attributes::{Attributes, Extended};
pub use entry::Entry;
pub use index::{ChunkDigest, Index, Located, Outline, chunk_ranges, digest_of, digests_of};
pub use packs::{
    Changes, Extent, Extents, Listing, Moving, PackWriter, Packed, Places, Repacking, Salt, Stored, implied_folders,
};
pub use root::{Root, open_folder};
pub use sink::{MAX_DEPTH, Sink};
pub use source::{HardLinks, Listed, Source, Walk};
pub use system::files::Stamp;
pub use tar_writer::{LocalFile, Packer};
pub use update::{Batch, Update, link_files};
