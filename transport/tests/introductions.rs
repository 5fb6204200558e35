//! A supernode introduces members that have no addresses of each other. `.ci/networks` puts real routers in between.

use kernel::Reach;
use transport::{Config, Event, Handle, Membership, Protocol};

use crate::common::{LONG, Node, config, soon};

async fn node(seed: u8) -> Node {
    let config = config(seed, &["/ip4/0.0.0.0/udp/0/quic-v1"]);
    Node::start(Config { hole_punching: Some(Reach::Machine), ..config }).await
}

async fn supernode() -> Handle {
    let supernode = node(1).await.echo();
    supernode.set_membership(supernode.id(), Some(Membership::Supernode));
    supernode
}

/// Starts a node that keeps a connection with its supernode, over loopback.
async fn below(supernode: &Handle, seed: u8) -> Node {
    let mut node = node(seed).await;
    let mut addresses = supernode.listening().await;
    addresses.retain(|address| Reach::of_address(address) == Reach::Machine);
    node.handle.know(supernode.id(), addresses);
    node.handle.keep(supernode.id(), true);
    node.handle.set_membership(supernode.id(), Some(Membership::Supernode));
    node.until_connected(supernode.id()).await;
    node
}

#[tokio::test]
async fn introduced_members_stay_connected_without_their_supernode() {
    let supernode = supernode().await;
    let mut one = below(&supernode, 2).await;
    let two = below(&supernode, 3).await.echo();
    // Only now, so that the first reservations may have been refused.
    supernode.set_membership(one.id(), Some(Membership::Member));
    supernode.set_membership(two.id(), Some(Membership::Member));
    one.handle.keep(two.id(), true);
    one.until(|event| matches!(event, Event::Punched { peer } if peer == two.id()).then_some(())).await;
    let id = supernode.id();
    supernode.stop().await;
    one.until_disconnected(id).await;
    assert_eq!(soon(one.handle.request(two.id(), Protocol::Rear, b"direct".to_vec(), LONG)).await.unwrap(), b"direct");
}

#[tokio::test]
async fn a_supernode_introduces_only_members() {
    let supernode = supernode().await;
    let mut wanted = below(&supernode, 2).await;
    let stranger = below(&supernode, 3).await;
    let member = below(&supernode, 4).await;
    supernode.set_membership(wanted.id(), Some(Membership::Member));
    stranger.handle.keep(wanted.id(), true);
    supernode.set_membership(member.id(), Some(Membership::Member));
    member.handle.keep(wanted.id(), true);
    let connected = |event| if let Event::Connected { peer, .. } = event { Some(peer) } else { None };
    assert_eq!(wanted.until(connected).await, member.id());
    // The stranger has asked for as long as the member did.
    wanted.handle.clone().stop().await;
    while let Some(event) = wanted.events.next().await {
        assert_ne!(connected(event), Some(stranger.id()));
    }
}
