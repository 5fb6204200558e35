//! Two nodes with the same key, and restarted nodes: how their peers handle them.

use crate::common::{LONG, Node, QUIC, TCP, config, soon};
use kernel::Span;
use transport::{Config, Event, NodeInstance, Protocol, RequestError};

/// Starts an instance of node 2 with this start time.
async fn node(began: u64) -> Node {
    Node::start(Config { instance: NodeInstance { started: began, nonce: began }, ..config(2, &[TCP]) }).await
}

/// Waits until a node learns that its key is used twice, and returns whether it is refused.
async fn doubled(node: &mut Node) -> bool {
    node.until(|event| match event {
        Event::DuplicateSelf { refused, address, .. } => {
            assert!(address.starts_with("/ip4/127.0.0.1"), "{address}");
            Some(refused)
        }
        _ => None,
    })
    .await
}

#[tokio::test]
async fn younger_duplicate_is_refused() {
    for (address, is_older_first) in [(TCP, true), (TCP, false), (QUIC, true), (QUIC, false)] {
        let mut here = Node::listening(1, address).await;
        let at = here.handle.listening().await.remove(0);
        let mut older = node(1).await;
        let mut younger = node(2).await;
        for node in [&older, &younger] {
            node.handle.trust(here.id(), true);
        }
        let order = if is_older_first { [&older, &younger] } else { [&younger, &older] };
        for node in order {
            soon(node.handle.dial(&at)).await.unwrap();
        }
        let peer = older.id();
        here.until(|event| matches!(event, Event::DuplicatePeer { peer: named, .. } if named == peer).then_some(()))
            .await;
        assert_eq!((doubled(&mut older).await, doubled(&mut younger).await), (false, true));
        younger.until_disconnected(here.id()).await;
        let echo = older.echo();
        let answered = soon(here.handle.request(peer, Protocol::Rear, b"which?".to_vec(), LONG)).await;
        assert_eq!(answered.unwrap(), b"which?", "only the older node must respond");
        drop(echo);
    }
}

#[tokio::test]
async fn probe_detects_copy_at_reported_address() {
    let mut here = Node::silent(1).await;
    let older = node(1).await;
    let mut copy = node(2).await;
    copy.handle.trust(here.id(), true);
    let peer = older.id();
    let at = older.handle.listening().await;
    soon(here.handle.dial(&at[0])).await.unwrap();
    // The same instance at its own address is not a copy.
    here.handle.probe_addresses(peer, at.clone());
    here.handle.probe_addresses(peer, copy.handle.listening().await);
    assert!(doubled(&mut copy).await);
    let twins = |event| if let Event::DuplicatePeer { kept, .. } = event { Some(kept) } else { None };
    assert_eq!(here.until(twins).await, at[0]);
}

#[tokio::test]
async fn copy_waits_until_original_is_gone() {
    for address in [TCP, QUIC] {
        let here = Node::listening(1, address).await;
        let original = Node::start(config(2, &[address])).await;
        let listened = original.handle.listening().await;
        // Over QUIC, a closed port sends no reply, so each check takes until the connection times out.
        let hasty = Config { listened, connect_within: Span::secs(1), ..config(2, &[address]) };
        let mut copy = Node::start(hasty).await;
        assert!(doubled(&mut copy).await);
        copy.knows(&here).await;
        let refused = soon(copy.request(&here, b"")).await;
        assert!(refused.is_err(), "{refused:?}");
        copy.handle.keep(here.id(), true);
        original.handle.stop().await;
        copy.until_connected(here.id()).await;
    }
}

#[tokio::test]
async fn requests_of_copy_fail_immediately() {
    let here = Node::listening(1, TCP).await;
    let original = Node::start(config(2, &[TCP])).await;
    let listened = original.handle.listening().await;
    let copy = Node::start(Config { listened, ..config(2, &[TCP]) }).await;
    copy.knows(&here).await;
    let refused = soon(copy.request(&here, b"")).await;
    assert!(!matches!(refused, Ok(_) | Err(RequestError::Timeout { .. })), "{refused:?}");
}

#[tokio::test]
async fn copy_replaces_original_at_bootstrap_address() {
    let here = Node::listening(1, TCP).await;
    let original = Node::start(config(2, &[TCP])).await;
    let listened = original.handle.listening().await;
    let bootstrap = here.handle.listening().await;
    let mut copy = Node::start(Config { listened, bootstrap, ..config(2, &[TCP]) }).await;
    assert!(doubled(&mut copy).await);
    original.handle.stop().await;
    copy.until_connected(here.id()).await;
}

#[tokio::test]
async fn requests_of_younger_duplicate_are_ignored() {
    let here = Node::listening(1, TCP).await;
    let older = node(1).await;
    let younger = node(2).await;
    let at = here.handle.listening().await.remove(0);
    soon(older.handle.dial(&at)).await.unwrap();
    younger.knows(&here).await;
    let id = here.id();
    let echo = here.echo();
    // The request opens the connection, and arrives before the receiver knows the instance.
    let refused = soon(younger.handle.request(id, Protocol::Rear, b"end it".to_vec(), LONG)).await;
    assert!(refused.is_err(), "{refused:?}");
    assert_eq!(soon(older.handle.request(id, Protocol::Rear, b"go on".to_vec(), LONG)).await.unwrap(), b"go on");
    drop(echo);
}

#[tokio::test]
async fn refused_instance_loses_to_restarted_original() {
    let mut here = Node::listening(1, TCP).await;
    let at = here.handle.listening().await.remove(0);
    let older = node(1).await;
    let mut copy = node(2).await;
    copy.handle.trust(here.id(), true);
    soon(older.handle.dial(&at)).await.unwrap();
    soon(copy.handle.dial(&at)).await.unwrap();
    assert!(doubled(&mut copy).await);
    copy.until_disconnected(here.id()).await;
    older.handle.stop().await;
    here.until_disconnected(copy.id()).await;
    soon(copy.handle.dial(&at)).await.expect("the only node with its key must connect");
    let mut again = node(3).await;
    again.handle.trust(here.id(), true);
    soon(again.handle.dial(&at)).await.unwrap();
    assert!(!doubled(&mut again).await, "the restarted original must not be refused");
    assert!(doubled(&mut copy).await);
}
