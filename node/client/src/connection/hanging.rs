//! Limits the wait for a daemon that hangs. A request may take any time, as long as the daemon responds to others.

use std::{sync::OnceLock, time::Duration};

use kernel::Span;
use reqwest::RequestBuilder;

use crate::{Reporter, error::Unresponsive, events::Event};

/// The default limit of a wait: enough for an upgrade, or for a start with a large ledger.
const OUTAGE_TIMEOUT: Span = Span::secs(600);
/// The environment variable with another limit.
const LIMIT_VARIABLE: &str = "TOMBOLO_DAEMON_WAIT";
/// Most requests are over before the first check.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// How long a command waits for a daemon that doesn't respond.
pub(super) fn outage_limit(reporter: &dyn Reporter) -> Span {
    static LIMIT: OnceLock<Span> = OnceLock::new();
    *LIMIT.get_or_init(|| {
        let chosen = std::env::var(LIMIT_VARIABLE).ok().filter(|text| !text.is_empty());
        chosen.map_or(Ok(OUTAGE_TIMEOUT), |text| text.parse()).unwrap_or_else(|_| {
            reporter
                .report(Event::Note(&format!("{LIMIT_VARIABLE} is ignored: set it to a duration such as 30s or 8h")));
            OUTAGE_TIMEOUT
        })
    })
}

/// Repeats a request until it gets neither a response nor an error.
pub(super) async fn until_hung(
    check: impl Fn() -> anyhow::Result<RequestBuilder>,
    reporter: &dyn Reporter,
) -> Unresponsive {
    loop {
        stay_awake(CHECK_INTERVAL).await;
        let limit = outage_limit(reporter).to_std().max(CHECK_INTERVAL);
        tokio::select! {
            _ = async { anyhow::Ok(check()?.send().await) } => {}
            () = stay_awake(limit) => return Unresponsive(CHECK_INTERVAL + limit),
        }
    }
}

/// Waits until this process has been awake for some time. On some systems, the clock of timers keeps running during sleep.
pub(super) async fn stay_awake(time: Duration) {
    for _ in 0..time.as_secs() {
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn sleep_of_the_machine_does_not_use_up_a_timeout() {
        let mut timeout = Box::pin(stay_awake(CHECK_INTERVAL));
        assert!((&mut timeout).now_or_never().is_none());
        tokio::time::advance(CHECK_INTERVAL * 100).await;
        assert!(tokio::time::timeout(CHECK_INTERVAL / 2, &mut timeout).await.is_err());
        assert!(tokio::time::timeout(CHECK_INTERVAL, timeout).await.is_ok());
    }
}
