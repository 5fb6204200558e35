//! Values in a stream or a file: four bytes of length, and then the encoded value.

use std::{
    fmt,
    io::{self, Read, Write},
    marker::PhantomData,
};

use rear_proto::wire::codec;
use serde::{
    Deserialize, Deserializer, Serialize,
    de::{DeserializeOwned, Error as _, SeqAccess, Visitor},
};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

use crate::Error;

/// The most items in any list. Decoded items are much larger than encoded ones, so a limit on bytes is not enough.
pub(crate) const MAX_ITEMS: usize = 128;
/// Room for a list of the largest pieces, with the blocks of one request.
const MAX_BYTES: u32 = 4 << 20;

pub async fn send(stream: &mut (impl AsyncWrite + Unpin), value: &impl Serialize) -> Result<(), Error> {
    stream.write_all(&encode(value)).await.or(Err(Error::Disconnected))?;
    stream.flush().await.or(Err(Error::Disconnected))
}

pub async fn receive<T: DeserializeOwned>(stream: &mut (impl AsyncRead + Unpin)) -> Result<T, Error> {
    let mut body = buffer(stream.read_u32().await.or(Err(Error::Disconnected))?)?;
    stream.read_exact(&mut body).await.or(Err(Error::Disconnected))?;
    codec::decode(&body).or(Err(Error::Protocol))
}

pub(crate) fn write(output: &mut impl Write, value: &impl Serialize) -> io::Result<()> {
    output.write_all(&encode(value))
}

pub(crate) fn read<T: DeserializeOwned>(input: &mut impl Read) -> Result<T, Error> {
    let mut length = [0; 4];
    input.read_exact(&mut length).or(Err(Error::Disconnected))?;
    let mut body = buffer(u32::from_be_bytes(length))?;
    input.read_exact(&mut body).or(Err(Error::Disconnected))?;
    codec::decode(&body).or(Err(Error::Protocol))
}

fn encode(value: &impl Serialize) -> Vec<u8> {
    let body = codec::encode(value);
    [&u32::try_from(body.len()).unwrap_or(u32::MAX).to_be_bytes(), body.as_slice()].concat()
}

fn buffer(length: u32) -> Result<Vec<u8>, Error> {
    if length > MAX_BYTES { Err(Error::Protocol) } else { Ok(vec![0; length as usize]) }
}

/// Decodes a list of at most [`MAX_ITEMS`].
pub(crate) fn bounded<'de, D: Deserializer<'de>, T: Deserialize<'de>>(input: D) -> Result<Vec<T>, D::Error> {
    struct List<T>(PhantomData<T>);

    impl<'de, T: Deserialize<'de>> Visitor<'de> for List<T> {
        type Value = Vec<T>;

        fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
            formatter.write_str("a short list")
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Vec<T>, A::Error> {
            if items.size_hint().is_none_or(|length| length > MAX_ITEMS) {
                return Err(A::Error::custom("a list in a volume transfer message has too many entries"));
            }
            std::iter::from_fn(|| items.next_element().transpose()).collect()
        }
    }

    input.deserialize_seq(List(PhantomData))
}
