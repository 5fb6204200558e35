//! Follows a job: reads its results in the order of their arrival, prints their output, and has their files written.

mod final_output;
mod summary;

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    io,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use anyhow::Context as _;
use base64::{Engine as _, prelude::BASE64_STANDARD};
use daemon::{
    api::schema::{Intent, ResultArchive, Results, TaskOutput, TaskResult, Tasks},
    clock::Stopwatch,
    layout::Destinations,
};
use futures::future::LocalBoxFuture;
use orchestrator::intent::Out;
use tokio::task::block_in_place;

use super::{
    Selection,
    interrupts::{Interrupt, Signals, ask},
    output::Printer,
    progress::Progress,
    redirection::Redirection,
    results::Writer,
    stop, stored,
    unpacking::{Unpacker, Uses},
};
use crate::cli::{
    Global,
    cells::{Cell, full_name},
    client::{Client, api_path::ApiPath, patient::PatientClient, response::read},
    exit::{JobFailed, is_closed},
    terminal,
    workloads::intents,
};

/// The pause between two looks at the counts of a job.
const REFRESH: Duration = Duration::from_millis(250);
/// The longest wait for a result.
const LONG_POLL: Duration = Duration::from_secs(1);
/// The exit code after Ctrl-C, as in shells.
pub(super) const INTERRUPTED: u8 = 130;
/// The most failed attempts that get a line each, and the most notes of tasks.
const MAX_NOTES: usize = 20;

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
    /// Whether it deletes the job once all tasks have ended and their files are written.
    pub(super) removes: bool,
}

/// Returns the number of results that a job has now.
pub(super) async fn count_results(client: &Client, name: &str) -> anyhow::Result<usize> {
    // The check withdraws damaged results, so it comes first.
    stored::parse(client.get(stored::path(name, None)?).await)?;
    let mut after = 0;
    let mut count = 0;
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
        Self {
            selection,
            prints: false,
            printed: 0,
            keep_order: false,
            writes: false,
            waits: false,
            has_summary: true,
            interrupt: Interrupt::Detaches,
            removes: false,
        }
    }

    pub(super) fn run(self, global: &Global) -> LocalBoxFuture<'_, anyhow::Result<()>> {
        Box::pin(async move {
            let mut client = PatientClient::find(global)?;
            let job: Intent = read(&client.get(intents::path(&self.selection.name)?).await?)?;
            client.now().learn_names().await;
            let name = full_name(&job);
            let stop = intents::path(&job.id.to_string())?.push("stop");
            let interrupt = self.interrupt;
            let attach = global.command(&format!("tombolo job attach {name}"));
            client.limit_wait(format!("run `{attach}` to get the job's output and files"));
            let mut signals = Signals::watch(interrupt, Client::find(global)?, stop.clone())?;
            let mut follower = Follower::new(self, global.json(), client, job, &signals)?;
            let mut has_reader = true;
            let stops = tokio::select! {
                followed = follower.follow() => match followed {
                    _ if signals.has_come.load(Ordering::Relaxed) => signals.next().await,
                    // A program here would die of that, too.
                    Err(error) if interrupt == Interrupt::Stops && is_closed(&error) => {
                        has_reader = false;
                        Some(true)
                    }
                    Err(error) => return Err(error),
                    Ok(()) => return follower.conclude().await,
                },
                stops = signals.next() => stops,
            };
            follower.progress.clear();
            follower.write_table()?;
            let stops = if let Some(stops) = stops { stops } else { ask(&name).await };
            if stops {
                Client::find(global)?.post_empty(stop.clone()).await?;
                if has_reader && follower.follow_stop(Signals::watch(interrupt, Client::find(global)?, stop)?).await? {
                    terminal::eprint_line(&format!("{name}: stopped; run `tombolo job retry {name}` to resume it"));
                } else {
                    terminal::eprint_line(&format!("{name}: stopped; {}", stop::next_steps(&name)));
                }
            } else {
                terminal::eprint_line(&format!("{name}: still running; run `tombolo job attach {name}` to follow it"));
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
    /// Its success, or else its latest result.
    last: Option<TaskResult>,
    redirection: Option<Redirection>,
    /// Whether what was printed differs from its final output.
    has_stale_output: bool,
    unpacker: Unpacker,
    progress: Progress,
    /// The latest attempts that wait for earlier tasks or for another attempt, with the parts of them that are still to be used.
    held: BTreeMap<u32, (TaskResult, Uses)>,
    /// With `keep_order`: the next task to print.
    next: u32,
    failures: usize,
    /// The cursor in the job's results, those before it that are still to be handled, and the number of the others.
    after: u64,
    queue: VecDeque<TaskResult>,
    handled: usize,
    /// The tasks whose success it has seen.
    succeeded: BTreeSet<u32>,
    /// The number of successes that it must have seen, once it has read all results of an ended job.
    expected: usize,
    /// The notes of tasks that it has printed.
    notes: BTreeSet<String>,
    /// The selected tasks whose results the node has lost, in ascending order.
    missing: Vec<u32>,
    /// The tasks whose latest result could not be read or written.
    unreadable: BTreeSet<u32>,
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
            .with_context(|| format!("{name} has no tasks: use `tombolo logs` and `tombolo wait` instead"))?;
        let files = tasks.out_files.iter().map(|name| Out::file(name));
        let outs: Vec<_> = tasks.out.iter().map(|out| out.parse()).chain(files).flatten().collect();
        // Without `out`, only `fetch` writes files.
        let writes = plan.writes && (!outs.is_empty() || !plan.waits);
        let mut destinations = Destinations::new(outs, tasks.count > 1);
        destinations.is_shell = tasks.is_shell;
        if writes && !plan.waits {
            destinations.leave_home(&std::env::current_dir()?);
        }
        let single = plan.selection.single().or((tasks.count == 1).then_some(1)).filter(|_| plan.prints && !is_json);
        Ok(Self {
            single,
            last: None,
            redirection: Redirection::find(io::stdout(), io::stderr()),
            has_stale_output: false,
            unpacker: Unpacker {
                printer: if single.is_some() { Printer::for_one_task() } else { Printer::default() },
                writer: writes.then(|| {
                    Writer::new(destinations, job.name.clone(), job.id, tasks.count, job.created_at.unwrap_or_default())
                }),
                is_interrupted: Arc::clone(&signals.has_come),
                unfetched: (0, 0),
            },
            plan,
            is_json,
            client,
            job,
            progress: Progress::new(),
            held: BTreeMap::new(),
            next: 1,
            failures: 0,
            after: 0,
            queue: VecDeque::new(),
            handled: 0,
            expected: 0,
            succeeded: BTreeSet::new(),
            notes: BTreeSet::new(),
            missing: Vec::new(),
            unreadable: BTreeSet::new(),
        })
    }

    fn tasks(&self) -> Tasks {
        self.job.tasks.clone().unwrap_or_default()
    }

    fn path(&self) -> anyhow::Result<ApiPath> {
        Ok(intents::path(&self.job.id.to_string())?)
    }

    /// Has the node check the stored results, which may change the state of the job.
    async fn check(&mut self) -> anyhow::Result<()> {
        let stored = stored::parse(self.client.get(stored::path(&self.job.id.to_string(), None)?).await)?;
        self.missing = stored.missing.into_iter().flatten().filter(|task| self.plan.selection.has(*task)).collect();
        self.missing.sort_unstable();
        self.job = read(&self.client.get(self.path()?).await?)?;
        Ok(())
    }

    /// Reads the job again, and the names of nodes if it has a new provider, which may only just have joined.
    async fn refresh(&mut self) -> anyhow::Result<()> {
        let providers = |job: &Intent| job.workloads.iter().filter_map(|workload| workload.node).collect::<Vec<_>>();
        let known = providers(&self.job);
        self.job = read(&self.client.get(self.path()?).await?)?;
        let is_new = |node: &kernel::NodeId| !known.contains(node) && crate::names::of(&node.to_string()).is_none();
        if providers(&self.job).iter().any(is_new) {
            self.client.now().learn_names().await;
        }
        Ok(())
    }

    /// Follows a job that the user has just stopped. Returns whether all its results have arrived before another signal.
    async fn follow_stop(&mut self, mut signals: Signals) -> anyhow::Result<bool> {
        self.unpacker.is_interrupted = Arc::clone(&signals.has_come);
        self.plan.has_summary = false;
        let following = async {
            self.job = read(&self.client.get(self.path()?).await?)?;
            stop::waiting(&self.job).inspect(|waiting| self.progress.note(&self.job, waiting));
            self.follow().await?;
            self.note_files();
            self.note_cost();
            self.ensure_complete()
        };
        let followed = tokio::select! {
            followed = following => followed,
            _ = signals.next() => return Ok(false),
        };
        match followed {
            // Ctrl-C also ends the next program of a pipeline.
            Err(error) if is_closed(&error) || signals.has_come.load(Ordering::Relaxed) => Ok(false),
            followed => followed.map(|()| true),
        }
    }

    /// Handles the results. If a signal cancels it, the next call continues with the same result.
    async fn follow(&mut self) -> anyhow::Result<()> {
        self.check().await?;
        let may_change = self.plan.waits && !self.tasks().ended;
        let mut watch = Stopwatch::start();
        let mut wait = Duration::ZERO;
        loop {
            let mut path = results_path(&self.job.id.to_string(), self.after)?
                .with_query("waitMs", &wait.as_millis().to_string())?;
            if let Some(task) = self.plan.selection.single() {
                path = path.with_query("task", &task.to_string())?;
            }
            let Results { results, next, more, ended } = read(&self.client.get(path).await?)?;
            let is_empty = results.is_empty();
            self.queue.extend(results.into_iter().filter(|result| self.plan.selection.has(result.task)));
            self.after = next;
            while let Some(result) = self.queue.front().cloned() {
                self.take(result, self.handled >= self.plan.printed).await?;
                self.queue.pop_front();
                self.handled += 1;
            }
            if ended || watch.elapsed() >= REFRESH || is_empty && self.single.is_some() {
                self.refresh().await?;
                watch = Stopwatch::start();
            }
            if self.plan.has_summary {
                self.progress.show_prices(&self.job);
            }
            if self.plan.has_summary && self.plan.waits && !self.is_json {
                self.progress.show(&self.job);
            }
            let is_live = !more && !ended && self.print_live().await?;
            let is_over = ended || !more && !self.plan.waits;
            if is_over && !ended {
                self.withhold_interrupted();
            }
            self.unpacker.writer.iter_mut().for_each(|writer| writer.has_ended = ended);
            self.release(is_over).await?;
            if is_over {
                self.correct_output().await?;
                if ended && self.plan.selection.ranges.is_empty() {
                    self.expected = self.tasks().succeeded as usize;
                }
                if may_change || !self.unreadable.is_empty() {
                    self.check().await?;
                }
                self.write_table()?;
                if ended && self.has_delivered_all() {
                    // If the node doesn't learn it, it merely keeps the job.
                    let _ = stored::mark_fetched(self.client.now(), &self.job.id.to_string(), self.after).await;
                }
                return Ok(());
            }
            wait = if is_live { Duration::ZERO } else { LONG_POLL };
        }
    }

    /// Returns whether the user has all results: their files, or their output if they have none.
    fn has_delivered_all(&self) -> bool {
        let is_home = match &self.unpacker.writer {
            Some(writer) => writer.remarks.left_out.is_empty(),
            None => self.plan.writes && self.plan.prints && !self.is_json && self.unpacker.unfetched.0 == 0,
        };
        is_home && self.plan.selection.ranges.is_empty() && !self.has_stale_output && self.ensure_complete().is_ok()
    }

    /// Prints the new output of a single task; returns whether that runs. A command that doesn't wait prints all that is there.
    async fn print_live(&mut self) -> anyhow::Result<bool> {
        let Some(task) = self.single.filter(|task| self.tasks().running.iter().any(|run| run.task == *task)) else {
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
        let prints = self.plan.prints && is_new;
        let has_failed = result.failure.is_some();
        self.unreadable.remove(&result.task);
        if self.is_json && prints {
            let archive = result.archive.clone().map(|archive| ResultArchive { data: None, ..archive });
            terminal::print_line(&serde_json::to_string(&TaskResult { archive, ..result.clone() })?)?;
        }
        let prints = prints && !self.is_json;
        let is_only = self.tasks().count == 1;
        // Another attempt may follow a failed one. Its errors can't wait for that, but its standard output and the files of a
        // single task do: they go to the user's own folders.
        let is_held = self.single.is_none() && (has_failed || self.plan.keep_order);
        // An interruption is no failure, so all of it waits. The files of earlier runs must not stand in for a lost result.
        let is_failure = has_failed && !result.interrupted;
        let writes = self.plan.writes && !(has_failed && self.missing.binary_search(&result.task).is_ok());
        let now = Uses {
            streams: [prints && !is_held, prints && (!is_held || is_failure)],
            files: writes && (!has_failed || is_failure && !is_only),
        };
        let later = Uses { streams: now.streams.map(|now| prints && !now), files: writes && !now.files };
        self.read(&result, now).await?;
        if prints
            && self.single.is_some()
            && self.last.as_ref().is_none_or(|last| last.failure.is_some() || !has_failed)
        {
            self.last = Some(result.clone());
        }
        if is_failure && let Some([_, errors]) = &mut self.unpacker.printer.transcripts {
            // An error that occurs again is news.
            errors.forget();
        }
        if let Some(failure) = result.failure.as_ref().filter(|_| prints && !is_only && is_failure) {
            self.failures += 1;
            if self.failures <= MAX_NOTES {
                self.progress.note(&self.job, &format!("task {} failed: {}", result.task, failure.reason.cell()));
            }
        }
        if result.interrupted {
            self.unpacker.writer.iter_mut().for_each(|writer| writer.table.count_interruption(&result));
            if prints && self.single.is_some() && self.plan.has_summary {
                self.progress.note(&self.job, "the task was interrupted here");
            }
        }
        for note in result.notes.iter().filter(|_| is_new && (self.plan.has_summary || self.plan.writes)) {
            if self.notes.len() < MAX_NOTES && self.notes.insert(note.clone()) {
                self.progress.note(&self.job, &note.cell());
            }
        }
        let was_interrupted = self.held.get(&result.task).is_some_and(|(earlier, _)| earlier.interrupted);
        let may_lack_output = was_interrupted && !has_failed && !result.whole_output && self.single.is_none();
        if may_lack_output && (prints || is_new && writes && !is_only) {
            self.note_partial_output();
        }
        self.succeeded.extend((!has_failed).then_some(result.task));
        if has_failed || self.plan.keep_order {
            self.held.insert(result.task, (result, later));
        } else {
            self.held.remove(&result.task);
        }
        Ok(())
    }

    fn note_partial_output(&mut self) {
        let note = format!(
            "some tasks resumed on an older version of Tombolo, so their earlier output isn't shown here; run \
             `tombolo job logs {}/TASK` to see it",
            full_name(&self.job)
        );
        if self.notes.insert(note.clone()) {
            self.progress.note(&self.job, &note);
        }
    }

    /// Keeps the files of interrupted runs from passing for the results of tasks that are going to run again.
    fn withhold_interrupted(&mut self) {
        let mut has_any = false;
        for (_, uses) in self.held.values_mut().filter(|(result, _)| result.interrupted) {
            has_any |= std::mem::take(&mut uses.files);
        }
        if has_any {
            let name = full_name(&self.job);
            let note = format!(
                "interrupted tasks will run again; to fetch their partial files, run `tombolo job stop {name}` first"
            );
            self.progress.note(&self.job, &note);
        }
    }

    /// Uses the held results that are next in order; `all` of them at the end.
    async fn release(&mut self, all: bool) -> anyhow::Result<()> {
        let failures = self.tasks().failures;
        let is_final = |result: &TaskResult| {
            result.failure.is_none() || failures.iter().any(|failure| failure.task == result.task)
        };
        while let Some(entry) = self.held.first_entry()
            && (all || self.plan.keep_order && *entry.key() <= self.next && is_final(&entry.get().0))
        {
            let (result, uses) = entry.get().clone();
            self.next = self.next.max(result.task + 1);
            self.read(&result, uses).await?;
            self.held.remove(&result.task);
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
            if !self.client.waits_after(&error).await? {
                if let Some(ResultArchive { digest, data: None, .. }) = &result.archive {
                    stored::parse(self.client.get(stored::path(&self.job.id.to_string(), Some(*digest))?).await)?;
                }
                self.unreadable.insert(result.task);
                if self.unreadable.len() <= MAX_NOTES {
                    self.progress.note(&self.job, &format!("task {}: {}", result.task, format!("{error:#}").cell()));
                }
                return Ok(());
            }
        }
    }

    async fn read_once(&mut self, result: &TaskResult, uses: Uses) -> anyhow::Result<()> {
        if let Some(writer) = self.unpacker.writer.as_mut().filter(|_| uses.files) {
            writer.begin()?;
        }
        self.note_moves();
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

    fn note_moves(&mut self) {
        let moves = self.unpacker.writer.iter_mut().flat_map(|writer| writer.remarks.take_moves());
        moves.for_each(|note| self.progress.note(&self.job, &note));
    }

    fn write_table(&mut self) -> anyhow::Result<()> {
        let writer = self.unpacker.writer.as_mut().filter(|_| self.plan.selection.ranges.is_empty());
        let written = writer.map_or(Ok(()), Writer::write_table);
        self.note_moves();
        written
    }
}
