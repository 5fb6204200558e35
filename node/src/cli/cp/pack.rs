//! Packs a local file or folder for a container.

use std::{
    fs,
    io::{self, BufWriter, Write},
    path::Path,
};

use anyhow::Context as _;
use tar::Builder;
use tokio::sync::mpsc;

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

/// Sends an archive in which `source` has this name; with an empty name, only the content of the folder.
pub(super) fn pack(
    source: &Path,
    name: &Path,
    to: mpsc::Sender<Vec<u8>>,
    leave_out: impl Fn(&Path, &str),
) -> anyhow::Result<()> {
    let mut archive = Builder::new(BufWriter::with_capacity(PIECE, Pieces(Some(to))));
    archive.follow_symlinks(false);
    archive.sparse(false);
    let mut waiting = vec![(source.to_owned(), name.to_owned())];
    while let Some((path, name)) = waiting.pop() {
        let mut append = || {
            let kind = fs::symlink_metadata(&path)?.file_type();
            if kind.is_dir() {
                for entry in fs::read_dir(&path)? {
                    let entry = entry?;
                    waiting.push((entry.path(), name.join(entry.file_name())));
                }
            } else if !kind.is_file() && !kind.is_symlink() {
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
    Ok(archive.into_inner()?.flush()?)
}
