//! `GET /v1/intents/{id}/gpus`: the use of an intent's GPUs, as their providers measure it.

use std::time::Duration;

use agent::Managers;
use daemon_channels::tunnel::{PodPlace, Tunnels};
use daemon_http::{body::Path, problem::Problem};
use futures::future::join_all;
use kernel::IntentId;
use rear_proto::{local::Placement, pod::ContainerUsage};

use crate::{State, answer::Answer, schema::ReplicaGpu, tables::resolve};

/// Time for the answer of a provider: people wait for it.
const TIMEOUT: Duration = Duration::from_secs(3);

pub(crate) async fn of_intent(state: State, Path(id): Path<String>) -> Answer<Vec<ReplicaGpu>> {
    let id = resolve::intent(&state, &id).await?;
    let here =
        state.0.surroundings.as_ref().ok_or_else(|| Problem::not_found("networking is not available on this node"))?;
    let replicas = state.0.agent.read(move |managers, _| with_gpus(managers, &id)).await?;
    let asked = replicas.into_iter().map(|(workload, place)| of_replica(&here.tunnels, workload, place));
    Ok(axum::Json(join_all(asked).await.concat()))
}

/// Returns the replicas that have GPUs and a place.
fn with_gpus(managers: &Managers, id: &IntentId) -> Vec<(String, PodPlace)> {
    let needs = managers.orchestrator.needs(id);
    let has_gpus = |name: &str| needs.iter().any(|need| need.replica == name && !need.selector.need().gpu.is_zero());
    let here = |name: &str| {
        let request = managers.orchestrator.request_of(id, Some(name))?;
        let mut allocations = managers.rear.living().map(|allocation| allocation.id);
        allocations
            .find(|allocation| {
                managers.vfabric.borrower().request_at(Placement::Local(*allocation), name) == Some(request)
            })
            .map(PodPlace::Here)
    };
    let replicas = managers.orchestrator.workloads(id).into_iter().filter(|replica| has_gpus(&replica.name));
    replicas
        .filter_map(|replica| {
            Some((replica.name.clone(), replica.contract.map(PodPlace::There).or_else(|| here(&replica.name))?))
        })
        .collect()
}

async fn of_replica(tunnels: &Tunnels, workload: String, place: PodPlace) -> Vec<ReplicaGpu> {
    let usage = tokio::time::timeout(TIMEOUT, tunnels.pod_usage(place, &workload)).await.ok().flatten();
    let containers = usage.into_iter().flat_map(|usage| usage.containers);
    let gpus = containers
        .flat_map(|ContainerUsage { name, gpus, .. }| gpus.into_iter().map(move |gpu| (name.clone(), gpu.into())));
    let row = |(number, (container, readings))| ReplicaGpu { workload: workload.clone(), number, container, readings };
    gpus.enumerate().map(row).collect()
}
