//! Decides what goes into the result of a task, and names what doesn't.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File},
    io,
    path::{Path, PathBuf},
};

use kernel::Quantity;
use rear_proto::{tasks::RESULTS_FOLDER, workload::Cause};
use rustix::fs::{FallocateFlags, fallocate};

use crate::{
    archive::{DELETED, FILES, STREAMS, max_size},
    disk::is_unreadable,
    folder::Written,
    messages::{Outcome, Overlap},
    parcel::{Item, Parcel},
    process::note,
};

/// The most files that a sentence names.
const MAX_NAMED: usize = 5;
/// The most bytes for the headers of a file, with the longest name and the longest target of a link.
const HEADERS: u64 = 16 << 10;
/// A smaller file arrives sooner than the response to a further request.
const LEAST_OVERLAP: u64 = 256 << 10;
/// So many fit into a message, beside the rest of a result.
const MAX_OVERLAPS: usize = 4096;
/// The bytes that a shell sets aside for its result. They are enough for the headers of several thousand files.
const RESERVE: u64 = 8 << 20;

/// Takes space on a volume until the file is dropped, so that a result can be packed even if the task has filled the disk.
pub(crate) fn reserve(volume: &Path) -> io::Result<File> {
    let file = tempfile::tempfile_in(volume)?;
    fallocate(&file, FallocateFlags::empty(), 0, RESERVE)?;
    Ok(file)
}

/// Adds the output and the written files on the worker's volume to a result. Its checkpoint has some files at these `offsets`.
pub(crate) fn pack(
    mut outcome: Outcome,
    written: &Written,
    volume: &Path,
    storage: u64,
    offsets: &BTreeMap<PathBuf, u64>,
) -> io::Result<Outcome> {
    let output = volume.join("output");
    let parcel = Parcel::new(&volume.join(RESULTS_FOLDER), outcome.run);
    let failure = &mut outcome.end.failure;
    let notes = &mut outcome.details.notes;
    if *failure == Some(Cause::DiskLimit) {
        let limit = Quantity::bytes(storage);
        note(&output, &format!("the task exceeded its disk limit of {limit}: raise it with --disk"))?;
        // The driver sends the same signal for both limits.
        note(
            &output,
            "on a borrowed machine, the cause may be the loan's storage limit rather than the task's disk limit",
        )?;
    }
    let (files, special, unreadable) = select(written, &volume.join("work"));
    let mut items = Vec::from_iter(streams(&output).into_iter().chain(files));
    if let Some(names) = name_some(&keep_fitting(&mut items, max_size(storage))) {
        *failure = failure.or(Some(Cause::DiskLimit));
        notes.push(format!(
            "left out {names}, because a result can't be larger than {}: run it again with a larger --disk, or \
             compress sparse files before the task ends",
            Quantity::bytes(max_size(storage))
        ));
    }
    notes.extend(
        name_some(&written.caches)
            .map(|names| format!("left out caches or environments ({names}): to get them, name them with --out")),
    );
    notes.extend(name_some(&special).map(|names| format!("left out pipes or sockets ({names})")));
    if let Some(names) = name_some(&unreadable) {
        *failure = failure.or(Some(Cause::Crashed));
        outcome.details.is_incomplete = true;
        notes.push(format!(
            "the image's user can't read some of the task's files ({names}): make them readable before the task ends, or \
             use an image that runs as root"
        ));
    }
    items.extend(written.deleted.iter().map(|(name, replaces)| Item {
        path: volume.to_owned(),
        name: Path::new(DELETED).join(name),
        size: 0,
        may_move: false,
        replaces: *replaces,
    }));
    let packed = parcel.pack(&items).or_else(|error| {
        parcel.remove();
        *failure = failure.or(Some(cause_of(&error)));
        outcome.details.is_incomplete = true;
        notes.push(format!("cannot pack the files of the task: {error}"));
        parcel.pack(&streams(&output))
    })?;
    let (archive, extents) = packed.unzip();
    let overlaps = extents.into_iter().flatten().filter_map(|(path, range)| {
        Some(Overlap { result: range.start, checkpoint: *offsets.get(&path)?, length: range.end - range.start })
    });
    outcome.details.overlaps = overlaps.filter(|overlap| overlap.length >= LEAST_OVERLAP).take(MAX_OVERLAPS).collect();
    outcome.archive = archive;
    Ok(outcome)
}

pub(crate) fn cause_of(error: &io::Error) -> Cause {
    let is_full = matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded);
    if is_full { Cause::DiskLimit } else { Cause::Crashed }
}

/// Returns the written files that an archive can hold, the names of special ones, and those of unreadable ones.
fn select(written: &Written, work: &Path) -> (Vec<Item>, Vec<PathBuf>, Vec<PathBuf>) {
    let mut files = Vec::new();
    let mut special = Vec::new();
    let mut unreadable = Vec::new();
    for (name, may_move) in &written.files {
        let path = work.join(name);
        match fs::symlink_metadata(&path) {
            Ok(_) if is_unreadable(&path) => unreadable.push(name.clone()),
            Ok(metadata) if metadata.is_symlink() || metadata.is_file() || metadata.is_dir() => {
                let size = if metadata.is_file() { metadata.len() } else { 0 };
                let replaces = written.replaced.get(name).copied();
                files.push(Item { path, name: Path::new(FILES).join(name), size, may_move: *may_move, replaces });
            }
            Ok(_) => special.push(name.clone()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(_) => unreadable.push(name.clone()),
        }
    }
    (files, special, unreadable)
}

/// Returns the task's standard output and error, as far as it has any.
pub(crate) fn streams(output: &Path) -> Vec<Item> {
    let item = |name: &str| {
        let path = output.join(name);
        Some(Item { size: fs::metadata(&path).ok()?.len(), path, name: name.into(), may_move: true, replaces: None })
    };
    STREAMS.into_iter().filter_map(item).collect()
}

/// Keeps the items that fit into an archive, and returns the names of the others. Changed input files go first, and then the smallest.
fn keep_fitting(items: &mut Vec<Item>, mut room: u64) -> Vec<PathBuf> {
    let mut ranked = Vec::from_iter(items.iter());
    ranked.sort_by_key(|item| (item.replaces.is_none(), item.size));
    ranked.retain(|item| room.checked_sub(item.size.saturating_add(HEADERS)).map(|left| room = left).is_none());
    let others: BTreeSet<_> = ranked.into_iter().map(|item| item.name.clone()).collect();
    items.retain(|item| !others.contains(&item.name));
    others.iter().map(|name| name.trim_prefix(FILES).to_owned()).collect()
}

pub(crate) fn name_some(paths: &[PathBuf]) -> Option<String> {
    let names = Vec::from_iter(paths.iter().take(MAX_NAMED).map(|path| path.to_string_lossy())).join(", ");
    match paths.len() {
        0 => None,
        1..=MAX_NAMED => Some(names),
        count => Some(format!("{names} and {} more", count - MAX_NAMED)),
    }
}
