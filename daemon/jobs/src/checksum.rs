//! Detects damage to a stored checkpoint. Its digest follows the end of the archive, where readers of tar ignore it.
//!
//! A result is named by its digest, so a seal can vouch for it. A checkpoint is replaced under one name, and has to carry its own.

use std::{
    fs::{File, OpenOptions},
    io::{self, Read as _, Write as _},
    os::unix::fs::FileExt as _,
    path::Path,
};

use kernel::Digest;

/// The length of a tar archive is a multiple of this, so any remainder is the digest.
const BLOCK: u64 = 512;

pub(crate) fn append(checkpoint: &Path, digest: Digest) -> io::Result<()> {
    OpenOptions::new().append(true).open(checkpoint)?.write_all(&digest.0)
}

/// Returns whether a checkpoint matches its digest. Those of version 0.3 have none, and pass.
pub(crate) fn is_intact(checkpoint: &Path) -> io::Result<bool> {
    let file = File::open(checkpoint)?;
    let length = file.metadata()?.len();
    let end = length - length % BLOCK;
    let mut digest = [0; 32];
    if length - end != digest.len() as u64 {
        return Ok(length == end);
    }
    file.read_exact_at(&mut digest, end)?;
    Ok(Digest::of_content(file.take(end))? == Digest(digest))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changed_or_truncated_checkpoint_is_damaged() -> io::Result<()> {
        let mut file = tempfile::NamedTempFile::new()?;
        let archive = [1; 1024];
        file.write_all(&archive)?;
        assert!(is_intact(file.path())?);
        append(file.path(), Digest::of(&archive))?;
        assert!(is_intact(file.path())?);
        file.as_file().write_all_at(&[2], 600)?;
        assert!(!is_intact(file.path())?);
        file.as_file().set_len(700)?;
        assert!(!is_intact(file.path())?);
        Ok(())
    }
}
