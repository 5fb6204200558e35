//! Jobs with tasks: their input, their results, the output of a running task, and commands for them.

use std::time::Duration;

use agent::Command;
use axum::{body::Body, extract::State as Extract};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use daemon_http::{
    body::{Json, Path, UrlQuery, parsed},
    problem::Problem,
};
use daemon_jobs::{Entry, Jobs};
use daemon_library::PublishedFile;
use kernel::{Digest, IntentId};
use orchestrator::{messages::Control, view::TasksView};
use rear_proto::{Code, Refusal};
use schemars::JsonSchema;
use serde::Deserialize;

use super::{
    State,
    answer::Answer,
    resolve,
    routes::MAX_WAIT,
    schema::{InputBody, JobInput, LibraryFile, ResultArchive, Results, Submitted, TaskOutput, TaskResult},
};

fn jobs(state: &State) -> Result<&Jobs, Problem> {
    state.0.surroundings.as_ref().map(|it| &it.jobs).ok_or_else(|| Problem::not_found("this node stores no results"))
}

async fn tasks(state: &State, id: IntentId) -> Result<TasksView, Problem> {
    let tasks = state.0.agent.read(move |managers, _| managers.orchestrator.tasks(&id)).await?;
    tasks.ok_or_else(|| Problem::not_found(format!("intent {id} has no tasks, or is deleted")))
}

pub(crate) async fn input(Extract(state): Extract<State>, Json(body): Json<InputBody>) -> Answer<JobInput> {
    let files = body.files.into_iter().map(|LibraryFile { name, digest }| PublishedFile { name, digest }).collect();
    Ok(axum::Json(JobInput { reference: state.library()?.publish_input(files).await?.to_string() }))
}

/// Sends a command for the replicas or the tasks of an intent.
pub(crate) async fn control(state: &State, id: &str, control: Control) -> Answer<Submitted> {
    let id = resolve::intent(state, id).await?;
    state.0.agent.command(Command::Control(id, control)).await?;
    Ok(axum::Json(Submitted { id }))
}

pub(crate) async fn stop(Extract(state): Extract<State>, Path(id): Path<String>) -> Answer<Submitted> {
    control(&state, &id, Control::StopTasks).await
}

pub(crate) async fn retry(Extract(state): Extract<State>, Path(id): Path<String>) -> Answer<Submitted> {
    control(&state, &id, Control::RetryTasks).await
}

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct ResultsQuery {
    /// The `next` of the response before.
    #[serde(default)]
    after: u64,
    /// Only the attempts of this task.
    task: Option<u32>,
    /// How long to wait for a result or another change of the job, in milliseconds; at most 30,000.
    #[serde(default)]
    wait_ms: u64,
}

pub(crate) async fn results(
    Extract(state): Extract<State>,
    Path(id): Path<String>,
    UrlQuery(ResultsQuery { after, task, wait_ms }): UrlQuery<ResultsQuery>,
) -> Answer<Results> {
    let (id, jobs) = (resolve::intent(&state, &id).await?, jobs(&state)?);
    let (version, wait) = (state.0.seen.of(&id), Duration::from_millis(wait_ms).min(MAX_WAIT));
    let has_ended = tasks(&state, id).await?.has_ended;
    let page = if has_ended {
        // The response follows all orders to store ends that the agent has counted.
        state.0.agent.command(Command::Control(id, Control::Report(Vec::new()))).await?;
        jobs.settled(id).await;
        jobs.results(id, after, task, Duration::ZERO).await
    } else {
        tokio::select! {
            biased;
            page = jobs.results(id, after, task, wait) => page,
            _ = state.0.seen.wait(&id, version, MAX_WAIT) => jobs.results(id, after, task, Duration::ZERO).await,
        }
    };
    let page = page.map_err(|error| Refusal::new(Code::Storage, format!("cannot read the results: {error}")))?;
    let results = page.entries.into_iter().map(result).collect();
    Ok(axum::Json(Results { results, next: page.next, more: page.has_more, ended: has_ended && !page.has_more }))
}

fn result(Entry { outcome, node, inline }: Entry) -> TaskResult {
    let data = (!inline.is_empty()).then(|| BASE64_STANDARD.encode(inline));
    TaskResult {
        task: outcome.end.attempt.task,
        attempt: outcome.end.attempt.number,
        run: outcome.run,
        value: outcome.value,
        failure: outcome.end.failure.map(daemon_views::jobs::failure),
        node,
        started_at: outcome.started,
        duration_ms: outcome.end.duration.0,
        archive: outcome.archive.map(|archive| ResultArchive { digest: archive.digest, size: archive.size, data }),
    }
}

pub(crate) async fn archive(
    Extract(state): Extract<State>,
    Path((id, digest)): Path<(String, String)>,
) -> Result<Body, Problem> {
    let (id, digest) = (resolve::intent(&state, &id).await?, parsed::<Digest>(&digest)?);
    let file = tokio::fs::File::open(jobs(&state)?.archive(id, digest)).await;
    let file = file.map_err(|_| Problem::not_found(format!("intent {id} has no result {digest}")))?;
    Ok(Body::from_stream(tokio_util::io::ReaderStream::with_capacity(file, 256 << 10)))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct OutputQuery {
    /// The number of the task.
    task: u32,
    /// The run for which the offsets count.
    run: Option<u64>,
    /// The offset in its standard output.
    #[serde(default)]
    stdout: u64,
    /// The offset in its standard error.
    #[serde(default)]
    stderr: u64,
}

pub(crate) async fn output(
    Extract(state): Extract<State>,
    Path(id): Path<String>,
    UrlQuery(OutputQuery { task, run, stdout, stderr }): UrlQuery<OutputQuery>,
) -> Answer<TaskOutput> {
    let id = resolve::intent(&state, &id).await?;
    let Some(running) = tasks(&state, id).await?.running.into_iter().find(|running| running.task == task) else {
        return Ok(axum::Json(TaskOutput::default()));
    };
    // The result has all output, so the caller loses nothing while the worker can't be reached.
    let output = jobs(&state)?.output(id, &running.workload, task, run, [stdout, stderr]).await.ok().flatten();
    Ok(axum::Json(output.map_or_else(TaskOutput::default, |output| {
        let [stdout, stderr] = output.streams.map(|bytes| BASE64_STANDARD.encode(bytes));
        TaskOutput { run: Some(output.run), stdout, stderr }
    })))
}
