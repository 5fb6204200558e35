//! Reads tar archives from untrusted sources, in a single pass and with bounded memory. The crate `tree` turns folders into
//! archives, and back.
//!
//! | file | contents |
//! |---|---|
//! | `reader.rs` | checked entries, and the limit on their headers |
//! | `details.rs` | owners, exact times and extended attributes |
//! | `sparse.rs` | where a sparse file has its data |
//! | `stored.rs` | where an archive on disk has its entries |
//! | `writer.rs` | the contents of files, and the end marker |
//! | `paths.rs` | which names and links stay inside a folder |

mod details;
mod paths;
mod reader;
mod sparse;
mod stored;
mod writer;

pub use details::{Details, FRACTION, REPLACES, Special};
pub use paths::{inside, symlink_target};
pub use reader::{Entry, Kind, MAX_HEADERS, Unreadable, read, read_exactly};
pub use stored::{Location, read_file};
pub use writer::{BLOCK, copy_contents, write_end};
