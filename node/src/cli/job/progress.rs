//! Tells the user how a job is doing: in one line that a terminal draws again, or in a line for each change and each tenth.

use std::{
    collections::BTreeSet,
    io::{self, IsTerminal as _},
    time::Duration,
};

use anyhow::Context as _;
use daemon::{
    api::schema::{Failure, Intent, Tasks},
    clock::Stopwatch,
};
use indicatif::{ProgressBar, ProgressStyle};
use kernel::Span;

use crate::cli::{
    cells::{Cell, problem, short_node_id, silence, waiting},
    exit::OWN_ERROR,
    names, port_address, terminal,
};

/// A single task that starts within this time needs no word.
const QUIET: Duration = Duration::from_secs(2);
/// The most failed tasks that the summary names.
const NAMED_FAILURES: usize = 5;
/// The exit codes of `timeout`, and of a shell whose program the kernel has killed.
const TIMED_OUT: u8 = 124;
const KILLED: u8 = 137;

/// The line about a job on standard error.
pub(super) struct Progress {
    bar: Option<ProgressBar>,
    watch: Stopwatch,
    /// The reason and the tenth that were printed last.
    last: (Option<String>, u32),
    addresses: BTreeSet<String>,
    notes: BTreeSet<String>,
}

impl Progress {
    pub(super) fn new() -> Self {
        Self {
            bar: None,
            watch: Stopwatch::start(),
            last: (None, 0),
            addresses: BTreeSet::new(),
            notes: BTreeSet::new(),
        }
    }

    /// Removes the line, so that other output can follow.
    pub(super) fn clear(&mut self) {
        self.bar.take().inspect(|bar| bar.finish_and_clear());
    }

    pub(super) fn note(&mut self, job: &Intent, text: &str) {
        self.clear();
        terminal::eprint_line(&format!("{}: {text}", job.name.cell()));
    }

    pub(super) fn show(&mut self, job: &Intent) {
        for endpoint in job.workloads.iter().flat_map(|workload| &workload.endpoints) {
            if self.addresses.insert(endpoint.url.clone()) {
                let address = port_address::shown(&endpoint.name, &endpoint.url);
                self.note(job, &format!("{} is at {}", endpoint.name.cell(), address.cell()));
            }
        }
        for note in notes(job) {
            if self.notes.insert(note.clone()) {
                self.note(job, &note);
            }
        }
        let Some(tasks) = job.tasks.as_ref().filter(|tasks| !tasks.ended) else { return };
        let obstacle = obstacle(job, tasks);
        if tasks.count == 1 && (obstacle.is_none() || self.watch.elapsed() < QUIET) {
            return self.clear();
        }
        let line = format!("{}: {}", job.name.cell(), state(job));
        if io::stderr().is_terminal() {
            let style = ProgressStyle::with_template("{wide_msg}").unwrap_or_else(|_| ProgressStyle::default_bar());
            return self.bar.get_or_insert_with(|| ProgressBar::new(0).with_style(style)).set_message(line);
        }
        // Times in it change all the while.
        let kind = obstacle
            .filter(|_| self.watch.elapsed() >= QUIET)
            .map(|text| text.replace(|it: char| it.is_ascii_digit(), ""));
        let now = (kind, (tasks.succeeded + tasks.failed) * 10 / tasks.count.max(1));
        let is_new = now.0.is_some() && now.0 != self.last.0 || now.1 != self.last.1;
        self.last = now;
        if is_new {
            terminal::eprint_line(&line);
        }
    }
}

/// Returns the notes of all slots, each once.
fn notes(job: &Intent) -> BTreeSet<String> {
    job.workloads.iter().flat_map(|workload| &workload.notes).map(Cell::cell).collect()
}

/// Returns what the job, or one of its slots, is waiting for.
fn obstacle(job: &Intent, tasks: &Tasks) -> Option<String> {
    let silent = job.workloads.iter().find_map(|workload| workload.silent.as_ref()).map(silence);
    let has_begun = job.phase == "Running" && tasks.count > 1;
    let starting = || {
        job.workloads
            .iter()
            .find_map(|it| it.node)
            .filter(|_| !has_begun)
            .map(|node| format!("starting on {}", short_node_id(&node)))
    };
    let trouble = || job.problem.as_ref().and_then(|_| problem(job));
    silent.or_else(|| waiting(job)).or_else(trouble).or_else(|| tasks.running.is_empty().then(starting)?)
}

/// Returns the state of a job as one sentence.
pub(in crate::cli) fn state(job: &Intent) -> String {
    let Some(tasks) = &job.tasks else { return String::new() };
    if tasks.ended {
        return outcome(job, tasks);
    }
    let mut parts = Vec::new();
    parts.extend((tasks.count > 1).then(|| format!("{} of {} done", tasks.succeeded + tasks.failed, tasks.count)));
    let providers: BTreeSet<_> = tasks.running.iter().map(|running| short_node_id(&running.node)).collect();
    let number = if tasks.count > 1 { format!("{} ", tasks.running.len()) } else { String::new() };
    parts
        .extend((!providers.is_empty()).then(|| format!("{number}running on {}", Vec::from_iter(providers).join(" "))));
    parts.extend((tasks.failed > 0).then(|| format!("{} failed", tasks.failed)));
    let remaining = tasks.remaining_ms.map(Span).filter(|left| *left >= Span::secs(1) && tasks.count > 1);
    parts.extend(remaining.map(|left| format!("about {} left", left.rounded())));
    parts.extend(obstacle(job, tasks));
    parts.join(", ")
}

fn outcome(job: &Intent, tasks: &Tasks) -> String {
    let (left, name) = (tasks.count.saturating_sub(tasks.succeeded + tasks.failed), job.name.cell());
    let mut text = format!("{} succeeded", tasks.succeeded);
    if let Some(first) = tasks.failures.first() {
        let alike = tasks.failures.iter().filter(|other| other.failure == first.failure).take(NAMED_FAILURES);
        let mut numbers: Vec<_> = alike.map(|it| it.task.to_string()).collect();
        numbers.extend((tasks.failed as usize > numbers.len()).then(|| "…".to_owned()));
        if tasks.count == 1 {
            return first.failure.reason.cell();
        }
        text += &format!(", {} failed ({}: {})", tasks.failed, numbers.join(", "), first.failure.reason.cell());
    }
    if left > 0 {
        let own = job
            .workloads
            .iter()
            .filter(|workload| workload.status == "Failed")
            .find_map(|workload| workload.reason.as_ref());
        let reason =
            names::in_text(&own.or(job.reason.as_ref()).map_or_else(|| "it is deleted".to_owned(), Cell::cell));
        text = if tasks.count == 1 { reason } else { format!("{text}, {left} left: {reason}") };
    }
    match (tasks.succeeded == tasks.count, tasks.count) {
        (true, 1) => "succeeded".to_owned(),
        (false, 2..) => format!("{text}; `tombolo job retry {name}` runs them again"),
        _ => text,
    }
}

/// Returns the exit code for a job that has ended: that of its program, or 1 if some of many tasks have failed.
pub(super) fn exit_code(tasks: &Tasks) -> u8 {
    let of_program = |failure: &Failure| match (failure.exit_code, &*failure.cause) {
        (Some(code), _) => u8::try_from(code).ok().filter(|code| *code != 0).unwrap_or(1),
        (None, "TimeLimit") => TIMED_OUT,
        (None, "OutOfMemory") => KILLED,
        (None, "Crashed") => 1,
        (None, _) => OWN_ERROR,
    };
    match tasks.failures.first() {
        None if tasks.succeeded == tasks.count => 0,
        None => OWN_ERROR,
        Some(first) if tasks.count == 1 => of_program(&first.failure),
        Some(_) => 1,
    }
}

/// Returns the lines of `job show`.
pub(super) fn details(job: &Intent) -> anyhow::Result<Vec<String>> {
    let name = job.name.cell();
    let tasks =
        job.tasks.as_ref().with_context(|| format!("{name} has no tasks: see `tombolo intents show {name}`"))?;
    let running = tasks
        .running
        .iter()
        .map(|it| format!("  {name}/{} runs on {}, in {}", it.task, short_node_id(&it.node), it.workload.cell()));
    let failed = tasks.failures.iter().map(|it| format!("  {name}/{} failed: {}", it.task, it.failure.reason.cell()));
    let more = (tasks.failed as usize).checked_sub(tasks.failures.len()).filter(|more| *more > 0);
    let more =
        more.map(|more| format!("  {more} more have failed: `tombolo job fetch {name}` writes a table of all tasks"));
    let notes = notes(job).into_iter().map(|note| format!("  note: {note}"));
    Ok([format!("{name}: {}", state(job))].into_iter().chain(notes).chain(running).chain(failed).chain(more).collect())
}
