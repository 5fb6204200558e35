//! Delays the daemon's shutdown while workloads are saving their work, since their connections pass through the daemon.

use std::{collections::BTreeMap, time::Duration};

use agent::{Command, CommandResponse};
use daemon_host::host::AgentHandle;
use futures::future::BoxFuture;
use rear::messages::CommandResponse::Draining;
use system::clock::Stopwatch;
use tokio::time::sleep;

/// Time between two checks of the workloads, which adds little to the time that a container takes to stop.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// After this time, workloads that begin to shut down are no longer awaited: on a busy node, there may always be another one.
const LATEST_BEGINNING: Duration = Duration::from_secs(600);

/// Waits until no workload is shutting down. Each gets at most its grace period, since an engine that hangs never reports an end.
pub fn let_workloads_finish(agent: AgentHandle) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let watch = Stopwatch::start();
        let mut deadlines = BTreeMap::new();
        loop {
            let shutting_down =
                agent.read(|managers, _| managers.vfabric.provider().shutting_down()).await.unwrap_or_default();
            let now = watch.elapsed();
            if deadlines.is_empty() && !shutting_down.is_empty() {
                tracing::warn!(
                    "waiting for workloads to shut down: press Ctrl-C or send SIGINT to stop the daemon at once"
                );
            }
            deadlines = BTreeMap::from_iter(shutting_down.into_iter().map(|(instance, grace)| {
                let new = if now < LATEST_BEGINNING { now + grace.to_std() } else { now };
                let deadline = deadlines.get(&instance).copied().unwrap_or(new);
                (instance, deadline)
            }));
            if deadlines.values().all(|deadline| *deadline <= now) {
                return;
            }
            sleep(CHECK_INTERVAL).await;
        }
    })
}

/// Ends all contracts that this node has sold, and waits until their borrowers have their results and checkpoints.
pub async fn drain(agent: &AgentHandle) {
    while let Ok(CommandResponse::Rear(Draining { left: 1.., .. })) = agent.command(Command::Drain(true)).await {
        sleep(CHECK_INTERVAL).await;
    }
}
