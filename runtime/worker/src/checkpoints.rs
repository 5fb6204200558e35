//! Packs the files that a task saves in its checkpoint folder, for the customer to fetch.

use std::{
    fs::{self, File},
    path::Path,
    thread,
    time::Duration,
};

use crate::{
    archive, clock,
    folder::{self, Listing},
    messages,
    state::Shared,
};

/// Files count as complete when they have not changed for this long.
const QUIET: Duration = Duration::from_secs(1);
/// Checkpoints take at most one in this many parts of the time.
const REST: u32 = 10;

/// Packs each new state of the folder, once the customer has the one before.
pub(crate) fn watch(shared: &Shared) {
    let path = shared.path("checkpoint");
    let list = || {
        let mut listing = Listing::new();
        folder::list(&path, Path::new(""), &|_| false, &mut listing);
        listing
    };
    let (mut seen, mut packed) = (Listing::new(), Listing::new());
    while !shared.lock().has_ended {
        thread::sleep(QUIET);
        let Some(running) = shared.lock().running.filter(|running| running.checkpoint.is_none()) else { continue };
        let before = std::mem::replace(&mut seen, list());
        if seen.is_empty() || seen != before || seen == packed {
            continue;
        }
        let (id, began) = (messages::new_id(), clock::now());
        let files = seen.keys().map(|name| (path.join(name), name));
        let archive = File::create(shared.archive(id)).and_then(|file| archive::pack(files, file));
        let archive = archive.ok().filter(|_| list() == seen);
        let is_offered = shared.change(|state| {
            let same = state.running.as_mut().filter(|present| present.run == running.run);
            same.zip(archive).map(|(running, archive)| running.checkpoint = Some((id, archive))).is_some()
        });
        if is_offered {
            packed = seen.clone();
        } else {
            let _ = fs::remove_file(shared.archive(id));
        }
        thread::sleep((clock::now() - began) * REST);
    }
}
