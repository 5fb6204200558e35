//! Uploads the bytes that a blocking thread writes as a blob of the library.

use std::io::{self, BufWriter, Write};

use daemon_schema::Uploaded;
use rear_proto::library::Blob;
use tokio::{
    runtime::Handle,
    sync::{mpsc, oneshot},
};

use crate::{
    Client, Reply, read,
    routes::{self, Bytes, Method, Route},
};

/// Large enough that passing a piece between threads costs little.
const PIECE: usize = 256 << 10;

/// Blocks until the node has stored everything that `write` writes.
pub(crate) fn upload(client: &Client, write: impl FnOnce(&mut dyn Write) -> io::Result<()>) -> anyhow::Result<Blob> {
    let Uploaded { digest, size } = read(&send(client, routes::blobs(), write)?)?;
    Ok(Blob { digest, size: size as u64 })
}

/// Sends a request whose body is what `write` writes, and blocks until its response. Once that has come, writing fails with
/// `ConnectionAborted`.
pub(crate) fn send<M: Method<Body = Bytes> + 'static, T: 'static>(
    client: &Client,
    route: Route<M, T>,
    write: impl FnOnce(&mut dyn Write) -> io::Result<()>,
) -> anyhow::Result<Reply<T>> {
    let client = client.clone();
    let (sender, mut pieces) = mpsc::channel(4);
    let pieces = futures::stream::poll_fn(move |context| pieces.poll_recv(context));
    let (ended, running) = oneshot::channel();
    let request = tokio::spawn(async move {
        let _running = running;
        client.upload_pieces(route, pieces).await
    });
    let mut writer = BufWriter::with_capacity(PIECE, Pieces { sender, ended });
    let written = write(&mut writer).and_then(|()| writer.flush());
    drop(writer);
    // If the node refuses the blob, writing fails too, but without the reason.
    let response = Handle::current().block_on(request)??;
    written?;
    Ok(response)
}

struct Pieces {
    sender: mpsc::Sender<Vec<u8>>,
    /// Closed once the request has ended. The connection to a hung daemon may still hold the receiver then.
    ended: oneshot::Sender<()>,
}

impl Write for Pieces {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let is_sent = Handle::current().block_on(async {
            tokio::select! {
                sent = self.sender.send(bytes.to_vec()) => sent.is_ok(),
                () = self.ended.closed() => false,
            }
        });
        if is_sent {
            Ok(bytes.len())
        } else {
            Err(io::Error::new(io::ErrorKind::ConnectionAborted, "the upload has ended"))
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
