//! The loop over the tasks: prepares the working folder, runs each task, and packs its result.

use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
    thread,
    time::Duration,
};

use kernel::Span;
use rear_proto::{
    tasks::{
        Attempt, Brief, COUNT_VARIABLE, CPU_VARIABLES, EXPECTED_IMAGE_VARIABLE, IMAGE_VARIABLE,
        SKIPPED_ENTRYPOINT_VARIABLE, TASK_VARIABLE, TaskEnd,
    },
    workload::Cause,
};

use crate::{
    Settings, autosave,
    baseline::Baseline,
    bash,
    checkpoints::last::{self, Last},
    clock,
    command::{Invocation, Task},
    diagnosis, disk,
    family::Family,
    folder::{Folder, Written},
    messages::{Details, Outcome, heartbeat, new_id},
    process::{Ended, Halt, NOT_FOUND, Process, note},
    refused_hosts,
    result::{self, cause_of},
    resuming,
    salvage::Unfinished,
    state::{Running, Shared},
    templates::Template,
    values::{STDIN_FILE, VALUES_FILE, Values},
};

/// The variable with the number of a task's attempt.
const ATTEMPT_VARIABLE: &str = "TOMBOLO_ATTEMPT";
/// The variable with the values of a task.
const VALUE_VARIABLE: &str = "TOMBOLO_VALUE";
/// The variable with the folder for its checkpoint.
pub(crate) const CHECKPOINT_VARIABLE: &str = "TOMBOLO_CHECKPOINT";
/// Python holds back its output if that is no terminal, unless this variable is set.
const UNBUFFERED_VARIABLE: &str = "PYTHONUNBUFFERED";
/// The way around the cost of independent tasks.
const SHARING: &str = "if it's acceptable for tasks to see each other's files, pass --shared-folder";
/// The pause after a task has exceeded the disk limit, in which the provider sees that the space is free again.
const AFTER_EXCESS: Duration = Duration::from_secs(3);
/// How long a worker that is being stopped waits for the next request for a result. Its pod's network may be gone already.
const FETCH_WAIT: Duration = Duration::from_secs(10);
/// The least time for the setup of a job with a time limit: it may take much longer than a task.
const SETUP_TIME: Span = Span::secs(3600);

struct Runner<'a> {
    shared: &'a Shared,
    brief: Brief,
    values: Values,
    stdin: Option<PathBuf>,
    folder: Option<Arc<Folder>>,
    /// Whether the input is unpacked, and the setup has succeeded.
    is_set_up: bool,
    /// `None` if the tasks share their folder, and before the first one.
    baseline: Option<Baseline>,
    /// The processes of an earlier task that couldn't be killed.
    survivors: Option<Family>,
    /// Variables that neither the image nor the user has set.
    defaults: Vec<(String, String)>,
}

/// Takes over the folder of a worker: recovers what an earlier one has left, and removes the rest.
pub(crate) fn take_over(settings: Settings) -> io::Result<Shared> {
    let shared = Shared::restore(settings)?;
    if shared.settings.is_shell {
        // If this fails, the shell starts from the borrower's checkpoint.
        let _ = autosave::recover(&shared);
    }
    Unfinished::forget(&shared.settings);
    // A worker that has filled the disk must not start with a full one.
    ["work", "output", "checkpoint", "restored", "copies", "supplies"]
        .iter()
        .try_for_each(|name| disk::empty(&shared.path(name)))?;
    Ok(shared)
}

/// Runs tasks, until there are none and the borrower has been away for a lease, or the provider stops the worker.
pub(crate) fn run(shared: &Shared) -> io::Result<()> {
    let values = match fs::read(shared.settings.input.join(VALUES_FILE)) {
        Ok(bytes) => serde_json::from_slice(&bytes)?,
        Err(error) if error.kind() == io::ErrorKind::NotFound => Values::default(),
        Err(error) => return Err(error),
    };
    let Some((first, brief)) = next(shared) else { return Ok(()) };
    let stdin = Some(shared.settings.input.join(STDIN_FILE)).filter(|file| file.exists());
    let mut runner = Runner {
        shared,
        brief,
        values,
        stdin,
        folder: None,
        is_set_up: false,
        baseline: None,
        survivors: None,
        defaults: default_variables(),
    };
    runner.run(first)?;
    while let Some((running, _)) = next(shared) {
        runner.run(running)?;
    }
    Ok(())
}

/// Waits for the next task, and marks it as running.
fn next(shared: &Shared) -> Option<(Running, Brief)> {
    let mut busy_at = clock::now();
    loop {
        let mut state = shared.state.lock();
        if let Some(attempt) = state.next() {
            let running = Running {
                attempt,
                run: new_id(),
                halt: None,
                is_saving: false,
                wants_preview: false,
                checkpoint: None,
            };
            state.running = Some(running);
            state.is_idle = false;
            drop(state);
            return shared.change(|state| Some((running, state.brief.clone()?)));
        }
        if state.transfers > 0 {
            busy_at = clock::now();
        }
        let is_cut_off = state.alone_since.is_some() && state.connection > 0;
        state.is_idle = state.results.is_empty() || is_cut_off || clock::now() - busy_at >= FETCH_WAIT;
        let has_left = state.is_leaving && state.is_idle && (is_cut_off || !state.must_report_leaving);
        if has_left || state.alone_for() >= state.lease().to_std().max(heartbeat(state.lease()) * 2) {
            state.has_ended = true;
            return None;
        }
        let pause = heartbeat(state.lease()) / 2;
        shared.wait(&mut state, pause);
    }
}

impl Runner<'_> {
    fn run(&mut self, Running { attempt, run, .. }: Running) -> io::Result<()> {
        let shared = self.shared;
        let output = self.shared.path("output");
        let supply = shared.state.lock().supply.take().transpose();
        let archive = supply.as_ref().map(|supply| supply.as_ref().map(|archive| &*archive.path));
        let prepared =
            archive.map_err(|reason| io::Error::other(reason.clone())).and_then(|prepared| self.prepare(prepared));
        let is_prepared = matches!(prepared, Ok(None));
        let started = clock::time();
        let began = clock::now();
        let task = Task { number: self.values.original(attempt.task), values: self.values.of(attempt.task) };
        let value = task.value();
        let reserve = shared.settings.is_shell.then(|| result::reserve(&shared.settings.folder));
        let ran = prepared.and_then(|failure| failure.map_or_else(|| self.run_task(&task, attempt), Ok));
        drop(reserve);
        let mut ended = ran.or_else(|error| note(&output, &error.to_string()).map(|()| failed(cause_of(&error))))?;
        ended.notes.extend(ended.is_shortage.then(|| diagnosis::SHORTAGE.to_owned()));
        let end = TaskEnd { attempt, failure: ended.failure, duration: Span::from_std(clock::now() - began) };
        let written = if is_prepared { self.collect(&ended) } else { Written::default() };
        let is_wanted = shared.state.lock().attempt().is_some();
        let outcome = is_wanted.then(|| {
            let last = if is_prepared { self.last_checkpoint(&ended, end.duration) } else { Last::default() };
            let details = self.details(&ended, &last);
            let outcome = Outcome { run, end, started, value, archive: None, details };
            result::pack(outcome, &written, &shared.settings.folder, self.brief.storage, &last.offsets)
        });
        let outcome = outcome.transpose()?;
        Unfinished::forget(&shared.settings);
        self.survivors = self.survivors.take().or(ended.family.filter(|_| ended.has_survivors));
        // The borrower sees the task either running or finished.
        let halt = shared.change(|state| {
            let halt = state.running.and_then(|running| running.halt);
            state.finish(outcome).map(|()| halt)
        })?;
        ["output", "checkpoint"].iter().try_for_each(|name| disk::empty(&shared.path(name)))?;
        self.folder.iter_mut().for_each(|folder| Arc::make_mut(folder).clear(&written));
        if matches!(halt, Some(Halt::DiskLimit | Halt::Cancel)) {
            // Its temporary files must not wait for the next task, which reports it if they can't be removed.
            let _ = self.baseline.as_mut().map(Baseline::reset);
        }
        if halt == Some(Halt::DiskLimit) {
            thread::sleep(AFTER_EXCESS);
        }
        Ok(())
    }

    /// Returns what a task has written. The same walk through its files also finds what the next reset must undo.
    fn collect(&mut self, ended: &Ended) -> Written {
        let Some(folder) = &mut self.folder else { return Written::default() };
        let is_alone = self.brief.count == 1;
        let Some(baseline) = &mut self.baseline else { return folder.collect(false, is_alone) };
        if !ended.has_survivors
            && folder.is_reset(&self.shared.settings)
            && let Some(changes) = baseline.find_changes()
        {
            Arc::make_mut(folder).note_changes(changes);
        }
        let written = folder.collect(true, is_alone);
        if written.was_unlocked {
            baseline.forget_changes();
        }
        written
    }

    /// Packs what a task has left, if its program has started.
    fn last_checkpoint(&self, ended: &Ended, duration: Span) -> Last {
        if ended.family.is_none() {
            return Last::default();
        }
        // Files that stay in the folder aren't lost yet, so the slot's last task saves those of all others.
        let is_handed_on = |folder: &Folder| {
            !folder.is_reset(&self.shared.settings) && ended.failure.is_none() && self.shared.state.lock().has_queue()
        };
        last::pack(self.shared, ended, self.folder.as_deref().filter(|folder| !is_handed_on(folder)), duration)
    }

    /// Creates the state in which a task starts, with the archive of its `own` files. Returns how the setup ended if it fails.
    fn prepare(&mut self, own: Option<&Path>) -> io::Result<Option<Ended>> {
        check_image()?;
        let output = self.shared.path("output");
        self.survivors.as_ref().map_or(Ok(()), Family::ensure_gone)?;
        self.survivors = None;
        if let Some(baseline) = &mut self.baseline {
            let failed =
                |error| io::Error::other(format!("cannot undo the changes of the previous task: {error}; {SHARING}"));
            if let Some(reason) = baseline.reset().map_err(failed)? {
                note(&output, &format!("running the setup again, because {reason}; {SHARING}"))?;
            }
            self.is_set_up = baseline.is_set_up();
        } else if !self.is_set_up {
            self.unpack()?;
        }
        if let Some(setup) = self.brief.setup.as_ref().filter(|_| !self.is_set_up) {
            self.folder.iter_mut().for_each(|folder| Arc::make_mut(folder).forget_setup());
            let words = bash::setup_command(setup);
            let Ended { failure, family, is_shortage, .. } =
                self.start(Invocation { words, variables: Vec::new() }, true)?;
            self.baseline.as_mut().map_or(Ok(()), |baseline| baseline.note_setup(family, failure.is_none()))?;
            if failure.is_some() {
                return note(
                    &output,
                    if failure == Some(Cause::Lost) { "the setup was interrupted" } else { "the setup failed" },
                )
                .map(|()| Some(Ended { failure, is_shortage, ..Ended::default() }));
            }
        }
        self.is_set_up = true;
        self.folder.as_mut().map(Arc::make_mut).map_or(Ok(()), |folder| folder.prepare(own)).map(|()| None)
    }

    /// Creates the working folder, and records it unless the tasks share it.
    fn unpack(&mut self) -> io::Result<()> {
        let shared = self.shared;
        let settings = &self.shared.settings;
        let folder = Folder::create(shared.path("work"), &settings.input, &self.brief.out, &settings.command)?;
        self.folder = folder.or_else(|| settings.image_folder.clone().map(Folder::of_image)).map(Arc::new);
        if !settings.shares_folder {
            let working = self.folder.iter().filter(|folder| folder.is_reset(settings)).map(|folder| &folder.path);
            let roots = settings.temporary.iter().chain(working).cloned().collect();
            let input = self.folder.as_deref().map(Folder::input).transpose()?.unwrap_or_default();
            self.baseline = Some(Baseline::new(roots, &input, shared.path("copies"), self.brief.storage)?);
        }
        Ok(())
    }

    fn run_task(&self, task: &Task<'_>, attempt: Attempt) -> io::Result<Ended> {
        let resumed = resuming::restore(self.shared, attempt.task, self.folder.as_deref(), self.baseline.as_ref())?;
        let mut invocation = task.invocation(&self.shared.settings.command, &Template::inherited())?;
        let attempt = Attempt { task: task.number, ..attempt };
        invocation.variables.extend(task_variables(
            &self.shared.settings.folder,
            attempt,
            self.values.only.map_or(self.brief.count, |(_, count)| count),
            task.value(),
        ));
        let mark = |is_saving| {
            let mut state = self.shared.state.lock();
            state.running.iter_mut().for_each(|running| running.is_saving = is_saving);
            state.folder = self.folder.clone().filter(|_| is_saving);
        };
        mark(true);
        let mut ended = self.start(invocation, false).inspect(|_| mark(false))?;
        ended.has_resumed = resumed.has_files;
        ended.notes.extend(resumed.into_notes(self.shared, self.folder.as_deref(), ended.failure));
        ended.notes.extend(self.baseline.iter().flat_map(|baseline| baseline.notes.clone()));
        Ok(ended)
    }

    /// Saves what is needed to salvage the result of the running task.
    fn record(&self, folder: Option<&Folder>) {
        let Some(Running { attempt, run, .. }) = self.shared.state.lock().running else { return };
        let streams = self.shared.state.lock().saved.streams;
        let unfinished = Unfinished {
            attempt,
            run,
            started: clock::time(),
            value: Task { number: attempt.task, values: self.values.of(attempt.task) }.value(),
            count: self.brief.count,
            has_folder: self.folder.as_ref().is_some_and(|folder| !folder.is_of_image()),
            out: self.brief.out.clone(),
            storage: self.brief.storage,
            fingerprints: folder.map(|folder| folder.fingerprints(self.baseline.is_some())),
            origins: folder.map(Folder::origins).unwrap_or_default(),
            streams,
        };
        unfinished.save(&self.shared.settings);
    }

    fn start(&self, mut invocation: Invocation, is_setup: bool) -> io::Result<Ended> {
        if let Err(error) = bash::adapt(&mut invocation.words) {
            note(&self.shared.path("output"), &error.to_string())?;
            return Ok(failed(Cause::Exited(NOT_FOUND)));
        }
        invocation.variables.extend(self.defaults.iter().cloned());
        let shared = self.shared;
        let process = Process {
            invocation,
            folder: self.folder.as_ref().map(|folder| &*folder.path),
            stdin: self.stdin.as_deref().filter(|_| !is_setup),
            output: &shared.path("output"),
            time: self.brief.time.map(|time| if is_setup { time.max(SETUP_TIME) } else { time }.to_std()),
            // The next task needs the setup, too.
            halt: &|| shared.state.lock().running?.halt.filter(|halt| !is_setup || *halt != Halt::Cancel),
            pause: &shared.pause,
            keeps_children: is_setup,
            owns_daemons: !shared.settings.shares_folder,
        };
        self.record(self.folder.as_deref().filter(|folder| !is_setup && !folder.is_of_image()));
        process.run()
    }

    fn details(&self, ended: &Ended, last: &Last) -> Details {
        // A task that has succeeded no longer needs its checkpoint.
        let warning = self.shared.state.lock().saved.warning.clone().filter(|_| ended.failure.is_some());
        let skipped = std::env::var(SKIPPED_ENTRYPOINT_VARIABLE).map(|entrypoint| {
            format!("the image's entrypoint ({entrypoint}) was skipped: to run it, pass --use-entrypoint")
        });
        let has_failed = ended.failure.is_some_and(|cause| cause != Cause::Lost);
        let refused = if has_failed { refused_hosts::explain() } else { None };
        Details {
            has_whole_output: self.shared.state.lock().saved.streams.are_whole,
            is_interrupted: ended.failure == Some(Cause::Lost),
            is_shortage: ended.is_shortage,
            has_resumed: ended.has_resumed,
            is_incomplete: false,
            checkpoint: last.checkpoint,
            peak_memory: ended.peak_memory,
            used: ended.used,
            notes: skipped
                .into_iter()
                .chain(ended.notes.iter().chain(&last.notes).cloned())
                .chain(warning)
                .chain(refused)
                .collect(),
            ..Details::of_slot()
        }
    }
}

/// Returns the variables that describe a task. `job` is the worker's folder.
pub(crate) fn task_variables(job: &Path, attempt: Attempt, count: u32, value: String) -> [(String, String); 5] {
    let variables = [
        (TASK_VARIABLE, attempt.task.to_string()),
        (COUNT_VARIABLE, count.to_string()),
        (ATTEMPT_VARIABLE, attempt.number.to_string()),
        (VALUE_VARIABLE, value),
        (CHECKPOINT_VARIABLE, job.join("checkpoint").to_string_lossy().into_owned()),
    ];
    variables.map(|(name, value)| (name.to_owned(), value))
}

/// Fails if the job repeats another one, whose tag meant another image.
fn check_image() -> io::Result<()> {
    let Ok(expected) = std::env::var(EXPECTED_IMAGE_VARIABLE) else { return Ok(()) };
    let digests = std::env::var(IMAGE_VARIABLE).unwrap_or_else(|_| "unknown".to_owned());
    if digests.split(' ').any(|digest| digest == expected) {
        return Ok(());
    }
    Err(io::Error::other(format!(
        "the image at this provider is {digests}, but was {expected}: pass --force to `tombolo job rerun` to use it anyway"
    )))
}

fn failed(cause: Cause) -> Ended {
    Ended { failure: Some(cause), ..Ended::default() }
}

/// Returns the variables that neither the image nor the user has set.
pub(crate) fn default_variables() -> Vec<(String, String)> {
    // This takes the container's limit into account.
    let cpus = std::thread::available_parallelism().map_or(1, usize::from);
    let all = CPU_VARIABLES.map(|name| (name, cpus)).into_iter().chain([(UNBUFFERED_VARIABLE, 1)]);
    let unset = all.filter(|(name, _)| std::env::var_os(name).is_none());
    unset.map(|(name, number)| (name.to_owned(), number.to_string())).collect()
}
