//! Writes entries in the format tar.
//!
//! Unlike `tar::Builder`, this writes no end marker after a failure, which a reader could mistake for the rest of a file.

use std::{
    fs::File,
    io::{self, Read as _, Take, Write},
    path::{Path, PathBuf},
};

use archive::{BLOCK, FRACTION, REPLACES, copy_contents};
use kernel::Digest;
use tar::{Builder, EntryType, Header};

use crate::{
    Entry, HardLinks, Kind, Listed, Source,
    source::{at, folder_and_name},
};

/// Opens the local files for one archive. Other programs may be changing them.
pub struct Packer {
    /// The folder of the last path, which is usually that of the next one too.
    folder: Option<(PathBuf, Source)>,
    hard_links: Option<HardLinks>,
}

/// A file, folder or link that is about to be packed.
pub struct LocalFile {
    pub entry: Entry,
    /// Becomes [`archive::Details::replaces`].
    pub replaces: Option<Digest>,
    file: Option<File>,
}

impl Packer {
    /// Unless it `keeps_hard_links`, each name of a file gets a copy.
    pub fn new(keeps_hard_links: bool) -> Self {
        Self { folder: None, hard_links: keeps_hard_links.then(HardLinks::default) }
    }

    /// Opens a path whose folder the user has chosen, and may be reached through links. Nothing is written yet, so callers can skip a
    /// file that has disappeared.
    pub fn open(&mut self, path: &Path, name: &Path) -> io::Result<LocalFile> {
        let (folder, inner) = folder_and_name(path);
        let (folder, mut source) = match self.folder.take() {
            Some(last) if last.0.as_os_str() == folder.as_os_str() => last,
            Some(_) | None => (folder.to_owned(), Source::open(folder)?),
        };
        let listed = source.find(inner)?.ok_or(rustix::io::Errno::NOENT)?;
        let opened = self.open_listed(&mut source, listed, name);
        self.folder = Some((folder, source));
        opened
    }

    /// Writes all entries at and below a path of a source, with a prefix before their names.
    pub fn write_tree(&mut self, source: &Source, start: &Path, prefix: &Path, to: &mut impl Write) -> io::Result<()> {
        let mut walk = source.walk(start)?;
        while let Some(listed) = walk.next().transpose()? {
            let name = prefix.join(&listed.entry.path);
            let written = match self.open_listed(walk.source(), listed, &name) {
                Ok(file) => file.write(to),
                // Temporary files come and go.
                Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
                Err(error) => Err(error),
            };
            written.map_err(|error| at(&name, &error))?;
        }
        Ok(())
    }

    /// Like [`Self::open`], for an entry of a source.
    pub fn open_listed(&mut self, source: &mut Source, mut listed: Listed, name: &Path) -> io::Result<LocalFile> {
        let mut file = None;
        if listed.entry.kind == Kind::File {
            // Another file may have taken its name meanwhile.
            let (opened, now) = source.read(&listed.entry.path)?;
            file = Some(opened);
            listed = now;
        }
        name.clone_into(&mut listed.entry.path);
        if let Some(hard_links) = &mut self.hard_links {
            hard_links.resolve(&mut listed);
        }
        Ok(LocalFile { file: file.filter(|_| listed.entry.kind == Kind::File), entry: listed.entry, replaces: None })
    }
}

impl LocalFile {
    /// Writes the entry. A file that grows meanwhile keeps its first size, and one that shrinks is an error.
    pub fn write<W: Write>(self, to: &mut W) -> io::Result<()> {
        self.write_with(to, |contents, to| copy_contents(contents, to).map(drop))
    }

    /// Writes the entry, and leaves the contents of a file to `copy`. That must write exactly as many bytes as the header announces,
    /// since any other number would shift all later entries.
    pub fn write_with<W: Write>(
        self,
        to: &mut W,
        copy: impl FnOnce(Take<File>, &mut W) -> io::Result<()>,
    ) -> io::Result<()> {
        to.write_all(&self.entry.tar_headers(self.replaces)?)?;
        let Some(file) = self.file else { return Ok(()) };
        copy(file.take(self.entry.size), to)?;
        to.write_all(padding(self.entry.size))
    }
}

impl Entry {
    /// Writes the entry to an archive. The `content` of a file must have its size.
    pub fn write_tar(&self, content: &mut dyn io::Read, to: &mut dyn Write) -> io::Result<()> {
        to.write_all(&self.tar_headers(None)?)?;
        let size = if self.kind == Kind::File { self.size } else { 0 };
        if io::copy(&mut content.take(size), to)? < size {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        to.write_all(padding(size))
    }

    /// Returns what precedes its contents in an archive. Every special file is described as a pipe.
    pub fn tar_headers(&self, replaces: Option<Digest>) -> io::Result<Vec<u8>> {
        let (kind, size, target) = match &self.kind {
            Kind::File => (EntryType::Regular, self.size, None),
            Kind::Folder => (EntryType::Directory, 0, None),
            Kind::Symlink(target) => (EntryType::Symlink, 0, Some(target)),
            Kind::HardLink(first) => (EntryType::Link, 0, Some(first)),
            Kind::Special => (EntryType::Fifo, 0, None),
            Kind::Outside => return Err(io::ErrorKind::InvalidData.into()),
        };
        let (user, group) = self.attributes.owner.unwrap_or_default();
        let (seconds, nanoseconds) = self.attributes.modified.filter(|time| time.0 > 0).unwrap_or_default();
        let mut header = Header::new_gnu();
        header.set_entry_type(kind);
        header.set_size(size);
        header.set_mode(self.attributes.mode.unwrap_or(if kind.is_dir() { 0o755 } else { 0o644 }));
        header.set_uid(user.into());
        header.set_gid(group.into());
        header.set_mtime(seconds.cast_unsigned());
        if let Some(header) = header.as_gnu_mut().filter(|_| (1..1_000_000_000).contains(&nanoseconds)) {
            write!(&mut header.pad[..], "{FRACTION}{nanoseconds:09}")?;
        }

        let mut headers = Builder::new(Vec::new());
        if let Some(digest) = replaces {
            headers.append_pax_extensions([(REPLACES, digest.to_string().as_bytes())])?;
        }
        match target {
            Some(target) => headers.append_link(&mut header, &self.path, target)?,
            None => headers.append_data(&mut header, &self.path, io::empty())?,
        }
        Ok(std::mem::take(headers.get_mut()))
    }
}

pub(crate) fn padding(size: u64) -> &'static [u8] {
    &[0; BLOCK as usize][..(size.next_multiple_of(BLOCK) - size) as usize]
}
