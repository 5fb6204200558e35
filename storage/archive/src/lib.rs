//! Reads tar archives from untrusted sources, in a single pass and with bounded memory. Writes their entries into folders,
//! and packs local files.
//!
//! | file | contents |
//! |---|---|
//! | `reader.rs` | checked entries, and the limit on their headers |
//! | `details.rs` | owners, exact times and extended attributes |
//! | `sparse.rs` | where a sparse file has its data |
//! | `destination.rs` | writes entries into a folder, without following links |
//! | `writer.rs` | packs files that other programs may be changing |
//! | `paths.rs` | which names and links stay inside a folder |

mod destination;
mod details;
mod paths;
mod reader;
mod sparse;
mod writer;

pub use destination::{Attributes, Destination, MAX_DEPTH};
pub use details::{Details, Special};
pub use paths::{inside, symlink_target};
pub use reader::{Entry, Kind, MAX_HEADERS, Unreadable, read, read_exactly};
pub use writer::{LocalFile, copy_contents, write_end};
