//! Follows a job: reads its results in the order of their arrival, prints their output, and has their files written.

use std::{
    collections::BTreeMap,
    io::{self, IsTerminal as _, Read},
    path::Path,
    time::Duration,
};

use anyhow::Context as _;
use base64::{Engine as _, prelude::BASE64_STANDARD};
use daemon::{
    api::schema::{Intent, Results, TaskOutput, TaskResult, Tasks},
    clock::Stopwatch,
};
use futures::future::LocalBoxFuture;
use tokio::{
    signal::unix::{SignalKind, signal},
    task::block_in_place,
};
use worker::archive::{FILES, STREAMS};

use super::{
    Selection,
    destinations::Destinations,
    output::Printer,
    progress::{self, Progress},
    results::{Content, Writer},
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

/// The effect of Ctrl-C.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Interrupt {
    /// Only the command ends.
    Detaches,
    /// At a terminal, the user decides.
    Asks,
    /// The same; without a terminal it stops the job, as does SIGTERM, so that a cancelled script leaves nothing.
    Stops,
}

/// The work of a command that follows a job.
pub(super) struct Follow {
    pub(super) selection: Selection,
    pub(super) prints: bool,
    /// The cursor of the first result whose output is new.
    pub(super) printed: u64,
    pub(super) keep_order: bool,
    pub(super) writes: bool,
    /// Whether it goes on until the job has ended.
    pub(super) waits: bool,
    /// Whether it tells the state of the job, and ends with its exit code if it `waits`.
    pub(super) has_summary: bool,
    pub(super) interrupt: Interrupt,
}

/// Returns the cursor after the results that a job has now.
pub(super) async fn end_of_results(client: &Client, name: &str) -> anyhow::Result<u64> {
    let mut after = 0;
    loop {
        // No task has this number.
        let Results { next, more, .. } = client.read(results_path(name, after)?.with_query("task", "0")?).await?;
        if !more {
            return Ok(next);
        }
        after = next;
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
            let (name, id, interrupt) = (job.name.cell(), job.id.to_string(), self.interrupt);
            let mut follower = Follower::new(self, global.json(), client, job)?;
            let stops = tokio::select! {
                followed = follower.follow() => match followed {
                    // A program here would die of that, too.
                    Err(error) if interrupt == Interrupt::Stops && is_closed(&error) => true,
                    followed => return followed.and_then(|()| follower.sum_up()),
                },
                signalled = interrupted(interrupt) => {
                    follower.progress.clear();
                    match signalled? {
                        Some(stops) => stops,
                        None => ask(&name).await,
                    }
                }
            };
            follower.writer.as_ref().map_or(Ok(()), Writer::write_table)?;
            if stops {
                Client::find(global)?.post_empty(intents::path(&id)?.push("stop")).await?;
                terminal::eprint_line(&format!("{name}: stopped; `tombolo job retry {name}` goes on"));
            } else {
                terminal::eprint_line(&format!("{name}: it runs on; `tombolo job attach {name}` follows it"));
            }
            Err(JobFailed(INTERRUPTED).into())
        })
    }
}

/// Waits for a signal. Returns whether it stops the job; `None` if the user decides.
async fn interrupted(interrupt: Interrupt) -> io::Result<Option<bool>> {
    if interrupt == Interrupt::Detaches {
        return std::future::pending().await;
    }
    let (mut keyboard, mut other) = (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
    let can_ask = tokio::select! {
        _ = keyboard.recv() => io::stdin().is_terminal() && io::stderr().is_terminal(),
        _ = other.recv() => false,
    };
    Ok((!can_ask).then_some(interrupt == Interrupt::Stops))
}

/// Asks whether to stop the job; a second Ctrl-C says yes.
async fn ask(name: &str) -> bool {
    loop {
        eprint!("\nstop {name}, or detach and let it run on? [s/d] ");
        let (sender, answer) = tokio::sync::oneshot::channel();
        // The thread ends with the program: nothing else interrupts its wait.
        std::thread::spawn(move || sender.send(io::stdin().lines().next().and_then(Result::ok)));
        let line = tokio::select! {
            line = answer => line.ok().flatten(),
            _ = tokio::signal::ctrl_c() => Some("s".to_owned()),
        };
        match line.map(|line| line.trim().to_lowercase().chars().next()) {
            Some(Some('s')) => return true,
            Some(Some('d')) | None => return false,
            Some(_) => {}
        }
    }
}

/// The parts of a result to use.
#[derive(Clone, Copy)]
struct Uses {
    streams: [bool; 2],
    files: bool,
}

struct Follower<'a> {
    plan: Follow,
    is_json: bool,
    client: PatientClient<'a>,
    job: Intent,
    /// The task whose output is printed live.
    single: Option<u32>,
    printer: Printer,
    writer: Option<Writer>,
    progress: Progress,
    /// With `keep_order`: the results that wait for earlier tasks, and the next task to print.
    early: BTreeMap<(u32, u32), TaskResult>,
    next: u32,
    /// The latest failed attempt of each task that has not succeeded. Its standard output counts only if none follows.
    failed: BTreeMap<u32, TaskResult>,
    failures: u32,
    /// The number and the bytes of the files that nobody has asked for.
    unfetched: (usize, u64),
}

impl<'a> Follower<'a> {
    fn new(plan: Follow, is_json: bool, client: PatientClient<'a>, job: Intent) -> anyhow::Result<Self> {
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
            writer: writes.then(|| Writer::new(destinations, job.name.clone(), job.created_at.unwrap_or_default())),
            plan,
            is_json,
            client,
            job,
            printer: Printer::default(),
            progress: Progress::new(),
            early: BTreeMap::new(),
            next: 1,
            failed: BTreeMap::new(),
            failures: 0,
            unfetched: (0, 0),
        })
    }

    fn tasks(&self) -> Tasks {
        self.job.tasks.clone().unwrap_or_default()
    }

    fn path(&self) -> anyhow::Result<ApiPath> {
        Ok(intents::path(&self.job.id.to_string())?)
    }

    async fn follow(&mut self) -> anyhow::Result<()> {
        // A table needs the results from before, too.
        let mut after = if self.writer.is_some() { 0 } else { self.plan.printed };
        let (mut watch, mut wait) = (Stopwatch::start(), Duration::ZERO);
        loop {
            let mut path =
                results_path(&self.job.id.to_string(), after)?.with_query("waitMs", &wait.as_millis().to_string())?;
            if let Some(task) = self.plan.selection.single() {
                path = path.with_query("task", &task.to_string())?;
            }
            let Results { results, next, more, ended } = read(&self.client.get(path).await?)?;
            let (is_new, is_empty) = (next > self.plan.printed, results.is_empty());
            for result in results.into_iter().filter(|result| self.plan.selection.has(result.task)).collect::<Vec<_>>()
            {
                self.take(result, is_new).await?;
            }
            after = next;
            if ended || watch.elapsed() >= REFRESH || is_empty && self.single.is_some() {
                (self.job, watch) = (read(&self.client.get(self.path()?).await?)?, Stopwatch::start());
            }
            if self.plan.has_summary && self.plan.waits && !self.is_json {
                self.progress.show(&self.job);
            }
            let is_live = !more && !ended && self.print_live().await?;
            if ended || !more && !self.plan.waits {
                return self.flush().await;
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
            let [stdout, stderr] = self.printer.printed.map(|offset| offset.to_string());
            let path = self.path()?.push("output").with_query("task", &task.to_string())?;
            let path = path.with_query("run", &self.printer.run.unwrap_or(0).to_string())?;
            let path = path.with_query("stdout", &stdout)?.with_query("stderr", &stderr)?;
            let TaskOutput { run: Some(run), stdout, stderr } = read(&self.client.get(path).await?)? else {
                return Ok(false);
            };
            self.progress.clear();
            self.printer.begin(run);
            let streams = [BASE64_STANDARD.decode(stdout)?, BASE64_STANDARD.decode(stderr)?];
            streams.iter().enumerate().try_for_each(|(stream, bytes)| self.printer.print(stream, bytes))?;
            if self.plan.waits || streams.iter().all(|bytes| (bytes.len() as u64) < worker::messages::MAX_OUTPUT) {
                return Ok(true);
            }
        }
    }

    /// Handles a result. One that is not new has been printed by an earlier command.
    async fn take(&mut self, result: TaskResult, is_new: bool) -> anyhow::Result<()> {
        let (prints, has_failed) = (self.plan.prints && is_new, result.failure.is_some());
        if self.is_json && prints {
            let archive =
                result.archive.clone().map(|archive| daemon::api::schema::ResultArchive { data: None, ..archive });
            terminal::print_line(&serde_json::to_string(&TaskResult { archive, ..result.clone() })?)?;
        }
        let (prints, is_only) = (prints && !self.is_json, self.tasks().count == 1);
        let now = prints && (!self.plan.keep_order || self.single.is_some());
        let streams = [now && (!has_failed || self.single.is_some()), now];
        // The files of a single task go to the user's own folders, so only those of its last attempt come back.
        self.read(&result, Uses { streams, files: self.plan.writes && !(is_only && has_failed) }).await?;
        if let Some(failure) = result.failure.as_ref().filter(|_| prints && !is_only) {
            self.failures += 1;
            if self.failures <= NOTED_FAILURES {
                self.progress.note(&self.job, &format!("task {} failed: {}", result.task, failure.reason.cell()));
            }
        }
        if has_failed && (is_only || now && self.single.is_none()) {
            self.failed.insert(result.task, result.clone());
        } else {
            self.failed.remove(&result.task);
        }
        if prints && !now {
            self.early.insert((result.task, result.attempt), result);
            while let Some(entry) = self.early.first_entry().filter(|entry| entry.key().0 <= self.next) {
                let result = entry.remove();
                self.next = self.next.max(result.task + 1);
                self.read(&result, Uses { streams: [true; 2], files: false }).await?;
            }
        }
        Ok(())
    }

    /// Uses the results that have waited for the end.
    async fn flush(&mut self) -> anyhow::Result<()> {
        for result in std::mem::take(&mut self.early).into_values() {
            self.read(&result, Uses { streams: [true; 2], files: false }).await?;
        }
        let is_only = self.tasks().count == 1;
        for result in std::mem::take(&mut self.failed).into_values() {
            self.read(&result, Uses { streams: [!is_only, false], files: is_only && self.plan.writes }).await?;
        }
        self.writer.as_ref().map_or(Ok(()), Writer::write_table)
    }

    async fn read(&mut self, result: &TaskResult, uses: Uses) -> anyhow::Result<()> {
        match result.archive.as_ref().filter(|_| uses.files || uses.streams.contains(&true)) {
            None => {}
            Some(archive) => match &archive.data {
                Some(data) => self.unpack(result, uses, &BASE64_STANDARD.decode(data)?[..])?,
                None => loop {
                    let path = self.path()?.push("results").push_name("digest", &archive.digest.to_string())?;
                    let opened = self.client.now().reader(path).await;
                    match opened.and_then(|bytes| block_in_place(|| self.unpack(result, uses, bytes))) {
                        Err(error) if self.client.waits_after(&error).await => {
                            self.writer.iter_mut().for_each(Writer::abandon)
                        }
                        unpacked => break unpacked?,
                    }
                },
            },
        }
        self.writer.as_mut().filter(|_| uses.files).map_or(Ok(()), |writer| writer.finish(result))
    }

    fn unpack(&mut self, result: &TaskResult, uses: Uses, bytes: impl Read) -> anyhow::Result<()> {
        let (task, has_failed) = (result.task, result.failure.is_some());
        let mut writer = self.writer.as_mut().filter(|_| uses.files);
        for entry in tar::Archive::new(bytes).entries()? {
            let mut entry = entry?;
            let (path, bytes) = (entry.path()?.into_owned(), entry.size());
            let Some(content) = Content::of(&mut entry)? else { continue };
            let stream = STREAMS.iter().position(|name| path == Path::new(name));
            let to = writer.as_ref().and_then(|writer| match (stream, path.strip_prefix(FILES)) {
                (Some(_), _) => writer.destinations.of_output(task, has_failed, &path),
                (None, name) => writer.destinations.of_file(task, has_failed, name.ok()?),
            });
            let mut write = |content: Content<'_>| {
                writer.as_mut().zip(to.as_ref()).map_or(Ok(()), |(writer, to)| writer.write(result, to, content))
            };
            match (stream.filter(|stream| uses.streams[*stream]), content) {
                (Some(stream), Content::File { bytes, is_executable }) => {
                    self.progress.clear();
                    self.printer.begin(result.run);
                    let mut bytes = self.printer.along(stream, bytes);
                    write(Content::File { bytes: &mut bytes, is_executable })?;
                    io::copy(&mut bytes, &mut io::sink())?;
                }
                (_, Content::File { .. }) if stream.is_none() && uses.files && self.plan.waits && to.is_none() => {
                    self.unfetched = (self.unfetched.0 + 1, self.unfetched.1 + bytes);
                }
                (_, content) => write(content)?,
            }
        }
        Ok(())
    }

    /// Prints how the job stands, and returns its exit code.
    fn sum_up(&mut self) -> anyhow::Result<()> {
        self.progress.clear();
        if !self.plan.has_summary {
            return Ok(());
        }
        let (tasks, name) = (self.tasks(), self.job.name.cell());
        let mut notes = Vec::new();
        if let Some([first, rest @ ..]) = self.writer.as_ref().map(|writer| &*writer.beside) {
            let more = if rest.is_empty() { String::new() } else { format!(", and {} more", rest.len()) };
            notes.push(format!(
                "kept files with the same name; the new ones are beside them: {}{more}",
                first.display().to_string().cell()
            ));
        }
        if let ((files @ 1.., bytes), None) = (self.unfetched, &self.writer) {
            notes.push(format!("{}, {}: `tombolo job fetch {name}` gets them", count(files, "new file"), size(bytes)));
        }
        // A single program speaks for itself.
        let has_exited = tasks.count == 1
            && (tasks.succeeded == 1 || tasks.failures.iter().any(|it| it.failure.exit_code.is_some()));
        notes.extend((!has_exited || !self.plan.prints).then(|| progress::state(&self.job)));
        notes.iter().for_each(|note| self.progress.note(&self.job, note));
        match progress::exit_code(&tasks) {
            code @ 1.. if self.plan.waits => Err(JobFailed(code).into()),
            _ => Ok(()),
        }
    }
}
