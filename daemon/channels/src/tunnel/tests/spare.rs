//! Spare streams, with which a request needs no new stream.

use super::*;
use crate::tunnel::standby::SPARE_LIFETIME;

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
        let (mut borrower, _provider) = pair_with_spares();
        borrower.tunnels.expect_request(&CONTRACT);
        assert_eq!(has_spare_after(pause, &mut borrower).await, is_there, "{pause:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_distant_end_gets_further_spare_streams() {
    for is_far in [false, true] {
        let (mut borrower, _provider) = pair_with_spares();
        borrower.tunnels.0.routers.of(&CONTRACT).unwrap().is_far.store(is_far, Ordering::Relaxed);
        borrower.requests(1);
        assert_eq!(borrower.answer(1).await, Ok(done()));
        borrower.tunnels.expect_request(&CONTRACT);
        assert_eq!(has_spare_after(MOMENT, &mut borrower).await, is_far);
    }
}

#[tokio::test(start_paused = true)]
async fn spare_stream_is_not_counted_and_its_refusal_fails_no_request() {
    let (mut borrower, provider) = pair_with_spares();
    provider.tunnels.0.routers.of(&CONTRACT).unwrap().standby.close();
    borrower.tunnels.expect_request(&CONTRACT);
    tokio::time::timeout(Timeouts::default().opening / 3, borrower.metered(0)).await.unwrap();
    tokio::time::sleep(Timeouts::default().opening).await;
    borrower.requests(1);
    assert_eq!(borrower.answer(1).await, Ok(done()));
}
