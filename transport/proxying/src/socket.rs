//! Passes the failure of a forwarded connection on to a program.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll},
};

use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::TcpStream,
};

/// A socket that resets its connection unless it is shut down before it closes. The kernel does so even if this process is killed.
pub struct Socket(TcpStream);

impl From<TcpStream> for Socket {
    fn from(stream: TcpStream) -> Self {
        // Setting an option only fails if the connection is already broken, which the next read or write reports.
        let _ = stream.set_zero_linger();
        // The sender has already decided how to combine its small writes.
        let _ = stream.set_nodelay(true);
        Self(stream)
    }
}

impl AsyncRead for Socket {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(cx, buf)
    }
}

impl AsyncWrite for Socket {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        #[expect(deprecated, reason = "only a time above zero makes closing block")]
        let _ = self.0.set_linger(None);
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use tokio::{
        io::{AsyncReadExt as _, AsyncWriteExt as _},
        net::TcpListener,
    };

    use super::*;

    #[tokio::test]
    async fn only_a_complete_stream_ends_without_an_error() -> io::Result<()> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        for expected in [Ok(()), Err(io::ErrorKind::ConnectionReset)] {
            let mut socket = Socket::from(TcpStream::connect(listener.local_addr()?).await?);
            let (mut receiver, _) = listener.accept().await?;
            // As much as the buffers hold, so that a part is still unsent when the socket closes.
            let sent = socket.write(&vec![0; 16 << 20]).await?;
            if expected.is_ok() {
                socket.shutdown().await?;
            }
            drop(socket);
            let read = receiver.read_to_end(&mut Vec::new()).await;
            assert_eq!(read.map_err(|error| error.kind()), expected.map(|()| sent));
        }
        Ok(())
    }
}
