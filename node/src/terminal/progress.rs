//! Shows the events of the client, and the progress of long transfers, on standard error.

use std::{
    collections::BTreeSet,
    io::{self, IsTerminal as _, Write as _},
    path::PathBuf,
    process::Stdio,
    sync::{
        Arc,
        mpsc::{self, RecvTimeoutError, SyncSender},
    },
    thread,
    time::Duration,
};

use client::{
    Reporter,
    events::{Activity, Event, Meter, STATUS_INTERVAL, Silent},
    packing::listing::RULES,
    text::Cell as _,
};
use indicatif::{HumanBytes, ProgressBar, ProgressFinish, ProgressStyle};

use super::{eprint_line, escape_controls, is_quiet, quiet::inform};

const STYLE: &str = "{msg} {bar:30} {bytes} of {total_bytes}, {bytes_per_sec}, {eta} left";

/// The time between two lines in a pipe. Short transfers print none.
const INTERVAL: Duration = Duration::from_secs(10);

/// Outside a terminal, a status gets a line every [`INTERVAL`].
const STATUSES_PER_LINE: u64 = (INTERVAL.as_millis() / STATUS_INTERVAL.as_millis()) as u64;

/// The user's terminal, or the pipes in its place.
pub(crate) struct Console;

struct Bar {
    bar: ProgressBar,
    /// Keeps the lines in a pipe coming.
    _lines: Option<SyncSender<()>>,
}

impl Reporter for Console {
    fn report(&self, event: Event<'_>) {
        let line = match event {
            Event::Step(text) => text.to_owned(),
            Event::Note(text) => format!("note: {text}"),
            Event::Warning(text) => format!("warning: {text}"),
            Event::Job { name, text } => escape_controls(&format!("{name}: {text}")),
            Event::ReadingInput if io::stdin().is_terminal() => {
                "reading standard input; press Ctrl-D to finish".to_owned()
            }
            Event::ReadingInput => return,
            Event::DaemonAway { limit } => {
                let limit = limit.map(|limit| format!(" for up to {limit}")).unwrap_or_default();
                format!("tombolo: the daemon isn't responding: waiting for it{limit}")
            }
            Event::DaemonBack => "tombolo: the daemon is responding again".to_owned(),
            Event::LabAway => "tombolo: your lab's node can't be reached: waiting for it".to_owned(),
            Event::LabBack => "tombolo: your lab's node is responding again".to_owned(),
        };
        match event {
            Event::Step(_) | Event::Note(_) | Event::Job { .. } => inform(line),
            Event::Warning(_)
            | Event::ReadingInput
            | Event::DaemonAway { .. }
            | Event::DaemonBack
            | Event::LabAway
            | Event::LabBack => eprint_line(&line),
        }
    }

    fn begin(&self, activity: Activity<'_>) -> Arc<dyn Meter> {
        if is_quiet() {
            return Arc::new(Silent);
        }
        Arc::new(match activity {
            Activity::Transfer { name, bytes } => Bar { bar: transfer(name, bytes), _lines: None },
            Activity::Stream { name } => stream(name),
            Activity::Status => {
                Bar { bar: ProgressBar::new_spinner().with_finish(ProgressFinish::AndClear), _lines: None }
            }
        })
    }

    fn decide(&self, paths: &BTreeSet<PathBuf>) -> io::Result<Option<bool>> {
        if !io::stdin().is_terminal() || !io::stderr().is_terminal() {
            return Ok(None);
        }
        eprint_line("These files may hold secrets, or settings that your program needs:");
        paths.iter().for_each(|path| eprint_line(&format!("  {}", path.display().to_string().cell())));
        write!(
            io::stderr(),
            "Send them? Whoever receives them can read them. [y/n, or Enter to edit {RULES} yourself] "
        )?;
        let mut answer = String::new();
        io::stdin().read_line(&mut answer)?;
        Ok(match &*answer.trim().to_lowercase() {
            "y" | "yes" => Some(true),
            "n" | "no" => Some(false),
            _ => None,
        })
    }

    fn build_output(&self) -> Stdio {
        io::stderr().into()
    }

    fn is_watched(&self) -> bool {
        io::stderr().is_terminal() && !is_quiet()
    }
}

impl Meter for Bar {
    fn advance(&self, bytes: u64) {
        self.bar.inc(bytes);
    }

    fn describe(&self, status: &str) {
        self.bar.set_message(escape_controls(status));
        self.bar.inc(1);
        if self.bar.is_hidden() && self.bar.position().is_multiple_of(STATUSES_PER_LINE) {
            eprint_line(&self.bar.message());
        }
    }

    fn finish(&self) {
        self.bar.finish_and_clear();
    }
}

/// Returns the bar of a transfer of unknown size.
fn stream(name: &'static str) -> Bar {
    let style = ProgressStyle::with_template("{msg} {bytes}, {bytes_per_sec}");
    let bar = ProgressBar::no_length()
        .with_style(style.unwrap_or_else(|_| ProgressStyle::default_spinner()))
        .with_message(name);
    if io::stderr().is_terminal() {
        bar.tick();
        return Bar { bar, _lines: None };
    }
    Bar { _lines: Some(print_lines(bar.clone(), INTERVAL, eprint_line)), bar }
}

/// Prints the counter regularly until the result is dropped, even while the transfer is blocked.
fn print_lines(counter: ProgressBar, interval: Duration, print: impl Fn(&str) + Send + 'static) -> SyncSender<()> {
    let (working, ended) = mpsc::sync_channel(0);
    thread::spawn(move || {
        while ended.recv_timeout(interval) == Err(RecvTimeoutError::Timeout) {
            print(&format!("{}: {} so far", counter.message(), HumanBytes(counter.position())));
        }
    });
    working
}

/// Returns the bar of a transfer of this many bytes, which only a terminal shows.
fn transfer(name: &str, bytes: u64) -> ProgressBar {
    let style = ProgressStyle::with_template(STYLE).unwrap_or_else(|_| ProgressStyle::default_bar());
    ProgressBar::new(bytes).with_style(style).with_message(escape_controls(name))
}

/// The bar of a transfer that somebody else makes, and whose progress arrives in reports.
#[derive(Default)]
pub(crate) struct ReportedTransfer(Option<ProgressBar>);

impl ReportedTransfer {
    /// Shows the bytes that are done, and their total. The first report only sets the start, since a bar would take the bytes
    /// before it for a very high speed.
    pub(crate) fn show(&mut self, name: &str, done: u64, total: u64) {
        let bar = self.0.get_or_insert_with(|| {
            let bar = transfer(name, total).with_position(done);
            bar.reset_eta();
            bar
        });
        bar.set_length(total);
        bar.set_position(done);
    }

    pub(crate) fn clear(&mut self) {
        if let Some(bar) = self.0.take() {
            bar.finish_and_clear();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_blocked_transfer_still_prints_lines() {
        let counter = ProgressBar::hidden().with_message("importing").with_position(3 << 20);
        let (sender, lines) = mpsc::sync_channel(1);
        let print = move |line: &str| drop(sender.try_send(line.to_owned()));
        let _working = print_lines(counter, Duration::ZERO, print);
        assert_eq!(lines.recv().unwrap(), "importing: 3.00 MiB so far");
    }
}
