//! Packs a local file or folder for a container.

use std::{
    fs::{self, File},
    io::{self, BufWriter, Read as _, Write},
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use tar::{Builder, Header};
use tokio::sync::mpsc;

use crate::cli::stamps::{Links, Stamps};

/// Bytes that are sent at once.
const PIECE: usize = 256 << 10;

/// Sends the written bytes, until its channel is taken.
struct Pieces(Option<mpsc::Sender<Vec<u8>>>);

impl Write for Pieces {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let sent = self.0.as_ref().and_then(|channel| channel.blocking_send(bytes.to_vec()).ok());
        sent.map(|()| bytes.len()).ok_or_else(|| io::ErrorKind::BrokenPipe.into())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Sends an archive in which `source` has this name; with an empty name, only the content of the folder. Returns the files that have
/// changed meanwhile.
pub(super) fn pack(
    source: &Path,
    name: &Path,
    to: mpsc::Sender<Vec<u8>>,
    leave_out: impl Fn(&Path, &str),
) -> anyhow::Result<Vec<PathBuf>> {
    let mut archive = Builder::new(BufWriter::with_capacity(PIECE, Pieces(Some(to))));
    archive.follow_symlinks(false);
    let mut stamps = Stamps::new(Links::Kept);
    let mut waiting = vec![(source.to_owned(), name.to_owned())];
    while let Some((path, name)) = waiting.pop() {
        let mut append = || {
            let kind = fs::symlink_metadata(&path)?.file_type();
            if kind.is_dir() {
                for entry in fs::read_dir(&path)? {
                    let entry = entry?;
                    waiting.push((entry.path(), name.join(entry.file_name())));
                }
            } else if kind.is_file() {
                stamps.add(path.clone());
                return append_file(&mut archive, &path, &name);
            } else if !kind.is_symlink() {
                leave_out(&path, "it is a special file, such as a socket, pipe or device");
                return Ok(());
            }
            if name.as_os_str().is_empty() { Ok(()) } else { archive.append_path_with_name(&path, &name) }
        };
        if let Err(error) = append() {
            // Without the mark at its end, the provider discards the archive.
            archive.get_mut().get_mut().0 = None;
            return Err(error).with_context(|| format!("cannot read {}", path.display()));
        }
    }
    let changed = stamps.changed();
    archive.into_inner()?.flush()?;
    Ok(changed)
}

/// Writes exactly as many bytes as the header announces. Any other number would shift all later entries.
fn append_file(archive: &mut Builder<impl Write>, path: &Path, name: &Path) -> io::Result<()> {
    let file = File::open(path)?;
    let (metadata, mut header) = (file.metadata()?, Header::new_gnu());
    header.set_metadata(&metadata);
    let mut contents = file.take(metadata.len());
    archive.append_data(&mut header, name, &mut contents)?;
    let problem = "the file became shorter while it was being sent: try again when no program is writing to it";
    if contents.limit() == 0 { Ok(()) } else { Err(io::Error::other(problem)) }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// More than the packer can read ahead.
    const SIZE: u64 = 8 * PIECE as u64;

    /// Packs a file, and resizes it once its first bytes have arrived. Returns the archive and the outcome.
    fn pack_resizing(path: &Path, size: u64) -> (Vec<u8>, anyhow::Result<Vec<PathBuf>>) {
        fs::write(path, vec![7; SIZE as usize]).unwrap();
        let (to, mut pieces) = mpsc::channel(1);
        std::thread::scope(|scope| {
            let packing = scope.spawn(|| pack(path, Path::new("data"), to, |_, _| {}));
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
}
