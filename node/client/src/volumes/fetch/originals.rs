//! Finds the user's files that needn't be fetched while the volume has the same content.
//!
//! A provider notices which data isn't requested, so it could test its guesses about any file that is compared. Only the versions that
//! it has had anyway are compared: those that were sent to it, and those that have come home.

use std::{
    collections::BTreeSet,
    fs::{self, File},
    path::Path,
};

use system::files::Stamp;

use super::{changes::Known, home::Home};
use crate::packing::listing::Listing;

/// Identifies one version of one file: its device, its inode and its `ctime`.
type Version = [u8; 32];

/// Stores the versions of a mount's files in a `list`, before they are sent.
pub(super) fn remember(list: &Path, listing: &Listing) {
    let versions: Vec<_> = listing.files.iter().filter_map(|file| file.stamp).map(version).collect();
    // Without the list, fetching only takes longer.
    let _ = fs::write(list, versions.as_flattened());
}

/// Returns a function that opens the user's file for a path in the volume, if the provider has had that version.
pub(super) fn opener(list: &Path, home: Home, known: &Known) -> impl Fn(&Path) -> Option<File> + use<> {
    let mut versions: BTreeSet<Version> = fs::read(list).unwrap_or_default().as_chunks().0.iter().copied().collect();
    for (name, digest) in known.all_written() {
        if let Some(found) = version_at(&home.local(name)).filter(|found| !versions.contains(found))
            && home.version(name) == Some(digest)
        {
            versions.insert(found);
        }
    }
    move |name| {
        let path = home.local(name);
        version_at(&path).filter(|found| versions.contains(found)).and_then(|_| File::open(path).ok())
    }
}

fn version_at(path: &Path) -> Option<Version> {
    Stamp::of_file(&path.metadata().ok()?).map(version)
}

fn version(Stamp { inode: (device, inode), changed: (seconds, nanoseconds), .. }: Stamp) -> Version {
    let mut version = Version::default();
    let parts = [device.to_le_bytes(), inode.to_le_bytes(), seconds.to_le_bytes(), nanoseconds.to_le_bytes()];
    version.copy_from_slice(parts.as_flattened());
    version
}

#[cfg(test)]
mod tests {
    use kernel::Digest;
    use serde_json::json;

    use super::*;
    use crate::packing::listing;

    #[test]
    fn only_versions_that_the_provider_has_had_are_compared() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        let names = [".env", "replaced", "result", "edited result", "sent"];
        for name in names {
            fs::write(path(name), "old").unwrap();
        }
        let sent = |name| listing::File::new(path(name), name.into(), &path(name).metadata().unwrap());
        remember(&path("list"), &Listing { files: ["replaced", "sent"].map(sent).into(), ..Listing::default() });
        for name in ["replaced", "edited result"] {
            fs::write(path("new"), "password").unwrap();
            fs::rename(path("new"), path(name)).unwrap();
        }
        let written = json!({ "result": Digest::of(b"old"), "edited result": Digest::of(b"old") });
        let known = json!({ "fetched": Known::default().fetched, "written": written });

        let home = Home { path: folder.path().to_owned(), is_file: false, is_outdated: false };
        let open = opener(&path("list"), home, &serde_json::from_value(known).unwrap());
        let opened: Vec<_> = names.into_iter().filter(|name| open(name.as_ref()).is_some()).collect();
        assert_eq!(opened, ["result", "sent"]);
    }
}
