//! A raw stream between two nodes, with end-to-end flow control.
//!
//! QUIC and Yamux give each stream a fixed window, however many streams have no reader. So a task empties the stream below each tunnel
//! at once, and the tunnel has windows of its own, from a budget.
//!
//! | file | purpose |
//! |---|---|
//! | `pump.rs` | the state that a tunnel shares with its task |
//! | `inbound.rs`, `outbound.rs`, `frames.rs` | its two directions, and their format |
//! | `window.rs`, `budget.rs` | the credit of one tunnel; the sum for a group, and for the node |
//! | `turns.rs` | the order in which the tunnels of a group send |

mod budget;
mod frames;
mod inbound;
mod outbound;
mod pump;
#[cfg(test)]
mod tests;
mod turns;
mod window;

use std::{
    fmt,
    future::poll_fn,
    io,
    pin::Pin,
    sync::{Arc, Weak},
    task::{Context, Poll},
};

use kernel::NodeId;
use parking_lot::Mutex;
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    sync::OwnedSemaphorePermit,
};

pub(crate) use self::turns::SendQueues;
use self::{budget::Budget, inbound::Inbound, outbound::Outbound, pump::Pump, turns::SendTurn, window::Window};
use crate::carrier::ByteStream;

/// One tunnel, in both directions.
///
/// If the remote reader is slow, the writer has to wait. A tunnel holds at most 4 MiB of unread data. The tunnels of one
/// [group](Self::grouping) hold at most 32 MiB together, beyond 16 KiB for each.
///
/// A shutdown closes the writing side only. Dropping a tunnel before its shutdown resets it. After a shutdown, remaining inbound data
/// is discarded for a while, so that the remote party isn't blocked.
pub struct Tunnel(Arc<Mutex<Pump>>);

/// Chooses the group of a tunnel, also after the tunnel has been wrapped in other types.
#[derive(Debug, Default)]
pub struct Grouping(Weak<Mutex<Pump>>);

/// The limit on unread data in all tunnels of a node.
#[derive(Default)]
pub(crate) struct Unread {
    budget: Arc<Budget>,
}

/// Tunnels with one peer that share a budget.
type Group = [u8; 16];

impl Tunnel {
    pub(crate) fn new(
        stream: impl ByteStream + 'static,
        permit: OwnedSemaphorePermit,
        peer: NodeId,
        turns: Option<Arc<SendQueues>>,
        unread: &Unread,
    ) -> Self {
        let inbound = Inbound::new(Window::new(unread.budget.account(peer)));
        let outbound = Outbound::new(turns.map(SendTurn::new));
        let pump = Arc::new(Mutex::new(Pump::new(Box::new(stream), permit, inbound, outbound)));
        let tunnel = Self(Arc::clone(&pump));
        tokio::spawn(poll_fn(move |cx| pump.lock().poll(cx)));
        tunnel
    }

    /// Returns the means to choose the tunnel's group. Without a choice, it shares a budget with all such tunnels of its peer.
    pub fn grouping(&self) -> Grouping {
        Grouping(Arc::downgrade(&self.0))
    }
}

impl Grouping {
    /// Lets the tunnel share a budget with the peer's other tunnels of this name, such as the id of a contract. Call it before the first
    /// write.
    pub fn join(self, group: [u8; 16]) {
        if let Some(pump) = self.0.upgrade() {
            pump.lock().join(group);
        }
    }
}

impl Drop for Tunnel {
    fn drop(&mut self) {
        self.0.lock().abandon();
    }
}

impl fmt::Debug for Tunnel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Tunnel")
    }
}

impl AsyncRead for Tunnel {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.0.lock().poll_read(cx, buf)
    }
}

impl AsyncWrite for Tunnel {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        self.0.lock().poll_write(cx, buf)
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.0.lock().poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.0.lock().poll_shutdown(cx)
    }
}
