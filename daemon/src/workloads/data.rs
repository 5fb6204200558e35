//! Passes news and orders about the data of workloads between the driver and the agent.

use std::{
    collections::BTreeMap,
    sync::{Arc, Weak},
    time::Duration,
};

use agent::Event;
use daemon_channels::backends::Backends;
use daemon_host::host::AgentHandle;
use driver::data::{BackendError, ContainerFiles, DataReport, Halted};
use kernel::{Backoff, Span};
use tokio::time::{Interval, MissedTickBehavior};
use vfabric::messages::{Instance, Keep, RuntimeEvent};

/// Time between two looks at the sizes of pods. Drivers measure them about as often.
const REPORT_INTERVAL: Duration = Duration::from_secs(10);
/// First and longest pause before a request that the engine or the cluster has failed is repeated.
const RETRY_BACKOFF: Backoff = Backoff { first: Span::secs(1), longest: Span::secs(15) };

/// Sends the driver's reports on the data of its pods to the agent.
pub(super) struct Reports {
    /// Weak, because the driver's queue of events closes only when the driver is dropped.
    backends: Weak<Backends>,
    agent: AgentHandle,
    sent: BTreeMap<Instance, DataReport>,
    interval: Interval,
}

impl Reports {
    pub(super) fn new(backends: Weak<Backends>, agent: AgentHandle) -> Self {
        let mut interval = tokio::time::interval(REPORT_INTERVAL);
        interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self { backends, agent, sent: BTreeMap::new(), interval }
    }

    /// Completes when it is time to look for changes; never while there are no pods.
    pub(super) async fn due(&mut self) {
        if self.sent.is_empty() {
            std::future::pending::<()>().await;
        }
        self.interval.tick().await;
    }

    pub(super) async fn send(&mut self, instance: &Instance) {
        let Some(report) = self.latest(instance) else { return };
        self.sent.insert(instance.clone(), report.clone());
        let _ = self.agent.send_event(Event::Runtime(RuntimeEvent::Data { instance: instance.clone(), report })).await;
    }

    pub(super) async fn send_changed(&mut self) {
        for (instance, before) in std::mem::take(&mut self.sent) {
            if self.latest(&instance).as_ref() == Some(&before) {
                self.sent.insert(instance, before);
            } else {
                self.send(&instance).await;
            }
        }
    }

    fn latest(&self, instance: &Instance) -> Option<DataReport> {
        self.backends.upgrade()?.for_pods().data(&instance.to_string())
    }
}

/// Tells the agent which instances have data, so that it can keep those that it doesn't know.
pub(super) async fn report_stored(backends: Arc<Backends>, agent: AgentHandle) {
    if let Some(ids) = retry(&agent, "list the data of workloads", || backends.with_data()).await {
        let instances = ids.iter().filter_map(|id| Instance::parse(id)).collect();
        let _ = agent.send_event(Event::Runtime(RuntimeEvent::Stored { instances })).await;
    }
}

/// Stops an instance, and deletes its data if `keep` has a reason for that. Returns `None` if the node shuts down first.
pub(super) async fn stop(
    backends: &Backends,
    agent: &AgentHandle,
    instance: &Instance,
    grace: Span,
    keep: Keep,
) -> Option<Halted> {
    let id = instance.to_string();
    let files = if keep >= Keep::Wanted { ContainerFiles::Keep } else { ContainerFiles::Remove };
    let mut halted =
        retry(agent, &format!("stop workload {id}"), || backends.of(&id).stop(&id, grace.to_std(), files)).await?;
    if let Some(reason) = keep.deletion()
        && halted.data.take().is_some()
    {
        retry(agent, &format!("delete the data of workload {id}"), || backends.for_pods().delete_data(&id, reason))
            .await?;
    }
    Some(halted)
}

/// Repeats a request until it succeeds or the node shuts down.
async fn retry<T, F>(agent: &AgentHandle, action: &str, request: impl Fn() -> F) -> Option<T>
where
    F: Future<Output = Result<T, BackendError>>,
{
    let mut pauses = RETRY_BACKOFF.pauses();
    loop {
        match request().await {
            Ok(value) => return Some(value),
            Err(error) => tracing::warn!(%error, "cannot {action} (will retry)"),
        }
        tokio::select! {
            () = tokio::time::sleep(pauses.after_failure()) => {}
            () = agent.closed() => return None,
        }
    }
}
