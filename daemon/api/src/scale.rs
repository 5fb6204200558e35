//! `/v1/intents/{id}/scale`: the numbers of replicas of an intent's workloads.

use daemon_http::{
    body::{Json, Path},
    problem::Problem,
};
use kernel::IntentId;
use orchestrator::messages::Control;

use super::{State, answer::Answer, jobs, resolve, schema::ScaleBody};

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
    let changed = jobs::control(&state, &id, Control::Scale(replicas)).await?;
    counts(&state, changed.id).await
}

async fn counts(state: &State, id: IntentId) -> Answer<ScaleBody> {
    let replicas = state.0.agent.read(move |managers, _| managers.orchestrator.replica_counts(&id)).await?;
    let replicas = replicas.ok_or_else(|| Problem::not_found(format!("intent {id} is unknown, or is deleted")))?;
    Ok(axum::Json(ScaleBody { replicas }))
}
