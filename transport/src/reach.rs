//! Checks whether peers can open new connections to a node.
//!
//! A node asks a peer to dial its addresses, as others do that don't know it yet. The peer dials with a new key, so the test
//! has no effect on the connections between the two. It responds with one byte for each address.

use std::time::Duration;

use futures::{AsyncWriteExt as _, future::join_all};
use kernel::NodeId;
use libp2p::{
    Multiaddr,
    core::{
        Endpoint,
        transport::{DialOpts, PortUse, Transport as _},
    },
    identity::Keypair,
};
use tokio::time::{sleep, timeout};

use crate::{
    address_book,
    config::Config,
    frame, id, listen, named,
    peer_stream::PeerStream,
    streams::{OpenError, Outgoing},
    swarm,
};

/// Maximum number of addresses in one test.
const MAX_ADDRESSES: usize = 16;
/// Maximum size of their text.
const MAX_BYTES: usize = 4096;
/// Time for connecting to them.
const DIAL_TIMEOUT: Duration = Duration::from_secs(3);
/// Number of tests that run at once for all peers.
pub(crate) const MAX_TESTS: usize = 4;

/// Returns those of the addresses at which the peer reaches this node.
pub(crate) async fn ask(peer: NodeId, outgoing: Outgoing, addresses: &[String]) -> Result<Vec<String>, OpenError> {
    let Outgoing { mut stream, permit: _permit, .. } = outgoing;
    let asked = &addresses[..addresses.len().min(MAX_ADDRESSES)];
    let exchange = async {
        frame::write(&mut stream, asked.join("\n").as_bytes()).await.ok()?;
        stream.close().await.ok()?;
        frame::read(&mut stream, MAX_ADDRESSES).await.ok()
    };
    let results = timeout(2 * DIAL_TIMEOUT, exchange).await.map_err(|_| OpenError::Timeout(peer))?;
    // A peer that doesn't trust this node, or is busy, resets the stream.
    let results = results.ok_or(OpenError::Unsupported(peer))?;
    Ok(asked.iter().zip(results).filter(|(_, reached)| *reached == 1).map(|(address, _)| address.clone()).collect())
}

/// Dials the addresses that a trusted peer has sent over a stream. `seen_at` is its address.
pub(crate) async fn answer(mut stream: PeerStream, peer: NodeId, seen_at: Multiaddr, config: &Config) {
    let Ok(Ok(text)) = timeout(DIAL_TIMEOUT, frame::read(&mut stream, MAX_BYTES)).await else { return };
    let text = String::from_utf8_lossy(&text);
    let tests = text.lines().take(MAX_ADDRESSES).map(|address| async {
        let Ok(address) = listen::parse(address) else { return false };
        let test = async {
            for numbered in allowed(address, &seen_at).await {
                if is_at(peer, numbered, config).await {
                    return true;
                }
            }
            false
        };
        timeout(DIAL_TIMEOUT, test).await.unwrap_or(false)
    });
    let full_time = sleep(DIAL_TIMEOUT);
    let results: Vec<_> = join_all(tests).await.into_iter().map(u8::from).collect();
    if results.contains(&0) {
        // Otherwise the time would tell whether a host has refused the connection or does not exist.
        full_time.await;
    }
    let respond = async {
        frame::write(&mut stream, &results).await?;
        stream.close().await
    };
    // If the peer has gone, it needs no response.
    let _ = timeout(DIAL_TIMEOUT, respond).await;
}

/// Returns those of a peer's addresses at which this node can't open a new connection to it. Further ones than a test may have
/// count among them.
pub(crate) async fn failing(peer: NodeId, addresses: Vec<String>, config: &Config) -> Vec<String> {
    let tests = addresses.into_iter().enumerate().map(|(number, address)| async move {
        let works = match listen::parse(&address).ok().filter(|_| number < MAX_ADDRESSES) {
            Some(parsed) => timeout(DIAL_TIMEOUT, is_at(peer, parsed, config)).await.unwrap_or(false),
            None => false,
        };
        (!works).then_some(address)
    });
    join_all(tests).await.into_iter().flatten().collect()
}

/// Returns the numbers to dial for an address. A peer from another network can't make this node connect to hosts of its own network,
/// also not by a name: the node dials only the numbers that it has checked.
async fn allowed(address: Multiaddr, seen_at: &Multiaddr) -> Vec<Multiaddr> {
    let mut numbered = named::resolve(address).await.unwrap_or_default();
    numbered.retain(|address| address_book::is_plausible(address, seen_at));
    numbered
}

/// Returns whether a new connection to the address leads to the peer.
async fn is_at(peer: NodeId, address: Multiaddr, config: &Config) -> bool {
    let Ok(mut network) = swarm::direct(config, &Keypair::generate_ed25519()) else { return false };
    let options = DialOpts { role: Endpoint::Dialer, port_use: PortUse::New };
    match network.dial(address, options) {
        Ok(dial) => dial.await.is_ok_and(|(found, _)| found == id::peer(&peer)),
        Err(_) => false,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[tokio::test]
    async fn a_name_leads_only_to_numbers_that_the_peer_may_name_itself() {
        let address = |text: &str| text.parse::<Multiaddr>().unwrap();
        let name = address("/dns4/localhost/tcp/7401");
        let number = address("/ip4/127.0.0.1/tcp/7401");
        assert!(allowed(name.clone(), &address("/ip4/198.51.100.1/tcp/1")).await.is_empty());
        assert!(allowed(name, &number).await.contains(&number));
    }
}
