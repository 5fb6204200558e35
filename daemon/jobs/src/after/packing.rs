//! Lists the files of an archive, and stores those of their chunks that an input needs and lacks.

use std::{
    collections::BTreeMap,
    io::{self, BufReader, BufWriter, Read, Write},
    panic::resume_unwind,
    path::{Path, PathBuf},
    thread,
};

use archive::Kind;
use daemon_library::{Library, NewInput};
use kernel::Digest;
use rear_proto::user::UserName;
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;
use tree::{ChunkDigest, Entry, Listing, Salt};
use worker::archive::Hashing;

use crate::{download, upload::upload};

/// As much as a pipe holds.
const BUFFER: usize = 64 << 10;

/// Takes a chunk of the file at a path.
type Take<'a> = dyn FnMut(&Path, ChunkDigest, &[u8]) -> io::Result<()> + 'a;

/// An input that gets files from archives.
pub(super) struct Packing<'a> {
    pub(super) library: &'a Library,
    pub(super) user: Option<UserName>,
    pub(super) salt: Salt,
    pub(super) input: NewInput,
}

/// The files of an archive.
#[derive(Default)]
pub(super) struct Files {
    pub(super) listing: Listing,
    pub(super) versions: BTreeMap<PathBuf, Version>,
}

/// What a job's record says about a file or a link.
#[derive(Clone, Serialize, Deserialize)]
pub(super) enum Version {
    File { digest: Digest, size: u64 },
    Symlink(String),
}

impl Packing<'_> {
    /// Reads the archive that `write` writes. Returns its files, and what `write` returns.
    pub(super) async fn read<T: Send + 'static>(
        &mut self,
        write: impl FnOnce(&mut dyn Write) -> io::Result<T> + Send + 'static,
        is_wanted: impl Fn(&Path, &ChunkDigest) -> bool + Send + 'static,
    ) -> anyhow::Result<(Files, T)> {
        let salt = self.salt;
        let input = std::mem::take(&mut self.input);
        let (sender, result) = oneshot::channel();
        let pieces = download::stream(move |pack| {
            pack.write_all(&salt)?;
            let mut offsets = BTreeMap::new();
            let mut end = salt.len() as u64;
            let mut take = |path: &Path, digest, bytes: &[u8]| {
                if is_wanted(path, &digest) && !input.has_chunk(&digest) && !offsets.contains_key(&digest) {
                    offsets.insert(digest, end);
                    end += bytes.len() as u64;
                    pack.write_all(bytes)?;
                }
                Ok(())
            };
            let read = through_pipe(write, |archive| list(archive, &mut take))?;
            let _ = sender.send((input, offsets, read));
            Ok(())
        });
        let pack = upload(self.library, self.user, pieces).await?;
        let (mut input, offsets, read) = result.await?;
        input.add_pack(pack.digest, pack.size, offsets);
        self.input = input;
        Ok(read)
    }
}

fn through_pipe<R, W: Send>(
    write: impl FnOnce(&mut dyn Write) -> io::Result<W> + Send,
    read: impl FnOnce(&mut dyn Read) -> io::Result<R>,
) -> io::Result<(R, W)> {
    let (reader, writer) = io::pipe()?;
    thread::scope(|scope| {
        let writing = thread::Builder::new().spawn_scoped(scope, move || {
            let mut writer = BufWriter::with_capacity(BUFFER, writer);
            write(&mut writer).and_then(|written| writer.flush().map(|()| written))
        })?;
        let mut reader = BufReader::with_capacity(BUFFER, reader);
        let read = read(&mut reader).and_then(|read| io::copy(&mut reader, &mut io::sink()).map(|_| read));
        // An end that fails makes the other one fail, too. A writer that is still running isn't the cause.
        let has_writer_ended = reader.read(&mut [0]).is_ok_and(|count| count == 0);
        drop(reader);
        match (read, writing.join().unwrap_or_else(|panic| resume_unwind(panic))) {
            (Err(error), _) if !has_writer_ended => Err(error),
            (_, Err(error)) | (Err(error), _) => Err(error),
            (Ok(read), Ok(written)) => Ok((read, written)),
        }
    })
}

fn list(archive: &mut dyn Read, take: &mut Take<'_>) -> io::Result<Files> {
    let mut files = Files::default();
    let read = archive::read(archive, |member| {
        let entry = Entry::from(&member);
        let mut hashing = Hashing::new(io::sink());
        files.listing.insert(&entry, member.content, &mut |digest, bytes| {
            hashing.write_all(bytes)?;
            take(&entry.path, digest, bytes)
        })?;
        let version = match &entry.kind {
            Kind::File => Some(Version::File { digest: hashing.finish()?.digest, size: entry.size }),
            Kind::Symlink(target) => Some(Version::Symlink(layout::symlink_text(target))),
            Kind::HardLink(first) => files.versions.get(first).cloned(),
            Kind::Folder | Kind::Special | Kind::Outside => None,
        };
        files.versions.extend(version.map(|version| (entry.path, version)));
        anyhow::Ok(())
    });
    read.map_err(|error| io::Error::other(format!("{error:#}")))?;
    Ok(files)
}
