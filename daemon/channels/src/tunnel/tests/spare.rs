//! Spare streams, with which a request needs no new stream.

use super::*;
use crate::tunnel::standby::SPARE_LIFETIME;

fn pair_with_spares() -> (End, End) {
    // Each handshake takes longer than none.
    pair_at(Timeouts { spare: SPARE_LIFETIME, near: Duration::ZERO, ..Timeouts::default() })
}

#[tokio::test(start_paused = true)]
async fn request_needs_no_new_stream_while_a_spare_one_is_there() {
    let (mut consumer, mut provider) = pair_with_spares();
    consumer.requests(1);
    assert!(matches!(provider.next_event().await, TestEvent::Request(_)));
    assert_eq!(consumer.answer(1).await, Ok(done()));
    // A spare stream that is ready doesn't count as open.
    consumer.metered(0).await;
    consumer.fake.dial_hangs.store(true, Ordering::Relaxed);
    consumer.requests(2);
    assert!(matches!(provider.next_event().await, TestEvent::Request(_)));
    assert_eq!(consumer.answer(2).await, Ok(done()));
}

#[tokio::test(start_paused = true)]
async fn spare_streams_are_not_counted_and_end_after_a_while() {
    let (mut consumer, mut provider) = pair_with_spares();
    consumer.requests(1);
    assert!(matches!(provider.next_event().await, TestEvent::Request(_)));
    assert_eq!(consumer.answer(1).await, Ok(done()));
    consumer.metered(0).await;
    tokio::time::advance(SPARE_LIFETIME + Duration::from_secs(1)).await;
    // Without a spare stream, this request waits for a new one.
    consumer.fake.dial_hangs.store(true, Ordering::Relaxed);
    consumer.tunnels.request(2, CONTRACT, message(FabricRequest::Close), Span::secs(5));
    assert_eq!(consumer.refusal(2).await.code(), Code::Timeout);
}

#[tokio::test(start_paused = true)]
async fn stream_of_a_request_serves_the_next_one() {
    // The remote end is near, so no other stream is prepared.
    let (mut consumer, mut provider) = pair_at(Timeouts { spare: SPARE_LIFETIME, ..Timeouts::default() });
    consumer.requests(1);
    assert!(matches!(provider.next_event().await, TestEvent::Request(_)));
    assert_eq!(consumer.answer(1).await, Ok(done()));
    consumer.fake.dial_hangs.store(true, Ordering::Relaxed);
    for id in 2..6 {
        consumer.requests(id);
        assert!(matches!(provider.next_event().await, TestEvent::Request(_)));
        assert_eq!(consumer.answer(id).await, Ok(done()));
    }
}
