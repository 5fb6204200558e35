//! Requests inside a handshake.

use rear_proto::workload::Status;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::{
    chain::{Chain, FAR, QUICK},
    *,
};
use crate::tunnel::{
    secure::{Keys, Kind},
    zero_rtt::seal,
};

fn peering() -> FabricRequestMessage {
    message(FabricRequest::open(CONTRACT))
}

fn running() -> FabricRequestMessage {
    message(status(Status::Running))
}

/// Sends a request, and checks that it arrives once and gets its response.
async fn exchange(from: &mut End, to: &mut End, request: FabricRequestMessage) {
    from.tunnels.request(1, from.fake.contract, request.clone(), Span::secs(600));
    assert!(matches!(to.next_event().await, TestEvent::Request(arrived) if arrived == request));
    assert_eq!(from.answer(1).await, Ok(done()));
    assert!(to.has_heard_nothing());
}

fn has_served(end: &End) -> bool {
    end.tunnels.0.routers.of(&end.fake.contract).unwrap().zero_rtt.has_served()
}

/// Returns whether an end responds to a stream with these bytes.
async fn is_answered(end: &End, from: NodeId, hello: &[u8]) -> bool {
    let (mut local, remote) = duplex(PIPE);
    end.tunnels.accept(from, Box::new(remote));
    local.write_all(hello).await.unwrap();
    soon(local.read_to_end(&mut Vec::new())).await.unwrap() > 0
}

/// Starts a spare stream whose handshake never ends.
async fn hold_spare_stream(borrower: &End) {
    borrower.fake.dial_hangs.store(true, Ordering::Relaxed);
    borrower.tunnels.expect_request(&CONTRACT);
    tokio::task::yield_now().await;
    borrower.fake.dial_hangs.store(false, Ordering::Relaxed);
}

#[tokio::test(start_paused = true)]
async fn distant_ends_wait_for_no_handshake_before_the_peering_and_the_first_status() {
    let Chain { mut borrower, near: _near, far: _far, mut provider } = Chain::at(QUICK);
    hold_spare_stream(&borrower).await;
    exchange(&mut borrower, &mut provider, peering()).await;
    assert!(has_served(&provider));
    assert!(!has_served(&borrower));
    for _ in 0..2 {
        exchange(&mut provider, &mut borrower, running()).await;
    }
    assert!(has_served(&borrower));
}

#[tokio::test(start_paused = true)]
async fn near_ends_use_ordinary_streams() {
    let (mut borrower, mut provider) = pair();
    borrower.tunnels.expect_request(&CONTRACT);
    exchange(&mut borrower, &mut provider, peering()).await;
    exchange(&mut provider, &mut borrower, running()).await;
    assert!(!has_served(&provider));
    assert!(!has_served(&borrower));
}

#[tokio::test(start_paused = true)]
async fn a_request_takes_an_ordinary_stream_if_a_relay_closes_its_own() {
    let Chain { mut borrower, near: _near, far, mut provider } = Chain::at(QUICK);
    hold_spare_stream(&borrower).await;
    exchange(&mut borrower, &mut provider, peering()).await;
    let is_zero_rtt = |part: &[u8]| part[..6] == Kind::ZeroRtt.header(&CONTRACT)[..6];
    let closing = Tap::new(move |at, part| vec![if at.part == 0 && is_zero_rtt(&part) { Vec::new() } else { part }]);
    provider.is_tapped(FAR, &closing);
    exchange(&mut provider, &mut borrower, running()).await;
    assert!(is_zero_rtt(&closing.passed(true)));
    assert!(!has_served(&borrower));
    drop(far);
}

#[tokio::test(start_paused = true)]
async fn the_agent_hears_of_no_replayed_handshake_and_of_no_other_request_in_one() {
    let (_borrower, mut provider) = pair();
    let hello = |secret: [u8; 32], request: &FabricRequestMessage| {
        let keys = Keys { secret: secret.into(), remote: public(&SECRETS[1]) };
        let sealed = seal(&mut keys.handshake(Kind::ZeroRtt, &[], true).unwrap(), request).unwrap();
        [&Kind::ZeroRtt.header(&CONTRACT)[..], &sealed].concat()
    };
    let liqo = "alpha".to_owned().try_into().ok();
    let for_liqo = message(FabricRequest::ResourceRequest(ResourceRequest { contract: CONTRACT, liqo }));
    for other in [message(FabricRequest::Close), for_liqo, running()] {
        assert!(!is_answered(&provider, BORROWER, &hello(SECRETS[0], &other)).await);
    }
    assert!(!is_answered(&provider, BORROWER, &hello([13; 32], &peering())).await, "a stranger has no key");
    assert!(provider.has_heard_nothing());
    let first = hello(SECRETS[0], &peering());
    assert!(is_answered(&provider, BORROWER, &first).await);
    assert!(matches!(provider.next_event().await, TestEvent::Request(_)));
    assert!(!is_answered(&provider, BORROWER, &first).await);
    assert!(provider.has_heard_nothing());
}

#[tokio::test(start_paused = true)]
async fn only_a_running_status_of_the_current_peering_is_served() {
    let peered = async || {
        let (mut borrower, mut provider) = pair();
        hold_spare_stream(&borrower).await;
        exchange(&mut borrower, &mut provider, peering()).await;
        (borrower, provider)
    };
    let hello = |provider: &End, request: &FabricRequestMessage| {
        let router = provider.tunnels.0.routers.of(&CONTRACT).unwrap();
        let sealed = seal(&mut router.zero_rtt.handshake(&router.keys, true).unwrap(), request).unwrap();
        [&Kind::ZeroRtt.header(&CONTRACT)[..], &sealed].concat()
    };
    let recorded = hello(&peered().await.1, &running());
    assert!(!is_answered(&pair().0, PROVIDER, &recorded).await, "the consumer has restarted");
    let (borrower, provider) = peered().await;
    assert!(!is_answered(&borrower, PROVIDER, &recorded).await, "both have restarted");
    let ended = message(status(Status::Stopped));
    assert!(!is_answered(&borrower, PROVIDER, &hello(&provider, &ended)).await);
    assert!(is_answered(&borrower, PROVIDER, &hello(&provider, &running())).await);
}
