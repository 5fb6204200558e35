//! Tunnels: raw streams with flow control.

use std::time::Duration;

use crate::common::{Node, QUIC, TCP, config, soon};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use transport::{Event, Tunnel};

async fn opened(node: &mut Node) -> Tunnel {
    node.until(|event| match event {
        Event::Opened { tunnel, .. } => Some(tunnel),
        _ => None,
    })
    .await
}

#[tokio::test]
async fn a_tunnel_carries_bytes_both_ways_and_ends_when_closed() {
    for address in [TCP, QUIC] {
        let mut responder = Node::listening(1, address).await;
        let initiator = Node::silent(2).await;
        initiator.knows(&responder).await;
        soon(async {
            let mut here = initiator.handle.open(responder.id()).await.unwrap();
            here.write_all(b"ping").await.unwrap();
            here.flush().await.unwrap();
            let mut there = opened(&mut responder).await;
            let mut word = [0; 4];
            there.read_exact(&mut word).await.unwrap();
            assert_eq!(&word, b"ping");
            there.write_all(b"pong").await.unwrap();
            there.shutdown().await.unwrap();
            let mut all = Vec::new();
            here.read_to_end(&mut all).await.unwrap();
            assert_eq!(all, b"pong");
            here.write_all(b"still open this way").await.unwrap();
            here.shutdown().await.unwrap();
            let mut rest = Vec::new();
            there.read_to_end(&mut rest).await.unwrap();
            assert_eq!(rest, b"still open this way");
        })
        .await;
    }
}

#[tokio::test]
async fn a_thousand_tunnels_are_open_at_once() {
    const MOST: usize = 1200;
    for address in [TCP, QUIC] {
        let mut responder = Node::listening(1, address).await;
        let initiator = Node::silent(2).await;
        initiator.knows(&responder).await;
        soon(async {
            let mut open = Vec::new();
            for _ in 0..MOST {
                let mut here = initiator.handle.open(responder.id()).await.unwrap();
                here.write_all(b"1").await.unwrap();
                here.flush().await.unwrap();
                open.push((here, opened(&mut responder).await));
            }
            for (here, there) in &mut open {
                there.write_all(b"2").await.unwrap();
                there.flush().await.unwrap();
                assert_eq!(here.read_u8().await.unwrap(), b'2');
            }
        })
        .await;
    }
}

#[tokio::test]
async fn a_writer_waits_for_a_reader_that_does_not_read() {
    const ALL: usize = 8 * 1024 * 1024;
    for address in [TCP, QUIC] {
        let mut responder = Node::listening(1, address).await;
        let initiator = Node::silent(2).await;
        initiator.knows(&responder).await;
        soon(async {
            let mut here = initiator.handle.open(responder.id()).await.unwrap();
            here.write_all(&[0]).await.unwrap();
            here.flush().await.unwrap();
            let mut there = opened(&mut responder).await;
            // Write until the writer is blocked, which must happen long before everything is sent.
            let chunk = vec![1; 64 * 1024];
            let mut written = 1;
            while written < ALL {
                let writing = async {
                    let taken = here.write(&chunk).await?;
                    here.flush().await.map(|()| taken)
                };
                match tokio::time::timeout(Duration::from_millis(500), writing).await {
                    Ok(taken) => written += taken.unwrap(),
                    Err(_) => break,
                }
            }
            assert!(written < ALL / 2, "{address}: {written} bytes were sent without a reader");
            let reading = tokio::spawn(async move {
                let mut read = Vec::new();
                there.read_to_end(&mut read).await.unwrap();
                read.len()
            });
            here.write_all(&vec![2; ALL]).await.unwrap();
            here.shutdown().await.unwrap();
            assert!(reading.await.unwrap() >= ALL, "the writer must continue once the reader reads");
        })
        .await;
    }
}

#[tokio::test]
async fn tunnels_over_the_limit_are_reset_and_their_place_comes_back() {
    let mut narrow = config(1, &[TCP]);
    narrow.limits.tunnels_per_peer = 1;
    let mut responder = Node::start(narrow).await;
    let initiator = Node::silent(2).await;
    initiator.knows(&responder).await;
    soon(async {
        let mut first = initiator.handle.open(responder.id()).await.unwrap();
        first.write_all(b"1").await.unwrap();
        first.flush().await.unwrap();
        let there = opened(&mut responder).await;
        let mut second = initiator.handle.open(responder.id()).await.unwrap();
        let mut byte = [0];
        let end = second.read(&mut byte).await;
        assert!(matches!(end, Ok(0) | Err(_)), "{end:?}");
        drop(there);
        let mut third = initiator.handle.open(responder.id()).await.unwrap();
        third.write_all(b"3").await.unwrap();
        third.flush().await.unwrap();
        let mut there = opened(&mut responder).await;
        there.read_exact(&mut byte).await.unwrap();
        assert_eq!(&byte, b"3");
    })
    .await;
}

#[tokio::test]
async fn many_tunnels_at_once_are_all_taken_in() {
    for address in [TCP, QUIC] {
        let mut responder = Node::listening(1, address).await;
        let initiator = Node::silent(2).await;
        initiator.knows(&responder).await;
        soon(async {
            let open = async || {
                let mut tunnel = initiator.handle.open(responder.id()).await.unwrap();
                tunnel.write_all(b"a request").await.unwrap();
                tunnel.flush().await.unwrap();
                tunnel
            };
            let _tunnels = futures::future::join_all((0..50).map(|_| open())).await;
            for _ in 0..50 {
                opened(&mut responder).await;
            }
        })
        .await;
    }
}

#[tokio::test]
async fn a_writer_does_not_wait_for_a_reader_that_has_closed_and_gone() {
    for address in [TCP, QUIC] {
        let mut responder = Node::listening(1, address).await;
        let initiator = Node::silent(2).await;
        initiator.knows(&responder).await;
        soon(async {
            let mut here = initiator.handle.open(responder.id()).await.unwrap();
            here.write_all(b"a request").await.unwrap();
            here.shutdown().await.unwrap();
            let mut there = opened(&mut responder).await;
            drop(here);
            // The write may succeed or fail, but must not block.
            let _ = there.write_all(&vec![0; 2 * 1024 * 1024]).await;
            let _ = there.shutdown().await;
        })
        .await;
    }
}

#[tokio::test]
async fn unread_tunnels_take_only_their_budget_and_block_nothing_else() {
    const TUNNELS: usize = 300;
    for address in [TCP, QUIC] {
        let mut responder = Node::listening(1, address).await;
        let initiator = Node::silent(2).await;
        initiator.knows(&responder).await;
        soon(async {
            let mut open = async |group| {
                let mut here = initiator.handle.open(responder.id()).await.unwrap();
                here.write_u8(0).await.unwrap();
                let mut there = opened(&mut responder).await;
                there.grouping().join([group; 16]);
                // The first write opens the window.
                there.write_u8(0).await.unwrap();
                here.read_u8().await.unwrap();
                (here, there)
            };
            let mut unread = Vec::new();
            let mut written = 0;
            let piece = vec![0; 1 << 20];
            for _ in 0..TUNNELS {
                unread.push(open(1).await);
            }
            let (mut here, mut there) = open(2).await;
            // Each round gives the unread tunnels another chance to send.
            for _ in 0..12 {
                for (here, _) in &mut unread {
                    while let Some(taken) = futures::FutureExt::now_or_never(here.write(&piece)) {
                        written += taken.unwrap();
                    }
                }
                let mut read = vec![0; piece.len()];
                tokio::try_join!(here.write_all(&piece), there.read_exact(&mut read)).unwrap();
            }
            assert!((TUNNELS << 13..(32 << 20) + (TUNNELS << 14)).contains(&written), "{address}: {written}");
        })
        .await;
    }
}
