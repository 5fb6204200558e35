//! Keeps the files of a shell safe from a crash.
//!
//! While they change, the borrower gets small checkpoints, in case the provider never returns. If the provider still has the folder
//! after a crash, the next worker hands over all of it, as if the shell had been interrupted in order.

use std::{fs, io, path::Path, thread, time::Duration};

use kernel::Time;
use rear_proto::{tasks::TaskEnd, workload::Cause};
use serde::{Deserialize, Serialize};
use tempfile::NamedTempFile;

use crate::{
    checkpoints, clock,
    delta::Stage,
    folder::{Changes, Folder},
    listing::{self, Listing},
    messages::{Details, Outcome},
    parcel::Item,
    process::{Cut, Ended},
    result::{self, name_some},
    resuming::{self, MARKER},
    salvage::Unfinished,
    selection,
    state::{Offer, Shared},
};

/// The pause between two looks at the files.
const INTERVAL: Duration = Duration::from_secs(if cfg!(test) { 1 } else { 30 });
/// The most bytes of a checkpoint, so that a download in the shell doesn't occupy the user's connection.
const MAX_BYTES: u64 = 32 << 20;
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
            let Ok(offer) = pack(shared, &work, &selection.1) else { continue };
            if attempt == ATTEMPTS || is_intact(&work, &selection.1.changes.outputs) {
                shared.change(|state| state.offer(running.run, offer));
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
        lacks.extend(selection::keep_fitting(files, root, &mut room, |name| work.had(name)));
    }
    Selection { saved, changes, lacks: name_some(&lacks) }
}

fn pack(shared: &Shared, work: &Folder, selection: &Selection) -> io::Result<Offer> {
    shared.pause.wait_for_output()?;
    let marker = NamedTempFile::new_in(&shared.settings.folder)?;
    serde_json::to_writer(&marker, &Marker { time: clock::time(), lacks: selection.lacks.clone() })?;
    let mut contents = resuming::contents(shared, &selection.saved, Some(work), &selection.changes, Stage::Running)?;
    contents.items.push(Item {
        path: marker.path().into(),
        name: MARKER.into(),
        size: 0,
        may_move: false,
        replaces: None,
    });
    checkpoints::pack(shared, contents)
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
    let ended = Ended { failure: Some(Cause::Lost), cut: Some(Cut::default()), ..Ended::default() };
    let last = checkpoints::last::pack(shared, &ended, Some(&work), Default::default());
    let checkpoint = last.checkpoint;
    let end = TaskEnd { attempt, failure: Some(Cause::Lost), duration: clock::time().since(started) };
    let details =
        Details { is_interrupted: true, has_whole_output: streams.are_whole, checkpoint, ..Details::of_slot() };
    let outcome = Outcome { run, end, started, value, archive: None, details };
    let outcome = result::pack(outcome, &written, volume, storage, &last.offsets)?;
    Unfinished::forget(&shared.settings);
    shared.state.lock().finish(Some(outcome))
}
