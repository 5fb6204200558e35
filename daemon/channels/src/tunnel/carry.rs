//! Copies data between an encrypted stream and a workload's port.

use std::io;

use daemon_host::compressed::{Compressed, Effort};
use orchestrator::intent::Protocol;
use proxying::IdleLimit;
use rear_proto::tasks::WORKER_PORT;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    time::timeout,
};

use super::{limits::TRANSFER_TIMEOUT, secure::Secure};

/// Returns whether the connections to a port are compressed: only those that carry the files and results of a job.
pub(super) fn is_compressed(protocol: Protocol, port: u16) -> bool {
    protocol == Protocol::Tcp && port == WORKER_PORT
}

/// Copies data until both directions have ended, or one has failed.
pub(super) async fn carry(
    stream: Secure<impl AsyncRead + AsyncWrite + Unpin>,
    workload: &mut (impl AsyncRead + AsyncWrite + Unpin + ?Sized),
) -> io::Result<()> {
    let mut stream = stream.into_connection();
    // The client's own node decides how many of its connections may be idle.
    let copied = proxying::forward(&mut IdleLimit::new(&mut stream, || true), workload).await;
    close(stream).await;
    copied
}

/// Does the same as [`carry`] for a compressed connection.
pub(super) async fn carry_compressed(
    stream: Secure<impl AsyncRead + AsyncWrite + Unpin>,
    worker: &mut (impl AsyncRead + AsyncWrite + Unpin + ?Sized),
) -> io::Result<()> {
    let mut stream = stream.into_connection();
    let limited = IdleLimit::new(&mut stream, || true);
    let copied = proxying::forward(&mut Compressed::new(limited, Effort::QUICK), worker).await;
    close(stream).await;
    copied
}

async fn close(mut stream: Secure<impl AsyncRead + AsyncWrite + Unpin>) {
    // The end of a response may still be on its way to a slow client, and must not be lost.
    if stream.has_sent_all() {
        let _ = timeout(TRANSFER_TIMEOUT, stream.close()).await;
    }
}
