//! The records of jobs: reading them, also after a job has expired, and completing them with what only the client knows.

use std::io;

use daemon_http::{
    body::{Json, Path},
    problem::Problem,
};
use kernel::IntentId;
use orchestrator::intent::split_name;
use rear_proto::{Code, Refusal};

use super::jobs;
use crate::{
    State,
    answer::Answer,
    schema::{JobRecord, RecordBody, Submitted},
    tables::resolve,
};

pub(crate) async fn show(state: State, Path(name): Path<String>) -> Answer<JobRecord> {
    let id = resolve::intent(&state, &name).await?;
    let record = jobs(&state)?.record_of(id).await.map_err(inaccessible)?;
    record.map(axum::Json).ok_or_else(|| absent(&name))
}

pub(crate) async fn describe(
    state: State,
    Path(name): Path<String>,
    Json(body): Json<RecordBody>,
) -> Answer<Submitted> {
    let id = resolve::intent(&state, &name).await?;
    let exists = jobs(&state)?.store_record(id, Some(body)).await.map_err(inaccessible)?;
    if exists { Ok(axum::Json(Submitted { id })) } else { Err(absent(&name)) }
}

pub(crate) async fn stored(state: State, Path(name): Path<String>) -> Answer<JobRecord> {
    let wanted_name = state.full_name(&name);
    let wanted_id = name.parse::<IntentId>().ok();
    let caller = state.clone();
    let is_wanted = move |id: IntentId, full_name: &str| {
        (Some(id) == wanted_id || full_name == wanted_name) && caller.has_access(split_name(full_name).1)
    };
    let record = jobs(&state)?.stored_record(is_wanted).await.map_err(inaccessible)?;
    record.map(axum::Json).ok_or_else(|| absent(&name))
}

/// Removes the record of an intent, if it has one.
pub(crate) async fn remove(state: &State, id: IntentId) {
    if let Ok(jobs) = jobs(state) {
        jobs.remove_record(id).await;
    }
}

fn absent(name: &str) -> Problem {
    Problem::not_found(format!("there is no record of a job '{name}'; --rm and `tombolo delete` remove a job's record"))
}

pub(super) fn inaccessible(error: io::Error) -> Refusal {
    Refusal::new(Code::Storage, format!("cannot read or write the job's record: {error}"))
}
