//! Saves the files of a running task, for the borrower to fetch.
//!
//! It watches the checkpoint folder, and also the working folder if the job resumes. It prefers a moment when these are quiet. If none
//! comes, it takes one when each changed file is either closed, or grows slowly like a log.
//!
//! A checkpoint includes the task's output and its changes to its working folder, as they were at the same moment.

pub(crate) mod last;
mod warnings;

use std::{
    collections::BTreeSet,
    io,
    path::{Path, PathBuf},
    sync::Arc,
    thread,
    time::Duration,
};

use self::warnings::{warn, warn_of};
use crate::{
    clock,
    delta::{self, MANIFEST, Stage},
    family::{self, Family, OpenFiles},
    folder::{Changes, Folder},
    listing::{self, Listing, has_shrunk},
    resuming::{self, Contents},
    state::{Offer, Running, Shared},
};

/// The pause between two looks at the folder.
pub(crate) const INTERVAL: Duration = Duration::from_secs(1);
/// Checkpoints take at most one in this many parts of the time.
const REST: u32 = 10;
/// The looks after which it stops waiting for a quiet folder.
const PATIENCE: u32 = 5;
/// How many polls a checkpoint waits for the task to finish writing a file in its working folder.
const OUTPUT_PATIENCE: u32 = 30;
/// The looks after which a growing log alone is worth a checkpoint, and after which the user learns that there is none.
const OVERDUE: u32 = 120;
/// A program that saves several files in a row begins the next one within this time.
const LULL: Duration = Duration::from_millis(200);
/// How often it waits for such a time without a change.
const LULL_ATTEMPTS: u32 = 5;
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

/// Offers each new state of the files, once the borrower has the one before.
pub(crate) fn watch(shared: &Shared) {
    let mut history = History::default();
    while !shared.state.lock().has_ended {
        thread::sleep(INTERVAL);
        let is_wanted = |running: &Running| running.is_saving && running.checkpoint.is_none();
        let Some(running) = shared.state.lock().running.filter(is_wanted) else { continue };
        let Some(family) = shared.pause.family() else { continue };
        if history.run != running.run {
            history = History { run: running.run, ..History::default() };
        }
        history.packed = shared.state.lock().saved.listing.clone();
        let mut began = clock::now();
        let work = shared.state.lock().folder.clone();
        let listing = resuming::watched(shared, work.as_deref());
        let open = if listing.is_empty() { OpenFiles::default() } else { open_files(&family) };
        let behind = history.behind;
        let outcome = match history.look(listing, |path| is_awaited(shared, &open, path, behind)) {
            Some(logs) => {
                wait_for_lull(shared, &history, &logs, work.as_deref());
                began = clock::now();
                offer(shared, &mut history, &logs, &family)
            }
            None => resuming::ensure_readable(&shared.path("checkpoint")),
        };
        if let Some(error) = outcome.err().filter(|error| error.kind() == io::ErrorKind::PermissionDenied) {
            warn_of(shared, &error);
        } else if history.behind == OVERDUE {
            let remedy =
                "write the files in another folder, and move them into $TOMBOLO_CHECKPOINT when they are complete";
            warn(shared, Some(format!("cannot copy the checkpoint while its files change: {remedy}")));
        }
        // If a file changes too much while it is read, the user's command asks again.
        let _ = preview(shared, running.run, work.as_deref());
        thread::sleep((clock::now() - began) * REST);
    }
}

/// Includes the files of the setup's servers, as far as they are known.
fn open_files(task: &Family) -> OpenFiles {
    OpenFiles { known: family::all_written_files(), ..task.written_files() }
}

/// Returns whether a checkpoint that is `behind` by so many looks must wait for a file.
fn is_awaited(shared: &Shared, open: &OpenFiles, path: &Path, behind: u32) -> bool {
    open.may_be_incomplete(path) && (behind < OUTPUT_PATIENCE || path.starts_with(shared.path("checkpoint")))
}

/// Avoids the moment between two files of one save, if the task has not been quiet anyway.
fn wait_for_lull(shared: &Shared, history: &History, logs: &BTreeSet<PathBuf>, work: Option<&Folder>) {
    if history.behind < PATIENCE {
        return;
    }
    let without_logs = |mut listing: Listing| {
        listing.retain(|path, _| !logs.contains(path));
        listing
    };
    let mut before = without_logs(history.seen.clone());
    for _ in 0..LULL_ATTEMPTS {
        thread::sleep(LULL);
        let now = without_logs(resuming::watched(shared, work));
        if now == before {
            return;
        }
        before = now;
    }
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
    let Some((offer, listing, open)) = copied? else {
        let has_tried_pausing = std::mem::replace(&mut history.needs_pause, true);
        return if has_tried_pausing { Ok(()) } else { self::offer(shared, history, logs, family) };
    };
    history.behind = 0;
    warn(shared, None);
    shared.change(|state| {
        let is_offered = state.offer(history.run, offer);
        if is_offered {
            state.saved.listing = listing;
            state.saved.open = open;
        }
    });
    Ok(())
}

/// Copies the task's changed files; `None` if they have changed again meanwhile. Also returns the watched files, and the open ones.
fn copy(
    shared: &Shared,
    history: &History,
    logs: &BTreeSet<PathBuf>,
    family: &Family,
    is_paused: bool,
) -> io::Result<Option<(Offer, Listing, BTreeSet<PathBuf>)>> {
    let folder = shared.path("checkpoint");
    let work = shared.state.lock().folder.clone();
    let list_changes = || work.as_deref().map(Folder::changes).unwrap_or_default();
    let saved = listing::contents(&folder);
    let changes = list_changes();
    let watched = resuming::watched_among(shared, &saved, work.as_deref(), &changes);
    let open = open_files(family);
    let differs = |path: &PathBuf, other: &Listing| watched.get(path) != other.get(path) && !logs.contains(path);
    let is_saving =
        watched.keys().any(|path| differs(path, &history.seen) && is_awaited(shared, &open, path, history.behind));
    let open_before = shared.state.lock().saved.open.clone();
    let large_outputs = changes.outputs.iter().filter(|(_, stamp)| stamp.size > LOG_GROWTH);
    let mut large_outputs = large_outputs.map(|(name, _)| shared.path("work").join(name));
    // A file that stays open from one checkpoint to the next is a log.
    let is_writing =
        large_outputs.any(|path| !open_before.contains(&path) && is_awaited(shared, &open, &path, history.behind));
    if watched.is_empty() || is_saving || is_writing {
        return Err(io::ErrorKind::ResourceBusy.into());
    }
    shared.pause.wait_for_output()?;

    let offer = pack(shared, resuming::contents(shared, &saved, work.as_deref(), &changes, Stage::Running)?);
    let after = listing::contents(&folder);
    // The setup's servers keep running during a pause.
    let is_consistent = if is_paused {
        saved.iter().all(|(name, stamp)| after.get(name) == Some(stamp) || logs.contains(&folder.join(name)))
    } else {
        after == saved && list_changes() == changes
    };
    if is_consistent { Ok(Some((offer?, watched, open.known))) } else { Ok(None) }
}

/// Offers the outputs as they are now, if the borrower has asked for that and lacks them.
fn preview(shared: &Shared, run: u64, work: Option<&Folder>) -> io::Result<()> {
    let is_wanted = |running: Running| running.wants_preview && running.checkpoint.is_none();
    if !shared.state.lock().running.is_some_and(is_wanted) {
        return Ok(());
    }
    let saved = listing::contents(&shared.path("checkpoint"));
    let mut changes = work.map(Folder::changes).unwrap_or_default();
    // If the task resumes, its next checkpoint starts from this one, which must therefore have the same files.
    if !resuming::resumes(shared, &saved) {
        changes = Changes { outputs: changes.outputs, ..Changes::default() };
    }
    let offer = pack(shared, resuming::contents(shared, &saved, work, &changes, Stage::Preview)?)?;
    shared.change(|state| {
        state.running.iter_mut().for_each(|running| running.wants_preview = false);
        if offer.delta.index != *state.saved.base {
            state.offer(run, offer);
        }
    });
    Ok(())
}

/// Copies what the borrower lacks of a checkpoint. The copy has no name, so it isn't charged to the job.
pub(crate) fn pack(shared: &Shared, contents: Contents) -> io::Result<Offer> {
    let state = shared.state.lock();
    let base = Arc::clone(&state.saved.base);
    let known = Arc::clone(&state.saved.digests);
    drop(state);
    let open = family::all_written_files();
    let file = tempfile::tempfile_in(&shared.settings.folder)?;
    let mut writer = delta::Writer::new(&file, &base, &known, &open);
    contents.items.iter().try_for_each(|item| writer.add(item, false))?;
    writer.add_bytes(MANIFEST, &serde_json::to_vec(&contents.manifest)?)?;
    let delta = writer.finish(contents.summary)?;
    Ok(Offer { file, delta })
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
