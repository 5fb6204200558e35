//! The messages of a connection, which are the same in both protocols.

use std::io;

use bytes::Bytes;

/// The most bytes of a piece.
pub(crate) const MAX_PIECE: usize = 32 << 10;

/// A message of the client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Arrival {
    /// The client has opened a stream.
    Opened(u32, StreamKind),
    /// Bytes of a stream.
    Data(u32, Bytes),
    /// The client writes no more to this stream.
    Ended(u32),
}

/// The purpose of a stream, from its headers.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct StreamKind {
    /// `stdin`, `stdout`, `stderr`, `error`, `resize`, or `data`.
    pub(crate) role: String,
    /// The port, for connections to ports.
    pub(crate) port: Option<u16>,
    /// The streams of one connection to a port have the same text here.
    pub(crate) request: String,
}

/// A message of this side.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Piece {
    /// Accepts a stream of the client.
    Accept(u32),
    /// Bytes of a stream.
    Data(u32, Bytes),
    /// This side writes no more to this stream.
    End(u32),
    /// Answers a sign of life.
    Pong(u32),
}

/// The receiving side of a protocol.
pub(crate) trait Receive: Send + 'static {
    /// Returns the client's next message; `None` at the end of the connection.
    fn next(&mut self) -> impl Future<Output = io::Result<Option<Arrival>>> + Send;
}
