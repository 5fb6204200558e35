//! Separates the input files that only single tasks get from those that every slot gets.

use std::{collections::BTreeSet, path::PathBuf};

use daemon::api::schema::ApiError;
use worker::values::Values;

use super::input::{File, Listing};
use crate::cli::{client::Client, intents};

/// A slot has the files of its running task, their archive, and the archive for its next task.
const COPIES: u64 = 3;

/// Removes and returns the files at or below these paths. Their folders stay.
pub(super) fn take(listing: &mut Listing, paths: &BTreeSet<PathBuf>) -> Vec<File> {
    listing.files.extract_if(.., |file| !file.is_folder && file.name.ancestors().any(|it| paths.contains(it))).collect()
}

/// Returns the disk space that a slot needs for these files, which are sorted by name.
pub(super) fn storage(files: &[File], values: &Values) -> u64 {
    let tasks = u32::try_from(values.count()).unwrap_or(u32::MAX);
    let size = |path: &PathBuf| -> u64 {
        let rest = files[files.partition_point(|file| file.name < *path)..].iter();
        rest.take_while(|file| file.name.starts_with(path)).map(|file| file.size).sum()
    };
    COPIES * (1..=tasks).map(|task| values.paths(task).iter().map(size).sum::<u64>()).max().unwrap_or(0)
}

/// Returns the paths that an existing job scatters.
pub(super) async fn paths_of(client: &Client, job: &str) -> anyhow::Result<BTreeSet<PathBuf>> {
    match client.read(intents::path(job)?.push("scattered")).await {
        // The daemon is too old to scatter files.
        Err(error) if error.downcast_ref::<ApiError>().is_some_and(|it| it.status == 404) => Ok(BTreeSet::new()),
        paths => paths,
    }
}
