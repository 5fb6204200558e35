//! UDP in streams: each sender has a stream, in which each datagram follows its length (`u16`, big-endian).
//!
//! Only the two ends know the format, so everything between them treats such a stream as a connection. As in any network, datagrams
//! are lost if their way is full or closed.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, DuplexStream};
use tokio::net::UdpSocket;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

use crate::Stream;

/// Senders of one port. A further one takes the place of the one that was silent longest: resolvers use a new socket for each query.
const MAX_SENDERS: usize = 128;
/// How long a stream lasts without a datagram in either direction. Programs that pass home routers send more often.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// No datagram is longer.
const MAX_DATAGRAM: usize = u16::MAX as usize;
/// Datagrams of one sender that wait for its stream, and their bytes: a burst while the stream opens. Further ones are lost.
const MAX_WAITING: usize = 1024;
const MAX_WAITING_BYTES: usize = 2 * MAX_DATAGRAM;
/// Buffer for each direction of a stream; datagrams in it only grow old.
const BUFFER: usize = 16 << 10;

/// The senders of a UDP socket, each as a stream. Dropping it closes the socket and ends the streams.
pub struct Senders {
    address: SocketAddr,
    new: mpsc::Receiver<(SocketAddr, DuplexStream)>,
    _receiving: AbortOnDropHandle<()>,
}

impl Senders {
    /// Starts to receive on a socket.
    ///
    /// # Errors
    /// If the socket has no address.
    pub fn new(socket: UdpSocket) -> io::Result<Self> {
        let address = socket.local_addr()?;
        let (streams, new) = mpsc::channel(MAX_SENDERS);
        let receiving = tokio::spawn(receive(Arc::new(socket), streams));
        Ok(Self { address, new, _receiving: AbortOnDropHandle::new(receiving) })
    }

    /// Returns the address of the socket.
    pub const fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns the stream of the next new sender. After a stream is dropped, its sender's next datagram starts another one.
    /// Cancel-safe.
    ///
    /// # Errors
    /// If the runtime is shutting down.
    pub async fn accept(&mut self) -> io::Result<Box<dyn Stream>> {
        Ok(self.accept_from().await?.1)
    }

    /// Does the same, and also returns the address of the sender.
    ///
    /// # Errors
    /// If the runtime is shutting down.
    pub async fn accept_from(&mut self) -> io::Result<(SocketAddr, Box<dyn Stream>)> {
        let (from, stream) = self.new.recv().await.ok_or(io::ErrorKind::BrokenPipe)?;
        Ok((from, Box::new(stream)))
    }
}

/// Returns the stream for a socket that is connected to a server. It ends when the server's port is closed, so that the sender's
/// next datagram finds the server in its new place.
pub fn stream_of(socket: UdpSocket) -> Box<dyn Stream> {
    let (near, far) = tokio::io::duplex(BUFFER);
    tokio::spawn(async move {
        let (mut reader, mut writer) = tokio::io::split(near);
        let activity = Notify::new();
        let requests = async {
            while let Ok(datagram) = read(&mut reader).await
                && socket.send(&datagram).await.is_ok()
            {
                activity.notify_one();
            }
        };
        let responses = async {
            let mut buffer = vec![0; MAX_DATAGRAM];
            while let Ok(length) = socket.recv(&mut buffer).await
                && write(&mut writer, &buffer[..length]).await.is_ok()
            {
                activity.notify_one();
            }
        };
        tokio::select! {
            () = requests => {}
            () = responses => {}
            // The sender's end closes the stream earlier, unless its node is gone.
            () = idle(&activity, 2 * IDLE_TIMEOUT) => {}
        }
    });
    Box::new(far)
}

/// One sender of a socket. Dropping it ends its stream.
struct Sender {
    waiting: mpsc::Sender<(Vec<u8>, OwnedSemaphorePermit)>,
    /// Limits the bytes that wait.
    room: Arc<Semaphore>,
    /// The number of its latest datagram among those of the socket.
    latest: u64,
    _carrying: AbortOnDropHandle<()>,
}

impl Sender {
    fn new(socket: Arc<UdpSocket>, address: SocketAddr, stream: DuplexStream) -> Self {
        let (waiting, mut datagrams) = mpsc::channel::<(Vec<u8>, OwnedSemaphorePermit)>(MAX_WAITING);
        let carrying = tokio::spawn(async move {
            let (mut reader, mut writer) = tokio::io::split(stream);
            let activity = Notify::new();
            let requests = async {
                while let Some((datagram, _room)) = datagrams.recv().await
                    && write(&mut writer, &datagram).await.is_ok()
                {
                    activity.notify_one();
                }
            };
            let responses = async {
                while let Ok(datagram) = read(&mut reader).await
                    && socket.send_to(&datagram, address).await.is_ok()
                {
                    activity.notify_one();
                }
            };
            tokio::select! {
                () = requests => {}
                () = responses => {}
                () = idle(&activity, IDLE_TIMEOUT) => {}
            }
        });
        let room = Arc::new(Semaphore::new(MAX_WAITING_BYTES));
        Self { waiting, room, latest: 0, _carrying: AbortOnDropHandle::new(carrying) }
    }

    /// Queues a datagram, or drops it if too many wait.
    fn push(&self, datagram: &[u8]) {
        let length = u32::try_from(datagram.len()).unwrap_or(u32::MAX);
        if let Ok(room) = Arc::clone(&self.room).try_acquire_many_owned(length) {
            let _ = self.waiting.try_send((datagram.to_vec(), room));
        }
    }
}

/// Passes each datagram to the stream of its sender, and new streams to `streams`; waits for none of them.
async fn receive(socket: Arc<UdpSocket>, streams: mpsc::Sender<(SocketAddr, DuplexStream)>) {
    let mut senders = BTreeMap::<SocketAddr, Sender>::new();
    let mut buffer = vec![0; MAX_DATAGRAM];
    for number in 0..u64::MAX {
        // An error is that of an earlier response.
        let Ok((length, from)) = socket.recv_from(&mut buffer).await else { continue };
        if senders.get(&from).is_none_or(|sender| sender.waiting.is_closed()) {
            let Ok(place) = streams.try_reserve() else { continue };
            senders.retain(|_, sender| !sender.waiting.is_closed());
            if senders.len() >= MAX_SENDERS {
                let oldest = senders.values().map(|sender| sender.latest).min();
                senders.retain(|_, sender| Some(sender.latest) != oldest);
            }
            let (near, far) = tokio::io::duplex(BUFFER);
            senders.insert(from, Sender::new(Arc::clone(&socket), from, near));
            place.send((from, far));
        }
        if let Some(sender) = senders.get_mut(&from) {
            sender.latest = number;
            sender.push(&buffer[..length]);
        }
    }
}

/// Returns when nothing has happened for `limit`.
async fn idle(activity: &Notify, limit: Duration) {
    while timeout(limit, activity.notified()).await.is_ok() {}
}

async fn read(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    let mut datagram = vec![0; stream.read_u16().await?.into()];
    stream.read_exact(&mut datagram).await?;
    Ok(datagram)
}

async fn write(stream: &mut (impl AsyncWrite + Unpin), datagram: &[u8]) -> io::Result<()> {
    let length = u16::try_from(datagram.len()).map_err(io::Error::other)?;
    stream.write_all(&[&length.to_be_bytes(), datagram].concat()).await
}

#[cfg(test)]
mod tests;
