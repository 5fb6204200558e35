//! Remembers the owners that containers have given the files of a mount, and the permissions of its folders.
//!
//! The user's copies belong to her. Without this, a service that has handed its data to another user once couldn't write to that
//! data in the next workload.

use std::{collections::BTreeMap, os::unix::fs::MetadataExt as _, path::Path};

use durable::SmallFile;
use pod_files::{Owner, merge::Access};
use serde::{Deserialize, Serialize};

use super::state::folder_of;

/// How the entries of a volume differ from the user's copy.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Owners {
    /// That of the user's top folder at the time. If she has changed it since, she has taken charge of the owners herself.
    local_top: Option<Access>,
    top: Option<Access>,
    /// The entries whose owner isn't that of the top folder, and the folders with other permissions.
    exceptions: BTreeMap<String, Access>,
}

impl Owners {
    /// Adds an entry of the volume. The top folder comes first.
    pub(super) fn add(&mut self, name: &Path, access: Access, is_folder: bool) {
        if name.parent().is_none() {
            self.top = Some(access);
        } else if self.top.is_some_and(|top| top.owner != access.owner || (is_folder && top.mode != access.mode)) {
            self.exceptions.extend(name.to_str().map(|name| (name.to_owned(), access)));
        }
    }

    /// Returns what an entry had in the volume. A file has the permissions of the user's copy, to which they were fetched.
    pub(super) fn access(&self, name: &str, local: Access, is_folder: bool) -> Access {
        let exception = self.exceptions.get(name).copied();
        match exception.or(self.top) {
            Some(known) if is_folder && (exception.is_some() || name.is_empty()) => known,
            Some(known) => Access { owner: known.owner, ..local },
            None => local,
        }
    }

    /// Stores them as those of the latest volume of a mount.
    pub(super) fn store(self, path: &Path) -> anyhow::Result<()> {
        Ok(file(path, "latest")?.write_json(&Self { local_top: top_of(path), ..self })?)
    }

    /// Returns those with which a mount's volume starts. They only change for a new volume, so that an unchanged workload stays so.
    pub(super) fn for_volume(path: &Path, is_new: bool) -> anyhow::Result<Self> {
        let used = file(path, "used")?;
        if is_new {
            let latest: Self = file(path, "latest")?.json_or_default();
            if latest != used.json_or_default() {
                used.write_json(&latest)?;
            }
        }
        let owners: Self = used.json_or_default();
        Ok(if owners.local_top == top_of(path) { owners } else { Self::default() })
    }
}

fn file(path: &Path, which: &str) -> anyhow::Result<SmallFile> {
    Ok(SmallFile::new(folder_of(path)?.with_extension(format!("{which}.owners"))))
}

fn top_of(path: &Path) -> Option<Access> {
    let metadata = path.metadata().ok()?;
    Some(Access { owner: Owner(metadata.uid(), metadata.gid()), mode: metadata.mode() & 0o777 })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_get_the_owners_that_they_had_in_the_volume() {
        let access = |user, mode| Access { owner: Owner(user, user), mode };
        let mut owners = Owners::default();
        owners.add(Path::new(""), access(33, 0o700), true);
        owners.add(Path::new("db"), access(33, 0o600), false);
        owners.add(Path::new("key"), access(0, 0o400), false);
        owners.add(Path::new("tmp"), access(33, 0o777), true);

        let local = access(1000, 0o644);
        let files = ["db", "key", "new"].map(|name| owners.access(name, local, false));
        assert_eq!(files, [access(33, 0o644), access(0, 0o644), access(33, 0o644)]);
        let folders = ["", "tmp"].map(|name| owners.access(name, access(1000, 0o755), true));
        assert_eq!(folders, [access(33, 0o700), access(33, 0o777)]);
        assert_eq!(Owners::default().access("db", local, false), local);
    }
}
