//! Archives of files in the format tar: the input of a job, the result of a task, and a checkpoint.
//!
//! They have files, folders and links, with their permissions and their times, but without owners.

use std::{
    error::Error,
    ffi::OsString,
    fs::{File, Metadata},
    io::{self, BufReader, BufWriter, Read, Take, Write},
    ops::Range,
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
    sync::Arc,
};

use ::archive::{Destination, LocalFile};
use kernel::Digest;
use rustix::fs::FileType;
use sha2::{Digest as _, Sha256};
use tar::{Builder, EntryType, Header};

use crate::messages::Packed;

/// The names of a task's standard output and error in its result.
pub const STREAMS: [&str; 2] = ["stdout", "stderr"];
/// The folder of a result with the files of the working folder.
pub const FILES: &str = "files";
/// The folder of a single task's result with an empty folder for each input path that it has deleted. That of a file or a link has
/// the digest of what it replaces.
pub const DELETED: &str = "deleted";
/// The most files of an input, and the most scratch files of a checkpoint.
pub const MAX_FILES: usize = 100_000;
/// A provider measures the disk at intervals, so a task can write this much before it is stopped. Sparse files can be far larger.
const MAX_EXCESS: u64 = 64 << 30;
/// Contents are padded to a multiple of this many bytes.
const BLOCK: u64 = 512;
/// From this size on, it pays to clone a file instead of copying it.
const LARGE_FILE: u64 = 128 << 10;
/// The usual block size of XFS and Btrfs.
const DISK_BLOCK: u64 = 4096;

/// How much an archive says about its folders and links.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fidelity {
    Exact,
    /// Without their times, which would change the digest of an unchanged input. Folders are writable, so that files can be added or moved.
    Input,
}

/// Where an archive has the contents of large files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Layout {
    Compact,
    /// At the start of a disk block, so that a file system can clone them out of the archive instead of copying them.
    Aligned,
}

/// A part of a file.
#[derive(Debug, Clone)]
pub(crate) struct Extent {
    pub(crate) file: Arc<Path>,
    pub(crate) offset: u64,
    pub(crate) size: u64,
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

/// Writes a compact archive of files, each under a name, and returns its size and digest.
pub(crate) fn pack<P: AsRef<Path>, N: AsRef<Path>>(
    files: impl IntoIterator<Item = (P, N)>,
    to: impl Write,
) -> io::Result<Packed> {
    let files = files.into_iter().map(|(path, name)| (path, name, None));
    pack_with(files, to, Fidelity::Input, Layout::Compact, |_, contents, to| {
        io::copy(&mut padded(contents), to).map(drop)
    })
}

/// Writes an archive of a job's input, whose receiver computes the digest.
///
/// # Errors
/// If a file can't be read or becomes shorter meanwhile, with its path, or the archive can't be written.
pub fn write<P: AsRef<Path>, N: AsRef<Path>>(
    files: impl IntoIterator<Item = (P, N)>,
    to: impl Write,
) -> io::Result<()> {
    let files = files.into_iter().map(|(path, name)| (path, name, None));
    let written = pack_with(files, to, Fidelity::Input, Layout::Aligned, |_, contents, hashing| {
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
    fidelity: Fidelity,
    layout: Layout,
    mut write: impl FnMut(&Path, Take<File>, &mut Hashing<BufWriter<W>>) -> io::Result<()>,
) -> io::Result<Packed> {
    let mut output = Hashing::new(BufWriter::with_capacity(256 << 10, to));
    let mut append = |path: &Path, name: &Path, replaces| {
        let mut file = LocalFile::open(path)?;
        let Some(header) = header_of(&file.metadata, fidelity) else { return Ok(()) };
        if header.mtime()? > 0 {
            file.nanoseconds = file.metadata.mtime_nsec().try_into().unwrap_or(0);
        }
        file.header = header;
        file.replaces = replaces;
        if layout == Layout::Aligned && file.metadata.is_file() && file.metadata.len() >= LARGE_FILE {
            align(&mut output, name)?;
        }
        file.write_with(name, &mut output, |contents, output| write(path, contents, output))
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
fn align<W: Write>(output: &mut Hashing<W>, name: &Path) -> io::Result<()> {
    let mut headers = Builder::new(Vec::new());
    headers.append_data(&mut file_header(0), name, io::empty())?;
    let start = output.size() + headers.get_ref().len() as u64;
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

/// Returns `None` for a socket, a pipe or a device.
fn header_of(metadata: &Metadata, fidelity: Fidelity) -> Option<Header> {
    let mut header = file_header(0);
    if metadata.is_symlink() {
        header.set_entry_type(EntryType::Symlink);
    } else if metadata.is_dir() {
        header.set_entry_type(EntryType::Directory);
    } else if metadata.is_file() {
        header.set_size(metadata.len());
    } else {
        return None;
    }
    let is_exact = fidelity == Fidelity::Exact || metadata.is_file();
    header.set_mode((metadata.mode() & 0o777) | if is_exact { 0 } else { 0o700 });
    header.set_mtime(if is_exact { metadata.mtime().try_into().unwrap_or(0) } else { 0 });
    Some(header)
}

fn file_header(size: u64) -> Header {
    let mut header = Header::new_gnu();
    header.set_size(size);
    header.set_mode(0o644);
    header.set_uid(0);
    header.set_gid(0);
    header
}

/// Returns the result of a task that has only output: its standard output, and its standard error.
///
/// # Errors
/// Never in practice: it writes to memory.
pub fn of_output(streams: [&[u8]; 2]) -> io::Result<Vec<u8>> {
    let mut builder = Builder::new(Vec::new());
    for (name, bytes) in STREAMS.into_iter().zip(streams).filter(|(_, bytes)| !bytes.is_empty()) {
        builder.append_data(&mut file_header(bytes.len() as u64), name, bytes)?;
    }
    builder.into_inner()
}

/// Unpacks an archive that may no longer have a name.
pub(crate) fn unpack(archive: File, into: &Path) -> io::Result<()> {
    let mut to = Destination::exact(into)?;
    let read = ::archive::read(BufReader::with_capacity(256 << 10, archive), |entry| Ok(to.write(entry)?));
    read.map_err(|error: Box<dyn Error + Send + Sync>| error.downcast().map_or_else(io::Error::other, |error| *error))?;
    to.finish()
}

/// Unpacks archives of input files. Large files are cloned if the file system allows it.
pub(crate) fn unpack_input(archives: &[impl AsRef<Path>], into: &Path) -> io::Result<()> {
    let mut to = Destination::exact(into)?;
    archives.iter().try_for_each(|archive| to.unpack(archive.as_ref()))?;
    to.finish()
}

/// Returns the name of each link in an archive, and the digest of its target's path.
pub(crate) fn symlinks(archive: &Path) -> io::Result<Vec<(PathBuf, Digest)>> {
    let mut found = Vec::new();
    for entry in tar::Archive::new(File::open(archive)?).entries_with_seek()? {
        let entry = entry?;
        if let Some(target) = entry.link_name_bytes() {
            found.push((entry.path()?.into_owned(), Digest::of(&target)));
        }
    }
    Ok(found)
}

/// Returns the name, the kind and the size of each entry.
pub(crate) fn kinds(archive: &Path) -> io::Result<Vec<(PathBuf, FileType, u64)>> {
    let mut found = Vec::new();
    for entry in tar::Archive::new(File::open(archive)?).entries_with_seek()? {
        let entry = entry?;
        let kind = match entry.header().entry_type() {
            EntryType::Directory => FileType::Directory,
            EntryType::Symlink => FileType::Symlink,
            _ => FileType::RegularFile,
        };
        found.push((entry.path()?.into_owned(), kind, entry.size()));
    }
    Ok(found)
}

/// Returns where an archive has the contents of the files that it has put into a folder.
pub(crate) fn extents(archive: &Path, folder: &Path) -> io::Result<Vec<(OsString, Extent)>> {
    let file = Arc::<Path>::from(archive);
    let mut found = Vec::new();
    for entry in tar::Archive::new(File::open(archive)?).entries_with_seek()? {
        let entry = entry?;
        if entry.header().entry_type().is_file() {
            let extent = Extent { file: Arc::clone(&file), offset: entry.raw_file_position(), size: entry.size() };
            found.push((folder.join(entry.path()?).into_os_string(), extent));
        }
    }
    Ok(found)
}

/// Returns the name of each entry, and where its headers and contents are. Any of these ranges, joined together, form an archive.
///
/// # Errors
/// If the archive can't be read.
pub fn entries(archive: &Path) -> io::Result<Vec<(PathBuf, Range<u64>)>> {
    let mut start = 0;
    let mut found = Vec::new();
    for entry in tar::Archive::new(File::open(archive)?).entries_with_seek()? {
        let entry = entry?;
        let end = entry.raw_file_position() + entry.size().next_multiple_of(BLOCK);
        found.push((entry.path()?.into_owned(), std::mem::replace(&mut start, end)..end));
    }
    Ok(found)
}

#[cfg(test)]
mod tests;
