//! Requests between the two ends, and access to them.

use tokio::io::AsyncWriteExt as _;

use super::*;
use crate::tunnel::{
    messages::{self, MAX_MESSAGE, Opening, Purpose},
    secure::{self, Keys},
};

#[tokio::test]
async fn requests_are_answered_in_both_directions() {
    let (mut borrower, mut provider) = pair();
    let request = FabricRequest::open(CONTRACT);
    borrower.tunnels.request(1, CONTRACT, message(request.clone()), Span::secs(30));
    assert!(matches!(provider.next_event().await, TestEvent::Request(received) if received == message(request)));
    assert_eq!(borrower.answer(1).await, Ok(done()));
    provider.requests(2);
    assert!(matches!(borrower.next_event().await, TestEvent::Request(_)));
    assert_eq!(provider.answer(2).await, Ok(done()));
}

#[tokio::test]
async fn many_concurrent_requests_are_all_answered() {
    let (mut borrower, _provider) = pair();
    for id in 0..50 {
        borrower.requests(id);
    }
    let mut answered = Vec::new();
    while answered.len() < 50 {
        if let TestEvent::Response(id, response) = borrower.next_event().await {
            assert_eq!(response, Ok(done()));
            answered.push(id);
        }
    }
    answered.sort_unstable();
    assert_eq!(answered, (0..50).collect::<Vec<_>>());
}

#[tokio::test]
async fn the_agents_refusal_is_returned() {
    let (mut borrower, _provider) = pair();
    let leave = message(undeploy("web".into()));
    borrower.tunnels.request(1, CONTRACT, leave, Span::secs(30));
    let FabricResponse::Refused(refusal) = borrower.answer(1).await.unwrap().answer else {
        panic!("the request must be refused")
    };
    assert_eq!((refusal.code(), refusal.text().as_str()), (Code::NotFound, "web"));
}

#[tokio::test]
async fn a_request_over_its_limits_is_refused_before_the_agent() {
    let (mut borrower, mut provider) = pair();
    let leave = message(undeploy("not a label".into()));
    borrower.tunnels.request(1, CONTRACT, leave, Span::secs(30));
    let FabricResponse::Refused(refusal) = borrower.answer(1).await.unwrap().answer else {
        panic!("the request must be refused")
    };
    assert_eq!(refusal.code(), Code::Malformed);
    let long = message(undeploy("x".repeat(300 << 10)));
    borrower.tunnels.request(2, CONTRACT, long, Span::secs(30));
    assert_eq!(borrower.refusal(2).await.code(), Code::TooLarge);
    assert!(provider.has_heard_nothing());
}

#[tokio::test]
async fn a_request_of_a_later_version_is_refused() {
    let (_borrower, mut provider) = pair();
    let (near, far) = duplex(PIPE);
    provider.tunnels.accept(BORROWER, Box::new(far));
    let keys = Keys { secret: SECRETS[0].into(), remote: public(&SECRETS[1]) };
    let mut stream = soon(secure::initiate(near, &keys, &CONTRACT)).await.unwrap();
    messages::write(&mut stream, &Opening::new(Purpose::Fabric, RunNumber(1)), MAX_MESSAGE).await.unwrap();
    let unknown_request = vec![99u8, 0, 0];
    messages::write(&mut stream, &unknown_request, MAX_MESSAGE).await.unwrap();
    stream.flush().await.unwrap();

    let response: FabricResponseMessage = soon(messages::read(&mut stream, MAX_MESSAGE)).await.unwrap();
    let FabricResponse::Refused(refusal) = response.answer else { panic!("the request must be refused") };
    assert_eq!(refusal.code(), Code::UnsupportedVersion);
    assert!(provider.has_heard_nothing());
}

#[tokio::test]
async fn an_end_without_the_contract_closes_the_stream_without_a_response() {
    let (mut borrower, mut provider) = strangers(Timeouts::default());
    borrower.requests(1);
    assert_eq!(borrower.refusal(1).await.code(), Code::Closed, "must fail without a router");
    borrower.tunnels.install(route(Side::Consumer));
    borrower.requests(2);
    let refusal = borrower.refusal(2).await;
    assert_eq!(refusal.code(), Code::Unavailable);
    assert!(refusal.text().contains("does not know this contract"), "{refusal}");
    assert!(provider.has_heard_nothing());
    // Once the provider has the router, it answers the same request.
    provider.tunnels.install(route(Side::Provider));
    borrower.requests(3);
    assert_eq!(borrower.answer(3).await, Ok(done()));
}

#[tokio::test]
async fn another_peer_gets_no_response_even_with_the_right_key() {
    let (mut borrower, mut provider) = pair();
    let mut stranger = End::new(STRANGER, Timeouts::default());
    stranger.reaches(&provider);
    stranger.tunnels.install(route(Side::Consumer));
    stranger.requests(1);
    assert_eq!(stranger.refusal(1).await.code(), Code::Unavailable);
    // The right peer with another key gets no answer either.
    borrower.tunnels.install(Route { secret: [99; 32], ..route(Side::Consumer) });
    borrower.requests(2);
    assert_eq!(borrower.refusal(2).await.code(), Code::Unavailable);
    assert!(provider.has_heard_nothing());
}

#[tokio::test]
async fn a_request_without_an_answer_ends_at_its_deadline_at_both_ends() {
    let (mut borrower, mut provider) = pair();
    provider.fake.is_silent.store(true, Ordering::Relaxed);
    borrower.tunnels.request(1, CONTRACT, message(FabricRequest::Close), Span::millis(300));
    assert!(matches!(provider.next_event().await, TestEvent::Request(_)));
    assert_eq!(borrower.refusal(1).await.code(), Code::Timeout);
    assert!(matches!(provider.next_event().await, TestEvent::Forgotten));
}

#[tokio::test]
async fn removing_a_router_ends_pending_requests_at_both_ends() {
    let (mut borrower, mut provider) = pair();
    provider.fake.is_silent.store(true, Ordering::Relaxed);
    borrower.requests(1);
    assert!(matches!(provider.next_event().await, TestEvent::Request(_)));
    provider.tunnels.remove(CONTRACT);
    assert!(matches!(provider.next_event().await, TestEvent::Forgotten));
    assert_eq!(
        borrower.refusal(1).await.code(),
        Code::Timeout,
        "must count as a timeout: the remote end may have acted on the request"
    );
    borrower.requests(2);
    assert_eq!(borrower.refusal(2).await.code(), Code::Unavailable);
    borrower.tunnels.remove(CONTRACT);
    borrower.requests(3);
    assert_eq!(borrower.refusal(3).await.code(), Code::Closed);
}

#[tokio::test]
async fn an_unreachable_peer_is_reported() {
    let mut borrower = End::new(BORROWER, Timeouts::default());
    borrower.tunnels.install(route(Side::Consumer));
    borrower.requests(1);
    let refusal = borrower.refusal(1).await;
    assert_eq!((refusal.code(), refusal.text().as_str()), (Code::Unavailable, "unknown peer"));
}

#[tokio::test]
async fn a_silent_initiator_times_out() {
    use tokio::io::AsyncReadExt as _;
    let provider = End::new(PROVIDER, Timeouts { opening: Duration::from_millis(20), ..Timeouts::default() });
    provider.tunnels.install(route(Side::Provider));
    let (mut local, remote) = duplex(PIPE);
    provider.tunnels.accept(BORROWER, Box::new(remote));
    assert_eq!(soon(local.read(&mut [0])).await.unwrap(), 0, "must be closed without a response");
}

#[tokio::test]
async fn closed_tunnels_refuse_requests() {
    let (mut borrower, mut provider) = pair();
    provider.fake.is_silent.store(true, Ordering::Relaxed);
    borrower.requests(1);
    assert!(matches!(provider.next_event().await, TestEvent::Request(_)));
    borrower.tunnels.close();
    assert_eq!(borrower.refusal(1).await.code(), Code::Closed);
    borrower.requests(2);
    assert_eq!(borrower.refusal(2).await.code(), Code::Closed);
    soon(async {
        borrower.tunnels.0.tasks.close();
        borrower.tunnels.0.tasks.wait().await;
    })
    .await;
}
