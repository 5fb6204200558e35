//! The same tests over the node's real transport on loopback, since libp2p's streams end differently from pipes.

use std::sync::atomic::AtomicUsize;

use tokio::io::{AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use transport::{Config, Event, Handle};

use super::{
    chain::{FAR, LAST, MIDDLE, NEAR, QUICK, junction},
    *,
};

/// Starts a transport that passes its tunnel streams to `end`.
async fn carry(end: &End, secret: u8, listen: &str) -> Handle {
    let config = Config { listen: vec![listen.to_owned()], ..Config::new([secret; 32]) };
    let (handle, mut events) = transport::start(config).await.unwrap();
    assert!(end.fake.handle.set(handle.clone()).is_ok());
    let tunnels = end.tunnels.clone();
    tokio::spawn(async move {
        while let Some(event) = events.next().await {
            if let Event::Opened { peer, tunnel } = event {
                tunnels.accept(peer, Box::new(tunnel));
            }
        }
    });
    handle
}

/// Returns both ends of a contract, each with a transport.
async fn pair(listen: &str) -> ((End, Handle), (End, Handle)) {
    let timeouts = Timeouts { report: Duration::from_millis(1), ..Timeouts::default() };
    let borrower = End::new(BORROWER, timeouts);
    let provider = End::new(PROVIDER, timeouts);
    let near = carry(&borrower, 21, listen).await;
    let far = carry(&provider, 22, listen).await;
    near.know(far.id(), far.listening().await);
    far.know(near.id(), near.listening().await);
    let to = |node| Party { node, addresses: Vec::new() };
    borrower.tunnels.install(Route { peer: to(far.id()), ..route(Side::Consumer) });
    provider.tunnels.install(Route { peer: to(near.id()), ..route(Side::Provider) });
    ((borrower, near), (provider, far))
}

async fn check(listen: &str) {
    let ((mut borrower, near), (mut provider, far)) = pair(listen).await;

    // Requests in both directions.
    borrower.requests(1);
    assert!(matches!(provider.next_event().await, TestEvent::Request(_)));
    assert_eq!(borrower.answer(1).await, Ok(done()));
    provider.requests(2);
    assert!(matches!(borrower.next_event().await, TestEvent::Request(_)));
    assert_eq!(provider.answer(2).await, Ok(done()));

    // A component.
    let bytes: Vec<u8> = (0..1_000_000_u32).map(|n| n as u8).collect();
    let digest = digest_of(&bytes);
    borrower.fake.modules.lock().unwrap().insert(digest, bytes.clone());
    borrower.tunnels.send_module(3, CONTRACT, digest);
    assert_eq!(borrower.answer(3).await, Ok(done()));
    assert_eq!(provider.fake.modules.lock().unwrap().get(&digest), Some(&bytes));

    // A connection whose directions end one after the other.
    let mut user = soon(borrower.tunnels.open_port(Protocol::Tcp, CONTRACT, "web", 80, PATIENCE)).await.unwrap();
    let mut workload = soon(provider.accepted.recv()).await.unwrap();
    let requesting = async {
        user.write_all(&bytes).await.unwrap();
        user.shutdown().await.unwrap();
    };
    let mut request = Vec::new();
    soon(async { tokio::join!(requesting, workload.read_to_end(&mut request)) }).await.1.unwrap();
    assert!(request == bytes);
    let responding = async {
        workload.write_all(&bytes).await.unwrap();
        workload.shutdown().await.unwrap();
    };
    let mut response = Vec::new();
    soon(async { tokio::join!(responding, user.read_to_end(&mut response)) }).await.1.unwrap();
    assert!(response == bytes);
    drop((user, workload));

    // The user disconnects in the middle of a request.
    let mut user = soon(borrower.tunnels.open_port(Protocol::Tcp, CONTRACT, "web", 80, PATIENCE)).await.unwrap();
    let mut workload = soon(provider.accepted.recv()).await.unwrap();
    user.write_all(b"half").await.unwrap();
    user.flush().await.unwrap();
    soon(workload.read_exact(&mut [0; 4])).await.unwrap();
    drop(user);
    assert_eq!(soon(workload.read(&mut [0])).await.unwrap(), 0);

    // The provider's router is removed.
    let mut user = soon(borrower.tunnels.open_port(Protocol::Tcp, CONTRACT, "web", 80, PATIENCE)).await.unwrap();
    let _workload = soon(provider.accepted.recv()).await.unwrap();
    provider.tunnels.remove(CONTRACT);
    assert!(soon(user.read(&mut [0])).await.is_err(), "the stream must end with an error");
    drop(user);
    borrower.requests(4);
    assert_eq!(borrower.refusal(4).await.code(), Code::Unavailable);
    borrower.metered(0).await;
    soon(async { tokio::join!(near.stop(), far.stop()) }).await;
}

#[tokio::test]
async fn everything_holds_over_tcp() {
    Box::pin(check("/ip4/127.0.0.1/tcp/0")).await;
}

#[tokio::test]
async fn everything_holds_over_quic() {
    Box::pin(check("/ip4/127.0.0.1/udp/0/quic-v1")).await;
}

/// Returns borrower, near relay, far relay and provider, each with a transport.
async fn chain(listen: &str, streams: u32) -> [(End, Handle); 4] {
    let nodes = [(CONTRACT, BORROWER), (CONTRACT, NEAR), (MIDDLE, FAR), (LAST, PROVIDER)];
    let [borrower, near, far, provider] = nodes.map(|(contract, node)| End::under(contract, node, QUICK));
    let [a, b, c, d] = [
        carry(&borrower, 21, listen).await,
        carry(&near, 22, listen).await,
        carry(&far, 23, listen).await,
        carry(&provider, 24, listen).await,
    ];
    for (one, other) in [(&a, &b), (&b, &c), (&c, &d)] {
        one.know(other.id(), other.listening().await);
        other.know(one.id(), one.listening().await);
    }
    let to = |node| Party { node, addresses: Vec::new() };
    borrower.tunnels.install(Route { peer: to(b.id()), streams, ..route(Side::Consumer) });
    near.tunnels.join(RelayRoute { streams, ..junction(CONTRACT, a.id(), MIDDLE, c.id()) });
    far.tunnels.join(RelayRoute { streams, ..junction(MIDDLE, b.id(), LAST, d.id()) });
    provider.tunnels.install(Route { contract: LAST, peer: to(c.id()), streams, ..route(Side::Provider) });
    [(borrower, a), (near, b), (far, c), (provider, d)]
}

async fn check_chain(listen: &str) {
    let [(mut borrower, a), (mut near, b), (far, c), (mut provider, d)] = chain(listen, 3).await;

    borrower.requests(1);
    assert!(matches!(provider.next_event().await, TestEvent::Request(_)));
    assert_eq!(borrower.answer(1).await, Ok(done()));
    provider.requests(2);
    assert!(matches!(borrower.next_event().await, TestEvent::Request(_)));
    assert_eq!(provider.answer(2).await, Ok(done()));

    let bytes: Vec<u8> = (0..1_000_000_u32).map(|n| n as u8).collect();
    let digest = digest_of(&bytes);
    borrower.fake.modules.lock().unwrap().insert(digest, bytes.clone());
    borrower.tunnels.send_module(3, CONTRACT, digest);
    assert_eq!(borrower.answer(3).await, Ok(done()));
    assert_eq!(provider.fake.modules.lock().unwrap().get(&digest), Some(&bytes));

    // One direction ends while the other continues.
    let mut user = borrower.opens().await.unwrap();
    let mut workload = provider.accepts().await;
    user.write_all(b"request").await.unwrap();
    user.shutdown().await.unwrap();
    let mut request = String::new();
    soon(workload.read_to_string(&mut request)).await.unwrap();
    assert_eq!(request, "request");
    let responding = async {
        workload.write_all(&bytes).await.unwrap();
        workload.shutdown().await.unwrap();
    };
    let mut response = Vec::new();
    soon(async { tokio::join!(responding, user.read_to_end(&mut response)) }).await.1.unwrap();
    assert!(response == bytes);
    drop((user, workload));

    // A router is removed in the middle of a request.
    let mut user = borrower.opens().await.unwrap();
    let mut workload = provider.accepts().await;
    user.write_all(b"half").await.unwrap();
    user.flush().await.unwrap();
    soon(workload.read_exact(&mut [0; 4])).await.unwrap();
    far.tunnels.remove(LAST);
    assert!(soon(user.read(&mut [0])).await.is_err(), "the stream must end with an error");
    assert_eq!(soon(workload.read(&mut [0])).await.unwrap(), 0);
    drop(user);
    borrower.requests(4);
    assert_eq!(borrower.refusal(4).await.code(), Code::Unavailable);
    near.metered(0).await;

    // The next hop has stopped.
    soon(c.stop()).await;
    borrower.requests(5);
    assert_eq!(borrower.refusal(5).await.code(), Code::Unavailable);
    soon(async { tokio::join!(a.stop(), b.stop(), d.stop()) }).await;
}

#[tokio::test]
async fn everything_holds_through_relays_over_tcp() {
    Box::pin(check_chain("/ip4/127.0.0.1/tcp/0")).await;
}

#[tokio::test]
async fn everything_holds_through_relays_over_quic() {
    Box::pin(check_chain("/ip4/127.0.0.1/udp/0/quic-v1")).await;
}

/// Maximum number of unread bytes on three connections: their windows, the growth of these in this test, and the buffers of
/// the nodes.
const UNDER_WAY: usize = 3 * (9 << 20);

async fn check_flow(listen: &str) {
    let [(borrower, a), (_near, b), (_far, c), (mut provider, d)] = chain(listen, 3).await;
    let user = borrower.opens().await.unwrap();
    let workload = provider.accepts().await;
    let total = UNDER_WAY + (8 << 20);
    let streams: [(Box<dyn Stream>, Box<dyn Stream>); 2] = {
        let other_user = borrower.opens().await.unwrap();
        let other_workload = provider.accepts().await;
        [(user, Box::new(workload)), (Box::new(other_workload), other_user)]
    };
    for (mut writer, mut reader) in streams {
        let written = Arc::new(AtomicUsize::new(0));
        let count = Arc::clone(&written);
        let writing = tokio::spawn(async move {
            let chunk = vec![1; 16 * 1024];
            while count.load(Ordering::Relaxed) < total {
                writer.write_all(&chunk).await.unwrap();
                count.fetch_add(chunk.len(), Ordering::Relaxed);
            }
            writer.shutdown().await.unwrap();
            writer
        });
        let mut read = 0;
        let mut most = 0;
        let mut chunk = vec![0; 16 * 1024];
        soon(async {
            loop {
                // Lets the writer run ahead as far as it can.
                for _ in 0..20 {
                    tokio::task::yield_now().await;
                }
                most = most.max(written.load(Ordering::Relaxed).saturating_sub(read));
                match reader.read(&mut chunk).await.unwrap() {
                    0 => break,
                    bytes => read += bytes,
                }
            }
        })
        .await;
        assert!(read >= total, "the writer must finish");
        assert!(most <= UNDER_WAY, "the writer was {most} bytes ahead");
        drop(soon(writing).await.unwrap());
    }
    soon(async { tokio::join!(a.stop(), b.stop(), c.stop(), d.stop()) }).await;
}

#[tokio::test]
async fn a_slow_reader_slows_its_writer_over_tcp() {
    Box::pin(check_flow("/ip4/127.0.0.1/tcp/0")).await;
}

#[tokio::test]
async fn a_slow_reader_slows_its_writer_over_quic() {
    Box::pin(check_flow("/ip4/127.0.0.1/udp/0/quic-v1")).await;
}

/// Number of stalled streams, as many as a contract may have, and their unread bytes: nearly all credit of the three links.
const STALLED: (usize, usize) = (64, 32 << 20);

/// Between the two relays, all streams share one connection.
async fn check_stall(listen: &str) {
    let [(mut borrower, a), (_near, b), (_far, c), (mut provider, d)] = chain(listen, 64).await;
    let (streams, unread) = STALLED;
    let sent = tokio::sync::watch::Sender::new(0);
    let mut users = Vec::new();
    let mut writing = tokio::task::JoinSet::new();
    for _ in 0..streams {
        users.push(borrower.opens().await.unwrap());
        let mut workload = provider.accepts().await;
        let sent = sent.clone();
        writing.spawn(async move {
            let piece = vec![1; 16 << 10];
            while let Ok(bytes) = workload.write(&piece).await {
                sent.send_modify(|sent| *sent += bytes);
            }
        });
    }
    soon(sent.subscribe().wait_for(|sent| *sent >= unread)).await.unwrap();
    borrower.requests(1);
    assert!(matches!(provider.next_event().await, TestEvent::Request(_)));
    assert_eq!(borrower.answer(1).await, Ok(done()));
    drop((users, writing));
    soon(async { tokio::join!(a.stop(), b.stop(), c.stop(), d.stop()) }).await;
}

#[tokio::test]
async fn stalled_readers_do_not_block_other_streams_over_tcp() {
    Box::pin(check_stall("/ip4/127.0.0.1/tcp/0")).await;
}

#[tokio::test]
async fn stalled_readers_do_not_block_other_streams_over_quic() {
    Box::pin(check_stall("/ip4/127.0.0.1/udp/0/quic-v1")).await;
}

/// Most bytes that a workload may send after its client has left: all windows and buffers on the way.
const AFTER_THE_CLIENT: usize = 64 << 20;

/// Sends until the stream fails; returns the number of bytes.
async fn send_until_failure(stream: &mut (impl AsyncWrite + Unpin)) -> usize {
    let chunk = vec![1; 64 * 1024];
    let mut sent = 0;
    while sent <= AFTER_THE_CLIENT && stream.write_all(&chunk).await.is_ok() {
        sent += chunk.len();
    }
    sent
}

async fn check_abandoned(listen: &str) {
    let [(borrower, a), (_near, b), (_far, c), (mut provider, d)] = chain(listen, 3).await;
    for ends_request in [false, true] {
        let mut user = borrower.opens().await.unwrap();
        let mut workload = provider.accepts().await;
        user.write_all(b"request").await.unwrap();
        user.flush().await.unwrap();
        if ends_request {
            user.shutdown().await.unwrap();
        }
        soon(workload.read_exact(&mut [0; 7])).await.unwrap();
        workload.write_all(&[1; 1000]).await.unwrap();
        soon(user.read_exact(&mut [0; 1000])).await.unwrap();
        drop(user);
        let sent = soon(send_until_failure(&mut workload)).await;
        assert!(sent <= AFTER_THE_CLIENT, "the workload goes on sending after its client has left");
    }
    soon(async { tokio::join!(a.stop(), b.stop(), c.stop(), d.stop()) }).await;
}

#[tokio::test]
async fn download_ends_when_its_client_leaves_over_tcp() {
    Box::pin(check_abandoned("/ip4/127.0.0.1/tcp/0")).await;
}

#[tokio::test]
async fn download_ends_when_its_client_leaves_over_quic() {
    Box::pin(check_abandoned("/ip4/127.0.0.1/udp/0/quic-v1")).await;
}

/// Less than fits on the way, so that the workload can leave before its client reads.
const UNREAD: usize = 200_000;

async fn check_late_reader(listen: &str) {
    let [(borrower, a), (_near, b), (_far, c), (mut provider, d)] = chain(listen, 3).await;
    let mut user = borrower.opens().await.unwrap();
    let mut workload = provider.accepts().await;
    soon(workload.write_all(&[1; UNREAD])).await.unwrap();
    workload.shutdown().await.unwrap();
    drop(workload);
    let mut first = [0; 1];
    soon(user.read_exact(&mut first)).await.unwrap();
    // The workload can't receive this any more.
    for _ in 0..3 {
        user.write_all(b"late").await.unwrap();
        user.flush().await.unwrap();
        tokio::task::yield_now().await;
    }
    let mut rest = Vec::new();
    soon(user.read_to_end(&mut rest)).await.unwrap();
    assert_eq!(rest.len(), UNREAD - 1);
    soon(async { tokio::join!(a.stop(), b.stop(), c.stop(), d.stop()) }).await;
}

#[tokio::test]
async fn response_arrives_whole_after_its_workload_has_left_over_tcp() {
    Box::pin(check_late_reader("/ip4/127.0.0.1/tcp/0")).await;
}

#[tokio::test]
async fn response_arrives_whole_after_its_workload_has_left_over_quic() {
    Box::pin(check_late_reader("/ip4/127.0.0.1/udp/0/quic-v1")).await;
}
