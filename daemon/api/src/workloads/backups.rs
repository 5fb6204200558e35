//! `/v1/backups`: the copies of applications' volumes that this node keeps.

use std::{io, sync::Arc};

use agent::Command;
use axum::body::Body;
use daemon_http::{
    body::{Json, Path, UrlQuery},
    problem::Problem,
};
use daemon_volumes::{Backups, Holes};
use kernel::IntentId;
use orchestrator::{intent::split_name, messages::UserCommand};
use schemars::JsonSchema;
use serde::Deserialize;

use crate::{
    State,
    answer::Answer,
    schema::{ApplicationBackups, BackupBody, Created, SubmitBody},
    submission::{follow_images, posted_intent, runnable::check_images},
};

pub(crate) async fn list(state: State) -> Answer<Vec<ApplicationBackups>> {
    visible(&state).map(axum::Json)
}

pub(crate) async fn read(state: State, Path(name): Path<String>) -> Answer<ApplicationBackups> {
    let found = visible(&state)?.into_iter().find(|schedule| schedule.application == state.short_name(&name));
    let missing = || Problem::not_found(format!("'{name}' has no backups: see `tombolo volume backups`"));
    found.map(axum::Json).ok_or_else(missing)
}

pub(crate) async fn start(
    state: State,
    name: Path<String>,
    Json(body): Json<BackupBody>,
) -> Answer<ApplicationBackups> {
    backups(&state)?.start(&state.full_name(&name.0), body).await?;
    read(state, name).await
}

pub(crate) async fn end_schedule(state: State, name: Path<String>) -> Answer<ApplicationBackups> {
    backups(&state)?.end_schedule(&state.full_name(&name.0)).await?;
    read(state, name).await
}

pub(crate) async fn delete(state: State, Path((name, number)): Path<(String, u64)>) -> Answer<ApplicationBackups> {
    backups(&state)?.delete(&state.full_name(&name), number).await?;
    read(state, Path(name)).await
}

pub(crate) async fn submit(
    state: State,
    Path((name, number)): Path<(String, u64)>,
    Json(body): Json<SubmitBody>,
) -> Answer<Created> {
    let application = state.full_name(&name);
    suggest_user(&state, &name)?;
    let contents = backups(&state)?.contents(&application, number)?;
    let mut intent = posted_intent::read(&state, body.intent).await?;
    // The data returns to its owner, whoever restores it.
    let (name, owner) = split_name(&application);
    intent.user = owner;
    if intent.name != name || body.contract.is_some() {
        return Err(Problem::malformed(format!(
            "to restore this backup, the intent must be named '{name}', and the request must not set 'contract'"
        )));
    }
    check_images(&state, &intent).await?;
    let notes = crate::submission::survey::retention_notices(&state, &intent).await?;
    let name = Some(intent.name.clone());
    let _turn = state.0.applying.lock().await;
    let id = IntentId(rand::random());
    state
        .0
        .agent
        .command(Command::Control(id, UserCommand::SubmitFromBackup(Box::new(intent.clone()), contents).into()))
        .await?;
    follow_images(&state, id, intent);
    Ok(axum::Json(Created { id, name, notes }))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ArchiveQuery {
    /// The volume's name, without that of its application.
    volume: String,
    /// Whether to leave out the holes of sparse files, as `tar --sparse --format=posix` does. By default, they become zeros.
    #[serde(default)]
    sparse: bool,
}

pub(crate) async fn archive(
    state: State,
    Path((name, number)): Path<(String, u64)>,
    UrlQuery(ArchiveQuery { volume, sparse }): UrlQuery<ArchiveQuery>,
) -> Result<Body, Problem> {
    let holes = if sparse { Holes::LeftOut } else { Holes::Zeros };
    let write = backups(&state)?.archive(&state.full_name(&name), number, &volume, holes)?;
    // A failure aborts the response, so that the client can't mistake it for a complete one.
    Ok(Body::from_stream(daemon_jobs::stream_written(move |output| {
        write(output).map_err(|error| {
            tracing::warn!(application = name, number, %error, "cannot send a backup");
            io::Error::other(error)
        })
    })))
}

/// Fails if only users' applications of this name have backups, and the caller hasn't named a user.
fn suggest_user(state: &State, name: &str) -> Result<(), Problem> {
    let all = visible(state)?;
    let namesakes = all.iter().map(|schedule| split_name(&schedule.application)).filter(|(known, _)| *known == name);
    let options: Option<Vec<_>> = namesakes.map(|(_, user)| Some(format!("`--user {}`", user?))).collect();
    let Some(options) = options.filter(|options| !options.is_empty()) else { return Ok(()) };
    Err(Problem::not_found(format!("the backups of '{name}' belong to a user: add {}", options.join(" or "))))
}

/// Returns the backups that the caller may see.
fn visible(state: &State) -> Result<Vec<ApplicationBackups>, Problem> {
    let mut all = backups(state)?.list();
    all.retain(|schedule| state.has_access(split_name(&schedule.application).1));
    all.iter_mut().for_each(|schedule| schedule.application = state.short_name(&schedule.application).to_owned());
    Ok(all)
}

fn backups(state: &State) -> Result<&Arc<Backups>, Problem> {
    state
        .0
        .surroundings
        .as_ref()
        .map(|surroundings| &surroundings.backups)
        .ok_or_else(|| Problem::not_found("this node has no backups"))
}
