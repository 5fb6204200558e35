//! Packs the files that a task saves in its checkpoint folder, for the customer to fetch.
//!
//! It prefers a moment when the whole folder is quiet. If none comes, it takes one when each changed file is either closed, or
//! grows slowly like a log.

use std::{
    collections::BTreeSet,
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    sync::Arc,
    thread,
    time::Duration,
};

use crate::{
    archive::{self, Fidelity},
    clock, family,
    folder::{self, Listing, Stamp},
    messages::{self, Packed},
    parcel::Item,
    process::note,
    state::{Running, Shared},
};

/// The pause between two looks at the folder.
const INTERVAL: Duration = Duration::from_secs(1);
/// Checkpoints take at most one in this many parts of the time.
const REST: u32 = 10;
/// The looks after which it stops waiting for a quiet folder.
const PATIENCE: u32 = 5;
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

fn list(folder: &Path) -> Listing {
    let mut listing = Listing::new();
    folder::list(folder, Path::new(""), &|_| false, &mut listing);
    listing
}

/// Packs each new state of the folder, once the customer has the one before.
pub(crate) fn watch(shared: &Shared) {
    let (folder, mut history) = (shared.path("checkpoint"), History::default());
    while !shared.lock().has_ended {
        thread::sleep(INTERVAL);
        let is_wanted = |it: &Running| it.is_saving && it.checkpoint.is_none();
        let Some(running) = shared.lock().running.filter(is_wanted) else { continue };
        if history.run != running.run {
            history = History { run: running.run, ..History::default() };
        }
        let (listing, began) = (list(&folder), clock::now());
        let open = if listing.is_empty() { BTreeSet::new() } else { family::all_written_files() };
        let logs = history.look(listing, |name| open.contains(&folder.join(name)));
        if let Some(Ok((file, packed))) = logs.map(|logs| copy(shared, &history.seen, &logs)) {
            shared.change(|state| {
                if let Some(running) = state.running.as_mut().filter(|it| it.run == history.run && it.is_saving) {
                    running.checkpoint = Some((messages::new_id(), packed));
                    (state.checkpoint, state.open_at_checkpoint) = (Some(Arc::new(file)), open);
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
fn copy(shared: &Shared, listing: &Listing, logs: &BTreeSet<PathBuf>) -> io::Result<(File, Packed)> {
    let (folder, file) = (shared.path("checkpoint"), tempfile::tempfile_in(&shared.settings.folder)?);
    // Small files change most often.
    let mut names = Vec::from_iter(listing.keys());
    names.sort_by_key(|name| listing[*name].size);
    let files = names.into_iter().map(|name| (folder.join(name), name));
    let packed = archive::pack_with(files, &file, Fidelity::Exact, |path, contents, to| {
        let (name, copied) = (path.strip_prefix(&folder).map_err(io::Error::other)?, io::copy(contents, to)?);
        let (listed, now) = (listing[name], Stamp::of(&fs::symlink_metadata(path)?));
        let is_whole = now == listed || logs.contains(name) && (listed.size..=now.size).contains(&copied);
        if is_whole { Ok(()) } else { Err(io::ErrorKind::ResourceBusy.into()) }
    })?;
    Ok((file, packed))
}

/// Packs what a stopped task has left, unless it was saving one of the `cut` files when the signal came.
pub(crate) fn last(shared: &Shared, cut: &BTreeSet<PathBuf>) -> io::Result<Option<(u64, Packed)>> {
    let (folder, id) = (shared.path("checkpoint"), messages::new_id());
    let item = |(name, Stamp { size, .. })| Item { path: folder.join(&name), name, size, may_move: true };
    let items: Vec<_> = list(&folder).into_iter().map(item).collect();
    let logs = shared.lock().open_at_checkpoint.clone();
    if let Some(item) = items.iter().find(|item| cut.contains(&item.path) && !logs.contains(&item.path)) {
        return Err(io::Error::other(format!("the task was still writing {}", item.name.display())));
    }
    Ok(shared.parcel(id).pack(&items).inspect_err(|_| shared.parcel(id).remove())?.map(|packed| (id, packed)))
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
}
