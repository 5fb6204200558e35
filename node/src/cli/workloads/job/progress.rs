//! Tells the user how a job is doing: in one line that a terminal draws again, or in a line for each change and each tenth.

use std::{
    collections::BTreeSet,
    io::{self, IsTerminal as _},
    time::Duration,
};

use anyhow::Context as _;
use daemon::api::schema::{Failure, FailureCause, Intent, SlotPrice, Tasks};
use indicatif::{ProgressBar, ProgressStyle};
use rear_proto::price::Money;
use system::clock::Stopwatch;

use crate::cli::{
    cells::{Cell, count, full_name, short_node_id},
    exit::OWN_ERROR,
    output::{
        job_state::{obstacle, state},
        port_address,
    },
    terminal::{self, ReportedTransfer},
};

/// A single task that starts within this time needs no word.
const QUIET: Duration = Duration::from_secs(2);
/// Nobody turns a machine off during a job that ends within this time.
const SHORT_JOB: Duration = Duration::from_secs(30);
/// The exit codes of `timeout`, and of a shell whose program the kernel has killed.
const TIMED_OUT: u8 = 124;
const KILLED: u8 = 137;

/// The line about a job on standard error.
pub(super) struct Progress {
    bar: Option<ProgressBar>,
    sending: ReportedTransfer,
    watch: Stopwatch,
    printed: Printed,
    addresses: BTreeSet<String>,
    notes: BTreeSet<String>,
    /// The memory of each task, when the job was last shown.
    memory: Option<kernel::Quantity>,
    /// What to say once the job is no longer a short one.
    pub(super) advice: Option<String>,
    /// The bytes of all lines that it has printed.
    pub(super) written: u64,
}

impl Progress {
    pub(super) fn new() -> Self {
        Self {
            bar: None,
            sending: ReportedTransfer::default(),
            watch: Stopwatch::start(),
            printed: Printed::default(),
            addresses: BTreeSet::new(),
            notes: BTreeSet::new(),
            memory: None,
            advice: None,
            written: 0,
        }
    }

    /// Removes the line, so that other output can follow.
    pub(super) fn clear(&mut self) {
        self.bar.take().inspect(|bar| bar.finish_and_clear());
        self.sending.clear();
    }

    pub(super) fn note(&mut self, job: &Intent, text: &str) {
        self.clear();
        self.print(&format!("{}: {text}", job.name.cell()));
    }

    /// Prints a note that is no warning.
    pub(super) fn inform(&mut self, job: &Intent, text: &str) {
        if !terminal::is_quiet() {
            self.note(job, text);
        }
    }

    fn print(&mut self, line: &str) {
        terminal::eprint_line(line);
        self.written += line.len() as u64 + 1;
    }

    /// Names each price at which the job has bought capacity, once.
    pub(super) fn show_prices(&mut self, job: &Intent) {
        for note in prices(job) {
            if self.notes.insert(note.clone()) {
                self.inform(job, &note);
            }
        }
    }

    /// Names the amounts that the node has chosen for the tasks.
    fn show_size(&mut self, job: &Intent) {
        let Some(tasks) = &job.tasks else { return };
        let Tasks { cpu, memory, .. } = tasks;
        match self.memory.replace(*memory) {
            Some(before) if before < *memory && tasks.has_default_share => {
                self.note(job, &format!("running again with {memory} of memory, since {before} was too little"));
            }
            None if !tasks.gpu.is_zero() && !tasks.ended => {
                let cores = cpu.to_millis() as f64 / 1000.0;
                let gpu = match tasks.per_contract {
                    count @ 2.. => format!(", and {count} share a GPU"),
                    _ => " with its GPU".to_owned(),
                };
                self.inform(job, &format!("each task gets --cpu {cores} and --memory {memory}{gpu}"));
            }
            Some(_) | None => {}
        }
    }

    pub(super) fn show(&mut self, job: &Intent) {
        self.show_size(job);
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
        let Some(tasks) = job.tasks.as_ref().filter(|tasks| !tasks.ended && !terminal::is_quiet()) else { return };
        if let Some(advice) = self.advice.take_if(|_| self.watch.elapsed() >= SHORT_JOB) {
            self.note(job, &advice);
        }
        if let Some(sending) = job.sending.filter(|_| tasks.running.is_empty() && io::stderr().is_terminal()) {
            self.bar.take().inspect(|bar| bar.finish_and_clear());
            return self.sending.show(&format!("{}: sending", job.name), sending.done_bytes, sending.total_bytes);
        }
        self.sending.clear();
        let obstacle = obstacle(job, tasks);
        let is_quiet = self.watch.elapsed() < QUIET;
        let tenth = (tasks.succeeded + tasks.failed) * 10 / tasks.count.max(1);
        let is_new = self.printed.insert(obstacle.as_deref().filter(|_| !is_quiet), tenth);
        if tasks.count == 1 && (obstacle.is_none() || is_quiet) {
            return self.clear();
        }
        let line = format!("{}: {}", job.name.cell(), state(job));
        if io::stderr().is_terminal() {
            let style = ProgressStyle::with_template("{wide_msg}").unwrap_or_else(|_| ProgressStyle::default_bar());
            return self.bar.get_or_insert_with(|| ProgressBar::new(0).with_style(style)).set_message(line);
        }
        if is_new {
            self.print(&line);
        }
    }
}

/// What the lines in a pipe have said so far.
#[derive(Default)]
struct Printed {
    /// The obstacles since the job last had none. Retries go through the same ones again and again.
    obstacles: Vec<String>,
    tenth: u32,
}

impl Printed {
    /// Records a state, and returns whether it says anything new.
    fn insert(&mut self, obstacle: Option<&str>, tenth: u32) -> bool {
        let has_advanced = std::mem::replace(&mut self.tenth, tenth) != tenth;
        let Some(obstacle) = obstacle else {
            self.obstacles.clear();
            return has_advanced;
        };
        // The times in it keep changing.
        let kind = obstacle.replace(|c: char| c.is_ascii_digit(), "");
        let is_new = !self.obstacles.iter().any(|known| known.starts_with(&kind));
        self.obstacles.extend(is_new.then_some(kind));
        is_new || has_advanced
    }
}

/// Returns the notes of all slots, each once.
pub(super) fn notes(job: &Intent) -> BTreeSet<String> {
    job.workloads.iter().flat_map(|workload| &workload.notes).map(Cell::cell).collect()
}

fn prices(job: &Intent) -> Vec<String> {
    let Some(tasks) = &job.tasks else { return Vec::new() };
    let each = match (tasks.count, tasks.per_contract) {
        (_, 2..) => " for each GPU",
        (2.., _) => " for each running task",
        _ => "",
    };
    let sentence = |slot: &SlotPrice| format!("{} charges {}{each}", short_node_id(&slot.node), slot.price.cell());
    tasks.prices.iter().map(sentence).collect()
}

/// Returns the total cost of a job that has ended, unless it was free of charge.
pub(super) fn cost(tasks: &Tasks) -> Option<String> {
    if !tasks.ended || tasks.cost.is_empty() {
        return None;
    }
    let amounts: Vec<_> =
        tasks.cost.iter().map(|(currency, amount)| format!("{} {}", rounded(*amount), currency.cell())).collect();
    Some(format!("cost about {} in total; see `tombolo usage` for exact amounts", amounts.join(" and ")))
}

/// Rounds an amount to hundredths, unless nothing would be left of it.
fn rounded(amount: Money) -> String {
    const HUNDREDTH: u64 = 10_000;
    match amount.0.saturating_add(HUNDREDTH / 2) / HUNDREDTH {
        0 => amount.to_string(),
        hundredths => format!("{}.{:02}", hundredths / 100, hundredths % 100),
    }
}

/// Returns the exit code for a job that has ended: that of its program, or 1 if some of many tasks have failed.
pub(super) fn exit_code(tasks: &Tasks) -> u8 {
    let of_program = |failure: &Failure| match (failure.exit_code, &failure.cause) {
        (Some(code), _) => u8::try_from(code).ok().filter(|code| *code != 0).unwrap_or(1),
        (None, FailureCause::TimeLimit) => TIMED_OUT,
        (None, FailureCause::OutOfMemory) => KILLED,
        (None, FailureCause::Crashed) => 1,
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
    let name = full_name(job);
    let tasks =
        job.tasks.as_ref().with_context(|| format!("{name} has no tasks: see `tombolo intents show {name}`"))?;
    let running = tasks
        .running
        .iter()
        .map(|run| format!("  {name}/{} runs on {}, in {}", run.task, short_node_id(&run.node), run.workload.cell()));
    let failed = tasks
        .failures
        .iter()
        .map(|failure| format!("  {name}/{} failed: {}", failure.task, failure.failure.reason.cell()));
    let more = (tasks.failed as usize).checked_sub(tasks.failures.len()).filter(|more| *more > 0);
    let more = more
        .map(|more| format!("  {more} more have failed: run `tombolo job fetch {name}` to get a table of all tasks"));
    let interruptions = (tasks.interruptions > 0).then(|| {
        format!("{} by providers that needed their machines back", count(tasks.interruptions as usize, "interruption"))
    });
    let keeper = job.lab.as_ref().map(|lab| format!("{}, your lab's node, manages this job", lab.cell()));
    let notes = keeper
        .into_iter()
        .chain(notes(job))
        .chain(interruptions)
        .chain(prices(job))
        .chain(cost(tasks))
        .map(|note| format!("  note: {note}"));
    Ok([format!("{name}: {}", state(job))].into_iter().chain(notes).chain(running).chain(failed).chain(more).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_obstacle_is_printed_once_until_the_job_gets_past_it() {
        let mut printed = Printed::default();
        for (obstacle, tenth, is_new) in [
            (Some("starting"), 0, true),
            (Some("no image; retrying in 1 s"), 0, true),
            (Some("no image"), 0, false),
            (Some("starting"), 0, false),
            (Some("no image; retrying in 16 s"), 0, false),
            (Some("no image"), 1, true),
            (None, 1, false),
            (Some("no image"), 1, true),
        ] {
            assert_eq!(printed.insert(obstacle, tenth), is_new, "{obstacle:?}");
        }
    }
}
