//! The usage of a pod's containers, from the counters of the engine, or else of the kernel.
//!
//! | file | contents |
//! |---|---|
//! | `cgroups.rs` | reads the control groups of containers |
//! | `memory_kills.rs`, `memory_pressure.rs` | reports kills for lack of memory; whether the machine has run out of it |
//! | `outside_use.rs`, `totals.rs` | what other programs use; the counters of the whole machine |

pub(crate) mod cgroups;
pub(crate) mod memory_kills;
mod memory_pressure;
pub(crate) mod outside_use;
mod totals;

use bollard::models::ContainerStatsResponse;
use bollard::query_parameters::StatsOptionsBuilder;
use driver::{CallError, Stream, text_answer};
use futures::TryStreamExt as _;
use futures::future::join_all;
use rear_proto::pod::{ContainerUsage, PodAnswer, PodUsage, UsedGpu};

use crate::engine::Engine;
use crate::gpu::assignment;
use crate::pod::Workload;

impl Engine {
    /// Returns the usage of a container; `None` if it doesn't run.
    pub(super) async fn usage(&self, name: &str) -> Option<ContainerUsage> {
        let options = StatsOptionsBuilder::default().stream(false).one_shot(true).build();
        let stats = std::pin::pin!(self.docker.stats(name, Some(options))).try_next().await;
        if let Some(usage) = stats.ok().flatten().and_then(of) {
            return Some(usage);
        }
        let id = self
            .inspect(name)
            .await
            .ok()
            .filter(|container| container.state.as_ref().is_some_and(|state| state.running == Some(true)))?
            .id?;
        tokio::task::spawn_blocking(move || cgroups::usage(&id)).await.ok()?
    }

    /// Returns the usage of a pod that has outlived an earlier run of the node, as JSON.
    pub(super) async fn usage_of_leftover(&self, id: &str) -> Result<(PodAnswer, Box<dyn Stream>), CallError> {
        let parts = self.marked_parts(id).await.ok().filter(|parts| parts.runs()).ok_or(CallError::Unavailable)?;
        let found = join_all(parts.members.iter().map(|name| self.usage(name))).await;
        answer(&PodUsage { containers: found.into_iter().flatten().collect() })
    }
}

impl Workload {
    /// Returns the usage of the pod as JSON.
    pub(super) async fn usage(&self) -> Result<(PodAnswer, Box<dyn Stream>), CallError> {
        let mut usage = PodUsage::default();
        let of_pod = self.claims.of(&self.spec.id).await;
        let names: Vec<_> = self.spec.pod.all_containers().map(|container| self.name_of(container)).collect();
        // Older engines take a second for each answer.
        let found = join_all(names.iter().map(|name| self.engine.usage(name))).await;
        for (number, (container, found)) in self.spec.pod.all_containers().zip(found).enumerate() {
            let own = assignment::of_container(&self.spec, &of_pod, number);
            let gpus = self.gpus.borrow().iter().filter(|gpu| gpu.is_among(&own)).map(UsedGpu::from).collect();
            usage.containers.extend(found.map(|found| ContainerUsage { name: container.name.clone(), gpus, ..found }));
        }
        answer(&usage)
    }
}

fn answer(usage: &PodUsage) -> Result<(PodAnswer, Box<dyn Stream>), CallError> {
    Ok(text_answer(200, serde_json::to_vec(usage).map_err(|_| CallError::Invalid)?))
}

fn of(stats: ContainerStatsResponse) -> Option<ContainerUsage> {
    let memory = stats.memory_stats.unwrap_or_default();
    let parts = memory.stats.unwrap_or_default();
    // The second name is that of cgroups v1.
    let cached = ["inactive_file", "total_inactive_file"].iter().find_map(|name| parts.get(*name)).copied();
    cgroups::counted(stats.cpu_stats?.cpu_usage?.total_usage?, memory.usage, cached)
}
