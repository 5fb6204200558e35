//! Recovers the result of a task whose whole container was killed for lack of memory, as always happens under gVisor.

use std::{
    fs::{self, File},
    io::{self, Write as _},
    path::Path,
};

use kernel::Time;
use rear_proto::{
    tasks::{Attempt, RESULTS_FOLDER, TaskEnd},
    workload::Cause,
};
use serde::{Deserialize, Serialize};

use crate::{
    Settings, clock, diagnosis,
    folder::{Folder, Origins},
    journal::Journal,
    messages::{Details, Outcome},
    process::note,
    result,
    streams::Streams,
};

const FILE: &str = "unfinished";

/// The record of the running task, which is the first line of a file on the worker's volume.
#[derive(Serialize, Deserialize)]
pub(crate) struct Unfinished {
    pub(crate) attempt: Attempt,
    pub(crate) run: u64,
    pub(crate) started: Time,
    pub(crate) value: String,
    /// The number of the job's tasks.
    #[serde(default)]
    pub(crate) count: u32,
    /// Whether the job has a working folder, rather than running in the image's.
    #[serde(default)]
    pub(crate) has_folder: bool,
    pub(crate) out: Vec<String>,
    pub(crate) storage: u64,
    /// The [fingerprints](Folder::fingerprints) of its working folder; `None` without one, and during the setup.
    pub(crate) fingerprints: Option<Vec<u64>>,
    #[serde(default)]
    pub(crate) origins: Origins,
    #[serde(default)]
    pub(crate) streams: Streams,
}

impl Unfinished {
    /// Returns the record in a worker's folder; `None` between tasks.
    pub(crate) fn read(folder: &Path) -> io::Result<Option<Self>> {
        let text = fs::read(folder.join(FILE)).unwrap_or_default();
        match text.split(|byte| *byte == b'\n').next() {
            Some([]) | None => Ok(None),
            Some(line) => Ok(serde_json::from_slice(line)?),
        }
    }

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
    let file = File::options().write(true).create(true).truncate(false).open(settings.folder.join(FILE));
    // The task can run without its record.
    let _ = file.and_then(|mut file| file.write_all(&line));
}

/// Adds the result of the unfinished task to the journal, for the next worker to hand over.
pub(crate) fn run(settings: &Settings, memory_limit: Option<u64>) -> io::Result<()> {
    let record = Unfinished::read(&settings.folder)?.ok_or_else(|| io::Error::other("no task was running"))?;
    Unfinished::forget(settings);
    let Unfinished { attempt, run, started, value, count, out, storage, fingerprints, origins, .. } = record;
    let (mut journal, _) = Journal::open(settings.folder.join(RESULTS_FOLDER))?;
    note(&settings.folder.join("output"), &diagnosis::out_of_memory(memory_limit))?;
    let folder =
        fingerprints.map(|fingerprints| Folder::reopen(settings.folder.join("work"), &out, fingerprints, origins));
    let written = folder.map(|folder| folder.collect(true, count == 1)).unwrap_or_default();
    let end = TaskEnd { attempt, failure: Some(Cause::OutOfMemory), duration: clock::time().since(started) };
    let details = Details { peak_memory: memory_limit, ..Details::of_slot() };
    let outcome = Outcome { run, end, started, value, archive: None, details };
    journal.add(&result::pack(outcome, &written, &settings.folder, storage, &Default::default())?)
}
