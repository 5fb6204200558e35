//! Recovers the result of a task whose whole container was killed for lack of memory, as always happens under gVisor.

use std::{
    fs::{self, File},
    io::{self, Write as _},
    path::PathBuf,
};

use kernel::Time;
use rear_proto::{
    tasks::{Attempt, TaskEnd},
    workload::Cause,
};
use serde::{Deserialize, Serialize};

use crate::{
    Settings, clock, diagnosis,
    folder::Folder,
    journal::Journal,
    messages::{Details, Outcome, VERSION},
    process::note,
    result,
};

/// The record of the running task, which is the first line of a file on the worker's volume.
#[derive(Serialize, Deserialize)]
pub(crate) struct Unfinished {
    pub(crate) attempt: Attempt,
    pub(crate) run: u64,
    pub(crate) started: Time,
    pub(crate) value: String,
    pub(crate) out: Vec<String>,
    pub(crate) storage: u64,
    /// The [fingerprints](Folder::fingerprints) of its working folder; `None` without one, and during the setup.
    pub(crate) fingerprints: Option<Vec<u64>>,
}

impl Unfinished {
    pub(crate) fn save(&self, settings: &Settings) {
        write_first_line(settings, serde_json::to_vec(self).unwrap_or_default());
    }

    pub(crate) fn forget(settings: &Settings) {
        write_first_line(settings, Vec::new());
    }
}

/// Overwrites the start of the file. Creating or truncating it for each task would be much slower.
fn write_first_line(settings: &Settings, mut line: Vec<u8>) {
    line.push(b'\n');
    let file = File::options().write(true).create(true).truncate(false).open(path(settings));
    // The task can run without its record.
    let _ = file.and_then(|mut file| file.write_all(&line));
}

/// Adds the result of the unfinished task to the journal, for the next worker to hand over.
pub(crate) fn run(settings: &Settings, memory_limit: Option<u64>) -> io::Result<()> {
    let text = fs::read(path(settings)).unwrap_or_default();
    let record = text.split(|byte| *byte == b'\n').next().filter(|line| !line.is_empty());
    let record = record.ok_or_else(|| io::Error::other("no task was running"))?;
    Unfinished::forget(settings);
    let Unfinished { attempt, run, started, value, out, storage, fingerprints } = serde_json::from_slice(record)?;
    let (mut journal, _) = Journal::open(settings.folder.join("results"))?;
    note(&settings.folder.join("output"), &diagnosis::out_of_memory(memory_limit))?;
    let folder = fingerprints.map(|fingerprints| Folder::reopen(settings.folder.join("work"), &out, fingerprints));
    let written = folder.map(|folder| folder.collect(true)).unwrap_or_default();
    let end = TaskEnd { attempt, failure: Some(Cause::OutOfMemory), duration: clock::time().since(started) };
    let details = Details { version: Some(VERSION), peak_memory: memory_limit, ..Details::default() };
    let outcome = Outcome { run, end, started, value, archive: None, details };
    journal.add(&result::pack(outcome, &written, &settings.folder, storage)?)
}

fn path(settings: &Settings) -> PathBuf {
    settings.folder.join("unfinished")
}
