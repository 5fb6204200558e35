//! The usage of all remote pods, in the format of a kubelet's `/metrics/resource`.
//!
//! The cluster's metrics server reads it for `kubectl top` and for autoscalers. All virtual nodes have one endpoint, so an annotation
//! gives each a path of its own. Metrics servers before 0.7.0 ignore it, and get all pods for each node.

use std::{collections::BTreeMap, fmt::Write as _, time::Duration};

use futures::{StreamExt as _, stream};
use k8s_openapi::api::core::v1::Pod;
use kernel::Time;
use kube::ResourceExt as _;
use parking_lot::Mutex;
use rear_proto::pod::{ContainerUsage, MAX_USAGE, PodAction, PodCall, PodUsage};
use tokio::{io::AsyncReadExt as _, time::timeout};

use crate::{Context, objects::has_ended, pod_id::PodId, remote_pods::RemotePod};

/// Pods whose providers are asked at once.
const CALLS: usize = 32;
/// Time limit for the usage of a pod: metrics servers wait ten seconds for a node.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// The first processor time of a container, in nanoseconds. Metrics servers leave out pods of which one container has none.
const FIRST_TIME: u64 = 1000;

/// Processor time of containers whose providers tell only the present rate.
#[derive(Debug, Default)]
pub(crate) struct CpuTimes(Mutex<BTreeMap<(PodId, String), CpuTime>>);

#[derive(Debug, Clone, Copy)]
struct CpuTime {
    /// In nanoseconds.
    total: u64,
    at: Time,
}

impl CpuTimes {
    /// Returns the processor time of a container in nanoseconds.
    fn of(&self, now: Time, pod: PodId, usage: &ContainerUsage) -> u64 {
        if let Some(time) = usage.cpu_time {
            return time;
        }
        let mut all = self.0.lock();
        let known = all.entry((pod, usage.name.clone())).or_insert(CpuTime { total: FIRST_TIME, at: now });
        let used = u128::from(usage.cpu_rate) * u128::from(now.since(known.at).0) / 1000;
        *known = CpuTime { total: known.total.saturating_add(u64::try_from(used).unwrap_or(u64::MAX)), at: now };
        known.total
    }

    /// Forgets all other pods.
    fn retain(&self, pods: &[RemotePod]) {
        let mut all = self.0.lock();
        all.retain(|(id, _), _| pods.iter().any(|pod| pod.id == *id));
    }
}

/// Returns the usage of the remote pods whose providers tell it: of one virtual node, or of all.
pub(super) async fn read(context: &Context, node: Option<&str>) -> String {
    let mut pods: Vec<_> = context.pods.all().into_iter().filter(|remote| !has_ended(&remote.pod)).collect();
    context.cpu_times.retain(&pods);
    pods.retain(|remote| node.is_none() || remote.pod.spec.as_ref().and_then(|spec| spec.node_name.as_deref()) == node);
    let usage = |remote: RemotePod| async move {
        let usage = timeout(CALL_TIMEOUT, usage(context, &remote)).await.ok()??;
        Some((remote, usage))
    };
    let known = stream::iter(pods).map(usage).buffer_unordered(CALLS).filter_map(std::future::ready);
    let mut known: Vec<_> = known.collect().await;
    known.sort_by_key(|(remote, _)| (remote.pod.namespace(), remote.pod.name_any()));
    written(context.now(), &context.cpu_times, &known)
}

/// Asks a provider for the usage of a pod.
async fn usage(context: &Context, remote: &RemotePod) -> Option<PodUsage> {
    let call = PodCall { action: PodAction::Usage, upgrade: None };
    let called = context.pool.call(remote.contract, &remote.id.workload(), call).await;
    let (_, stream) = called.inspect_err(|refusal| tracing::debug!(%refusal, "a provider reports no usage")).ok()?;
    let mut text = Vec::new();
    stream.take(MAX_USAGE).read_to_end(&mut text).await.ok()?;
    serde_json::from_slice(&text).ok()
}

fn written(now: Time, times: &CpuTimes, known: &[(RemotePod, PodUsage)]) -> String {
    let mut text = String::new();
    let mut metric = |name: &str, kind: &str, value: &dyn Fn(&RemotePod, &ContainerUsage) -> Option<String>| {
        let _ = writeln!(text, "# TYPE {name} {kind}");
        for (remote, usage) in known {
            let namespace = remote.pod.namespace().unwrap_or_default();
            let pod = remote.pod.name_any();
            for container in &usage.containers {
                let Some(value) = value(remote, container) else { continue };
                let name_of = &container.name;
                let _ = writeln!(
                    text,
                    "{name}{{container={name_of:?},namespace={namespace:?},pod={pod:?}}} {value} {}",
                    now.0
                );
            }
        }
    };
    metric("container_cpu_usage_seconds_total", "counter", &|remote, container| {
        let nanos = times.of(now, remote.id, container);
        Some(format!("{}.{:09}", nanos / 1_000_000_000, nanos % 1_000_000_000))
    });
    metric("container_memory_working_set_bytes", "gauge", &|_, container| Some(container.memory.to_string()));
    metric("container_start_time_seconds", "gauge", &|remote, container| started(&remote.pod, &container.name));
    text.push_str("# TYPE resource_scrape_error gauge\nresource_scrape_error 0\n");
    text
}

/// Returns the time at which a container has started, in seconds.
fn started(pod: &Pod, container: &str) -> Option<String> {
    let mut containers = pod.status.iter().flat_map(|status| status.container_statuses.iter().flatten());
    let state = containers.find(|status| status.name == container)?.state.as_ref()?;
    Some(state.running.as_ref()?.started_at.as_ref()?.0.as_second().to_string())
}

#[cfg(test)]
mod tests {
    use kernel::{IntentId, Span};

    use super::*;

    #[test]
    fn rate_adds_up_to_processor_time() {
        let times = CpuTimes::default();
        let pod = PodId(IntentId([1; 16]));
        let start = Time(1_000_000);
        let usage = |cpu_rate| ContainerUsage { name: "main".to_owned(), cpu_rate, ..ContainerUsage::default() };
        assert_eq!(times.of(start, pod, &usage(500)), 1000);
        assert_eq!(times.of(start + Span::secs(10), pod, &usage(500)), 6000);
        assert_eq!(times.of(start + Span::secs(20), pod, &usage(100)), 7000);
        let counted = ContainerUsage { cpu_time: Some(7), ..usage(0) };
        assert_eq!(times.of(start, pod, &counted), 7);
    }
}
