//! The protocol by which a member of a pool asks another to relay a connection. The relay joins two tunnels.
//!
//! ```text
//!  /tombolo/3/relay     caller ── to, purpose, id ──► relay ── from, purpose, id ──► peer
//!                       caller ◄────── verdict ────── relay ◄─────── verdict ─────── peer
//! ```

use std::{io, sync::Arc};

use kernel::NodeId;
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, split},
    sync::{mpsc, oneshot},
    time::timeout,
};
use tokio_util::compat::FuturesAsyncReadCompatExt as _;

use crate::{
    handle::{Command, Shared},
    pool::{Place, Pool, Refusal},
    relay::{Arrivals, Ends, MAX_FRAME, Purpose, Route},
    streams::{Outgoing, StreamKind},
    tunnel::Tunnel,
};

/// The first byte of a request to a relay, and of one from a relay.
const TO: u8 = 0;
const FROM: u8 = 1;
/// The verdict that is no [`Refusal`].
const ACCEPTED: u8 = 0;
/// The relay's buffer for each direction: one frame of `relay/pacing.rs`.
const BUFFER: usize = MAX_FRAME;
/// The tunnels of this protocol have a budget of their own with each peer.
const GROUP: [u8; 16] = *b"relayed for pool";

/// What the tasks of this protocol need. It doesn't keep the transport running.
#[derive(Clone)]
pub(crate) struct Relaying {
    pub(crate) commands: mpsc::WeakSender<Command>,
    pub(crate) shared: Arc<Shared>,
}

impl Relaying {
    /// Returns libp2p's transport for relayed connections, which dials by this protocol.
    pub(crate) fn ends(&self) -> (Ends, Arrivals) {
        let relaying = self.clone();
        Ends::new(Box::new(move |Route { relay, purpose }, peer| {
            let relaying = relaying.clone();
            Box::pin(async move { relaying.ask(relay, TO, purpose, peer).await })
        }))
    }

    /// Opens a tunnel to a directly connected peer, sends a request, and waits for the verdict.
    async fn ask(&self, peer: NodeId, side: u8, purpose: Purpose, other: NodeId) -> io::Result<Tunnel> {
        let asking = async {
            let (response, opened) = oneshot::channel();
            let commands = self.commands.upgrade().ok_or(io::ErrorKind::NotConnected)?;
            let _ = commands.send(Command::Open { peer, kind: StreamKind::Relay, response }).await;
            drop(commands);
            let opened = opened.await.map_err(|_| io::ErrorKind::NotConnected)?;
            let Outgoing { stream, turns, permit } = opened.map_err(io::Error::other)?;
            let mut tunnel = Tunnel::new(stream.compat(), permit, peer, turns, &self.shared.unread);
            tunnel.grouping().join(GROUP);
            tunnel.write_all(&[&[side, purpose as u8][..], &other.0].concat()).await?;
            match tunnel.read_u8().await? {
                ACCEPTED => Ok(tunnel),
                number => Err(io::Error::other(refusal(number))),
            }
        };
        // The other half is for the handshake.
        timeout(self.shared.config.connect_within.to_std() / 2, asking).await?
    }

    /// Serves a tunnel that a member has opened: as the relay, or as the far end.
    pub(crate) async fn serve(self, peer: NodeId, mut tunnel: Tunnel, arrivals: Arrivals) -> io::Result<()> {
        tunnel.grouping().join(GROUP);
        let mut request = [0; 34];
        timeout(self.shared.config.transfer_within.to_std(), tunnel.read_exact(&mut request)).await??;
        let [side, purpose, other @ ..] = request;
        let other = NodeId(other);
        let pool = &self.shared.pool;
        let refusal = match (side, Purpose::from_number(purpose)) {
            (TO, Some(purpose)) => match self.pass_on(peer, purpose, other).await {
                Ok((place, far)) => {
                    tunnel.write_u8(ACCEPTED).await?;
                    return join(tunnel, far, &place, pool).await;
                }
                Err(refusal) => refusal,
            },
            (FROM, _) if !pool.contains(&other) => Refusal::NoMember,
            (FROM, Some(Purpose::Introduction)) if self.shared.config.hole_punching.is_none() => Refusal::Unsupported,
            (FROM, Some(purpose)) => {
                tunnel.write_u8(ACCEPTED).await?;
                arrivals.add(Route { relay: peer, purpose }, tunnel);
                return Ok(());
            }
            _ => Refusal::Unsupported,
        };
        tunnel.write_u8(refusal as u8).await?;
        tunnel.shutdown().await
    }

    async fn pass_on(&self, from: NodeId, purpose: Purpose, to: NodeId) -> Result<(Place, Tunnel), Refusal> {
        let place = self.shared.pool.admit(&from, &to)?;
        let far = self.ask(to, FROM, purpose, from).await;
        Ok((place, far.map_err(|error| error.downcast().unwrap_or(Refusal::NotConnected))?))
    }
}

const fn refusal(number: u8) -> Refusal {
    match number {
        1 => Refusal::NoMember,
        2 => Refusal::NotConnected,
        3 => Refusal::Full,
        _ => Refusal::Unsupported,
    }
}

/// Copies in both directions until one of them ends: Yamux has no use for half a connection.
async fn join(near: Tunnel, far: Tunnel, place: &Place, pool: &Pool) -> io::Result<()> {
    let (from_near, to_near) = split(near);
    let (from_far, to_far) = split(far);
    tokio::select! {
        biased;
        () = place.revoked() => Ok(()),
        ended = copy(from_near, to_far, pool) => ended,
        ended = copy(from_far, to_near, pool) => ended,
    }
}

async fn copy(mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin, pool: &Pool) -> io::Result<()> {
    loop {
        // An idle connection never touches this memory.
        let mut buffer = Vec::with_capacity(BUFFER);
        if from.read_buf(&mut buffer).await? == 0 {
            return Ok(());
        }
        pool.count_bytes(buffer.len());
        to.write_all(&buffer).await?;
        // Tunnels never yield by themselves.
        tokio::task::coop::consume_budget().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_route_is_no_address_of_a_node() {
        let relay = NodeId([1; 32]);
        let peer = NodeId([2; 32]);
        for address in [Route::shown(relay), Route { relay, purpose: Purpose::Traffic }.to(&peer)] {
            assert!(crate::listen::parse(&address.to_string()).is_err());
        }
    }
}
