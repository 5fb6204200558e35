//! Follows a job: reads its results in the order of their arrival, passes their output to a [`View`], and has their files written.

mod fetching;
mod final_output;
mod restarts;
mod summary;

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    io,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use anyhow::Context as _;
use base64::{Engine as _, prelude::BASE64_STANDARD};
use daemon_schema::{Checkpoint, FetchedBody, Intent, ResultArchive, Results, TaskResult, TaskUsage, Tasks};
use layout::Destinations;
use system::clock::Stopwatch;
use tokio::task::block_in_place;

use self::fetching::Previews;
use super::{
    Selection,
    output::{Printer, parse_live},
    results::Writer,
    stored,
    unpacking::{Unpacker, Uses},
};
use crate::{
    Client, PatientClient,
    delivery::history::History,
    error::is_closed,
    routes,
    text::{Cell, full_name},
};

/// The pause between two looks at the counts of a job.
const REFRESH: Duration = Duration::from_millis(250);
/// The longest wait for a result.
const LONG_POLL: Duration = Duration::from_secs(1);
/// The most failed attempts that get a line each, and the most notes of tasks.
const MAX_NOTES: usize = 20;

/// The work of a command that follows a job.
pub struct Follow {
    pub selection: Selection,
    pub prints: bool,
    /// The number of results that an earlier command has printed.
    pub printed: usize,
    pub keep_order: bool,
    pub writes: bool,
    /// `None` unless the command is `job fetch`.
    pub fetch: Option<Fetch>,
    /// Whether it goes on until the job has ended.
    pub waits: bool,
    /// Whether it tells the state of the job, and ends with its exit code if it `waits`.
    pub has_summary: bool,

    /// Whether it deletes the job once all tasks have ended and their files are written.
    pub removes: bool,
    /// A sentence for the user, if the job turns out to take long.
    pub advice: Option<String>,
}

/// What `job fetch` writes besides results.
#[derive(Clone, Copy)]
pub struct Fetch {
    /// Whether it writes the other files that tasks have left.
    pub all: bool,
}

/// Shows a job that is being followed.
pub trait View {
    fn note(&mut self, job: &Intent, text: &str);

    /// Takes a note that is no warning.
    fn inform(&mut self, job: &Intent, text: &str) {
        self.note(job, text);
    }

    fn show_prices(&mut self, job: &Intent);

    fn show_state(&mut self, job: &Intent);

    /// Returns whether it takes results instead of output and states.
    fn takes_results(&self) -> bool;

    fn show_result(&mut self, result: &TaskResult) -> anyhow::Result<()>;

    /// Takes new bytes of a task's standard output (0) or standard error (1).
    fn write(&mut self, stream: usize, bytes: &[u8]) -> io::Result<()>;

    /// Returns whether the output may be used as data, so that it must be that of a task's last run.
    fn is_kept(&self) -> bool;

    /// Removes the output so far, if it can and must. Returns the streams that are then to be written again.
    fn rewind(&mut self, is_exact: bool) -> io::Result<Option<[bool; 2]>>;
}

/// Returns the number of results that a job has now.
pub async fn count_results(client: &Client, name: &str) -> anyhow::Result<usize> {
    // The check withdraws damaged results, so it comes first.
    stored::parse(client.get(stored::route(name, None)).await)?;
    let mut after = 0;
    let mut count = 0;
    loop {
        let Results { results, next, more, .. } = client.read(routes::results(name).with_query("after", after)).await?;
        (after, count) = (next, count + results.len());
        if !more {
            return Ok(count);
        }
    }
}

impl Follow {
    /// Returns one that does nothing yet.
    pub const fn of(selection: Selection) -> Self {
        Self {
            selection,
            prints: false,
            printed: 0,
            keep_order: false,
            writes: false,
            fetch: None,
            waits: false,
            has_summary: true,

            removes: false,
            advice: None,
        }
    }
}

/// Follows one job.
pub struct Follower<V> {
    pub plan: Follow,
    pub job: Intent,
    pub view: V,
    /// The most that any task that has succeeded has used.
    pub most_used: TaskUsage,
    client: PatientClient,
    /// The task whose output is printed live.
    single: Option<u32>,
    /// Its success, or else its latest result.
    last: Option<TaskResult>,

    /// Whether what was printed differs from its final output.
    has_stale_output: bool,
    unpacker: Unpacker,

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
    /// The checkpoints of the selected tasks, as of the last check.
    checkpoints: Vec<Checkpoint>,
    /// Whether it has written their files too.
    has_checkpoints: bool,
    previews: Previews,
    /// The runs of the single task whose output it has seen.
    runs: BTreeSet<u64>,
}

impl<V: View> Follower<V> {
    /// Setting `is_interrupted` ends the reading of a large result.
    pub fn new(
        plan: Follow,
        client: PatientClient,
        job: Intent,
        view: V,
        is_interrupted: Arc<AtomicBool>,
    ) -> anyhow::Result<Self> {
        let name = job.name.cell();
        let tasks = job
            .tasks
            .as_ref()
            .with_context(|| format!("{name} has no tasks: use `tombolo logs` and `tombolo wait` instead"))?;
        let outs = super::after::outs(tasks);
        // Without `out`, only `fetch` writes files.
        let writes = plan.writes && (!outs.is_empty() || plan.fetch.is_some());
        let mut destinations = Destinations::new(outs, tasks.is_sweep);
        destinations.is_shell = tasks.is_shell;
        if writes && plan.fetch.is_some() {
            destinations.leave_home(&std::env::current_dir()?);
        }
        let single = plan
            .selection
            .single()
            .or((tasks.count == 1).then_some(1))
            .filter(|_| plan.prints && !view.takes_results());
        Ok(Self {
            most_used: TaskUsage::default(),
            single,
            last: None,

            has_stale_output: false,
            unpacker: Unpacker {
                printer: if single.is_some() { Printer::for_one_task() } else { Printer::default() },
                writer: writes
                    .then(|| Writer::new(destinations, job.name.clone(), job.id, tasks.count, History::of_job(job.id))),
                is_interrupted,
                unfetched: (0, 0),
            },
            plan,
            client,
            job,
            view,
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
            checkpoints: Vec::new(),
            has_checkpoints: false,
            previews: Previews::new(),
            runs: BTreeSet::new(),
        })
    }

    pub fn tasks(&self) -> Tasks {
        self.job.tasks.clone().unwrap_or_default()
    }

    /// Has the node check the stored results, which may change the state of the job.
    async fn check(&mut self) -> anyhow::Result<()> {
        let stored = stored::parse(self.client.get(stored::route(self.job.id, None)).await)?;
        self.missing = stored.missing.into_iter().flatten().filter(|task| self.plan.selection.has(*task)).collect();
        self.missing.sort_unstable();
        self.checkpoints = stored.checkpoints;
        self.checkpoints.retain(|checkpoint| self.plan.selection.has(checkpoint.task));
        self.job = self.client.read(routes::intent(self.job.id)).await?;
        Ok(())
    }

    /// Reads the record, if that is to be written beside the table.
    async fn read_record(&mut self) {
        let writer = self.unpacker.writer.as_mut().filter(|_| self.plan.selection.ranges.is_empty());
        if let Some(writer) = writer.filter(|writer| writer.destinations.main().is_some()) {
            match self.client.read(routes::record(self.job.id)).await {
                Ok(record) => writer.record = Some(record),
                // The results matter more.
                Err(error) => self.view.note(&self.job, &format!("cannot get the record: {error:#}").cell()),
            }
        }
    }

    /// Reads the job again, and the names of nodes if it has a new provider, which may only just have joined.
    async fn refresh(&mut self) -> anyhow::Result<()> {
        let providers = |job: &Intent| job.workloads.iter().filter_map(|workload| workload.node).collect::<Vec<_>>();
        let known = providers(&self.job);
        self.job = self.client.read(routes::intent(self.job.id)).await?;
        let is_new = |node: &kernel::NodeId| !known.contains(node) && crate::names::of(&node.to_string()).is_none();
        if providers(&self.job).iter().any(is_new) {
            self.client.now().learn_names_for(&self.job).await;
        }
        Ok(())
    }

    /// Continues after a signal, until the next one sets `is_interrupted`.
    pub async fn resume(&mut self, is_interrupted: Arc<AtomicBool>) -> anyhow::Result<()> {
        self.unpacker.is_interrupted = is_interrupted;
        self.job = self.client.read(routes::intent(self.job.id)).await?;
        Ok(())
    }

    /// Handles the results. If a signal cancels it, the next call continues with the same result.
    pub async fn follow(&mut self) -> anyhow::Result<()> {
        self.check().await?;
        // A signal has the table written at once.
        self.read_record().await;
        let may_change = self.plan.waits && !self.tasks().ended;
        let mut watch = Stopwatch::start();
        let mut wait = Duration::ZERO;
        loop {
            let Results { results, next, more, ended } = self.next_page(wait).await?;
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
            self.ensure_unblocked()?;
            if self.plan.has_summary {
                self.view.show_prices(&self.job);
            }
            if self.plan.has_summary && self.plan.waits && !self.view.takes_results() {
                self.view.show_state(&self.job);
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
                if may_change || !ended {
                    self.read_record().await;
                }
                self.write_checkpoints().await?;
                self.write_table()?;
                if ended && self.has_delivered_all() {
                    // If the node doesn't learn it, it merely keeps the job.
                    let body = FetchedBody { after: self.after, checkpoints: self.has_checkpoints };
                    let _ = self.client.now().post(routes::results_fetched(self.job.id), &body).await;
                }
                return Ok(());
            }
            self.preview().await;
            wait = if is_live { Duration::ZERO } else { LONG_POLL };
        }
    }

    /// Returns whether the user has all results: their files, or their output if they have none.
    fn has_delivered_all(&self) -> bool {
        let is_home = match &self.unpacker.writer {
            Some(writer) => writer.remarks.left_out.is_empty(),
            None => {
                self.plan.writes && self.plan.prints && !self.view.takes_results() && self.unpacker.unfetched.0 == 0
            }
        };
        is_home && self.plan.selection.ranges.is_empty() && !self.has_stale_output && self.ensure_complete().is_ok()
    }

    /// Prints the new output of a single task; returns whether that runs. A command that doesn't wait prints all that is there.
    async fn print_live(&mut self) -> anyhow::Result<bool> {
        let Some(task) = self.single.filter(|task| self.tasks().running.iter().any(|run| run.task == *task)) else {
            return Ok(false);
        };
        loop {
            let [stdout, stderr] = self.unpacker.printer.printed;
            let path = routes::raw_task_output(self.job.id).with_query("task", task);
            let path = path.with_query("run", self.unpacker.printer.run.unwrap_or(0));
            let path = path.with_query("stdout", stdout).with_query("stderr", stderr);
            let response = match self.client.now().bytes(path).await {
                Ok(response) => response,
                Err(error) => {
                    let may_repeat = self.client.waits_after(&error).await?;
                    if may_repeat {
                        continue;
                    }
                    return Err(error);
                }
            };
            let Some((run, streams)) = parse_live(&response) else { return Ok(false) };
            self.mark_start(run);
            self.unpacker.printer.begin(run);
            for (stream, bytes) in streams.iter().enumerate() {
                self.unpacker.printer.print(stream, bytes, |stream, new| self.view.write(stream, new))?;
            }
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
        self.previews.indexes.remove(&result.task);
        if self.view.takes_results() && prints {
            let archive = result.archive.clone().map(|archive| ResultArchive { data: None, ..archive });
            self.view.show_result(&TaskResult { archive, ..result.clone() })?;
        }
        let prints = prints && !self.view.takes_results();
        let is_only = self.tasks().count == 1;
        let is_sweep = self.tasks().is_sweep;
        // Another attempt may follow a failed one. Its errors can't wait for that, but its standard output and the files of a
        // plain job do: they go to the user's own folders.
        let is_held = self.single.is_none() && (has_failed || self.plan.keep_order);
        // An interruption is no failure, so all of it waits. The files of earlier runs must not stand in for a lost result.
        let is_failure = has_failed && !result.interrupted;
        let writes = self.plan.writes && !(has_failed && self.missing.binary_search(&result.task).is_ok());
        let now = Uses {
            streams: [prints && !is_held, prints && (!is_held || is_failure)],
            files: writes && (!has_failed || is_failure && is_sweep),
        };
        let later = Uses { streams: now.streams.map(|now| prints && !now), files: writes && !now.files };
        if prints && self.single.is_some() {
            self.mark_result(&result);
        }
        self.read(&result, now).await?;
        if prints
            && self.single.is_some()
            && self.last.as_ref().is_none_or(|last| last.failure.is_some() || !has_failed)
        {
            self.last = Some(result.clone());
        }
        if is_failure
            && !result.resumable
            && let Some([_, errors]) = &mut self.unpacker.printer.transcripts
        {
            // An error that occurs again is news.
            errors.forget();
        }
        if let Some(failure) = result.failure.as_ref().filter(|_| prints && !is_only && is_failure) {
            self.failures += 1;
            if self.failures <= MAX_NOTES {
                self.view.note(&self.job, &format!("task {} failed: {}", result.task, failure.reason.cell()));
            }
        }
        if result.interrupted {
            self.unpacker.writer.iter_mut().for_each(|writer| writer.table.count_interruption(&result));
            if prints {
                self.note_interruption(&result);
            }
        }
        for note in result.notes.iter().filter(|_| is_new && (self.plan.has_summary || self.plan.writes)) {
            if self.notes.len() < MAX_NOTES && self.notes.insert(note.clone()) {
                self.view.note(&self.job, &note.cell());
            }
        }
        let was_interrupted = self.held.get(&result.task).is_some_and(|(earlier, _)| earlier.interrupted);
        let may_lack_output = was_interrupted && !has_failed && !result.whole_output && self.single.is_none();
        if may_lack_output && (prints || is_new && writes && is_sweep) {
            self.note_partial_output();
        }
        if !has_failed {
            self.succeeded.insert(result.task);
            self.most_used = self.most_used.most(result.usage());
        }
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
            self.view.note(&self.job, &note);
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
                "interrupted tasks will run again; to get their files so far, run `tombolo job fetch {name} --follow`"
            );
            self.view.note(&self.job, &note);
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
        let mut known = self.unpacker.known(result, uses);
        let mut is_compared = self.may_have_parts(result, uses);
        loop {
            let Err(error) = self.read_once(result, uses, known, is_compared).await else { return Ok(()) };
            // Only the whole archive tells damage from a broken connection, or from a local file that has changed meanwhile.
            known = [0; 2];
            let was_compared = std::mem::take(&mut is_compared);
            self.unpacker.writer.iter_mut().for_each(Writer::abandon);
            if is_closed(&error) || self.unpacker.is_interrupted.load(Ordering::Relaxed) {
                return Err(error);
            }
            if !was_compared && !self.client.waits_after(&error).await? {
                if let Some(ResultArchive { digest, data: None, .. }) = &result.archive {
                    stored::parse(self.client.get(stored::route(self.job.id, Some(*digest))).await)?;
                }
                self.unreadable.insert(result.task);
                if self.unreadable.len() <= MAX_NOTES {
                    self.view.note(&self.job, &format!("task {}: {}", result.task, format!("{error:#}").cell()));
                }
                return Ok(());
            }
        }
    }

    async fn read_once(
        &mut self,
        result: &TaskResult,
        uses: Uses,
        known: [u64; 2],
        is_compared: bool,
    ) -> anyhow::Result<()> {
        if let Some(writer) = self.unpacker.writer.as_mut().filter(|_| uses.files) {
            writer.begin()?;
            if !uses.streams.contains(&true) && writer.has(result) {
                writer.skip(result);
                return Ok(());
            }
        }
        self.note_moves();
        match result.archive.as_ref().filter(|_| uses.files || uses.streams.contains(&true)) {
            None => {}
            Some(ResultArchive { data: Some(data), .. }) => {
                self.unpacker.unpack(result, uses, false, &BASE64_STANDARD.decode(data)?[..], |stream, new| {
                    self.view.write(stream, new)
                })?;
            }
            Some(archive) if is_compared => {
                let pieces = self.compare(result, archive).await?;
                block_in_place(|| {
                    self.unpacker.unpack(result, uses, false, pieces, |stream, new| self.view.write(stream, new))
                })?;
            }
            Some(ResultArchive { digest, .. }) => {
                let route = routes::result_archive(self.job.id, digest);
                let route = route.with_query("stdout", known[0]).with_query("stderr", known[1]);
                let bytes = self.client.now().reader(route).await?;
                block_in_place(|| {
                    self.unpacker
                        .unpack(result, uses, known != [0; 2], bytes, |stream, new| self.view.write(stream, new))
                })?;
            }
        }
        self.unpacker.writer.as_mut().filter(|_| uses.files).map_or(Ok(()), |writer| writer.finish(result))
    }

    fn note_moves(&mut self) {
        let moves = self.unpacker.writer.iter_mut().flat_map(|writer| writer.remarks.take_moves());
        moves.for_each(|note| self.view.inform(&self.job, &note));
    }

    pub fn write_table(&mut self) -> anyhow::Result<()> {
        let writer = self.unpacker.writer.as_mut().filter(|_| self.plan.selection.ranges.is_empty());
        let written = writer.map_or(Ok(()), Writer::write_table);
        self.note_moves();
        written
    }
}
