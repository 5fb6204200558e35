//! Writes the files of results into the user's folders: nothing half written, nothing of two attempts mixed, and none of the user's
//! changes lost.

#[cfg(test)]
mod fidelity;
#[cfg(test)]
mod tests;

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, BufReader, Read},
    os::unix::fs::{MetadataExt as _, symlink},
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use daemon::api::schema::TaskResult;
use kernel::{Digest, IntentId, Time};

use super::{
    attributes::{self, Attributes, OWNER},
    claim,
    destinations::{Destination, Destinations, FAILED, Scope, TABLE},
    remarks::Remarks,
    staging::{Staging, move_file},
    table::{self, Table},
};
use crate::cli::workloads::written_files::Written;

/// The content of an entry in an archive.
pub(super) enum Content<'a> {
    File(&'a mut dyn Read),
    Folder,
    Link(PathBuf),
}

/// An entry of the result that is being read.
enum Staged {
    File(PathBuf),
    Link(PathBuf),
    Folder(Attributes),
}

/// Writes the results of one job.
pub(super) struct Writer {
    pub(super) destinations: Destinations,
    job: String,
    /// Files that have changed since then are the user's, or those of this job.
    began: Time,
    id: IntentId,
    count: u32,
    /// Whether it has claimed the job's folders.
    has_claimed: bool,
    staging: Staging,
    staged: Vec<(Destination, Staged)>,
    pub(super) table: Table,
    pub(super) remarks: Remarks,
}

impl Writer {
    pub(super) fn new(destinations: Destinations, job: String, id: IntentId, count: u32, began: Time) -> Self {
        let (staging, staged, table, remarks) = Default::default();
        Self { destinations, job, began, id, count, has_claimed: false, staging, staged, table, remarks }
    }

    /// Makes sure that the folders for the next result hold no results of another job.
    pub(super) fn begin(&mut self) -> anyhow::Result<()> {
        let listed = self.destinations.main().filter(|_| !self.has_claimed).and_then(|main| claim::last_listed(&main));
        for (folder, is_numbered) in self.destinations.roots() {
            let shown = folder.display();
            if self.has_claimed {
                let is_mixed = is_numbered && claim::is_taken(&folder, self.id);
                anyhow::ensure!(
                    !is_mixed,
                    "another job is now writing to {shown}: run `tombolo job fetch` in \
                    another folder to get this job's results"
                );
            } else {
                let claimed = claim::claim(&folder, self.id, if is_numbered { self.count } else { 0 }, listed);
                self.remarks.aside.extend(claimed.with_context(|| format!("cannot prepare {shown} for the results"))?);
            }
        }
        self.has_claimed = true;
        Ok(())
    }

    /// Takes one entry of a result. It stays out of the user's folders until [`Self::finish`].
    pub(super) fn stage(
        &mut self,
        to: Destination,
        content: Content<'_>,
        attributes: Attributes,
    ) -> anyhow::Result<()> {
        let mut path = || self.staging.path_near(if to.is_own { parent(&to.folder) } else { &to.folder });
        let staged = match content {
            Content::Folder => Ok(Staged::Folder(attributes)),
            Content::Link(target) => path().and_then(|path| symlink(target, &path).map(|()| Staged::Link(path))),
            Content::File(bytes) => path().and_then(|path| {
                io::copy(&mut BufReader::with_capacity(256 << 10, bytes), &mut File::create_new(&path)?)?;
                Ok(Staged::File(path))
            }),
        };
        let staged = staged.with_context(|| cannot_write(&to.path()))?;
        if let Staged::File(path) | Staged::Link(path) = &staged {
            self.remarks.lacks_attributes |= attributes.apply(path).is_err();
        }
        self.staged.push((to, staged));
        Ok(())
    }

    /// Forgets a result that could not be read to its end.
    pub(super) fn abandon(&mut self) {
        self.staged.clear();
        self.staging.clear();
    }

    /// Moves the staged files to their destinations, and removes the folders of the task's earlier attempts.
    pub(super) fn finish(&mut self, result: &TaskResult) -> anyhow::Result<()> {
        // A shell that has moved still has the files from its first start.
        let is_repeated = result.attempt > 1 || self.table.was_repeated(result);
        if self.count == 1 && is_repeated && !self.destinations.is_shell {
            // Like a local run, it replaces the files from before its own start.
            self.began = self.began.max(result.started_at);
        }
        // Creating a temporary folder costs more than a small result, so the next one reuses it, unless something is left in it.
        // The folders of a single task get their times, which its removal would change later.
        let mut keeps_staging = self.count > 1;
        let failed = Path::new(FAILED).join(result.task.to_string());
        for root in self.destinations.roots().keys().filter(|root| root.join(&failed).is_dir()) {
            keeps_staging = false;
            self.discard(root, &failed).with_context(|| format!("cannot remove {}", root.join(&failed).display()))?;
        }
        // A task's new folder is assembled elsewhere, so that it appears whole.
        let mut assembled = BTreeMap::new();
        let mut folders = Vec::new();
        let mut written = Written::default();
        // If the disk takes a file and a folder for namesakes, the file can get another name.
        self.staged.sort_by_key(|(_, staged)| matches!(staged, Staged::File(_)));
        for (to, staged) in std::mem::take(&mut self.staged) {
            if to.is_own && !assembled.contains_key(&to.folder) && !to.folder.exists() {
                let path = self.staging.path_near(parent(&to.folder)).with_context(|| cannot_write(&to.folder))?;
                assembled.insert(to.folder.clone(), path);
            }
            let root = assembled.get(&to.folder).unwrap_or(&to.folder);
            keeps_staging &= !to.is_own || *root != to.folder;
            match &staged {
                Staged::Folder(attributes) => {
                    create_folder(root, &to, *attributes, result).map(|mode| folders.push((to.path(), mode)))
                }
                // Its target was checked for the depth that its name says.
                Staged::Link(_) if has_link_above(root, &to.name) => {
                    self.remarks.leave_out(&to.path());
                    Ok(())
                }
                Staged::File(from) | Staged::Link(from) => self.put(from, root, &to, result, &mut written),
            }
            .with_context(|| cannot_write(&to.path()))?;
            keeps_staging &=
                !matches!(staged, Staged::File(from) | Staged::Link(from) if from.symlink_metadata().is_ok());
        }
        for (folder, from) in assembled {
            let moved = fs::create_dir_all(parent(&folder)).and_then(|()| fs::rename(from, &folder));
            moved.with_context(|| cannot_write(&folder))?;
        }
        if !keeps_staging {
            self.staging.clear();
        }
        // Last, because new contents need write access, and change a folder's time.
        for (folder, attributes) in folders.iter().rev() {
            self.remarks.lacks_attributes |= attributes.apply(folder).is_err();
        }
        self.remarks.has_success |= result.failure.is_none();
        self.table.add(result);
        Ok(())
    }

    /// Removes the folder of a failed attempt, or moves it aside if the user has worked in it.
    fn discard(&mut self, root: &Path, name: &Path) -> io::Result<()> {
        if attributes::is_provisional(&root.join(name), self.id) {
            return fs::rename(root.join(name), self.staging.path_near(parent(&root.join(name)))?);
        }
        claim::set_aside(root, &[name.to_owned()]).map(|aside| self.remarks.aside.extend(aside))
    }

    /// Moves a file or a link below `root`. It gets another name if the file there must stay.
    fn put(
        &mut self,
        from: &Path,
        root: &Path,
        to: &Destination,
        result: &TaskResult,
        written: &mut Written,
    ) -> io::Result<()> {
        if result.failure.is_some() {
            self.remarks.lacks_attributes |= attributes::mark_provisional(from, self.id).is_err();
        }
        let mut name = to.name.clone();
        let mut conflicts = 0;
        while let Ok(old) = fs::symlink_metadata(root.join(&name)) {
            let path = root.join(&name);
            let is_outdated = to.replaces && conflicts == 0 && !attributes::has_changed_since(&old, self.began);
            let is_folder = old.is_dir() || path.is_dir() && !from.is_symlink();
            let may_go = root == to.folder && !is_folder && !written.contains(&path, &old);
            if may_go && (is_outdated || attributes::is_provisional(&path, self.id)) {
                break;
            }
            if is_same(from, &path) {
                self.remarks.beside.extend((conflicts > 0).then(|| to.folder.join(&name)));
                return Ok(());
            }
            conflicts += 1;
            let task = if self.count > 1 { format!("-{}", result.task) } else { String::new() };
            let number = if conflicts > 1 { format!(".{conflicts}") } else { String::new() };
            name.clone_from(&to.name);
            name.as_mut_os_string().push(format!(".{}{task}{number}", self.job));
        }
        self.remarks.beside.extend((conflicts > 0).then(|| to.folder.join(&name)));
        let path = root.join(name);
        fs::create_dir_all(parent(&path)).and_then(|()| move_file(from, &path))?;
        written.add(&path);
        Ok(())
    }

    /// Writes the table of a job with many tasks.
    pub(super) fn write_table(&mut self) -> anyhow::Result<()> {
        self.abandon();
        let Some(folder) =
            self.destinations.main().filter(|folder| !self.table.is_empty() && !claim::is_taken(folder, self.id))
        else {
            return Ok(());
        };
        for root in self.destinations.roots().keys() {
            // It stays while it has a task.
            let _ = fs::remove_dir(root.join(FAILED));
        }
        let path = folder.join(TABLE);
        let mut staging = Staging::default();
        let mut writing = || {
            let old = fs::read_to_string(&path).ok().filter(|text| text.starts_with(table::HEADER));
            if old.is_none() && path.exists() {
                self.remarks.aside.extend(claim::set_aside(&folder, &[TABLE.into()])?);
            }
            fs::create_dir_all(&folder)?;
            let new = staging.path_near(&folder)?;
            fs::write(&new, self.table.text(&old.unwrap_or_default()))?;
            fs::rename(new, &path)
        };
        writing().with_context(|| cannot_write(&path))
    }

    /// Returns sentences on how the user's folders differ from the results. Some only apply if it has written `all` results.
    pub(super) fn notes(&self, all: bool) -> Vec<String> {
        let mut notes = self.remarks.on_files();
        if all && !self.destinations.is_shell {
            notes.extend(self.remarks.on_outputs(&self.destinations, self.began));
        }
        notes
    }
}

/// Creates a folder below `root`, and returns the attributes that it gets once its contents are there.
fn create_folder(root: &Path, to: &Destination, attributes: Attributes, result: &TaskResult) -> io::Result<Attributes> {
    let path = root.join(&to.name);
    let is_root = to.name.as_os_str().is_empty();
    if is_root && to.scope == Scope::Shared {
        return fs::create_dir_all(path).map(|()| Attributes::default());
    }
    let existing = fs::metadata(&path)
        .ok()
        .filter(|metadata| metadata.is_dir() && root == to.folder)
        .map(|metadata| metadata.mode() & 0o777);
    match existing {
        // A provider has no say in who can use a folder that the user already has.
        Some(mode) if mode & OWNER == OWNER => return Ok(Attributes { mode: None, ..attributes }),
        Some(mode) => {
            Attributes { mode: Some(mode | OWNER), modified: None }.apply(&path)?;
            return Ok(Attributes { mode: Some(mode), ..attributes });
        }
        None => fs::create_dir_all(&path)?,
    }
    // Later results must be able to move or remove these.
    let needed = if is_root || to.is_own && result.failure.is_some() { OWNER } else { 0 };
    Ok(Attributes { mode: attributes.mode.map(|mode| mode | needed), ..attributes })
}

fn has_link_above(root: &Path, name: &Path) -> bool {
    name.ancestors().skip(1).any(|above| !above.as_os_str().is_empty() && root.join(above).is_symlink())
}

fn cannot_write(path: &Path) -> String {
    format!("cannot write {}", path.display())
}

fn parent(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

fn is_same(one: &Path, other: &Path) -> bool {
    if let Ok(target) = fs::read_link(one) {
        return fs::read_link(other).is_ok_and(|other| other == target);
    }
    let digest = |path| File::open(path).and_then(|file| Digest::of_content(&file)).ok();
    let size = |path| fs::metadata(path).ok().filter(fs::Metadata::is_file).map(|file| file.len());
    size(one) == size(other) && digest(one).is_some_and(|one| Some(one) == digest(other))
}
