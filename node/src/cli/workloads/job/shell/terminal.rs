//! Connects the user's terminal to the one that a shell's task holds.

use std::{
    cell::Cell,
    io::{self, Write as _},
    thread,
    time::Duration,
};

use client::{Client, routes};
use containers::command_client::{self, End, Printed, Size};
use daemon::api::schema::{ApiError, Intent};
use reqwest::StatusCode;
use tokio::{
    signal::unix::{SignalKind, signal},
    sync::{mpsc, watch},
};
use worker::session::{
    Screen, attach_command,
    frames::{Decoder, Ending, Frame, HEARTBEAT},
};

use crate::{
    cells::Cell as _,
    cli::workloads::{
        exec::{QUEUE, RawMode, follow_size, read_input},
        job::{preview::note, progress},
    },
    terminal,
};

/// The pause between two looks at the job, for the notice of the machine's owner.
const NOTICE_INTERVAL: Duration = Duration::from_secs(1);
/// The most keys that arrive together without being pasted text.
const MAX_TYPED: usize = 3;
/// The failed attempts to attach after which the user learns why. A few are normal while a shell ends or moves.
const QUIET_FAILURES: u32 = 3;
/// The most bytes that are kept of the errors of such an attempt.
const MAX_ERRORS: usize = 1 << 10;

/// Why a terminal is no longer attached.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Parting {
    Ended(Ending),
    /// The user has left, and the shell goes on.
    Detached,
    Lost,
}

pub(super) struct Terminal {
    name: String,
    /// `None` until the first connection, so that the keys of a user who gives up earlier go to her own shell.
    keys: Option<mpsc::Receiver<Vec<u8>>>,
    sizes: watch::Receiver<Option<Size>>,
    /// How much of the output it has shown; `None` before its first connection.
    position: Option<u64>,
    /// The attempts to attach that have failed in a row, and the reason that the user has been told.
    failures: u32,
    reason: String,
}

/// How far the user has typed the keys that detach the terminal. As in SSH, those are Enter, `~` and `.`.
#[derive(Clone, Copy)]
enum Escape {
    None,
    Enter,
    Tilde,
}

/// The user's terminal while a shell draws on it. Dropping this resets the modes that the shell has set.
struct Lent {
    screen: Screen,
    _raw_mode: Option<RawMode>,
}

impl Drop for Lent {
    fn drop(&mut self) {
        let _ = io::stdout().write_all(self.screen.undo().as_bytes()).and_then(|()| io::stdout().flush());
    }
}

impl Terminal {
    pub(super) fn new(name: String) -> Self {
        let (size, sizes) = watch::channel(None);
        tokio::spawn(follow_size(size));
        Self { name, keys: None, sizes, position: None, failures: 0, reason: String::new() }
    }

    /// Attaches to the shell that a replica of a job runs, until one side leaves.
    pub(super) async fn attach(&mut self, client: &Client, job: &Intent, replica: &str) -> anyhow::Result<Parting> {
        let path = routes::exec(job.id).with_query("workload", replica);
        let path = path.with_query("command", serde_json::to_string(&attach_command())?).with_query("stdin", "true");
        let stream = match client.upgrade(path, command_client::upgrade_headers()).await {
            Ok(stream) => stream,
            Err(error) if error.downcast_ref().is_some_and(is_denial) => {
                return Err(error.context(format!("cannot attach to {}, which keeps running", self.name.cell())));
            }
            Err(error) => return Ok(self.fail(format!("{error:#}"))),
        };

        // Until the session responds, Ctrl-C still ends this command.
        let mut lent = None;
        let mut errors = Vec::new();
        // The output that redraws the screen has no position.
        let mut is_redrawn = false;
        let (arrival, arrived) = watch::channel(false);
        let ending = Cell::new(None);
        let position = Cell::new(self.position);
        let mut decoder = Decoder::default();
        let greeting = self.greeting();
        let print = |printed: Printed<'_>| {
            let piece = match printed {
                Printed::Output(piece) => piece,
                Printed::Errors(piece) => {
                    errors.extend(piece.iter().take(MAX_ERRORS - errors.len()));
                    return Ok(());
                }
            };
            for frame in decoder.push(piece)? {
                let Lent { screen, .. } = lent.get_or_insert_with(|| {
                    arrival.send_replace(true);
                    terminal::eprint_line(&greeting);
                    Lent { screen: Screen::default(), _raw_mode: RawMode::enter() }
                });
                match frame {
                    Frame::Bytes(bytes) => {
                        screen.write(&bytes);
                        io::stdout().write_all(&bytes)?;
                        if is_redrawn {
                            position.set(position.get().map(|shown| shown.saturating_add(bytes.len() as u64)));
                        }
                    }
                    Frame::Position(start) => {
                        is_redrawn = true;
                        position.set(Some(start));
                    }
                    Frame::End(reason) => ending.set(Some(reason)),
                    Frame::Size { .. } | Frame::Hello(_) => {}
                }
            }
            io::stdout().flush()
        };

        let (frames, input) = mpsc::channel(QUEUE);
        let (_no_size, no_sizes) = watch::channel(None);
        let end = tokio::select! {
            end = command_client::run(stream, input, no_sizes, print) => Some(end?),
            () = self.send_input(frames, arrived.clone(), &position) => None,
            () = show_notes(client, job) => None,
        };
        let has_arrived = lent.take().is_some();

        self.position = position.get();
        let errors = String::from_utf8_lossy(&errors);
        Ok(match (ending.get(), end) {
            (Some(reason), _) => Parting::Ended(reason),
            (None, None) => Parting::Detached,
            (None, Some(_)) if has_arrived => {
                (self.failures, self.reason) = (0, String::new());
                note(&self.name, "lost the connection; attaching again (Ctrl-C stops waiting)");
                Parting::Lost
            }
            (None, Some(_)) if !errors.trim().is_empty() => self.fail(errors.trim().to_owned()),
            (None, Some(End::Exited(code))) => {
                self.fail(format!("the command that attaches has exited with code {code}"))
            }
            (None, Some(End::Refused(reason))) => self.fail(reason),
            (None, Some(End::Lost)) => self.fail("the connection has ended before the shell responded".to_owned()),
        })
    }

    /// Counts a failed attempt to attach, and tells each new reason once they persist.
    fn fail(&mut self, reason: String) -> Parting {
        self.failures += 1;
        if self.failures >= QUIET_FAILURES && self.reason != reason {
            note(&self.name, &format!("cannot attach: {reason}; trying again (Ctrl-C stops waiting)"));
            self.reason = reason;
        }
        Parting::Lost
    }

    pub(super) const fn has_attached(&self) -> bool {
        self.keys.is_some()
    }

    fn greeting(&self) -> String {
        let name = self.name.cell();
        if self.position.is_some() {
            format!("{name}: attached again")
        } else {
            format!("{name}: `exit` brings your files back; Enter ~ . leaves the shell running")
        }
    }

    /// Sends the keys and the terminal's size, until the user detaches.
    async fn send_input(
        &mut self,
        frames: mpsc::Sender<Vec<u8>>,
        mut arrived: watch::Receiver<bool>,
        position: &Cell<Option<u64>>,
    ) {
        // The connection reports its own end.
        let size = size_frame(&mut self.sizes);
        let _ = frames.send(size.iter().chain([&Frame::Hello(position.get())]).flat_map(Frame::encode).collect()).await;
        let _ = arrived.wait_for(|has_arrived| *has_arrived).await;
        let keys = self.keys.get_or_insert_with(|| {
            let (typed, keys) = mpsc::channel(QUEUE);
            // The thread ends with the program: nothing else interrupts its wait.
            thread::spawn(move || read_input(&typed));
            keys
        });
        let mut escape = Escape::Enter;
        let mut heartbeat = tokio::time::interval(HEARTBEAT);
        loop {
            let frame = tokio::select! {
                typed = keys.recv() => match typed.and_then(|typed| escape.filter(&typed)) {
                    Some(keys) => Frame::Bytes(keys),
                    None => return,
                },
                Ok(()) = self.sizes.changed() => match size_frame(&mut self.sizes) {
                    Some(size) => size,
                    None => continue,
                },
                _ = heartbeat.tick() => Frame::Position(position.get().unwrap_or_default()),
            };
            let _ = frames.send(frame.encode()).await;
        }
    }
}

fn size_frame(sizes: &mut watch::Receiver<Option<Size>>) -> Option<Frame> {
    let size = sizes.borrow_and_update().filter(|size| size.width > 0)?;
    Some(Frame::Size { columns: size.width, rows: size.height })
}

/// Returns whether the node denies the user access, so that another attempt would fail too.
fn is_denial(error: &ApiError) -> bool {
    error.status == StatusCode::UNAUTHORIZED || error.status == StatusCode::FORBIDDEN
}

/// Waits for the signals besides SIGINT and SIGTERM that would end this program with the terminal in the shell's modes.
pub(super) async fn hangup() -> io::Result<()> {
    let (mut hangup, mut quit) = (signal(SignalKind::hangup())?, signal(SignalKind::quit())?);
    tokio::select! {
        _ = hangup.recv() => Ok(()),
        _ = quit.recv() => Ok(()),
    }
}

impl Escape {
    /// Returns the keys for the shell, or `None` if they ask to detach. The tilde waits for the next key, because it would change
    /// the text in an editor.
    fn filter(&mut self, typed: &[u8]) -> Option<Vec<u8>> {
        let is_typed = typed.len() <= MAX_TYPED;
        let mut keys = Vec::new();
        for &key in typed {
            match (*self, key) {
                (Self::Tilde, b'.') if is_typed => return None,
                (Self::Enter, b'~') if is_typed => *self = Self::Tilde,
                (before, _) => {
                    keys.extend(matches!(before, Self::Tilde).then_some(b'~'));
                    keys.push(key);
                    *self = if key == b'\r' { Self::Enter } else { Self::None };
                }
            }
        }
        Some(keys)
    }
}

/// Prints each new note of the job, such as the notice of the machine's owner. Never returns.
async fn show_notes(client: &Client, job: &Intent) {
    let mut shown = progress::notes(job);
    loop {
        tokio::time::sleep(NOTICE_INTERVAL).await;
        let Ok(job) = client.read(routes::intent(job.id)).await else { continue };
        for note in progress::notes(&job) {
            if shown.insert(note.clone()) {
                // The terminal is in raw mode. The bell also reaches a user whose editor draws over the line.
                let _ = write!(io::stderr(), "\r\n\x07{}: {note}\r\n", job.name.cell());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_tilde_and_a_dot_at_the_start_of_a_line_detach() {
        let sent = |pieces: &[&str]| {
            let mut escape = Escape::None;
            let keys = pieces.iter().map(|piece| escape.filter(piece.as_bytes()).unwrap_or_else(|| b"<left>".into()));
            String::from_utf8(keys.flatten().collect()).unwrap()
        };
        assert_eq!(sent(&["ls\r", "~", "."]), "ls\r<left>");
        assert_eq!(sent(&["make all\r", "~."]), "make all\r<left>");
        assert_eq!(sent(&["\r", "~", "/", "cd ", "~", "."]), "\r~/cd ~.");
        assert_eq!(sent(&["text\r~."]), "text\r~.");
    }
}
