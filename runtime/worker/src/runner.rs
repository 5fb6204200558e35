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
    baseline::Baseline,
    clock,
    command::{Invocation, Task},
    folder::{self, Folder},
    messages::{self, Outcome, Packed, heartbeat},
    process::{Ended, Process, note},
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
/// The variables with the number of the task's CPUs. Without them, libraries start a thread for each CPU of the machine.
const CPU_VARIABLES: [&str; 3] = ["TOMBOLO_CPUS", "OMP_NUM_THREADS", "PYTHON_CPU_COUNT"];
/// The way around the cost of independent tasks.
const SHARING: &str = "if tasks may see each other's files, pass --shared-folder";

struct Runner<'a> {
    shared: &'a Shared,
    brief: Brief,
    values: Values,
    folder: Option<Folder>,
    /// Whether the input is unpacked, and the setup has succeeded.
    is_set_up: bool,
    /// `None` if the tasks share their folder, and before the first one.
    baseline: Option<Baseline>,
    /// Variables that neither the image nor the user has set.
    defaults: Vec<(String, String)>,
}

/// Runs tasks, until there are none and the customer has been away for a lease.
pub(crate) fn run(shared: &Shared) -> io::Result<()> {
    let values = match fs::read(shared.settings.input.join(VALUES_FILE)) {
        Ok(bytes) => serde_json::from_slice(&bytes)?,
        Err(error) if error.kind() == io::ErrorKind::NotFound => Values::default(),
        Err(error) => return Err(error),
    };
    let Some((first, brief)) = next(shared) else { return Ok(()) };
    let mut runner =
        Runner { shared, brief, values, folder: None, is_set_up: false, baseline: None, defaults: default_variables() };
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
        let is_prepared = matches!(prepared, Ok(None));
        let (started, began) = (clock::time(), clock::now());
        let task = Task { number: attempt.task, values: self.values.of(attempt.task) };
        let ran = prepared
            .and_then(|failure| if failure.is_some() { Ok(failure) } else { self.run_task(&task, attempt.number) });
        let mut failure = ran.or_else(|error| note(&output, &error.to_string()).map(|()| Some(cause_of(&error))))?;
        let (duration, value) = (Span::from_std(clock::now() - began), task.value());
        let written = self.folder.as_ref().filter(|_| is_prepared).map(Folder::written).unwrap_or_default();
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
        self.folder.iter().for_each(|folder| folder.clear(&written));
        Ok(())
    }

    /// Creates the state in which a task starts. Returns the cause if the setup fails.
    fn prepare(&mut self) -> io::Result<Option<Cause>> {
        let output = self.shared.path("output");
        if let Some(baseline) = &mut self.baseline {
            let failed =
                |error| io::Error::other(format!("cannot undo the changes of the previous task: {error}; {SHARING}"));
            if let Some(file) = baseline.reset().map_err(failed)? {
                note(&output, &format!("running the setup again, because {} has changed; {SHARING}", file.display()))?;
            }
            self.is_set_up = baseline.is_set_up();
        } else if !self.is_set_up {
            self.unpack()?;
        }
        if let Some(setup) = self.brief.setup.as_ref().filter(|_| !self.is_set_up) {
            let words = ["sh", "-c", setup].map(str::to_owned).into();
            let Ended { failure, family } = self.start(Invocation { words, variables: Vec::new() }, true)?;
            self.baseline.as_mut().map_or(Ok(()), |it| it.note_setup(family, failure.is_none()))?;
            if failure.is_some() {
                return note(&output, "the setup failed").map(|()| failure);
            }
        }
        self.is_set_up = true;
        self.folder.as_mut().map_or(Ok(()), Folder::prepare).map(|()| None)
    }

    /// Creates the working folder, and records it unless the tasks share it.
    fn unpack(&mut self) -> io::Result<()> {
        let (shared, settings) = (self.shared, &self.shared.settings);
        self.folder = Folder::create(shared.path("work"), &settings.input, &self.brief.out, &settings.command)?;
        if !settings.shares_folder {
            let working = self.folder.as_ref().map(|folder| &folder.path).or(settings.image_folder.as_ref());
            let roots = settings.temporary.iter().chain(working).cloned().collect();
            let input = self.folder.as_ref().map(Folder::input).transpose()?.unwrap_or_default();
            self.baseline = Some(Baseline::new(roots, &input, shared.path("copies"), self.brief.storage)?);
        }
        Ok(())
    }

    fn run_task(&self, task: &Task<'_>, attempt: u32) -> io::Result<Option<Cause>> {
        let (checkpoint, restored) = (self.shared.path("checkpoint"), self.shared.restored(task.number));
        if restored.exists() {
            archive::unpack(&restored, &checkpoint)?;
            fs::remove_file(restored)?;
        }
        let mut invocation = task.invocation(&self.shared.settings.command)?;
        let variables = [
            (TASK_VARIABLE, task.number.to_string()),
            (COUNT_VARIABLE, self.brief.count.to_string()),
            (ATTEMPT_VARIABLE, attempt.to_string()),
            (VALUE_VARIABLE, task.value()),
            (CHECKPOINT_VARIABLE, checkpoint.to_string_lossy().into_owned()),
        ];
        invocation.variables.extend(variables.map(|(name, value)| (name.to_owned(), value)));
        self.start(invocation, false).map(|ended| ended.failure)
    }

    fn start(&self, mut invocation: Invocation, is_setup: bool) -> io::Result<Ended> {
        invocation.variables.extend(self.defaults.iter().cloned());
        let shared = self.shared;
        let process = Process {
            invocation,
            folder: self.folder.as_ref().map(|folder| &*folder.path),
            output: &shared.path("output"),
            time: self.brief.time.filter(|_| !is_setup).map(Span::to_std),
            // The next task needs the setup, too.
            is_cancelled: &|| !is_setup && shared.lock().running.is_none_or(|running| running.is_cancelled),
            keeps_children: is_setup,
            owns_daemons: !shared.settings.shares_folder,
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

fn default_variables() -> Vec<(String, String)> {
    // This takes the container's limit into account.
    let cpus = std::thread::available_parallelism().map_or(1, usize::from);
    let all = CPU_VARIABLES.map(|name| (name, cpus)).into_iter().chain([(UNBUFFERED_VARIABLE, 1)]);
    let unset = all.filter(|(name, _)| std::env::var_os(name).is_none());
    unset.map(|(name, number)| (name.to_owned(), number.to_string())).collect()
}

fn cause_of(error: &io::Error) -> Cause {
    let is_full = matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded);
    if is_full { Cause::DiskLimit } else { Cause::Crashed }
}
