//! The encodings of the values in extensions. New extensions use [`encoded`] or [`FLAG`].

use kernel::Span;
use serde::{Serialize, de::DeserializeOwned};

use crate::{flavour::Epoch, wire::codec};

/// Converts a value to bytes and back.
pub(super) struct Format<T> {
    pub(super) encode: fn(&T) -> Vec<u8>,
    /// Returns `None` for malformed bytes.
    pub(super) decode: fn(&[u8]) -> Option<T>,
}

impl<T> Clone for Format<T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T> Copy for Format<T> {}

/// Returns the encoding that message bodies use.
pub(super) const fn encoded<T: Serialize + DeserializeOwned>() -> Format<T> {
    Format { encode: codec::encode, decode: |bytes| codec::decode(bytes).ok() }
}

/// No content. Readers ignore any bytes, so a later version can add some.
pub(super) const FLAG: Format<()> = Format { encode: |()| Vec::new(), decode: |_| Some(()) };

/// Plain bytes, for a value whose type the list can't import.
pub(super) const BYTES: Format<Vec<u8>> = Format { encode: Vec::clone, decode: |bytes| Some(bytes.to_vec()) };

/// UTF-8 without a length.
pub(super) const TEXT: Format<String> =
    Format { encode: |text| text.as_bytes().to_vec(), decode: |bytes| String::from_utf8(bytes.to_vec()).ok() };

/// Like [`TEXT`], but readers replace invalid bytes.
pub(super) const LOSSY_TEXT: Format<String> =
    Format { decode: |bytes| Some(String::from_utf8_lossy(bytes).into_owned()), ..TEXT };

pub(super) const U32_BIG_ENDIAN: Format<u32> =
    Format { encode: |number| number.to_be_bytes().to_vec(), decode: |bytes| exact(bytes).map(u32::from_be_bytes) };

pub(super) const U64_BIG_ENDIAN: Format<u64> =
    Format { encode: |number| number.to_be_bytes().to_vec(), decode: |bytes| exact(bytes).map(u64::from_be_bytes) };

/// Milliseconds in 8 bytes, little-endian.
pub(super) const MILLIS: Format<Span> = Format {
    encode: |span| span.0.to_le_bytes().to_vec(),
    decode: |bytes| exact(bytes).map(u64::from_le_bytes).map(Span),
};

/// [`MILLIS`], then a byte that is 1 for true. Readers take a missing byte as false, and ignore further ones.
pub(super) const MILLIS_AND_BOOL: Format<(Span, bool)> = Format {
    encode: |(span, is_set)| [&span.0.to_le_bytes()[..], &[u8::from(*is_set)]].concat(),
    decode: |bytes| {
        let (millis, rest) = bytes.split_first_chunk()?;
        Some((Span(u64::from_le_bytes(*millis)), rest.first() == Some(&1)))
    },
};

/// The starts in 4 bytes and the changes in 8, both little-endian.
pub(super) const EPOCH: Format<Epoch> = Format {
    encode: |epoch| [&epoch.starts.to_le_bytes()[..], &epoch.changes.to_le_bytes()].concat(),
    decode: |bytes| {
        let (starts, changes) = bytes.split_first_chunk()?;
        Some(Epoch { starts: u32::from_le_bytes(*starts), changes: u64::from_le_bytes(exact(changes)?) })
    },
};

fn exact<const N: usize>(bytes: &[u8]) -> Option<[u8; N]> {
    bytes.try_into().ok()
}
