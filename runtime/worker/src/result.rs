//! Decides what goes into the result of a task, and names what doesn't.

use std::{
    fs,
    io::{self, Read as _, Seek as _, SeekFrom, Write as _},
    path::{Path, PathBuf},
};

use kernel::Quantity;
use rear_proto::workload::Cause;
use rustix::fs::{Access, access};

use crate::{
    archive::{FILES, Fidelity, MAX_FILES, STREAMS},
    folder::Written,
    messages::Outcome,
    parcel::{Item, Parcel},
    process::{note, open_stream},
};

/// The most files that a sentence names.
const MAX_NAMED: usize = 5;
/// The bytes that stay from the end of an output that is too long.
const TAIL: u64 = 64 << 10;
/// When a result is too large, each stream keeps one in this many parts of the storage.
const STREAM_PARTS: u64 = 8;

/// The files of a task's result.
struct Selection {
    files: Vec<Item>,
    /// Whether something was left out because of a limit.
    is_too_large: bool,
    notes: Vec<String>,
}

/// Adds the output and the written files on the worker's volume to a result.
pub(crate) fn pack(mut outcome: Outcome, written: &Written, volume: &Path, storage: u64) -> io::Result<Outcome> {
    let output = volume.join("output");
    let parcel = Parcel::new(&volume.join("results"), outcome.run);
    let Selection { files, is_too_large, notes } = select(written, &volume.join("work"), &output, storage)?;
    outcome.details.notes.extend(notes);
    let failure = &mut outcome.end.failure;
    *failure = failure.or(is_too_large.then_some(Cause::DiskLimit));
    if *failure == Some(Cause::DiskLimit) && files.len() < MAX_FILES {
        let limit = Quantity::bytes(storage);
        note(&output, &format!("the task exceeded its disk limit of {limit}: raise it with --disk"))?;
        if !is_too_large {
            // The driver sends the same signal for both limits.
            note(
                &output,
                "on a borrowed machine, the cause may be the loan's storage limit rather than the task's disk limit",
            )?;
        }
    }
    outcome.archive =
        parcel.pack(&Vec::from_iter(streams(&output).into_iter().chain(files)), Fidelity::Exact).or_else(|error| {
            parcel.remove();
            *failure = failure.or(Some(cause_of(&error)));
            note(&output, &format!("cannot pack the files of the task: {error}"))?;
            parcel.pack(&streams(&output), Fidelity::Exact)
        })?;
    Ok(outcome)
}

pub(crate) fn cause_of(error: &io::Error) -> Cause {
    let is_full = matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded);
    if is_full { Cause::DiskLimit } else { Cause::Crashed }
}

/// Selects the written files that can come back. Together with the output, they must fit into `storage`.
fn select(written: &Written, work: &Path, output: &Path, storage: u64) -> io::Result<Selection> {
    let mut files = Vec::new();
    let mut special = Vec::new();
    for (name, may_move) in &written.files {
        let path = work.join(name);
        let is_readable = || access(&path, Access::READ_OK).is_ok();
        match fs::symlink_metadata(&path) {
            Ok(metadata) if metadata.is_symlink() || (metadata.is_file() || metadata.is_dir()) && is_readable() => {
                let size = if metadata.is_file() { metadata.len() } else { 0 };
                files.push(Item { path, name: name.clone(), size, may_move: *may_move });
            }
            Ok(_) | Err(_) => special.push(name.clone()),
        }
    }
    let is_too_many = files.len() > MAX_FILES;
    if is_too_many {
        note(output, &format!("the task wrote {} files, and only the first {MAX_FILES} are returned", files.len()))?;
        files.truncate(MAX_FILES);
    }
    let is_too_big = size(&files).saturating_add(size(&streams(output))) > storage;
    if is_too_big {
        streams(output).iter().try_for_each(|stream| shorten(stream, storage / STREAM_PARTS))?;
        if let Some(names) = name_some(&keep_smallest(&mut files, storage.saturating_sub(size(&streams(output))))) {
            note(output, &format!("left out {names}, because the result is larger than the disk limit"))?;
        }
    }
    for file in &mut files {
        file.name = Path::new(FILES).join(&file.name);
    }
    let hidden = name_some(&written.hidden)
        .map(|names| format!("left out hidden files or caches ({names}): to get them, name their folder with --out"));
    let special = name_some(&special).map(|names| format!("left out pipes, sockets or unreadable files ({names})"));
    Ok(Selection { files, is_too_large: is_too_many || is_too_big, notes: hidden.into_iter().chain(special).collect() })
}

/// Returns the task's standard output and error, as far as it has any.
pub(crate) fn streams(output: &Path) -> Vec<Item> {
    let item = |name: &str| {
        let path = output.join(name);
        Some(Item { size: fs::metadata(&path).ok()?.len(), path, name: name.into(), may_move: true })
    };
    STREAMS.into_iter().filter_map(item).collect()
}

fn size(items: &[Item]) -> u64 {
    items.iter().fold(0, |sum, item| sum.saturating_add(item.size))
}

/// Keeps the smallest files that fit, and returns the names of the others.
fn keep_smallest(files: &mut Vec<Item>, mut room: u64) -> Vec<PathBuf> {
    files.sort_by_key(|file| file.size);
    let fitting = files.iter().take_while(|file| room.checked_sub(file.size).map(|left| room = left).is_some()).count();
    let others = files.drain(fitting..).map(|file| file.name).collect();
    files.sort_by(|one, other| one.name.cmp(&other.name));
    others
}

/// Cuts the middle out of a stream, after its first `head` bytes.
fn shorten(stream: &Item, head: u64) -> io::Result<()> {
    let cut @ 1.. = stream.size.saturating_sub(head + TAIL) else { return Ok(()) };
    let mut file = open_stream(&stream.path)?;
    let mut tail = Vec::new();
    file.seek(SeekFrom::Start(head + cut))?;
    file.read_to_end(&mut tail)?;
    file.set_len(head)?;
    writeln!(file, "\ntombolo: left out {cut} bytes of output, because the result is larger than the disk limit")?;
    file.write_all(&tail)
}

pub(crate) fn name_some(paths: &[PathBuf]) -> Option<String> {
    let names = Vec::from_iter(paths.iter().take(MAX_NAMED).map(|path| path.to_string_lossy())).join(", ");
    match paths.len() {
        0 => None,
        1..=MAX_NAMED => Some(names),
        count => Some(format!("{names} and {} more", count - MAX_NAMED)),
    }
}
