//! Forwards streams at a relay: a stream of one contract continues under the other one.
//!
//! ```text
//!  buyer                   relay                     seller
//!    │  clear header: front  │  checks that the buyer   │
//!    │ ────────────────────► │  sent it, dials the      │
//!    │                       │  seller; header: back    │
//!    │                       │ ───────────────────────► │
//!    │ ◄───── all further bytes, both ways, as is ────► │
//! ```
//!
//! Streams from the seller work the same way. The relay can't see the two ends' keys or data, which are encrypted. When
//! one side ends a direction, stalls or fails, the relay does the same on the other side.

use std::sync::Arc;

use driver::Stream;
use kernel::{ContractId, NodeId};
use network::messages::RelayRoute;
use rear_proto::local::Side;
use tokio::{io::AsyncWriteExt as _, sync::Semaphore};
use tokio_util::sync::CancellationToken;

use super::{
    TunnelState,
    failure::Failure,
    joint_end,
    limits::{INBOUND, STANDBY},
    meter::Meter,
    metered::MeteredStream,
    secure,
    shares::{StreamShares, StreamSlot},
};

/// Two contracts that are joined at a relay.
pub(super) struct RelayRouter {
    front: Hop,
    back: Hop,
    /// Limits the streams, in both directions and of all kinds.
    streams: Arc<Semaphore>,
    /// Shares the peers' limits among all relayed contracts.
    shares: Arc<StreamShares>,
    pub(super) meter: Arc<Meter>,
    /// Cancelled when the router is removed.
    pub(super) stop: CancellationToken,
    streams_limit: u32,
}

/// One side of a relay.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Hop {
    /// The contract's id on this side.
    contract: ContractId,
    /// The only peer whose streams are accepted for it.
    peer: NodeId,
}

/// The next hop of a stream that has reached a relay.
pub(super) struct NextHop {
    relay: Arc<RelayRouter>,
    to: Hop,
    /// This node's role towards the peer that opened the stream.
    side: Side,
}

/// A stream that is connected to its next hop.
pub(super) struct RelayedStream {
    inbound: MeteredStream,
    outbound: Box<dyn Stream>,
    stop: CancellationToken,
    _slot: StreamSlot,
}

impl RelayRouter {
    /// Joins two contracts.
    ///
    /// A relay can't distinguish connections from requests. So its limit is the sum of an end's limits for both kinds:
    /// then the connections of an honest end never block its requests. Each neighbour also limits the streams of all
    /// relayed contracts together; `shares` gives this one its share.
    pub(super) fn new(
        route: &RelayRoute,
        shares: &Arc<StreamShares>,
        meter: Arc<Meter>,
        stop: CancellationToken,
    ) -> Self {
        let (front, back) = hops(route);
        let streams = Arc::new(Semaphore::new(most(route.streams)));
        Self { front, back, streams, shares: Arc::clone(shares), meter, stop, streams_limit: route.streams }
    }

    /// Returns whether it implements this route already.
    pub(super) fn is(&self, route: &RelayRoute) -> bool {
        (self.front, self.back) == hops(route) && self.streams_limit == route.streams
    }

    /// The contract that this node has sold.
    pub(super) const fn front(&self) -> ContractId {
        self.front.contract
    }

    /// Both contracts: the sold one and the bought one.
    pub(super) const fn contracts(&self) -> [ContractId; 2] {
        [self.front.contract, self.back.contract]
    }

    /// Returns the next hop for a stream that `peer` has opened for one of the contracts.
    pub(super) fn next_hop(self: &Arc<Self>, contract: ContractId, peer: NodeId) -> Option<NextHop> {
        let from = Hop { contract, peer };
        let (to, side) = if from == self.front {
            (self.back, Side::Provider)
        } else if from == self.back {
            (self.front, Side::Consumer)
        } else {
            return None;
        };
        Some(NextHop { relay: Arc::clone(self), to, side })
    }
}

/// Returns the limit of streams of all kinds together, with the spare ones of both ends, which a relay can't tell apart.
const fn most(streams: u32) -> usize {
    streams as usize + INBOUND + 2 * STANDBY
}

fn hops(route: &RelayRoute) -> (Hop, Hop) {
    let RelayRoute { front, buyer, back, seller, streams: _ } = route;
    (Hop { contract: *front, peer: buyer.node }, Hop { contract: *back, peer: seller.node })
}

impl NextHop {
    /// Dials the next hop for a stream of which only the header was read. If that fails, closes the stream without an
    /// error message.
    pub(super) async fn open(
        self,
        state: &TunnelState,
        kind: secure::Kind,
        inbound: Box<dyn Stream>,
    ) -> Result<RelayedStream, Failure> {
        let Self { relay, to, side } = self;
        let permit = Arc::clone(&relay.streams).try_acquire_owned().map_err(|_| Failure::Busy)?;
        let others = most(relay.streams_limit).saturating_sub(relay.streams.available_permits() + 1);
        let peers = [relay.front.peer, relay.back.peer];
        let slot = relay.shares.acquire(peers, others).ok_or(Failure::Busy)?;
        let inbound = MeteredStream::new(&relay.meter, side, &relay.stop, inbound, Some(Arc::new(permit)));
        inbound.has_read(secure::HEADER);
        let opening = async {
            let mut outbound = state.environment.dial_for(&to.peer, to.contract).await?;
            outbound.write_all(&kind.header(&to.contract)).await?;
            // Lets the remote end time out an initiator that sends nothing after the header.
            outbound.flush().await?;
            Ok::<_, Failure>(outbound)
        };
        let stop = relay.stop.clone();
        let outbound = tokio::select! {
            biased;
            () = stop.cancelled() => return Err(Failure::NoRouter),
            outbound = opening => outbound?,
        };
        Ok(RelayedStream { inbound, outbound, stop, _slot: slot })
    }
}

impl RelayedStream {
    /// Copies all bytes until both directions have ended, or the router is removed.
    pub(super) async fn copy(self) -> Result<(), Failure> {
        let Self { inbound, outbound, stop, _slot } = self;
        let (mut inbound, mut outbound) = joint_end::join(inbound, outbound);
        tokio::select! {
            biased;
            // `MeteredStream` checks this only during I/O, and a stalled stream has none.
            () = stop.cancelled() => Err(Failure::NoRouter),
            passed = proxying::forward(&mut inbound, &mut outbound) => {
                passed?;
                Ok(())
            }
        }
    }
}
