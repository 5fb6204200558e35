//! Reads tar archives from untrusted sources, in a single pass and with bounded memory. Callers decide what to write, and where.
//!
//! | file | contents |
//! |---|---|
//! | `reader.rs` | checked entries, and the limit on their headers |
//! | `details.rs` | owners, exact times and extended attributes |
//! | `paths.rs` | which names and links stay inside a folder |

mod details;
mod paths;
mod reader;

pub use details::{Details, Special};
pub use paths::{inside, link_target};
pub use reader::{Entry, Kind, MAX_HEADERS, Unreadable, read};
