//! Checks a file against its digest once, and then recognises it by its time of modification.
//!
//! The fraction of a second in that time is the seal: it follows from the digest, the size and the whole seconds. So every write,
//! and every other file under this name, breaks it, and the next check reads the content. A copy without exact times is read once more.
//! The seal doesn't reveal bits that the disk itself has changed, and it is no protection against the file's owner.

use std::{
    fs::{File, Metadata},
    io,
    os::unix::fs::MetadataExt as _,
    path::Path,
    time::{Duration, UNIX_EPOCH},
};

use kernel::Digest;

/// Returns whether a file is unchanged since its content had this digest.
pub fn is_sealed(file: &Metadata, digest: Digest) -> bool {
    file.is_file() && file.mtime_nsec() == i64::from(fraction(file, digest))
}

/// Notes that the content of a file has this digest. A file system with coarse times loses the seal.
pub fn seal(file: &File, digest: Digest) -> io::Result<()> {
    let found = file.metadata()?;
    let seconds = u64::try_from(found.mtime()).map_err(io::Error::other)?;
    let time = UNIX_EPOCH.checked_add(Duration::new(seconds, fraction(&found, digest)));
    file.set_modified(time.ok_or(io::ErrorKind::InvalidData)?)
}

/// Returns whether the content of a file has this digest. Reads it unless it is sealed, and seals it then.
pub fn has_digest(path: &Path, digest: Digest) -> io::Result<bool> {
    let file = File::open(path)?;
    let found = file.metadata()?;
    if is_sealed(&found, digest) {
        return Ok(true);
    }
    let is_whole = found.is_file() && Digest::of_content(&file)? == digest;
    if is_whole {
        // Without a seal, the next check reads it again.
        let _ = seal(&file, digest);
    }
    Ok(is_whole)
}

fn fraction(file: &Metadata, digest: Digest) -> u32 {
    let Digest([a, b, c, d, ..]) = Digest::of(format!("{digest} {} {}", file.len(), file.mtime()).as_bytes());
    u32::from_le_bytes([a, b, c, d]) % 1_000_000_000
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::fs;

    use super::*;

    #[test]
    fn a_write_or_another_name_breaks_the_seal() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        let digest = Digest::of(b"heart");
        let sealed = |digest| is_sealed(&fs::metadata(&path).unwrap(), digest);
        fs::write(&path, "heart").unwrap();
        assert!(!sealed(digest));
        assert!(has_digest(&path, digest).unwrap());
        assert!(sealed(digest));
        assert!(!has_digest(&path, Digest::of(b"lungs")).unwrap());
        fs::write(&path, "hearT").unwrap();
        assert!(!sealed(digest));
        assert!(!has_digest(&path, digest).unwrap());
    }
}
