//! The SHA-256 of a file's first bytes, which grows with the file and survives a restart.

use std::{fs::File, io, os::unix::fs::FileExt as _};

use kernel::Digest;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use sha2::{
    Digest as _, Sha256,
    digest::common::hazmat::{SerializableState as _, SerializedState},
};

/// Bytes per read: few calls, and little memory for each transfer.
const BLOCK: usize = 256 << 10;

/// The state of the hash function after the first `length` bytes.
#[derive(Clone, Default)]
pub(crate) struct Prefix {
    length: u64,
    hash: Sha256,
    /// Whether the state, or a part of it, comes from a file. Such a state proves that content is right, but not that
    /// it is wrong.
    restored: bool,
}

/// The stored form.
#[derive(Serialize, Deserialize)]
struct Stored {
    length: u64,
    state: String,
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
    /// Reads only the bytes that are missing here, except when a restored state leads to another digest.
    pub(crate) fn check(
        &mut self,
        file: &File,
        size: u64,
        expected: Option<Digest>,
    ) -> io::Result<Result<Digest, Digest>> {
        self.read_until(file, size)?;
        let mut found = self.digest();
        if self.restored && expected != Some(found) {
            *self = Self::default();
            self.read_until(file, size)?;
            found = self.digest();
        }
        Ok(if expected.is_none_or(|expected| expected == found) { Ok(found) } else { Err(found) })
    }

    fn digest(&self) -> Digest {
        Digest(self.hash.clone().finalize().into())
    }
}

impl Serialize for Prefix {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Stored { length: self.length, state: hex::encode(self.hash.serialize()) }.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Prefix {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let Stored { length, state } = Stored::deserialize(deserializer)?;
        let mut bytes = SerializedState::<Sha256>::default();
        hex::decode_to_slice(state, &mut bytes).map_err(de::Error::custom)?;
        let hash = Sha256::deserialize(&bytes).map_err(de::Error::custom)?;
        Ok(Self { length, hash, restored: true })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restored_prefix_continues_with_the_same_digest() {
        let mut prefix = Prefix::default();
        prefix.update(b"a model of ");
        let text = serde_json::to_string(&prefix).unwrap();
        let mut restored: Prefix = serde_json::from_str(&text).unwrap();
        restored.update(b"a heart");
        assert_eq!((restored.length(), restored.digest()), (18, Digest::of(b"a model of a heart")));
        assert!(serde_json::from_str::<Prefix>(&text.replace("\"state\":\"", "\"state\":\"zz")).is_err());
    }

    #[test]
    fn a_damaged_state_causes_a_second_read_instead_of_a_refusal() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("file");
        std::fs::write(&path, b"heart").unwrap();
        let mut other = Prefix::default();
        other.update(b"hea!");
        let mut prefix: Prefix = serde_json::from_str(&serde_json::to_string(&other).unwrap()).unwrap();
        let file = File::open(&path).unwrap();
        let digest = Digest::of(b"heart");
        assert_eq!(prefix.check(&file, 5, Some(digest)).unwrap(), Ok(digest));
        assert_eq!(other.check(&file, 5, Some(digest)).unwrap(), Err(Digest::of(b"hea!t")));
    }
}
