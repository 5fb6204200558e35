//! Stores local files in the library, for the input of a job, a mount or a published revision.
//!
//! The files are divided into *parts*, each of which is one blob. A changed file changes one part, and the node and its providers
//! have the others from before.
//!
//! | file | purpose |
//! |---|---|
//! | `listing.rs`, `tally.rs` | finds the files; refuses too many |
//! | `rules.rs`, `decisions.rs` | decides which of them travel; asks the user about the rest |
//! | `parts.rs` | divides them |
//! | `upload.rs`, `digest_cache.rs` | uploads the parts that the node lacks; recognises unchanged ones without reading them |
//! | `file_digests.rs` | the digest of each file, for the record of a job |
//! | `mount.rs` | stores a folder or a file that a workload mounts |

pub mod decisions;
mod digest_cache;
pub(crate) mod file_digests;
pub mod listing;
pub mod mount;
pub(crate) mod parts;
mod rules;
mod tally;
pub(crate) mod upload;

use std::path::PathBuf;

/// Returns the folder for the files that this program can create again. As with uv, it is the same on a Mac, where the crate
/// `directories` would choose another.
pub fn cache_folder() -> Option<PathBuf> {
    let chosen = std::env::var_os("XDG_CACHE_HOME").map(PathBuf::from).filter(|path| path.is_absolute());
    Some(chosen.or_else(|| Some(std::env::home_dir()?.join(".cache")))?.join("tombolo"))
}
