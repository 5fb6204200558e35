//! Separates the input files that only single tasks get from those that every slot gets.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};

use anyhow::ensure;
use daemon_schema::ScatteredInput;
use worker::{
    messages::SUPPLY_COPIES,
    values::{List, Values, as_path},
};

use crate::{
    Client,
    packing::listing::{File, Listing},
    routes,
};

/// Removes and returns the files at or below these paths, sorted by name. Their folders stay.
pub fn take(listing: &mut Listing, paths: &BTreeSet<PathBuf>) -> anyhow::Result<Vec<File>> {
    let is_named = |file: &File| !file.is_folder && file.name.ancestors().any(|ancestor| paths.contains(ancestor));
    let affected: BTreeSet<_> =
        listing.files.iter().filter(|file| is_named(file)).flat_map(|file| file.path.ancestors()).collect();
    ensure!(
        !affected.is_empty(),
        "there is nothing to scatter, because none of the --each values is the path of an input file: send the files \
         with --in, and give --each their paths relative to the working folder"
    );
    for symlink in listing.files.iter().filter(|file| file.path.is_symlink()) {
        ensure!(
            !symlink.path.canonicalize().is_ok_and(|target| is_named(symlink) || affected.contains(&*target)),
            "--scatter could separate the link {} from its target: pass --follow-links, or list the link in \
             .tomboloignore",
            symlink.name.display()
        );
    }
    Ok(listing.files.extract_if(.., |file| is_named(file)).collect())
}

fn below<'a>(files: &'a [File], path: &Path) -> &'a [File] {
    let rest = &files[files.partition_point(|file| file.name.as_path() < path)..];
    &rest[..rest.partition_point(|file| file.name.starts_with(path))]
}

/// Returns the disk space that a slot needs for these files.
pub fn storage(files: &[File], values: &Values) -> u64 {
    let size = |task| values.paths(task).iter().flat_map(|path| below(files, path)).map(|file| file.size).sum::<u64>();
    SUPPLY_COPIES * (1..=u32::try_from(values.count()).unwrap_or(u32::MAX)).map(size).max().unwrap_or(0)
}

/// Returns a note if only some values of a list are paths, which suggests a typing error or a coincidence.
pub(crate) fn mismatch(files: &[File], list: &List) -> Option<String> {
    let first = |is_path: bool| {
        list.values.iter().find(|value| as_path(value).is_some_and(|path| below(files, &path).is_empty() != is_path))
    };
    Some(format!(
        "only some --each values are paths of input files, so check them for mistakes. For example, the files at '{}' \
         are only sent to tasks with that value, while '{}' matches no input files",
        first(true)?,
        first(false)?
    ))
}

/// Returns a note if the new input of a job lacks one of its paths. Values that look unlike the files may be other parameters.
pub fn missing(files: &[File], paths: &BTreeSet<PathBuf>) -> Option<String> {
    let (absent, present): (Vec<_>, Vec<_>) = paths.iter().partition(|path| below(files, path).is_empty());
    let kinds: BTreeSet<_> = present.iter().map(|path| (path.components().count(), path.extension())).collect();
    let path = absent.iter().find(|path| kinds.contains(&(path.components().count(), path.extension())))?;
    Some(format!(
        "the --each value '{}' matches none of the new input files. Tasks keep their values, so if you have renamed a \
         file, restore its name or start a new job",
        path.display()
    ))
}

/// Returns the paths that an existing job scatters.
pub async fn paths_of(client: &Client, job: &str) -> anyhow::Result<BTreeSet<PathBuf>> {
    let ScatteredInput { paths } = client.read(routes::scattered(job)).await?;
    Ok(paths.into_iter().map(PathBuf::from).collect())
}
