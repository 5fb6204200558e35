//! Logs the warnings that `status` shows to users.

use std::time::Duration;

use daemon_host::host::AgentHandle;
use daemon_views::warnings::warnings;
use tokio::time::{MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;

/// Interval between checks: the log shows a warning within this time.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Logs each warning once, when it appears, until the node shuts down.
pub async fn log_warnings(agent: AgentHandle, stop: CancellationToken) {
    let mut last = Vec::new();
    let mut every = interval(CHECK_INTERVAL);
    every.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            biased;
            () = stop.cancelled() => return,
            _ = every.tick() => {}
        }
        let reading = agent.read(|managers, now| {
            let membership = managers.federation.status(now).map(|own| own.warnings);
            warnings(managers, now, membership.into_iter().flatten())
        });
        let Ok(warnings) = reading.await else { return };
        warnings.iter().filter(|warning| !last.contains(*warning)).for_each(|warning| tracing::warn!("{warning}"));
        last = warnings;
    }
}
