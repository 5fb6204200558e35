//! Holds the terminal of a session, and passes it to whoever has attached last.

use std::{
    collections::BTreeSet,
    env,
    ffi::OsStr,
    fs::{self, File},
    io::{self, Read as _, Write as _},
    os::unix::{
        ffi::OsStrExt as _,
        net::{UnixListener, UnixStream},
    },
    path::Path,
    process::{Child, ExitStatus},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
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
    termios::{OptionalActions, Termios, Winsize, tcgetattr, tcgetpgrp, tcsetattr, tcsetwinsize},
};

use super::{
    SOCKET,
    activity::{self, Activity, Helpers, Process, Traffic},
    frames::{Decoder, Ending, Frame, HEARTBEAT, MAX_PIECE},
    output::Output,
    strays,
};
use crate::{autosave, clock, program::own_command, runner::CHECKPOINT_VARIABLE};

/// A terminal that takes no output for this long is detached, so that a sleeping laptop doesn't hold up the programs.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);
/// The pauses between two looks at the shell, and at the container's other processes.
const SHELL_INTERVAL: Duration = Duration::from_millis(50);
const ACTIVITY_INTERVAL: Duration = Duration::from_secs(5);
/// How long programs get to save their work when the job is stopped. This is less than the job's own grace period.
const PROGRAM_GRACE: Duration = Duration::from_secs(20);
/// How long the children of a shell that has exited get to follow it.
const EXIT_GRACE: Duration = Duration::from_millis(500);
const TERMINATED: u8 = 143;

struct Session {
    /// The outer end of the terminal.
    terminal: File,
    /// Its inner end, which outlives each shell, and the settings with which they start.
    inner: File,
    settings: Termios,
    helpers: Helpers,
    output: Mutex<Output>,
    /// How much of the output a terminal is known to have shown. Writes succeed for a while after its laptop has gone to sleep.
    /// It is apart from `output`, whose lock would make keys such as Ctrl-C wait for a slow terminal.
    confirmed: AtomicU64,
    /// When the user's terminal was last heard of.
    heard_at: Mutex<Instant>,
}

/// Waits for a session's processes, as long as it is in use.
struct Watch<'a> {
    session: &'a Session,
    is_stopped: &'a AtomicBool,
    idle: Duration,
    traffic: Traffic,
}

/// Runs a session until its shell exits, its job is stopped, or it has been `idle` for too long. Returns the task's exit code.
pub(super) fn serve(idle: Duration, ports: Vec<u16>, program: &[String]) -> io::Result<u8> {
    let is_stopped = Arc::new(AtomicBool::new(false));
    signal_hook::flag::register(signal_hook::consts::SIGTERM, Arc::clone(&is_stopped))?;
    // A task with a checkpoint takes its changed files along when it has to move.
    let greeting = autosave::mark_start(Path::new(&env::var_os(CHECKPOINT_VARIABLE).unwrap_or_default()))?;

    let session = Arc::new(Session::open()?);
    if let Some(text) = greeting {
        session.show(format!("tombolo: {text}\r\n").as_bytes());
    }
    let _ = fs::remove_file(SOCKET);
    let listener = UnixListener::bind(SOCKET)?;
    let reader = Arc::clone(&session);
    thread::Builder::new().spawn(move || reader.copy_output())?;
    let acceptor = Arc::clone(&session);
    thread::Builder::new().spawn(move || acceptor.accept(&listener))?;

    let mut watch = Watch { session: &session, is_stopped: &is_stopped, idle, traffic: Traffic::watch(ports)? };
    let (last, status) = watch.run_shells(program)?;
    let code = status.map_or(0, |status| status.code().and_then(|code| u8::try_from(code).ok()).unwrap_or(1));
    let is_stopped = is_stopped.load(Ordering::Relaxed);
    if is_stopped {
        session.announce("this shell has to end: stopping its programs");
    }
    session.end_programs();
    if let Some(names) = strays::find(Path::new(SOCKET)) {
        writeln!(io::stderr(), "tombolo: discarded the files outside /job/work ({names})")?;
    }
    if status.is_none() {
        let _ = kill_process(Pid::from_child(&last), Signal::HUP);
    }
    // The last output may still be on its way through the terminal.
    thread::sleep(SHELL_INTERVAL);
    session.output.lock().finish(if is_stopped { Ending::Stopped } else { Ending::Exited }, &mut io::stdout())?;
    Ok(if is_stopped { TERMINATED } else { code })
}

impl Watch<'_> {
    /// Runs the program, and a new shell each time that the user leaves her programs running. Returns the last process, and the
    /// status of the shell unless that process still runs.
    fn run_shells(&mut self, mut program: &[String]) -> io::Result<(Child, Option<ExitStatus>)> {
        let session = self.session;
        loop {
            let mut shell = session.start("login", program)?;
            let Some(status) = self.wait(&mut shell)? else { return Ok((shell, None)) };
            let programs = session.leftovers();
            let files = strays::find(Path::new(SOCKET));
            if programs.is_none() && files.is_none() {
                return Ok((shell, Some(status)));
            }
            if !program.is_empty() && !session.output.lock().is_attached() {
                if let Some(names) = programs {
                    writeln!(
                        io::stderr(),
                        "tombolo: the command has ended: stopping the programs that it has left ({names})"
                    )?;
                }
                return Ok((shell, Some(status)));
            }

            session.reset_screen();
            let mut question = session.start("ask", &[question(programs.as_deref(), files.as_deref())])?;
            match self.wait(&mut question)? {
                Some(answer) if !answer.success() => {}
                answer => return Ok((question, answer.and(Some(status)))),
            }
            if files.is_some() {
                session.announce("to keep these files, move them into /job/work, and exit again");
            } else {
                session.announce("to end the shell later, attach and exit again");
                session.output.lock().close(Ending::Left);
            }
            program = &[];
        }
    }

    /// Waits for a process to exit. Returns `None` if the job is stopped first, or the session has been idle for too long.
    fn wait(&mut self, child: &mut Child) -> io::Result<Option<ExitStatus>> {
        let mut activity = Activity::default();
        let mut looked_at = clock::now();
        let mut active_at = clock::now();
        while !self.is_stopped.load(Ordering::Relaxed) {
            if let Some(status) = child.try_wait()? {
                return Ok(Some(status));
            }
            thread::sleep(SHELL_INTERVAL);
            let now = clock::now();
            if now - looked_at < ACTIVITY_INTERVAL {
                continue;
            }
            let is_working = activity.look(&activity::processes(), (now - looked_at).as_secs_f64());
            looked_at = now;
            if self.traffic.look() || is_working || now - *self.session.heard_at.lock() < 2 * HEARTBEAT {
                active_at = now;
            } else if now - active_at >= self.idle {
                writeln!(io::stderr(), "tombolo: the shell has ended, because it had no terminal and no work")?;
                break;
            }
        }
        Ok(None)
    }
}

/// Returns the question for a shell that would end with running programs, or with files outside its folder.
fn question(programs: Option<&str>, files: Option<&str>) -> String {
    let action = match (programs, files) {
        (Some(_), Some(_)) => "Stop the programs, discard the files",
        (Some(_), None) => "Stop them",
        (None, _) => "Discard them",
    };
    let programs = programs.map(|names| format!("tombolo: programs are still running: {names}\n"));
    let files = files.map(|names| format!("tombolo: files outside /job/work aren't downloaded: {names}\n"));
    format!("{}{}{action}, and end the shell?", programs.unwrap_or_default(), files.unwrap_or_default())
}

const fn size(columns: u16, rows: u16) -> Winsize {
    Winsize { ws_col: columns, ws_row: rows, ws_xpixel: 0, ws_ypixel: 0 }
}

impl Session {
    fn open() -> io::Result<Self> {
        let outer = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC)?;
        grantpt(&outer)?;
        unlockpt(&outer)?;
        tcsetwinsize(&outer, size(80, 24))?;
        let name = ptsname(&outer, Vec::new())?;
        let flags = OFlags::RDWR | OFlags::NOCTTY | OFlags::CLOEXEC;
        let inner = File::from(rustix::fs::open(OsStr::from_bytes(name.as_bytes()), flags, Mode::empty())?);
        Ok(Self {
            terminal: outer.into(),
            settings: tcgetattr(&inner)?,
            inner,
            helpers: Helpers::find(),
            output: Mutex::default(),
            confirmed: AtomicU64::new(0),
            heard_at: Mutex::new(clock::now()),
        })
    }

    /// Starts a part of this program in the terminal.
    fn start(&self, part: &str, arguments: &[String]) -> io::Result<Child> {
        tcsetattr(&self.inner, OptionalActions::Now, &self.settings)?;
        let mut command = own_command(&[&[SHELL_PROGRAM.to_owned(), part.to_owned()], arguments].concat())?;
        // Small images only describe a few kinds of terminals, and all current ones understand this one.
        command.env("TERM", "xterm-256color");
        command.stdin(self.inner.try_clone()?).stdout(self.inner.try_clone()?).stderr(self.inner.try_clone()?).spawn()
    }

    fn programs(&self) -> Vec<Process> {
        self.helpers.exclude_from(activity::processes())
    }

    /// Returns the names of the programs that outlive the shell, if there are any.
    fn leftovers(&self) -> Option<String> {
        let deadline = clock::now() + EXIT_GRACE;
        loop {
            let names = BTreeSet::from_iter(self.programs().into_iter().map(|program| program.name));
            if names.is_empty() || clock::now() >= deadline {
                return names.into_iter().reduce(|all, name| all + ", " + &name);
            }
            thread::sleep(SHELL_INTERVAL);
        }
    }

    /// Asks the user's programs to exit, and waits for them. Closing the terminal first would kill them.
    fn end_programs(&self) {
        let deadline = clock::now() + PROGRAM_GRACE;
        let mut asked = Vec::new();
        while clock::now() < deadline {
            let programs = self.programs();
            if programs.iter().all(|program| program.leads_terminal) {
                break;
            }
            for program in programs {
                if !program.leads_terminal && !asked.contains(&program.id) {
                    let _ = kill_process(program.id, Signal::TERM);
                    // A program that Ctrl-Z has suspended must run to exit.
                    let _ = kill_process(program.id, Signal::CONT);
                    asked.push(program.id);
                }
            }
            thread::sleep(SHELL_INTERVAL);
        }
    }

    fn reset_screen(&self) {
        let undo = self.output.lock().screen.undo();
        self.show(undo.as_bytes());
    }

    /// Shows a line on the normal screen, where it stays when the terminal leaves.
    fn announce(&self, text: &str) {
        self.reset_screen();
        self.show(format!("tombolo: {text}\r\n").as_bytes());
    }

    fn copy_output(&self) {
        let mut piece = vec![0; MAX_PIECE];
        while let Ok(length @ 1..) = (&self.terminal).read(&mut piece) {
            self.show(&piece[..length]);
        }
    }

    fn show(&self, bytes: &[u8]) {
        self.output.lock().write(bytes, &mut io::stdout());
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
        let mut first_size = None;
        let mut has_greeted = false;
        while let length @ 1.. = client.read(&mut piece)? {
            *self.heard_at.lock() = clock::now();
            for frame in decoder.push(&piece[..length])? {
                match frame {
                    Frame::Bytes(keys) => (&self.terminal).write_all(&keys)?,
                    Frame::Size { columns, rows } if has_greeted => {
                        self.output.lock().screen.resize(columns, rows);
                        tcsetwinsize(&self.terminal, size(columns, rows))?;
                    }
                    Frame::Size { columns, rows } => first_size = Some((columns, rows)),
                    Frame::Hello(position) => {
                        has_greeted = true;
                        let position = position.unwrap_or_else(|| self.confirmed.load(Ordering::Relaxed));
                        self.output.lock().replace(client.try_clone()?, position, first_size);
                        if let Some((columns, rows)) = first_size {
                            tcsetwinsize(&self.terminal, size(columns, rows))?;
                        }
                        // A program then also restores what the screen doesn't record, such as its scrolling region.
                        let _ = tcgetpgrp(&self.terminal).and_then(|group| kill_process_group(group, Signal::WINCH));
                    }
                    Frame::Position(position) => self.confirmed.store(position, Ordering::Relaxed),
                    Frame::End(_) => {}
                }
            }
        }
        Ok(())
    }
}
