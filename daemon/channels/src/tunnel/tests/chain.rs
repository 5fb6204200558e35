//! A borrower and a provider that don't know each other, with two relays between them.

use futures::FutureExt as _;
use tokio::io::{AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

use super::*;
use crate::tunnel::{
    messages::{self, MAX_MESSAGE, Opening, Purpose},
    secure::{self, Keys, MAX_SEALED},
};

/// The relay of the borrower's domain, and that of the provider's domain.
pub(super) const NEAR: NodeId = NodeId([4; 32]);
pub(super) const FAR: NodeId = NodeId([5; 32]);
/// The contract between the relays, and the one between the far relay and the provider.
pub(super) const MIDDLE: ContractId = ContractId([8; 16]);
pub(super) const LAST: ContractId = ContractId([9; 16]);

/// Borrower – near relay – far relay – provider; each reaches only its neighbours.
pub(super) struct Chain {
    pub(super) borrower: End,
    pub(super) near: End,
    pub(super) far: End,
    pub(super) provider: End,
}

pub(super) const QUICK: Timeouts = Timeouts {
    opening: Duration::from_secs(5),
    proof: Duration::from_secs(15),
    report: Duration::from_millis(1),
    spare: Duration::ZERO,
    near: Duration::from_millis(5),
};

pub(super) fn party(node: NodeId) -> Party {
    Party { node, addresses: Vec::new() }
}

pub(super) fn junction(front: ContractId, buyer: NodeId, back: ContractId, seller: NodeId) -> RelayRoute {
    RelayRoute { front, buyer: party(buyer), back, seller: party(seller), streams: 3 }
}

impl Chain {
    /// Creates the nodes without routers.
    pub(super) fn bare(timeouts: Timeouts) -> Self {
        let chain = Self {
            borrower: End::under(CONTRACT, BORROWER, timeouts),
            near: End::under(CONTRACT, NEAR, timeouts),
            far: End::under(MIDDLE, FAR, timeouts),
            provider: End::under(LAST, PROVIDER, timeouts),
        };
        let Self { borrower, near, far, provider } = &chain;
        for (one, other) in [(borrower, near), (near, far), (far, provider)] {
            one.reaches(other);
            other.reaches(one);
        }
        chain
    }

    pub(super) fn at(timeouts: Timeouts) -> Self {
        let chain = Self::bare(timeouts);
        let Self { borrower, near, far, provider } = &chain;
        borrower.tunnels.install(Route { peer: party(NEAR), ..route(Side::Consumer) });
        near.tunnels.join(junction(CONTRACT, BORROWER, MIDDLE, FAR));
        far.tunnels.join(junction(MIDDLE, NEAR, LAST, PROVIDER));
        provider.tunnels.install(Route { contract: LAST, peer: party(FAR), ..route(Side::Provider) });
        chain
    }

    pub(super) fn new() -> Self {
        Self::at(QUICK)
    }

    /// Returns both ends of a new connection.
    pub(super) async fn connection(&mut self) -> (Box<dyn Stream>, DuplexStream) {
        (self.borrower.opens().await.unwrap(), self.provider.accepts().await)
    }

    /// Removes the router of one of the four nodes.
    fn cut(&self, which: usize) {
        match which {
            0 => self.borrower.tunnels.remove(CONTRACT),
            1 => self.near.tunnels.remove(CONTRACT),
            2 => self.near.tunnels.remove(MIDDLE),
            3 => self.far.tunnels.remove(MIDDLE),
            4 => self.far.tunnels.remove(LAST),
            _ => self.provider.tunnels.remove(LAST),
        }
    }
}

#[tokio::test]
async fn everything_passes_through_two_relays() {
    let Chain { mut borrower, near, far, mut provider } = Chain::new();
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

    assert_eq!(*near.fake.known.lock().unwrap(), [BORROWER, FAR]);
    assert_eq!(*far.fake.known.lock().unwrap(), [NEAR, PROVIDER]);
}

#[tokio::test]
async fn a_relay_can_not_send_requests_of_its_own() {
    let Chain { mut near, .. } = Chain::new();
    for contract in [CONTRACT, MIDDLE] {
        near.tunnels.request(1, contract, message(FabricRequest::Close), Span::secs(600));
        assert_eq!(near.refusal(1).await.code(), Code::Closed);
        near.tunnels.send_module(2, contract, digest_of(b"any"));
        assert_eq!(near.refusal(2).await.code(), Code::Closed);
    }
}

#[tokio::test]
async fn each_direction_ends_by_itself_through_relays() {
    let mut chain = Chain::new();
    for user_ends_first in [true, false] {
        let (mut user, workload) = chain.connection().await;
        let mut workload: Box<dyn Stream> = Box::new(workload);
        let (first, second) = if user_ends_first { (&mut user, &mut workload) } else { (&mut workload, &mut user) };
        first.write_all(b"request").await.unwrap();
        first.shutdown().await.unwrap();
        let mut received = String::new();
        soon(second.read_to_string(&mut received)).await.unwrap();
        assert_eq!(received, "request");
        for _ in 0..3 {
            second.write_all(b"part").await.unwrap();
            second.flush().await.unwrap();
            soon(first.read_exact(&mut [0; 4])).await.unwrap();
        }
        second.shutdown().await.unwrap();
        assert_eq!(soon(first.read(&mut [0])).await.unwrap(), 0);
    }
    let Chain { mut near, mut far, .. } = chain;
    assert_eq!(near.metered(0).await.streams, 0);
    assert_eq!(far.metered(0).await.streams, 0);
}

/// Writes until the stream accepts nothing more, even after all other tasks on this single thread have run.
async fn fill(stream: &mut (impl AsyncWrite + Unpin + ?Sized)) -> usize {
    let mut taken = 0;
    let mut quiet = 0;
    while quiet < 1000 {
        if let Some(written) = stream.write(&[1; 4096]).now_or_never() {
            taken += written.unwrap();
            quiet = 0;
        } else {
            quiet += 1;
            tokio::task::yield_now().await;
        }
    }
    taken
}

/// Maximum number of unread bytes: the buffers of three pipes and the workload's, and a few records at each node.
const UNDER_WAY: usize = 4 * PIPE + 8 * MAX_SEALED;

#[tokio::test]
async fn a_reader_that_stops_stops_its_writer_through_relays() {
    let mut chain = Chain::new();
    for user_writes in [true, false] {
        let (user, workload) = chain.connection().await;
        let workload: Box<dyn Stream> = Box::new(workload);
        let (mut writer, mut reader) = if user_writes { (user, workload) } else { (workload, user) };
        let held = fill(&mut writer).await;
        assert!(held <= UNDER_WAY, "accepted {held} bytes without a reader");
        soon(reader.read_exact(&mut vec![0; 200_000])).await.unwrap();
        let more = fill(&mut writer).await;
        assert!(more > 0, "the writer must continue after a read");
        assert!(held + more <= UNDER_WAY + 200_000);
        // Another stream of the same contract is not affected.
        let (mut other, mut its) = chain.connection().await;
        other.write_all(b"ping").await.unwrap();
        other.flush().await.unwrap();
        soon(its.read_exact(&mut [0; 4])).await.unwrap();
        let mut rest = Vec::new();
        let (ended, read) = soon(async { tokio::join!(writer.shutdown(), reader.read_to_end(&mut rest)) }).await;
        ended.unwrap();
        read.unwrap();
        assert_eq!(200_000 + rest.len(), held + more, "no byte may be lost");
    }
}

#[tokio::test]
async fn a_router_removed_anywhere_ends_the_stream_everywhere() {
    for which in 0..6 {
        for stalled in [false, true] {
            let mut chain = Chain::new();
            let (mut user, mut workload) = chain.connection().await;
            if stalled {
                fill(&mut user).await;
                fill(&mut workload).await;
            }
            chain.cut(which);
            let user = async move { user.read_to_end(&mut Vec::new()).await };
            let workload = async move { workload.read_to_end(&mut Vec::new()).await };
            let user = tokio::spawn(user);
            let workload = tokio::spawn(workload);
            let user = soon(user).await.unwrap();
            let _ = soon(workload).await.unwrap();
            assert!(user.is_err(), "the stream must end with an error: {which}");
            let Chain { mut borrower, mut near, mut far, mut provider } = chain;
            for end in [&mut borrower, &mut near, &mut far, &mut provider] {
                assert_eq!(end.metered(0).await.streams, 0, "{which}");
            }
            borrower.requests(1);
            let code = if which == 0 { Code::Closed } else { Code::Unavailable };
            assert_eq!(borrower.refusal(1).await.code(), code, "{which}");
        }
    }
}

/// The relays drop a stalled stream at once, even if nobody ever reads on.
#[tokio::test]
async fn a_stalled_stream_is_cut_at_a_relay_before_anybody_reads() {
    for (up, down) in [(true, false), (false, true), (true, true)] {
        let mut chain = Chain::new();
        let (mut user, mut workload) = chain.connection().await;
        if up {
            fill(&mut user).await;
        }
        if down {
            fill(&mut workload).await;
        }
        chain.far.tunnels.remove(MIDDLE);
        assert_eq!(chain.far.metered(0).await.streams, 0);
    }
}

#[tokio::test]
async fn a_router_joined_again_keeps_its_streams_unless_it_is_another() {
    let mut chain = Chain::new();
    let (mut user, mut workload) = chain.connection().await;
    let mut moved = junction(MIDDLE, NEAR, LAST, PROVIDER);
    moved.seller.addresses.push("/ip4/192.0.2.1/tcp/1".into());
    chain.far.tunnels.join(moved);
    user.write_all(b"on").await.unwrap();
    user.flush().await.unwrap();
    soon(workload.read_exact(&mut [0; 2])).await.unwrap();
    chain.far.tunnels.join(junction(MIDDLE, NEAR, LAST, STRANGER));
    assert_eq!(soon(workload.read(&mut [0])).await.unwrap(), 0);
    assert!(soon(user.read(&mut [0])).await.is_err());
    // Another junction replaces the old one under both of its contracts.
    chain.far.tunnels.join(junction(MIDDLE, NEAR, ContractId([10; 16]), PROVIDER));
    assert!(chain.far.tunnels.0.routers.destination(LAST, STRANGER).is_none());
    chain.provider.requests(1);
    assert_eq!(chain.provider.refusal(1).await.code(), Code::Unavailable);
}

#[tokio::test]
async fn every_node_counts_the_transferred_bytes() {
    let mut chain = Chain::new();
    let onward = Tap::listening();
    let backward = Tap::listening();
    chain.near.is_tapped(FAR, &onward);
    chain.far.is_tapped(NEAR, &backward);
    let (mut user, mut workload) = chain.connection().await;
    let up = async {
        user.write_all(&[1; 300_000]).await.unwrap();
        user.shutdown().await.unwrap();
        user.read_to_end(&mut Vec::new()).await.unwrap();
    };
    let down = async {
        workload.read_to_end(&mut Vec::new()).await.unwrap();
        workload.write_all(&[2; 50_000]).await.unwrap();
        workload.shutdown().await.unwrap();
    };
    soon(async { tokio::join!(up, down) }).await;
    drop(user);
    let all = |up: &Tap, down: &Tap| TrafficReport {
        up: (up.passed(true).len() + down.passed(false).len()) as u64,
        down: (up.passed(false).len() + down.passed(true).len()) as u64,
        streams: 0,
    };
    let whole = all(&onward, &backward);
    assert!(whole.up > 300_000);
    assert!(whole.down > 50_000);
    for end in [&mut chain.borrower, &mut chain.near, &mut chain.far, &mut chain.provider] {
        soon(end.counts(whole)).await;
    }
    // The provider's side opens this stream, and reads it to the end.
    let (near, other) = duplex(PIPE);
    chain.far.tunnels.accept(PROVIDER, Box::new(other));
    let keys = Keys { secret: SECRETS[1].into(), remote: public(&SECRETS[0]) };
    let mut stream = soon(secure::initiate(near, &keys, &LAST)).await.unwrap();
    messages::write(&mut stream, &Opening::new(Purpose::Fabric, RunNumber(1)), MAX_MESSAGE).await.unwrap();
    messages::write(&mut stream, &message(FabricRequest::Close), MAX_MESSAGE).await.unwrap();
    stream.flush().await.unwrap();
    assert!(matches!(chain.borrower.next_event().await, TestEvent::Request(_)));
    soon(stream.read_to_end(&mut Vec::new())).await.unwrap();
    drop(stream);
    let both = all(&onward, &backward);
    assert!(both.up > whole.up + 48, "{whole:?} {both:?}");
    assert!(both.down > whole.down + 22 + 48, "{whole:?} {both:?}");
    for end in [&mut chain.borrower, &mut chain.near, &mut chain.far] {
        soon(end.counts(both)).await;
    }
}

impl End {
    /// Waits until the reports add up to exactly `all`.
    async fn counts(&mut self, all: TrafficReport) {
        while self.sum != all {
            match self.events.recv().await.unwrap() {
                TestEvent::Metered(reading) => self.add(reading),
                other => panic!("unexpected report: {other:?}"),
            }
            assert!(self.sum.up <= all.up, "{:?} must not exceed {all:?}", self.sum);
            assert!(self.sum.down <= all.down, "{:?} must not exceed {all:?}", self.sum);
        }
    }
}

#[tokio::test]
async fn an_unreachable_next_hop_fails_at_once() {
    let mut chain = Chain::new();
    chain.far.fake.neighbours.lock().unwrap().remove(&PROVIDER);
    chain.borrower.requests(1);
    let refusal = chain.borrower.refusal(1).await;
    assert_eq!(refusal.code(), Code::Unavailable);
    assert!(refusal.text().contains("without a response"), "{refusal}");
    let error = chain.borrower.opens_within(Duration::ZERO).await.err().unwrap();
    assert!(error.to_string().contains("without a response"), "{error}");
    chain.far.reaches(&chain.provider);
    chain.borrower.requests(2);
    assert_eq!(chain.borrower.answer(2).await, Ok(done()));
}

#[tokio::test]
async fn dialling_the_next_hop_times_out() {
    let mut chain = Chain::at(Timeouts { opening: Duration::from_millis(20), ..QUICK });
    chain.far.fake.dial_hangs.store(true, Ordering::Relaxed);
    chain.borrower.requests(1);
    assert_eq!(chain.borrower.refusal(1).await.code(), Code::Unavailable);
    // Removing the router also ends the dialling.
    let mut chain = Chain::at(Timeouts { opening: Duration::from_secs(600), ..QUICK });
    chain.far.fake.dial_hangs.store(true, Ordering::Relaxed);
    chain.borrower.requests(1);
    while chain.far.metered(1).await.streams == 0 {}
    chain.far.tunnels.remove(LAST);
    assert_eq!(chain.borrower.refusal(1).await.code(), Code::Unavailable);
}

#[tokio::test]
async fn the_initiators_timeout_covers_two_relays() {
    let timeouts = Timeouts { opening: Duration::from_secs(600), proof: Duration::from_millis(20), ..QUICK };
    let mut chain = Chain::at(timeouts);
    chain.far.fake.dial_hangs.store(true, Ordering::Relaxed);
    chain.borrower.requests(1);
    assert_eq!(chain.borrower.refusal(1).await.code(), Code::Timeout);
    assert!(
        Timeouts::default().proof >= 3 * Timeouts::default().opening,
        "must be enough for two relays and the remote end"
    );
}
