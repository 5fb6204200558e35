//! Recovers the result of a task whose whole container was killed for lack of memory, as always happens under gVisor.

use std::{fs, io, path::PathBuf};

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

/// The record of the running task on the worker's volume.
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
        // The task can run without its record.
        let _ = fs::write(path(settings), serde_json::to_vec(self).unwrap_or_default());
    }

    pub(crate) fn forget(settings: &Settings) {
        let _ = fs::remove_file(path(settings));
    }
}

/// Adds the result of the unfinished task to the journal, for the next worker to hand over.
pub(crate) fn run(settings: &Settings, memory_limit: Option<u64>) -> io::Result<()> {
    let record = fs::read(path(settings)).map_err(|_| io::Error::other("no task was running"))?;
    Unfinished::forget(settings);
    let Unfinished { attempt, run, started, value, out, storage, fingerprints } = serde_json::from_slice(&record)?;
    let (mut journal, _) = Journal::open(settings.folder.join("results"))?;
    note(&settings.folder.join("output"), &diagnosis::out_of_memory(memory_limit))?;
    let folder = fingerprints.map(|it| Folder::reopen(settings.folder.join("work"), &out, it));
    let written = folder.map(|folder| folder.collect(true)).unwrap_or_default();
    let end = TaskEnd { attempt, failure: Some(Cause::OutOfMemory), duration: clock::time().since(started) };
    let details = Details { version: Some(VERSION), peak_memory: memory_limit, ..Details::default() };
    let outcome = Outcome { run, end, started, value, archive: None, details };
    journal.add(&result::pack(outcome, &written, &settings.folder, storage)?)
}

fn path(settings: &Settings) -> PathBuf {
    settings.folder.join("unfinished")
}
