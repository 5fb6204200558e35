//! Prints text, colours and aligned tables for people.

use std::{
    future,
    io::{self, IsTerminal as _, Write as _},
    sync::atomic::{AtomicBool, Ordering},
    thread,
};

use anstyle::{AnsiColor, Style};
use nix::unistd::{getpgid, getpgrp, getppid, getsid};
use rustix::{
    event::{PollFd, PollFlags, poll},
    io::Errno,
    termios::{LocalModes, OptionalActions, tcgetattr, tcsetattr},
};
use tokio::sync::oneshot;

mod progress;
mod quiet;
mod table;

pub use client::text::escape_controls;
pub(crate) use progress::{Console, ReportedTransfer};
pub(crate) use quiet::{is_quiet, print_withheld, set_quiet};
pub use table::{Narrowing, table};
pub(crate) use table::{SHORT_ID, lines as table_lines};

/// The style of a heading.
pub const HEADING: Style = Style::new().bold();
/// The style of success.
pub const GOOD: Style = AnsiColor::Green.on_default();
/// The style of errors.
pub const BAD: Style = AnsiColor::Red.on_default();
/// The style of states that need patience or attention.
pub const UNSETTLED: Style = AnsiColor::Yellow.on_default();
/// The style of secondary text.
pub const DIM: Style = Style::new().dimmed();

/// Whether tables have whole columns, and whether output for programs is YAML.
static IS_WIDE: AtomicBool = AtomicBool::new(false);
static IS_YAML: AtomicBool = AtomicBool::new(false);

/// From now on, cuts no column of a table.
pub fn set_wide() {
    IS_WIDE.store(true, Ordering::Relaxed);
}

/// From now on, prints JSON as YAML.
pub fn set_yaml() {
    IS_YAML.store(true, Ordering::Relaxed);
}

/// Prints a line on standard output; returns an error if the reader has closed it.
pub fn print_line(text: &str) -> io::Result<()> {
    let json = IS_YAML.load(Ordering::Relaxed).then(|| serde_json::from_str::<serde_json::Value>(text).ok()).flatten();
    match json.and_then(|json| serde_saphyr::to_string(&json).ok()) {
        // Several documents may follow each other.
        Some(yaml) => writeln!(anstream::stdout().lock(), "---\n{}", yaml.trim_end()),
        None => writeln!(anstream::stdout().lock(), "{text}"),
    }
}

/// Prints a value as indented JSON, or as YAML if that was chosen.
///
/// # Errors
/// If the value has no JSON form, or the output is closed.
pub fn print_json(value: &impl serde::Serialize) -> anyhow::Result<()> {
    Ok(print_line(&serde_json::to_string_pretty(value)?)?)
}

/// Returns a value as JSON or YAML, with its fields in their own order.
pub fn serialise(value: &impl serde::Serialize) -> anyhow::Result<String> {
    let is_yaml = IS_YAML.load(Ordering::Relaxed);
    Ok(if is_yaml {
        serde_saphyr::to_string(value)?.trim_end().to_owned()
    } else {
        serde_json::to_string_pretty(value)?
    })
}

/// Prints a line on standard error; ignores errors, as there is no other place to report them.
pub fn eprint_line(text: &str) {
    let _ = writeln!(anstream::stderr().lock(), "{text}");
}

/// Asks a question on standard error, and returns whether the answer is yes.
pub(crate) fn confirm(question: &str) -> io::Result<bool> {
    write!(anstream::stderr().lock(), "{question} [y/N] ")?;
    let mut answer = String::new();
    io::stdin().read_line(&mut answer)?;
    Ok(matches!(&*answer.trim().to_lowercase(), "y" | "yes"))
}

/// Asks a question on standard error, and returns the answer, which the terminal doesn't show.
pub(crate) fn ask_secret(question: &str) -> io::Result<String> {
    let former = tcgetattr(io::stdin())?;
    let mut silent = former.clone();
    silent.local_modes.remove(LocalModes::ECHO);
    silent.local_modes.insert(LocalModes::ECHONL);
    tcsetattr(io::stdin(), OptionalActions::Now, &silent)?;
    let mut answer = String::new();
    let asked = write!(anstream::stderr().lock(), "{question} ").and_then(|()| io::stdin().read_line(&mut answer));
    tcsetattr(io::stdin(), OptionalActions::Now, &former)?;
    asked?;
    Ok(answer.trim_end_matches(['\r', '\n']).to_owned())
}

/// Returns whether a script runs this command, although it may have the script's terminal. Unlike an interactive shell, a script
/// shares its process group with its commands. The first group of a session, as with `ssh -t HOST COMMAND`, doesn't count.
pub(crate) fn is_in_script() -> bool {
    getpgid(Some(getppid())) == Ok(getpgrp()) && getsid(None) != Ok(getpgrp())
}

/// Clears the screen and moves the cursor to the top.
pub fn clear() -> io::Result<()> {
    write!(anstream::stdout().lock(), "\x1b[2J\x1b[H")
}

/// Line width of a terminal that doesn't state its own.
const USUAL_WIDTH: usize = 80;

/// Returns the maximum width of a line. Where a program reads the output, there is none.
pub fn width() -> usize {
    let output = io::stdout();
    if !output.is_terminal() || IS_WIDE.load(Ordering::Relaxed) {
        return usize::MAX;
    }
    terminal_size::terminal_size_of(output).map_or(USUAL_WIDTH, |(width, _)| width.0.into())
}

/// Waits until the reader of standard output has closed it, and returns the error that the next output would have.
///
/// A command that waits for something new to print would otherwise notice the end of its reader too late.
pub async fn closed() -> io::Error {
    let (sender, receiver) = oneshot::channel();
    // The thread ends with the program: nothing else interrupts its wait.
    thread::spawn(move || {
        let output = io::stdout();
        // Without requested events, only errors and the end of the reader are reported.
        let mut polled = [PollFd::new(&output, PollFlags::empty())];
        while poll(&mut polled, None) == Err(Errno::INTR) {}
        // macOS can't poll devices, and reports them as invalid.
        if polled[0].revents().intersects(PollFlags::ERR | PollFlags::HUP) {
            let _ = sender.send(());
        }
    });
    if receiver.await.is_err() {
        future::pending::<()>().await;
    }
    io::ErrorKind::BrokenPipe.into()
}
