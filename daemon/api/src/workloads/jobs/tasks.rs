//! The tasks of a job by their current state: a page of them, a single one with its output, or the results of all.

use std::{fmt::Display, sync::Arc};

use agent::Managers;
use axum::body::Body;
use daemon_http::{
    body::{Path, UrlQuery, parsed},
    problem::Problem,
};
use daemon_jobs::{Download, Entry, Tail, Values};
use kernel::IntentId;
use orchestrator::{intent::Intent, view::TasksView};
use rear_proto::{Code, Refusal};
use schemars::JsonSchema;
use serde::Deserialize;

use super::{jobs, task_values};
use crate::{
    State,
    answer::Answer,
    schema::{OutputTail, TaskDetails, TaskPage, TaskStatus, names},
    tables::resolve,
};

/// The most tasks in a response. Each costs a read from the disk.
const MAX_PAGE: u32 = 100;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct TasksQuery {
    /// How many tasks to skip.
    #[serde(default)]
    offset: u32,
    /// How many tasks to return; at most 100, which is the default.
    limit: Option<u32>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Progress {
    Failed,
    Running,
    Succeeded,
    Pending,
}

/// A job's tasks at one moment.
struct Snapshot {
    view: TasksView,
    /// The progress of each task, starting with task 1.
    progress: Vec<Progress>,
    values: Option<Arc<Values>>,
}

pub(crate) async fn list(
    state: State,
    Path(id): Path<String>,
    UrlQuery(TasksQuery { offset, limit }): UrlQuery<TasksQuery>,
) -> Answer<TaskPage> {
    let id = resolve::intent(&state, &id).await?;
    let snapshot = Snapshot::take(&state, id).await?;
    let limit = limit.unwrap_or(MAX_PAGE).min(MAX_PAGE);
    let page: Vec<_> = snapshot.by_urgency().skip(offset as usize).take(limit as usize).collect();
    let numbers = page.iter().map(|(task, _)| *task).collect();
    let entries = jobs(&state)?.latest(id, numbers).await.map_err(unreadable)?;
    let rows = page.into_iter().zip(entries).map(|((task, progress), entry)| snapshot.status(task, progress, entry));
    let command = state.0.agent.read(move |managers, _| managers.orchestrator.definition(&id).map(command)).await?;
    Ok(axum::Json(TaskPage { tasks: rows.collect(), command: command.unwrap_or_default() }))
}

fn command(intent: &Intent) -> Vec<String> {
    intent.job().map(|(job, _)| job.command()).unwrap_or_default()
}

pub(crate) async fn download(state: State, Path(id): Path<String>) -> Result<Body, Problem> {
    let id = resolve::intent(&state, &id).await?;
    let jobs = jobs(&state)?;
    let download = jobs.describe(id).await.map_err(unreadable)?;
    let download =
        download.ok_or_else(|| Problem::not_found(format!("workload {id} has no tasks, or has been deleted")))?;
    // The check also waits until the results of the ended tasks are stored.
    if let Some([task, ..]) = super::check(jobs, id, None).await?.as_deref() {
        let message = format!(
            "some stored results are missing or damaged, such as that of task {task}: retry the job to compute them \
             again, or run `tombolo job fetch {id}` to get the others"
        );
        return Err(Problem::not_found(message));
    }
    // A node that isn't a supernode has to ask for the names of partners.
    let own = serde_json::from_value(crate::node::names(state.clone()).await?.to_value());
    let partners = serde_json::from_value(crate::partners::list(state.clone()).await?.to_value());
    let providers = names::with_partners(own.unwrap_or_default(), partners.unwrap_or_default());
    Ok(Body::from_stream(jobs.download(Download { providers, ..download }).await))
}

pub(crate) async fn show(state: State, Path((id, task)): Path<(String, String)>) -> Answer<TaskDetails> {
    let id = resolve::intent(&state, &id).await?;
    let task = parsed::<u32>(&task)?;
    let snapshot = Snapshot::take(&state, id).await?;
    let Some(&progress) = task.checked_sub(1).and_then(|at| snapshot.progress.get(at as usize)) else {
        let count = snapshot.view.count;
        return Err(Problem::not_found(format!("this job has no task {task}: use a number from 1 to {count}")));
    };
    let (entry, tails) = jobs(&state)?.latest_output(id, task).await.map_err(unreadable)?.unzip();
    let text = |Tail { bytes, skipped }| OutputTail { text: String::from_utf8_lossy(&bytes).into_owned(), skipped };
    let [stdout, stderr] = tails.unwrap_or_default().map(text);
    Ok(axum::Json(TaskDetails { status: snapshot.status(task, progress, entry), stdout, stderr }))
}

fn unreadable(error: impl Display) -> Refusal {
    Refusal::new(Code::Storage, format!("cannot read the results: {error}"))
}

impl Snapshot {
    async fn take(state: &State, id: IntentId) -> Result<Self, Problem> {
        let read = move |managers: &Managers, _| {
            managers.orchestrator.tasks(&id).map(|view| (view, managers.orchestrator.ended_tasks(&id)))
        };
        let absent = || Problem::not_found(format!("workload {id} has no tasks, or has been deleted"));
        let (view, ended) = state.0.agent.read(read).await?.ok_or_else(absent)?;
        let running = view.running.iter().map(|run| (run.task, Progress::Running));
        let ended =
            ended.into_iter().map(|(task, failed)| (task, failed.map_or(Progress::Succeeded, |_| Progress::Failed)));
        let mut progress = vec![Progress::Pending; view.count as usize];
        for (task, known) in running.chain(ended) {
            if let Some(slot) = task.checked_sub(1).and_then(|at| progress.get_mut(at as usize)) {
                *slot = known;
            }
        }
        let values = match (&state.0.library, &view.input) {
            (Some(library), Some(input)) => state.0.task_values.read(library, input).await,
            _ => None,
        };
        Ok(Self { view, progress, values })
    }

    fn by_urgency(&self) -> impl Iterator<Item = (u32, Progress)> {
        let order = [Progress::Failed, Progress::Running, Progress::Succeeded, Progress::Pending];
        order.into_iter().flat_map(|wanted| {
            (1..).zip(self.progress.iter().copied()).filter(move |(_, progress)| *progress == wanted)
        })
    }

    fn status(&self, task: u32, progress: Progress, entry: Option<Entry>) -> TaskStatus {
        let state = match progress {
            Progress::Failed => "failed",
            Progress::Running => "running",
            Progress::Succeeded => "succeeded",
            Progress::Pending => "pending",
        };
        let running = self.view.running.iter().find(|run| run.task == task);
        let node = running.map(|run| run.node).or_else(|| entry.as_ref()?.node);
        let value = self.values.as_ref().map(|values| task_values::text(values, task));
        let value = value.or_else(|| Some(entry.as_ref()?.outcome.value.clone())).unwrap_or_default();
        TaskStatus { task, value, state: state.into(), node, result: entry.map(Into::into) }
    }
}
