//! A connection with several streams.

use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::mpsc;

use crate::messages::{Arrival, Piece, Receive};
use crate::negotiation::{Accepted, Purpose, Transport};
use crate::{spdy, web_socket};

/// Pieces that wait for a slow client. Its streams then wait, too.
const QUEUE: usize = 16;
/// How long a client may take to close the connection after the last piece.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(10);

/// A connection. It closes once nobody can send any more.
pub(crate) struct Connection {
    pub(crate) incoming: mpsc::Receiver<Arrival>,
    pub(crate) outgoing: mpsc::Sender<Piece>,
}

impl Connection {
    /// Starts the protocol on an upgraded connection. `ports` are those of the request: in a WebSocket, a client can't name any later.
    pub(crate) async fn start<S>(stream: S, accepted: Accepted, purpose: Purpose, ports: &[u16]) -> Self
    where
        S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    {
        let (outgoing, pieces) = mpsc::channel(QUEUE);
        let (arrivals, incoming) = mpsc::channel(QUEUE);
        match accepted.transport {
            Transport::Spdy => {
                let (reader, writer) = tokio::io::split(stream);
                tokio::spawn(spdy::write(writer, pieces));
                tokio::spawn(receive(spdy::Reader::new(reader, &outgoing), arrivals));
            }
            Transport::WebSocket { is_text } => {
                let channels = match purpose {
                    Purpose::Command => web_socket::command_channels(),
                    Purpose::Ports => web_socket::port_channels(ports),
                };
                let reader = web_socket::start(stream, is_text, channels, pieces).await;
                tokio::spawn(receive(reader, arrivals));
            }
        }
        Self { incoming, outgoing }
    }

    /// Lets the client read the last pieces, and waits until it closes the connection.
    pub(crate) async fn close(self) {
        let Self { mut incoming, outgoing } = self;
        drop(outgoing);
        let _ = tokio::time::timeout(CLOSE_TIMEOUT, async { while incoming.recv().await.is_some() {} }).await;
    }
}

/// Passes on messages until the connection ends, or its receiver is dropped.
async fn receive(mut from: impl Receive, to: mpsc::Sender<Arrival>) {
    let receiving = async {
        loop {
            let arrival = match from.next().await {
                Ok(Some(arrival)) => arrival,
                Ok(None) => return,
                Err(error) => return tracing::debug!(%error, "a client has lost its connection to a pod"),
            };
            if to.send(arrival).await.is_err() {
                return;
            }
        }
    };
    tokio::select! {
        () = receiving => {}
        () = to.closed() => {}
    }
}
