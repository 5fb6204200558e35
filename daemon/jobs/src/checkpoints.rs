//! Stores the checkpoints of one task as versions of a tree, so that each save only adds what has changed. Blocks while the disk works.
//!
//! | file | contents |
//! |---|---|
//! | `kept` | the version from which the task can resume |
//! | `preview` | a later one, which is only for the user to look at |
//! | `base` | the version that the latest one was made from. The worker builds on it until it learns that the latest one has arrived |
//! | `ID.pack` | the chunks of these versions |
//!
//! Whoever uses a version holds a shared lock on the folder. Packs are only removed under an exclusive one.

pub(crate) mod migration;
#[cfg(test)]
mod tests;
mod version;

use std::{
    collections::BTreeSet,
    fs::{self, DirBuilder, File},
    io,
    os::unix::fs::DirBuilderExt as _,
    path::{Path, PathBuf},
};

use kernel::Digest;
use tree::{Index, Moving, Stored};
use worker::{
    delta::{self, Header, Stage, Summary, Tally},
    messages::new_id,
};

pub use self::version::{Description, Version};

const KEPT: &str = "kept";
const PREVIEW: &str = "preview";
const BASE: &str = "base";

/// The folder of a task's checkpoints.
#[derive(Debug, Clone)]
pub struct Checkpoints(pub(crate) PathBuf);

impl Checkpoints {
    /// Describes the version from which the task can resume.
    pub(crate) fn describe(&self) -> Option<Description> {
        Description::read(&self.0.join(KEPT)).ok()
    }

    /// Opens that version.
    ///
    /// # Errors
    /// `NotFound` if there is none, and `InvalidData` if it is damaged.
    pub fn kept(&self) -> io::Result<Version> {
        Version::read(&self.0.join(KEPT), self.lock()?)
    }

    /// Opens the latest version of a running task.
    ///
    /// # Errors
    /// `NotFound` if there is none.
    pub fn live(&self) -> io::Result<Version> {
        let version = Version::read(&self.0.join(PREVIEW), self.lock()?).or_else(|_| self.kept())?;
        if version.description.summary.stage.has_ended() { Err(io::ErrorKind::NotFound.into()) } else { Ok(version) }
    }

    /// Opens the version whose index has this digest.
    ///
    /// # Errors
    /// `NotFound` if later ones have replaced it.
    pub fn find(&self, index: Digest) -> io::Result<Version> {
        let lock = self.lock()?;
        let has_index = |path: &PathBuf| Description::read(path).is_ok_and(|found| found.index == index);
        let path = [KEPT, PREVIEW, BASE].map(|name| self.0.join(name)).into_iter().find(has_index);
        Version::read(&path.ok_or(io::ErrorKind::NotFound)?, lock)
    }

    /// Takes over the file with a worker's delta, whose files must have at most `max_size` bytes. Returns the new version.
    pub(crate) fn accept(&self, file: &Path, max_size: u64) -> io::Result<Version> {
        DirBuilder::new().recursive(true).mode(0o700).create(&self.0)?;
        let lock = self.lock()?;
        let pack = self.new_pack();
        fs::rename(file, &pack)?;
        let Some((Header { base, summary }, changes)) = delta::read(&File::open(&pack)?)? else {
            // A stopped task's checkpoint may have waited at its provider since before an upgrade.
            let (tree, summary) = migration::read_archive(&pack)?;
            return self.store(KEPT, tree, summary, lock);
        };
        let base = if base == Index::default().digest() { None } else { Some(self.find(base)?) };
        let mut tree = base.as_ref().map_or(&Stored::default(), |base| &base.tree).changed(changes, &pack)?;
        if tree.index.content() > max_size {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        tree.check_pack(&pack)?;
        tree.repack(if base.is_some() { Moving::Sparse } else { Moving::Nothing }, &|| self.new_pack())?;

        let summary = Summary { unique: shortened(summary.unique), ..summary };
        if let Some(base) = base.filter(|_| !summary.stage.has_ended()) {
            base.write(&self.0.join(BASE))?;
        }
        let is_kept = self.describe().is_none_or(|kept| replaces(&summary, &kept.summary));
        self.store(if is_kept && summary.stage != Stage::Preview { KEPT } else { PREVIEW }, tree, summary, lock)
    }

    /// Removes the packs that no version needs, unless a version is in use.
    pub(crate) fn prune(&self) {
        let Ok(folder) = File::open(&self.0) else { return };
        if folder.try_lock().is_err() {
            return;
        }
        let mut needed = BTreeSet::new();
        for name in [KEPT, PREVIEW, BASE] {
            match Description::read(&self.0.join(name)) {
                Ok(found) => needed.extend(found.packs.into_iter().chain([name.to_owned()])),
                Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::InvalidData) => {}
                Err(_) => return,
            }
        }
        for entry in fs::read_dir(&self.0).into_iter().flatten().flatten() {
            if entry.file_name().to_str().is_none_or(|name| !needed.contains(name)) {
                // The next call tries again.
                let _ = fs::remove_file(entry.path());
            }
        }
        if needed.is_empty() {
            let _ = fs::remove_dir(&self.0);
        }
    }

    /// Notes that a run has ended. If the task has succeeded, only a checkpoint with files that its result lacks stays.
    pub(crate) fn end_run(&self, has_succeeded: bool) {
        if !self.0.exists() {
            return;
        }
        let is_precious = |kept: Description| kept.summary.stage == Stage::Succeeded && kept.summary.unique.files > 0;
        let is_outdated = has_succeeded && !self.describe().is_some_and(is_precious);
        for name in [PREVIEW, BASE].into_iter().chain(is_outdated.then_some(KEPT)) {
            // Most are missing.
            let _ = fs::remove_file(self.0.join(name));
        }
        self.prune();
    }

    /// Deletes all versions.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn remove(&self) -> io::Result<()> {
        match fs::remove_dir_all(&self.0) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        }
    }

    fn store(&self, name: &str, tree: Stored, summary: Summary, lock: File) -> io::Result<Version> {
        let version = Version::new(tree, summary, lock)?;
        version.write(&self.0.join(name))?;
        if name == KEPT {
            // Usually there is none.
            let _ = fs::remove_file(self.0.join(PREVIEW));
            self.0.ancestors().take(2).try_for_each(|folder| File::open(folder)?.sync_all())?;
        }
        Ok(version)
    }

    fn lock(&self) -> io::Result<File> {
        let folder = File::open(&self.0)?;
        // On a file system without locks, nothing is ever pruned.
        let _ = folder.lock_shared();
        Ok(folder)
    }

    fn new_pack(&self) -> PathBuf {
        self.0.join(format!("{}.pack", new_id()))
    }
}

/// Returns whether a new checkpoint takes the place of the one that is kept.
fn replaces(new: &Summary, kept: &Summary) -> bool {
    match (kept.stage, new.stage) {
        // That of an interrupted run may arrive after the success of a later one.
        (Stage::Succeeded, new) => new == Stage::Succeeded,
        // The user must stop a task that has started over, before she can ask it to resume.
        (Stage::Interrupted, Stage::Interrupted) if !kept.resumes && !new.resumes => new.duration >= kept.duration,
        _ => true,
    }
}

/// Limits what a provider can make this node store and show.
fn shortened(mut tally: Tally) -> Tally {
    tally.names.truncate(Tally::NAMED);
    tally.names.iter_mut().for_each(|name| name.truncate(name.floor_char_boundary(layout::MAX_NAME)));
    tally
}
