//! The channels of a WebSocket. Each message begins with the number of its channel.

use std::collections::VecDeque;
use std::io;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::{BufMut as _, Bytes, BytesMut};
use futures::stream::SplitStream;
use futures::{Sink, SinkExt as _, StreamExt as _};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::mpsc;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;
use tokio_tungstenite::tungstenite::protocol::{CloseFrame, Role, WebSocketConfig};
use tokio_tungstenite::tungstenite::{Message, Utf8Bytes};

use crate::messages::{Arrival, MAX_PIECE, Piece, Receive, StreamKind};

/// The most bytes of a message.
const MAX_MESSAGE: usize = 1 << 20;
/// The channel of messages that end another channel.
pub(crate) const END: u8 = 255;

/// A channel, with this side's first message there.
pub(crate) type Channel = (StreamKind, Option<Bytes>);

/// Returns the channels of a command, in the order of their numbers.
pub(crate) fn command_channels() -> Vec<Channel> {
    let kind = |role: &str| StreamKind { role: role.to_owned(), ..StreamKind::default() };
    // The empty message tells clients that the connection works.
    let first = |role: &str| (role == "stdout").then_some(Bytes::new());
    ["stdin", "stdout", "stderr", "error", "resize"].map(|role| (kind(role), first(role))).into()
}

/// Returns the channels of connections to ports: two for each port, which first name it.
pub(crate) fn port_channels(ports: &[u16]) -> Vec<Channel> {
    let channel = |number: usize, port: u16, role: &str| {
        let kind = StreamKind { role: role.to_owned(), port: Some(port), request: number.to_string() };
        (kind, Some(Bytes::copy_from_slice(&port.to_le_bytes())))
    };
    let channels = ports.iter().enumerate();
    channels.flat_map(|(number, port)| ["data", "error"].map(|role| channel(number, *port, role))).collect()
}

/// Returns the WebSocket on an upgraded connection.
pub(crate) async fn open<S: AsyncRead + AsyncWrite + Unpin>(stream: S, role: Role) -> WebSocketStream<S> {
    let config = WebSocketConfig::default().max_message_size(Some(MAX_MESSAGE)).max_frame_size(Some(MAX_MESSAGE));
    WebSocketStream::from_raw_socket(stream, role, Some(config)).await
}

/// Starts reading and writing messages.
pub(crate) async fn start<S>(
    stream: S,
    is_text: bool,
    channels: Vec<Channel>,
    pieces: mpsc::Receiver<Piece>,
) -> impl Receive
where
    S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    let (sink, source) = open(stream, Role::Server).await.split();
    let mut opened = VecDeque::new();
    let mut first = Vec::new();
    for (number, (kind, text)) in (0..).zip(channels) {
        opened.push_back(Arrival::Opened(number, kind));
        first.extend(text.map(|text| message(number, &text, is_text)));
    }
    tokio::spawn(write(sink, first, is_text, pieces));
    Reader { opened, rest: (0, Bytes::new()), source, is_text }
}

/// Writes messages until there are no more.
async fn write(
    mut to: impl Sink<Message> + Unpin,
    first: Vec<Message>,
    is_text: bool,
    mut pieces: mpsc::Receiver<Piece>,
) {
    for message in first {
        if to.send(message).await.is_err() {
            return;
        }
    }
    while let Some(piece) = pieces.recv().await {
        // The other pieces belong to SPDY.
        if let Piece::Data(channel, bytes) = piece
            && to.send(message(channel, &bytes, is_text)).await.is_err()
        {
            return;
        }
    }
    // Without this code, clients take the end for an error.
    let end = CloseFrame { code: CloseCode::Normal, reason: Utf8Bytes::default() };
    let _ = to.send(Message::Close(Some(end))).await;
}

pub(crate) fn message(channel: u32, bytes: &[u8], is_text: bool) -> Message {
    if is_text {
        return Message::text(format!("{channel}{}", STANDARD.encode(bytes)));
    }
    let mut message = BytesMut::with_capacity(1 + bytes.len());
    message.put_u8(u8::try_from(channel).unwrap_or(END));
    message.put_slice(bytes);
    Message::binary(message.freeze())
}

struct Reader<S> {
    /// The channels, which are all open from the start.
    opened: VecDeque<Arrival>,
    /// The rest of a long message, with its channel. The limits of queues count pieces.
    rest: (u32, Bytes),
    source: SplitStream<WebSocketStream<S>>,
    is_text: bool,
}

impl<S: AsyncRead + AsyncWrite + Send + Unpin + 'static> Receive for Reader<S> {
    async fn next(&mut self) -> io::Result<Option<Arrival>> {
        if let Some(opened) = self.opened.pop_front() {
            return Ok(Some(opened));
        }
        loop {
            let (channel, rest) = &mut self.rest;
            if !rest.is_empty() {
                return Ok(Some(Arrival::Data(*channel, rest.split_to(rest.len().min(MAX_PIECE)))));
            }
            let bytes = match self.source.next().await {
                None | Some(Ok(Message::Close(_))) => return Ok(None),
                Some(Err(error)) => return Err(io::Error::other(error)),
                Some(Ok(Message::Binary(bytes))) => bytes,
                Some(Ok(Message::Text(text))) if self.is_text => decoded(text.as_str())?,
                Some(Ok(_)) => continue,
            };
            match *bytes {
                [] => {}
                [END, channel, ..] => return Ok(Some(Arrival::Ended(channel.into()))),
                [channel, ..] => self.rest = (channel.into(), bytes.slice(1..)),
            }
        }
    }
}

/// Returns the bytes of a message that is text: a digit for the channel, and Base64.
fn decoded(text: &str) -> io::Result<Bytes> {
    let invalid = || io::Error::from(io::ErrorKind::InvalidData);
    let digit = text.chars().next().and_then(|digit| digit.to_digit(10)).ok_or_else(invalid)?;
    let mut bytes = vec![u8::try_from(digit).unwrap_or_default()];
    STANDARD.decode_vec(&text[1..], &mut bytes).map_err(io::Error::other)?;
    Ok(bytes.into())
}
