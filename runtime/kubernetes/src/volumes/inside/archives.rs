//! Stands in for `tar` in a borrower's container, with the rights of that container's user.

use std::fs::{self, File, Permissions};
use std::io::{self, BufReader, BufWriter, Read, Seek as _, Write};
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use archive::{Kind, Unreadable};
use rustix::io::Errno;
use tempfile::{NamedTempFile, PersistError};
use tree::{Packer, Source};

/// Bytes that are read and written at once.
const BUFFER: usize = 256 << 10;
/// The start of the name of a file until it is complete.
const STAGED: &str = ".tombolo-";

/// Writes an archive with the entry `name` of a folder, and everything below it.
pub(crate) fn pack(folder: &Path, name: &Path, to: impl Write) -> io::Result<()> {
    let mut output = BufWriter::with_capacity(BUFFER, to);
    let mut source = Source::open(folder)?;
    source.find(name).and_then(|found| Ok(found.ok_or(Errno::NOENT)?)).map_err(|error| at(name, &error))?;
    Packer::new(true).write_tree(&source, name, Path::new(""), &mut output)?;
    archive::write_end(&mut output)
}

/// Unpacks an archive that the node has checked.
pub(crate) fn unpack(from: impl Read, folder: &Path) -> io::Result<()> {
    struct Failure(io::Error);

    impl From<Unreadable> for Failure {
        fn from(error: Unreadable) -> Self {
            Self(io::Error::other(error))
        }
    }

    // Their permissions may forbid adding files, so they come last.
    let mut new_folders = Vec::new();
    let read = archive::read(BufReader::with_capacity(BUFFER, from), |entry| {
        let path = folder.join(&entry.path);
        let permissions = Permissions::from_mode(entry.mode.unwrap_or(0o644));
        let mut write = || {
            path.parent().map_or(Ok(()), fs::create_dir_all)?;
            match &entry.kind {
                Kind::Folder if path.is_dir() => {}
                Kind::Folder => {
                    fs::create_dir(&path)?;
                    new_folders.push((path.clone(), permissions.clone()));
                }
                Kind::Symlink(target) => {
                    let _ = fs::remove_file(&path);
                    symlink(target, &path)?;
                }
                Kind::File => {
                    let modified = UNIX_EPOCH + Duration::from_secs(entry.modified.unwrap_or(0).unsigned_abs());
                    write_file(&path, entry.content, permissions.clone(), modified)?;
                }
                Kind::HardLink(_) | Kind::Special | Kind::Outside => return Err(io::ErrorKind::InvalidData.into()),
            }
            Ok(())
        };
        write().map_err(|error| Failure(at(&entry.path, &error)))
    });
    read.map_err(|Failure(error)| error)?;
    new_folders.into_iter().rev().try_for_each(|(path, permissions)| fs::set_permissions(path, permissions))
}

/// Replaces a file once all of its content has arrived.
fn write_file(path: &Path, content: &mut dyn Read, permissions: Permissions, modified: SystemTime) -> io::Result<()> {
    let beside = NamedTempFile::with_prefix_in(STAGED, path.parent().unwrap_or(path));
    // A container may be unable to write anything but this file. Shared memory is always writable.
    let elsewhere = |error| {
        if path.is_file() { NamedTempFile::new().or_else(|_| NamedTempFile::new_in("/dev/shm")) } else { Err(error) }
    };
    let mut staged = beside.or_else(elsewhere)?;
    io::copy(content, &mut staged)?;
    staged.as_file().set_permissions(permissions)?;
    staged.as_file().set_modified(modified)?;
    // A mounted file can't be replaced, and neither can one in another user's folder.
    if let Err(PersistError { mut file, .. }) = staged.persist(path) {
        file.rewind()?;
        io::copy(&mut file, &mut File::create(path)?)?;
    }
    Ok(())
}

fn at(path: &Path, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn interrupted_copy_leaves_the_old_file() {
        let folder = tempfile::tempdir().unwrap();
        let mut archive = Vec::new();
        let file = folder.path().join("db");
        fs::write(&file, [1; 8192]).unwrap();
        pack(folder.path(), "db".as_ref(), &mut archive).unwrap();
        fs::write(&file, "old").unwrap();
        assert!(unpack(&archive[..4096], folder.path()).is_err());
        assert_eq!((fs::read(file).unwrap(), fs::read_dir(&folder).unwrap().count()), (b"old".to_vec(), 1));
    }

    /// Empties a file when the first bytes of its archive are written.
    struct Truncating<'a>(&'a Path);

    impl Write for Truncating<'_> {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            File::create(self.0)?;
            Ok(bytes.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn shrinking_file_fails_the_copy() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("db");
        fs::write(&file, vec![1; 4 * BUFFER]).unwrap();
        let error = pack(folder.path(), "db".as_ref(), Truncating(&file)).unwrap_err();
        assert!(error.to_string().contains("became shorter"), "{error}");
    }

    #[test]
    fn folder_arrives_with_its_links_and_permissions() {
        let from = tempfile::tempdir().unwrap();
        let to = tempfile::tempdir().unwrap();
        let site = from.path().join("site");
        fs::create_dir(&site).unwrap();
        fs::write(site.join("run"), "text").unwrap();
        fs::set_permissions(site.join("run"), Permissions::from_mode(0o751)).unwrap();
        symlink("run", site.join("link")).unwrap();
        let mut archive = Vec::new();
        pack(from.path(), "site".as_ref(), &mut archive).unwrap();
        unpack(&archive[..], to.path()).unwrap();
        let symlink_path = to.path().join("site/link");
        assert!(symlink_path.is_symlink());
        assert_eq!(fs::read_to_string(&symlink_path).unwrap(), "text");
        assert_eq!(fs::metadata(symlink_path).unwrap().permissions().mode() & 0o777, 0o751);
        assert!(unpack(&archive[..archive.len() - 1024], to.path()).is_err());
        assert_eq!(pack(from.path(), "none".as_ref(), io::sink()).unwrap_err().kind(), io::ErrorKind::NotFound);
    }
}
