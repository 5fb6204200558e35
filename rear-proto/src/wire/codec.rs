//! The encoding of message bodies: bincode 2 in its standard configuration. No other file names bincode.
//!
//! Fields and variants are encoded by position, so their order must never change. A struct that is marked with
//! [`growing!`](crate::growing) may get further fields at its end.

use bincode::{
    config::{Configuration, Limit, LittleEndian, Varint},
    enc::write::{SizeWriter, Writer},
    error::EncodeError,
};
use serde::{
    Deserializer, Serialize, Serializer,
    de::{DeserializeOwned, DeserializeSeed, SeqAccess, Visitor},
};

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

impl DecodeError {
    fn of<T>() -> Self {
        Self { what: std::any::type_name::<T>().rsplit("::").next().unwrap_or("value") }
    }
}

/// Encodes a value.
///
/// # Panics
/// Never for the types of this project: only a type that can't be serialised at all would fail.
pub fn encode<T: Serialize>(value: &T) -> Vec<u8> {
    let mut bytes = buffered(value);
    // Callers keep many of these values for long.
    bytes.shrink_to_fit();
    bytes
}

fn buffered<T: Serialize>(value: &T) -> Vec<u8> {
    let mut buffer = Buffer(Vec::with_capacity(INITIAL_CAPACITY));
    #[allow(clippy::expect_used, reason = "encoding our own plain types in memory can't fail")]
    bincode::serde::encode_into_writer(value, &mut buffer, configuration()).expect("our own types can be encoded");
    buffer.0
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
    let (value, used) =
        bincode::serde::decode_from_slice(bytes, configuration()).map_err(|_| DecodeError::of::<T>())?;
    if used == bytes.len() { Ok(value) } else { Err(DecodeError::of::<T>()) }
}

/// Decodes a struct that may have grown at its end, from bytes that hold nothing else.
///
/// Bytes after the last known field are skipped. If the bytes end early, the remaining fields need `#[serde(default)]`.
///
/// # Errors
/// When the bytes don't begin with the fields of such a struct.
pub fn decode_fields<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, DecodeError> {
    T::deserialize(Fields(bytes)).map_err(|_| DecodeError::of::<T>())
}

/// Lets structs gain fields at their end: each is encoded as a length, followed by its fields.
///
/// Each struct must derive `Serialize` and `Deserialize` with `#[serde(remote = "Self")]`, which turns the derived code
/// into the inherent functions that this macro wraps. Formats with field names, such as JSON, aren't affected.
#[macro_export]
macro_rules! growing {
    ($($name:ty),+ $(,)?) => {$(
        impl ::serde::Serialize for $name {
            fn serialize<S: ::serde::Serializer>(&self, serializer: S) -> ::core::result::Result<S::Ok, S::Error> {
                struct Plain<'a>(&'a $name);

                impl ::serde::Serialize for Plain<'_> {
                    fn serialize<S: ::serde::Serializer>(
                        &self,
                        serializer: S,
                    ) -> ::core::result::Result<S::Ok, S::Error> {
                        <$name>::serialize(self.0, serializer)
                    }
                }

                $crate::wire::codec::serialize_growing(&Plain(self), serializer)
            }
        }

        impl<'de> ::serde::Deserialize<'de> for $name {
            fn deserialize<D: ::serde::Deserializer<'de>>(deserializer: D) -> ::core::result::Result<Self, D::Error> {
                if deserializer.is_human_readable() {
                    return Self::deserialize(deserializer);
                }
                let bytes = <&[u8] as ::serde::Deserialize>::deserialize(deserializer)?;
                Self::deserialize($crate::wire::codec::Fields(bytes)).map_err(::serde::de::Error::custom)
            }
        }
    )+};
}

/// Writes the fields of a struct for [`growing!`](crate::growing).
#[doc(hidden)]
pub fn serialize_growing<S: Serializer>(fields: &impl Serialize, serializer: S) -> Result<S::Ok, S::Error> {
    if serializer.is_human_readable() {
        return fields.serialize(serializer);
    }
    serializer.serialize_bytes(&buffered(fields))
}

/// Reads the fields of a struct until its bytes end.
#[doc(hidden)]
#[derive(Debug)]
pub struct Fields<'de>(pub &'de [u8]);

impl<'de> Deserializer<'de> for Fields<'de> {
    type Error = bincode::error::DecodeError;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Self::Error> {
        visitor.visit_seq(self)
    }

    fn is_human_readable(&self) -> bool {
        false
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf option unit unit_struct
        newtype_struct seq tuple tuple_struct map struct enum identifier ignored_any
    }
}

impl<'de> SeqAccess<'de> for Fields<'de> {
    type Error = bincode::error::DecodeError;

    fn next_element_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>, Self::Error> {
        if self.0.is_empty() {
            return Ok(None);
        }
        let (value, used) = bincode::serde::seed_decode_from_slice(seed, self.0, configuration())?;
        self.0 = &self.0[used..];
        Ok(Some(value))
    }
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;

    use super::*;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    #[serde(remote = "Self")]
    struct Earlier {
        name: String,
    }

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    #[serde(remote = "Self")]
    struct Later {
        name: String,
        #[serde(default)]
        ports: Vec<u16>,
    }

    growing!(Earlier, Later);

    fn earlier() -> Earlier {
        Earlier { name: "web".to_owned() }
    }

    fn later(ports: &[u16]) -> Later {
        Later { name: "web".to_owned(), ports: ports.to_vec() }
    }

    #[test]
    fn an_unknown_field_is_skipped_wherever_its_struct_stands() {
        let bytes = encode(&(vec![later(&[80]), later(&[443, 8080])], 7u8));
        assert_eq!(decode(&bytes), Ok((vec![earlier(), earlier()], 7u8)));
    }

    #[test]
    fn a_missing_field_gets_its_default() {
        assert_eq!(decode(&encode(&(earlier(), 7u8))), Ok((later(&[]), 7u8)));
    }

    #[test]
    fn a_field_that_is_required_or_cut_is_an_error() {
        assert_eq!(encode(&later(&[80])), b"\x06\x03web\x01\x50");
        assert!(decode::<Later>(b"\x00").is_err());
        // The byte after the struct must not complete its last field.
        assert!(decode::<(Later, u8)>(b"\x05\x03web\x01\x50").is_err());
        assert!(decode::<Later>(b"\x07\x03web\x01\x50").is_err());
    }

    #[test]
    fn json_has_no_length() {
        let json = r#"{"name":"web","ports":[80]}"#;
        assert_eq!(serde_json::to_string(&later(&[80])).unwrap(), json);
        assert_eq!(serde_json::from_str::<Later>(json).unwrap(), later(&[80]));
    }
}
