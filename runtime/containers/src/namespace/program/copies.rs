//! Stores a copy of an executable file that any user of a container can run.

use std::fs::{self, File, Permissions};
use std::io::{self, BufRead as _, BufReader};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::Path;

use durable::atomic::remove;
use rustix::fs::{AtFlags, CWD, getxattr, linkat, statvfs};

const MODE: u32 = 0o755;
/// A copy may take one part in this many of the free space, since the node's own data matters more.
const SPACE_DIVISOR: u64 = 4;

/// Makes `name` in `folder` equal to the original. Running programs keep the file that it replaces. Nothing is synced, because
/// every start of the node compares the files.
pub(super) fn update(original: &Path, folder: &Path, name: &str) -> io::Result<()> {
    if !folder.is_dir() {
        remove(folder)?;
        fs::create_dir_all(folder)?;
    }
    fs::set_permissions(folder, Permissions::from_mode(MODE))?;
    let disk = statvfs(folder)?;
    if system::files::is_noexec(folder)? {
        return Err(io::Error::other("its file system is mounted with noexec"));
    }
    let copy = folder.join(name);
    let next = folder.join(format!("{name}.new"));
    if is_public(&copy) && is_equal(original, &copy).unwrap_or(false) {
        return Ok(());
    }
    remove(&next)?;
    // A link shares its owner and its SELinux label with the original. Engines change labels, and a `chown -R` of the data
    // directory must not reach the system's files.
    let is_own = name == super::PROGRAM && fs::canonicalize(original).is_ok_and(|path| !path.starts_with("/usr"));
    let may_link = is_own && is_public(original) && getxattr(original, "security.selinux", &mut [0_u8; 0]).is_err();
    if !may_link || linkat(CWD, original, CWD, &next, AtFlags::SYMLINK_FOLLOW).is_err() {
        if fs::metadata(original)?.len() > disk.f_bavail.saturating_mul(disk.f_frsize) / SPACE_DIVISOR {
            return Err(io::ErrorKind::StorageFull.into());
        }
        let mut file = File::create_new(&next)?;
        io::copy(&mut File::open(original)?, &mut file)?;
        file.set_permissions(Permissions::from_mode(MODE))?;
    }
    if copy.is_dir() {
        remove(&copy)?;
    }
    fs::rename(next, copy)
}

fn is_public(path: &Path) -> bool {
    fs::metadata(path).is_ok_and(|found| found.is_file() && found.mode() & 0o555 == 0o555)
}

fn is_equal(one: &Path, other: &Path) -> io::Result<bool> {
    let inode = |path| fs::metadata(path).map(|found| (found.dev(), found.ino()));
    if inode(one)? == inode(other)? {
        return Ok(true);
    }
    let mut one = BufReader::new(File::open(one)?);
    let mut other = BufReader::new(File::open(other)?);
    while one.fill_buf()? == other.fill_buf()? {
        let length = one.buffer().len();
        if length == 0 {
            return Ok(true);
        }
        one.consume(length);
        other.consume(length);
    }
    Ok(false)
}
