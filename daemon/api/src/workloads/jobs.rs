//! Jobs with tasks: their input, their results, the output of a running task, and commands for them.

pub(crate) mod archives;
pub(crate) mod checkpoints;
pub(crate) mod records;
pub(crate) mod task_values;
pub(crate) mod tasks;

use std::time::Duration;

use agent::Command;
use axum::{
    body::Body,
    extract::{FromRequest, Request},
};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use daemon_http::{
    body::{Json, Path, Raw, UrlQuery},
    problem::Problem,
};
use daemon_jobs::{Jobs, LiveOutput, Stage};
use daemon_library::PublishedFile;
use kernel::{Digest, IntentId};
use orchestrator::{
    messages::{ExecutorReport, Repair, UserCommand},
    view::TasksView,
};
use rear_proto::{Code, Refusal};
use schemars::JsonSchema;
use serde::Deserialize;
use tokio::time::timeout;

use crate::{
    State,
    answer::{Answer, MAX_WAIT},
    operation::{Input, Operation},
    schema::{
        FetchedBody, InputBody, JobInput, LibraryFile, Results, RetryBody, ScatteredInput, ShellOptions, Submitted,
        TaskOutput, TaskResult,
    },
    tables::resolve,
};

/// How long a request waits for a check of the results, which a full disk or many modified archives can delay.
const CHECK_TIMEOUT: Duration = Duration::from_secs(20);

pub(crate) fn jobs(state: &State) -> Result<&Jobs, Problem> {
    state
        .0
        .surroundings
        .as_ref()
        .map(|surroundings| &surroundings.jobs)
        .ok_or_else(|| Problem::not_found("this node does not store job results"))
}

async fn tasks(state: &State, id: IntentId) -> Result<TasksView, Problem> {
    let tasks = state.0.agent.read(move |managers, _| managers.orchestrator.tasks(&id)).await?;
    tasks.ok_or_else(|| Problem::not_found(format!("workload {id} has no tasks, or has been deleted")))
}

pub(crate) async fn input(state: State, Json(body): Json<InputBody>) -> Answer<JobInput> {
    let library = state.library()?;
    let digests = body.files.iter().map(|file| file.digest).collect();
    library.check_access(state.user(), digests).await?;
    let files = body.files.into_iter().map(|LibraryFile { name, digest }| PublishedFile { name, digest }).collect();
    let reference = library.publish_input(state.user(), files, body.folder).await?;
    library.give_manifest(state.user(), &reference).await?;
    Ok(axum::Json(JobInput { reference: reference.to_string() }))
}

/// Sends a command for the replicas or the tasks of an intent.
pub(crate) async fn control(state: &State, id: &str, control: UserCommand) -> Answer<Submitted> {
    let id = resolve::intent(state, id).await?;
    state.0.agent.command(Command::Control(id, control.into())).await?;
    Ok(axum::Json(Submitted { id }))
}

pub(crate) async fn stop(state: State, Path(id): Path<String>) -> Answer<Submitted> {
    control(&state, &id, UserCommand::StopTasks).await
}

/// The changes of a retry; none if the request has no body.
pub(crate) struct Changes(RetryBody);

impl<S: Send + Sync> FromRequest<S> for Changes {
    type Rejection = Problem;

    async fn from_request(request: Request, state: &S) -> Result<Self, Problem> {
        let Raw(body) = Raw::from_request(request, state).await?;
        if body.trim_ascii().is_empty() {
            return Ok(Self(RetryBody::default()));
        }
        let Json(body) = Json::<Option<RetryBody>>::from_request(Request::new(body.into()), state).await?;
        Ok(Self(body.unwrap_or_default()))
    }
}

impl Input<RetryBody> for Changes {
    fn describe(operation: &mut Operation<'_>) {
        Json::<RetryBody>::describe(operation);
        operation.is_body_optional = true;
    }
}

pub(crate) async fn retry(
    state: State,
    Path(id): Path<String>,
    Changes(RetryBody { input, commit, cpu, memory, gpu, time, storage, from_start, resume, logins, shares_logins }): Changes,
) -> Answer<Submitted> {
    let id = resolve::intent(&state, &id).await?;
    if let Ok(jobs) = jobs(&state) {
        check(jobs, id, None).await?;
    }
    if from_start && !tasks(&state, id).await?.has_ended {
        return Err(Refusal::new(Code::Closed, "a running job can't start over: run 'tombolo job stop' first").into());
    }
    let input = retry_input(&state, id, input).await?;
    let is_resized = [cpu, memory, gpu, storage].iter().any(Option::is_some);
    let providers = if is_resized { crate::submission::survey::current(&state).await? } else { Vec::new() };
    let repair = Repair {
        input,
        commit,
        cpu,
        memory,
        gpu,
        providers,
        time,
        storage,
        resumes: resume,
        logins: logins.map(|bundle| (bundle, shares_logins)),
    };
    state.0.agent.command(Command::Control(id, UserCommand::RetryTasks(Box::new(repair)).into())).await?;
    // A refused retry must keep them. No slot reads them before its container has started.
    if from_start {
        let jobs = jobs(&state)?;
        let mut unfinished = jobs.describe_checkpoints(id).await;
        unfinished.retain(|_, checkpoint| checkpoint.summary.stage != Stage::Succeeded);
        let removed = unfinished.keys().try_for_each(|task| jobs.checkpoints(id, *task).remove());
        removed.map_err(|error| Refusal::new(Code::Storage, format!("cannot delete the checkpoints: {error}")))?;
    }
    Ok(axum::Json(Submitted { id }))
}

/// Checks that the tasks still have their input, and completes a `new` one with their values.
async fn retry_input(state: &State, id: IntentId, new: Option<String>) -> Result<Option<String>, Problem> {
    let tasks = state.0.agent.read(move |managers, _| managers.orchestrator.tasks(&id)).await?;
    let old = tasks.filter(|tasks| tasks.succeeded < tasks.count).and_then(|tasks| tasks.input);
    if let Some(old) = &old {
        let gone = "this node no longer has the job's input: start a new job with `tombolo job run`";
        state.library()?.check_input(old).map_err(|_| Problem::not_found(gone))?;
    }
    let Some(new) = new else { return Ok(None) };
    state.library()?.check_reference(state.user(), new.parse()?).await?;
    state.library()?.check_input(&new)?;
    let Some(old) = old else { return Ok(Some(new)) };
    Ok(Some(state.library()?.merge_inputs(state.user(), &new.parse()?, &old.parse()?).await?.to_string()))
}

/// Returns the tasks whose results are missing, unless the check takes too long.
async fn check(jobs: &Jobs, id: IntentId, suspect: Option<Digest>) -> Result<Option<Vec<u32>>, Refusal> {
    let checked = timeout(CHECK_TIMEOUT, jobs.check(id, suspect)).await.unwrap_or(Ok(None));
    checked.map_err(|error| Refusal::new(Code::Storage, format!("cannot check the results: {error}")))
}

/// Only answers for a shell, in which the caller could see the same.
pub(crate) async fn shell_options(state: State, Path(name): Path<String>) -> Answer<ShellOptions> {
    let id = resolve::intent(&state, &name).await?;
    let intent = state.0.agent.read(move |managers, _| managers.orchestrator.definition(&id).cloned()).await?;
    let shell = intent.as_ref().filter(|intent| intent.is_shell()).and_then(|intent| intent.job());
    let (component, tasks) = shell.ok_or_else(|| Problem::not_found(format!("there is no shell '{name}'")))?;
    let setup = tasks.worker.as_ref().and_then(|worker| worker.setup.clone());
    let variables = layout::variables(&component.workload);
    Ok(axum::Json(ShellOptions { variables, command: component.command(), setup }))
}

pub(crate) async fn scattered(state: State, Path(id): Path<String>) -> Answer<ScatteredInput> {
    let paths = jobs(&state)?.scattered(resolve::intent(&state, &id).await?).await;
    let paths = paths.map_err(|error| {
        Refusal::new(Code::Storage, format!("cannot read the job's --each values ({error}): start a new job"))
    })?;
    Ok(axum::Json(ScatteredInput { paths: paths.iter().map(|path| path.display().to_string()).collect() }))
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
    /// The number of results at the start of the response whose archives need no `data`.
    #[serde(default)]
    known: usize,
}

pub(crate) async fn results(
    state: State,
    Path(id): Path<String>,
    UrlQuery(ResultsQuery { after, task, wait_ms, known }): UrlQuery<ResultsQuery>,
) -> Answer<Results> {
    let id = resolve::intent(&state, &id).await?;
    let jobs = jobs(&state)?;
    let version = state.0.seen.of(&id);
    let wait = Duration::from_millis(wait_ms).min(MAX_WAIT);
    let TasksView { has_ended, .. } = tasks(&state, id).await?;
    let page = if has_ended {
        // The response follows all orders to store ends that the agent has counted.
        state.0.agent.command(Command::Control(id, ExecutorReport::Workers(Vec::new()).into())).await?;
        jobs.settled(id).await;
        jobs.results(id, after, task, Duration::ZERO).await
    } else {
        tokio::select! {
            biased;
            page = jobs.results(id, after, task, wait) => page,
            _ = state.0.seen.wait(&id, version, MAX_WAIT) => jobs.results(id, after, task, Duration::ZERO).await,
        }
    };
    let mut page = page.map_err(|error| Refusal::new(Code::Storage, format!("cannot read the results: {error}")))?;
    page.entries.iter_mut().take(known).for_each(|entry| entry.inline.clear());
    let results = page.entries.into_iter().map(TaskResult::from).collect();
    Ok(axum::Json(Results { results, next: page.next, more: page.has_more, ended: has_ended && !page.has_more }))
}

pub(crate) async fn fetched(
    state: State,
    Path(name): Path<String>,
    Json(FetchedBody { after, checkpoints }): Json<FetchedBody>,
) -> Answer<Submitted> {
    let id = resolve::intent(&state, &name).await?;
    let query = ResultsQuery { after, task: None, wait_ms: 0, known: 0 };
    let axum::Json(rest) = results(state.clone(), Path(id.to_string()), UrlQuery(query)).await?;
    let kept = jobs(&state)?.describe_checkpoints(id).await;
    let has_all_files = checkpoints || kept.values().all(|checkpoint| checkpoint.summary.unique.files == 0);
    if rest.ended && rest.results.is_empty() && has_all_files {
        // Once the job has expired, nothing else knows what made its results.
        jobs(&state)?.store_record(id, None).await.map_err(records::inaccessible)?;
        state.0.agent.command(Command::Control(id, UserCommand::NoteFetched.into())).await?;
    }
    Ok(axum::Json(Submitted { id }))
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
    state: State,
    Path(id): Path<String>,
    UrlQuery(query): UrlQuery<OutputQuery>,
) -> Answer<TaskOutput> {
    let output = live_output(&state, &id, query).await?;
    Ok(axum::Json(output.map_or_else(TaskOutput::default, |output| {
        let [stdout, stderr] = output.streams.map(|bytes| BASE64_STANDARD.encode(bytes));
        TaskOutput { run: Some(output.run), stdout, stderr }
    })))
}

pub(crate) async fn raw_output(
    state: State,
    Path(id): Path<String>,
    UrlQuery(query): UrlQuery<OutputQuery>,
) -> Result<Body, Problem> {
    let Some(LiveOutput { run, streams: [stdout, stderr] }) = live_output(&state, &id, query).await? else {
        return Ok(Body::empty());
    };
    Ok([&run.to_be_bytes()[..], &(stdout.len() as u64).to_be_bytes(), &stdout, &stderr].concat().into())
}

async fn live_output(state: &State, id: &str, query: OutputQuery) -> Result<Option<LiveOutput>, Problem> {
    let OutputQuery { task, run, stdout, stderr } = query;
    let id = resolve::intent(state, id).await?;
    let Some(running) = tasks(state, id).await?.running.into_iter().find(|running| running.task == task) else {
        return Ok(None);
    };
    // The result has all output, so the caller loses nothing while the worker can't be reached.
    Ok(jobs(state)?.output(id, &running.workload, task, run, [stdout, stderr]).await.ok().flatten())
}
