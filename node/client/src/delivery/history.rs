//! Remembers which files a folder had when a workload was submitted, and which ones Tombolo has written since. Any other file is an edit.
//!
//! No time is compared with another, so the clocks of machines and disks may differ. A history only decides which of two versions keeps
//! a name. It is in the user's cache, and without it the new version gets the name.

use std::{
    cell::OnceCell,
    collections::{BTreeMap, BTreeSet, VecDeque},
    ffi::OsString,
    fs::{self, File, Metadata},
    io::{BufRead as _, BufReader, Write as _},
    os::unix::{ffi::OsStrExt as _, fs::MetadataExt as _},
    path::{self, Path, PathBuf},
    time::Duration,
};

use kernel::{Digest, IntentId};
use serde::{Deserialize, Serialize};

use crate::packing::cache_folder;

/// The most files that are noted at once, so that a submission from a huge folder takes no noticeable time.
const MAX_OBSERVED: usize = 20_000;
/// Older histories are removed.
const MAX_AGE: Duration = Duration::from_hours(90 * 24);

/// Stands for a file's kind, size and modification time. Unlike its inode and `ctime`, these stay when it is moved or linked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Mark(u64);

type MarkedFiles = Vec<(OsString, Mark)>;

/// A line of a history's file.
#[derive(Serialize, Deserialize)]
enum Event {
    Submitted {
        id: IntentId,
        /// The jobs that it follows in a chain.
        after: Vec<IntentId>,
    },
    /// All files at and below the `roots` had these marks, except for those in the `skipped` folders.
    Observed {
        roots: Vec<OsString>,
        skipped: Vec<OsString>,
        marks: Vec<Mark>,
    },
    Written {
        batch: Batch,
        files: MarkedFiles,
    },
}

/// Why some files were written.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) enum Batch {
    /// They are the whole result of a successful run, which has written the outputs at these positions.
    Success {
        task: u32,
        run: u64,
        outputs: BTreeSet<usize>,
    },
    Failure {
        task: u32,
    },
    /// A running task has them.
    Preview {
        task: u32,
    },
    Other,
}

/// The history of one workload in one folder.
#[derive(Default)]
pub(crate) struct History {
    path: Option<PathBuf>,
    file: Option<File>,
    /// The workload, if it was submitted here.
    submitted: Option<IntentId>,
    /// Absolute paths.
    roots: BTreeSet<PathBuf>,
    skipped: BTreeSet<PathBuf>,
    before: BTreeSet<Mark>,
    written: BTreeSet<Mark>,
    /// These are by task. A success has its run, and the positions of its outputs.
    successes: BTreeMap<u32, (u64, BTreeSet<usize>, MarkedFiles)>,
    failures: BTreeMap<u32, BTreeMap<PathBuf, Mark>>,
    previews: BTreeMap<u32, BTreeSet<PathBuf>>,
    /// What Tombolo has written for any workload, except for the later jobs of this one's chain.
    delivered: OnceCell<BTreeSet<Mark>>,
}

/// What the history of another workload tells about the files that Tombolo has written.
#[derive(Default)]
struct Deliveries {
    id: Option<IntentId>,
    after: Vec<IntentId>,
    marks: Vec<Mark>,
}

impl Deliveries {
    fn read(path: &Path) -> Self {
        let mut found = Self::default();
        for event in events(path) {
            match event {
                Event::Submitted { id, after } => (found.id, found.after) = (Some(id), after),
                Event::Written { files, .. } => found.marks.extend(files.into_iter().map(|(_, mark)| mark)),
                Event::Observed { .. } => {}
            }
        }
        found
    }
}

impl Mark {
    fn of(file: &Metadata) -> Self {
        let state = [i64::from(file.is_symlink()), file.len().cast_signed(), file.mtime(), file.mtime_nsec()];
        Self(u64::from_le_bytes(tree::digest_of(state.map(i64::to_le_bytes).as_flattened()).as_chunks().0[0]))
    }
}

impl History {
    /// Opens that of a job, whose results go to the current folder.
    pub(crate) fn of_job(id: IntentId) -> Self {
        Self::open(id, &std::env::current_dir().unwrap_or_default())
    }

    /// Opens that of a workload's mounts, whose paths are the same from any folder.
    pub(crate) fn of_mounts(id: IntentId) -> Self {
        Self::open(id, Path::new(""))
    }

    fn open(id: IntentId, place: &Path) -> Self {
        let name = format!("{id}-{:.16}", Digest::of(place.as_os_str().as_bytes()).to_string());
        cache_folder().map(|cache| Self::at(cache.join("results").join(name))).unwrap_or_default()
    }

    pub(crate) fn at(path: PathBuf) -> Self {
        let mut history = Self::default();
        events(&path).for_each(|event| history.apply(event));
        Self { path: Some(path), ..history }
    }

    /// Returns one for which all files at and below a path are edits.
    #[cfg(test)]
    pub(crate) fn of_empty(path: &Path) -> Self {
        Self { roots: [absolute(path)].into(), ..Self::default() }
    }

    /// Notes that the workload has been submitted in this folder.
    pub(crate) fn note_submission(&mut self, id: IntentId, after: &[IntentId]) {
        self.add(Event::Submitted { id, after: after.to_vec() });
        // Listing thousands of histories would slow down a loop of short jobs.
        if rand::random_ratio(1, 32) {
            for entry in self.others() {
                let age = entry.metadata().and_then(|found| found.modified()).ok().and_then(|time| time.elapsed().ok());
                if age.is_some_and(|age| age > MAX_AGE) {
                    let _ = fs::remove_file(entry.path());
                }
            }
        }
    }

    pub(crate) const fn is_submitted(&self) -> bool {
        self.submitted.is_some()
    }

    /// Notes the files at those of these paths that it doesn't know yet.
    pub(crate) fn observe_new(&mut self, paths: impl IntoIterator<Item = PathBuf>) {
        let new = Vec::from_iter(paths.into_iter().filter(|path| !self.is_observed(&absolute(path))));
        self.observe(new);
    }

    /// Notes the files at and below some paths, which are then no edits. It passes over hidden folders and caches.
    pub(crate) fn observe(&mut self, paths: impl IntoIterator<Item = PathBuf>) {
        let roots = Vec::from_iter(paths.into_iter().map(|path| absolute(&path)));
        if roots.is_empty() {
            return;
        }
        let mut marks = Vec::new();
        let mut skipped = Vec::new();
        let mut folders = VecDeque::new();
        for root in &roots {
            marks.extend(root.symlink_metadata().map(|file| Mark::of(&file)));
            folders.extend(root.is_dir().then(|| root.clone()));
        }
        while let Some(folder) = folders.pop_front() {
            let entries = fs::read_dir(&folder).into_iter().flatten().flatten();
            for entry in entries.take(MAX_OBSERVED.saturating_sub(marks.len())) {
                let Ok(file) = entry.metadata() else { continue };
                marks.push(Mark::of(&file));
                let is_hidden = entry.file_name().as_bytes().starts_with(b".");
                if file.is_dir() && (is_hidden || worker::is_cache(&entry.path())) {
                    skipped.push(entry.path());
                } else if file.is_dir() {
                    folders.push_back(entry.path());
                }
            }
            if marks.len() >= MAX_OBSERVED {
                skipped.extend(folders.drain(..).chain([folder]));
            }
        }
        let names = |paths: Vec<PathBuf>| paths.into_iter().map(OsString::from).collect();
        self.add(Event::Observed { roots: names(roots), skipped: names(skipped), marks });
    }

    /// Notes the files that a batch has put in place.
    pub(crate) fn note_written(&mut self, batch: Batch, paths: Vec<PathBuf>) {
        let marked = |path: PathBuf| Some((Mark::of(&path.symlink_metadata().ok()?), path));
        let files = paths.into_iter().filter_map(marked).map(|(mark, path)| (path.into(), mark)).collect();
        self.add(Event::Written { batch, files });
    }

    /// Returns whether a file must keep its name: the user has written it since the submission, or it is a result of this workload
    /// or of a later job in its chain.
    pub(crate) fn is_recent(&self, path: &Path, file: &Metadata) -> bool {
        let mark = Mark::of(file);
        if file.is_dir() || self.before.contains(&mark) {
            return false;
        }
        let path = absolute(path);
        let is_skipped = path.ancestors().any(|above| self.skipped.contains(above));
        self.written.contains(&mark) || self.is_observed(&path) && !is_skipped && !self.delivered().contains(&mark)
    }

    fn is_observed(&self, path: &Path) -> bool {
        // The parents of `a/../b` don't contain it.
        let mut parents = path.ancestors().take_while(|above| above.file_name().is_some());
        parents.any(|above| self.roots.contains(above))
    }

    /// Returns whether a file was there before, and isn't among the results.
    pub(crate) fn is_older(&self, file: &Metadata) -> bool {
        self.before.contains(&Mark::of(file)) && !self.written.contains(&Mark::of(file))
    }

    pub(crate) fn has_successes(&self) -> bool {
        !self.successes.is_empty()
    }

    /// Returns the run in which a task has succeeded and the positions of its outputs, if its files are still as they were written.
    pub(crate) fn intact(&self, task: u32) -> Option<(u64, &BTreeSet<usize>)> {
        let (run, outputs, files) = self.successes.get(&task)?;
        let is_intact =
            |(path, mark): &(OsString, Mark)| fs::symlink_metadata(path).is_ok_and(|file| Mark::of(&file) == *mark);
        files.iter().all(is_intact).then_some((*run, outputs))
    }

    /// Returns the files that were written while a task ran, until its result is.
    pub(crate) fn previewed(&self, task: u32) -> BTreeSet<PathBuf> {
        self.previews.get(&task).cloned().unwrap_or_default()
    }

    /// Returns the files that were written for a task's unsuccessful runs, until it succeeds.
    pub(crate) fn failed(&self, task: u32) -> impl Iterator<Item = PathBuf> {
        self.failures.get(&task).into_iter().flat_map(BTreeMap::keys).cloned()
    }

    /// Returns those of these files that the user has changed.
    pub(crate) fn edited_failures(&self, task: u32) -> Vec<&PathBuf> {
        let is_edited = |path: &Path, mark| path.symlink_metadata().is_ok_and(|file| Mark::of(&file) != mark);
        let files = self.failures.get(&task).into_iter().flatten();
        files.filter(|(path, mark)| is_edited(path, **mark)).map(|(path, _)| path).collect()
    }

    fn delivered(&self) -> &BTreeSet<Mark> {
        self.delivered.get_or_init(|| {
            let mut all = Vec::from_iter(self.others().map(|entry| Deliveries::read(&entry.path())));
            let mut chain = Vec::from_iter(self.submitted);
            while let Some(id) = chain.pop() {
                chain.extend(all.extract_if(.., |other| other.after.contains(&id)).filter_map(|later| later.id));
            }
            all.into_iter().flat_map(|other| other.marks).collect()
        })
    }

    /// Makes the next question read again what other commands have written.
    pub(crate) fn refresh(&mut self) {
        self.delivered.take();
    }

    fn others(&self) -> impl Iterator<Item = fs::DirEntry> + use<> {
        self.path.as_ref().and_then(|path| fs::read_dir(path.parent()?).ok()).into_iter().flatten().flatten()
    }

    fn add(&mut self, event: Event) {
        if self.file.is_none()
            && let Some(path) = &self.path
        {
            let _ = fs::create_dir_all(path.parent().unwrap_or(path));
            self.file = File::options().append(true).create(true).open(path).ok();
        }
        if let (Some(file), Ok(line)) = (&mut self.file, serde_json::to_vec(&event)) {
            // One write, since other commands may append too. The line break comes first, in case the last line is incomplete.
            let _ = file.write_all(&[b"\n", &line[..]].concat());
        }
        self.apply(event);
    }

    fn apply(&mut self, event: Event) {
        match event {
            Event::Submitted { id, .. } => self.submitted = Some(id),
            Event::Observed { roots, skipped, marks } => {
                self.roots.extend(roots.into_iter().map(PathBuf::from));
                self.skipped.extend(skipped.into_iter().map(PathBuf::from));
                self.before.extend(marks);
            }
            Event::Written { batch, files } => {
                self.written.extend(files.iter().map(|(_, mark)| *mark));
                match batch {
                    Batch::Success { task, run, outputs } => {
                        self.previews.remove(&task);
                        self.failures.remove(&task);
                        self.successes.insert(task, (run, outputs, files));
                    }
                    Batch::Failure { task } => {
                        self.previews.remove(&task);
                        let files = files.into_iter().map(|(path, mark)| (path.into(), mark));
                        self.failures.entry(task).or_default().extend(files);
                    }
                    Batch::Preview { task } => {
                        let paths = BTreeSet::from_iter(files.into_iter().map(|(path, _)| PathBuf::from(path)));
                        self.failures.entry(task).or_default().retain(|path, _| !paths.contains(path));
                        self.previews.entry(task).or_default().extend(paths);
                    }
                    Batch::Other => {}
                }
            }
        }
    }
}

fn events(path: &Path) -> impl Iterator<Item = Event> + use<> {
    let lines = File::open(path).into_iter().flat_map(|file| BufReader::new(file).split(b'\n').map_while(Result::ok));
    lines.filter_map(|line| serde_json::from_slice(&line).ok())
}

fn absolute(path: &Path) -> PathBuf {
    path::absolute(Path::new(".").join(path)).unwrap_or_default()
}
