//! Saves the state in which a task has left its folders.

use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
};

use kernel::{Quantity, Span};
use rear_proto::workload::Cause;

use super::warnings::{warn, warn_of};
use crate::{
    delta::{self, MANIFEST, OUTPUTS, Stage},
    folder::{Changes, Folder},
    listing::{self, Listing, has_shrunk},
    messages::{Packed, new_id},
    parcel,
    process::{Ended, SIGNALLED},
    result::name_some,
    resuming::{self, Contents, MARKER},
    selection,
    state::Shared,
};

/// The most bytes of scratch files that are kept of a task that doesn't resume. The successful tasks of a job share them.
const MAX_SCRATCH: u64 = 1 << 30;
/// The least share of a task.
const LEAST_SCRATCH: u64 = 64 << 10;

/// What has become of a task's files.
#[derive(Default)]
pub(crate) struct Last {
    /// With its id.
    pub(crate) checkpoint: Option<(u64, Packed)>,
    /// Where the checkpoint's content has each output.
    pub(crate) offsets: BTreeMap<PathBuf, u64>,
    pub(crate) notes: Vec<String>,
}

/// Packs the last checkpoint of a run, unless that adds nothing to its result, or would replace a better one.
pub(crate) fn pack(shared: &Shared, ended: &Ended, work: Option<&Folder>, duration: Span) -> Last {
    let saved = listing::contents(&shared.path("checkpoint"));
    let changes = work.map(Folder::changes).unwrap_or_default();
    let scratch = Vec::from_iter(files(&changes.scratch).cloned());
    try_pack(shared, ended, work, duration, &saved, changes).unwrap_or_else(|error| {
        if resuming::resumes(shared, &saved) && ended.failure.is_some() {
            warn_of(shared, &error);
            return Last::default();
        }
        let names = name_some(&Vec::from_iter(scratch.into_iter().chain(files(&saved).cloned())));
        let note = names.map(|names| format!("discarded files that aren't outputs ({names}), because {error}"));
        Last { notes: Vec::from_iter(note), ..Last::default() }
    })
}

fn try_pack(
    shared: &Shared,
    ended: &Ended,
    work: Option<&Folder>,
    duration: Span,
    saved: &Listing,
    mut changes: Changes,
) -> io::Result<Last> {
    let stage = match ended.failure {
        None => Stage::Succeeded,
        Some(Cause::Lost) => Stage::Interrupted,
        Some(_) => Stage::Failed,
    };
    let resumes = resuming::resumes(shared, saved);
    let has_base = shared.state.lock().saved.base.entry_count() > 0;
    let has_unique =
        files(&changes.scratch).chain(files(saved).filter(|name| *name != Path::new(MARKER))).next().is_some();
    let has_changes = !saved.is_empty() || changes != Changes::default();
    // With a base, the checkpoint is small, and spares the result most of its transfer.
    let is_useful = if stage == Stage::Succeeded { has_unique || has_base } else { has_changes };
    resuming::ensure_readable(&shared.path("checkpoint"))?;
    if !is_useful {
        return Ok(Last::default());
    }
    ensure_orderly(shared, ended, &resuming::watched_among(shared, saved, work, &changes))?;

    let mut notes = Vec::new();
    let mut lacks = None;
    if let Some(work) = work.filter(|_| !resumes) {
        let count = shared.state.lock().brief.as_ref().map_or(1, |brief| brief.count.max(1));
        let limit =
            if stage == Stage::Succeeded { (MAX_SCRATCH / u64::from(count)).max(LEAST_SCRATCH) } else { MAX_SCRATCH };
        let mut room = limit;
        let left_out = selection::keep_fitting(&mut changes.scratch, &work.path, &mut room, |name| work.had(name));
        lacks = name_some(&Vec::from_iter(left_out));
        notes.extend(lacks.as_ref().map(|names| {
            format!(
                "discarded files that aren't outputs ({names}), because they are unreadable or exceed {}: to keep them, \
                 name them with --out",
                Quantity::bytes(limit / 1024 * 1024)
            )
        }));
    }
    if stage == Stage::Succeeded && !resumes && !has_base {
        changes.outputs.clear();
    }
    let mut contents = resuming::contents(shared, saved, work, &changes, stage)?;
    contents.manifest.lacks = lacks;
    contents.summary.duration = duration;
    let id = new_id();
    let delta = write(shared, id, contents).inspect_err(|_| shared.parcel(id).remove())?;
    warn(shared, None);
    let outputs = delta.index.located().filter(|file| file.entry.size > 0);
    let offsets =
        outputs.filter_map(|file| Some((work?.path.join(file.entry.path.strip_prefix(OUTPUTS).ok()?), file.offset)));
    Ok(Last { checkpoint: Some((id, delta.packed)), offsets: offsets.collect(), notes })
}

/// Fails if the run may have ended in the middle of saving, and it is better to start from an earlier checkpoint or from none.
fn ensure_orderly(shared: &Shared, ended: &Ended, watched: &Listing) -> io::Result<()> {
    let saved = shared.state.lock().saved.clone();
    let has_earlier = !saved.listing.is_empty();
    let is_precious = |path: &Path| has_earlier || path.starts_with(shared.path("checkpoint"));
    let mut changed =
        watched.iter().filter(|(path, stamp)| saved.listing.get(*path) != Some(*stamp) && is_precious(path));
    let name = |path: &Path| path.file_name().unwrap_or_default().display().to_string();
    let reason = match (ended.failure, &ended.cut) {
        (None, _) => None,
        (Some(Cause::DiskLimit), _) => Some("the task exceeded its disk limit".to_owned()),
        _ if ended.is_shortage => Some("the machine ran out of memory".to_owned()),
        (Some(_), Some(cut)) => {
            let is_cut = |path: &PathBuf, size| {
                cut.killed.may_be_incomplete(path) && !saved.open.contains(path)
                    || cut.open.may_be_incomplete(path) && has_shrunk(&saved.listing, path, size)
            };
            changed.find(|(path, stamp)| is_cut(path, stamp.size)).map(|(path, _)| {
                let is_certain = cut.open.known.contains(path);
                let writer = if is_certain { "the task was still" } else { "another user's process may have been" };
                format!("{writer} writing {}", name(path))
            })
        }
        (Some(Cause::Exited(..SIGNALLED)), None) => {
            let emptied = changed.find(|(path, stamp)| {
                stamp.modified.is_some() && stamp.size == 0 && has_shrunk(&saved.listing, path, 0)
            });
            emptied.map(|(path, _)| format!("the task failed after it had emptied {}", name(path)))
        }
        (Some(_), None) => {
            changed.next().map(|(path, _)| format!("the task was killed, and may have been writing {}", name(path)))
        }
    };
    reason.map_or(Ok(()), |reason| Err(io::Error::other(reason)))
}

/// Writes a delta as a parcel, without a second copy of its large files.
fn write(shared: &Shared, id: u64, contents: Contents) -> io::Result<delta::Delta> {
    let saved = shared.state.lock().saved.clone();
    let parcel = shared.parcel(id);
    let movable = parcel::movable(&contents.items);
    let file = parcel.create()?;
    let mut writer = delta::Writer::new(&file, &saved.base, &saved.digests, &saved.open);
    contents.items.iter().try_for_each(|item| writer.add(item, movable.contains(&*item.path)))?;
    writer.add_bytes(MANIFEST, &serde_json::to_vec(&contents.manifest)?)?;
    let gaps = std::mem::take(&mut writer.gaps);
    let delta = writer.finish(contents.summary)?;
    parcel.fill(&gaps).map(|()| delta)
}

fn files(listing: &Listing) -> impl Iterator<Item = &PathBuf> {
    listing.iter().filter(|(_, stamp)| stamp.is_file_or_link()).map(|(name, _)| name)
}
