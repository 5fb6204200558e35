//! Spare streams, with which a request needs no new stream.

use rear_proto::extensions::{Extended as _, opening};
use tokio::io::AsyncWriteExt as _;

use super::*;
use crate::tunnel::{
    connect,
    messages::{self, MAX_MESSAGE, Opening, Purpose, Verdict},
    standby::SPARE_LIFETIME,
};

const MOMENT: Duration = Duration::from_millis(1);

fn pair_with_spares() -> (End, End) {
    pair_at(Timeouts { spare: SPARE_LIFETIME, ..Timeouts::default() })
}

/// Lets virtual time pass, and returns whether a request then succeeds without a new stream.
async fn has_spare_after(pause: Duration, end: &mut End) -> bool {
    tokio::time::sleep(pause).await;
    end.fake.dial_hangs.store(true, Ordering::Relaxed);
    end.requests(9);
    tokio::time::timeout(MOMENT, end.answer(9)).await == Ok(Ok(done()))
}

#[tokio::test(start_paused = true)]
async fn spare_stream_serves_the_first_request_until_it_expires() {
    for (pause, is_there) in [(MOMENT, true), (SPARE_LIFETIME, true), (SPARE_LIFETIME * 2, false)] {
        let (mut consumer, _provider) = pair_with_spares();
        consumer.tunnels.expect_request(&CONTRACT);
        assert_eq!(has_spare_after(pause, &mut consumer).await, is_there, "{pause:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_distant_end_gets_further_spare_streams() {
    for is_far in [false, true] {
        let (mut consumer, _provider) = pair_with_spares();
        consumer.tunnels.0.routers.of(&CONTRACT).unwrap().is_far.store(is_far, Ordering::Relaxed);
        consumer.requests(1);
        assert_eq!(consumer.answer(1).await, Ok(done()));
        consumer.tunnels.expect_request(&CONTRACT);
        assert_eq!(has_spare_after(MOMENT, &mut consumer).await, is_far);
    }
}

#[tokio::test(start_paused = true)]
async fn spare_stream_is_not_counted_and_its_refusal_fails_no_request() {
    let (mut consumer, provider) = pair_with_spares();
    provider.tunnels.0.routers.of(&CONTRACT).unwrap().standby.close();
    consumer.tunnels.expect_request(&CONTRACT);
    tokio::time::timeout(Timeouts::default().opening / 3, consumer.metered(0)).await.unwrap();
    tokio::time::sleep(Timeouts::default().opening).await;
    consumer.requests(1);
    assert_eq!(consumer.answer(1).await, Ok(done()));
}

#[tokio::test(start_paused = true)]
async fn provider_keeps_the_stream_of_a_request_for_a_customer_of_version_0_3() {
    let (consumer, _provider) = pair_with_spares();
    let state = &consumer.tunnels.0;
    let router = state.routers.of(&CONTRACT).unwrap();
    let stream = connect::open(state, &router, None).await.unwrap();
    let mut stream = connect::prove(state, &router, stream).await.unwrap();
    let mut keeping = Opening::from(Purpose::Fabric);
    keeping.mark(opening::KEEPS);
    for _ in 0..3 {
        messages::write(&mut stream, &keeping, MAX_MESSAGE).await.unwrap();
        messages::write(&mut stream, &message(FabricRequest::Close), MAX_MESSAGE).await.unwrap();
        stream.flush().await.unwrap();
        assert_eq!(messages::read::<FabricResponseMessage>(&mut stream, MAX_MESSAGE).await.unwrap(), done());
        assert_eq!(messages::verdict(&mut stream).await.unwrap(), Verdict::Go);
    }
}
