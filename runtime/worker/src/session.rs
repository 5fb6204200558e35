//! The task of `tombolo shell`. It holds a terminal with the user's shell, so that both outlive her connections.
//!
//! ```text
//!  command line ── exec ──► attach ── Unix socket ──► serve ── terminal ──► login, which becomes the shell
//! ```
//!
//! | file | contents |
//! |---|---|
//! | `frames.rs` | the messages between the command line and `serve` |
//! | `server.rs` | `serve` |
//! | `output.rs`, `screen.rs` | where the output goes; the state in which it leaves a terminal |
//! | `strays.rs` | the user's files outside the working folder |
//! | `activity.rs` | whether anything is still going on in the container |

mod activity;
pub mod frames;
mod output;
mod screen;
mod server;
mod strays;

use std::{
    io::{self, Read, Write},
    os::unix::{net::UnixStream, process::CommandExt as _},
    process::Command,
    thread,
    time::Duration,
};

use kernel::Span;
use rear_proto::tasks::SHELL_PROGRAM;

pub(crate) use self::activity::count_call;
pub use self::screen::Screen;
use crate::program::own_command;

const SOCKET: &str = "/job/session";
/// The pause between two attempts to reach a session whose files are still being unpacked or set up.
const CONNECT_PAUSE: Duration = Duration::from_millis(20);

/// Returns the command of a job whose task is a session. Without a `program`, that runs the image's shell. Traffic on
/// its `ports` keeps it from being `idle`.
pub fn serve_command(idle: Span, ports: &[u16], program: &[String]) -> Vec<String> {
    let ports: String = ports.iter().map(|port| format!(":{port}")).collect();
    let own = [SHELL_PROGRAM.to_owned(), "serve".to_owned(), format!("{}{ports}", idle.as_secs())];
    [&own, program].concat()
}

/// Returns the command that connects its standard streams to the session.
pub fn attach_command() -> Vec<String> {
    vec![SHELL_PROGRAM.to_owned(), "attach".to_owned()]
}

/// Returns a command that runs another one as soon as the session has started.
pub fn later_command(command: &[String]) -> Vec<String> {
    [&[SHELL_PROGRAM.to_owned(), "later".to_owned()], command].concat()
}

/// Runs the part that the arguments name, and returns its exit code.
pub(crate) fn run(arguments: &[String]) -> io::Result<u8> {
    match arguments {
        [part, idle, program @ ..] if part == "serve" => {
            let mut numbers = idle.split(':');
            let idle = numbers.next().unwrap_or_default().parse().map_err(io::Error::other)?;
            server::serve(Duration::from_secs(idle), numbers.flat_map(str::parse).collect(), program)
        }
        [part, question] if part == "ask" => {
            take_terminal().and_then(|()| ask(question)).map(|agrees| u8::from(!agrees))
        }
        [part] if part == "attach" => attach().map(|()| 0),
        [part, command @ ..] if part == "later" => {
            drop(connect());
            Err(own_command(command)?.exec())
        }
        [part, program @ ..] if part == "login" => Err(log_in(program)),
        _ => Err(io::Error::other("use `tombolo shell`")),
    }
}

fn connect() -> UnixStream {
    loop {
        match UnixStream::connect(SOCKET) {
            Ok(socket) => return socket,
            Err(_) => thread::sleep(CONNECT_PAUSE),
        }
    }
}

fn attach() -> io::Result<()> {
    let socket = connect();
    let writer = socket.try_clone()?;
    thread::Builder::new().spawn(move || {
        let _ = forward(io::stdin(), &writer);
        writer.shutdown(std::net::Shutdown::Both)
    })?;
    forward(socket, io::stdout())
}

/// Unlike `io::copy`, this passes on each piece at once.
fn forward(mut from: impl Read, mut to: impl Write) -> io::Result<()> {
    let mut piece = vec![0; frames::MAX_PIECE];
    while let length @ 1.. = from.read(&mut piece)? {
        to.write_all(&piece[..length])?;
        to.flush()?;
    }
    Ok(())
}

fn ask(question: &str) -> io::Result<bool> {
    write!(io::stderr(), "{question} [y/N] ")?;
    let mut answer = String::new();
    io::stdin().read_line(&mut answer)?;
    Ok(matches!(&*answer.trim().to_lowercase(), "y" | "yes"))
}

/// Makes standard input the controlling terminal.
fn take_terminal() -> io::Result<()> {
    rustix::process::setsid()?;
    Ok(rustix::process::ioctl_tiocsctty(io::stdin())?)
}

/// Takes the terminal, and becomes the program. Only returns if that fails.
fn log_in(program: &[String]) -> io::Error {
    if let Err(error) = take_terminal() {
        return error;
    }
    if let Some((program, arguments)) = program.split_first() {
        let error = Command::new(program).args(arguments).exec();
        return io::Error::new(error.kind(), format!("{program}: {error}"));
    }
    // This only returns if the image has no bash.
    let _ = Command::new("bash").env("SHELL", "/bin/bash").exec();
    Command::new("sh").exec()
}
