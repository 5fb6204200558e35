//! Packs the files that a task saves in its checkpoint folder, for the borrower to fetch.
//!
//! It prefers a moment when the whole folder is quiet. If none comes, it takes one when each changed file is either closed, or
//! grows slowly like a log.
//!
//! A checkpoint includes the task's output and its changes to its working folder, as they were at the same moment.

use std::{
    collections::BTreeSet,
    fs::File,
    io,
    path::{Path, PathBuf},
    thread,
    time::Duration,
};

use crate::{
    archive::{self, Purpose},
    clock,
    family::{self, Family, OpenFiles},
    folder::Folder,
    listing::{self, Listing},
    messages::{self, Packed},
    process::{Cut, note},
    resuming,
    scratch::Fallback,
    state::{Running, Saved, Shared},
};

/// The pause between two looks at the folder.
pub(crate) const INTERVAL: Duration = Duration::from_secs(1);
/// Checkpoints take at most one in this many parts of the time.
const REST: u32 = 10;
/// The looks after which it stops waiting for a quiet folder.
const PATIENCE: u32 = 5;
/// The looks after which it stops waiting for outputs that are being written.
const OUTPUT_PATIENCE: u32 = 30;
/// The looks after which a growing log alone is worth a checkpoint, and after which the user learns that there is none.
const OVERDUE: u32 = 120;
/// The most bytes by which a log grows between two looks. Programs save their state much faster.
const LOG_GROWTH: u64 = 256 << 10;

/// What is known about the folder of one run.
#[derive(Default)]
struct History {
    run: u64,
    seen: Listing,
    packed: Listing,
    /// The looks for which these two have differed.
    behind: u32,
    /// Whether the task has changed its files during a copy.
    needs_pause: bool,
}

impl History {
    /// Takes a new listing. If it is time for a checkpoint, it returns the logs, which may grow while they are packed.
    fn look(&mut self, now: Listing, is_open: impl Fn(&Path) -> bool) -> Option<BTreeSet<PathBuf>> {
        let before = std::mem::replace(&mut self.seen, now);
        if self.seen.is_empty() || self.seen == self.packed {
            self.behind = 0;
            return None;
        }
        self.behind += 1;
        if self.behind < OVERDUE
            && self.seen.iter().any(|(name, stamp)| has_shrunk(&self.packed, name, stamp.size) && is_open(name))
        {
            return None;
        }
        let changed_since = |earlier: &Listing| -> Vec<_> {
            self.seen
                .iter()
                .filter(|(name, stamp)| earlier.get(*name) != Some(stamp))
                .map(|entry| entry.0.clone())
                .collect()
        };
        let is_log = |name: &PathBuf| {
            before
                .get(name)
                .is_some_and(|old| (1..=LOG_GROWTH).contains(&self.seen[name].size.saturating_sub(old.size)))
        };
        let (logs, others): (BTreeSet<_>, BTreeSet<_>) = changed_since(&before).into_iter().partition(is_log);
        let has_news = self.packed.is_empty() || changed_since(&self.packed).iter().any(|name| !logs.contains(name));
        let is_due = self.behind >= if has_news { PATIENCE } else { OVERDUE };
        (self.seen == before || is_due && !others.iter().any(|name| is_open(name))).then_some(logs)
    }
}

/// Returns whether a file is smaller than in a checkpoint, as it is while a program overwrites it.
fn has_shrunk(packed: &Listing, name: &Path, size: u64) -> bool {
    packed.get(name).is_some_and(|old| size < old.size)
}

/// Packs each new state of the folder, once the borrower has the one before.
pub(crate) fn watch(shared: &Shared) {
    let folder = shared.path("checkpoint");
    let mut history = History::default();
    while !shared.state.lock().has_ended {
        thread::sleep(INTERVAL);
        let is_wanted = |running: &Running| running.is_saving && running.checkpoint.is_none();
        let Some(running) = shared.state.lock().running.filter(is_wanted) else { continue };
        let Some(family) = shared.pause.family() else { continue };
        if history.run != running.run {
            let packed = shared.state.lock().saved.listing.clone();
            history = History { run: running.run, packed, ..History::default() };
        }
        let listing = listing::contents(&folder);
        let began = clock::now();
        let open = if listing.is_empty() { OpenFiles::default() } else { open_files(&family) };
        let outcome = match history.look(listing, |name| open.may_be_incomplete(&folder.join(name))) {
            Some(logs) => offer(shared, &mut history, &logs, &family),
            None => resuming::ensure_readable(&folder),
        };
        if let Some(error) = outcome.err().filter(|error| error.kind() == io::ErrorKind::PermissionDenied) {
            warn_of(shared, &error);
        } else if history.behind == OVERDUE {
            let remedy =
                "write the files in another folder, and move them into $TOMBOLO_CHECKPOINT when they are complete";
            warn(shared, Some(format!("cannot copy the checkpoint while its files change: {remedy}")));
        }
        thread::sleep((clock::now() - began) * REST);
    }
}

/// Includes the files of the setup's servers, as far as they are known.
fn open_files(task: &Family) -> OpenFiles {
    OpenFiles { known: family::all_written_files(), ..task.written_files() }
}

/// Replaces the warning about the task's checkpoint, and logs it if it is new.
fn warn(shared: &Shared, warning: Option<String>) {
    let previous = std::mem::replace(&mut shared.state.lock().saved.warning, warning.clone());
    if let Some(text) = warning.filter(|warning| Some(warning) != previous.as_ref()) {
        let _ = note(&shared.path("output"), &text);
    }
}

pub(crate) fn warn_of(shared: &Shared, error: &io::Error) {
    warn(shared, Some(format!("the checkpoint was not updated, because {error}")));
}

/// Makes a checkpoint of the running task, and offers it to the borrower.
fn offer(shared: &Shared, history: &mut History, logs: &BTreeSet<PathBuf>, family: &Family) -> io::Result<()> {
    let is_paused = history.needs_pause && shared.pause.begin();
    let copied = copy(shared, history, logs, family, is_paused);
    shared.pause.end();
    // Ending a task cuts its pause short, and may leave its files half written.
    if shared.pause.family().is_none_or(|paused| paused.leader != family.leader) {
        return Ok(());
    }
    let Some((file, packed, saved)) = copied? else {
        let has_tried_pausing = std::mem::replace(&mut history.needs_pause, true);
        return if has_tried_pausing { Ok(()) } else { offer(shared, history, logs, family) };
    };
    history.packed = saved.listing.clone();
    history.behind = 0;
    warn(shared, saved.warning.clone());
    shared.change(|state| {
        if state.offer(history.run, file, packed) {
            state.saved = saved;
        }
    });
    Ok(())
}

/// Copies the task's files; `None` if they have changed meanwhile. The copy has no name, so it isn't charged to the job.
fn copy(
    shared: &Shared,
    history: &History,
    logs: &BTreeSet<PathBuf>,
    family: &Family,
    is_paused: bool,
) -> io::Result<Option<(File, Packed, Saved)>> {
    let folder = shared.path("checkpoint");
    let work = shared.state.lock().folder.clone();
    let list_changes = || work.as_deref().map(Folder::changes).unwrap_or_default();
    let listing = listing::contents(&folder);
    let changes = list_changes();
    let open = open_files(family);
    let differs = |name: &PathBuf, other: &Listing| listing.get(name) != other.get(name) && !logs.contains(name);
    let is_saving =
        listing.keys().any(|name| differs(name, &history.seen) && open.may_be_incomplete(&folder.join(name)));
    let mut large_outputs = changes.outputs.iter().filter(|(_, stamp)| stamp.size > LOG_GROWTH);
    let is_writing = large_outputs.any(|(name, _)| open.may_be_incomplete(&shared.path("work").join(name)));
    if listing.is_empty() || is_saving || is_writing && history.behind < OUTPUT_PATIENCE {
        return Err(io::ErrorKind::ResourceBusy.into());
    }
    shared.pause.wait_for_output()?;
    let Saved { mut scratch, streams, .. } = shared.state.lock().saved.clone();
    let fallback = scratch.record(&listing, &changes);
    let contents = resuming::contents(shared, &listing, work.as_deref(), &changes, fallback, scratch.findings)?;
    let file = tempfile::tempfile_in(&shared.settings.folder)?;
    let packed = archive::pack(contents.items.iter().map(|item| (&item.path, &item.name)), &file);
    let after = listing::contents(&folder);
    // The setup's servers keep running during a pause.
    let is_consistent = if is_paused {
        !listing.keys().any(|name| differs(name, &after))
    } else {
        after == listing && list_changes() == changes
    };
    let saved = Saved { listing, open: open.known, scratch, streams, warning: fallback.map(Fallback::warning) };
    is_consistent.then(|| packed.map(|packed| (file, packed, saved))).transpose()
}

/// Packs what a stopped task has left, unless a signal may have stopped it in the middle of saving.
pub(crate) fn last(shared: &Shared, cut: &Cut, work: Option<&Folder>) -> io::Result<Option<(u64, Packed)>> {
    let folder = shared.path("checkpoint");
    let listing = listing::contents(&folder);
    if listing.is_empty() {
        return resuming::ensure_readable(&folder).map(|()| None);
    }
    let mut saved = shared.state.lock().saved.clone();
    for (name, stamp) in listing.iter().filter(|(name, stamp)| saved.listing.get(*name) != Some(*stamp)) {
        let path = folder.join(name);
        if cut.killed.may_be_incomplete(&path) && !saved.open.contains(&path)
            || cut.open.may_be_incomplete(&path) && has_shrunk(&saved.listing, name, stamp.size)
        {
            let is_certain = cut.open.known.contains(&path);
            let writer = if is_certain { "the task was still" } else { "another user's process may have been" };
            return Err(io::Error::other(format!("{writer} writing {}", name.display())));
        }
    }
    let changes = work.map(Folder::changes).unwrap_or_default();
    let fallback = saved.scratch.record(&listing, &changes);
    let contents = resuming::contents(shared, &listing, work, &changes, fallback, saved.scratch.findings)?;
    let id = messages::new_id();
    let parcel = shared.parcel(id);
    let packed = parcel.pack(&contents.items, Purpose::Checkpoint).inspect_err(|_| parcel.remove())?;
    warn(shared, fallback.map(Fallback::warning));
    Ok(packed.map(|packed| (id, packed)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::listing::Stamp;

    /// Returns the looks that lead to a checkpoint, if one file is complete, and an open one grows by so many bytes at each.
    fn checkpoints(growth: u64) -> Vec<u32> {
        let mut history = History::default();
        let file = |name: &str, size| (PathBuf::from(name), Stamp { size, ..Stamp::default() });
        let is_packed = |look: &u32| {
            let listing = Listing::from([file("epoch", 2), file("open", growth * u64::from(*look))]);
            let is_due = history.look(listing.clone(), |name| name == Path::new("open")).is_some();
            if is_due {
                (history.packed, history.behind) = (listing, 0);
            }
            is_due
        };
        (1..200).filter(is_packed).collect()
    }

    #[test]
    fn a_log_does_not_hold_up_checkpoints_but_a_half_saved_model_does() {
        assert_eq!(checkpoints(0), [2]);
        assert_eq!(checkpoints(100), [PATIENCE, PATIENCE + OVERDUE]);
        assert!(checkpoints(50 << 20).is_empty());
    }

    #[test]
    fn file_that_is_being_overwritten_is_not_copied_during_a_pause() {
        let model = |size| Listing::from([("model".into(), Stamp { size, ..Stamp::default() })]);
        let mut history = History { packed: model(100), ..History::default() };
        assert!((0..PATIENCE * 2).all(|_| history.look(model(50), |_| true).is_none()));
        assert!(history.look(model(50), |_| false).is_some());
    }
}
