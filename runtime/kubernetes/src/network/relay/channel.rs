//! A connection inside a stream. Each direction can end alone, and readers can tell an end from a failure.
//!
//! The streams themselves can't tell a reset from an end, and have no reset once one direction has ended. So a channel marks the
//! end of each direction, and its stream stays open until both have ended:
//! ```text
//! length (2) │ bytes       any number of times
//! 0 (2)                    the end
//! ```

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

use super::mux::MuxStream;

/// Most bytes behind one length.
const MAX_PART: usize = 16 << 10;

/// One end of a connection. If it is dropped before both directions have ended, the other end gets an error.
pub(crate) struct Channel<S = MuxStream> {
    stream: S,
    /// The length that is being read, and how many of its bytes are known.
    length: ([u8; 2], usize),
    /// Bytes until the next length.
    left: usize,
    has_ended: bool,
    /// A part that is being written, and how many of its bytes are out.
    part: (Vec<u8>, usize),
    is_shut: bool,
}

impl<S> Channel<S> {
    pub(super) fn new(stream: S) -> Self {
        Self { stream, length: ([0; 2], 0), left: 0, has_ended: false, part: (Vec::new(), 0), is_shut: false }
    }
}

impl Channel {
    /// Copies between this channel and a socket until both directions have ended. After an error on one side, it resets the
    /// other.
    pub(super) async fn carry(mut self, near: TcpStream) -> io::Result<()> {
        proxying::forward(&mut proxying::Socket::from(near), &mut self).await
    }
}

impl<S: AsyncWrite + Unpin> Channel<S> {
    /// Writes the rest of the current part.
    fn poll_part(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.part.1 < self.part.0.len() {
            let rest = &self.part.0[self.part.1..];
            match ready!(Pin::new(&mut self.stream).poll_write(context, rest))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => self.part.1 += written,
            }
        }
        Poll::Ready(Ok(()))
    }

    fn set_part(&mut self, bytes: &[u8]) {
        let length = u16::try_from(bytes.len()).unwrap_or(u16::MAX);
        self.part.0.clear();
        self.part.0.extend_from_slice(&length.to_be_bytes());
        self.part.0.extend_from_slice(bytes);
        self.part.1 = 0;
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Channel<S> {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, out: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = &mut *self;
        while !this.has_ended && out.remaining() > 0 {
            let is_length = this.left == 0;
            let target = if is_length {
                &mut this.length.0[this.length.1..]
            } else {
                let most = this.left.min(out.remaining());
                out.initialize_unfilled_to(most)
            };
            let mut target = ReadBuf::new(target);
            ready!(Pin::new(&mut this.stream).poll_read(context, &mut target))?;
            let read = target.filled().len();
            if read == 0 {
                return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
            }
            if !is_length {
                out.advance(read);
                this.left -= read;
                break;
            }
            this.length.1 += read;
            if this.length.1 == this.length.0.len() {
                this.left = u16::from_be_bytes(this.length.0).into();
                this.length.1 = 0;
                this.has_ended = this.left == 0;
            }
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Channel<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        ready!(self.poll_part(context))?;
        if bytes.is_empty() || self.is_shut {
            return Poll::Ready(Ok(0));
        }
        let bytes = &bytes[..bytes.len().min(MAX_PART)];
        self.set_part(bytes);
        // The next call writes the rest.
        match self.poll_part(context) {
            Poll::Ready(Err(error)) => Poll::Ready(Err(error)),
            _ => Poll::Ready(Ok(bytes.len())),
        }
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_part(context))?;
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_part(context))?;
        if !self.is_shut {
            self.set_part(&[]);
            self.is_shut = true;
        }
        self.poll_flush(context)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    #[tokio::test]
    async fn each_direction_ends_alone_and_an_early_end_is_an_error() {
        // So small that lengths and bytes arrive in pieces.
        let (one, other) = tokio::io::duplex(3);
        let mut one = Channel::new(one);
        let mut other = Channel::new(other);
        let sent = vec![7; MAX_PART + 1];
        let sending = async {
            one.write_all(&sent).await.unwrap();
            one.shutdown().await.unwrap();
        };
        let mut received = Vec::new();
        let (length, ()) = tokio::join!(other.read_to_end(&mut received), sending);
        assert_eq!((length.unwrap(), &received), (sent.len(), &sent));

        other.write_all(b"a").await.unwrap();
        assert_eq!(one.read_u8().await.unwrap(), b'a');
        drop(other);
        assert_eq!(one.read_u8().await.unwrap_err().kind(), io::ErrorKind::ConnectionReset);
    }
}
