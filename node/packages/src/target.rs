//! What packages are installed for.

use std::path::{Path, PathBuf};

use rear_proto::tasks::JOB_FOLDER;

use crate::versions::Versions;

/// The oldest C library that an image must have: that of Ubuntu 22.04, which is older than Debian 12's.
pub(crate) const GLIBC: &str = "2.35";

/// The container that gets the packages.
#[derive(Debug, Clone, Default)]
pub struct Target {
    /// As in offers, such as `amd64`.
    pub architecture: String,
    /// Whether this machine can run the installed programs.
    pub is_native: bool,
    pub has_gpu: bool,
    /// The version of Python that the name of the user's image states.
    pub python: Option<String>,
    pub sent: Vec<SentFolder>,
    /// The path of the packages in the container.
    pub place: String,
    /// The versions that an earlier job had, and that this one should get again.
    pub recorded: Option<Versions>,
}

/// A folder of this machine that is copied to a job's working folder.
#[derive(Debug, Clone)]
pub struct SentFolder {
    /// Without links.
    pub root: PathBuf,
    /// Its path in the working folder.
    pub name: PathBuf,
}

impl Target {
    /// Returns the path that a folder of this machine has in the job's container.
    pub(crate) fn place_of(&self, folder: &Path) -> Option<PathBuf> {
        for SentFolder { root, name } in &self.sent {
            if let Ok(inner) = folder.strip_prefix(root) {
                return Some(Path::new(JOB_FOLDER).join("work").iter().chain(name).chain(inner).collect());
            }
        }
        None
    }
}
