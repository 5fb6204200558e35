//! Asks the node whether it still has all the results of a job, and describes what else it keeps.

use std::fmt::Display;

use daemon_schema::{ApiError, Checkpoint, FileCount, StoredResults};
use kernel::Digest;

use crate::{
    read,
    routes::{self, Get, Route},
    text::{Cell as _, count, size},
};

/// The most tasks that the error names.
const NAMED: usize = 10;

/// Returns the route of the check. The node reads the archive `suspect` in full.
pub fn route(job: impl Display, suspect: Option<Digest>) -> Route<Get, StoredResults> {
    routes::stored_results(job).with_optional("verify", suspect)
}

/// Reads the response. It is empty if the token may only read the job's status, or if the workload is no job.
pub fn parse(response: anyhow::Result<serde_json::Value>) -> anyhow::Result<StoredResults> {
    match response {
        Err(error) if error.downcast_ref::<ApiError>().is_some_and(|error| matches!(error.status, 403 | 404)) => {
            Ok(StoredResults::default())
        }
        response => read(&response?),
    }
}

/// Fails if the results of any tasks are `missing`.
pub fn ensure_complete(job: &str, missing: &[u32]) -> anyhow::Result<()> {
    let mut tasks: Vec<_> = missing.iter().take(NAMED).map(u32::to_string).collect();
    tasks.extend((missing.len() > NAMED).then(|| "…".to_owned()));
    anyhow::ensure!(
        missing.is_empty(),
        "the stored results of {} ({}) are missing or damaged: run `tombolo job retry {job}` to compute them again",
        count(missing.len(), "task"),
        tasks.join(", ")
    );
    Ok(())
}

/// Adds up the files that only these checkpoints have.
pub fn unique_files(checkpoints: &[Checkpoint]) -> FileCount {
    let mut total = FileCount::default();
    checkpoints.iter().for_each(|checkpoint| total.add(&checkpoint.unique));
    total
}

/// Returns a phrase such as `2 files, 1.2 MiB (model.pt, log)`.
pub fn describe(FileCount { files, bytes, names }: &FileCount) -> String {
    let more = if (names.len() as u64) < *files { ", …" } else { "" };
    format!(
        "{}, {} ({}{more})",
        count(usize::try_from(*files).unwrap_or(usize::MAX), "file"),
        size(*bytes),
        names.join(", ").cell()
    )
}

/// Says how the unfinished tasks of a job can run again, given their checkpoints.
pub fn retry_advice(job: &str, checkpoints: &[Checkpoint]) -> String {
    let unfinished = Vec::from_iter(checkpoints.iter().filter(|checkpoint| !checkpoint.succeeded));
    if unfinished.is_empty() {
        format!("`tombolo job retry {job}` to run its unfinished tasks from their start")
    } else if unfinished.iter().all(|checkpoint| checkpoint.resumes) {
        format!("`tombolo job retry {job}` to resume it")
    } else {
        format!("`tombolo job retry {job}` to start it over (add --resume to continue in its working folder)")
    }
}
