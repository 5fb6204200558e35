//! Connections: dialling, keeping, blocking, and detecting dead ones.

use std::collections::BTreeSet;

use crate::common::{self, Node, QUIC, TCP, config, freezable, soon};
use kernel::Span;
use tokio::{net::TcpListener, sync::watch};
use transport::{Config, DialError, Event, OpenError, RequestError, StartError, start};

#[tokio::test]
async fn dial_returns_peer_id() {
    for address in [TCP, QUIC] {
        let mut there = Node::listening(1, address).await;
        let mut here = Node::silent(2).await;
        let at = there.handle.listening().await.remove(0);
        assert_eq!(soon(here.handle.dial(&at)).await, Ok(there.id()));
        assert!(here.until_connected(there.id()).await, "this node has dialled");
        assert!(!there.until_connected(here.id()).await, "the other node has not dialled");
        let named = format!("{at}/p2p/{}", there.id());
        assert_eq!(soon(here.handle.dial(&named)).await, Ok(there.id()));

        let other = Node::silent(3).await;
        let wrong = format!("{at}/p2p/{}", here.id());
        let failed = soon(other.handle.dial(&wrong)).await.unwrap_err();
        assert!(failed.to_string().contains(&there.id().to_string()), "{failed}");
    }
    let here = Node::silent(2).await;
    let nonsense = here.handle.dial("nonsense").await;
    assert!(matches!(nonsense, Err(DialError::Address { .. })), "{nonsense:?}");
}

#[tokio::test]
async fn nodes_that_dial_each_other_are_connected_once() {
    for address in [TCP, QUIC] {
        let mut one = Node::listening(1, address).await;
        let mut two = Node::listening(2, address).await;
        one.knows(&two).await;
        two.knows(&one).await;
        one.handle.keep(two.id(), true);
        two.handle.keep(one.id(), true);
        let first = one.id();
        let second = two.id();
        one.until_connected(second).await;
        two.until_connected(first).await;
        one.handle.clone().stop().await;
        soon(async {
            let mut events = Vec::new();
            while let Some(event) = one.events.next().await {
                match event {
                    Event::Connected { .. } => events.push("connected"),
                    Event::Disconnected { .. } => events.push("disconnected"),
                    _ => {}
                }
            }
            assert!(!events.contains(&"connected"), "{events:?}");
        })
        .await;
        two.until_disconnected(first).await;
    }
}

#[tokio::test]
async fn several_connections_with_one_peer_are_reported_as_one() {
    let mut there = Node::start(config(1, &[TCP, QUIC])).await;
    let here = Node::silent(2).await;
    let id = here.id();
    let listening = there.handle.listening().await;
    for address in listening.iter().chain(&listening) {
        soon(here.handle.dial(address)).await.unwrap();
    }
    here.handle.stop().await;
    let mut events = Vec::new();
    there
        .until(|event| {
            match event {
                Event::Connected { peer, .. } if peer == id => events.push("connected"),
                Event::Disconnected { peer } if peer == id => events.push("disconnected"),
                _ => {}
            }
            events.contains(&"disconnected").then_some(())
        })
        .await;
    // Stop the node, to see all remaining events.
    there.handle.stop().await;
    while let Some(event) = there.events.next().await {
        match event {
            Event::Connected { .. } => events.push("connected"),
            Event::Disconnected { .. } => events.push("disconnected"),
            _ => {}
        }
    }
    assert_eq!(events, ["connected", "disconnected"]);
}

#[tokio::test]
async fn a_kept_peer_is_dialled_again_when_it_comes_back() {
    let there = Node::listening(1, TCP).await;
    let id = there.id();
    let address = there.handle.listening().await.remove(0);
    let mut here = Node::silent(2).await;
    here.knows(&there).await;
    here.handle.keep(id, true);
    here.until_connected(id).await;
    there.handle.stop().await;
    here.until_disconnected(id).await;
    here.until(|event| matches!(event, Event::Unreachable { peer } if peer == id).then_some(())).await;
    let there = Node::listening(1, &address).await;
    here.until_connected(id).await;
    drop(there);
}

#[tokio::test]
async fn a_bootstrap_address_is_dialled_until_reached_and_then_kept() {
    for named in [false, true] {
        let there = Node::listening(1, TCP).await;
        let id = there.id();
        let address = there.handle.listening().await.remove(0);
        there.handle.stop().await;
        let mut early = config(2, &[]);
        early.bootstrap = vec![if named { format!("{address}/p2p/{id}") } else { address.clone() }];
        let mut here = Node::start(early).await;
        if named {
            here.until(|event| matches!(event, Event::Unreachable { .. }).then_some(())).await;
        }
        for _ in 0..2 {
            let there = Node::listening(1, &address).await;
            here.until_connected(id).await;
            there.handle.stop().await;
            here.until_disconnected(id).await;
        }
    }
}

#[tokio::test]
async fn old_addresses_do_not_hide_the_current_one() {
    let there = Node::listening(1, TCP).await;
    let mut here = Node::silent(2).await;
    here.knows(&there).await;
    // One request for each contract, with the address stored in it.
    for port in (1..=100).chain(1..=100) {
        here.handle.add_old_addresses(there.id(), vec![format!("/ip4/127.0.0.1/tcp/{port}")]);
        here.handle.know(there.id(), vec!["/ip4/127.0.0.1/tcp/1".to_owned()]);
    }
    here.handle.keep(there.id(), true);
    assert!(here.until_connected(there.id()).await);
}

#[tokio::test]
async fn another_node_at_one_of_its_addresses_does_not_hide_a_peer() {
    let there = Node::listening(1, QUIC).await;
    // They respond at the same time, in any order.
    let others = [Node::listening(2, QUIC).await, Node::listening(3, QUIC).await];
    for seed in 4..12 {
        let mut here = Node::silent(seed).await;
        let mut addresses = there.handle.listening().await;
        for other in &others {
            addresses.extend(other.handle.listening().await);
        }
        here.handle.know(there.id(), addresses);
        here.handle.keep(there.id(), true);
        loop {
            match soon(here.events.next()).await.unwrap() {
                Event::Connected { peer, .. } if peer == there.id() => break,
                Event::Unreachable { peer } => panic!("{peer} is reachable"),
                _ => {}
            }
        }
    }
}

#[tokio::test]
async fn a_peer_is_tried_at_a_new_address_while_a_dial_to_an_old_one_hangs() {
    let there = Node::listening(1, TCP).await;
    // An open port that never responds.
    let deaf = tokio::net::UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let mut patient = config(2, &[]);
    patient.connect_within = Span::secs(3600);
    let mut here = Node::start(patient).await;
    here.handle.know(there.id(), vec![format!("/ip4/127.0.0.1/udp/{}/quic-v1", deaf.local_addr().unwrap().port())]);
    here.handle.keep(there.id(), true);
    soon(deaf.recv_from(&mut [0; 2048])).await.unwrap();
    here.knows(&there).await;
    assert!(here.until_connected(there.id()).await);
}

#[tokio::test]
async fn a_blocked_peer_is_cut_off_and_cannot_come_back_until_unblocked() {
    for address in [TCP, QUIC] {
        let mut here = Node::listening(1, address).await;
        let mut there = Node::listening(2, address).await;
        there.knows(&here).await;
        here.knows(&there).await;
        let inside = here.id();
        let outside = there.id();
        there.handle.keep(inside, true);
        here.until_connected(outside).await;
        there.until_connected(inside).await;

        here.handle.block(outside);
        here.until_disconnected(outside).await;
        there.until_disconnected(inside).await;
        let ours = here.request(&there, b"").await;
        assert!(matches!(ours, Err(RequestError::NotSent(OpenError::Blocked(peer))) if peer == outside), "{ours:?}");
        let theirs = soon(there.request(&here, b"")).await;
        assert!(theirs.is_err(), "{theirs:?}");

        here.handle.unblock(outside);
        // The first event about the peer since the block.
        let event = here
            .until(|event| match event {
                Event::Connected { peer, .. } if peer == outside => Some("connected"),
                Event::Request { .. } => Some("asked"),
                _ => None,
            })
            .await;
        assert_eq!(event, "connected");
        there.until_connected(inside).await;
    }
}

#[tokio::test]
async fn a_port_in_use_is_named_at_start() {
    for address in [TCP, QUIC] {
        let first = Node::listening(1, address).await;
        let taken = first.handle.listening().await.remove(0);
        let error = start(config(2, &[&taken])).await.err().unwrap();
        assert!(matches!(error, StartError::PortInUse { .. }), "{error:?}");
        let error_text = error.to_string();
        assert!(error_text.starts_with(&format!("cannot listen on {taken}: port ")), "{error_text}");
        assert!(error_text.ends_with(" is already in use"), "{error_text}");
    }
    for (address, reason) in [
        ("/ip4/203.0.113.7/tcp/0", "this machine has no such address"),
        ("/ip4/127.0.0.1/udp/0", "unsupported address"),
        ("nonsense", "is not an address"),
    ] {
        let error_text = start(config(2, &[address])).await.err().unwrap().to_string();
        assert!(error_text.contains(address), "{error_text}");
        assert!(error_text.contains(reason), "{error_text}");
    }
}

#[tokio::test]
async fn a_restarted_node_reuses_its_addresses_unless_they_are_taken() {
    let first = Node::start(config(1, &[TCP, QUIC])).await;
    let listened = first.handle.listening().await;
    let again = || Config { listened: listened.clone(), ..config(1, &[TCP, QUIC]) };
    let beside = Node::start(again()).await;
    let others = beside.handle.listening().await;
    assert!(others.len() == 2, "{others:?} beside {listened:?}");
    assert!(others.iter().all(|other| !listened.contains(other)), "{others:?} beside {listened:?}");
    first.handle.stop().await;
    let second = Node::start(again()).await;
    assert_eq!(second.handle.listening().await, listened);
}

#[tokio::test]
async fn ipv4_and_ipv6_share_a_port_and_either_may_be_missing() {
    let node = Node::start(config(1, &["/ip4/0.0.0.0/tcp/0", "/ip6/::/tcp/0"])).await;
    let listening = node.handle.listening().await;
    assert!(listening.iter().any(|address| address.starts_with("/ip4/127.0.0.1/")), "{listening:?}");
    assert!(!listening.iter().any(|address| address.starts_with("/ip6/fe80")), "{listening:?}");
    let has_ip6 = std::net::UdpSocket::bind("[::1]:0").is_ok();
    assert_eq!(listening.iter().any(|address| address.starts_with("/ip6/::1/")), has_ip6, "{listening:?}");
    let port = listening[0].rsplit('/').next().unwrap().to_owned();
    node.handle.stop().await;
    let both = [format!("/ip4/0.0.0.0/tcp/{port}"), format!("/ip6/::/tcp/{port}")];
    let node = Node::start(config(1, &[&both[0], &both[1]])).await;
    assert!(node.handle.listening().await.iter().all(|address| address.ends_with(&format!("/tcp/{port}"))));
}

#[tokio::test]
async fn a_node_listens_on_tcp_and_quic_and_reports_both_addresses() {
    let mut node = Node::start(config(1, &[TCP, QUIC])).await;
    let mut listening = node.handle.listening().await;
    listening.sort();
    assert_eq!(listening.len(), 2, "{listening:?}");
    let mut reported = Vec::new();
    for _ in 0..2 {
        reported.push(
            node.until(|event| match event {
                Event::Listening { address } => Some(address),
                _ => None,
            })
            .await,
        );
    }
    reported.sort();
    assert_eq!(reported, listening);
    let other = Node::silent(2).await;
    for address in listening {
        assert_eq!(soon(other.handle.dial(&address)).await, Ok(node.id()));
    }
    node.handle.clone().stop().await;
    assert!(node.handle.listening().await.is_empty());
    while node.events.next().await.is_some() {}
}

#[tokio::test]
async fn ping_reports_round_trip_time() {
    let mut here = Node::silent(1).await;
    let there = Node::start(config(2, &[TCP, QUIC])).await;
    soon(here.handle.dial(&there.handle.listening().await[0])).await.unwrap();
    let round_trip = here
        .until(|event| match event {
            Event::RoundTrip { peer, span } if peer == there.id() => Some(span),
            _ => None,
        })
        .await;
    assert!(round_trip > Span::ZERO);
}

#[tokio::test]
async fn an_idle_connection_is_closed_unless_its_peer_is_kept() {
    let kept = Node::listening(1, TCP).await;
    let other = Node::listening(3, TCP).await;
    let mut impatient = config(2, &[]);
    impatient.idle_timeout = Span::millis(50);
    let mut here = Node::start(impatient).await;
    here.knows(&kept).await;
    here.knows(&other).await;
    here.handle.keep(kept.id(), true);
    here.until_connected(kept.id()).await;
    for _ in 0..2 {
        soon(here.handle.dial(&other.handle.listening().await[0])).await.unwrap();
        let gone = here
            .until(|event| match event {
                Event::Disconnected { peer } => Some(peer),
                _ => None,
            })
            .await;
        assert_eq!(gone, other.id());
    }
    here.handle.keep(kept.id(), false);
    here.until_disconnected(kept.id()).await;
}

#[tokio::test]
async fn a_peer_that_falls_silent_is_found_dead() {
    let there = Node::listening(1, TCP).await;
    let (freeze, frozen) = watch::channel(false);
    let at = freezable(there.handle.listening().await.remove(0), frozen).await;
    let mut watchful = config(2, &[]);
    (watchful.ping_every, watchful.ping_failures) = (Span::millis(100), 5);
    let mut here = Node::start(watchful).await;
    let id = soon(here.handle.dial(&at)).await.unwrap();
    here.until(|event| matches!(event, Event::RoundTrip { .. }).then_some(())).await;
    freeze.send(true).unwrap();
    here.until_disconnected(id).await;
}

#[tokio::test]
async fn dead_connections_do_not_lock_out_restarted_peer() {
    let mut narrow = config(1, &[TCP]);
    narrow.limits.connections_per_peer = 4;
    let there = Node::start(narrow).await;
    let at = there.handle.listening().await.remove(0);
    let id = there.id();
    let echo = there.echo();
    let mut dead = Vec::new();
    for _ in 0..8 {
        // Restart a node with the same key several times; each instance goes silent with its connection still open.
        let (freeze, frozen) = watch::channel(false);
        let alive = Node::silent(2).await;
        soon(alive.handle.dial(&freezable(at.clone(), frozen).await)).await.unwrap();
        assert!(soon(alive.handle.request(id, transport::Protocol::Rear, vec![], common::LONG)).await.is_ok());
        freeze.send(true).unwrap();
        dead.push((freeze, alive));
    }
    drop(echo);
}

#[tokio::test]
async fn connections_over_the_limit_of_a_peer_are_refused() {
    let mut narrow = config(1, &[TCP]);
    narrow.limits.connections = 8;
    narrow.limits.connections_per_peer = 1;
    let there = Node::start(narrow).await;
    let at = there.handle.listening().await.remove(0);
    // Two nodes with the same key, which are one peer to the other side.
    let one = Node::silent(2).await;
    let two = Node::silent(2).await;
    soon(one.handle.dial(&at)).await.unwrap();
    one.handle.keep(there.id(), true);
    two.knows(&there).await;
    let id = there.id();
    let echo = there.echo();
    assert!(soon(two.handle.request(id, transport::Protocol::Rear, vec![], common::LONG)).await.is_err());
    assert!(soon(one.handle.request(id, transport::Protocol::Rear, vec![], common::LONG)).await.is_ok());
    drop(echo);
}

#[tokio::test]
async fn untrusted_peers_never_displace_trusted() {
    let mut narrow = config(1, &[TCP]);
    narrow.limits.connections = 8;
    let mut here = Node::start(narrow).await;
    let at = here.handle.listening().await.remove(0);
    let mut others = Vec::new();
    for seed in 2..=4 {
        others.push(Node::silent(seed).await);
    }
    // Two connections are for untrusted peers; the first node is trusted.
    here.handle.trust(others[0].id(), true);
    for other in &others {
        soon(other.handle.dial(&at)).await.unwrap();
        here.until_connected(other.id()).await;
    }
    let late = Node::silent(5).await;
    soon(late.handle.dial(&at)).await.unwrap();
    let gone = |event| if let Event::Disconnected { peer } = event { Some(peer) } else { None };
    assert_eq!(here.until(gone).await, others[1].id(), "the oldest untrusted peer must be disconnected");
    here.handle.trust(others[0].id(), false);
    let later = Node::silent(6).await;
    soon(later.handle.dial(&at)).await.unwrap();
    let both = BTreeSet::from([here.until(gone).await, here.until(gone).await]);
    assert_eq!(both, BTreeSet::from([others[0].id(), others[2].id()]), "neither is trusted now");
}

#[tokio::test]
async fn peers_test_the_addresses_of_nodes_that_they_trust() {
    let here = Node::start(config(1, &[TCP, QUIC])).await;
    let there = Node::listening(2, TCP).await;
    here.knows(&there).await;
    soon(here.handle.dial(&there.handle.listening().await[0])).await.unwrap();
    let own = here.handle.listening().await;
    let stranger = soon(here.handle.test_addresses(there.id(), &own)).await;
    assert_eq!(stranger, Err(OpenError::Unsupported(there.id())));

    there.handle.trust(here.id(), true);
    assert_eq!(soon(here.handle.test_addresses(there.id(), &own)).await.as_ref(), Ok(&own));
    // Another node listens at the second address, and nobody at the third.
    let closed = TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap();
    let wrong = [there.handle.listening().await.remove(0), format!("/ip4/127.0.0.1/tcp/{}", closed.port())];
    let asked = [&own[..1], &wrong].concat();
    assert_eq!(soon(here.handle.test_addresses(there.id(), &asked)).await.as_deref(), Ok(&own[..1]));
}

#[tokio::test]
async fn trusted_peers_leave_an_eighth_of_the_connections_for_dials() {
    let mut narrow = config(1, &[TCP]);
    narrow.limits.connections = 8;
    let node = Node::start(narrow).await.echo();
    let mut peers = Vec::new();
    for number in 0..8 {
        let peer = Node::silent(2 + number).await;
        node.trust(peer.id(), true);
        peer.handle.know(node.id(), node.listening().await);
        let response = peer.handle.request(node.id(), transport::Protocol::Rear, vec![1], crate::common::LONG).await;
        assert_eq!(response.is_ok(), number < 7, "{number}: {response:?}");
        peers.push(peer);
    }
    let dialled = Node::listening(20, TCP).await.echo();
    node.know(dialled.id(), dialled.listening().await);
    node.request(dialled.id(), transport::Protocol::Rear, vec![1], crate::common::LONG).await.unwrap();
}
