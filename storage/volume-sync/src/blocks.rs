//! The contents of files. They are described in *chunks*, and sent in *blocks*. A file's last block is padded with zeros.

use std::cell::RefCell;

use serde::{Deserialize, Serialize};
use serde_bytes::ByteArray;
use sha2::{Digest as _, Sha256};
use zstd::bulk::{Compressor, Decompressor};

use crate::{Error, frames::bounded};

/// The page size of PostgreSQL. With larger blocks, scattered writes would soon change all of them.
pub(crate) const BLOCK: usize = 8 << 10;
pub(crate) const CHUNK: u64 = BLOCK as u64 * u32::BITS as u64;
/// The fastest usual level of zstd.
pub(crate) const COMPRESSION: i32 = 1;
/// The digest of a block of zeros, which needs neither hashing nor disk space.
const ZEROS: Digest = ByteArray::new([0; 16]);

thread_local! {
    /// Setting these up takes longer than using them for a small file.
    static COMPRESSOR: RefCell<Compressor<'static>> = RefCell::default();
    static DECOMPRESSOR: RefCell<Decompressor<'static>> = RefCell::default();
}

pub(crate) type Digest = ByteArray<16>;

/// The function that has made the digests of blocks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Hash {
    Blake3,
    /// Only in snapshots of version 1.
    Sha256,
}

/// The digests of a chunk's blocks. Those beyond the end of the list are zeros.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Digests(#[serde(deserialize_with = "bounded")] Vec<Digest>);

/// A selection of a chunk's blocks.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mask(u32);

/// Some blocks of a chunk.
#[derive(Debug, Serialize, Deserialize)]
pub struct Blocks {
    pub(crate) mask: Mask,
    /// The digests of the whole chunk with these blocks. They differ from the scanned ones if the file has changed since.
    pub(crate) digests: Digests,
    #[serde(with = "serde_bytes")]
    pub(crate) compressed: Vec<u8>,
}

impl Hash {
    fn of(self, block: &[u8]) -> Digest {
        match self {
            _ if block == [0; BLOCK] => ZEROS,
            Self::Blake3 => Digest::new(blake3::hash(block).as_bytes().as_chunks().0[0]),
            Self::Sha256 => digest(block).into(),
        }
    }
}

impl Digests {
    pub(crate) fn of(chunk: &[u8]) -> Self {
        Self(chunk.chunks(BLOCK).map(|block| Hash::Blake3.of(block)).collect())
    }

    pub(crate) const fn count(&self) -> usize {
        self.0.len()
    }

    /// Identifies the chunk's content.
    pub(crate) fn id(&self) -> Digest {
        digest(&self.0.iter().map(|digest| **digest).collect::<Vec<_>>().concat()).into()
    }

    /// Returns the blocks that differ from those of `other`.
    pub(crate) fn missing_in(&self, other: &Self) -> Mask {
        let blocks = self.0.iter().zip(other.0.iter().chain(std::iter::repeat(&ZEROS))).zip(0..u32::BITS);
        Mask(blocks.map(|((own, other), number)| u32::from(own != other) << number).sum())
    }

    pub(crate) fn non_zero(&self) -> Mask {
        self.missing_in(&Self::default())
    }
}

impl Mask {
    pub(crate) const fn count(self) -> u32 {
        self.0.count_ones()
    }

    pub(crate) const fn contains(self, other: Self) -> bool {
        other.0 & !self.0 == 0
    }

    pub(crate) const fn without(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }

    /// Returns the positions of the blocks in their chunk, in bytes.
    pub(crate) fn offsets(self) -> impl Iterator<Item = usize> {
        (0..u32::BITS as usize).filter(move |number| self.0 >> number & 1 == 1).map(|number| number * BLOCK)
    }
}

impl Blocks {
    /// Packs the blocks that `fill` provides, given their offsets.
    pub(crate) fn pack(
        mut digests: Digests,
        mask: Mask,
        mut fill: impl FnMut(usize, &mut [u8]) -> Result<(), Error>,
    ) -> Result<Self, Error> {
        let mut bytes = vec![0; mask.count() as usize * BLOCK];
        for (offset, block) in mask.offsets().zip(bytes.chunks_mut(BLOCK)) {
            let digest = digests.0.get_mut(offset / BLOCK).ok_or(Error::Protocol)?;
            fill(offset, block)?;
            *digest = Hash::Blake3.of(block);
        }
        Self::compress(digests, mask, &bytes)
    }

    /// Packs all blocks of a chunk that a sink without files lacks.
    pub(crate) fn of(digests: &Digests, chunk: &[u8]) -> Result<Self, Error> {
        Self::select(digests.clone(), digests.non_zero(), chunk)
    }

    /// Packs some blocks of a chunk that is known to have these digests.
    pub(crate) fn select(digests: Digests, mask: Mask, chunk: &[u8]) -> Result<Self, Error> {
        if mask.count() as usize == digests.count() && chunk.len() == digests.count() * BLOCK {
            return Self::compress(digests, mask, chunk);
        }
        let blocks = mask.offsets().map(|offset| chunk.get(offset..offset + BLOCK));
        Self::compress(digests, mask, &blocks.collect::<Option<Vec<_>>>().ok_or(Error::Protocol)?.concat())
    }

    fn compress(digests: Digests, mask: Mask, bytes: &[u8]) -> Result<Self, Error> {
        let compressed = COMPRESSOR.with_borrow_mut(|compressor| {
            compressor.set_compression_level(COMPRESSION)?;
            compressor.compress(bytes)
        })?;
        Ok(Self { mask, digests, compressed })
    }

    /// Verifies the blocks, and passes each run of adjacent ones to `take` with its offset.
    pub(crate) fn unpack(
        &self,
        hash: Hash,
        mut take: impl FnMut(usize, &[u8]) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let length = self.mask.count() as usize * BLOCK;
        let bytes = DECOMPRESSOR.with_borrow_mut(|zstd| zstd.decompress(&self.compressed, length)).ok();
        let bytes = bytes.filter(|bytes| bytes.len() == length).ok_or(Error::Protocol)?;
        let offsets: Vec<_> = self.mask.offsets().collect();
        for (offset, block) in offsets.iter().zip(bytes.chunks(BLOCK)) {
            if self.digests.0.get(offset / BLOCK) != Some(&hash.of(block)) {
                return Err(Error::Protocol);
            }
        }
        let mut rest = bytes.as_slice();
        for run in offsets.chunk_by(|offset, next| offset + BLOCK == *next) {
            take(run[0], rest.split_off(..run.len() * BLOCK).ok_or(Error::Protocol)?)?;
        }
        Ok(())
    }
}

/// Returns zeroed blocks with room for this many bytes.
pub(crate) fn padded(length: u64) -> Vec<u8> {
    vec![0; (length as usize).next_multiple_of(BLOCK)]
}

/// Returns the start of a SHA-256 digest.
pub(crate) fn digest<const N: usize>(bytes: &[u8]) -> [u8; N] {
    let mut start = [0; N];
    start.copy_from_slice(&Sha256::digest(bytes)[..N]);
    start
}
