//! Peers that speak another protocol.

#![expect(unreachable_code, reason = "`derive(NetworkBehaviour)` forwards events that can't occur")]

use std::time::Duration;

use futures::StreamExt as _;
use kernel::NodeId;
use libp2p::{
    SwarmBuilder, identify,
    identity::Keypair,
    ping,
    swarm::{NetworkBehaviour, SwarmEvent},
};
use tokio::task::JoinHandle;
use transport::{Event, Incompatible, OpenError, PROTOCOL, Protocol, RequestError};

use crate::common::{LONG, Node, TCP, soon};

#[derive(NetworkBehaviour)]
struct Other {
    ping: ping::Behaviour,
    identify: identify::Behaviour,
}

/// Starts a peer with another protocol, and tells the node its address. It runs until its task is aborted.
async fn other(node: &Node, seed: u8, protocol: u32, agent: &str) -> (NodeId, JoinHandle<()>) {
    let mut swarm = SwarmBuilder::with_existing_identity(Keypair::ed25519_from_bytes([seed; 32]).unwrap())
        .with_tokio()
        .with_tcp(Default::default(), libp2p::noise::Config::new, libp2p::yamux::Config::default)
        .unwrap()
        .with_behaviour(|key| {
            let config = identify::Config::new(format!("/tombolo/{protocol}"), key.public());
            let identify = identify::Behaviour::new(config.with_agent_version(agent.to_owned()));
            Other { ping: ping::Behaviour::default(), identify }
        })
        .unwrap()
        .with_swarm_config(|config| config.with_idle_connection_timeout(Duration::from_secs(600)))
        .build();
    swarm.listen_on(TCP.parse().unwrap()).unwrap();
    let id = swarm.local_peer_id().to_string().parse().unwrap();
    loop {
        if let SwarmEvent::NewListenAddr { address, .. } = soon(swarm.select_next_some()).await {
            node.handle.know(id, vec![address.to_string()]);
            return (id, tokio::spawn(swarm.for_each(async |_| ())));
        }
    }
}

/// Returns what a peer runs, according to a request that fails for this reason.
async fn refusal(node: &Node, peer: NodeId) -> Option<Incompatible> {
    match node.handle.request(peer, Protocol::Rear, Vec::new(), LONG).await {
        Err(RequestError::NotSent(OpenError::Incompatible { other, .. })) => Some(other),
        _ => None,
    }
}

#[tokio::test]
async fn another_protocol_is_named_and_counts_as_unreachable() {
    for (protocol, agent, text) in [
        (1, "tombolo/0.5.0", "runs Tombolo 0.5.0, which can't work with this version: ask its operator to upgrade"),
        (PROTOCOL + 1, "tombolo/9\n", "runs a newer Tombolo, which can't work with this version: upgrade this node"),
    ] {
        let mut node = Node::silent(111).await;
        let (id, _running) = other(&node, 112, protocol, agent).await;
        let other = refusal(&node, id).await.unwrap();
        assert_eq!(other.to_string(), text);
        node.until_disconnected(id).await;
        node.until(|event| matches!(event, Event::Unreachable { peer } if peer == id).then_some(())).await;
        assert_eq!(node.handle.incompatible_peers(), [(id, other.clone())].into());
        assert_eq!(node.handle.open(id).await.unwrap_err(), OpenError::Incompatible { peer: id, other });
    }
}

#[tokio::test]
async fn a_peer_stays_disconnected_until_it_has_upgraded() {
    let mut node = Node::silent(113).await;
    let (id, first) = other(&node, 114, 1, "tombolo/0.4.0").await;
    refusal(&node, id).await.unwrap();
    node.until_disconnected(id).await;
    first.abort();
    while refusal(&node, id).await.is_some() {}
    assert!(node.handle.incompatible_peers().contains_key(&id), "it must be remembered without a connection");

    let (_, _second) = other(&node, 114, 1, "tombolo/0.5.0").await;
    assert_eq!(refusal(&node, id).await.unwrap().version.as_deref(), Some("0.5.0"));

    // The connection of its former instance is still open.
    let upgraded = Node::listening(114, TCP).await;
    node.knows(&upgraded).await;
    let address = upgraded.handle.listening().await.remove(0);
    let _echo = upgraded.echo();
    soon(node.handle.dial(&address)).await.unwrap();
    let connected_at = node.until(|event| match event {
        Event::Connected { address, .. } => Some(address),
        Event::Disconnected { .. } | Event::RoundTrip { .. } => panic!("{event:?} without a connection"),
        _ => None,
    });
    assert_eq!(connected_at.await, address);
    assert!(node.handle.incompatible_peers().is_empty());
    assert_eq!(node.handle.request(id, Protocol::Rear, vec![1], LONG).await.unwrap(), [1]);
}
