//! Measures the use of intents and of this node, and answers the calls for it.

use std::{collections::BTreeSet, time::Duration};

use agent::Managers;
use daemon_host::host::NodeStopping;
use daemon_http::body::Path;
use daemon_views::capacity;
use futures::{StreamExt as _, stream};
use kernel::{IntentId, Span, Time};
use orchestrator::view::Running;
use system::clock::Stopwatch;

use super::history::POINT_INTERVAL;
use crate::{
    State,
    answer::Answer,
    schema::{NodePoint, ReplicaUsage, Usage},
    tables::resolve,
    workloads::target::pod_place,
};

/// Time for the answers about one intent: people wait for them.
const TIMEOUT: Duration = Duration::from_secs(3);
/// The most replicas at which a round begins another intent. Beyond it, intents take turns, and get fewer points.
const ROUND: usize = 128;
/// The most questions at once, for one intent: each takes one of the connections of a contract.
const AT_ONCE: usize = 16;
/// Readings of this age serve all clients.
const FRESH: Span = Span::secs(2);

/// Measures regularly, until the agent ends. Only running replicas cause questions to an engine or a provider.
pub(crate) async fn follow(state: State) -> Result<(), NodeStopping> {
    let mut last = IntentId([0; 16]);
    loop {
        let read = move |managers: &Managers, now| {
            let known: BTreeSet<_> = managers.orchestrator.ids().collect();
            (capacity::node(managers, now), known, next_round(managers, last))
        };
        let (point, known, round) = state.0.agent.read(read).await?;
        let began = Stopwatch::start();
        state.0.history.lock().add_node(point);
        state.0.history.lock().keep_only(|id| known.contains(id));
        let interval = Duration::from_millis(POINT_INTERVAL.0);
        // Slow providers must not delay the next point of this node.
        for (id, replicas) in round.into_iter().take_while(|_| began.elapsed() + TIMEOUT < interval) {
            measure(&state, id, point.at + Span::from_std(began.elapsed()), &replicas).await;
            last = id;
        }
        // A little more, so that each round is late enough for a point.
        tokio::time::sleep(interval.saturating_sub(began.elapsed()) + Duration::from_millis(500)).await;
    }
}

/// Returns the intents after `last` that run, with their replicas.
fn next_round(managers: &Managers, last: IntentId) -> Vec<(IntentId, Vec<Running>)> {
    let running = managers.orchestrator.ids_after(last).map(|id| (id, managers.orchestrator.running(&id)));
    let mut count = 0;
    let fits = |(_, replicas): &(IntentId, Vec<Running>)| {
        let before = count;
        count += replicas.len();
        before < ROUND
    };
    running.filter(|(_, replicas)| !replicas.is_empty()).take_while(fits).collect()
}

/// Asks the providers of an intent, unless its readings are fresh.
async fn measure(state: &State, id: IntentId, now: Time, replicas: &[Running]) {
    let is_fresh = state.0.history.lock().read_at(&id).is_some_and(|at| at <= now + FRESH && now.since(at) < FRESH);
    let Some(here) = state.0.surroundings.as_ref().filter(|_| !is_fresh && !replicas.is_empty()) else { return };
    let ask = |Running { replica, on, .. }: Running| async move {
        let usage = here.tunnels.pod_usage(pod_place(on), &replica).await?;
        Some((replica, usage))
    };
    let answers = stream::iter(replicas.to_vec()).map(ask).buffer_unordered(AT_ONCE);
    let answers: Vec<_> = answers.take_until(tokio::time::sleep(TIMEOUT)).collect().await;
    state.0.history.lock().add(id, now, answers.into_iter().flatten().collect());
}

pub(crate) async fn of_intent(state: State, Path(id): Path<String>) -> Answer<Usage> {
    let id = resolve::intent(&state, &id).await?;
    let (now, running) = state.0.agent.read(move |managers, now| (now, managers.orchestrator.running(&id))).await?;
    measure(&state, id, now, &running).await;
    let history = state.0.history.lock();
    let replicas = running.into_iter().map(|Running { replica, resources, .. }| {
        let reading = history.reading(&id, &replica);
        ReplicaUsage {
            workload: replica,
            millicores: reading.and_then(|reading| reading.millicores),
            memory_bytes: reading.map(|reading| reading.memory_bytes),
            reserved_millicores: resources.cpu.to_millis(),
            reserved_memory_bytes: resources.memory.to_units(),
        }
    });
    Ok(axum::Json(Usage { replicas: replicas.collect(), history: history.points(&id) }))
}

pub(crate) async fn of_node(state: State) -> Answer<Vec<NodePoint>> {
    let present = state.0.agent.read(capacity::node).await?;
    Ok(axum::Json(state.0.history.lock().node().filter(|point| point.at < present.at).chain([present]).collect()))
}
