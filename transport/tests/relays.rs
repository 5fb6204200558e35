//! Members of a pool that can't dial each other connect through a third. `.ci/networks` puts real routers in between.

use std::collections::BTreeMap;

use kernel::{NodeId, Reach, Span};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    sync::watch,
    task::yield_now,
};
use transport::{Config, Event, Handle, NodeInstance, OpenError, Protocol, RequestError, Tunnel};

use crate::common::{LONG, Node, QUIC, TCP, config, freezable, soon};

fn form_pool(members: &[&Handle]) {
    for member in members {
        member.set_pool_peers(members.iter().map(|other| other.id()).collect());
    }
}

/// Starts a node that is connected to these relays, over loopback.
async fn behind(config: Config, relays: &[&Handle]) -> Node {
    let mut node = Node::start(config).await;
    for relay in relays {
        let mut addresses = relay.listening().await;
        addresses.retain(|address| Reach::of_address(address) == Reach::Machine);
        node.handle.know(relay.id(), addresses);
        node.handle.keep(relay.id(), true);
        node.until_connected(relay.id()).await;
        // Now the relay knows the connection, too.
        request(&node.handle, relay.id()).await.unwrap();
    }
    node
}

/// Returns a relay, and two members that don't listen.
async fn pool(address: &str) -> (Handle, Node, Node) {
    let relay = Node::listening(1, address).await.echo();
    let one = behind(config(2, &[]), &[&relay]).await;
    let two = behind(config(3, &[]), &[&relay]).await;
    form_pool(&[&relay, &two.handle, &one.handle]);
    (relay, one, two)
}

async fn request(from: &Handle, to: NodeId) -> Result<(), RequestError> {
    assert_eq!(from.request(to, Protocol::Federation, b"hello".to_vec(), LONG).await?, b"hello");
    Ok(())
}

async fn tunnel(from: &Node, to: &mut Node) -> (Tunnel, Tunnel) {
    let mut near = from.handle.open(to.id()).await.unwrap();
    near.write_u8(1).await.unwrap();
    let mut far = to.until(|event| if let Event::Opened { tunnel, .. } = event { Some(tunnel) } else { None }).await;
    far.read_u8().await.unwrap();
    (near, far)
}

async fn until(mut is_so: impl FnMut() -> bool) {
    soon(async {
        while !is_so() {
            yield_now().await;
        }
    })
    .await;
}

const fn is_unreachable(result: &Result<(), RequestError>) -> bool {
    matches!(result, Err(RequestError::NotSent(OpenError::Unreachable { .. })))
}

#[tokio::test]
async fn the_first_request_reaches_a_member_without_addresses() {
    for address in [TCP, QUIC] {
        let (relay, mut one, two) = pool(address).await;
        let two = two.echo();
        // The later ones use a session.
        for _ in 0..5 {
            request(&one.handle, two.id()).await.unwrap();
        }
        assert_eq!(one.handle.relayed_peers(), BTreeMap::from([(two.id(), relay.id())]));
        assert_eq!(two.relayed_peers(), BTreeMap::from([(one.id(), relay.id())]));
        let connected = |event| match event {
            Event::Connected { address, dialled, .. } => Some((address, dialled)),
            _ => None,
        };
        let (address, dialled) = one.until(connected).await;
        assert_eq!((&address, dialled), (&format!("/p2p/{}/p2p-circuit", relay.id()), false));
        assert!(one.handle.dial(&address).await.is_err());
    }
}

#[tokio::test]
async fn a_relay_carries_long_transfers_in_both_directions() {
    const BYTES: usize = 12 << 20;
    for address in [TCP, QUIC] {
        let (relay, one, mut two) = pool(address).await;
        let (near, far) = tunnel(&one, &mut two).await;
        let data: Vec<u8> = (0..=250).collect::<Vec<u8>>().repeat(BYTES / 250);
        let exchange = async |tunnel| {
            let (mut reader, mut writer) = tokio::io::split(tunnel);
            let mut read = Vec::new();
            let writing = async { writer.write_all(&data).await.and(writer.shutdown().await) };
            tokio::try_join!(writing, reader.read_to_end(&mut read)).unwrap();
            assert!(read == data);
        };
        soon(async { tokio::join!(exchange(near), exchange(far)) }).await;
        assert!(relay.relay_use().bytes > 2 * BYTES as u64);
        assert!(relay.relay_use().connections > 0);
        one.handle.open_library(two.id()).await.unwrap().write_u8(1).await.unwrap();
        two.until(|event| matches!(event, Event::OpenedLibrary { .. }).then_some(())).await;
    }
}

#[tokio::test]
async fn all_three_must_know_the_other_two_as_members() {
    for (doubter, stranger) in [(0, 1), (0, 2), (2, 0), (2, 1), (1, 0)] {
        let relay = Node::listening(1, TCP).await.echo();
        let one = behind(config(2, &[]), &[&relay]).await;
        let two = behind(config(3, &[]), &[&relay]).await.echo();
        let all = [&relay, &one.handle.clone(), &two];
        for (number, node) in all.iter().enumerate() {
            let known = (0..3).filter(|other| (number, *other) != (doubter, stranger));
            node.set_pool_peers(known.map(|other| all[other].id()).collect());
        }
        assert!(is_unreachable(&request(&one.handle, two.id()).await), "{doubter} doesn't know {stranger}");
        // The news arrives late.
        form_pool(&all);
        request(&one.handle, two.id()).await.unwrap();
    }
}

#[tokio::test]
async fn a_member_that_leaves_loses_its_relayed_connections() {
    for informed in [0, 1] {
        let (relay, mut one, mut two) = pool(TCP).await;
        let _busy = tunnel(&one, &mut two).await;
        match informed {
            0 => relay.set_pool_peers([one.id()].into()),
            _ => one.handle.set_pool_peers([relay.id()].into()),
        }
        one.until_disconnected(two.id()).await;
        two.until_disconnected(one.id()).await;
        let result = request(&two.handle, one.id()).await;
        // If only `one` knows, the relay still carries new connections, which `one` then closes.
        let was_closed = informed == 1 && matches!(result, Err(RequestError::Closed(_)));
        assert!(is_unreachable(&result) || was_closed, "{informed}: {result:?}");
        until(|| relay.relay_use().connections == 0 && one.handle.relayed_peers().is_empty()).await;
    }
}

#[tokio::test]
async fn another_relay_takes_over_and_a_returning_one_is_used_again() {
    let relays = [Node::listening(1, QUIC).await.echo(), Node::listening(4, QUIC).await.echo()];
    let [first, second] = &relays;
    let mut one = behind(config(2, &[]), &[first, second]).await;
    let two = behind(config(3, &[]), &[first, second]).await.echo();
    form_pool(&[first, second, &one.handle, &two]);
    one.until_connected(two.id()).await;
    let used = one.handle.relayed_peers()[&two.id()];
    let (used, other) = if used == first.id() { (first, second) } else { (second, first) };
    used.clone().stop().await;
    until(|| one.handle.relayed_peers().get(&two.id()) == Some(&other.id())).await;
    other.clone().stop().await;
    until(|| one.handle.relayed_peers().is_empty()).await;

    let back = Node::listening(1, QUIC).await.echo();
    form_pool(&[&back, &one.handle, &two]);
    for member in [&one.handle, &two] {
        member.know(back.id(), back.listening().await);
    }
    until(|| one.handle.relayed_peers().get(&two.id()) == Some(&back.id())).await;
    request(&one.handle, two.id()).await.unwrap();
}

#[tokio::test]
async fn a_round_finds_the_only_relay_that_reaches_the_peer() {
    let mut relays = Vec::new();
    for seed in 10..16 {
        relays.push(Node::listening(seed, TCP).await.echo());
    }
    let relays: Vec<_> = relays.iter().collect();
    let one = behind(config(2, &[]), &relays).await;
    let two = behind(config(3, &[]), &relays[3..4]).await.echo();
    form_pool(&[&relays[..], &[&two, &one.handle]].concat());
    request(&one.handle, two.id()).await.unwrap();
    assert_eq!(one.handle.relayed_peers().get(&two.id()), Some(&relays[3].id()));
}

#[tokio::test]
async fn a_direct_connection_takes_over_and_the_relayed_one_closes_when_idle() {
    let relay = Node::listening(1, TCP).await.echo();
    let quick = |seed, listen| Config { idle_timeout: Span::secs(1), ..config(seed, listen) };
    let one = behind(quick(2, &[]), &[&relay]).await;
    let mut two = behind(quick(3, &[TCP]), &[&relay]).await;
    form_pool(&[&relay, &two.handle, &one.handle]);
    let mut old = tunnel(&one, &mut two).await;
    one.knows(&two).await;
    until(|| one.handle.relayed_peers().is_empty()).await;
    let mut new = tunnel(&one, &mut two).await;
    old.0.write_u8(2).await.unwrap();
    assert_eq!(soon(old.1.read_u8()).await.unwrap(), 2);
    drop(old);
    until(|| relay.relay_use().connections == 0).await;
    new.0.write_u8(3).await.unwrap();
    assert_eq!(soon(new.1.read_u8()).await.unwrap(), 3);
}

#[tokio::test]
async fn a_relay_introduces_members_for_hole_punching() {
    let punching =
        |seed| Config { hole_punching: Some(Reach::Machine), ..config(seed, &["/ip4/0.0.0.0/udp/0/quic-v1"]) };
    let relay = Node::start(punching(1)).await.echo();
    let mut one = behind(punching(2), &[&relay]).await;
    let two = behind(punching(3), &[&relay]).await.echo();
    form_pool(&[&relay, &two, &one.handle]);
    one.until(|event| matches!(event, Event::Punched { peer } if peer == two.id()).then_some(())).await;
    assert!(one.handle.relayed_peers().is_empty());
    let id = relay.id();
    relay.stop().await;
    one.until_disconnected(id).await;
    request(&one.handle, two.id()).await.unwrap();
}

#[tokio::test]
async fn a_restarted_member_is_reached_again_and_is_no_copy() {
    let (relay, mut one, two) = pool(QUIC).await;
    one.until_connected(two.id()).await;
    two.handle.stop().await;
    let again = Config { instance: NodeInstance { started: 1, nonce: 1 }, ..config(3, &[]) };
    let two = behind(again, &[&relay]).await.echo();
    form_pool(&[&relay, &two, &one.handle]);
    one.until(|event| match event {
        Event::DuplicatePeer { .. } | Event::DuplicateSelf { .. } => panic!("{event:?}"),
        _ => matches!(event, Event::Connected { peer, .. } if peer == two.id()).then_some(()),
    })
    .await;
    request(&one.handle, two.id()).await.unwrap();
}

#[tokio::test]
async fn a_dead_direct_connection_does_not_hide_a_relayed_one() {
    // Pings never find the dead connection.
    let patient = |seed, listen| Config { ping_every: Span::secs(3600), ..config(seed, listen) };
    let relay = Node::listening(1, TCP).await.echo();
    let one = behind(patient(2, &[TCP]), &[&relay]).await.echo();
    let (freeze, frozen) = watch::channel(false);
    let dead = Node::start(patient(3, &[])).await;
    soon(dead.handle.dial(&freezable(one.listening().await.remove(0), frozen).await)).await.unwrap();
    request(&dead.handle, one.id()).await.unwrap();
    freeze.send(true).unwrap();

    let two = behind(patient(3, &[]), &[&relay]).await.echo();
    form_pool(&[&relay, &one, &two]);
    request(&two, one.id()).await.unwrap();
    request(&one, two.id()).await.unwrap();
}

#[tokio::test]
async fn all_members_of_a_pool_get_one_connection_with_each_other() {
    const LABS: u8 = 9;
    let mut members = vec![Node::listening(0, QUIC).await.echo()];
    for seed in 1..=LABS {
        let config = Config { idle_timeout: Span::secs(2), ..config(seed, &[]) };
        members.push(behind(config, &[&members[0]]).await.echo());
    }
    form_pool(&members.iter().collect::<Vec<_>>());
    let is_connected = |member: &Handle| member.relayed_peers().len() == usize::from(LABS - 1);
    // Both ends of each pair dial at once, and then agree on one connection.
    let pairs = usize::from(LABS * (LABS - 1) / 2);
    until(|| members[1..].iter().all(is_connected) && members[0].relay_use().connections == pairs).await;
}
