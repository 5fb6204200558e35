//! Events of the transport for the application, and their queue.

use std::{collections::VecDeque, fmt};

use kernel::{NodeId, Span};
use tokio::sync::{mpsc, oneshot};

use crate::{streams::Protocol, tunnel::Tunnel};

/// An event between this node and others.
#[derive(Debug)]
pub enum Event {
    /// This node listens on a new address, or its router forwards one to it.
    Listening {
        /// The multiaddress, without a peer id.
        address: String,
    },
    /// The first connection with a peer is open. There are no events for further ones. A peer that is known to speak another
    /// protocol is reported only once it speaks this one.
    Connected {
        /// The peer, with a verified key.
        peer: NodeId,
        /// Address that was dialled, or from which the peer connected; `/p2p/RELAY/p2p-circuit` for a relayed connection.
        address: String,
        /// Whether this node dialled that address. Never for a relayed connection, whose address is not the peer's.
        dialled: bool,
    },
    /// The connection that `Connected` has just reported is a hole through routers, punched after an introduction by a supernode.
    /// Also reported if such a hole replaces a relayed connection.
    Punched {
        /// The peer.
        peer: NodeId,
    },
    /// The last connection with a peer has closed, or the peer turns out to speak another protocol.
    Disconnected {
        /// The peer.
        peer: NodeId,
    },
    /// A peer sent a request. This may arrive shortly after the peer's `Disconnected`.
    Request {
        /// The peer, with a verified key.
        peer: NodeId,
        /// Protocol of the request.
        protocol: Protocol,
        /// Body of the request.
        body: Vec<u8>,
        /// Takes the response.
        answer: Responder,
    },
    /// A peer opened a tunnel.
    Opened {
        /// The peer, with a verified key.
        peer: NodeId,
        /// The tunnel.
        tunnel: Tunnel,
    },
    /// A peer opened a stream to this node's library.
    OpenedLibrary {
        /// The peer, with a verified key.
        peer: NodeId,
        /// The stream.
        stream: Tunnel,
    },
    /// A peer opened a stream for the results of a job.
    OpenedResults {
        /// The peer, with a verified key.
        peer: NodeId,
        /// The stream.
        stream: Tunnel,
    },
    /// A peer opened a stream for calls to this node's API.
    OpenedApi {
        /// The peer, with a verified key.
        peer: NodeId,
        /// The stream.
        stream: Tunnel,
    },
    /// A ping returned.
    RoundTrip {
        /// The peer.
        peer: NodeId,
        /// Round-trip time, rounded up to a millisecond.
        span: Span,
    },
    /// A host on the local network announced a peer. The address book already has the addresses, as unverified hints.
    Found {
        /// The announced peer, unverified.
        peer: NodeId,
        /// Its multiaddresses, without a peer id.
        addresses: Vec<String>,
    },
    /// Dialling a peer failed, and there is no connection with it; or it speaks another protocol.
    Unreachable {
        /// The peer.
        peer: NodeId,
    },
    /// Two instances with the key of one peer are running, and both respond. This node refuses the younger one.
    /// Reported once for each.
    DuplicatePeer {
        /// The peer.
        peer: NodeId,
        /// Address of the accepted instance.
        kept: String,
        /// Address of the refused instance.
        refused: String,
    },
    /// A trusted peer reports another instance with this node's key.
    DuplicateSelf {
        /// The peer that reports it.
        by: NodeId,
        /// Whether the peer refuses this node and accepts the other.
        refused: bool,
        /// Address of the other instance, as that peer sees it.
        address: String,
    },
}

/// Events of a transport, in order.
///
/// The queue is bounded ([`Limits::events`](crate::Limits::events)) and never blocks the network. While it is full,
/// requests and tunnels are refused as busy immediately, and `RoundTrip` and `Found` are dropped. `Listening`,
/// `Connected`, `Disconnected` and `Unreachable` wait for room; among these, a waiting `Connected` and its
/// `Disconnected` cancel each other out.
#[derive(Debug)]
pub struct Events(pub(crate) mpsc::Receiver<Event>);

impl Events {
    /// Waits for the next event; `None` when the transport has stopped.
    pub async fn next(&mut self) -> Option<Event> {
        self.0.recv().await
    }
}

/// Sends the response to a request. Dropping it tells the peer immediately that there will be no response.
pub struct Responder {
    response: oneshot::Sender<Vec<u8>>,
    limit: usize,
}

/// Why a response could not be sent.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ResponseError {
    /// The body exceeds the limit; the peer learns that there will be no response.
    #[error("a response of {size} bytes is over the limit of {limit}")]
    TooLarge {
        /// Size of the body in bytes.
        size: usize,
        /// The limit in bytes.
        limit: usize,
    },
    /// The peer no longer waits for it.
    #[error("the peer is no longer waiting for the response")]
    TooLate,
}

impl Responder {
    pub(crate) fn new(limit: usize) -> (Self, oneshot::Receiver<Vec<u8>>) {
        let (response, body) = oneshot::channel();
        (Self { response, limit }, body)
    }

    /// Queues the response for sending; there is no confirmation that it arrives.
    pub fn send(self, body: Vec<u8>) -> Result<(), ResponseError> {
        let size = body.len();
        if size > self.limit {
            return Err(ResponseError::TooLarge { size, limit: self.limit });
        }
        self.response.send(body).map_err(|_| ResponseError::TooLate)
    }
}

impl fmt::Debug for Responder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Answer")
    }
}

/// The driver's end of the queue.
pub(crate) struct Outbox {
    queue: mpsc::Sender<Event>,
    waiting: VecDeque<Event>,
}

impl Outbox {
    pub(crate) fn new(capacity: usize) -> (Self, Events) {
        let (queue, events) = mpsc::channel(capacity.max(1));
        (Self { queue, waiting: VecDeque::new() }, Events(events))
    }

    /// Sends an event that must not be lost. The backlog stays small, with at most a few events for each peer.
    pub(crate) fn send_event(&mut self, event: Event) {
        let event = if self.waiting.is_empty() {
            match self.queue.try_send(event) {
                Ok(()) | Err(mpsc::error::TrySendError::Closed(_)) => return,
                Err(mpsc::error::TrySendError::Full(event)) => event,
            }
        } else {
            event
        };
        match &event {
            Event::Disconnected { peer } => {
                self.waiting.retain(|waiting| !matches!(waiting, Event::Punched { peer: other } if other == peer));
                let is_connected =
                    |waiting: &Event| matches!(waiting, Event::Connected { peer: other, .. } if other == peer);
                if let Some(at) = self.waiting.iter().rposition(is_connected) {
                    self.waiting.remove(at);
                    return;
                }
            }
            Event::Unreachable { peer } => {
                let is_reported =
                    |waiting: &Event| matches!(waiting, Event::Unreachable { peer: other } if other == peer);
                if self.waiting.iter().any(is_reported) {
                    return;
                }
            }
            _ => {}
        }
        self.waiting.push_back(event);
    }

    /// Sends an event, or drops it if the queue is full.
    pub(crate) fn try_send_event(&self, event: Event) {
        if self.waiting.is_empty() && self.queue.try_send(event).is_err() {
            tracing::trace!("event dropped: the queue is full");
        }
    }

    /// Returns the queue for a request or a tunnel; `None` if it would overtake waiting events.
    pub(crate) fn queue(&self) -> Option<&mpsc::Sender<Event>> {
        self.waiting.is_empty().then_some(&self.queue)
    }

    /// Waits until one waiting event has moved to the queue; forever if there is none.
    pub(crate) async fn flush_one(&mut self) {
        if self.waiting.is_empty() {
            return std::future::pending().await;
        }
        match self.queue.reserve().await {
            Ok(capacity) => {
                if let Some(event) = self.waiting.pop_front() {
                    capacity.send(event);
                }
            }
            Err(_) => self.waiting.clear(),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::panic)]
    use super::*;

    fn connected(peer: u8) -> Event {
        Event::Connected { peer: NodeId([peer; 32]), address: String::new(), dialled: false }
    }

    fn disconnected(peer: u8) -> Event {
        Event::Disconnected { peer: NodeId([peer; 32]) }
    }

    fn names(events: &VecDeque<Event>) -> Vec<(bool, u8)> {
        let name = |event: &Event| match event {
            Event::Connected { peer, .. } => (true, peer.0[0]),
            Event::Disconnected { peer } => (false, peer.0[0]),
            other => panic!("{other:?}"),
        };
        events.iter().map(name).collect()
    }

    #[tokio::test]
    async fn a_full_queue_loses_no_change_and_does_not_grow() {
        let (mut outbox, mut events) = Outbox::new(1);
        outbox.send_event(connected(1));
        for _ in 0..1000 {
            outbox.send_event(disconnected(1));
            outbox.send_event(connected(1));
            outbox.send_event(connected(2));
            outbox.send_event(disconnected(2));
            outbox.send_event(disconnected(1));
            outbox.send_event(connected(1));
        }
        assert_eq!(names(&outbox.waiting), [(false, 1), (true, 1)], "only the last state of each peer must wait");
        assert!(outbox.queue().is_none(), "a request must not overtake waiting events");
        let mut seen = VecDeque::new();
        while !outbox.waiting.is_empty() {
            seen.push_back(events.next().await.unwrap());
            outbox.flush_one().await;
        }
        seen.push_back(events.next().await.unwrap());
        assert_eq!(names(&seen), [(true, 1), (false, 1), (true, 1)]);
        assert!(outbox.queue().is_some());
    }

    #[test]
    fn an_answer_over_the_limit_is_not_sent() {
        let (answer, mut body) = Responder::new(3);
        assert_eq!(answer.send(vec![0; 4]), Err(ResponseError::TooLarge { size: 4, limit: 3 }));
        assert!(body.try_recv().is_err());
        let (answer, body) = Responder::new(3);
        drop(body);
        assert_eq!(answer.send(vec![0; 3]), Err(ResponseError::TooLate));
    }
}
