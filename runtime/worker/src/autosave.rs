//! Keeps the files of a shell safe from a crash.
//!
//! While they change, the borrower gets small checkpoints, in case the provider never returns. If the provider still has the folder
//! after a crash, the next worker hands over all of it, as if the shell had been interrupted in order.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    thread,
    time::Duration,
};

use kernel::Time;
use rear_proto::{tasks::TaskEnd, workload::Cause};
use serde::{Deserialize, Serialize};
use tempfile::NamedTempFile;

use crate::{
    archive, checkpoints, clock,
    folder::{self, Changes, Folder},
    listing::{self, Listing},
    messages::{Details, Outcome, Packed},
    process::Cut,
    result::{self, name_some},
    resuming,
    salvage::Unfinished,
    state::Shared,
};

/// The file of the checkpoint folder by which a shell knows that it has run before. It is empty, or describes a small checkpoint.
const MARKER: &str = "session";
/// The pause between two looks at the files.
const INTERVAL: Duration = Duration::from_secs(if cfg!(test) { 1 } else { 30 });
/// The most bytes of a checkpoint. Each one sends all of its files again.
const MAX_BYTES: u64 = 32 << 20;
/// About the bytes that an archive needs for a file besides its contents.
const HEADERS: u64 = 1 << 10;
/// How often a checkpoint is packed before one is accepted whose files were being replaced.
const ATTEMPTS: u32 = 3;

/// When a checkpoint was made, and which files it lacks.
#[derive(Serialize, Deserialize)]
struct Marker {
    time: Time,
    lacks: Option<String>,
}

/// What a checkpoint holds.
#[derive(Default, PartialEq)]
struct Selection {
    saved: Listing,
    changes: Changes,
    lacks: Option<String>,
}

/// Notes in its checkpoint folder that a shell has started. If it has run before, returns what to tell the user.
pub(crate) fn mark_start(checkpoint: &Path) -> io::Result<Option<String>> {
    let marker = checkpoint.join(MARKER);
    let found = fs::read(&marker).ok();
    fs::write(marker, "")?;
    Ok(found.map(|bytes| match serde_json::from_slice(&bytes) {
        Ok(Marker { time, lacks }) => format!(
            "this shell was lost, and has started again without its programs, from a copy of its files that was made {} \
             earlier; later changes are gone{}",
            clock::time().since(time).rounded(),
            lacks.map(|names| format!(", and so are those to large or unreadable files ({names})")).unwrap_or_default()
        ),
        Err(_) => "this shell was interrupted, and has started again with its files, but without its programs".to_owned(),
    }))
}

/// Offers a checkpoint whenever the files have changed, and the borrower has the one before. It never pauses the user's programs.
pub(crate) fn watch(shared: &Shared) {
    let mut packed = None;
    while !shared.state.lock().has_ended {
        thread::sleep(checkpoints::INTERVAL);
        let state = shared.state.lock();
        let running = state.running.filter(|running| running.is_saving && running.checkpoint.is_none());
        let Some((running, work)) = running.zip(state.folder.clone()) else { continue };
        drop(state);
        for attempt in 1..=ATTEMPTS {
            let selection = (running.run, select(shared, &work));
            if packed.as_ref() == Some(&selection) {
                break;
            }
            let Ok((file, archive)) = pack(shared, &work, &selection.1) else { continue };
            if attempt == ATTEMPTS || is_intact(&work, &selection.1.changes.outputs) {
                shared.change(|state| state.offer(running.run, file, archive));
                packed = Some(selection);
                break;
            }
        }
        thread::sleep(INTERVAL - checkpoints::INTERVAL);
    }
}

/// Returns whether each file is unchanged or has grown, like a log.
fn is_intact(work: &Folder, files: &Listing) -> bool {
    files.iter().all(|(name, old)| work.stamp(name).is_some_and(|now| now == *old || now.size > old.size))
}

fn select(shared: &Shared, work: &Folder) -> Selection {
    let mut changes = work.changes();
    let checkpoint = shared.path("checkpoint");
    let mut saved = listing::contents(&checkpoint);
    saved.remove(Path::new(MARKER));
    let mut room = MAX_BYTES;
    let mut lacks = Vec::new();
    for (root, files) in [(&work.path, &mut changes.outputs), (&checkpoint, &mut saved)] {
        let mut left_out = BTreeSet::new();
        for name in ranked(files, |name| work.had(name)) {
            match room.checked_sub(files[name].size + HEADERS) {
                Some(left) if !folder::is_unreadable(&root.join(name)) => room = left,
                Some(_) | None => drop(left_out.insert(name.clone())),
            }
        }
        files.retain(|name, _| !left_out.contains(name));
        lacks.extend(left_out);
    }
    Selection { saved, changes, lacks: name_some(&lacks) }
}

/// Orders files by their claim to a place. Edited input comes first. Among the rest, the entries of each folder get equal shares,
/// so that neither a large download nor a data set of many small files crowds out a new script.
fn ranked(files: &Listing, is_input: impl Fn(&Path) -> bool) -> Vec<&PathBuf> {
    let mut entries = BTreeMap::<_, BTreeSet<_>>::new();
    for path in files.keys().flat_map(|name| name.ancestors()) {
        entries.entry(path.parent()).or_default().insert(path);
    }
    let mut names = Vec::from_iter(files.keys());
    names.sort_by_cached_key(|name| {
        let shares = name.ancestors().map(|path| entries[&path.parent()].len() as u64);
        (!is_input(name), shares.fold(files[*name].size + HEADERS, u64::saturating_mul))
    });
    names
}

fn pack(shared: &Shared, work: &Folder, selection: &Selection) -> io::Result<(File, Packed)> {
    shared.pause.wait_for_output()?;
    let marker = NamedTempFile::new_in(&shared.settings.folder)?;
    serde_json::to_writer(&marker, &Marker { time: clock::time(), lacks: selection.lacks.clone() })?;
    let contents =
        resuming::contents(shared, &selection.saved, Some(work), &selection.changes, None, Default::default())?;
    let files = contents.items.iter().map(|item| (&*item.path, &*item.name));
    let file = tempfile::tempfile_in(&shared.settings.folder)?;
    // Programs keep deleting their temporary files.
    let present = files.filter(|(path, _)| path.symlink_metadata().is_ok());
    archive::pack(present.chain([(marker.path(), Path::new(MARKER))]), &file).map(|archive| (file, archive))
}

/// Turns the folder of a shell whose worker was killed into the result and the checkpoint of an interrupted run.
pub(crate) fn recover(shared: &Shared) -> io::Result<()> {
    let volume = &shared.settings.folder;
    let Some(record) = Unfinished::read(volume)? else { return Ok(()) };
    let Unfinished { attempt, run, started, value, out, storage, fingerprints, origins, streams, .. } = record;
    let Some(fingerprints) = fingerprints else { return Ok(()) };
    let work = Folder::reopen(shared.path("work"), &out, fingerprints, origins);
    let written = work.collect(true, true);
    shared.state.lock().saved.streams = streams;
    // Without it, the shell starts from the borrower's checkpoint, and says so.
    let checkpoint = checkpoints::last(shared, &Cut::default(), Some(&work)).unwrap_or_default();
    let end = TaskEnd { attempt, failure: Some(Cause::Lost), duration: clock::time().since(started) };
    let details =
        Details { is_interrupted: true, has_whole_output: streams.are_whole, checkpoint, ..Details::of_slot() };
    let outcome = Outcome { run, end, started, value, archive: None, details };
    let outcome = result::pack(outcome, &written, volume, storage)?;
    Unfinished::forget(&shared.settings);
    shared.state.lock().finish(Some(outcome))
}
