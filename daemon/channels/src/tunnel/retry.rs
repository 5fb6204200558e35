//! Retries while a caller waits.

use std::{pin::pin, time::Duration};

use kernel::{Backoff, Span};
use rear_proto::Code;
use tokio::time::{sleep, timeout};

use super::failure::Failure;

/// A peer that comes back is found within the longest pause.
const BACKOFF: Backoff = Backoff { first: Span::millis(50), longest: Span::millis(500) };
/// The time limit of the first try; it doubles after each timeout. A stream may lead to a crashed node while a new one
/// would succeed.
const FIRST_TIMEOUT: Duration = Duration::from_secs(5);

/// Calls `attempt` until it succeeds, fails for good, or fails after `max_wait` has passed.
pub(super) async fn retry<T, F>(max_wait: Duration, mut attempt: impl FnMut() -> F) -> Result<T, Failure>
where
    F: Future<Output = Result<T, Failure>>,
{
    let mut deadline = pin!(sleep(max_wait));
    let mut pauses = BACKOFF.pauses();
    let mut limit = FIRST_TIMEOUT;
    loop {
        let failure = match timeout(limit, attempt()).await {
            Ok(Ok(reached)) => return Ok(reached),
            Ok(Err(failure)) if !is_retryable(&failure) => return Err(failure),
            Ok(Err(failure)) => failure,
            Err(_) => {
                limit *= 2;
                Failure::Timeout
            }
        };
        tokio::select! {
            biased;
            () = &mut deadline => return Err(failure),
            () = sleep(pauses.after_failure()) => {}
        }
    }
}

/// Repeats `attempt` only while too many streams are opening at once. Unlike [`retry`], it suits a remote end that waits itself.
pub(super) async fn while_busy<T, F>(max_wait: Duration, mut attempt: impl FnMut() -> F) -> Result<T, Failure>
where
    F: Future<Output = Result<T, Failure>>,
{
    let mut pauses = BACKOFF.pauses();
    let mut waited = Duration::ZERO;
    loop {
        match attempt().await {
            Err(Failure::ClosedEarly(_) | Failure::Busy) if waited < max_wait => {}
            result => return result,
        }
        let pause = pauses.after_failure();
        sleep(pause).await;
        waited += pause;
    }
}

/// Returns whether a retry may succeed: after an overload, and after a restart, when a node doesn't know its workloads
/// yet.
fn is_retryable(failure: &Failure) -> bool {
    match failure {
        Failure::NoRouter
        | Failure::Unreachable(_)
        | Failure::ClosedEarly(_)
        | Failure::Busy
        | Failure::Full { .. }
        | Failure::Broken(_)
        | Failure::Timeout => true,
        Failure::Refused(refusal) => {
            let passing = [Code::NotFound, Code::Unavailable, Code::Overloaded, Code::Timeout, Code::Closed];
            passing.contains(&refusal.code())
        }
        Failure::BadMagic
        | Failure::Version(_)
        | Failure::Unauthenticated
        | Failure::TooLarge { .. }
        | Failure::Malformed(_)
        | Failure::Unexpected => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_busy_end_is_tried_again_and_not_forever() {
        let mut results = vec![Ok(()), Err(Failure::Refused(Code::Unavailable.into())), Err(Failure::Busy)];
        let result = while_busy(FIRST_TIMEOUT, || std::future::ready(results.pop().unwrap())).await;
        assert!(matches!(result, Err(Failure::Refused(_))));
        assert!(while_busy(FIRST_TIMEOUT, || async { Err::<(), _>(Failure::Busy) }).await.is_err());
    }
}
