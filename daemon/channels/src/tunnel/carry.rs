//! Copies data between an encrypted stream and a workload's port.

use std::io;

use tokio::{
    io::{AsyncRead, AsyncWrite, copy_bidirectional_with_sizes},
    time::timeout,
};

use super::{
    limits::TRANSFER_TIMEOUT,
    secure::{MAX_SEALED, Secure},
};
use crate::expose::Client;

/// Copies data until both directions have ended, or one has failed.
pub(super) async fn carry(
    stream: Secure<impl AsyncRead + AsyncWrite + Unpin>,
    workload: &mut (impl AsyncRead + AsyncWrite + Unpin + ?Sized),
) -> io::Result<()> {
    let mut stream = stream.into_connection();
    let copied = copy_bidirectional_with_sizes(&mut Client::new(&mut stream), workload, MAX_SEALED, MAX_SEALED).await;
    // The end of a response may still be on its way to a slow client, and must not be lost.
    if stream.has_sent_all() {
        let _ = timeout(TRANSFER_TIMEOUT, stream.close()).await;
    }
    copied.map(drop)
}
