//! Packs a local file or folder for a container.

use std::{
    fs,
    io::{self, BufWriter, Write},
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use archive::LocalFile;
use tokio::sync::mpsc;

use crate::{
    packing::secrets::{self, NEVER_UPLOADED},
    stamps::{Stamps, Symlinks},
};

/// Bytes that are sent at once.
const PIECE: usize = 256 << 10;

/// Sends the written bytes.
struct Pieces(mpsc::Sender<Vec<u8>>);

impl Write for Pieces {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.blocking_send(bytes.to_vec()).or(Err(io::ErrorKind::BrokenPipe))?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The paths to send, each with its name in the archive.
pub(super) struct Listing {
    entries: Vec<(PathBuf, PathBuf)>,
    stamps: Stamps,
}

/// Lists `source` under this name; with an empty name, only the content of the folder.
pub(super) fn list(source: &Path, name: &Path, leave_out: impl Fn(&Path, &str)) -> anyhow::Result<Listing> {
    secrets::ensure_not_own(source)?;
    let mut waiting = vec![(source.to_owned(), name.to_owned())];
    let mut entries = Vec::new();
    while let Some((path, name)) = waiting.pop() {
        let mut visit = || {
            let kind = fs::symlink_metadata(&path)?.file_type();
            if secrets::is_own(&path) {
                leave_out(&path, NEVER_UPLOADED);
                return Ok(());
            }
            if kind.is_dir() {
                for entry in fs::read_dir(&path)? {
                    let entry = entry?;
                    waiting.push((entry.path(), name.join(entry.file_name())));
                }
            } else if !kind.is_file() && !kind.is_symlink() {
                leave_out(&path, "it is a special file, such as a socket, pipe or device");
                return Ok(());
            }
            entries.extend((!name.is_empty()).then(|| (path.clone(), name.clone())));
            Ok(())
        };
        unless_removed(visit()).with_context(|| format!("cannot read {}", path.display()))?;
    }
    let stamps = Stamps::take(entries.iter().map(|(path, _)| path), Symlinks::Kept);
    Ok(Listing { entries, stamps })
}

/// Sends the archive. Returns the files that have been changed or removed since they were listed.
pub(super) fn pack(Listing { entries, stamps }: Listing, to: mpsc::Sender<Vec<u8>>) -> anyhow::Result<Vec<PathBuf>> {
    let mut output = BufWriter::with_capacity(PIECE, Pieces(to));
    for (path, name) in entries {
        let written = match LocalFile::open(&path) {
            Ok(file) => file.write(&name, &mut output),
            Err(error) => unless_removed(Err(error)),
        };
        // Without the marker at its end, the provider discards the archive.
        written.with_context(|| format!("cannot read {}", path.display()))?;
    }
    let changed = stamps.changed();
    archive::write_end(&mut output)?;
    Ok(changed)
}

/// Temporary files and journals come and go, so one that has disappeared doesn't fail the copy.
fn unless_removed(result: io::Result<()>) -> io::Result<()> {
    result.or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) })
}

#[cfg(test)]
mod tests {
    use std::fs::File;

    use super::*;

    /// More than the packer can read ahead.
    const SIZE: u64 = 8 * PIECE as u64;

    fn listed(path: &Path) -> Listing {
        list(path, Path::new("data"), |_, _| {}).unwrap()
    }

    /// Packs a file, and resizes it once its first bytes have arrived. Returns the archive and the outcome.
    fn pack_resizing(path: &Path, size: u64) -> (Vec<u8>, anyhow::Result<Vec<PathBuf>>) {
        fs::write(path, vec![7; SIZE as usize]).unwrap();
        let (to, mut pieces) = mpsc::channel(1);
        std::thread::scope(|scope| {
            let packing = scope.spawn(|| pack(listed(path), to));
            let mut archive = pieces.blocking_recv().unwrap();
            File::options().write(true).open(path).unwrap().set_len(size).unwrap();
            archive.extend(std::iter::from_fn(|| pieces.blocking_recv()).flatten());
            (archive, packing.join().unwrap())
        })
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

        let (to, mut pieces) = mpsc::channel(1);
        let mut changed = pack(listing, to).unwrap();
        changed.sort();
        assert_eq!(changed, [journal, log]);
        let mut archive = tar::Archive::new(io::Cursor::new(pieces.blocking_recv().unwrap()));
        let mut names: Vec<_> =
            archive.entries().unwrap().map(|entry| entry.unwrap().path().unwrap().into_owned()).collect();
        names.sort();
        assert_eq!(names, ["data", "data/kept", "data/log"].map(PathBuf::from));
    }

    #[test]
    fn file_without_a_true_size_fails_the_copy() {
        let (to, _pieces) = mpsc::channel(1);
        let error = pack(listed(Path::new("/proc/version")), to).unwrap_err();
        assert!(format!("{error:#}").contains("don't match its size"), "{error:#}");
    }
}
