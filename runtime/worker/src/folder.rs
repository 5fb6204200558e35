//! The working folder: unpacks the input, and finds the files that a task has written.

use std::{
    collections::{BTreeMap, BTreeSet},
    ffi::OsString,
    fs,
    hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher},
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use kernel::Digest;
use parking_lot::Mutex;
use rustix::fs::FileType;
use serde::{Deserialize, Serialize};
use tree::{Kind, Root};

use crate::{
    Settings, clock,
    disk::{empty, make_readable},
    input::{self, Extent},
    listing::{self, Listing, Stamp, add, contents, everything},
    originals::Originals,
    sqlite, sudo,
    wanted::{Wanted, is_cache},
};

/// What a task has left in the wanted parts of the working folder.
#[derive(Default)]
pub(crate) struct Written {
    /// What comes back, and whether the next task can do without it.
    pub(crate) files: BTreeMap<PathBuf, bool>,
    /// The digests of the input files and links that these replace.
    pub(crate) replaced: BTreeMap<PathBuf, Digest>,
    /// The digests of the input files and links that are gone, and `None` for such folders.
    pub(crate) deleted: BTreeMap<PathBuf, Option<Digest>>,
    /// New caches, which only come back if they are named.
    pub(crate) caches: Vec<PathBuf>,
    /// Whether collecting them has changed owners or permissions.
    pub(crate) was_unlocked: bool,
}

/// How the working folder differs from its state after the setup, apart from caches.
#[derive(Default, Clone, PartialEq, Eq)]
pub(crate) struct Changes {
    pub(crate) outputs: Listing,
    /// All other new or edited files.
    pub(crate) scratch: Listing,
    pub(crate) deleted: Vec<PathBuf>,
}

/// The size and the digest of an input file. A link has no digest.
pub(crate) type InputVersion = (u64, Option<Digest>);

/// What another process needs to tell which input files a task has replaced.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Origins {
    #[serde(rename = "archives")]
    sources: Vec<PathBuf>,
    unseen: Vec<OsString>,
}

/// The working folder of a slot.
#[derive(Clone)]
pub(crate) struct Folder {
    pub(crate) path: PathBuf,
    sources: Vec<PathBuf>,
    /// If it is the image's own folder: the folders in it that are none of a task's business.
    foreign: Option<BTreeSet<PathBuf>>,
    /// The scattered files of the running task, whose archive is the last source.
    own: Option<Vec<PathBuf>>,
    wanted: Vec<Wanted>,
    /// The folders that exist when a task starts.
    created: Vec<PathBuf>,
    /// All files before the setup.
    unpacked: Listing,
    originals: Arc<Mutex<Originals>>,
    /// The wanted files before the task.
    before: Listing,
    /// The paths at and below which the folder may differ from `before`. The empty path stands for all of it.
    touched: BTreeSet<PathBuf>,
    /// What was created for the running task, and so isn't part of the slot's baseline.
    added: BTreeSet<PathBuf>,
    /// All files before the first task since the setup, except the contents of caches.
    initial: Option<Listing>,
    /// The wanted parts of the input that `initial` lacks.
    gone_since_setup: Vec<PathBuf>,
    /// The start of the task, in milliseconds since 1970.
    started: i64,
}

impl Folder {
    /// Unpacks the input into a new folder; `None` if the job has no files, and runs in the folder of its image.
    pub(crate) fn create(path: PathBuf, input: &Path, out: &[String], command: &[String]) -> io::Result<Option<Self>> {
        let sources = input::sources(input);
        if sources.is_empty() && out.is_empty() {
            return Ok(None);
        }
        empty(&path)?;
        input::unpack(&sources, &path)?;
        let folder = Self { sources, ..Self::unlisted(path, out, command) };
        Ok(Some(Self { unpacked: contents(&folder.path), ..folder }))
    }

    /// Returns the folder in which an image starts its programs. All that a task writes there is scratch files.
    pub(crate) fn of_image(path: PathBuf) -> Self {
        let mounts = fs::read_to_string("/proc/self/mounts").unwrap_or_default();
        let mut foreign =
            BTreeSet::from_iter(mounts.lines().filter_map(|line| line.split(' ').nth(1)).map(PathBuf::from));
        if path.parent().is_none() {
            foreign.extend(fs::read_dir(&path).into_iter().flatten().flatten().map(|entry| entry.path()));
        }
        foreign.retain(|folder| !path.starts_with(folder));
        Self { foreign: Some(foreign), wanted: Vec::new(), ..Self::unlisted(path, &[], &[]) }
    }

    pub(crate) const fn is_of_image(&self) -> bool {
        self.foreign.is_some()
    }

    /// Returns whether a task's changes to it are undone before the next one.
    pub(crate) fn is_reset(&self, settings: &Settings) -> bool {
        !settings.shares_folder && self.path.parent().is_some()
    }

    /// Opens the folder that a killed worker has left. Files count as written unless they have one of these fingerprints.
    pub(crate) fn reopen(path: PathBuf, out: &[String], fingerprints: Vec<u64>, origins: Origins) -> Self {
        let fingerprints = BTreeSet::from_iter(fingerprints);
        let mut folder = Self { sources: origins.sources, ..Self::unlisted(path, out, &[]) };
        folder.originals.lock().unseen.extend(origins.unseen.into_iter().map(PathBuf::from));
        // Only the kinds and sizes of the input's files are still known.
        let members = input::members(&folder.sources).unwrap_or_default();
        folder.unpacked = members.into_iter().map(|(entry, _)| (entry.path.clone(), Stamp::of_kind(&entry))).collect();
        folder.before = folder.list(&everything());
        folder.before.retain(|name, stamp| fingerprints.contains(&fingerprint((name, stamp))));
        folder.unpacked.extend(folder.before.clone());
        folder.initial = Some(folder.unpacked.clone());
        folder
    }

    pub(crate) fn origins(&self) -> Origins {
        let unseen = self.originals.lock().unseen.iter().chain(&self.gone_since_setup).map(OsString::from).collect();
        Origins { sources: self.sources.clone(), unseen }
    }

    fn unlisted(path: PathBuf, out: &[String], command: &[String]) -> Self {
        let (mut wanted, created): (Vec<_>, Vec<_>) = out.iter().map(|text| Wanted::read(text, command)).unzip();
        // New files are never lost, even if nobody has asked for them.
        wanted.extend(out.is_empty().then_some(Wanted::All));
        let created = created.into_iter().flatten().collect();
        Self {
            path,
            sources: Vec::new(),
            foreign: None,
            own: None,
            wanted,
            created,
            unpacked: Listing::new(),
            before: Listing::new(),
            touched: everything(),
            added: BTreeSet::new(),
            initial: None,
            gone_since_setup: Vec::new(),
            started: 0,
            originals: Arc::default(),
        }
    }

    /// Returns a hash of the name and metadata of each file that only comes back if the task changes it.
    pub(crate) fn fingerprints(&self, is_reset: bool) -> Vec<u64> {
        let kept = self.before.iter().filter(|(name, stamp)| !(is_reset && self.is_output_of_setup(name, **stamp)));
        kept.map(fingerprint).collect()
    }

    /// Returns where the input has each file.
    pub(crate) fn input(&self) -> io::Result<BTreeMap<OsString, Extent>> {
        let mut members = input::members(&self.sources)?;
        members.retain(|(entry, _)| matches!(entry.kind, Kind::File | Kind::HardLink(_)));
        Ok(members.into_iter().map(|(entry, extent)| (self.path.join(entry.path).into(), extent)).collect())
    }

    /// Adds scattered files to the input, until the folder is cleared.
    fn add_own(&mut self, archive: &Path) -> io::Result<()> {
        let names: Vec<_> = input::members(&[archive])?.into_iter().map(|(entry, _)| entry.path).collect();
        self.added.extend(names.iter().map(|name| first_missing(&self.path, name).to_owned()));
        let names = self.own.insert(names);
        self.sources.push(archive.to_owned());
        self.originals = Arc::default();
        keeping_times(&self.path, names, || input::unpack(&[archive], &self.path))?;
        for name in &*names {
            let stamp = listing::stamp(&self.path.join(name)).ok_or(io::ErrorKind::NotFound)?;
            for listing in self.initial.iter_mut().chain([&mut self.unpacked]) {
                listing.insert(name.clone(), stamp);
            }
        }
        Ok(())
    }

    /// Unpacks a task's `own` archive, creates the wanted folders, and notes the files that are there before the task.
    pub(crate) fn prepare(&mut self, own: Option<&Path>) -> io::Result<()> {
        let mut touched = std::mem::replace(&mut self.touched, everything());
        self.added.clear();
        own.map_or(Ok(()), |archive| self.add_own(archive))?;
        self.originals.lock().unseen.clear();
        for folder in &self.created {
            if fs::symlink_metadata(self.path.join(folder)).is_err() {
                self.added.insert(first_missing(&self.path, folder).to_owned());
                fs::create_dir_all(self.path.join(folder))?;
            }
        }

        touched.extend(self.added.iter().cloned());
        let mut listing = self.list(&touched);
        for part in &touched {
            listing::remove_below(&mut self.before, part);
        }
        self.before.append(&mut listing);
        if self.initial.is_none() {
            self.initial = Some(self.list_without_caches(&everything()));
            let gone = self.unpacked.keys().filter(|name| self.is_wanted(name) && !self.had(name));
            self.gone_since_setup = gone.cloned().collect();
        }
        self.started = clock::time().0.cast_signed();
        Ok(())
    }

    /// Notes that an ended task has changed nothing but these absolute paths, and that nothing else will change before the next one.
    /// Neither its results nor the next task then need a walk through the whole folder.
    pub(crate) fn note_changes(&mut self, changes: &[PathBuf]) {
        let inside = changes.iter().filter_map(|path| path.strip_prefix(&self.path).ok());
        // A named path may lead through a link, so its files can have changed under other names.
        let named = self.wanted.iter().filter_map(Wanted::path);
        self.touched = inside.chain(named).map(Path::to_owned).chain(self.added.iter().cloned()).collect();

        let databases = self.touched.iter().map(|name| sqlite::split(name).map_or(&**name, |(database, _)| database));
        let companions = databases.flat_map(|database| sqlite::journals(database).into_iter().chain([database.into()]));
        let companions: Vec<_> = companions.filter(|name| self.before.contains_key(name)).collect();
        self.touched.extend(companions);
    }

    /// Notes that the setup is about to run.
    pub(crate) fn forget_setup(&mut self) {
        self.touched = everything();
        self.initial = None;
        self.gone_since_setup.clear();
    }

    /// Returns whether a path existed after the setup.
    pub(crate) fn had(&self, name: &Path) -> bool {
        self.initial.as_ref().is_some_and(|initial| initial.contains_key(name))
    }

    pub(crate) fn is_new_output(&self, name: &Path) -> bool {
        !self.before.contains_key(name)
    }

    /// Returns the stamp and the digest of the input file or link that the task has found at a path.
    fn original(&self, name: &Path) -> Option<(&Stamp, Option<Digest>)> {
        let stamp = self.unpacked.get(name).filter(|stamp| stamp.modified.is_some())?;
        let mut originals = self.originals.lock();
        (!originals.unseen.contains(name)).then(|| (stamp, originals.digest(&self.sources, name).ok()))
    }

    pub(crate) fn input_version(&self, name: &Path) -> Option<InputVersion> {
        let (stamp, digest) = self.original(name)?;
        Some((stamp.size, digest.filter(|_| FileType::from_raw_mode(stamp.mode) != FileType::Symlink)))
    }

    /// Notes that a checkpoint has replaced these input files before the task could see them.
    pub(crate) fn note_unseen(&self, names: &[PathBuf]) {
        self.originals.lock().unseen.extend(names.iter().cloned());
    }

    pub(crate) fn stamp(&self, name: &Path) -> Option<Stamp> {
        listing::stamp(&self.path.join(name))
    }

    pub(crate) fn changes(&self) -> Changes {
        let Some(initial) = &self.initial else { return Changes::default() };
        let written = self.written(false).files.into_keys();
        let outputs: Listing = written.filter_map(|name| self.stamp(&name).map(|stamp| (name, stamp))).collect();
        let mut scratch = self.list_without_caches(&self.touched);
        let is_gone = |name: &&PathBuf| !scratch.contains_key(*name) && self.stamp(name).is_none();
        let touched = self.touched.iter().flat_map(|part| listing::below(initial, part));
        let deleted = Vec::from_iter(BTreeSet::from_iter(touched.filter(is_gone).cloned()));
        scratch.retain(|name, now| {
            let is_same = initial.get(name).is_some_and(|old| self.is_untouched(old, now));
            !(is_same || outputs.contains_key(name) || now.modified.is_none() && is_cache(&self.path.join(name)))
        });
        Changes { outputs, scratch, deleted }
    }

    /// Returns whether a file is unchanged, or was only restored before this task.
    fn is_untouched(&self, old: &Stamp, now: &Stamp) -> bool {
        let is_older = now.changed.is_some_and(|(seconds, nanos)| seconds * 1000 + nanos / 1_000_000 <= self.started);
        old == now || is_older && *old == Stamp { changed: old.changed, ..*now }
    }

    fn list_without_caches(&self, parts: &BTreeSet<PathBuf>) -> Listing {
        let is_foreign = |folder: &Path| self.foreign.as_ref().is_some_and(|foreign| foreign.contains(folder));
        listing::of_parts(&self.path, parts, &|folder| is_foreign(folder) || folder != self.path && is_cache(folder))
    }

    /// Lists the named paths, and the other wanted files at and below some paths.
    fn list(&self, parts: &BTreeSet<PathBuf>) -> Listing {
        let mut listing = Listing::new();
        let is_matched = |name: &Path| {
            self.wanted.iter().any(|wanted| matches!(wanted, Wanted::Pattern(pattern) if pattern.is_match(name)))
        };
        if self.wanted.iter().any(|wanted| matches!(wanted, Wanted::Pattern(_))) {
            // A pattern may name the output of a compiler, which is marked as a cache.
            listing = listing::of_parts(&self.path, parts, &|_| false);
            listing.retain(|name, stamp| stamp.modified.is_some() && is_matched(name));
        }
        for wanted in &self.wanted {
            match wanted {
                Wanted::All => listing.append(&mut listing::of_parts(&self.path, parts, &|it| self.is_new_cache(it))),
                Wanted::Path(path) => add(&self.path, path, &|_| false, &mut listing),
                Wanted::Pattern(_) => {}
            }
        }
        let is_database = |name: &&PathBuf| {
            !name.parent().is_some_and(|folder| self.is_wanted(folder)) && sqlite::is_database(&self.path.join(name))
        };
        for journal in Vec::from_iter(listing.keys().filter(is_database).flat_map(|name| sqlite::journals(name))) {
            add(&self.path, &journal, &|_| true, &mut listing);
        }
        listing
    }

    /// Returns whether a folder is a cache that isn't part of the input. One that the user has sent may hold their work.
    fn is_new_cache(&self, folder: &Path) -> bool {
        !folder.strip_prefix(&self.path).is_ok_and(|name| self.unpacked.contains_key(name)) && is_cache(folder)
    }

    pub(crate) fn is_named(&self, name: &Path) -> bool {
        self.wanted.iter().filter_map(Wanted::path).any(|path| name.starts_with(path))
    }

    fn is_wanted(&self, name: &Path) -> bool {
        self.wanted.iter().any(|wanted| match wanted {
            Wanted::All => true,
            Wanted::Pattern(pattern) => pattern.is_match(name),
            Wanted::Path(path) => name.starts_with(path),
        })
    }

    /// Returns the wanted parts of the input that the task has deleted.
    fn deleted(&self) -> BTreeMap<PathBuf, Option<Digest>> {
        let is_gone = |name: &Path, before: &Stamp| match self.path.join(name).symlink_metadata() {
            // A folder has to make room for whatever has taken its place.
            Ok(now) => before.modified.is_none() && !now.is_dir(),
            Err(error) => matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory),
        };
        let known = self.unpacked.iter().filter(|(name, _)| self.is_wanted(name) && self.had(name));
        let gone = known.filter(|(name, stamp)| is_gone(name, stamp));
        let sent =
            |name, stamp: &Stamp| if stamp.modified.is_some() { self.original(name)?.1.map(Some) } else { Some(None) };
        gone.filter_map(|(name, stamp)| Some((name.clone(), sent(name, stamp)?))).collect()
    }

    fn is_output_of_setup(&self, name: &PathBuf, stamp: Stamp) -> bool {
        // A reset may have restored the file.
        let is_input = |unpacked: &Stamp| *unpacked == Stamp { changed: unpacked.changed, ..stamp };
        self.is_named(name) && !self.unpacked.get(name).is_some_and(is_input) && !self.created.contains(name)
    }

    /// Returns what an ended task has [written](Self::written), after taking over the files that it wrote as another user, and
    /// making them readable. What it has deleted only matters if it `is_alone` in its job.
    pub(crate) fn collect(&self, is_reset: bool, is_alone: bool) -> Written {
        let mut written = self.written(is_reset);
        let disposable = written.files.iter().filter(|(_, may_move)| **may_move).map(|(name, _)| self.path.join(name));
        if sudo::take_trees(disposable) {
            written = Written { was_unlocked: true, ..self.written(is_reset) };
        }
        // Each round looks one level deeper into folders that were closed.
        while written.files.keys().filter(|name| make_readable(&self.path.join(name))).count() > 0 {
            written = Written { was_unlocked: true, ..self.written(is_reset) };
        }
        let replaced = written.files.keys().filter_map(|name| Some((name.clone(), self.original(name)?.1?)));
        written.replaced = replaced.collect();
        if is_alone {
            written.deleted = self.deleted();
        }
        written
    }

    /// Returns the wanted files that are new or changed. If the folder `is_reset` between tasks, named paths include what the
    /// setup has put there.
    pub(crate) fn written(&self, is_reset: bool) -> Written {
        let mut written = Written::default();
        let listing = self.list(&self.touched);
        let journals = listing.iter().filter_map(|(name, stamp)| Some((sqlite::split(name)?, name, stamp)));
        // A database and its journals only fit together as they were at one moment, so they come back together.
        for ((database, suffix), name, stamp) in journals.filter(|(_, name, _)| sqlite::owns(&self.path.join(name))) {
            let has_data = stamp.size > 0 && suffix != "-shm";
            let has_changed = |name: &Path| self.before.get(name) != listing.get(name);
            if has_data && listing.contains_key(database) && (has_changed(name) || has_changed(database)) {
                written.files.extend([(database.to_owned(), false), (name.clone(), false)]);
            }
        }
        for (name, stamp) in listing {
            let before = self.before.get(&name);
            let is_named = self.is_named(&name);
            let is_changed = before != Some(&stamp);
            if is_changed && !is_named && stamp.modified.is_none() && self.is_new_cache(&self.path.join(&name)) {
                written.caches.extend((!name.ends_with("__pycache__")).then_some(name));
            } else if is_changed || is_reset && self.is_output_of_setup(&name, stamp) {
                written.files.insert(name, before.is_none() || is_reset && is_changed);
            }
        }
        let above = written.files.keys().flat_map(|name| name.ancestors().skip(1)).filter(|name| self.is_named(name));
        let above: BTreeSet<_> = above.map(Path::to_owned).collect();
        written.files.extend(above.into_iter().map(|folder| (folder, false)));
        written
    }

    /// Removes the new ones of these files, once they are packed, and the task's scattered files.
    pub(crate) fn clear(&mut self, written: &Written) {
        if let Some(names) = self.own.take() {
            self.sources.pop();
            for listing in self.initial.iter_mut().chain([&mut self.unpacked]) {
                for name in &names {
                    listing.remove(name);
                }
            }
            keeping_times(&self.path, &names, || {
                for name in &names {
                    // The task may have deleted it. Any other failure shows when the folder is reset.
                    let _ = fs::remove_file(self.path.join(name));
                }
            });
        }
        for relative in written.files.keys().rev().filter(|path| !self.before.contains_key(*path)) {
            let path = self.path.join(relative);
            // A folder stays if it has files that nobody wants.
            let _ = fs::remove_file(&path).or_else(|_| fs::remove_dir(&path));
        }
    }
}

/// Adds or removes these files below `top`, and leaves the times of their folders as they were.
fn keeping_times<T>(top: &Path, names: &[PathBuf], change: impl FnOnce() -> T) -> T {
    let folders = BTreeSet::from_iter(names.iter().filter_map(|name| name.parent()));
    let time_of = |folder| Some((folder, top.join(folder).symlink_metadata().ok()?.modified().ok()?));
    let times = Vec::from_iter(folders.into_iter().filter_map(time_of));
    let result = change();
    let Ok(mut root) = Root::open(top) else { return result };
    for (folder, time) in times {
        // An earlier task may have given the folder to another user.
        let _ = root.folder(folder).and_then(|opened| opened.set_modified(time));
    }
    result
}

fn fingerprint(file: (&PathBuf, &Stamp)) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(file)
}

/// Returns the first folder on the way to a path that doesn't exist yet, or else that path.
fn first_missing<'a>(root: &Path, name: &'a Path) -> &'a Path {
    name.ancestors().take_while(|above| root.join(above).symlink_metadata().is_err()).last().unwrap_or(name)
}
