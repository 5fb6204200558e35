//! The encoding of message bodies: bincode 2 in its standard configuration. No other file names bincode.
//!
//! A decoder can't skip unknown data. Types may therefore grow only through their `extensions`. Variants are encoded
//! by position, so their order must never change.

use bincode::{
    config::{Configuration, Limit, LittleEndian, Varint},
    enc::write::{SizeWriter, Writer},
    error::EncodeError,
};
use serde::{Serialize, de::DeserializeOwned};

use super::frame::MAX_ANSWER;

/// The most memory that one value may claim while it is decoded.
///
/// The decoder counts the size of values in memory. For a number that is short on the wire, that is up to 16 times its
/// encoded size. So every value that fits the largest frame can be decoded, and the decoder refuses a larger length
/// before it allocates anything.
const DECODE_LIMIT: usize = 16 * MAX_ANSWER as usize;

const fn configuration() -> Configuration<LittleEndian, Varint, Limit<DECODE_LIMIT>> {
    bincode::config::standard().with_limit::<DECODE_LIMIT>()
}

/// The error for bytes that are not a value of the expected type.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the bytes are not a valid {what}")]
pub struct DecodeError {
    /// The expected type.
    pub what: &'static str,
}

/// Encodes a value.
///
/// # Panics
/// Never for the types of this project: only a type that can't be serialised at all would fail.
pub fn encode<T: Serialize>(value: &T) -> Vec<u8> {
    let mut growing = Buffer(Vec::with_capacity(INITIAL_CAPACITY));
    #[allow(clippy::expect_used, reason = "encoding our own plain types in memory can't fail")]
    bincode::serde::encode_into_writer(value, &mut growing, configuration()).expect("our own types can be encoded");
    let Buffer(mut bytes) = growing;
    // Callers keep many of these values for long.
    bytes.shrink_to_fit();
    bytes
}

/// Most values take no more bytes. Allocating this much at once avoids repeated growth.
const INITIAL_CAPACITY: usize = 1024;

/// A buffer that values are appended to.
struct Buffer(Vec<u8>);

impl Writer for Buffer {
    /// An id takes a call for each of its bytes.
    #[inline]
    fn write(&mut self, bytes: &[u8]) -> Result<(), EncodeError> {
        self.0.extend_from_slice(bytes);
        Ok(())
    }
}

/// Returns the encoded size of a value, without encoding it.
///
/// # Panics
/// Never for the types of this project, as [`encode`].
pub fn size<T: Serialize>(value: &T) -> usize {
    let mut writer = SizeWriter::default();
    #[allow(clippy::expect_used, reason = "encoding our own plain types in memory can't fail")]
    bincode::serde::encode_into_writer(value, &mut writer, configuration()).expect("our own types can be encoded");
    writer.bytes_written
}

/// Decodes a value that takes up all of the bytes.
///
/// # Errors
/// When the bytes are not such a value, or continue after it.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, DecodeError> {
    let error = || DecodeError { what: std::any::type_name::<T>().rsplit("::").next().unwrap_or("value") };
    let (value, used) = bincode::serde::decode_from_slice(bytes, configuration()).map_err(|_| error())?;
    if used == bytes.len() { Ok(value) } else { Err(error()) }
}
