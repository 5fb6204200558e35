//! `tombolo exec`: runs a command in a container of a workload, and ends with its exit code.

use std::{
    io::{self, IsTerminal as _, Read as _, Write as _},
    thread,
};

use anyhow::bail;
use clap::{Args, builder::NonEmptyStringValueParser};
use client::routes;
use containers::command_client::{self, End, Printed, Size};
use rustix::termios::{OptionalActions, Termios, tcgetattr, tcgetwinsize, tcsetattr};
use tokio::{
    signal::unix::{SignalKind, signal},
    sync::{mpsc, watch},
};

use super::replica::ReplicaArgs;
use crate::{
    cli::{Global, arguments::complete},
    exit::{JobFailed, OwnError},
    terminal,
};

/// Bytes of the input that are sent at once.
const PIECE: usize = 32 << 10;
/// Pieces of the input that wait for the connection; the reader then waits, too.
pub(super) const QUEUE: usize = 4;

#[derive(Debug, Default, Args)]
pub(crate) struct ExecArgs {
    /// The workload's name, id, or a prefix of its id. For a job, use NAME/17 to select the replica that runs task 17
    #[arg(add = complete::intents())]
    id: String,
    /// The service to run the command in; the same as --workload
    #[arg(conflicts_with = "workload", add = complete::services())]
    service: Option<String>,
    #[command(flatten)]
    replica: ReplicaArgs,
    /// Run the command as this user, by name or number
    #[arg(short, long, value_name = "USER[:GROUP]", value_parser = NonEmptyStringValueParser::new())]
    user: Option<String>,
    /// Run the command in a one-off container with the service's image, entry point, variables, volumes and network, like
    /// `docker compose run --rm`. This also works while the service keeps crashing
    #[arg(long)]
    new: bool,
    /// Replace the entry point of the one-off container; '' removes it
    #[arg(long, value_name = "PROGRAM", requires = "new")]
    entrypoint: Option<String>,
    /// Forward standard input to the command. This is the default, unless the input is a terminal and the output is
    /// redirected
    #[arg(short = 'i', long)]
    stdin: bool,
    /// Don't forward standard input to the command
    #[arg(short = 'n', long, conflicts_with = "stdin")]
    no_stdin: bool,
    /// Give the command a terminal; the default if standard input and output are terminals
    #[arg(short, long)]
    tty: bool,
    /// Don't allocate a terminal for the command
    #[arg(short = 'T', long, conflicts_with = "tty")]
    no_tty: bool,
    /// The program and its arguments; with --new, the default is the service's own command
    #[arg(last = true, required_unless_present = "new")]
    command: Vec<String>,
}

impl ExecArgs {
    /// Returns the arguments for a command that gets this program's streams, without a terminal.
    pub(super) fn piped(id: String, command: Vec<String>) -> Self {
        Self { id, command, stdin: true, no_tty: true, ..Self::default() }
    }

    /// Returns whether the command gets input, and whether it gets a terminal.
    const fn streams(&self, is_typed: bool, is_shown: bool) -> (bool, bool) {
        // In `tombolo exec … | less`, the keys belong to the other program.
        let has_input = self.stdin || !self.no_stdin && (!is_typed || is_shown || self.tty);
        (has_input, self.tty || !self.no_tty && has_input && is_typed && is_shown)
    }
}

pub(crate) async fn exec(global: &Global, args: ExecArgs) -> anyhow::Result<()> {
    run(global, args).await.map_err(OwnError::wrap)
}

async fn run(global: &Global, mut args: ExecArgs) -> anyhow::Result<()> {
    args.replica.workload = args.replica.workload.take().or(args.service.take());
    if args.entrypoint.as_deref() == Some("") {
        if args.command.is_empty() {
            bail!("an empty --entrypoint needs a command: add one after `--`");
        }
        args.entrypoint = Some(args.command.remove(0));
    }
    let client = global.client()?;
    let (has_input, has_terminal) = args.streams(io::stdin().is_terminal(), io::stdout().is_terminal());
    let path = args.replica.route(&client, &args.id, routes::exec).await?;
    let path = path.with_query("command", serde_json::to_string(&args.command)?);
    let path = path.with_query("stdin", has_input).with_query("tty", has_terminal);
    let path = path
        .with_optional("user", args.user.as_ref())
        .with_optional("new", args.new.then_some(true))
        .with_optional("entrypoint", args.entrypoint.as_ref());
    let stream = client.upgrade(path, command_client::upgrade_headers()).await?;

    let raw = (has_input && has_terminal).then(RawMode::enter).flatten();
    let (typed, input) = mpsc::channel(QUEUE);
    let (size, sizes) = watch::channel(None);
    if has_input {
        // The thread ends with the program: nothing else interrupts its wait.
        thread::spawn(move || read_input(&typed));
    }
    if has_terminal {
        tokio::spawn(follow_size(size));
    }
    let end = tokio::select! {
        end = command_client::run(stream, input, sizes, print) => end?,
        // The terminal must get its mode back.
        Ok(code) = termination(), if raw.is_some() => End::Exited(code),
    };
    match end {
        End::Exited(0) => Ok(()),
        End::Exited(code) => Err(JobFailed(u8::try_from(code).unwrap_or(u8::MAX)).into()),
        End::Refused(reason) => bail!("cannot run the command: {}", terminal::escape_controls(&reason)),
        End::Lost => bail!("lost the connection to the command, which may still be running"),
    }
}

pub(super) fn read_input(to: &mpsc::Sender<Vec<u8>>) {
    let mut piece = vec![0; PIECE];
    while let Ok(count @ 1..) = io::stdin().read(&mut piece) {
        if to.blocking_send(piece[..count].to_vec()).is_err() {
            return;
        }
    }
}

fn print(printed: Printed<'_>) -> io::Result<()> {
    match printed {
        Printed::Output(bytes) => io::stdout().write_all(bytes).and_then(|()| io::stdout().flush()),
        Printed::Errors(bytes) => io::stderr().write_all(bytes),
    }
}

pub(super) async fn follow_size(to: watch::Sender<Option<Size>>) -> io::Result<()> {
    let mut changes = signal(SignalKind::window_change())?;
    loop {
        let size = tcgetwinsize(io::stdout()).or_else(|_| tcgetwinsize(io::stdin()))?;
        to.send_replace(Some(Size { width: size.ws_col, height: size.ws_row }));
        changes.recv().await;
    }
}

/// Waits for a signal that ends programs, and returns the exit code that shells show for it.
pub(super) async fn termination() -> anyhow::Result<i64> {
    Ok(128 + i64::from(crate::signals::termination()?.await.as_raw_value()))
}

/// While it exists, the terminal passes on each key, also Ctrl-C. It holds the former mode.
pub(super) struct RawMode(Termios);

impl RawMode {
    /// Returns `None` if standard input is no terminal.
    pub(super) fn enter() -> Option<Self> {
        let former = tcgetattr(io::stdin()).ok()?;
        let mut raw = former.clone();
        raw.make_raw();
        tcsetattr(io::stdin(), OptionalActions::Now, &raw).ok().map(|()| Self(former))
    }
}

impl Drop for RawMode {
    fn drop(&mut self) {
        let _ = tcsetattr(io::stdin(), OptionalActions::Drain, &self.0);
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        args: ExecArgs,
    }

    #[test]
    fn terminals_get_a_terminal_and_pipes_get_input() {
        for (flags, is_typed, is_shown, streams) in [
            ("", true, true, (true, true)),
            ("", false, true, (true, false)),
            ("", true, false, (false, false)),
            ("-i", true, false, (true, false)),
            ("-it", false, false, (true, true)),
            ("-T", true, true, (true, false)),
            ("-n", true, true, (false, false)),
        ] {
            let Line { args } = Line::parse_from(format!("exec web {flags} -- sh").split_whitespace());
            assert_eq!(args.streams(is_typed, is_shown), streams, "{flags} {is_typed} {is_shown}");
        }
    }
}
