//! The files that a node keeps of a job's tasks, besides their results.

use std::io;

use axum::body::Body;
use daemon_http::{
    body::{Path, UrlQuery, parsed},
    problem::Problem,
};
use daemon_jobs::{Description, Stage, Tally, stream_written};
use kernel::Digest;
use rear_proto::{Code, Refusal};
use schemars::JsonSchema;
use serde::Deserialize;
use tokio::task::spawn_blocking;

use super::{archives::parse_ranges, check, jobs, tasks};
use crate::{
    State,
    answer::Answer,
    schema::{Checkpoint, FileCount, StoredResults},
    tables::resolve,
};

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct StoredQuery {
    /// The digest of an archive to read in full, even if its file seems unchanged.
    verify: Option<Digest>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct PreviewQuery {
    /// The digest of the index that the caller has.
    known: Option<Digest>,
    /// Whether to return the index of the task's checkpoint instead, even if the task isn't running.
    #[serde(default)]
    checkpoint: bool,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ContentQuery {
    /// The digest of the index.
    index: Digest,
    /// The bytes of its files to send, such as `0-512,4096-8192`. Each range excludes its end.
    ranges: String,
}

pub(crate) async fn stored(
    state: State,
    Path(id): Path<String>,
    UrlQuery(StoredQuery { verify }): UrlQuery<StoredQuery>,
) -> Answer<StoredResults> {
    let id = resolve::intent(&state, &id).await?;
    let jobs = jobs(&state)?;
    tasks(&state, id).await?;
    let missing = check(jobs, id, verify).await?;
    let checkpoints = jobs.describe_checkpoints(id).await.into_iter().map(|(task, found)| describe(task, found));
    Ok(axum::Json(StoredResults { missing, checkpoints: checkpoints.collect() }))
}

/// Only counts the results if the checkpoints have no files of their own, since a user who lacks those may well have the results.
pub(crate) async fn unfetched(state: State, Path(id): Path<String>) -> Answer<FileCount> {
    let id = resolve::intent(&state, &id).await?;
    let jobs = jobs(&state)?;
    let mut total = FileCount::default();
    let tasks = tasks(&state, id).await?;
    if tasks.has_ended && !tasks.is_unfetched {
        return Ok(axum::Json(total));
    }
    for checkpoint in jobs.describe_checkpoints(id).await.into_values() {
        total.add(&count(checkpoint.summary.unique));
    }
    if total.files == 0 {
        let results = jobs.count_files(id).await;
        total = results.map_err(|error| Refusal::new(Code::Storage, format!("cannot read the results: {error}")))?;
    }
    Ok(axum::Json(total))
}

pub(crate) async fn checkpoint(state: State, Path((id, task)): Path<(String, String)>) -> Result<Body, Problem> {
    let id = resolve::intent(&state, &id).await?;
    let task = parsed::<u32>(&task)?;
    let checkpoints = jobs(&state)?.checkpoints(id, task);
    let version = open(task, move || checkpoints.kept()).await?;
    Ok(Body::from_stream(stream_written(move |to| version.write_archive(to))))
}

pub(crate) async fn preview(
    state: State,
    Path((id, task)): Path<(String, String)>,
    UrlQuery(PreviewQuery { known, checkpoint }): UrlQuery<PreviewQuery>,
) -> Result<Body, Problem> {
    let id = resolve::intent(&state, &id).await?;
    let task = parsed::<u32>(&task)?;
    let jobs = jobs(&state)?;
    let checkpoints = jobs.checkpoints(id, task);
    if checkpoint {
        return Ok(open(task, move || checkpoints.kept()).await?.tree.index.as_bytes().to_vec().into());
    }
    let Some(running) = tasks(&state, id).await?.running.into_iter().find(|running| running.task == task) else {
        return Ok(Body::empty());
    };
    jobs.request_preview(id, &running.workload, task);
    let version = open(task, move || checkpoints.live()).await.ok();
    let new = version.filter(|version| Some(version.description.index) != known);
    Ok(new.map_or_else(Body::empty, |version| version.tree.index.as_bytes().to_vec().into()))
}

pub(crate) async fn content(
    state: State,
    Path((id, task)): Path<(String, String)>,
    UrlQuery(ContentQuery { index, ranges }): UrlQuery<ContentQuery>,
) -> Result<Body, Problem> {
    let id = resolve::intent(&state, &id).await?;
    let task = parsed::<u32>(&task)?;
    let ranges = parse_ranges(&ranges)?;
    let checkpoints = jobs(&state)?.checkpoints(id, task);
    let version = open(task, move || checkpoints.find(index)).await?;
    Ok(Body::from_stream(stream_written(move |to| {
        ranges.into_iter().try_for_each(|range| version.tree.copy(range, to))
    })))
}

async fn open<T: Send + 'static>(
    task: u32,
    read: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, Problem> {
    spawn_blocking(read).await.map_err(io::Error::other).flatten().map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => Problem::not_found(format!("task {task} has no such checkpoint")),
        _ => Refusal::new(Code::Storage, format!("cannot read the checkpoint of task {task}: {error}")).into(),
    })
}

fn describe(task: u32, Description { summary, size, saved_at, .. }: Description) -> Checkpoint {
    Checkpoint {
        task,
        size,
        saved_at,
        resumes: summary.resumes,
        succeeded: summary.stage == Stage::Succeeded,
        ended: summary.stage.has_ended(),
        unique: count(summary.unique),
    }
}

fn count(Tally { files, bytes, names }: Tally) -> FileCount {
    FileCount { files, bytes, names }
}
