//! The SHA-256 of a file's first bytes, which grows with the file. After a restart, those bytes are read again.
//!
//! On processors without SHA instructions, `ring` is more than twice as fast as `sha2`.

use std::{fs::File, io, os::unix::fs::FileExt as _};

use kernel::Digest;
use ring::digest::{Context, SHA256};

/// Bytes per read: few calls, and little memory for each transfer.
const BLOCK: usize = 256 << 10;

/// The state of the hash function after the first `length` bytes.
pub(crate) struct Prefix {
    length: u64,
    hash: Context,
}

impl Default for Prefix {
    fn default() -> Self {
        Self { length: 0, hash: Context::new(&SHA256) }
    }
}

impl Prefix {
    /// Returns the number of hashed bytes.
    pub(crate) fn length(&self) -> u64 {
        self.length
    }

    /// Adds the next bytes of the file.
    pub(crate) fn update(&mut self, bytes: &[u8]) {
        self.hash.update(bytes);
        self.length += bytes.len() as u64;
    }

    /// Reads the file up to `end`, and adds these bytes.
    pub(crate) fn read_until(&mut self, file: &File, end: u64) -> io::Result<()> {
        let mut block = vec![0; usize::try_from(end.saturating_sub(self.length)).unwrap_or(BLOCK).min(BLOCK)];
        while self.length < end {
            let rest = usize::try_from(end - self.length).unwrap_or(BLOCK).min(BLOCK);
            file.read_exact_at(&mut block[..rest], self.length)?;
            self.update(&block[..rest]);
        }
        Ok(())
    }

    /// Returns the digest of the whole file, which has `size` bytes, if it is the expected one; else the other digest.
    /// Reads only the bytes that are missing here.
    pub(crate) fn check(
        &mut self,
        file: &File,
        size: u64,
        expected: Option<Digest>,
    ) -> io::Result<Result<Digest, Digest>> {
        self.read_until(file, size)?;
        let mut found = Digest([0; 32]);
        found.0.copy_from_slice(self.hash.clone().finish().as_ref());
        Ok(if expected.is_none_or(|expected| expected == found) { Ok(found) } else { Err(found) })
    }
}
