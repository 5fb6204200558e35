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

use crate::{family::Family, input::Extent, ipc, result::name_some, snapshot::Snapshot};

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
    ipc_before_setup: BTreeSet<ipc::Object>,
    ipc_after_setup: BTreeSet<ipc::Object>,
    unreadable: Vec<PathBuf>,
    /// The changes for the next reset, if they are known already.
    changes: Option<Vec<PathBuf>>,
    /// What the latest reset couldn't undo, for the result of the next task.
    pub(crate) notes: Vec<String>,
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
        Ok(Self {
            store,
            room,
            unreadable: before_setup.unreadable_folders(),
            before_setup,
            after_setup: None,
            servers: None,
            server_count: 0,
            ipc_before_setup: ipc::objects(),
            ipc_after_setup: BTreeSet::new(),
            changes: None,
            notes: Vec::new(),
        })
    }

    /// Records what the setup has left. The next reset undoes a failed one.
    pub(crate) fn note_setup(&mut self, servers: Option<Family>, has_succeeded: bool) -> io::Result<()> {
        self.servers = servers.filter(|family| !family.members().is_empty());
        self.server_count = self.servers.as_ref().map_or(0, Family::count_roots);
        if has_succeeded {
            let snapshot = self.before_setup.take_again(&self.store.join("setup"), self.room)?;
            self.unreadable = snapshot.unreadable_folders();
            self.after_setup = Some(snapshot);
            self.ipc_after_setup = ipc::objects();
        }
        Ok(())
    }

    pub(crate) const fn is_set_up(&self) -> bool {
        self.after_setup.is_some()
    }

    pub(crate) const fn servers(&self) -> Option<&Family> {
        self.servers.as_ref()
    }

    /// Returns whether a server of the setup may rely on a path.
    pub(crate) fn concerns_server(&self, path: &Path) -> bool {
        let is_of_setup = |path: &Path| {
            self.after_setup.as_ref().is_some_and(|snapshot| snapshot.has(path)) && !self.before_setup.has(path)
        };
        self.servers.is_some() && path.ancestors().any(is_of_setup)
    }

    /// Returns the paths that an ended task has changed, and keeps them for the next reset. Returns `None` while the setup's
    /// servers run, since those may change more at any time.
    pub(crate) fn find_changes(&mut self) -> Option<&[PathBuf]> {
        let snapshot = self.after_setup.as_ref().unwrap_or(&self.before_setup);
        self.changes = self.servers.is_none().then(|| snapshot.changes(&BTreeSet::new()));
        self.changes.as_deref()
    }

    /// Makes the next reset look for changes itself.
    pub(crate) fn forget_changes(&mut self) {
        self.changes = None;
    }

    /// Undoes the changes of the last task. If it has to undo the setup too, it returns the reason.
    pub(crate) fn reset(&mut self) -> io::Result<Option<String>> {
        let cause = self.reset_files()?;
        self.notes = Vec::from_iter(name_some(&self.unreadable).map(|names| {
            format!("some folders weren't reset after earlier tasks, because the image's user can't read them ({names}): make them readable, or \
                 use an image that runs as root")
        }));
        let leftovers = self.leftover_ipc();
        leftovers.iter().for_each(ipc::Object::remove);
        if !leftovers.is_empty() && !self.leftover_ipc().is_empty() {
            let remedy = "make your program remove them before it exits, or use an image that has ipcrm";
            self.notes
                .push(format!("an earlier task left System V shared memory, semaphores or queues behind: {remedy}"));
        }
        Ok(cause)
    }

    fn leftover_ipc(&self) -> BTreeSet<ipc::Object> {
        let kept = if self.is_set_up() { &self.ipc_after_setup } else { &self.ipc_before_setup };
        &ipc::objects() - kept
    }

    fn reset_files(&mut self) -> io::Result<Option<String>> {
        let mut cause = None;
        if let Some(snapshot) = &self.after_setup {
            let open = self.servers.as_ref().map(Family::written_files).unwrap_or_default().known;
            let changes = self.changes.take().unwrap_or_else(|| snapshot.changes(&open));
            let changed = changes.iter().find(|path| !snapshot.can_restore(path) || self.concerns_server(path));
            let has_died = self.servers.as_ref().is_some_and(|servers| servers.count_roots() < self.server_count);
            let may_use_ipc = self.servers.is_some() && !self.leftover_ipc().is_empty();
            cause = has_died
                .then(|| "a process that --setup started has exited".to_owned())
                .or_else(|| changed.map(|file| format!("{} has changed", file.display())))
                .or_else(|| may_use_ipc.then(|| "there are new System V IPC objects".to_owned()));
            if let Some(snapshot) = self.after_setup.as_mut().filter(|_| cause.is_none()) {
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
        let changes = self.changes.take().unwrap_or_else(|| self.before_setup.changes(&none));
        self.before_setup.restore(changes, &none).map(|()| cause)
    }
}
