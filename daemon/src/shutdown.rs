//! Delays the daemon's shutdown while workloads are saving their work, since their connections pass through the daemon.

use std::time::Duration;

use daemon_host::host::AgentHandle;
use futures::future::BoxFuture;
use tokio::time::{sleep, timeout};

/// Time between two checks of the workloads, which adds little to the time that a container takes to stop.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Waits for the workloads that are shutting down now, for at most their grace periods.
pub fn let_workloads_finish(agent: AgentHandle) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let shutting_down =
            async || agent.read(|managers, _| managers.vfabric.shutting_down()).await.unwrap_or_default();
        let awaited = shutting_down().await;
        let Some(longest) = awaited.iter().map(|(_, time)| *time).max() else { return };
        tracing::warn!(
            workloads = awaited.len(),
            "waiting up to {longest} for workloads to shut down: repeat the signal to stop the daemon at once"
        );
        let finished = async {
            while shutting_down().await.iter().any(|(instance, _)| awaited.iter().any(|(it, _)| it == instance)) {
                sleep(CHECK_INTERVAL).await;
            }
        };
        // An engine that hangs never reports their end.
        let _ = timeout(longest.to_std(), finished).await;
    })
}
