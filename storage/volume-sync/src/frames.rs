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
const HEAD: usize = size_of::<u32>();

/// An encoded value after its length.
pub(crate) struct Frame(Vec<u8>);

impl Frame {
    pub(crate) fn of(value: &impl Serialize) -> Self {
        // The array leaves room for the length, so the value needn't be copied behind it.
        let mut bytes = codec::encode(&([0_u8; HEAD], value));
        let length = u32::try_from(bytes.len() - HEAD).unwrap_or(u32::MAX);
        bytes[..HEAD].copy_from_slice(&length.to_be_bytes());
        Self(bytes)
    }

    pub(crate) fn decode<T: DeserializeOwned>(&self) -> Result<T, Error> {
        codec::decode(&self.0[HEAD..]).or(Err(Error::Protocol))
    }

    pub(crate) async fn send(&self, stream: &mut (impl AsyncWrite + Unpin)) -> Result<(), Error> {
        stream.write_all(&self.0).await.or(Err(Error::Disconnected))?;
        stream.flush().await.or(Err(Error::Disconnected))
    }

    pub(crate) async fn receive(stream: &mut (impl AsyncRead + Unpin)) -> Result<Self, Error> {
        let mut frame = Self::zeroed(stream.read_u32().await.or(Err(Error::Disconnected))?)?;
        stream.read_exact(&mut frame.0[HEAD..]).await.or(Err(Error::Disconnected))?;
        Ok(frame)
    }

    fn zeroed(length: u32) -> Result<Self, Error> {
        if length > MAX_BYTES {
            return Err(Error::Protocol);
        }
        let mut bytes = vec![0; HEAD + length as usize];
        bytes[..HEAD].copy_from_slice(&length.to_be_bytes());
        Ok(Self(bytes))
    }
}

pub async fn send(stream: &mut (impl AsyncWrite + Unpin), value: &impl Serialize) -> Result<(), Error> {
    Frame::of(value).send(stream).await
}

pub async fn receive<T: DeserializeOwned>(stream: &mut (impl AsyncRead + Unpin)) -> Result<T, Error> {
    Frame::receive(stream).await?.decode()
}

pub(crate) fn write(output: &mut impl Write, value: &impl Serialize) -> io::Result<()> {
    output.write_all(&Frame::of(value).0)
}

pub(crate) fn read<T: DeserializeOwned>(input: &mut impl Read) -> Result<T, Error> {
    let mut length = [0; HEAD];
    input.read_exact(&mut length).or(Err(Error::Disconnected))?;
    let mut frame = Frame::zeroed(u32::from_be_bytes(length))?;
    input.read_exact(&mut frame.0[HEAD..]).or(Err(Error::Disconnected))?;
    frame.decode()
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
