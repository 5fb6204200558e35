//! Holds the terminal of a session, and passes it to whoever has attached last.

use std::{
    collections::VecDeque,
    env,
    ffi::OsStr,
    fs::{self, File},
    io::{self, Read as _, Write as _},
    net::Shutdown,
    os::unix::{
        ffi::OsStrExt as _,
        net::{UnixListener, UnixStream},
    },
    path::Path,
    process::Child,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use rear_proto::tasks::SHELL_PROGRAM;
use rustix::{
    fs::{Mode, OFlags},
    process::{Pid, Signal, kill_process, kill_process_group},
    pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt},
    termios::{Winsize, tcgetpgrp, tcsetwinsize},
};

use super::{
    SOCKET,
    activity::{self, Activity},
    frames::{Decoder, Ending, Frame, HEARTBEAT, MAX_PIECE},
};
use crate::{clock, program::own_command, runner::CHECKPOINT_VARIABLE};

/// How much of the output is kept for a terminal that has missed it.
const MAX_RECENT: usize = 256 << 10;
/// A terminal that takes no output for this long is detached, so that a sleeping laptop doesn't hold up the programs.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);
/// The pauses between two looks at the shell, and at the container's other processes.
const SHELL_INTERVAL: Duration = Duration::from_millis(50);
const ACTIVITY_INTERVAL: Duration = Duration::from_secs(5);
/// How long programs get to save their work when the job is stopped. This is less than the job's own grace period.
const PROGRAM_GRACE: Duration = Duration::from_secs(20);
const TERMINATED: u8 = 143;

struct Session {
    /// The outer end of the terminal.
    terminal: File,
    output: Mutex<Output>,
    /// When the user's terminal was last heard of.
    heard_at: Mutex<Instant>,
}

#[derive(Default)]
struct Output {
    client: Option<UnixStream>,
    /// The end of the output. A write to a terminal succeeds for a while after its laptop has gone to sleep.
    recent: VecDeque<u8>,
    /// The length of all output, and how much of it a terminal is known to have shown.
    total: u64,
    confirmed: u64,
}

/// Runs a session until its shell exits, its job is stopped, or it has been `idle` for too long. Returns the task's exit code.
pub(super) fn serve(idle: Duration, program: &[String]) -> io::Result<u8> {
    let is_stopped = Arc::new(AtomicBool::new(false));
    signal_hook::flag::register(signal_hook::consts::SIGTERM, Arc::clone(&is_stopped))?;
    // A task with a checkpoint takes its changed files along when it has to move.
    let marker = Path::new(&env::var_os(CHECKPOINT_VARIABLE).unwrap_or_default()).join("session");
    let has_moved = marker.exists();
    fs::write(marker, "")?;

    let (terminal, mut shell) = start_shell(program)?;
    let session = Arc::new(Session { terminal, output: Mutex::default(), heard_at: Mutex::new(clock::now()) });
    if has_moved {
        session.show(
            b"tombolo: this shell was interrupted, and has started again with its files, but without its programs\r\n",
        );
    }
    let _ = fs::remove_file(SOCKET);
    let listener = UnixListener::bind(SOCKET)?;
    let reader = Arc::clone(&session);
    thread::Builder::new().spawn(move || reader.copy_output())?;
    let acceptor = Arc::clone(&session);
    thread::Builder::new().spawn(move || acceptor.accept(&listener))?;

    let mut activity = Activity::default();
    let mut looked_at = clock::now();
    let mut active_at = clock::now();
    while shell.try_wait()?.is_none() && !is_stopped.load(Ordering::Relaxed) {
        thread::sleep(SHELL_INTERVAL);
        let now = clock::now();
        if now - looked_at < ACTIVITY_INTERVAL {
            continue;
        }
        let is_working = activity.look(&activity::processes(), (now - looked_at).as_secs_f64());
        looked_at = now;
        if is_working || now - *session.heard_at.lock() < 2 * HEARTBEAT {
            active_at = now;
        } else if now - active_at >= idle {
            writeln!(io::stderr(), "tombolo: the shell has ended, because it had no terminal and no work")?;
            break;
        }
    }

    let is_stopped = is_stopped.load(Ordering::Relaxed);
    // Without a status, the shell has been idle.
    let code =
        shell.try_wait()?.map_or(0, |status| status.code().and_then(|code| u8::try_from(code).ok()).unwrap_or(1));
    if is_stopped {
        session.show(b"\r\ntombolo: this shell has to end: stopping its programs\r\n");
    }
    end_programs(Pid::from_child(&shell));
    // The last output may still be on its way through the terminal.
    thread::sleep(SHELL_INTERVAL);
    let mut output = session.output.lock();
    if output.client.is_none() {
        // The job's log is the only place left for it, such as for the error of a program that couldn't start.
        io::stdout().write_all(&output.since(output.confirmed))?;
    }
    output.close(if is_stopped { Ending::Stopped } else { Ending::Exited });
    Ok(if is_stopped { TERMINATED } else { code })
}

/// Returns the outer end of a new terminal, and the shell in it.
fn start_shell(program: &[String]) -> io::Result<(File, Child)> {
    let outer = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC)?;
    grantpt(&outer)?;
    unlockpt(&outer)?;
    tcsetwinsize(&outer, size(80, 24))?;
    let name = ptsname(&outer, Vec::new())?;
    let flags = OFlags::RDWR | OFlags::NOCTTY | OFlags::CLOEXEC;
    let inner = File::from(rustix::fs::open(OsStr::from_bytes(name.as_bytes()), flags, Mode::empty())?);

    let mut command = own_command(&[&[SHELL_PROGRAM.to_owned(), "login".to_owned()], program].concat())?;
    // Small images only describe a few kinds of terminals, and all current ones understand this one.
    command.env("TERM", "xterm-256color").stdin(inner.try_clone()?).stdout(inner.try_clone()?).stderr(inner);
    Ok((outer.into(), command.spawn()?))
}

/// Asks the programs that the shell has started to exit, and waits for them. Closing the terminal first would kill them.
fn end_programs(shell: Pid) {
    let deadline = clock::now() + PROGRAM_GRACE;
    let mut asked = Vec::new();
    while clock::now() < deadline {
        let mut programs = activity::processes();
        programs.retain(|process| process.session == shell.as_raw_pid() && process.id != shell);
        if programs.is_empty() {
            break;
        }
        for program in programs {
            if !asked.contains(&program.id) {
                let _ = kill_process(program.id, Signal::TERM);
                // A program that Ctrl-Z has suspended must run to exit.
                let _ = kill_process(program.id, Signal::CONT);
                asked.push(program.id);
            }
        }
        thread::sleep(SHELL_INTERVAL);
    }
    let _ = kill_process(shell, Signal::HUP);
}

const fn size(columns: u16, rows: u16) -> Winsize {
    Winsize { ws_col: columns, ws_row: rows, ws_xpixel: 0, ws_ypixel: 0 }
}

impl Session {
    fn copy_output(&self) {
        let mut piece = vec![0; MAX_PIECE];
        while let Ok(length @ 1..) = (&self.terminal).read(&mut piece) {
            self.show(&piece[..length]);
        }
    }

    fn show(&self, bytes: &[u8]) {
        self.output.lock().write(bytes);
    }

    fn accept(self: Arc<Self>, listener: &UnixListener) -> io::Result<()> {
        for client in listener.incoming().flatten() {
            client.set_write_timeout(Some(WRITE_TIMEOUT))?;
            let session = Arc::clone(&self);
            thread::Builder::new().spawn(move || session.copy_input(client))?;
        }
        Ok(())
    }

    fn copy_input(&self, mut client: UnixStream) -> io::Result<()> {
        let mut decoder = Decoder::default();
        let mut piece = vec![0; MAX_PIECE];
        let mut is_drawn = false;
        while let length @ 1.. = client.read(&mut piece)? {
            *self.heard_at.lock() = clock::now();
            for frame in decoder.push(&piece[..length])? {
                match frame {
                    Frame::Bytes(keys) => (&self.terminal).write_all(&keys)?,
                    Frame::Size { columns, rows } => {
                        tcsetwinsize(&self.terminal, size(columns, rows))?;
                        // A program such as an editor must draw itself on a new terminal, even if that has the same size.
                        if !std::mem::replace(&mut is_drawn, true) {
                            let _ =
                                tcgetpgrp(&self.terminal).and_then(|group| kill_process_group(group, Signal::WINCH));
                        }
                    }
                    Frame::Hello(position) => self.output.lock().replace(client.try_clone()?, position),
                    Frame::Position(position) => self.output.lock().confirmed = position,
                    Frame::End(_) => {}
                }
            }
        }
        Ok(())
    }
}

impl Output {
    fn write(&mut self, bytes: &[u8]) {
        self.total += bytes.len() as u64;
        self.recent.extend(bytes);
        self.recent.drain(..self.recent.len().saturating_sub(MAX_RECENT));
        self.send(&Frame::Bytes(bytes.to_vec()));
    }

    fn send(&mut self, frame: &Frame) {
        if let Some(client) = self.client.take_if(|client| client.write_all(&frame.encode()).is_err()) {
            let _ = client.shutdown(Shutdown::Both);
        }
    }

    /// Returns the output after a position, as far as it has been kept.
    fn since(&self, position: u64) -> Vec<u8> {
        // A position beyond the end is from the session's run on another machine.
        let wanted = self.total.checked_sub(position).and_then(|length| usize::try_from(length).ok());
        let skipped = self.recent.len().saturating_sub(wanted.unwrap_or(usize::MAX));
        self.recent.range(skipped..).copied().collect()
    }

    /// Gives the output to another terminal, starting with what that has missed.
    fn replace(&mut self, client: UnixStream, position: Option<u64>) {
        self.close(Ending::Replaced);
        self.client = Some(client);
        let missed = self.since(position.unwrap_or(self.confirmed));
        self.send(&Frame::Position(self.total - missed.len() as u64));
        for piece in missed.chunks(MAX_PIECE) {
            self.send(&Frame::Bytes(piece.to_vec()));
        }
    }

    fn close(&mut self, ending: Ending) {
        if let Some(mut client) = self.client.take() {
            let _ = client.write_all(&Frame::End(ending).encode());
            let _ = client.shutdown(Shutdown::Both);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_terminal_gets_the_output_that_its_lost_connection_has_swallowed() {
        let mut output = Output::default();
        let (lost, _unread) = UnixStream::pair().unwrap();
        output.replace(lost, None);
        output.write(b"seen, ");
        output.write(b"swallowed");

        let (near, mut far) = UnixStream::pair().unwrap();
        output.replace(near, Some(6));
        output.close(Ending::Exited);
        let mut stream = Vec::new();
        far.read_to_end(&mut stream).unwrap();
        let expected = [Frame::Position(6), Frame::Bytes(b"swallowed".to_vec()), Frame::End(Ending::Exited)];
        assert_eq!(Decoder::default().push(&stream).unwrap(), expected);
    }
}
