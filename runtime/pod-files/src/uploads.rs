//! Rewrites the archives that borrowers copy into their containers.
//!
//! An engine unpacks as root: it would create devices, set any owner and attribute, and expand compressed data without a limit. So it
//! gets a new archive with only folders, files and symbolic links, which belong to the container's user.

use std::io::{self, BufReader, BufWriter, Read, Write};
use std::mem::ManuallyDrop;
use std::path::{Path, PathBuf};

use archive::{Kind, Unreadable};
use kernel::Quantity;
use tar::{Builder, EntryType, Header};

use crate::Owner;

/// The latest time that fits a plain tar header. Engines refuse some times outside of that range.
const MAX_TIME: i64 = (1 << 33) - 1;
/// The space that an entry takes besides its content: a block of usual file systems.
const ENTRY_BYTES: u64 = 4096;
/// Bytes that are read and written at once.
const BUFFER: usize = 256 << 10;
/// Folders that only the container's own processes see.
const OF_SYSTEM: [&str; 3] = ["/dev", "/proc", "/sys"];

/// Why an upload is refused, for the borrower.
#[derive(Debug, thiserror::Error)]
pub enum Refused {
    #[error("{0:?} points outside the folder")]
    Outside(PathBuf),
    #[error("{0:?} is read-only")]
    ReadOnly(PathBuf),
    #[error("{0:?} is not a file, folder or symbolic link")]
    Special(PathBuf),
    #[error("the files exceed the workload's free storage of {}", Quantity::bytes(*.0))]
    TooLarge(u64),
    #[error(transparent)]
    Unreadable(#[from] Unreadable),
    #[error("the provider cannot store the files")]
    NoSpace,
}

impl From<io::Error> for Refused {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::StorageFull => Self::NoSpace,
            _ => Self::Unreadable(error.downcast().unwrap_or(Unreadable::Invalid)),
        }
    }
}

/// A folder of a container that gets an archive.
pub struct Destination {
    folder: PathBuf,
    /// The container's mounts, each with whether it is writable.
    mounts: Vec<(PathBuf, bool)>,
    owner: Owner,
}

impl Destination {
    /// `is_writable` is about the container's own layer.
    pub fn new(
        folder: PathBuf,
        is_writable: bool,
        mounts: impl Iterator<Item = (PathBuf, bool)>,
        owner: Owner,
    ) -> Self {
        let own = OF_SYSTEM.into_iter().map(|path| (path.into(), false)).chain([("/".into(), is_writable)]);
        Self { folder, mounts: own.chain(mounts).collect(), owner }
    }

    /// Returns the folder into which the engine must unpack. The container can replace no mount with a link.
    pub fn mount(&self) -> &Path {
        self.mount_of(&self.folder).filter(|(_, is_writable)| *is_writable).map_or(Path::new("/"), |(path, _)| path)
    }

    /// Returns the folder, followed by the writable mounts below it.
    pub fn places(&self) -> impl Iterator<Item = &Path> {
        let writable = self.mounts.iter().filter(|(_, is_writable)| *is_writable).map(|(path, _)| path.as_path());
        let below = writable.filter(|path| *path != self.folder && path.starts_with(&self.folder));
        std::iter::once(self.folder.as_path()).chain(below)
    }

    fn mount_of(&self, path: &Path) -> Option<&(PathBuf, bool)> {
        let above = self.mounts.iter().filter(|(mount, _)| path.starts_with(mount));
        above.max_by_key(|(mount, _)| mount.components().count())
    }

    /// Returns the name of an entry for the engine; `None` for the folder itself.
    fn name_of(&self, entry: &Path) -> Result<Option<PathBuf>, Refused> {
        let path: PathBuf = self.folder.iter().chain(entry).collect();
        if !self.mount_of(&path).is_some_and(|(_, is_writable)| *is_writable) {
            return Err(Refused::ReadOnly(path));
        }
        Ok(path.strip_prefix(self.mount()).ok().filter(|_| path != self.folder).map(Path::to_owned))
    }
}

/// Writes the archive for the engine, and returns the number of its entries, which take at most `room` bytes.
pub fn rewrite(from: impl Read, to: impl Write, destination: &Destination, room: u64) -> Result<u64, Refused> {
    let mut to = BufWriter::with_capacity(BUFFER, to);
    // A builder writes the end marker when it is dropped. After a failure, those zeros would pass for the rest of a file.
    let mut rewritten = ManuallyDrop::new(Builder::new(&mut to));
    let mut entries = 0;
    let mut used = 0_u64;
    let mut previous = PathBuf::new();
    archive::read(BufReader::with_capacity(BUFFER, from), |entry| {
        let archive::Entry { path, size, .. } = entry;
        let (kind, symlink) = match entry.kind {
            Kind::File => (EntryType::Regular, PathBuf::new()),
            Kind::Folder => (EntryType::Directory, PathBuf::new()),
            Kind::Symlink(target) => (EntryType::Symlink, target),
            Kind::HardLink(_) | Kind::Special => return Err(Refused::Special(path)),
            Kind::Outside => return Err(Refused::Outside(path)),
        };
        let names = (path.as_os_str().len() + symlink.as_os_str().len()) as u64;
        // The engine creates missing folders, too.
        let shared = path.components().zip(previous.components()).take_while(|(new, old)| new == old).count();
        let blocks = (path.components().count() - shared).max(1) as u64;
        previous.clone_from(&path);
        used = used.saturating_add(size).saturating_add(blocks * ENTRY_BYTES + names);
        if used > room {
            return Err(Refused::TooLarge(room));
        }
        let mut header = Header::new_gnu();
        header.set_entry_type(kind);
        header.set_size(size);
        header.set_mode(entry.mode.ok_or(Unreadable::Invalid)?);
        header.set_mtime(entry.modified.unwrap_or(0).clamp(0, MAX_TIME).cast_unsigned());
        header.set_uid(destination.owner.0.into());
        header.set_gid(destination.owner.1.into());
        if let Some(name) = destination.name_of(&path)? {
            if kind.is_symlink() {
                rewritten.append_link(&mut header, name, symlink)?;
            } else {
                rewritten.append_data(&mut header, name, entry.content)?;
            }
            entries += 1;
        }
        Ok(())
    })?;
    rewritten.finish()?;
    to.flush()?;
    Ok(entries)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn archive(entries: &[(&str, EntryType, usize)]) -> Vec<u8> {
        let mut archive = Builder::new(Vec::new());
        for (name, kind, size) in entries {
            let mut header = Header::new_gnu();
            header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
            header.set_entry_type(*kind);
            header.set_size(*size as u64);
            header.set_mode(0o4755);
            header.set_mtime((-1_i64).cast_unsigned());
            header.set_cksum();
            archive.append(&header, vec![b'x'; *size].as_slice()).unwrap();
        }
        archive.into_inner().unwrap()
    }

    fn rewritten(folder: &str, bytes: &[u8]) -> Result<Vec<u8>, String> {
        let mounts = [("/data".into(), true), ("/srv/models".into(), false)];
        let to = Destination::new(folder.into(), true, mounts.into_iter(), Owner(7, 8));
        let mut new = Vec::new();
        rewrite(bytes, &mut new, &to, 1 << 20).map(|_| new).map_err(|refused| refused.to_string())
    }

    #[test]
    fn interrupted_file_is_not_completed_with_zeros() {
        let to = Destination::new("/".into(), true, [].into_iter(), Owner(7, 8));
        let mut new = Vec::new();
        assert!(rewrite(&archive(&[("a", EntryType::Regular, 100)])[..550], &mut new, &to, 1 << 20).is_err());
        assert!(new.len() <= 550);
    }

    #[test]
    fn files_belong_to_the_user_and_have_names_from_their_mount() {
        let bytes = archive(&[("./", EntryType::Directory, 0), ("./a", EntryType::Regular, 100_000)]);
        for (folder, name) in [("/data/in", "in/a"), ("/srv", "srv/a")] {
            let bytes = rewritten(folder, &bytes).unwrap();
            let mut archive = tar::Archive::new(bytes.as_slice());
            let headers: Vec<_> = archive.entries().unwrap().map(|entry| entry.unwrap().header().clone()).collect();
            let [file] = &headers[..] else { panic!("{headers:?}") };
            assert_eq!(file.path().unwrap(), Path::new(name));
            let user = file.uid().unwrap();
            let mode = file.mode().unwrap();
            let size = file.size().unwrap();
            assert_eq!((user, mode, size), (7, 0o755, 100_000));
            assert_eq!(file.mtime().unwrap(), 0, "engines refuse a time before 1970");
        }
    }

    #[test]
    fn archives_beyond_the_rights_of_the_container_are_refused() {
        for (entry, reason) in [
            (("../a", EntryType::Regular, 1), "points outside"),
            (("/a", EntryType::Regular, 1), "points outside"),
            (("models/a", EntryType::Regular, 1), "read-only"),
            (("disk", EntryType::Block, 0), "is not a file"),
            (("a", EntryType::Link, 0), "is not a file"),
            (("a", EntryType::Regular, 1 << 20), "free storage of 1Mi"),
            (("a", EntryType::GNULongName, 1 << 17), "too long"),
        ] {
            let refusal = rewritten("/srv", &archive(&[entry])).unwrap_err();
            assert!(refusal.contains(reason), "{entry:?}: {refusal}");
        }
        let whole = archive(&[("a", EntryType::Regular, 512)]);
        for length in [0, 600, 1024] {
            assert!(rewritten("/srv", &whole[..length]).unwrap_err().contains("incomplete"), "{length}");
        }
    }

    #[test]
    fn folders_that_only_the_names_of_files_imply_take_storage() {
        let deep = |name: fn(usize) -> String| {
            let names: Vec<_> = (0..20).map(name).collect();
            rewritten("/srv", &archive(&names.iter().map(|name| (&**name, EntryType::Regular, 0)).collect::<Vec<_>>()))
        };
        assert!(deep(|number| format!("{}{number}", "a/".repeat(40))).is_ok());
        assert!(deep(|number| format!("{number}{}", "/a".repeat(40))).unwrap_err().contains("free storage"));
    }
}
