//! The time of a cluster: that of tokio, which a test can pause.

use std::sync::Arc;

use k8s_openapi::jiff::Timestamp;
use kernel::{Span, Time};
use tokio::{task::yield_now, time::Instant};

/// The time that tests start with.
const START: Time = Time(1_800_000_000_000);

/// Returns the current time.
pub type Clock = Arc<dyn Fn() -> Time + Send + Sync>;

/// Returns a clock that always starts with the same time.
pub fn simulated_clock() -> Clock {
    #[allow(clippy::disallowed_methods, reason = "this clock is simulated")]
    let start = Instant::now();
    Arc::new(move || START + Span::millis(start.elapsed().as_millis().try_into().unwrap()))
}

/// Keeps the simulated time still while sockets carry bytes: it moves on whenever all tasks wait.
pub async fn without_time<T>(work: impl Future<Output = T>) -> T {
    let busy = async {
        loop {
            yield_now().await;
        }
    };
    tokio::select! { done = work => done, () = busy => unreachable!() }
}

/// Returns a time as the cluster's objects have it.
pub(crate) fn timestamp(time: Time) -> Timestamp {
    Timestamp::from_millisecond(time.0.try_into().unwrap()).unwrap()
}
