//! Copies data between an encrypted stream and a workload's port.

use std::io;

use proxying::IdleLimit;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    time::timeout,
};

use super::{limits::TRANSFER_TIMEOUT, secure::Secure};

/// Copies data until both directions have ended, or one has failed.
pub(super) async fn carry(
    stream: Secure<impl AsyncRead + AsyncWrite + Unpin>,
    workload: &mut (impl AsyncRead + AsyncWrite + Unpin + ?Sized),
) -> io::Result<()> {
    let mut stream = stream.into_connection();
    // The client's own node decides how many of its connections may be idle.
    let copied = proxying::forward(&mut IdleLimit::new(&mut stream, || true), workload).await;
    // The end of a response may still be on its way to a slow client, and must not be lost.
    if stream.has_sent_all() {
        let _ = timeout(TRANSFER_TIMEOUT, stream.close()).await;
    }
    copied
}
