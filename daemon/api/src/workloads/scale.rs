//! `/v1/intents/{id}/scale`: the numbers of replicas of an intent's workloads.

use std::collections::BTreeMap;

use agent::Managers;
use daemon_http::{
    body::{Json, Path},
    problem::Problem,
};
use kernel::IntentId;
use orchestrator::messages::UserCommand;

use super::{jobs, services};
use crate::{State, answer::Answer, schema::ScaleBody, tables::resolve};

pub(crate) async fn read(state: State, Path(id): Path<String>) -> Answer<ScaleBody> {
    counts(&state, resolve::intent(&state, &id).await?).await
}

pub(crate) async fn change(
    state: State,
    Path(id): Path<String>,
    Json(ScaleBody { replicas }): Json<ScaleBody>,
) -> Answer<ScaleBody> {
    // An application that is submitted at the same time compares itself with the intent first.
    let _turn = state.0.applying.lock().await;
    let intent = resolve::intent(&state, &id).await?;
    let replicas = state.0.agent.read(move |managers, _| by_workload(managers, &intent, replicas)).await??;
    let changed = jobs::control(&state, &id, UserCommand::Scale(replicas)).await?;
    counts(&state, changed.id).await
}

/// Replaces the names of services by those of their workloads.
fn by_workload(
    managers: &Managers,
    id: &IntentId,
    replicas: BTreeMap<String, u16>,
) -> Result<BTreeMap<String, u16>, Problem> {
    let mut resolved = BTreeMap::new();
    for (name, number) in replicas {
        if resolved.insert(services::find(managers, id, &name)?.workload, number).is_some_and(|other| other != number) {
            return Err(Problem::malformed(format!(
                "'{name}' shares its workload with another service, so they are scaled together: give both the same \
                 number of replicas"
            )));
        }
    }
    Ok(resolved)
}

async fn counts(state: &State, id: IntentId) -> Answer<ScaleBody> {
    let replicas = state.0.agent.read(move |managers, _| managers.orchestrator.replica_counts(&id)).await?;
    let replicas =
        replicas.ok_or_else(|| Problem::not_found(format!("workload {id} doesn't exist, or has been deleted")))?;
    Ok(axum::Json(ScaleBody { replicas }))
}
