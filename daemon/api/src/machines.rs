//! `GET /v1/machines`: the machines that this node's workloads can use.

use std::time::Duration;

use daemon_views::machines;

use crate::{State, answer::Answer, labs::Labs, schema::Machine, submission::survey};

/// How long the list waits for current offers. After that, the known ones will do.
const SURVEY_TIMEOUT: Duration = Duration::from_secs(3);

pub(crate) async fn list(state: State) -> Answer<Vec<Machine>> {
    let _ = tokio::time::timeout(SURVEY_TIMEOUT, survey::ask(&state)).await;
    let (labs, reported) = tokio::join!(Labs::read(&state), survey::reported_terms(&state));
    let labs = labs?;
    let rows = state.0.agent.read(move |managers, now| machines::table(managers, now, &reported, labs.own())).await?;
    Ok(axum::Json(rows))
}
