//! Connects the user's terminal to the one that a shell's task holds.

use std::{
    cell::{Cell, RefCell},
    io::{self, Write as _},
    thread,
    time::Duration,
};

use containers::command_client::{self, End, Printed, Size};
use daemon::api::schema::Intent;
use tokio::sync::{mpsc, watch};
use worker::session::{
    attach_command,
    frames::{Decoder, Ending, Frame, HEARTBEAT},
};

use crate::cli::{
    cells::Cell as _,
    client::Client,
    terminal,
    workloads::{
        exec::{QUEUE, RawMode, follow_size, read_input},
        intents,
        job::{preview::note, progress},
    },
};

/// The pause between two looks at the job, for the notice of the machine's owner.
const NOTICE_INTERVAL: Duration = Duration::from_secs(1);
/// As in SSH, these keys at the start of a line detach the terminal.
const DETACH_KEYS: &[u8] = b"\r~.";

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
}

impl Terminal {
    pub(super) fn new(name: String) -> Self {
        let (size, sizes) = watch::channel(None);
        tokio::spawn(follow_size(size));
        Self { name, keys: None, sizes, position: None }
    }

    /// Attaches to the shell that a replica of a job runs, until one side leaves.
    pub(super) async fn attach(&mut self, client: &Client, job: &Intent, replica: &str) -> anyhow::Result<Parting> {
        let path = intents::path(&job.id.to_string())?.push("exec").with_query("workload", replica)?;
        let path =
            path.with_query("command", &serde_json::to_string(&attach_command())?)?.with_query("stdin", "true")?;
        let Ok(stream) = client.upgrade(path, command_client::upgrade_headers()).await else {
            return Ok(Parting::Lost);
        };

        // Until the session responds, Ctrl-C still ends this command.
        let raw_mode = RefCell::new(None);
        let (arrival, arrived) = watch::channel(false);
        let ending = Cell::new(None);
        let position = Cell::new(self.position);
        let mut decoder = Decoder::default();
        let greeting = self.greeting();
        let print = |printed: Printed<'_>| {
            let Printed::Output(piece) = printed else { return Ok(()) };
            for frame in decoder.push(piece)? {
                if !arrival.send_replace(true) {
                    terminal::eprint_line(&greeting);
                    raw_mode.replace(RawMode::enter());
                }
                match frame {
                    Frame::Bytes(bytes) => {
                        io::stdout().write_all(&bytes)?;
                        position.set(position.get().map(|shown| shown.saturating_add(bytes.len() as u64)));
                    }
                    Frame::Position(start) => position.set(Some(start)),
                    Frame::End(reason) => ending.set(Some(reason)),
                    Frame::Size { .. } | Frame::Hello(_) => {}
                }
            }
            io::stdout().flush()
        };

        let (frames, input) = mpsc::channel(QUEUE);
        let (_no_size, no_sizes) = watch::channel(None);
        let name = self.name.clone();
        let end = tokio::select! {
            end = command_client::run(stream, input, no_sizes, print) => Some(end?),
            () = self.send_input(frames, arrived.clone(), &position) => None,
            () = show_notes(client, job) => None,
        };
        drop(raw_mode);

        let has_arrived = *arrived.borrow();
        self.position = position.get();
        Ok(match (ending.get(), end) {
            (Some(reason), _) => Parting::Ended(reason),
            (None, None) => Parting::Detached,
            (None, Some(End::Exited(_) | End::Refused(_) | End::Lost)) => {
                if has_arrived {
                    terminal::eprint_line("");
                    note(&name, "lost the connection; attaching again (Ctrl-C stops waiting)");
                }
                Parting::Lost
            }
        })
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
        let _ = frames.send(Frame::Hello(position.get()).encode()).await;
        let _ = arrived.wait_for(|has_arrived| *has_arrived).await;
        let keys = self.keys.get_or_insert_with(|| {
            let (typed, keys) = mpsc::channel(QUEUE);
            // The thread ends with the program: nothing else interrupts its wait.
            thread::spawn(move || read_input(&typed));
            keys
        });
        let mut recent = vec![DETACH_KEYS[0]];
        let mut heartbeat = tokio::time::interval(HEARTBEAT);
        self.sizes.mark_changed();
        loop {
            let frame = tokio::select! {
                typed = keys.recv() => match typed {
                    Some(typed) if !detaches(&mut recent, &typed) => Frame::Bytes(typed),
                    Some(_) | None => return,
                },
                Ok(()) = self.sizes.changed() => match *self.sizes.borrow() {
                    Some(Size { width: columns @ 1.., height: rows }) => Frame::Size { columns, rows },
                    Some(_) | None => continue,
                },
                _ = heartbeat.tick() => Frame::Position(position.get().unwrap_or_default()),
            };
            let _ = frames.send(frame.encode()).await;
        }
    }
}

/// Notes typed keys, and returns whether they ask to detach. Keys that arrive together are pasted text, and don't count.
fn detaches(recent: &mut Vec<u8>, typed: &[u8]) -> bool {
    if typed.len() > DETACH_KEYS.len() {
        recent.clear();
        recent.extend(typed.last());
        return false;
    }
    recent.extend(typed);
    recent.drain(..recent.len().saturating_sub(DETACH_KEYS.len()));
    recent == DETACH_KEYS
}

/// Prints each new note of the job, such as the notice of the machine's owner. Never returns.
async fn show_notes(client: &Client, job: &Intent) {
    let mut shown = progress::notes(job);
    loop {
        tokio::time::sleep(NOTICE_INTERVAL).await;
        let Ok(path) = intents::path(&job.id.to_string()) else { continue };
        let Ok(job) = client.read::<Intent>(path).await else { continue };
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
        let typed = |pieces: &[&str]| {
            let mut recent = Vec::new();
            pieces.iter().any(|piece| detaches(&mut recent, piece.as_bytes()))
        };
        assert!(typed(&["ls\r", "~", "."]));
        assert!(typed(&["make all\r", "~."]));
        assert!(!typed(&["cd ", "~", "."]));
        assert!(!typed(&["text\r~."]));
    }
}
