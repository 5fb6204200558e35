//! Writes files from a provider into the user's folders, without destroying any of the user's own.
//!
//! Entries are first unpacked into a temporary folder, which is then merged with the user's. The merge only descends into real folders,
//! so it follows no link other than one that the user has named.
//!
//! | file | purpose |
//! |---|---|
//! | `databases.rs` | SQLite's journals |
//! | `history.rs` | tells the user's edits from older files, and from those that Tombolo has written |
//! | `lock.rs` | keeps two commands from writing at once |
//! | `repositories.rs` | the commits of a repository that is set aside |
//! | `staging.rs` | temporary folders |
//! | `versions.rs` | decides which of two versions gets a name; keeps earlier ones |

mod databases;
pub(crate) mod history;
pub(crate) mod lock;
mod repositories;
pub(crate) mod staging;
pub(crate) mod versions;

use std::{
    collections::{BTreeMap, BTreeSet, btree_map},
    ffi::OsString,
    fs, io,
    os::unix::{ffi::OsStrExt as _, fs::MetadataExt as _},
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use archive::{Entry, Kind, Unreadable};
use kernel::{Digest, IntentId};
use layout::{Place, beside};
use tree::{Attributes, Sink};
use worker::sqlite;

use self::{
    history::History,
    staging::{Staging, move_file},
    versions::{Rules, Verdict},
};
use crate::text::Cell as _;

/// The most files that a note names, so that it fits on a screen.
pub(crate) const NAMED: usize = 20;
/// All permissions of the owner.
const OWNER: u32 = 0o700;

/// Brings the files of one workload home, in batches: [`Self::stage`] takes each entry, and [`Self::finish`] ends the batch.
pub(crate) struct Delivery {
    pub(crate) rules: Rules,
    /// The workload's name.
    name: String,
    /// The end of the name of a file that goes beside another.
    pub(crate) suffix: String,
    home: Option<PathBuf>,
    staging: Staging,
    /// The batch, by the existing folders that it goes to.
    trees: BTreeMap<PathBuf, Tree>,
    /// Where each file of the batch waits, by its path in the archive.
    staged: BTreeMap<OsString, PathBuf>,
    /// What the batch deletes, by folder and name.
    deleted: BTreeMap<(PathBuf, PathBuf), Option<Digest>>,
    failures: Vec<anyhow::Error>,
    /// Where the files and links of the last batch are.
    pub(crate) placed: Vec<PathBuf>,
    pub(crate) report: Report,
}

/// The entries that go to one folder.
struct Tree {
    /// Their temporary folder.
    path: PathBuf,
    files: Sink,
    /// The digest of the version that each one replaces, and the attributes of folders.
    entries: BTreeMap<PathBuf, (Option<Digest>, Option<Attributes>)>,
    /// Git's folders, under their harmless names.
    repositories: BTreeSet<PathBuf>,
}

/// A tree on its way into the user's folder.
struct Merge<'a> {
    tree: &'a Tree,
    folder: &'a Path,
    files: Sink,
    is_provisional: bool,
    /// The journals that have gone with their databases.
    journals: BTreeSet<PathBuf>,
}

/// How the user's folders differ from those of the workload.
#[derive(Debug, Default)]
pub(crate) struct Report {
    /// The files whose earlier versions were moved, and where those of each folder went.
    replaced: Vec<PathBuf>,
    earlier: BTreeMap<PathBuf, PathBuf>,
    /// The files that were moved there because the workload has deleted them.
    deleted: BTreeSet<PathBuf>,
    /// The files that went beside others with their name.
    pub(crate) beside: Vec<PathBuf>,
    set_aside: BTreeSet<PathBuf>,
    /// The steps that get the commits out of each repository that was set aside.
    steps: BTreeSet<Vec<String>>,
    /// Whether the file system has refused permissions or times.
    lacks_attributes: bool,
}

impl Delivery {
    pub(crate) fn new(name: String, id: IntentId, history: History) -> Self {
        let (staging, trees, staged, deleted, failures, placed, report) = Default::default();
        let rules = Rules { id, history, is_source: false };
        let home = std::env::home_dir();
        Self {
            rules,
            suffix: format!(".{name}"),
            name,
            home,
            staging,
            trees,
            staged,
            deleted,
            failures,
            placed,
            report,
        }
    }

    /// Takes a file, a folder or a link. It stays out of the user's folders until [`Self::finish`], which also reports if it
    /// can't be written.
    ///
    /// # Errors
    /// If its content can't be read.
    pub(crate) fn stage(&mut self, place: &Place, entry: Entry<'_>) -> anyhow::Result<()> {
        match self.unpack(place, entry) {
            Err(error) if is_unreadable(&error) => return Err(error.into()),
            unpacked => self.failures.extend(unpacked.with_context(|| cannot_write(&place.path())).err()),
        }
        Ok(())
    }

    /// Returns whether the batch has a file with this path in the archive, which a hard link can name.
    pub(crate) fn has_staged(&self, path: &Path) -> bool {
        self.staged.contains_key(path.as_os_str())
    }

    /// Takes a file or a link that the workload has deleted, with the digest that it was `sent` with, or a folder without one.
    pub(crate) fn stage_deleted(&mut self, place: &Place, sent: Option<Digest>) {
        if place.name.file_name().is_some()
            && place.harmless(&Kind::File, self.rules.id, self.home.as_deref()).top.is_none()
        {
            self.deleted.insert((place.folder.clone(), place.inner.join(&place.name)), sent);
        }
    }

    /// Moves a file to the earlier versions if it is still the one that was `sent`, or removes a folder if it is empty.
    fn delete(&mut self, folder: &Path, name: &Path, sent: Option<Digest>) -> io::Result<()> {
        let path = folder.join(name);
        let is_symlink = |above: &Path| above.file_name().is_some() && folder.join(above).is_symlink();
        // A journal stays or moves together with its database, if that is replaced.
        let database = self.trees.get(folder).zip(sqlite::split(name)).map(|(tree, (name, _))| tree.path.join(name));
        if name.ancestors().skip(1).any(is_symlink) || database.is_some_and(|new| sqlite::is_database(&new)) {
            return Ok(());
        }
        if sent.is_none() {
            let _ = fs::remove_dir(path);
        } else if versions::digest_of(&path, u64::MAX) == sent {
            self.move_earlier(folder, name)?;
            self.report.deleted.insert(path);
        }
        Ok(())
    }

    fn unpack(&mut self, place: &Place, mut entry: Entry<'_>) -> io::Result<()> {
        let exists = |folder: &&Path| folder.is_empty() || folder.is_dir();
        let folder = place.folder.ancestors().find(exists).ok_or(io::ErrorKind::NotFound)?;
        let missing = place.folder.strip_prefix(folder).map_err(io::Error::other)?;
        let harmless = place.harmless(&entry.kind, self.rules.id, self.home.as_deref());
        let start = missing.join(&place.inner);
        let mut name: PathBuf = start.join(&harmless.name).components().collect();
        let is_folder = entry.kind == Kind::Folder;
        if is_folder && name.is_empty() {
            return Ok(());
        }
        let tree = match self.trees.entry(folder.to_owned()) {
            btree_map::Entry::Occupied(known) => known.into_mut(),
            btree_map::Entry::Vacant(new) => {
                let path = self.staging.path_near(folder)?;
                let files = fs::create_dir(&path).and_then(|()| Sink::exact(&path))?;
                new.insert(Tree { path, files, entries: BTreeMap::new(), repositories: BTreeSet::new() })
            }
        };

        // A disk that ignores letter case may have one place for two entries.
        if tree.files.find(&name)?.is_some_and(|old| !(old.entry.kind == Kind::Folder && is_folder)) {
            let mut others = (1..).map(|number| beside(&name, &self.suffix, number));
            let other = others.find(|other| !matches!(tree.files.find(other), Ok(Some(_)))).unwrap_or_default();
            self.report.beside.push(folder.join(&other));
            if is_folder {
                tree.files.rename(&name, &other)?;
                tree.entries.insert(other, (None, None));
            } else {
                name = other;
            }
        }

        let mut attributes = Attributes::of(&entry);
        if is_folder && place.name.is_empty() {
            // Later results must be able to move it.
            attributes.mode = attributes.mode.map(|mode| mode | OWNER);
        }
        let replaces = entry.details.replaces;
        if let (Kind::Symlink(target), Some(_)) = (&entry.kind, &harmless.top) {
            let text = [target.as_os_str().as_bytes(), b"\n"].concat();
            tree.files.create(&tree::Entry::new(&name, Kind::File), &*text)?;
        } else if let Kind::HardLink(first) = &entry.kind {
            let first = self.staged.get(first.as_os_str()).ok_or(io::ErrorKind::InvalidData)?;
            // The names may go to different file systems, or to one without hard links.
            if tree.files.adopt(first, &name).is_err() {
                tree.files.create(
                    &tree::Entry { attributes, ..tree::Entry::new(&name, Kind::File) },
                    fs::File::open(first)?,
                )?;
            }
        } else {
            let original = std::mem::replace(&mut entry.path, name.clone());
            let is_file = entry.kind == Kind::File;
            tree.files.write(entry)?;
            if is_file {
                self.staged.insert(original.into(), tree.path.join(&name));
            }
        }
        tree.entries.insert(name, (replaces, is_folder.then_some(attributes)));
        tree.repositories.extend(harmless.repository.map(|repository| start.join(repository)));
        self.report.set_aside.extend(harmless.top.map(|top| folder.join(&start).join(top)));
        Ok(())
    }

    /// Forgets the batch, and removes the temporary folders.
    pub(crate) fn abandon(&mut self) {
        self.trees.clear();
        self.staged.clear();
        self.deleted.clear();
        self.failures.clear();
        self.staging.clear();
    }

    /// Moves the batch into the user's folders. A later batch replaces the unedited files of one that `is_provisional`.
    ///
    /// # Errors
    /// If some entries can't be written. All the others are.
    pub(crate) fn finish(&mut self, is_provisional: bool) -> anyhow::Result<()> {
        self.staged.clear();
        self.placed.clear();
        self.rules.history.refresh();
        for ((folder, name), sent) in std::mem::take(&mut self.deleted).into_iter().rev() {
            let deleted = self.delete(&folder, &name, sent);
            self.failures.extend(deleted.with_context(|| format!("cannot move {}", folder.join(name).display())).err());
        }
        for (folder, mut tree) in std::mem::take(&mut self.trees) {
            let merged = self.merge_tree(&folder, &mut tree, is_provisional);
            self.failures.extend(merged.with_context(|| cannot_write(&Path::new(".").join(&folder))).err());
            // What is left goes with the temporary folder at the latest.
            let _ = fs::remove_dir_all(&tree.path);
        }
        let mut failures = std::mem::take(&mut self.failures).into_iter();
        match (failures.next(), failures.len()) {
            (None, _) => Ok(()),
            (Some(first), 0) => Err(first),
            (Some(first), more) => Err(anyhow::anyhow!("{first:#}; {more} more could not be written either")),
        }
    }

    fn merge_tree(&mut self, folder: &Path, tree: &mut Tree, is_provisional: bool) -> io::Result<()> {
        for repository in &tree.repositories {
            let staged = tree.path.join(repository);
            // Git refreshes its index even when it only reads.
            if fs::read_dir(&staged).is_ok_and(|all| all.flatten().all(|entry| entry.file_name() == "index")) {
                fs::remove_dir_all(staged)?;
                tree.entries.retain(|name, _| !name.starts_with(repository));
                self.report.set_aside.remove(&folder.join(repository));
                continue;
            }
            let steps = repositories::make_fetchable(&mut tree.files, &staged, repository, folder, &self.name);
            // If that fails, this is no repository, but its files still come home.
            self.report.steps.extend(steps.ok().filter(|steps| !steps.is_empty()));
        }
        if is_provisional {
            tree.apply_logs();
        }
        for (name, _) in tree.entries.iter().filter(|(_, (_, attributes))| is_provisional && attributes.is_none()) {
            self.report.lacks_attributes |= versions::mark_provisional(&tree.path.join(name), self.rules.id).is_err();
        }
        let files = Sink::exact(&Path::new(".").join(folder))?;
        let mut merge = Merge { tree, folder, files, is_provisional, journals: BTreeSet::new() };
        self.merge_contents(&mut merge, Path::new(""), Path::new(""))?;
        merge.files.finish()?;
        self.report.lacks_attributes |= merge.files.lacks_attributes() || merge.tree.files.lacks_attributes();
        Ok(())
    }

    /// Moves the contents of the tree's folder `name` into the user's folder `to`.
    fn merge_contents(&mut self, merge: &mut Merge<'_>, name: &Path, to: &Path) -> io::Result<()> {
        let contents = fs::read_dir(merge.tree.path.join(name))?.map(|entry| entry.map(|entry| entry.file_name()));
        for child in contents.collect::<io::Result<BTreeSet<_>>>()? {
            if merge.journals.contains(&name.join(&child)) {
                continue;
            }
            let to = to.join(&child);
            let put = self.put(merge, &name.join(child), &to);
            self.failures.extend(put.with_context(|| cannot_write(&merge.folder.join(to))).err());
        }
        Ok(())
    }

    /// Moves an entry to the `wanted` path, or beside what must stay there.
    fn put(&mut self, merge: &mut Merge<'_>, name: &Path, wanted: &Path) -> io::Result<()> {
        let tree = merge.tree;
        let from = tree.path.join(name);
        let is_folder = from.symlink_metadata()?.is_dir();
        let (replaces, attributes) = tree.entries.get(name).copied().unwrap_or_default();
        let is_database = sqlite::is_database(&from);
        let journals = |name: &Path| sqlite::journals(name).into_iter().filter(move |_| is_database);
        let present = |name: &Path| {
            Vec::from_iter(journals(name).filter(|journal| merge.folder.join(journal).symlink_metadata().is_ok()))
        };
        let mut to = wanted.to_owned();
        let mut conflicts = 0;
        let verdict = loop {
            let path = merge.folder.join(&to);
            let verdict = self.rules.judge(&from, &path, replaces, merge.is_provisional)?;
            let verdict = match self.rules.with_journals(verdict, merge.folder, &present(&to)) {
                _ if conflicts > 0 && tree.entries.contains_key(&beside(name, &self.suffix, conflicts)) => {
                    Verdict::Stay
                }
                Verdict::Move if conflicts > 0 || self.keep_earlier(merge.folder, &to).is_err() => Verdict::Stay,
                verdict => verdict,
            };
            if verdict != Verdict::Stay {
                break verdict;
            }
            conflicts += 1;
            to = beside(wanted, &self.suffix, conflicts);
        };
        let path = merge.folder.join(&to);
        // SQLite would apply the journals of the old database to the new one.
        for journal in present(&to).iter().filter(|_| verdict != Verdict::Same) {
            if versions::is_own_journal(&merge.folder.join(journal), self.rules.id) {
                self.keep_earlier(merge.folder, journal)?;
            } else {
                fs::remove_file(merge.folder.join(journal))?;
            }
        }
        match verdict {
            Verdict::Same => {}
            Verdict::Merge => {
                // A provider has no say in who can use a folder that the user already has. If the workload has made it read-only,
                // it opens until the merge ends.
                let attributes = attributes.unwrap_or_default();
                let own = path.symlink_metadata()?.mode() & 0o777;
                let mode = attributes.mode.filter(|mode| mode & OWNER != OWNER).map(|_| own);
                merge.set_folder(&to, Attributes { mode, ..attributes })?;
                self.merge_contents(merge, name, &to)?;
            }
            Verdict::Overwrite if versions::continues_provisional(&from, &path, self.rules.id) => {
                versions::append(&from, &path)?
            }
            _ if !is_folder => move_file(&from, &path)?,
            _ => {
                if verdict == Verdict::Overwrite {
                    fs::remove_file(&path)?;
                }
                self.move_folder(merge, name, &to)?;
            }
        }
        if conflicts > 0 && !(merge.is_provisional && verdict == Verdict::Overwrite) {
            self.report.beside.push(path.clone());
        }
        if !is_folder {
            self.placed.push(path);
        }
        for (journal, to) in journals(name).zip(journals(&to)).filter(|(name, _)| tree.entries.contains_key(name)) {
            merge.journals.insert(journal.clone());
            self.put(merge, &journal, &to)?;
        }
        Ok(())
    }

    /// Moves a new folder, which appears whole unless it goes to another file system.
    fn move_folder(&mut self, merge: &mut Merge<'_>, name: &Path, to: &Path) -> io::Result<()> {
        match fs::rename(merge.tree.path.join(name), merge.folder.join(to)) {
            Err(error) if error.kind() == io::ErrorKind::CrossesDevices => {
                fs::create_dir(merge.folder.join(to))?;
                self.merge_contents(merge, name, to)?;
            }
            moved => moved?,
        }
        for (inner, (_, attributes)) in merge.tree.entries.range(name.to_owned()..) {
            let Ok(inner) = inner.strip_prefix(name) else { break };
            let Some(attributes) = *attributes else {
                self.placed.push(merge.folder.join(to).join(inner));
                continue;
            };
            // A later batch must be able to remove it.
            let mode = attributes.mode.map(|mode| if merge.is_provisional { mode | OWNER } else { mode });
            merge.set_folder(&to.join(inner), Attributes { mode, ..attributes })?;
        }
        Ok(())
    }

    fn keep_earlier(&mut self, folder: &Path, name: &Path) -> io::Result<()> {
        self.move_earlier(folder, name).map(|()| self.report.replaced.push(folder.join(name)))
    }

    fn move_earlier(&mut self, folder: &Path, name: &Path) -> io::Result<()> {
        let earlier = match self.report.earlier.entry(folder.to_owned()) {
            btree_map::Entry::Occupied(known) => known.into_mut(),
            btree_map::Entry::Vacant(new) => new.insert(versions::new_earlier(folder)?),
        };
        match (versions::move_to(earlier, folder, name), name.parent().zip(name.file_name())) {
            // The file is on another disk, which gets a folder of its own for earlier versions.
            (Err(error), Some((parent, last)))
                if error.kind() == io::ErrorKind::CrossesDevices && !parent.is_empty() =>
            {
                versions::remove_empty_folders(&earlier.join(parent), folder);
                if !earlier.exists() {
                    self.report.earlier.remove(folder);
                }
                self.move_earlier(&folder.join(parent), last.as_ref())
            }
            (moved, _) => moved,
        }
    }
}

impl Tree {
    /// Makes each database a single file, as far as that is possible.
    fn apply_logs(&mut self) {
        let logged = self.entries.keys().filter_map(|name| Some(sqlite::split(name)?.0.to_owned()));
        for database in BTreeSet::from_iter(logged) {
            let path = self.path.join(&database);
            let applied = sqlite::is_database(&path).then(|| databases::apply_log(&path));
            if let Some(Ok(())) = applied {
                let [_, log, index] = sqlite::journals(&database);
                self.entries.remove(&log);
                self.entries.remove(&index);
            }
        }
    }
}

impl Merge<'_> {
    fn set_folder(&mut self, path: &Path, attributes: Attributes) -> io::Result<()> {
        self.files.create(&tree::Entry { attributes, ..tree::Entry::new(path, Kind::Folder) }, io::empty())
    }
}

impl Report {
    pub(crate) fn notes(&self) -> Vec<String> {
        let earlier = list("to", self.earlier.values(), NAMED).unwrap_or_default();
        let notes = [
            list("moved your earlier version of", &self.replaced, 3).map(|moved| format!("{moved} {earlier}")),
            list("moved the deleted files", &self.deleted, 3).map(|moved| format!("{moved} {earlier}")),
            list(
                "existing files with the same names were kept; the new files were saved beside them:",
                &self.beside,
                3,
            ),
            list("renamed files that your tools would trust, and links that lead outside:", &self.set_aside, NAMED),
            self.lacks_attributes.then(|| "could not set the permissions or timestamps of some files".to_owned()),
        ];
        let steps = self.steps.iter().take(NAMED).flatten().map(|step| step.cell());
        notes.into_iter().flatten().chain(steps).collect()
    }
}

/// Returns whether an error comes from an entry's content, which may be printed while it is read, rather than from the disk.
fn is_unreadable(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::BrokenPipe || error.get_ref().is_some_and(|cause| cause.is::<Unreadable>())
}

pub(crate) fn cannot_write(path: &Path) -> String {
    format!("cannot write {}", path.display())
}

/// Returns a sentence that ends with up to `named` paths; `None` if there are none.
pub(crate) fn list(start: &str, paths: impl IntoIterator<Item = impl AsRef<Path>>, named: usize) -> Option<String> {
    let mut paths = paths.into_iter();
    let mut names: Vec<_> = paths.by_ref().take(named).map(|path| path.as_ref().to_string_lossy().cell()).collect();
    names.extend(Some(paths.count()).filter(|more| *more > 0).map(|more| format!("and {more} more")));
    (!names.is_empty()).then(|| format!("{start} {}", names.join(", ")))
}
