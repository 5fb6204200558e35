//! Packs a local file or folder for a container.

use std::{
    io::{self, Write},
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use tree::{Kind, Listed, Packer, Source};

use crate::{
    packing::secrets::{self, NEVER_UPLOADED},
    stamps::{Stamps, Symlinks},
};

/// The entries to send, each with its name in the archive.
pub(super) struct Listing {
    source: Source,
    /// The path of the source.
    folder: PathBuf,
    entries: Vec<(Listed, PathBuf)>,
    stamps: Stamps,
}

/// Lists `path` under this name; with an empty name, only the content of the folder.
pub(super) fn list(path: &Path, name: &Path, leave_out: impl Fn(&Path, &str)) -> anyhow::Result<Listing> {
    secrets::ensure_not_own(path)?;
    let cannot_read = || format!("cannot read {}", path.display());
    let folder = path.parent().unwrap_or(path).to_owned();
    let (source, start) = Source::around(path).with_context(cannot_read)?;
    let mut walk = source.walk(start)?;
    let mut entries = Vec::new();
    let mut stamps = Vec::new();
    while let Some(listed) = walk.next().transpose().with_context(cannot_read)? {
        let path = folder.join(&listed.entry.path);
        let name: PathBuf = name.iter().chain(listed.entry.path.strip_prefix(start)?).collect();
        if secrets::is_own(&path) {
            leave_out(&path, NEVER_UPLOADED);
            walk.skip_contents();
        } else if listed.entry.kind == Kind::Special {
            leave_out(&path, "it is a special file, such as a socket, pipe or device");
        } else if !name.is_empty() {
            stamps.push((path, (listed.entry.kind == Kind::File).then_some(listed.stamp)));
            entries.push((listed, name));
        }
    }
    Ok(Listing { source, folder, entries, stamps: Stamps::of(stamps.into_iter(), Symlinks::Kept) })
}

/// Sends the archive. Returns the files that have been changed or removed since they were listed.
pub(super) fn pack(listing: Listing, mut output: &mut dyn Write) -> anyhow::Result<Vec<PathBuf>> {
    let Listing { mut source, folder, entries, stamps } = listing;
    // A provider accepts no hard links, because its engine would create them as root.
    let mut packer = Packer::new(false);
    for (listed, name) in entries {
        let path = folder.join(&listed.entry.path);
        let written = match packer.open_listed(&mut source, listed, &name) {
            Ok(file) => file.write(&mut output),
            // Temporary files and journals come and go.
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            Err(error) => Err(error),
        };
        // Without the marker at its end, the provider discards the archive.
        written.with_context(|| format!("cannot read {}", path.display()))?;
    }
    let changed = stamps.changed();
    archive::write_end(&mut output)?;
    Ok(changed)
}

#[cfg(test)]
mod tests {
    use std::fs::{self, File};

    use super::*;

    const SIZE: u64 = 1 << 20;

    /// Collects an archive, and gives a file another size once its header has arrived.
    struct Resizing(File, u64, Vec<u8>);

    impl Write for Resizing {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.set_len(self.1)?;
            self.2.write(bytes)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    fn listed(path: &Path) -> Listing {
        list(path, Path::new("data"), |_, _| {}).unwrap()
    }

    /// Packs a file, and resizes it once its first bytes have arrived. Returns the archive and the outcome.
    fn pack_resizing(path: &Path, size: u64) -> (Vec<u8>, anyhow::Result<Vec<PathBuf>>) {
        fs::write(path, vec![7; SIZE as usize]).unwrap();
        let mut to = Resizing(File::options().write(true).open(path).unwrap(), size, Vec::new());
        let outcome = pack(listed(path), &mut to);
        (to.2, outcome)
    }

    #[test]
    fn growing_file_is_reported_and_sent_with_its_first_size() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let (archive, changed) = pack_resizing(file.path(), SIZE + 4096);
        // One header, and the two blocks that end an archive.
        assert_eq!(archive.len() as u64, SIZE + 3 * 512);
        assert_eq!(changed.unwrap(), [file.path()]);
    }

    #[test]
    fn shrinking_file_fails_the_copy() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let (archive, outcome) = pack_resizing(file.path(), SIZE - 512);
        assert!(format!("{:#}", outcome.unwrap_err()).contains("became shorter"));
        assert!(!archive.ends_with(&[0; 512]), "the provider could mistake the end marker for the rest of the file");
    }

    #[test]
    fn files_that_are_rotated_or_removed_after_the_listing_are_reported() {
        let folder = tempfile::tempdir().unwrap();
        let [journal, kept, log] = ["journal", "kept", "log"].map(|name| folder.path().join(name));
        for path in [&journal, &kept, &log] {
            fs::write(path, "old").unwrap();
        }
        let listing = listed(folder.path());
        fs::remove_file(&journal).unwrap();
        fs::rename(&log, log.with_extension("1")).unwrap();
        fs::write(&log, "").unwrap();

        let mut bytes = Vec::new();
        let mut changed = pack(listing, &mut bytes).unwrap();
        changed.sort();
        assert_eq!(changed, [journal, log]);
        let mut archive = tar::Archive::new(bytes.as_slice());
        let mut names: Vec<_> =
            archive.entries().unwrap().map(|entry| entry.unwrap().path().unwrap().into_owned()).collect();
        names.sort();
        assert_eq!(names, ["data", "data/kept", "data/log"].map(PathBuf::from));
    }

    #[test]
    fn file_without_a_true_size_fails_the_copy() {
        let error = pack(listed(Path::new("/proc/version")), &mut io::sink()).unwrap_err();
        assert!(format!("{error:#}").contains("don't match its size"), "{error:#}");
    }
}
