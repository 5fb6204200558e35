//! Limits the unread data of peers that know no credit.
//!
//! Only a full window of QUIC or Yamux slows such a peer down, and nothing tells how full one is. So this file counts the tunnels whose
//! readers lag, and resets one of them when a peer has too many.

use std::{
    collections::BTreeMap,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use kernel::NodeId;
use parking_lot::Mutex;
use tokio::{
    sync::oneshot,
    time::{Sleep, sleep},
};

use super::{Flow, Group};

/// Stalled tunnels of one peer over QUIC. They fill 32 MiB of the connection's window, and leave the rest to other streams.
pub(super) const QUIC_STALLS: usize = 8;
/// The same over Yamux, which hold 48 MiB.
pub(super) const YAMUX_STALLS: usize = 192;
/// A reader keeps up if it takes so many bytes within `QUIC_GRACE`.
const PACE: usize = 256 << 10;
/// How long a reader may lag over QUIC; the connection's window limits the memory meanwhile. Yamux has no such window, and no grace.
const QUIC_GRACE: Duration = Duration::from_millis(250);

/// The stalled tunnels of all peers.
#[derive(Default)]
pub(super) struct Stalls(Mutex<Lists>);

#[derive(Default)]
struct Lists {
    last_number: u64,
    /// Oldest first.
    of_peer: BTreeMap<(NodeId, Flow), Vec<Stall>>,
}

struct Stall {
    number: u64,
    group: Group,
    /// Dropping it resets the tunnel.
    _keeps: oneshot::Sender<()>,
}

/// Watches the reader of one tunnel.
pub(super) struct Lag {
    stalls: Arc<Stalls>,
    peer: (NodeId, Flow),
    pub(super) group: Group,
    /// Bytes that the reader has taken since it began to lag.
    read: usize,
    state: State,
}

enum State {
    KeepingUp,
    Lagging(Pin<Box<Sleep>>),
    Stalled { number: u64, reset: oneshot::Receiver<()> },
}

impl Lag {
    pub(super) fn new(stalls: Arc<Stalls>, peer: NodeId, flow: Flow) -> Self {
        Self { stalls, peer: (peer, flow), group: Group::default(), read: 0, state: State::KeepingUp }
    }

    pub(super) fn note_read(&mut self, bytes: usize) {
        self.read += bytes;
        if self.read >= PACE {
            self.clear();
        }
    }

    /// Notes that the reader has caught up.
    pub(super) fn clear(&mut self) {
        self.read = 0;
        if let State::Stalled { number, .. } = std::mem::replace(&mut self.state, State::KeepingUp) {
            let mut lists = self.stalls.0.lock();
            let Some(list) = lists.of_peer.get_mut(&self.peer) else { return };
            list.retain(|stall| stall.number != number);
            if list.is_empty() {
                lists.of_peer.remove(&self.peer);
            }
        }
    }

    /// Notes that data waits in the stream below. Completes when the tunnel must be reset.
    pub(super) fn poll_reset(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        loop {
            self.state = match &mut self.state {
                State::KeepingUp if self.peer.1 == Flow::Quic => State::Lagging(Box::pin(sleep(QUIC_GRACE))),
                State::KeepingUp => self.stall(),
                State::Lagging(grace) => {
                    ready!(grace.as_mut().poll(cx));
                    self.stall()
                }
                State::Stalled { reset, .. } => return Pin::new(reset).poll(cx).map(drop),
            };
        }
    }

    /// Counts this tunnel as stalled. Above the limit, the group with the most stalled tunnels loses its oldest.
    fn stall(&self) -> State {
        let mut lists = self.stalls.0.lock();
        lists.last_number += 1;
        let number = lists.last_number;
        let (keeps, reset) = oneshot::channel();
        let list = lists.of_peer.entry(self.peer).or_default();
        list.push(Stall { number, group: self.group, _keeps: keeps });
        if list.len() > if self.peer.1 == Flow::Quic { QUIC_STALLS } else { YAMUX_STALLS } {
            let mut counts = BTreeMap::<Group, usize>::new();
            list.iter().for_each(|stall| *counts.entry(stall.group).or_default() += 1);
            let most = counts.values().max();
            if let Some(oldest) = list.iter().position(|stall| counts.get(&stall.group) == most) {
                list.remove(oldest);
            }
        }
        State::Stalled { number, reset }
    }
}

impl Drop for Lag {
    fn drop(&mut self) {
        self.clear();
    }
}
