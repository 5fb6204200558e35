//! Follows a job: reads its results in the order of their arrival, prints their output, and has their files written.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use anyhow::Context as _;
use base64::{Engine as _, prelude::BASE64_STANDARD};
use daemon::{
    api::schema::{Intent, ResultArchive, Results, TaskOutput, TaskResult, Tasks},
    clock::Stopwatch,
};
use futures::future::LocalBoxFuture;
use tokio::task::block_in_place;

use super::{
    Selection,
    destinations::Destinations,
    interrupts::{Interrupt, Signals, ask},
    output::Printer,
    progress::{self, Progress},
    results::Writer,
    unpacking::{Unpacker, Uses},
};
use crate::cli::{
    Global,
    api_path::ApiPath,
    cells::{Cell, count, size},
    client::Client,
    exit::{JobFailed, is_closed},
    intents,
    patient::PatientClient,
    response::read,
    terminal,
};

/// The pause between two looks at the counts of a job.
const REFRESH: Duration = Duration::from_millis(250);
/// The longest wait for a result.
const LONG_POLL: Duration = Duration::from_secs(1);
/// The exit code after Ctrl-C, as in shells.
const INTERRUPTED: u8 = 130;
/// The most failed attempts that get a line each.
const NOTED_FAILURES: u32 = 20;

/// The work of a command that follows a job.
pub(super) struct Follow {
    pub(super) selection: Selection,
    pub(super) prints: bool,
    /// The number of results that an earlier command has printed.
    pub(super) printed: usize,
    pub(super) keep_order: bool,
    pub(super) writes: bool,
    /// Whether it goes on until the job has ended.
    pub(super) waits: bool,
    /// Whether it tells the state of the job, and ends with its exit code if it `waits`.
    pub(super) has_summary: bool,
    pub(super) interrupt: Interrupt,
}

/// Returns the number of results that a job has now.
pub(super) async fn count_results(client: &Client, name: &str) -> anyhow::Result<usize> {
    let (mut after, mut count) = (0, 0);
    loop {
        let Results { results, next, more, .. } = client.read(results_path(name, after)?).await?;
        (after, count) = (next, count + results.len());
        if !more {
            return Ok(count);
        }
    }
}

fn results_path(name: &str, after: u64) -> anyhow::Result<ApiPath> {
    Ok(intents::path(name)?.push("results").with_query("after", &after.to_string())?)
}

impl Follow {
    /// Returns one that does nothing yet.
    pub(super) const fn of(selection: Selection) -> Self {
        let interrupt = Interrupt::Detaches;
        Self {
            selection,
            prints: false,
            printed: 0,
            keep_order: false,
            writes: false,
            waits: false,
            has_summary: true,
            interrupt,
        }
    }

    pub(super) fn run(self, global: &Global) -> LocalBoxFuture<'_, anyhow::Result<()>> {
        Box::pin(async move {
            let mut client = PatientClient::find(global)?;
            let job: Intent = read(&client.get(intents::path(&self.selection.name)?).await?)?;
            client.now().learn_names().await;
            let (name, stop, interrupt) =
                (job.name.cell(), intents::path(&job.id.to_string())?.push("stop"), self.interrupt);
            let mut signals = Signals::watch(interrupt, Client::find(global)?, stop.clone())?;
            let mut follower = Follower::new(self, global.json(), client, job, &signals)?;
            let stops = tokio::select! {
                followed = follower.follow() => match followed {
                    _ if signals.has_come.load(Ordering::Relaxed) => signals.next().await,
                    // A program here would die of that, too.
                    Err(error) if interrupt == Interrupt::Stops && is_closed(&error) => Some(true),
                    followed => return followed.and_then(|()| follower.sum_up()),
                },
                stops = signals.next() => stops,
            };
            follower.progress.clear();
            follower.write_table()?;
            let stops = if let Some(stops) = stops { stops } else { ask(&name).await };
            if stops {
                Client::find(global)?.post_empty(stop).await?;
                terminal::eprint_line(&format!("{name}: stopped; `tombolo job retry {name}` goes on"));
            } else {
                terminal::eprint_line(&format!("{name}: it runs on; `tombolo job attach {name}` follows it"));
            }
            Err(JobFailed(INTERRUPTED).into())
        })
    }
}

struct Follower<'a> {
    plan: Follow,
    is_json: bool,
    client: PatientClient<'a>,
    job: Intent,
    /// The task whose output is printed live.
    single: Option<u32>,
    unpacker: Unpacker,
    progress: Progress,
    /// The latest attempts that wait for earlier tasks or for another attempt, with the parts of them that are still to be used.
    held: BTreeMap<u32, (TaskResult, Uses)>,
    /// With `keep_order`: the next task to print.
    next: u32,
    failures: u32,
    /// The results that could not be read or written.
    unreadable: u32,
}

impl<'a> Follower<'a> {
    fn new(
        plan: Follow,
        is_json: bool,
        client: PatientClient<'a>,
        job: Intent,
        signals: &Signals,
    ) -> anyhow::Result<Self> {
        let name = job.name.cell();
        let tasks = job
            .tasks
            .as_ref()
            .with_context(|| format!("{name} has no tasks: use `tombolo logs` and `tombolo wait`"))?;
        let outs: Vec<_> = tasks.out.iter().filter_map(|out| out.parse().ok()).collect();
        // Without `out`, only `fetch` writes files.
        let writes = plan.writes && (!outs.is_empty() || !plan.waits);
        let destinations = Destinations::new(outs, tasks.count > 1);
        Ok(Self {
            single: plan.selection.single().or((tasks.count == 1).then_some(1)).filter(|_| plan.prints && !is_json),
            unpacker: Unpacker {
                printer: Printer::default(),
                writer: writes.then(|| {
                    Writer::new(destinations, job.name.clone(), job.id, tasks.count, job.created_at.unwrap_or_default())
                }),
                is_interrupted: Arc::clone(&signals.has_come),
                written: 0,
                skipped: (0, 0),
                skipped_names: BTreeSet::new(),
            },
            plan,
            is_json,
            client,
            job,
            progress: Progress::new(),
            held: BTreeMap::new(),
            next: 1,
            failures: 0,
            unreadable: 0,
        })
    }

    fn tasks(&self) -> Tasks {
        self.job.tasks.clone().unwrap_or_default()
    }

    fn path(&self) -> anyhow::Result<ApiPath> {
        Ok(intents::path(&self.job.id.to_string())?)
    }

    async fn follow(&mut self) -> anyhow::Result<()> {
        let (mut after, mut seen) = (0, 0);
        let (mut watch, mut wait) = (Stopwatch::start(), Duration::ZERO);
        loop {
            let mut path =
                results_path(&self.job.id.to_string(), after)?.with_query("waitMs", &wait.as_millis().to_string())?;
            if let Some(task) = self.plan.selection.single() {
                path = path.with_query("task", &task.to_string())?;
            }
            let Results { results, next, more, ended } = read(&self.client.get(path).await?)?;
            let is_empty = results.is_empty();
            for result in results.into_iter().filter(|result| self.plan.selection.has(result.task)).collect::<Vec<_>>()
            {
                seen += 1;
                self.take(result, seen > self.plan.printed).await?;
            }
            after = next;
            if ended || watch.elapsed() >= REFRESH || is_empty && self.single.is_some() {
                (self.job, watch) = (read(&self.client.get(self.path()?).await?)?, Stopwatch::start());
            }
            if self.plan.has_summary && self.plan.waits && !self.is_json {
                self.progress.show(&self.job);
            }
            let is_live = !more && !ended && self.print_live().await?;
            let is_over = ended || !more && !self.plan.waits;
            self.release(is_over).await?;
            if is_over {
                return self.write_table();
            }
            wait = if is_live { Duration::ZERO } else { LONG_POLL };
        }
    }

    /// Prints the new output of a single task; returns whether that runs. A command that doesn't wait prints all that is there.
    async fn print_live(&mut self) -> anyhow::Result<bool> {
        let Some(task) = self.single.filter(|task| self.tasks().running.iter().any(|it| it.task == *task)) else {
            return Ok(false);
        };
        loop {
            let [stdout, stderr] = self.unpacker.printer.printed.map(|offset| offset.to_string());
            let path = self.path()?.push("output").with_query("task", &task.to_string())?;
            let path = path.with_query("run", &self.unpacker.printer.run.unwrap_or(0).to_string())?;
            let path = path.with_query("stdout", &stdout)?.with_query("stderr", &stderr)?;
            let TaskOutput { run: Some(run), stdout, stderr } = read(&self.client.get(path).await?)? else {
                return Ok(false);
            };
            self.progress.clear();
            self.unpacker.printer.begin(run);
            let streams = [BASE64_STANDARD.decode(stdout)?, BASE64_STANDARD.decode(stderr)?];
            streams.iter().enumerate().try_for_each(|(stream, bytes)| self.unpacker.printer.print(stream, bytes))?;
            if self.plan.waits || streams.iter().all(|bytes| (bytes.len() as u64) < worker::messages::MAX_OUTPUT) {
                return Ok(true);
            }
        }
    }

    /// Handles a result. One that is not new has been printed by an earlier command.
    async fn take(&mut self, result: TaskResult, is_new: bool) -> anyhow::Result<()> {
        let (prints, has_failed) = (self.plan.prints && is_new, result.failure.is_some());
        if self.is_json && prints {
            let archive = result.archive.clone().map(|archive| ResultArchive { data: None, ..archive });
            terminal::print_line(&serde_json::to_string(&TaskResult { archive, ..result.clone() })?)?;
        }
        let (prints, is_only) = (prints && !self.is_json, self.tasks().count == 1);
        // Another attempt may follow a failed one. Its errors can't wait for that, but its standard output and the files of a
        // single task do: they go to the user's own folders.
        let is_held = self.single.is_none() && (has_failed || self.plan.keep_order);
        let now = Uses {
            streams: [prints && !is_held, prints && (!is_held || has_failed)],
            files: self.plan.writes && !(is_only && has_failed),
        };
        let later = Uses { streams: now.streams.map(|now| prints && !now), files: self.plan.writes && !now.files };
        self.read(&result, now).await?;
        if let Some(failure) = result.failure.as_ref().filter(|_| prints && !is_only) {
            self.failures += 1;
            if self.failures <= NOTED_FAILURES {
                self.progress.note(&self.job, &format!("task {} failed: {}", result.task, failure.reason.cell()));
            }
        }
        if has_failed || self.plan.keep_order {
            self.held.insert(result.task, (result, later));
        } else {
            self.held.remove(&result.task);
        }
        Ok(())
    }

    /// Uses the held results that are next in order; `all` of them at the end.
    async fn release(&mut self, all: bool) -> anyhow::Result<()> {
        let failures = self.tasks().failures;
        let is_final =
            |result: &TaskResult| result.failure.is_none() || failures.iter().any(|it| it.task == result.task);
        while let Some(entry) = self.held.first_entry()
            && (all || self.plan.keep_order && *entry.key() <= self.next && is_final(&entry.get().0))
        {
            let (result, uses) = entry.remove();
            self.next = self.next.max(result.task + 1);
            self.read(&result, uses).await?;
        }
        Ok(())
    }

    /// Uses a result. One that can't be read or written doesn't keep the others from the user.
    async fn read(&mut self, result: &TaskResult, uses: Uses) -> anyhow::Result<()> {
        loop {
            let Err(error) = self.read_once(result, uses).await else { return Ok(()) };
            self.unpacker.writer.iter_mut().for_each(Writer::abandon);
            if is_closed(&error) || self.unpacker.is_interrupted.load(Ordering::Relaxed) {
                return Err(error);
            }
            if !self.client.waits_after(&error).await {
                self.unreadable += 1;
                if self.unreadable <= NOTED_FAILURES {
                    self.progress.note(&self.job, &format!("task {}: {}", result.task, format!("{error:#}").cell()));
                }
                return Ok(());
            }
        }
    }

    async fn read_once(&mut self, result: &TaskResult, uses: Uses) -> anyhow::Result<()> {
        if let Some(writer) = self.unpacker.writer.as_mut().filter(|_| uses.files) {
            writer.begin()?;
            for aside in writer.aside.drain(..) {
                let aside = aside.display().to_string().cell();
                self.progress.note(&self.job, &format!("moved the results of an earlier job to {aside}"));
            }
        }
        match result.archive.as_ref().filter(|_| uses.files || uses.streams.contains(&true)) {
            None => {}
            Some(ResultArchive { data: Some(data), .. }) => {
                self.unpacker.unpack(result, uses, &BASE64_STANDARD.decode(data)?[..], || self.progress.clear())?;
            }
            Some(ResultArchive { digest, .. }) => {
                let bytes = self
                    .client
                    .now()
                    .reader(self.path()?.push("results").push_name("digest", &digest.to_string())?)
                    .await?;
                block_in_place(|| self.unpacker.unpack(result, uses, bytes, || self.progress.clear()))?;
            }
        }
        self.unpacker.writer.as_mut().filter(|_| uses.files).map_or(Ok(()), |writer| writer.finish(result))
    }

    fn write_table(&self) -> anyhow::Result<()> {
        self.unpacker
            .writer
            .as_ref()
            .filter(|_| self.plan.selection.ranges.is_empty())
            .map_or(Ok(()), Writer::write_table)
    }

    /// Prints how the job stands, and returns its exit code.
    fn sum_up(&mut self) -> anyhow::Result<()> {
        self.progress.clear();
        if !self.plan.has_summary {
            return Ok(());
        }
        let (tasks, name) = (self.tasks(), self.job.name.cell());
        let mut notes = Vec::new();
        let Unpacker { writer, written, skipped: (skipped, bytes), skipped_names, .. } = &self.unpacker;
        if let Some([first, rest @ ..]) = writer.as_ref().map(|writer| &*writer.beside) {
            let more = if rest.is_empty() { String::new() } else { format!(", and {} more", rest.len()) };
            let first = first.display().to_string().cell();
            notes.push(format!("kept files with the same name; the new ones are beside them: {first}{more}"));
        }
        notes.extend(match (writer, skipped) {
            (None, 0) => None,
            (None, _) => Some(format!(
                "{}, {}: `tombolo job fetch {name}` writes them here",
                count(*skipped, "new file"),
                size(*bytes)
            )),
            (Some(_), 0) => (*written == 0 && tasks.succeeded > 0).then(|| {
                let rest = if tasks.count > 1 { ": the folders of the tasks have only their output" } else { "" };
                format!("no task has written {}{rest}", or_any(&tasks.out).cell())
            }),
            (Some(_), _) => {
                let names = skipped_names.iter().map(Cell::cell).collect::<Vec<_>>().join(", ");
                Some(format!(
                    "left out {} with an unsafe name or link target, including {names}",
                    count(*skipped, "file")
                ))
            }
        });
        // A single program speaks for itself.
        let has_exited = tasks.count == 1
            && (tasks.succeeded == 1 || tasks.failures.iter().any(|it| it.failure.exit_code.is_some()));
        notes.extend((!has_exited || !self.plan.prints).then(|| progress::state(&self.job)));
        notes.iter().for_each(|note| self.progress.note(&self.job, note));
        let unreadable = self.unreadable;
        anyhow::ensure!(
            unreadable == 0,
            "{unreadable} of the results are missing here: `tombolo job fetch {name}` tries again"
        );
        match progress::exit_code(&tasks) {
            code @ 1.. if self.plan.waits => Err(JobFailed(code).into()),
            _ => Ok(()),
        }
    }
}

fn or_any(out: &[String]) -> String {
    if out.is_empty() { "a file".to_owned() } else { out.join(" or ") }
}
