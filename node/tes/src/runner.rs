//! Takes each task from its submission to its end. Every step can be repeated, so a task survives restarts of this server and of the
//! daemon.

use std::{
    io::{Cursor, Read},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use anyhow::{Context as _, bail};
use base64::{Engine as _, prelude::BASE64_STANDARD};
use client::{
    Client, Reporter, Submission,
    error::{is_lab_away, is_restarting},
    events::Event,
    intents, routes,
    submission::Request,
};
use daemon_schema::{ApiError, Intent, Phase, ResultArchive, Results, TaskResult};
use kernel::IntentId;
use rear_proto::Code;
use tokio::{
    runtime::Handle,
    sync::Semaphore,
    task::{block_in_place, spawn_blocking},
    time::sleep,
};

use crate::{
    delivery::Delivery,
    ending::{Ending, log_of_repeated},
    job::{self, Settings},
    notes::{Notes, User},
    result::{self, Report},
    store::{Entry, Record, Store},
    task::{State, Task},
    transfers::Transfers,
};

/// The most jobs at once, as many as one job can have slots. Further tasks wait here.
const MAX_JOBS: usize = 256;
/// The pause between two looks at a job grows from the first to the second. Waiting at the daemon would take a connection for each job.
const FIRST_POLL_INTERVAL: Duration = Duration::from_millis(100);
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The look at a queued job at which the user learns that it waits, after about half a minute.
const POLLS_BEFORE_HINT: u32 = 25;
const DAEMON_RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Runs all tasks of a server.
pub(crate) struct Runner {
    pub(crate) store: Store,
    pub(crate) settings: Settings,
    pub(crate) transfers: Transfers,
    client: Client,
    user: Arc<User>,
    jobs: Semaphore,
    /// Whether the user has been told that the daemon or the lab's node is away.
    is_waiting: AtomicBool,
}

impl Runner {
    pub(crate) fn new(store: Store, settings: Settings, client: Client, user: Arc<dyn Reporter>) -> Self {
        Self {
            store,
            settings,
            transfers: Transfers::new(),
            client,
            user: Arc::new(User::new(user)),
            jobs: Semaphore::new(MAX_JOBS),
            is_waiting: AtomicBool::new(false),
        }
    }

    /// Does all that remains to be done for a task, in the background.
    pub(crate) fn start(self: &Arc<Self>, entry: Arc<Entry>) {
        let runner = Arc::clone(self);
        tokio::spawn(async move {
            let _turn = tokio::select! {
                permit = runner.jobs.acquire() => permit.ok(),
                () = entry.cancelled() => None,
            };
            if let Err(error) = Box::pin(runner.finish(&entry)).await {
                runner.tell(&entry, &format!("{error:#}"));
                if !entry.state().has_ended() {
                    entry.show(State::SystemError);
                }
            }
            runner.store.retire(&entry);
        });
    }

    async fn finish(self: &Arc<Self>, entry: &Arc<Entry>) -> anyhow::Result<()> {
        if !entry.state().has_ended() {
            let ending = self.patiently(|client| Box::pin(self.run(client, entry))).await.unwrap_or_else(|error| {
                Ending { keeps_job: true, ..Ending::early(State::SystemError, format!("{error:#}")) }
            });
            block_in_place(|| self.record(entry, ending))?;
        }
        if let Some(job) = block_in_place(|| entry.read())?.job {
            self.patiently(|client| delete(client, job)).await.context("cannot delete its job")?;
            block_in_place(|| entry.update(|record| record.job = None))?;
        }
        Ok(())
    }

    /// Repeats some work for as long as the daemon or the lab's node is away.
    async fn patiently<T, F>(&self, work: impl Fn(Client) -> F) -> anyhow::Result<T>
    where
        F: Future<Output = anyhow::Result<T>>,
    {
        loop {
            let result = match self.client.relocate() {
                Ok(client) => work(client).await,
                Err(error) => Err(error),
            };
            let event = match result {
                // The next server repeats what this one has broken off.
                Err(_) if self.transfers.is_stopping.load(Ordering::SeqCst) => return std::future::pending().await,
                Err(error) if is_lab_away(&error) => Event::LabAway,
                Err(error) if is_restarting(&error) => Event::DaemonAway { limit: None },
                result => return result,
            };
            if !self.is_waiting.swap(true, Ordering::Relaxed) {
                self.user.reporter.report(event);
            }
            sleep(DAEMON_RETRY_PAUSE).await;
        }
    }

    async fn run(self: &Arc<Self>, client: Client, entry: &Arc<Entry>) -> anyhow::Result<Ending> {
        let cancelled = || Ending::early(State::Canceled, "the task was cancelled".to_owned());
        let Some(id) = self.job_of(&client, entry).await? else { return Ok(cancelled()) };
        let Some(job) = self.follow(&client, entry, id).await? else { return Ok(cancelled()) };
        if job.tasks.as_ref().is_some_and(|tasks| tasks.stopped) {
            return Ok(Ending { keeps_job: true, ..cancelled() });
        }

        let mut runs = runs_of(&client, id).await?;
        let last = runs.iter().rposition(|run| run.failure.is_none()).or_else(|| runs.len().checked_sub(1));
        let mut ending = match last.filter(|last| !runs[*last].interrupted) {
            Some(last) => self.collect(&client, entry, id, &runs.remove(last)).await?,
            // The job has never started, or has given up after an interruption.
            None => {
                let reason = job.problem.or(job.reason).unwrap_or_else(|| "the job has no result".to_owned());
                Ending::early(State::SystemError, reason)
            }
        };
        ending.keeps_job |= job.tasks.is_some_and(|tasks| tasks.uncollected);
        ending.earlier = runs.iter().map(log_of_repeated).collect();
        Ok(ending)
    }

    /// Finds or submits the task's job; `None` if the task is cancelled first.
    async fn job_of(self: &Arc<Self>, client: &Client, entry: &Arc<Entry>) -> anyhow::Result<Option<IntentId>> {
        if let Some(job) = block_in_place(|| entry.read())?.job {
            return Ok(Some(job));
        }
        let _turn = tokio::select! {
            permit = self.transfers.uploads.acquire() => permit.ok(),
            () = entry.cancelled() => None,
        };
        let notes = Arc::new(Notes::new(Arc::clone(&self.user)));
        // The response to an earlier submission may have been lost.
        let job = match intents::named(client, &entry.id).await?.first() {
            Some(job) => Ok(Some(job.id)),
            None if entry.state() == State::Canceling => Ok(None),
            None => {
                let runner = Arc::clone(self);
                let entry = Arc::clone(entry);
                let notes = Arc::clone(&notes);
                let client = client.clone().with_reporter(notes.clone());
                // Listing and packing files blocks.
                let submit = move || Handle::current().block_on(Box::pin(runner.submit(&client, &entry, &notes)));
                spawn_blocking(submit).await?
            }
        };
        if job.as_ref().is_err_and(|error| is_restarting(error) || is_lab_away(error)) {
            return job;
        }
        block_in_place(|| {
            entry.update(|record| {
                record.job = job.as_ref().ok().copied().flatten();
                record.task.note(notes.take());
            })
        })?;
        job
    }

    async fn submit(&self, client: &Client, entry: &Entry, notes: &Notes) -> anyhow::Result<Option<IntentId>> {
        let scratch = tempfile::tempdir().context("cannot create a temporary folder: free space, or set TMPDIR")?;
        let job = job::of(&entry.read()?.task, &self.settings, scratch.path())?;
        let upload = async {
            let _turn = if job.mounts.is_empty() { None } else { Some(self.transfers.mounting.acquire().await?) };
            let request = Request::Job(Box::new(job));
            let submission = Submission { request, options: self.settings.options.clone() };
            let plan = Box::pin(submission.plan(Some(client), notes)).await?;
            Box::pin(plan.upload(client)).await
        };
        let uploaded = tokio::select! {
            uploaded = Box::pin(upload) => uploaded?,
            () = entry.cancelled() => return Ok(None),
            () = self.transfers.stopping() => bail!("the server is stopping"),
        };
        // Cancelling this step could leave a job that nobody knows.
        let submitted = Box::pin(uploaded.submit()).await?;
        submitted.notes.iter().for_each(|note| client.note(note));
        Ok(Some(submitted.id))
    }

    /// Waits for the end of a job; `None` if it is deleted, by the user or because the task is cancelled.
    async fn follow(&self, client: &Client, entry: &Entry, id: IntentId) -> anyhow::Result<Option<Intent>> {
        let mut polls: u32 = 0;
        loop {
            let job: Intent = match client.read(routes::intent(id)).await {
                Err(error) if is_not_found(&error) => return Ok(None),
                job => job?,
            };
            self.is_waiting.store(false, Ordering::Relaxed);
            let tasks = job.tasks.clone().unwrap_or_default();
            if job.phase == Phase::Deleted {
                return Ok(None);
            } else if job.deleting {
                block_in_place(|| entry.advance(State::Canceling))?;
            } else if entry.state() == State::Canceling {
                delete(client.clone(), id).await?;
            } else if tasks.ended {
                return Ok(Some(job));
            } else if job.position.is_some() || job.phase.is_searching() {
                block_in_place(|| entry.advance(State::Queued))?;
                if polls == POLLS_BEFORE_HINT {
                    self.tell(entry, &format!("is waiting for capacity: `tombolo job show {}` says why", entry.id));
                }
            } else if !tasks.running.is_empty() {
                block_in_place(|| entry.advance(State::Running))?;
            } else if entry.state() == State::Queued {
                block_in_place(|| entry.advance(State::Initializing))?;
            }
            polls = polls.saturating_add(1);
            sleep(FIRST_POLL_INTERVAL.saturating_mul(polls).min(POLL_INTERVAL)).await;
        }
    }

    /// Reads the result of a task's last run, and writes its outputs.
    async fn collect(&self, client: &Client, entry: &Entry, job: IntentId, run: &TaskResult) -> anyhow::Result<Ending> {
        let _turn = self.transfers.downloads.acquire().await?;
        let bytes: Option<Box<dyn Read + Send>> = match &run.archive {
            Some(ResultArchive { data: Some(data), .. }) => Some(Box::new(Cursor::new(BASE64_STANDARD.decode(data)?))),
            Some(archive) => Some(Box::new(client.reader(routes::result_archive(job, archive.digest)).await?)),
            None => None,
        };
        block_in_place(|| {
            let task = entry.read()?.task;
            let mut delivery = Delivery::new(&task, &self.settings.folders)?;
            let mut report = Report::default();
            if let Some((mut bytes, archive)) = bytes.zip(run.archive.as_ref()) {
                report = result::read(&mut bytes, archive.digest, &self.transfers.is_stopping, &mut delivery)?;
            }
            let mut ending = Ending::of(&task.executors, run, report);
            if ending.delivers {
                let delivered = delivery.publish()?;
                ending.log.outputs = delivered.files;
                ending.notes.splice(..0, delivered.notes);
            }
            Ok(ending)
        })
    }

    /// Stores the end of a task, and tells the user.
    fn record(&self, entry: &Entry, ending: Ending) -> anyhow::Result<()> {
        let Ending { state, earlier, mut log, mut notes, keeps_job, .. } = ending;
        let mut lines = Vec::new();
        entry.update(|Record { task, job }| {
            if keeps_job && job.take().is_some() {
                let id = &task.id;
                let note = format!(
                    "kept the job: `tombolo job fetch {id}` gets its files, and `tombolo delete {id}` removes it"
                );
                notes.insert(0, note);
            }
            log.system_logs = task.logs.pop().and_then(|first| first.system_logs);
            task.logs = earlier;
            task.logs.push(log);
            task.note(notes);
            task.state = state;
            lines = summary(task);
        })?;
        lines.iter().for_each(|line| self.tell(entry, line));
        Ok(())
    }

    fn tell(&self, entry: &Entry, text: &str) {
        let name = if entry.name.is_empty() { entry.id.clone() } else { format!("{} ({})", entry.id, entry.name) };
        self.user.reporter.report(Event::Job { name: &name, text });
    }
}

/// Returns the lines for the user about an ended task.
fn summary(task: &Task) -> Vec<String> {
    let log = task.logs.last().cloned().unwrap_or_default();
    if task.state == State::SystemError {
        log.system_logs.unwrap_or_default()
    } else if task.state == State::Canceled {
        vec!["cancelled".to_owned()]
    } else if let Some(last) = log.logs.last().filter(|_| task.state == State::ExecutorError) {
        vec![format!("exited with code {}", last.exit_code)]
    } else {
        vec!["complete".to_owned()]
    }
}

async fn runs_of(client: &Client, job: IntentId) -> anyhow::Result<Vec<TaskResult>> {
    let mut runs = Vec::new();
    let mut after = 0;
    loop {
        let Results { results, next, more, .. } = client.read(routes::results(job).with_query("after", after)).await?;
        runs.extend(results);
        after = next;
        if !more {
            return Ok(runs);
        }
    }
}

/// Deletes a job, but not its data, which would include the mounts that providers keep for later tasks.
async fn delete(client: Client, job: IntentId) -> anyhow::Result<()> {
    match client.delete(routes::delete_intent(job)).await {
        Err(error) if is_not_found(&error) => Ok(()),
        deleted => deleted.map(drop),
    }
}

fn is_not_found(error: &anyhow::Error) -> bool {
    error.downcast_ref().and_then(ApiError::code) == Some(Code::NotFound)
}
