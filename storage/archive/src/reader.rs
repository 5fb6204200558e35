//! Turns a stream of bytes into checked entries.

use std::{
    cell::Cell,
    io::{self, BufReader, Read},
    ops::Range,
    path::PathBuf,
};

use tar::EntryType;

use crate::{
    details::{Details, LISTED_FOLDER, lacks_files},
    paths::inside,
    sparse::SparseFile,
};

/// The most bytes between the contents of two entries, which `tar` keeps in memory. Two paths and the largest extended attribute fit.
pub const MAX_HEADERS: u64 = 128 << 10;

pub struct Entry<'a> {
    /// Relative, and without `.` or `..`, unless the kind is [`Kind::Outside`].
    pub path: PathBuf,
    pub kind: Kind,
    /// The permissions, without the setuid, setgid and sticky bits.
    pub mode: Option<u32>,
    /// Seconds since 1970.
    pub modified: Option<i64>,
    pub details: Details,
    /// The length of the content, which only files have.
    pub size: u64,
    /// The parts of the file that `content` has, in order. Only [`read_exactly`] leaves gaps between them, which are holes.
    pub extents: Vec<Range<u64>>,
    /// Fails instead of ending early.
    pub content: &'a mut dyn Read,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Kind {
    File,
    Folder,
    /// Its target can be anywhere: see [`symlink_target`](crate::symlink_target).
    Symlink(PathBuf),
    /// Another name for the entry with this path.
    HardLink(PathBuf),
    /// A device, a pipe, a sparse file or an unknown type.
    Special,
    /// Its name, or the target of a hard link, leads out of the archive's folder.
    Outside,
}

#[derive(Debug, thiserror::Error)]
pub enum Unreadable {
    #[error("the archive is invalid")]
    Invalid,
    #[error("the archive is incomplete: it ends in the middle of a file")]
    Truncated,
    /// All entries so far were whole.
    #[error("the archive is incomplete: its end marker is missing")]
    Unterminated,
    #[error("the archive has a name or header that is too long")]
    LongHeaders,
    /// Callers decide by the source whether to download the archive again.
    #[error("cannot read the archive")]
    Input(#[source] io::Error),
}

/// Passes each entry to `take`, and stops reading at the end marker.
///
/// # Errors
/// The first error of `take`, or the reason why the archive can't be read.
pub fn read<E: From<Unreadable>>(
    mut input: impl Read,
    mut take: impl FnMut(Entry<'_>) -> Result<(), E>,
) -> Result<(), E> {
    read_entries(&mut input, false, &mut take)
}

/// Like [`read`], but also reads sparse files and the folders of incremental archives. A small archive may then describe huge files.
///
/// # Errors
/// The first error of `take`, or the reason why the archive can't be read.
pub fn read_exactly<E: From<Unreadable>>(
    mut input: impl Read,
    mut take: impl FnMut(Entry<'_>) -> Result<(), E>,
) -> Result<(), E> {
    read_entries(&mut input, true, &mut take)
}

fn read_entries<E: From<Unreadable>>(
    input: &mut dyn Read,
    is_exact: bool,
    take: &mut dyn FnMut(Entry<'_>) -> Result<(), E>,
) -> Result<(), E> {
    let header_bytes = Cell::new(Some(MAX_HEADERS));
    let mut archive = tar::Archive::new(Limited { input, header_bytes: &header_bytes });
    for entry in archive.entries().map_err(cause)? {
        let mut entry = entry.map_err(cause)?;
        let mut details = Details::read(&mut entry).map_err(cause)?;
        let (mut path, mut kind) = classify(&entry).map_err(cause)?;
        let mode = entry.header().mode().ok().map(|mode| mode & 0o777);
        let modified = entry.header().mtime().ok().map(u64::cast_signed);
        let entry_type = entry.header().entry_type();
        // A sparse entry can claim exabytes of holes. So only regular files are read, and all other bytes count as headers.
        let mut stored = if entry_type.is_file() { entry.size() } else { 0 };
        let mut sparse = None;
        header_bytes.set(None);
        if is_exact && kind != Kind::Outside {
            if entry_type.as_byte() == LISTED_FOLDER {
                kind = Kind::Folder;
                details.lacks_files = lacks_files(BufReader::new(&mut entry)).map_err(cause)?;
            } else if entry_type.is_gnu_sparse() {
                // `tar` fills the holes of this format with zeros.
                kind = Kind::File;
                details.special = None;
                stored = entry.size();
            } else if kind == Kind::File {
                sparse = SparseFile::read(&mut entry).map_err(cause)?;
            }
        }
        let mut size = if kind == Kind::File { stored } else { 0 };
        let mut extents = Vec::from_iter((size > 0).then_some(0..size));
        let mut rest = entry.take(stored);
        let mut content = (&mut rest).take(size);
        if let Some(sparse) = sparse {
            details.special = None;
            size = sparse.size;
            extents = sparse.extents;
            if let Some(name) = sparse.name {
                match inside(&name) {
                    Some(relative) => path = relative,
                    None => (path, kind) = (name, Kind::Outside),
                }
            }
        }
        take(Entry { path, kind, mode, modified, details, size, extents, content: &mut content })?;
        io::copy(&mut rest, &mut io::sink()).map_err(cause)?;
        header_bytes.set(Some(MAX_HEADERS));
    }
    Ok(())
}

pub(crate) fn classify(entry: &tar::Entry<'_, impl Read>) -> io::Result<(PathBuf, Kind)> {
    let name = entry.path()?;
    let Some(path) = inside(&name) else { return Ok((name.into_owned(), Kind::Outside)) };
    let kind = match (entry.header().entry_type(), entry.link_name()?) {
        (EntryType::Regular, _) => Kind::File,
        (EntryType::Directory, _) => Kind::Folder,
        (EntryType::Symlink, Some(target)) => Kind::Symlink(target.into_owned()),
        (EntryType::Link, Some(target)) => inside(&target).map_or(Kind::Outside, Kind::HardLink),
        _ => Kind::Special,
    };
    Ok((path, kind))
}

/// Recovers an error of [`Limited`]. The messages of `tar` itself are dropped, because they quote the archive's bytes.
fn cause(error: io::Error) -> Unreadable {
    error.downcast().unwrap_or(Unreadable::Invalid)
}

/// Fails at the end of the input, which `tar` would take for the end of a file or of the archive.
struct Limited<'a> {
    input: &'a mut dyn Read,
    /// What is left of [`MAX_HEADERS`]; `None` while a file's content is read.
    header_bytes: &'a Cell<Option<u64>>,
}

impl Read for Limited<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let left = self.header_bytes.get();
        let result = self.input.take(left.unwrap_or(u64::MAX)).read(buffer);
        let count = result.map_err(|error| io::Error::new(error.kind(), Unreadable::Input(error)))?;
        if count == 0 && !buffer.is_empty() {
            return Err(io::Error::other(match left {
                None => Unreadable::Truncated,
                Some(0) => Unreadable::LongHeaders,
                Some(_) => Unreadable::Unterminated,
            }));
        }
        self.header_bytes.set(left.map(|left| left - count as u64));
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the kinds in an archive of one entry, followed by an empty file whose name has this length.
    fn kinds(mut first: tar::Header, name_length: u64) -> Result<Vec<Kind>, Unreadable> {
        let mut builder = tar::Builder::new(Vec::new());
        let content = io::repeat(1).take(first.entry_size().unwrap());
        builder.append_data(&mut first, "first", content).unwrap();
        builder.append_data(&mut header(0), "a".repeat(name_length as usize), io::empty()).unwrap();
        let mut kinds = Vec::new();
        read(builder.into_inner().unwrap().as_slice(), |entry| {
            kinds.push(entry.kind);
            Ok::<_, Unreadable>(())
        })?;
        Ok(kinds)
    }

    fn header(size: u64) -> tar::Header {
        let mut header = tar::Header::new_gnu();
        header.set_size(size);
        header
    }

    #[test]
    fn unread_and_sparse_files_leave_the_header_limit_as_it_is() {
        let mut sparse = header(0);
        sparse.set_entry_type(EntryType::GNUSparse);
        let fields = sparse.as_gnu_mut().unwrap();
        fields.set_real_size(1 << 60);
        fields.sparse[0].set_offset(1 << 60);
        fields.sparse[0].set_length(0);
        for (first, kind) in [(sparse, Kind::Special), (header(2 * MAX_HEADERS), Kind::File)] {
            assert_eq!(kinds(first.clone(), MAX_HEADERS / 2).unwrap(), [kind, Kind::File]);
            assert!(matches!(kinds(first, MAX_HEADERS), Err(Unreadable::LongHeaders)));
        }
    }
}
