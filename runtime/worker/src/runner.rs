//! The loop over the tasks: prepares the working folder, runs each task, and packs its result.

use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
};

use kernel::Span;
use rear_proto::{
    tasks::{Brief, COUNT_VARIABLE, TASK_VARIABLE, TaskEnd},
    workload::Cause,
};

use crate::{
    archive::{self, FILES, MAX_FILES, STREAMS},
    clock,
    command::{Invocation, Task},
    folder::{self, Folder},
    messages::{self, Outcome, Packed, heartbeat},
    process::{Process, note},
    state::{Running, Shared},
    values::{VALUES_FILE, Values},
};

/// The variable with the number of a task's attempt.
const ATTEMPT_VARIABLE: &str = "TOMBOLO_ATTEMPT";
/// The variable with the values of a task.
const VALUE_VARIABLE: &str = "TOMBOLO_VALUE";
/// The variable with the folder for its checkpoint.
const CHECKPOINT_VARIABLE: &str = "TOMBOLO_CHECKPOINT";
/// Python holds back its output if that is no terminal, unless this variable is set.
const UNBUFFERED_VARIABLE: &str = "PYTHONUNBUFFERED";

struct Runner<'a> {
    shared: &'a Shared,
    brief: Brief,
    values: Values,
    folder: Option<Folder>,
    /// Whether the input is unpacked, and the setup has succeeded.
    is_prepared: bool,
}

/// Runs tasks, until there are none and the customer has been away for a lease.
pub(crate) fn run(shared: &Shared) -> io::Result<()> {
    let values = match fs::read(shared.settings.input.join(VALUES_FILE)) {
        Ok(bytes) => serde_json::from_slice(&bytes)?,
        Err(error) if error.kind() == io::ErrorKind::NotFound => Values::default(),
        Err(error) => return Err(error),
    };
    let Some((first, brief)) = next(shared) else { return Ok(()) };
    let mut runner = Runner { shared, brief, values, folder: None, is_prepared: false };
    runner.run(first)?;
    while let Some((running, _)) = next(shared) {
        runner.run(running)?;
    }
    Ok(())
}

/// Waits for the next task, and marks it as running.
fn next(shared: &Shared) -> Option<(Running, Brief)> {
    loop {
        let mut state = shared.lock();
        if let Some(attempt) = state.next() {
            let running = Running { attempt, run: messages::new_id(), is_cancelled: false, checkpoint: None };
            state.running = Some(running);
            drop(state);
            return shared.change(|state| Some((running, state.brief.clone()?)));
        }
        if state.alone_for() >= state.lease().to_std().max(heartbeat(state.lease()) * 2) {
            state.has_ended = true;
            return None;
        }
        let pause = heartbeat(state.lease()) / 2;
        drop(shared.wait(state, pause));
    }
}

impl Runner<'_> {
    fn run(&mut self, Running { attempt, run, .. }: Running) -> io::Result<()> {
        let (shared, output) = (self.shared, self.shared.path("output"));
        let prepared = self.prepare();
        let (started, began) = (clock::time(), clock::now());
        let task = Task { number: attempt.task, values: self.values.of(attempt.task) };
        let ran = prepared
            .and_then(|failure| if failure.is_some() { Ok(failure) } else { self.run_task(&task, attempt.number) });
        let mut failure = ran.or_else(|error| note(&output, &error.to_string()).map(|()| Some(cause_of(&error))))?;
        let (duration, value) = (Span::from_std(clock::now() - began), task.value());
        let written = self.folder.as_ref().filter(|_| self.is_prepared).map(Folder::written).unwrap_or_default();
        if written.len() > MAX_FILES {
            note(&output, &format!("the task has written {} files; the first {MAX_FILES} come back", written.len()))?;
            failure = failure.or(Some(Cause::DiskLimit));
        }
        let is_cancelled = shared.lock().running.is_none_or(|running| running.is_cancelled);
        let mut archive =
            if is_cancelled { Ok(None) } else { self.pack(run, &written[..written.len().min(MAX_FILES)]) };
        if let Err(error) = &archive {
            note(&output, &format!("cannot pack the files of the task: {error}"))?;
            (failure, archive) = (failure.or(Some(cause_of(error))), self.pack(run, &[]));
        }
        let outcome = Outcome { run, end: TaskEnd { attempt, failure, duration }, started, value, archive: archive? };
        // The customer sees the task either running or finished.
        let unfetched = shared.change(|state| {
            let checkpoint = state.running.take().and_then(|running| running.checkpoint);
            if is_cancelled { Ok(checkpoint) } else { state.add(outcome).map(|()| checkpoint) }
        })?;
        unfetched.iter().for_each(|(id, _)| drop(fs::remove_file(shared.archive(*id))));
        ["output", "checkpoint"].iter().try_for_each(|name| folder::empty(&shared.path(name)))?;
        self.folder.as_mut().map_or(Ok(()), |folder| folder.clear(&written))
    }

    /// Unpacks the input and runs the setup, unless an earlier task has. Returns the cause if the setup fails.
    fn prepare(&mut self) -> io::Result<Option<Cause>> {
        if self.is_prepared {
            return Ok(None);
        }
        self.folder = Folder::create(
            self.shared.path("work"),
            &self.shared.settings.input,
            &self.brief.out,
            &self.shared.settings.command,
        )?;
        if let Some(setup) = &self.brief.setup {
            let words = ["sh", "-c", setup].map(str::to_owned).into();
            if let Some(failure) = self.start(Invocation { words, variables: Vec::new() }, true)? {
                return note(&self.shared.path("output"), "the setup failed").map(|()| Some(failure));
            }
        }
        self.folder.as_mut().map_or(Ok(()), Folder::prepare)?;
        self.is_prepared = true;
        Ok(None)
    }

    fn run_task(&self, task: &Task<'_>, attempt: u32) -> io::Result<Option<Cause>> {
        let (checkpoint, restored) = (self.shared.path("checkpoint"), self.shared.restored(task.number));
        if restored.exists() {
            archive::unpack(&restored, &checkpoint)?;
            fs::remove_file(restored)?;
        }
        let mut invocation = task.invocation(&self.shared.settings.command);
        let variables = [
            (TASK_VARIABLE, task.number.to_string()),
            (COUNT_VARIABLE, self.brief.count.to_string()),
            (ATTEMPT_VARIABLE, attempt.to_string()),
            (VALUE_VARIABLE, task.value()),
            (CHECKPOINT_VARIABLE, checkpoint.to_string_lossy().into_owned()),
        ];
        invocation.variables.extend(variables.map(|(name, value)| (name.to_owned(), value)));
        self.start(invocation, false)
    }

    fn start(&self, mut invocation: Invocation, is_setup: bool) -> io::Result<Option<Cause>> {
        if std::env::var_os(UNBUFFERED_VARIABLE).is_none() {
            invocation.variables.push((UNBUFFERED_VARIABLE.to_owned(), "1".to_owned()));
        }
        let shared = self.shared;
        let process = Process {
            invocation,
            folder: self.folder.as_ref().map(|folder| &*folder.path),
            output: &shared.path("output"),
            time: self.brief.time.filter(|_| !is_setup).map(Span::to_std),
            // The next task needs the setup, too.
            is_cancelled: &|| !is_setup && shared.lock().running.is_none_or(|running| running.is_cancelled),
            keeps_children: is_setup,
        };
        process.run()
    }

    /// Packs the output and these files; `None` if there is nothing.
    fn pack(&self, run: u64, written: &[PathBuf]) -> io::Result<Option<Packed>> {
        let (output, work) = (self.shared.path("output"), self.shared.path("work"));
        let streams = STREAMS.into_iter().map(|name| (output.join(name), PathBuf::from(name)));
        let files = written.iter().map(|file| (work.join(file), Path::new(FILES).join(file)));
        let all: Vec<_> = streams.filter(|(path, _)| path.exists()).chain(files).collect();
        if all.is_empty() {
            return Ok(None);
        }
        archive::pack(all, File::create(self.shared.archive(run))?).map(Some)
    }
}

fn cause_of(error: &io::Error) -> Cause {
    let is_full = matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded);
    if is_full { Cause::DiskLimit } else { Cause::Crashed }
}
