//! Archives of files in the format tar: the input of a job, the result of a task, and a checkpoint.
//!
//! They have files, folders, symbolic links and hard links, with their permissions and their times, but without owners.

use std::{
    error::Error,
    fs::File,
    io::{self, BufReader, BufWriter, Read, Take, Write},
    path::Path,
};

use ::archive::BLOCK;
use kernel::Digest;
use sha2::{Digest as _, Sha256};
use tar::Builder;
use tree::{Entry, Kind, Packer, Sink, tar_file::LARGE_FILE};

use crate::messages::Packed;

/// The names of a task's standard output and error in its result.
pub const STREAMS: [&str; 2] = ["stdout", "stderr"];
/// The folder of a result with the files of the working folder.
pub const FILES: &str = "files";
/// The folder of a single task's result with an empty folder for each input path that it has deleted. That of a file or a link has
/// the digest of what it replaces.
pub const DELETED: &str = "deleted";
/// The most files of an input.
pub const MAX_FILES: usize = 100_000;
/// A provider measures the disk at intervals, so a task can write this much before it is stopped. Sparse files can be far larger.
const MAX_EXCESS: u64 = 64 << 30;
/// The usual block size of XFS and Btrfs.
const DISK_BLOCK: u64 = 4096;

/// What an archive is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    Result,
    /// Its folders are writable, so that files can be added or moved. Large files start at a disk block, so that a file system can clone them out of the archive.
    Input {
        keeps_hard_links: bool,
    },
}

/// Passes bytes on, and computes their digest.
pub struct Hashing<W> {
    to: W,
    hash: Sha256,
    size: u64,
}

impl<W: Write> Hashing<W> {
    pub fn new(to: W) -> Self {
        Self { to, hash: Sha256::new(), size: 0 }
    }

    pub const fn size(&self) -> u64 {
        self.size
    }

    /// Counts bytes in the size and the digest, without passing them on.
    pub(crate) fn skip(&mut self, bytes: &mut dyn Read) -> io::Result<()> {
        let mut counting = Hashing { to: io::sink(), hash: self.hash.clone(), size: self.size };
        io::copy(bytes, &mut counting)?;
        (self.hash, self.size) = (counting.hash, counting.size);
        Ok(())
    }

    /// Returns the size and the digest of all bytes.
    ///
    /// # Errors
    /// If the last ones can't be written.
    pub fn finish(mut self) -> io::Result<Packed> {
        self.to.flush()?;
        Ok(Packed { size: self.size, digest: Digest(self.hash.finalize().into()) })
    }
}

impl<W: Write> Write for Hashing<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.to.write(bytes)?;
        self.hash.update(&bytes[..written]);
        self.size += written as u64;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.to.flush()
    }
}

/// Returns the most bytes of a result or a checkpoint, for a slot with this much storage.
pub const fn max_size(storage: u64) -> u64 {
    storage.saturating_add(MAX_EXCESS)
}

/// Writes an archive of a job's input, whose receiver computes the digest. Unless it `keeps_hard_links`, any of its entries, joined
/// together, form an archive.
///
/// # Errors
/// If a file can't be read or becomes shorter meanwhile, with its path, or the archive can't be written.
pub fn write<P: AsRef<Path>, N: AsRef<Path>>(
    files: impl IntoIterator<Item = (P, N)>,
    keeps_hard_links: bool,
    to: impl Write,
) -> io::Result<()> {
    let files = files.into_iter().map(|(path, name)| (path, name, None));
    let written = pack_with(files, to, Purpose::Input { keeps_hard_links }, |_, contents, hashing| {
        hashing.size += ::archive::copy_contents(contents, &mut hashing.to)?;
        Ok(())
    });
    written.map(drop)
}

/// Fills a file that has become shorter with zeros, so that the rest of its archive stays readable.
pub(crate) fn padded(contents: Take<File>) -> impl Read {
    let size = contents.limit();
    contents.chain(io::repeat(0)).take(size)
}

/// Writes an archive, and leaves the contents of each file to `write`. Each has a path, a name, and the digest of the input that it
/// replaces.
pub(crate) fn pack_with<P: AsRef<Path>, N: AsRef<Path>, W: Write>(
    files: impl IntoIterator<Item = (P, N, Option<Digest>)>,
    to: W,
    purpose: Purpose,
    mut write: impl FnMut(&Path, Take<File>, &mut Hashing<BufWriter<W>>) -> io::Result<()>,
) -> io::Result<Packed> {
    let mut output = Hashing::new(BufWriter::with_capacity(256 << 10, to));
    let mut packer = Packer::new(purpose != Purpose::Input { keeps_hard_links: false });
    let mut append = |path: &Path, name: &Path, replaces| {
        let mut file = packer.open(path, name)?;
        let Entry { kind, attributes, size, .. } = &mut file.entry;
        if *kind == Kind::Special {
            return Ok(());
        }
        let added = if *kind == Kind::Folder && purpose != Purpose::Result { 0o700 } else { 0 };
        attributes.mode = attributes.mode.map(|mode| mode & 0o777 | added);
        attributes.owner = None;
        if matches!(purpose, Purpose::Input { .. }) && *kind == Kind::File && *size >= LARGE_FILE {
            align(&mut output, &file.entry)?;
        }
        file.replaces = replaces;
        file.write_with(&mut output, |contents, output| write(path, contents, output))
    };
    for (path, name, replaces) in files {
        let path = path.as_ref();
        let named = |error: io::Error| io::Error::new(error.kind(), format!("{}: {error}", path.display()));
        append(path, name.as_ref(), replaces).map_err(named)?;
    }
    ::archive::write_end(&mut output)?;
    output.finish()
}

/// Pads an archive with a comment, which all readers ignore, so that the contents of the next file start at a disk block.
fn align<W: Write>(output: &mut Hashing<W>, file: &Entry) -> io::Result<()> {
    let start = output.size() + file.tar_headers(None)?.len() as u64;
    if start.is_multiple_of(DISK_BLOCK) {
        return Ok(());
    }
    // Even an empty comment takes one block for its header, and one for its keyword.
    let start = start + 2 * BLOCK;
    let text = Vec::from_iter((start..start.next_multiple_of(DISK_BLOCK)).map(|_| b' '));
    let mut comment = Builder::new(Vec::new());
    comment.append_pax_extensions([("comment", text.as_slice())])?;
    output.write_all(comment.get_ref())
}

/// Returns the result of a task that has only output: its standard output, and its standard error.
///
/// # Errors
/// Never in practice: it writes to memory.
pub fn of_output(streams: [&[u8]; 2]) -> io::Result<Vec<u8>> {
    let mut archive = Vec::new();
    for (name, mut bytes) in STREAMS.into_iter().zip(streams).filter(|(_, bytes)| !bytes.is_empty()) {
        Entry { size: bytes.len() as u64, ..Entry::new(name, Kind::File) }.write_tar(&mut bytes, &mut archive)?;
    }
    ::archive::write_end(&mut archive)?;
    Ok(archive)
}

/// Unpacks an archive that may no longer have a name.
pub(crate) fn unpack(archive: File, into: &Path) -> io::Result<()> {
    let mut to = Sink::exact(into)?;
    let read = ::archive::read(BufReader::with_capacity(256 << 10, archive), |entry| Ok(to.write(entry)?));
    read.map_err(|error: Box<dyn Error + Send + Sync>| error.downcast().map_or_else(io::Error::other, |error| *error))?;
    to.finish()
}

#[cfg(test)]
mod tests;
