//! Stores local files in the library, for the input of a job, a mount or a published revision.
//!
//! A mount or a working folder becomes a *tree*, of which only the changed chunks are sent. Scattered and published files are divided into *parts*, each of which is one
//! blob. A changed file changes one part, and the node and its providers have the others from before.
//!
//! | file | purpose |
//! |---|---|
//! | `listing.rs`, `tally.rs` | finds the files, including those that containers have written; refuses too many |
//! | `rules.rs`, `decisions.rs` | decides which of them travel; asks the user about the rest |
//! | `secrets.rs`, `search.rs` | recognises keys, logins and Tombolo's own secrets; searches many files for them |
//! | `parts.rs` | divides them |
//! | `upload.rs`, `digest_cache.rs` | uploads the parts that the node lacks; recognises unchanged ones without reading them |
//! | `file_digests.rs` | the digest of each file, for the record of a job |
//! | `room.rs` | checks that an upload fits |
//! | `mount.rs`, `trees.rs` | lists a folder or a file that a workload mounts; stores it |

pub mod decisions;
mod digest_cache;
pub(crate) mod file_digests;
pub mod listing;
pub mod mount;
pub(crate) mod parts;
mod room;
mod rules;
mod search;
pub mod secrets;
mod tally;
pub(crate) mod trees;
pub(crate) mod upload;

use std::path::PathBuf;

use ignore::gitignore::{Gitignore, GitignoreBuilder};

/// Returns the folder for the files that this program can create again. As with uv, it is the same on a Mac, where the crate
/// `directories` would choose another.
pub fn cache_folder() -> Option<PathBuf> {
    let chosen = std::env::var_os("XDG_CACHE_HOME").map(PathBuf::from).filter(|path| path.is_absolute());
    Some(chosen.or_else(|| Some(std::env::home_dir()?.join(".cache")))?.join("tombolo"))
}

/// Compiles lists of patterns for names, which are separated by spaces.
fn patterns(lists: &[&str]) -> Gitignore {
    let mut builder = GitignoreBuilder::new(".");
    let built = lists
        .iter()
        .flat_map(|list| list.split(' '))
        .try_fold(&mut builder, |builder, line| builder.add_line(None, line));
    built.and_then(|builder| builder.build()).unwrap_or_else(|_| Gitignore::empty())
}
