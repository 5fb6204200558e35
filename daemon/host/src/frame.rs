//! A message after its length (`u32`, big-endian). The sender may lie about that.

use std::io::{self, ErrorKind};

use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

/// Maximum buffer to allocate before the data arrives, even if a message claims to be longer.
const MAX_PREALLOCATION: usize = 64 << 10;

/// The cause of the error for a message over its limit.
#[derive(Debug, thiserror::Error)]
#[error("a message of {0} bytes is too large")]
pub struct TooLarge(pub usize);

/// Reads one message of up to `limit` bytes; `None` if the stream ends before it.
///
/// # Errors
/// If the stream fails or ends within the message; [`TooLarge`] as invalid data.
pub async fn read(from: &mut (impl AsyncRead + Unpin), limit: u32) -> io::Result<Option<Vec<u8>>> {
    let size = match from.read_u32().await {
        Err(error) if error.kind() == ErrorKind::UnexpectedEof => return Ok(None),
        length => length? as usize,
    };
    if size > limit as usize {
        return Err(io::Error::new(ErrorKind::InvalidData, TooLarge(size)));
    }
    let mut body = Vec::with_capacity(size.min(MAX_PREALLOCATION));
    from.take(size as u64).read_to_end(&mut body).await?;
    if body.len() == size { Ok(Some(body)) } else { Err(ErrorKind::UnexpectedEof.into()) }
}

/// Writes one message of up to `limit` bytes, without flushing.
///
/// # Errors
/// If the stream fails; [`TooLarge`] as invalid data.
pub async fn write(to: &mut (impl AsyncWrite + Unpin), body: &[u8], limit: u32) -> io::Result<()> {
    let length = u32::try_from(body.len()).ok().filter(|length| *length <= limit);
    let length = length.ok_or_else(|| io::Error::new(ErrorKind::InvalidData, TooLarge(body.len())))?;
    to.write_all(&[&length.to_be_bytes(), body].concat()).await
}
