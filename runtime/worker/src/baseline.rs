//! The state in which each task starts: the files that the input and the setup have left, and the setup's servers.
//!
//! A task's changes are usually undone file by file. If that is impossible, or would surprise a running server, the slot returns to
//! the state before the setup, and runs that again.

use std::{
    collections::{BTreeMap, BTreeSet},
    ffi::OsString,
    io,
    path::{Path, PathBuf},
};

use crate::{archive::Extent, family::Family, snapshot::Snapshot};

/// The most bytes for copies of files from the image, and again for those from the setup. The input needs no copies.
const MAX_COPIES: u64 = 64 << 20;
/// Either also takes at most one in this many parts of the slot's storage.
const STORAGE_PARTS: u64 = 32;

pub(crate) struct Baseline {
    /// The folder for the copies.
    store: PathBuf,
    room: u64,
    before_setup: Snapshot,
    after_setup: Option<Snapshot>,
    servers: Option<Family>,
    /// How many servers the setup has left running.
    server_count: usize,
}

impl Baseline {
    /// Records the folders that tasks work in, with the unpacked input.
    pub(crate) fn new(
        roots: Vec<PathBuf>,
        input: &BTreeMap<OsString, Extent>,
        store: PathBuf,
        storage: u64,
    ) -> io::Result<Self> {
        let room = MAX_COPIES.min(storage / STORAGE_PARTS);
        let before_setup = Snapshot::take(roots, input, &store.join("image"), room)?;
        Ok(Self { store, room, before_setup, after_setup: None, servers: None, server_count: 0 })
    }

    /// Records what the setup has left. The next reset undoes a failed one.
    pub(crate) fn note_setup(&mut self, servers: Option<Family>, has_succeeded: bool) -> io::Result<()> {
        self.servers = servers.filter(|family| !family.members().is_empty());
        self.server_count = self.servers.as_ref().map_or(0, Family::count_roots);
        if has_succeeded {
            self.after_setup = Some(self.before_setup.take_again(&self.store.join("setup"), self.room)?);
        }
        Ok(())
    }

    pub(crate) const fn is_set_up(&self) -> bool {
        self.after_setup.is_some()
    }

    /// Undoes the changes of the last task. If it has to undo the setup too, it returns the reason.
    pub(crate) fn reset(&mut self) -> io::Result<Option<String>> {
        let mut cause = None;
        if let Some(snapshot) = &mut self.after_setup {
            let open = self.servers.as_ref().map(Family::written_files).unwrap_or_default();
            let changes = snapshot.changes(&open);
            let is_of_setup = |path: &Path| snapshot.has(path) && !self.before_setup.has(path);
            let concerns_server = |path: &Path| self.servers.is_some() && path.ancestors().any(is_of_setup);
            let changed = changes.iter().find(|path| !snapshot.can_restore(path) || concerns_server(path));
            let has_died = self.servers.as_ref().is_some_and(|servers| servers.count_roots() < self.server_count);
            cause = has_died
                .then(|| "a process that it started has exited".to_owned())
                .or_else(|| changed.map(|file| format!("{} has changed", file.display())));
            if cause.is_none() {
                return snapshot.restore(changes, &open).map(|()| None);
            }
        }
        self.after_setup = None;
        if let Some(servers) = &self.servers {
            servers.kill();
            servers.ensure_gone()?;
        }
        self.servers = None;
        let none = BTreeSet::new();
        self.before_setup.restore(self.before_setup.changes(&none), &none).map(|()| cause)
    }
}
