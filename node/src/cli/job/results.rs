//! Writes the files of results into the user's folders: nothing half written, nothing of two attempts mixed, and none of the user's
//! changes lost.

use std::{
    collections::BTreeMap,
    fs::{self, File, Permissions},
    io::{self, BufReader, Read},
    os::unix::fs::{PermissionsExt as _, symlink},
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};

use anyhow::Context as _;
use daemon::api::schema::TaskResult;
use kernel::{IntentId, Time};
use tar::EntryType;
use tempfile::{Builder, TempDir};

use super::{
    claim,
    destinations::{Destination, Destinations, TABLE, is_plain},
    table,
};

/// The start of the names of files that are being written.
const TEMPORARY: &str = ".tombolo-";

/// The content of an entry in an archive.
pub(super) enum Content<'a> {
    File { bytes: &'a mut dyn Read, is_executable: bool },
    Folder,
    Link(PathBuf),
}

impl<'a> Content<'a> {
    /// Returns `None` for special files, and for links that may lead out.
    pub(super) fn of<R: Read>(entry: &'a mut tar::Entry<'_, R>) -> io::Result<Option<Self>> {
        Ok(match entry.header().entry_type() {
            EntryType::Regular => Some(Self::File { is_executable: entry.header().mode()? & 0o100 != 0, bytes: entry }),
            EntryType::Directory => Some(Self::Folder),
            EntryType::Symlink => {
                entry.link_name()?.filter(|target| is_plain(target)).map(|target| Self::Link(target.into_owned()))
            }
            _ => None,
        })
    }
}

/// Writes the results of one job.
pub(super) struct Writer {
    pub(super) destinations: Destinations,
    job: String,
    /// Files that have changed since then are the user's, or those of this job.
    began: SystemTime,
    id: IntentId,
    count: u32,
    /// Whether it has claimed the job's folders.
    has_claimed: bool,
    /// The folders to which it has moved the results of earlier jobs.
    pub(super) aside: Vec<PathBuf>,
    /// The folders of the present task: each with the one that will replace it, unless its files are added one by one.
    staged: BTreeMap<PathBuf, Option<TempDir>>,
    /// The line of each task in the table.
    lines: BTreeMap<u32, String>,
    /// The files that went beside others with their name.
    pub(super) beside: Vec<PathBuf>,
}

impl Writer {
    pub(super) fn new(destinations: Destinations, job: String, id: IntentId, count: u32, began: Time) -> Self {
        Self {
            destinations,
            job,
            began: system_time(began),
            id,
            count,
            has_claimed: false,
            aside: Vec::new(),
            staged: BTreeMap::new(),
            lines: BTreeMap::new(),
            beside: Vec::new(),
        }
    }

    /// Returns whether a file, or anything in a folder, has changed since the start of the job.
    fn is_recent(&self, path: &Path) -> bool {
        let Ok(metadata) = fs::symlink_metadata(path) else { return false };
        let mut inside = metadata.is_dir().then(|| fs::read_dir(path)).into_iter().flatten().flatten().flatten();
        metadata.modified().is_ok_and(|time| time >= self.began) || inside.any(|entry| self.is_recent(&entry.path()))
    }

    /// Returns whether a new result of a task takes the place of its folder. Otherwise its files are added to that.
    fn replaces(&self, folder: &Path, has_failed: bool) -> bool {
        has_failed && self.is_recent(folder) || !folder.exists()
    }

    /// Makes sure that the folders for the next result hold no results of another job.
    pub(super) fn begin(&mut self) -> anyhow::Result<()> {
        let listed = self.destinations.main().filter(|_| !self.has_claimed).and_then(|main| claim::last_listed(&main));
        for (folder, is_numbered) in self.destinations.roots() {
            let shown = folder.display();
            if self.has_claimed {
                let is_mixed = is_numbered && claim::is_taken(&folder, self.id);
                anyhow::ensure!(!is_mixed, "another job is now writing to {shown}: fetch this one in another folder");
            } else {
                let claimed = claim::claim(&folder, self.id, if is_numbered { self.count } else { 0 }, listed);
                self.aside.extend(claimed.with_context(|| format!("cannot prepare {shown} for the results"))?);
            }
        }
        self.has_claimed = true;
        Ok(())
    }

    /// Writes one entry of a task's result.
    pub(super) fn write(&mut self, result: &TaskResult, to: &Destination, content: Content<'_>) -> anyhow::Result<()> {
        if result.attempt > 1 && self.destinations.main().is_none() {
            // The files of the attempts before are not the user's.
            self.began = self.began.max(system_time(result.started_at));
        }
        let writing = || {
            if to.is_own && !self.staged.contains_key(&to.folder) {
                let parent = parent(&to.folder);
                fs::create_dir_all(parent)?;
                let is_kept = !self.replaces(&to.folder, result.failure.is_some());
                let staging =
                    || Builder::new().prefix(TEMPORARY).permissions(Permissions::from_mode(0o777)).tempdir_in(parent);
                self.staged.insert(to.folder.clone(), (!is_kept).then(staging).transpose()?);
            }
            let staging = self.staged.get(&to.folder).and_then(Option::as_ref);
            let path = staging.map_or(&*to.folder, TempDir::path).join(&to.name);
            self.put(&path, content, to.replaces, result.task)
        };
        writing().with_context(|| format!("cannot write {}", to.folder.join(&to.name).display()))
    }

    fn put(&mut self, path: &Path, content: Content<'_>, replaces: bool, task: u32) -> io::Result<()> {
        fs::create_dir_all(parent(path))?;
        let exists = fs::symlink_metadata(path).is_ok();
        let (bytes, is_executable) = match content {
            Content::Folder | Content::Link(_) if exists => return Ok(()),
            Content::Folder => return fs::create_dir(path),
            Content::Link(target) => return symlink(target, path),
            Content::File { bytes, is_executable } => (bytes, is_executable),
        };
        let mode = Permissions::from_mode(if is_executable { 0o777 } else { 0o666 });
        let mut file = Builder::new().prefix(TEMPORARY).permissions(mode).tempfile_in(parent(path))?;
        io::copy(&mut BufReader::with_capacity(256 << 10, bytes), &mut file)?;
        let mut path = path.to_owned();
        if exists && (!replaces || self.is_recent(&path) || path.is_dir()) {
            if is_same(file.path(), &path) {
                return Ok(());
            }
            let number = if self.destinations.main().is_some() { format!("-{task}") } else { String::new() };
            path.as_mut_os_string().push(format!(".{}{number}", self.job));
            self.beside.push(path.clone());
        }
        file.persist(path).map(drop).map_err(|error| error.error)
    }

    /// Forgets a result that could not be read to its end.
    pub(super) fn abandon(&mut self) {
        self.staged.clear();
    }

    /// Moves the folders of a task to their places, and removes those of its earlier attempts.
    pub(super) fn finish(&mut self, result: &TaskResult) -> anyhow::Result<()> {
        if self.destinations.main().is_none() {
            return Ok(());
        }
        let kinds = [Some(true), result.failure.is_none().then_some(false)].into_iter().flatten();
        let folders = kinds
            .flat_map(|has_failed| self.destinations.folders(result.task, has_failed).map(move |it| (it, has_failed)));
        for (folder, _) in folders.filter(|(folder, has_failed)| folder.is_dir() && self.replaces(folder, *has_failed))
        {
            // Nobody sees a part of it.
            let removing = || {
                let trash = Builder::new().prefix(TEMPORARY).tempdir_in(parent(&folder))?;
                fs::rename(&folder, trash.path().join("old")).and_then(|()| trash.close())
            };
            removing().with_context(|| format!("cannot remove {}", folder.display()))?;
        }
        for (folder, staging) in std::mem::take(&mut self.staged) {
            let Some(staging) = staging else { continue };
            fs::rename(staging.path(), &folder).with_context(|| format!("cannot write {}", folder.display()))?;
        }
        self.lines.insert(result.task, table::line(result));
        Ok(())
    }

    /// Writes the table of a job with many tasks.
    pub(super) fn write_table(&self) -> anyhow::Result<()> {
        let Some(folder) =
            self.destinations.main().filter(|it| !self.lines.is_empty() && !claim::is_taken(it, self.id))
        else {
            return Ok(());
        };
        for failed in self.destinations.folders(1, true) {
            // It stays while it has a task.
            let _ = fs::remove_dir(parent(&failed));
        }
        let text = self.lines.values().fold(table::HEADER.to_owned(), |text, line| text + line);
        let writing = || {
            fs::create_dir_all(&folder)?;
            let mut file =
                Builder::new().prefix(TEMPORARY).permissions(Permissions::from_mode(0o666)).tempfile_in(&folder)?;
            io::copy(&mut text.as_bytes(), &mut file)?;
            file.persist(folder.join(TABLE)).map_err(|error| error.error)
        };
        writing().map(drop).with_context(|| format!("cannot write {}", folder.join(TABLE).display()))
    }
}

fn system_time(time: Time) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_millis(time.0)
}

fn parent(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

fn is_same(one: &Path, other: &Path) -> bool {
    let digest = |path| {
        let mut hashing = worker::archive::Hashing::new(io::sink());
        io::copy(&mut File::open(path)?, &mut hashing).and_then(|_| hashing.finish())
    };
    let size = |path| fs::metadata(path).map(|file| file.len()).ok();
    size(one) == size(other) && digest(one).ok().zip(digest(other).ok()).is_some_and(|(one, other)| one == other)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use daemon::api::schema::Failure;

    use super::*;

    /// Writes a file as the result of task 1, of the job with this number.
    fn write(folder: &Path, job: u8, has_failed: bool, text: &str) -> Writer {
        let out = orchestrator::intent::Out { path: folder.display().to_string(), shared: None };
        let mut writer =
            Writer::new(Destinations::new(vec![out], true), "job".to_owned(), IntentId([job; 16]), 2, Time(0));
        writer.begin().unwrap();
        let failure = has_failed.then(|| Failure { cause: "Exited".into(), exit_code: Some(2), reason: String::new() });
        let (value, started_at) = (String::new(), Time(0));
        let result = TaskResult {
            task: 1,
            attempt: 1,
            run: 1,
            value,
            failure,
            node: None,
            started_at,
            duration_ms: 0,
            archive: None,
        };
        let to = writer.destinations.of_file(1, has_failed, &folder.join("new")).unwrap();
        writer.write(&result, &to, Content::File { bytes: &mut text.as_bytes(), is_executable: false }).unwrap();
        writer.finish(&result).unwrap();
        writer.write_table().unwrap();
        writer
    }

    #[test]
    fn results_of_an_earlier_job_are_moved_aside_and_the_users_folders_stay() {
        for is_marked in [true, false] {
            let directory = tempfile::Builder::new().prefix("results").tempdir().unwrap();
            let folder = directory.path();
            ["1/own", "2024"].iter().for_each(|name| fs::create_dir_all(folder.join(name)).unwrap());
            let mut first = write(folder, 1, false, "a");
            assert!(folder.join("1/own").exists() && folder.join("1/new").exists());
            if !is_marked {
                fs::remove_file(folder.join(".tombolo-job")).unwrap();
            }
            assert_eq!(write(folder, 2, true, "b").aside, [folder.join(".earlier/1")]);
            assert!(!folder.join("1").exists() && first.begin().is_err());
            assert!(write(folder, 2, false, "c").aside.is_empty() && !folder.join("failed").exists());
            for name in ["1/new", "2024", ".earlier/1/1/own", ".earlier/1/1/new", ".earlier/1/tasks.tsv"] {
                assert!(folder.join(name).exists(), "{name}");
            }
        }
    }

    #[test]
    fn file_that_has_changed_since_the_start_stays() {
        let directory = tempfile::Builder::new().prefix("results").tempdir().unwrap();
        let folder = directory.path();
        write(folder, 1, false, "a");
        assert!(write(folder, 1, false, "a").beside.is_empty());
        fs::write(folder.join("1/new"), "edited").unwrap();
        assert_eq!(write(folder, 1, false, "a").beside, [folder.join("1/new.job-1")]);
        assert_eq!(fs::read_to_string(folder.join("1/new")).unwrap(), "edited");
    }
}
