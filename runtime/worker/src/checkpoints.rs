//! Packs the files that a task saves in its checkpoint folder, for the customer to fetch.
//!
//! It prefers a moment when the whole folder is quiet. If none comes, it takes one when each changed file is either closed, or
//! grows slowly like a log.
//!
//! A checkpoint includes the outputs so far, because a task that resumes won't write them again.

use std::{
    collections::BTreeSet,
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    sync::Arc,
    thread,
    time::Duration,
};

use rustix::fs::{Access, access};

use crate::{
    archive::{self, Fidelity},
    clock, family,
    folder::{self, Folder, Listing, Stamp, Written},
    messages::{self, Packed},
    parcel::Item,
    process::{Cut, note},
    resuming,
    state::{Running, Shared},
};

/// The pause between two looks at the folder.
const INTERVAL: Duration = Duration::from_secs(1);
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
            && self.seen.iter().any(|(name, it)| has_shrunk(&self.packed, name, it.size) && is_open(name))
        {
            return None;
        }
        let changed_since = |earlier: &Listing| -> Vec<_> {
            self.seen.iter().filter(|(name, stamp)| earlier.get(*name) != Some(stamp)).map(|it| it.0.clone()).collect()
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

/// Returns the files of the checkpoint folder, the outputs, and the list of deleted files.
fn items(shared: &Shared, listing: &Listing, work: Option<&Folder>, written: &Written) -> io::Result<Vec<Item>> {
    let deletions = resuming::deletions(shared, listing, work, written)?;
    let (folder, work) = (shared.path("checkpoint"), shared.path("work"));
    let saved = listing.iter().map(|(name, it)| Item {
        path: folder.join(name),
        name: name.clone(),
        size: it.size,
        may_move: true,
    });
    let outputs = written.files.iter().filter_map(|(name, may_move)| {
        let path = work.join(name);
        let found =
            fs::symlink_metadata(&path).ok().filter(|it| it.is_symlink() || access(&path, Access::READ_OK).is_ok())?;
        Some(Item {
            path,
            name: resuming::name_of(name, written.originals.get(name)),
            size: Stamp::of(&found).size,
            may_move: *may_move,
        })
    });
    Ok(saved.chain(outputs).chain(deletions).collect())
}

fn list(folder: &Path) -> Listing {
    let mut listing = Listing::new();
    folder::list(folder, Path::new(""), &|_| false, &mut listing);
    listing
}

/// Packs each new state of the folder, once the customer has the one before.
pub(crate) fn watch(shared: &Shared) {
    let (folder, mut history) = (shared.path("checkpoint"), History::default());
    while !shared.state.lock().has_ended {
        thread::sleep(INTERVAL);
        let is_wanted = |it: &Running| it.is_saving && it.checkpoint.is_none();
        let Some(running) = shared.state.lock().running.filter(is_wanted) else { continue };
        if history.run != running.run {
            history = History { run: running.run, ..History::default() };
        }
        let (listing, began) = (list(&folder), clock::now());
        let open = if listing.is_empty() { BTreeSet::new() } else { family::all_written_files() };
        let logs = history.look(listing, |name| open.contains(&folder.join(name)));
        if let Some(Ok((file, packed))) = logs.map(|logs| copy(shared, &history, &logs, &open)) {
            shared.change(|state| {
                if let Some(running) = state.running.as_mut().filter(|it| it.run == history.run && it.is_saving) {
                    running.checkpoint = Some((messages::new_id(), packed));
                    (state.checkpoint, state.saved) = (Some(Arc::new(file)), (history.seen.clone(), open));
                }
            });
            (history.packed, history.behind) = (history.seen.clone(), 0);
        } else if history.behind == OVERDUE {
            let remedy = "write them elsewhere, and move them into $TOMBOLO_CHECKPOINT when they are complete";
            let _ =
                note(&shared.path("output"), &format!("cannot copy the checkpoint while its files change: {remedy}"));
        }
        thread::sleep((clock::now() - began) * REST);
    }
}

/// Copies the files as they are listed, and fails if one has changed. The copy has no name, so it isn't charged to the job.
fn copy(
    shared: &Shared,
    history: &History,
    logs: &BTreeSet<PathBuf>,
    open: &BTreeSet<PathBuf>,
) -> io::Result<(File, Packed)> {
    let (folder, work) = (shared.path("checkpoint"), shared.state.lock().folder.clone());
    let mut items =
        items(shared, &history.seen, work.as_deref(), &work.as_ref().map(|it| it.written(false)).unwrap_or_default())?;
    let is_output = |item: &Item| !item.path.starts_with(&folder);
    let is_patient = history.behind < OUTPUT_PATIENCE;
    if is_patient && items.iter().any(|it| is_output(it) && it.size > LOG_GROWTH && open.contains(&it.path)) {
        return Err(io::ErrorKind::ResourceBusy.into());
    }
    // The task's state comes first, and its small files change most often.
    items.sort_by_key(|item| (is_output(item), item.size));
    // Scratch files come and go.
    let present = items.iter().filter(|it| !is_output(it) || it.path.symlink_metadata().is_ok());
    let (files, file) = (present.map(|it| (&it.path, &it.name)), tempfile::tempfile_in(&shared.settings.folder)?);
    let packed = archive::pack_with(files, &file, Fidelity::Input, |path, contents, to| {
        let stamp = || fs::symlink_metadata(path).map(|found| Stamp::of(&found)).unwrap_or_default();
        let (before, copied, now) = (stamp(), io::copy(contents, to)?, stamp());
        let is_whole = match path.strip_prefix(&folder).map(|name| (name, history.seen[name])) {
            Ok((name, listed)) => now == listed || logs.contains(name) && (listed.size..=now.size).contains(&copied),
            Err(_) => !is_patient || now == before || (1..=LOG_GROWTH).contains(&now.size.saturating_sub(copied)),
        };
        if is_whole { Ok(()) } else { Err(io::ErrorKind::ResourceBusy.into()) }
    })?;
    Ok((file, packed))
}

/// Packs what a stopped task has left, unless a signal has stopped it in the middle of saving.
pub(crate) fn last(
    shared: &Shared,
    cut: &Cut,
    work: Option<&Folder>,
    written: &Written,
) -> io::Result<Option<(u64, Packed)>> {
    let (folder, id) = (shared.path("checkpoint"), messages::new_id());
    let (listing, (packed, logs)) = (list(&folder), shared.state.lock().saved.clone());
    for (name, stamp) in &listing {
        let path = folder.join(name);
        if cut.killed.contains(&path) && !logs.contains(&path)
            || cut.open.contains(&path) && has_shrunk(&packed, name, stamp.size)
        {
            return Err(io::Error::other(format!("the task was still writing {}", name.display())));
        }
    }
    let (parcel, items) =
        (shared.parcel(id), if listing.is_empty() { Vec::new() } else { items(shared, &listing, work, written)? });
    Ok(parcel.pack(&items, Fidelity::Input).inspect_err(|_| parcel.remove())?.map(|packed| (id, packed)))
}

#[cfg(test)]
mod tests {
    use super::*;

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
