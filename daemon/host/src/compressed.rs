//! Compresses a stream between two nodes with zstd.
//!
//! ```text
//! block   kind: u8  length: u24 (big-endian)  bytes      kind 0: the data itself; kind 1: one frame of zstd
//! ```
//! Each write becomes a block at once, so no data waits for more. Blocks are independent: an idle stream holds no memory, and the
//! size of one message reveals nothing about another. Within a block it can, so don't use this for the connections of users'
//! programs, where a cookie may be next to text that somebody else has chosen.

#[cfg(test)]
mod tests;

use std::{
    io,
    pin::Pin,
    task::{Context, Poll, ready},
};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

const HEAD: usize = 4;
const PLAIN: u8 = 0;
const ZSTD: u8 = 1;
/// The most data of a block. Program files then take about 7% more than if they were compressed as a whole.
const MAX_BLOCK: usize = 256 << 10;
/// Shorter writes are messages, which fit into one packet anyway.
const MIN_COMPRESSED: usize = 1 << 10;
/// The most blocks that are sent without an attempt, after several haven't shrunk.
const MAX_SKIPPED: u8 = 16;

/// How hard the sender tries. The receiver needn't know.
#[derive(Debug, Clone, Copy)]
pub struct Effort {
    level: i32,
    block: usize,
}

impl Effort {
    /// For links of any speed. A block fits into one record of a contract's stream, and arrives before a reader on a slow link
    /// takes the silence for a failure.
    pub const QUICK: Self = Self { level: 1, block: (32 << 10) - HEAD };
    /// For a laptop's link, which is usually much slower than its processor.
    pub const THOROUGH: Self = Self { level: 3, block: MAX_BLOCK };
}

/// A stream that is compressed in both directions. The end of the last write may only be sent by a flush.
pub struct Compressed<S> {
    stream: S,
    effort: Effort,
    incoming: Incoming,
    /// The block that the stream below is taking, and the bytes that it has taken.
    outgoing: Vec<u8>,
    sent: usize,
    /// The attempts in a row that have saved too little, and the blocks to send before the next attempt.
    failures: u8,
    to_skip: u8,
}

/// The part of a block that the reader has reached.
enum Incoming {
    Head { bytes: [u8; HEAD], filled: usize },
    Plain { left: usize },
    Frame { bytes: Vec<u8>, filled: usize },
    Decompressed { bytes: Vec<u8>, taken: usize },
}

impl<S> Compressed<S> {
    pub const fn new(stream: S, effort: Effort) -> Self {
        Self { stream, effort, incoming: Incoming::START, outgoing: Vec::new(), sent: 0, failures: 0, to_skip: 0 }
    }

    /// Returns a frame that saves at least an eighth. Data that is compressed already takes almost no time, since it is rarely tried.
    fn compress(&mut self, data: &[u8]) -> Option<Vec<u8>> {
        if data.len() < MIN_COMPRESSED {
            return None;
        }
        if self.to_skip > 0 {
            self.to_skip -= 1;
            return None;
        }
        let frame = zstd::bulk::compress(data, self.effort.level).ok()?;
        if frame.len() <= data.len() - data.len() / 8 {
            self.failures = 0;
            return Some(frame);
        }
        self.to_skip = self.failures;
        self.failures = (self.failures + 1).min(MAX_SKIPPED);
        None
    }
}

impl Incoming {
    const START: Self = Self::Head { bytes: [0; HEAD], filled: 0 };

    fn after([kind, high, middle, low]: [u8; HEAD]) -> io::Result<Self> {
        let length = u32::from_be_bytes([0, high, middle, low]) as usize;
        match (kind, length) {
            (PLAIN, 1..=MAX_BLOCK) => Ok(Self::Plain { left: length }),
            (ZSTD, 1..=MAX_BLOCK) => Ok(Self::Frame { bytes: vec![0; length], filled: 0 }),
            _ => Err(io::Error::new(io::ErrorKind::InvalidData, "the other node sent an invalid block of data")),
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Compressed<S> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let Self { stream, incoming, .. } = self.get_mut();
        let room = buf.remaining();
        while room > 0 && buf.remaining() == room {
            match incoming {
                Incoming::Head { bytes, filled: HEAD } => *incoming = Incoming::after(*bytes)?,
                // The stream may only end between two blocks.
                Incoming::Head { bytes, filled: filled @ 0 } => match ready!(poll_some(stream, cx, bytes))? {
                    0 => break,
                    read => *filled = read,
                },
                Incoming::Head { bytes, filled } => *filled += ready!(poll_more(stream, cx, &mut bytes[*filled..]))?,
                Incoming::Plain { left: 0 } => *incoming = Incoming::START,
                Incoming::Plain { left } => {
                    let read = ready!(poll_more(stream, cx, buf.initialize_unfilled_to(room.min(*left))))?;
                    buf.advance(read);
                    *left -= read;
                }
                Incoming::Frame { bytes, filled } if *filled == bytes.len() => {
                    *incoming = Incoming::Decompressed { bytes: zstd::bulk::decompress(bytes, MAX_BLOCK)?, taken: 0 };
                }
                Incoming::Frame { bytes, filled } => *filled += ready!(poll_more(stream, cx, &mut bytes[*filled..]))?,
                Incoming::Decompressed { bytes, taken } => {
                    let end = bytes.len().min(*taken + room);
                    buf.put_slice(&bytes[*taken..end]);
                    *taken = end;
                    if end == bytes.len() {
                        *incoming = Incoming::START;
                    }
                }
            }
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> Compressed<S> {
    /// Passes the rest of the outgoing block to the stream below.
    fn poll_drain(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.sent < self.outgoing.len() {
            match ready!(Pin::new(&mut self.stream).poll_write(cx, &self.outgoing[self.sent..]))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => self.sent += written,
            }
        }
        self.outgoing = Vec::new();
        self.sent = 0;
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Compressed<S> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        ready!(this.poll_drain(cx))?;
        if data.is_empty() {
            return Poll::Ready(Ok(0));
        }
        let data = &data[..data.len().min(this.effort.block)];
        this.outgoing = match this.compress(data) {
            Some(frame) => block(ZSTD, &frame),
            None => block(PLAIN, data),
        };
        // The next write or flush sends what the stream below doesn't take now.
        let _ = this.poll_drain(cx)?;
        Poll::Ready(Ok(data.len()))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_drain(cx))?;
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_drain(cx))?;
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

fn block(kind: u8, bytes: &[u8]) -> Vec<u8> {
    let [.., high, middle, low] = bytes.len().to_be_bytes();
    [&[kind, high, middle, low], bytes].concat()
}

/// Reads into a slice, and returns the number of bytes, which is 0 at the end of the stream.
fn poll_some(from: &mut (impl AsyncRead + Unpin), cx: &mut Context<'_>, to: &mut [u8]) -> Poll<io::Result<usize>> {
    let mut buf = ReadBuf::new(to);
    ready!(Pin::new(from).poll_read(cx, &mut buf))?;
    Poll::Ready(Ok(buf.filled().len()))
}

/// Reads within a block, where the stream must not end.
fn poll_more(from: &mut (impl AsyncRead + Unpin), cx: &mut Context<'_>, to: &mut [u8]) -> Poll<io::Result<usize>> {
    match ready!(poll_some(from, cx, to))? {
        0 => Poll::Ready(Err(io::ErrorKind::UnexpectedEof.into())),
        read => Poll::Ready(Ok(read)),
    }
}
