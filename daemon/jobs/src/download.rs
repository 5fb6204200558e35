//! Joins the results of a job's tasks into one tar archive, for browsers.
//!
//! People unpack it with any program, and its contents come from providers. So it only has plain files and folders,
//! whose names stay inside their task's folder.

use std::{
    fs::File,
    io::{self, BufReader, BufWriter, Read, Write},
    path::Path,
};

use archive::Kind;
use futures::{StreamExt as _, stream::BoxStream};
use tokio::sync::mpsc;

use crate::store::{Entry, Folder};

/// The bytes that are passed on at once.
const PIECE: usize = 256 << 10;
/// The pieces that may wait for a slow client.
const QUEUE: usize = 4;

/// Runs `write` on a thread that may block, and returns what it writes. Its failure is the stream's last item.
pub(crate) fn stream(
    write: impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static,
) -> BoxStream<'static, io::Result<Vec<u8>>> {
    let (sender, mut pieces) = mpsc::channel(QUEUE);
    tokio::task::spawn_blocking(move || {
        let mut output = BufWriter::with_capacity(PIECE, Pieces(sender.clone()));
        if let Err(error) = write(&mut output).and_then(|()| output.flush()) {
            // The client may be gone.
            let _ = sender.blocking_send(Err(error));
        }
    });
    futures::stream::poll_fn(move |cx| pieces.poll_recv(cx)).boxed()
}

struct Pieces(mpsc::Sender<io::Result<Vec<u8>>>);

impl Write for Pieces {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.blocking_send(Ok(bytes.to_vec())).map_err(|_| io::ErrorKind::BrokenPipe)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Adds a task's result to the archive, in the folder `place`.
pub(crate) fn add_result(
    joined: &mut tar::Builder<impl Write>,
    place: &Path,
    folder: &Folder,
    entry: &Entry,
) -> io::Result<()> {
    match entry.archive_file() {
        Some(digest) => add_members(joined, place, BufReader::new(File::open(folder.archive(digest))?)),
        None if entry.inline.is_empty() => Ok(()),
        None => add_members(joined, place, &entry.inline[..]),
    }
}

fn add_members(joined: &mut tar::Builder<impl Write>, place: &Path, result: impl Read) -> io::Result<()> {
    let copied = archive::read(result, |member| -> anyhow::Result<()> {
        let (kind, size, mode) = match member.kind {
            Kind::File => (tar::EntryType::Regular, member.size, member.mode.unwrap_or(0o644)),
            Kind::Folder if member.path.starts_with(worker::archive::DELETED) => return Ok(()),
            Kind::Folder => (tar::EntryType::Directory, 0, 0o755),
            Kind::Symlink(_) | Kind::HardLink(_) | Kind::Special | Kind::Outside => return Ok(()),
        };
        let mut header = tar::Header::new_gnu();
        header.set_entry_type(kind);
        header.set_size(size);
        header.set_mode(mode);
        header.set_mtime(member.modified.unwrap_or_default().try_into().unwrap_or_default());
        Ok(joined.append_data(&mut header, place.join(&member.path), member.content.take(size))?)
    });
    copied.map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn only_plain_files_inside_the_task_folder_are_passed_on() {
        let mut result = tar::Builder::new(Vec::new());
        for (name, kind) in
            [("files/a", tar::EntryType::Regular), ("../b", tar::EntryType::Regular), ("c", tar::EntryType::Symlink)]
        {
            let mut header = tar::Header::new_gnu();
            header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
            header.set_entry_type(kind);
            header.set_link_name("/etc").unwrap();
            header.set_size(0);
            header.set_cksum();
            result.append(&header, io::empty()).unwrap();
        }

        let mut joined = tar::Builder::new(Vec::new());
        add_members(&mut joined, Path::new("sweep/2"), &result.into_inner().unwrap()[..]).unwrap();
        let joined = joined.into_inner().unwrap();
        let mut archive = tar::Archive::new(&joined[..]);
        let names: Vec<_> =
            archive.entries().unwrap().map(|entry| entry.unwrap().path().unwrap().into_owned()).collect();
        assert_eq!(names, [Path::new("sweep/2/files/a")]);
    }
}
