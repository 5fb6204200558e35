//! Streams that a relay refuses to forward.

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::{
    chain::{Chain, FAR, MIDDLE, NEAR, junction, party},
    *,
};
use crate::tunnel::{
    limits::{INBOUND, STANDBY},
    secure,
};

/// Opens a stream to `end` as `peer`, and sends these bytes.
async fn open_raw(end: &End, peer: NodeId, bytes: &[u8]) -> DuplexStream {
    let (mut near, other) = duplex(PIPE);
    end.tunnels.accept(peer, Box::new(other));
    near.write_all(bytes).await.unwrap();
    near
}

async fn is_closed(mut stream: DuplexStream) -> bool {
    soon(stream.read(&mut [0])).await.unwrap() == 0
}

#[tokio::test]
async fn a_stream_of_another_peer_is_closed() {
    let mut chain = Chain::new();
    let onward = Tap::listening();
    let back = Tap::listening();
    chain.near.is_tapped(FAR, &onward);
    chain.near.is_tapped(BORROWER, &back);
    let end = &chain.near;
    for (peer, contract) in [
        (STRANGER, CONTRACT),
        (STRANGER, MIDDLE),
        (BORROWER, MIDDLE),
        (FAR, CONTRACT),
        (NEAR, CONTRACT),
        (PROVIDER, MIDDLE),
        (BORROWER, ContractId([99; 16])),
        (BORROWER, ContractId([0; 16])),
    ] {
        assert!(is_closed(open_raw(end, peer, &secure::header(&contract)).await).await, "{peer} {contract}");
    }
    let header = secure::header(&CONTRACT);
    let mut strange = header;
    strange[0] ^= 1;
    let mut later = header;
    later[5] += 2;
    for garbage in [&strange[..], &later, b"GET / HTTP/1.1\r\nHost: x\r\n\r\n", &[0; 100], &[0xff; 100]] {
        assert!(is_closed(open_raw(end, BORROWER, garbage).await).await);
    }
    let mut short = open_raw(end, BORROWER, &header[..21]).await;
    short.shutdown().await.unwrap();
    assert!(is_closed(short).await);
    assert!(onward.passed(true).is_empty(), "nothing must be forwarded");
    assert!(back.passed(true).is_empty());
    assert!(chain.near.has_heard_nothing());
    chain.borrower.requests(1);
    assert_eq!(chain.borrower.answer(1).await, Ok(done()));
}

#[tokio::test]
async fn data_after_the_header_is_checked_by_the_remote_end() {
    let mut chain = Chain::new();
    let garbage = [&secure::header(&CONTRACT)[..], &[7; 1000]].concat();
    assert!(is_closed(open_raw(&chain.near, BORROWER, &garbage).await).await);
    assert_eq!(chain.near.metered(0).await.streams, 0);
    assert!(chain.provider.has_heard_nothing());
}

#[tokio::test]
async fn a_flood_of_streams_does_not_affect_other_contracts() {
    let mut chain = Chain::new();
    // Contracts of other parties, through the same relay.
    let theirs = ContractId([20; 16]);
    let backing = ContractId([21; 16]);
    let mut stranger = End::under(theirs, STRANGER, Timeouts::default());
    let other = End::under(backing, NodeId([6; 32]), Timeouts::default());
    stranger.reaches(&chain.near);
    chain.near.reaches(&other);
    stranger.tunnels.install(Route { contract: theirs, peer: party(NEAR), ..route(Side::Consumer) });
    chain.near.tunnels.join(junction(theirs, STRANGER, backing, other.fake.me));
    other.tunnels.install(Route { contract: backing, peer: party(NEAR), ..route(Side::Provider) });

    let mut connections = Vec::new();
    for _ in 0..3 {
        connections.push(chain.connection().await);
    }
    let mut flood = Vec::new();
    // The relay can't tell spare streams apart.
    let most = INBOUND + 2 * STANDBY;
    for _ in 0..most {
        flood.push(open_raw(&chain.near, BORROWER, &secure::header(&CONTRACT)).await);
    }
    while chain.near.sum.streams < 3 + most as u32 {
        chain.near.metered_once().await;
    }
    for (peer, contract) in [(BORROWER, CONTRACT), (FAR, MIDDLE)] {
        assert!(
            is_closed(open_raw(&chain.near, peer, &secure::header(&contract)).await).await,
            "the limit must cover both directions"
        );
    }
    chain.borrower.requests(1);
    assert_eq!(chain.borrower.refusal(1).await.code(), Code::Unavailable);
    stranger.requests(2);
    assert_eq!(stranger.answer(2).await, Ok(done()));
    let (mut user, mut workload) = connections.remove(0);
    user.write_all(b"on").await.unwrap();
    user.flush().await.unwrap();
    soon(workload.read_exact(&mut [0; 2])).await.unwrap();

    drop(flood);
    while chain.near.sum.streams > 3 {
        chain.near.metered_once().await;
    }
    chain.borrower.requests(3);
    assert_eq!(chain.borrower.answer(3).await, Ok(done()));
}

impl End {
    /// Waits for one traffic report.
    async fn metered_once(&mut self) {
        match soon(self.events.recv()).await.unwrap() {
            TestEvent::Metered(reading) => self.add(reading),
            other => panic!("unexpected report: {other:?}"),
        }
    }
}

#[tokio::test]
async fn a_closed_relay_forwards_nothing() {
    let mut chain = Chain::new();
    let (mut user, mut workload) = chain.connection().await;
    chain.near.tunnels.close();
    assert!(soon(user.read(&mut [0])).await.is_err());
    assert_eq!(soon(workload.read(&mut [0])).await.unwrap(), 0);
    chain.borrower.requests(1);
    assert_eq!(chain.borrower.refusal(1).await.code(), Code::Unavailable);
    soon(async {
        chain.near.tunnels.0.tasks.close();
        chain.near.tunnels.0.tasks.wait().await;
    })
    .await;
}
