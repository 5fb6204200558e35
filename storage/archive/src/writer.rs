//! Packs local files that other programs may be changing.
//!
//! Unlike `tar::Builder`, this writes no end marker after a failure, which a reader could mistake for the rest of a file.

use std::{
    fs::{self, File, Metadata},
    io::{self, Read as _, Take, Write},
    os::unix::fs::FileTypeExt as _,
    path::{Path, PathBuf},
};

use kernel::Digest;
use tar::{Builder, Header};

use crate::details::{FRACTION, REPLACES};

/// Contents are padded to a multiple of this many bytes.
pub(crate) const BLOCK: u64 = 512;

/// A file, folder or link that is about to be packed.
pub struct LocalFile {
    pub metadata: Metadata,
    /// Starts with the file's type, size, owner, mode and time.
    pub header: Header,
    /// The fraction of the header's time, which only this crate reads.
    pub nanoseconds: u32,
    /// Becomes [`Details::replaces`](crate::Details::replaces).
    pub replaces: Option<Digest>,
    contents: Contents,
}

enum Contents {
    None,
    Bytes(File),
    Symlink(PathBuf),
}

impl LocalFile {
    /// Opens a path without following a link. Nothing is written yet, so callers can skip a file that has disappeared.
    pub fn open(path: &Path) -> io::Result<Self> {
        let mut metadata = fs::symlink_metadata(path)?;
        let contents = if metadata.is_file() {
            let file = File::open(path)?;
            // Another file may have taken its name meanwhile.
            metadata = file.metadata()?;
            Contents::Bytes(file)
        } else if metadata.is_symlink() {
            Contents::Symlink(fs::read_link(path)?)
        } else {
            Contents::None
        };
        let mut header = Header::new_gnu();
        header.set_metadata(&metadata);
        Ok(Self { metadata, header, nanoseconds: 0, replaces: None, contents })
    }

    /// Writes the entry. A file that grows meanwhile keeps its first size, and one that shrinks is an error.
    pub fn write<W: Write>(self, name: &Path, to: &mut W) -> io::Result<()> {
        self.write_with(name, to, |contents, to| copy_contents(contents, to).map(drop))
    }

    /// Writes the entry, and leaves the contents of a file to `copy`. That must write exactly as many bytes as the header announces,
    /// since any other number would shift all later entries.
    pub fn write_with<W: Write>(
        mut self,
        name: &Path,
        to: &mut W,
        copy: impl FnOnce(Take<File>, &mut W) -> io::Result<()>,
    ) -> io::Result<()> {
        // Archives have no type for sockets.
        if self.metadata.file_type().is_socket() {
            return Ok(());
        }
        if let Some(header) = self.header.as_gnu_mut().filter(|_| self.nanoseconds > 0) {
            write!(&mut header.pad[..], "{FRACTION}{:09}", self.nanoseconds)?;
        }
        let mut headers = Builder::new(Vec::new());
        if let Some(digest) = self.replaces {
            headers.append_pax_extensions([(REPLACES, digest.to_string().as_bytes())])?;
        }
        match &self.contents {
            Contents::Symlink(target) => headers.append_link(&mut self.header, name, target)?,
            Contents::None | Contents::Bytes(_) => headers.append_data(&mut self.header, name, io::empty())?,
        }
        to.write_all(headers.get_ref())?;
        let Contents::Bytes(file) = self.contents else { return Ok(()) };
        let size = self.metadata.len();
        copy(file.take(size), to)?;
        to.write_all(&[0; BLOCK as usize][..(size.next_multiple_of(BLOCK) - size) as usize])
    }
}

/// Copies the announced bytes of a file, and returns their number. Fails if the file doesn't have them.
pub fn copy_contents(mut contents: Take<File>, to: &mut impl Write) -> io::Result<u64> {
    let size = contents.limit();
    let is_short = io::copy(&mut contents, to)? < size;
    let mut file = contents.into_inner();
    let is_long = file.read(&mut [0]).is_ok_and(|bytes| bytes > 0);
    if (is_short || is_long) && file.metadata()?.len() == size {
        return Err(io::Error::other(
            "the file's contents don't match its size, as is usual in /proc and /sys: save them in a regular file first",
        ));
    }
    if is_short {
        return Err(io::Error::other(
            "the file became shorter while it was being sent: try again when no program is writing to it",
        ));
    }
    Ok(size)
}

/// Writes the marker that ends an archive.
pub fn write_end(to: &mut impl Write) -> io::Result<()> {
    to.write_all(&[0; 2 * BLOCK as usize])?;
    to.flush()
}
