//! Shows the progress of a long transfer on standard error.

use std::{
    io::{self, IsTerminal as _},
    sync::mpsc::{self, RecvTimeoutError},
    thread,
    time::Duration,
};

use indicatif::{HumanBytes, ProgressBar, ProgressStyle};

const STYLE: &str = "{msg} {bar:30} {bytes} of {total_bytes}, {bytes_per_sec}, {eta} left";

/// The time between two lines in a pipe. Short transfers print none.
const INTERVAL: Duration = Duration::from_secs(10);

/// Runs a transfer of unknown size, and shows the bytes that it counts.
pub(crate) fn stream<T>(name: &'static str, work: impl FnOnce(&ProgressBar) -> T) -> T {
    let style = ProgressStyle::with_template("{msg} {bytes}, {bytes_per_sec}");
    let counter = ProgressBar::no_length()
        .with_style(style.unwrap_or_else(|_| ProgressStyle::default_spinner()))
        .with_message(name);
    if io::stderr().is_terminal() {
        counter.tick();
        return work(&counter);
    }
    with_lines(&counter, INTERVAL, super::eprint_line, work)
}

/// Prints the counter regularly until `work` returns, even while that is blocked.
fn with_lines<T>(
    counter: &ProgressBar,
    interval: Duration,
    print: impl Fn(&str) + Send,
    work: impl FnOnce(&ProgressBar) -> T,
) -> T {
    thread::scope(|scope| {
        let (_working, ended) = mpsc::sync_channel::<()>(0);
        scope.spawn(move || {
            while ended.recv_timeout(interval) == Err(RecvTimeoutError::Timeout) {
                print(&format!("{}: {} so far", counter.message(), HumanBytes(counter.position())));
            }
        });
        work(counter)
    })
}

/// Returns the bar of a transfer of this many bytes, which only a terminal shows.
pub(crate) fn transfer(name: &str, bytes: u64) -> ProgressBar {
    let style = ProgressStyle::with_template(STYLE).unwrap_or_else(|_| ProgressStyle::default_bar());
    ProgressBar::new(bytes).with_style(style).with_message(super::escape_controls(name))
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
        let print = |line: &str| drop(sender.try_send(line.to_owned()));
        let line = with_lines(&counter, Duration::ZERO, print, |_| lines.recv().unwrap());
        assert_eq!(line, "importing: 3.00 MiB so far");
    }
}
