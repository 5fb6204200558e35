//! The working folder: unpacks the input, and finds the files that a task has written.

use std::{
    collections::BTreeMap,
    ffi::OsString,
    fs::{self, Metadata},
    io,
    os::unix::fs::{MetadataExt as _, PermissionsExt as _},
    path::{Path, PathBuf},
};

use globset::{Glob, GlobMatcher};

use crate::{
    archive::{self, Extent},
    values::ARCHIVE_ENDING,
};

/// The size and the time of a file's last change; the same for all folders.
pub(crate) type Stamp = (u64, i64, i64);
/// Files and folders by their relative paths.
pub(crate) type Listing = BTreeMap<PathBuf, Stamp>;

const FOLDER: Stamp = (u64::MAX, 0, 0);

/// Returns whether a path of `out` stands for several names.
pub fn is_pattern(path: &str) -> bool {
    path.contains(['*', '?', '[', '{'])
}

/// Returns whether a folder has only files that programs make again: a cache, or an environment of Python.
pub fn is_cache(folder: &Path) -> bool {
    folder.ends_with("__pycache__") || ["CACHEDIR.TAG", "pyvenv.cfg"].iter().any(|mark| folder.join(mark).exists())
}

/// A part of the working folder that comes back.
enum Wanted {
    All,
    Pattern(GlobMatcher),
    Path(PathBuf),
}

/// The working folder of a slot.
pub(crate) struct Folder {
    pub(crate) path: PathBuf,
    archives: Vec<PathBuf>,
    wanted: Vec<Wanted>,
    /// The folders that exist when a task starts.
    created: Vec<PathBuf>,
    /// The wanted files before the task.
    before: Listing,
}

impl Folder {
    /// Unpacks the input into a new folder; `None` if the job has no files, and runs in the folder of its image.
    pub(crate) fn create(path: PathBuf, input: &Path, out: &[String], command: &[String]) -> io::Result<Option<Self>> {
        let files = fs::read_dir(input).into_iter().flatten().flatten().map(|entry| entry.path());
        let mut archives: Vec<_> = files.filter(|file| file.to_string_lossy().ends_with(ARCHIVE_ENDING)).collect();
        if archives.is_empty() && out.is_empty() {
            return Ok(None);
        }
        empty(&path)?;
        archives.sort();
        archives.iter().try_for_each(|archive| archive::unpack(archive, &path))?;
        let wanted = |text: &String| match Glob::new(text) {
            _ if text == "." => Wanted::All,
            Ok(glob) if is_pattern(text) => Wanted::Pattern(glob.compile_matcher()),
            Ok(_) | Err(_) => Wanted::Path(text.into()),
        };
        // New files are never lost, also if nobody has asked for them.
        let wanted = if out.is_empty() { vec![Wanted::All] } else { out.iter().map(wanted).collect() };
        let created = out.iter().filter(|text| !is_pattern(text)).map(|text| folder_for(text, command)).collect();
        Ok(Some(Self { path, archives, wanted, created, before: Listing::new() }))
    }

    /// Returns where the archives of the input have each file.
    pub(crate) fn input(&self) -> io::Result<BTreeMap<OsString, Extent>> {
        let all = self.archives.iter().map(|archive| archive::extents(archive, &self.path));
        Ok(all.collect::<io::Result<Vec<_>>>()?.into_iter().flatten().collect())
    }

    /// Creates the wanted folders, and notes the files that are there before a task.
    pub(crate) fn prepare(&mut self) -> io::Result<()> {
        for folder in &self.created {
            if fs::symlink_metadata(self.path.join(folder)).is_err() {
                fs::create_dir_all(self.path.join(folder))?;
            }
        }
        self.before = self.list();
        Ok(())
    }

    fn list(&self) -> Listing {
        let mut listing = Listing::new();
        let has_patterns = self.wanted.iter().any(|wanted| !matches!(wanted, Wanted::Path(_)));
        if has_patterns {
            // A pattern may name the output of a compiler, which is marked as a cache.
            let wants_all = self.wanted.iter().all(|wanted| !matches!(wanted, Wanted::Pattern(_)));
            let is_skipped = |path: &Path| is_hidden(path) || wants_all && path.is_dir() && is_cache(path);
            list(&self.path, Path::new(""), &is_skipped, &mut listing);
            listing.retain(|path, stamp| {
                self.wanted.iter().any(|wanted| match wanted {
                    Wanted::All => true,
                    Wanted::Pattern(glob) => *stamp != FOLDER && glob.is_match(path),
                    Wanted::Path(_) => false,
                })
            });
        }
        for wanted in &self.wanted {
            if let Wanted::Path(path) = wanted {
                add(&self.path, path, &|_| false, &mut listing);
            }
        }
        listing
    }

    /// Returns the wanted files that are new or changed, folders before their contents.
    pub(crate) fn written(&self) -> Vec<PathBuf> {
        self.list()
            .into_iter()
            .filter(|(path, stamp)| self.before.get(path) != Some(stamp))
            .map(|(path, _)| path)
            .collect()
    }

    /// Removes the new ones of these files, once they are packed.
    pub(crate) fn clear(&self, written: &[PathBuf]) {
        for relative in written.iter().rev().filter(|path| !self.before.contains_key(*path)) {
            let path = self.path.join(relative);
            // A folder stays if it has files that nobody wants.
            let _ = fs::remove_file(&path).or_else(|_| fs::remove_dir(&path));
        }
    }
}

/// Returns the folder that a task needs for a wanted path: that itself, unless it has an ending or the command creates it.
fn folder_for(wanted: &str, command: &[String]) -> PathBuf {
    let words: Vec<_> =
        command.iter().flat_map(|word| word.split([' ', '\n', ';'])).filter(|word| !word.is_empty()).collect();
    let creates = |words: &[&str]| matches!(words, ["-o" | ">" | ">>" | "mkdir", name] if *name == wanted);
    let is_created = words.windows(2).any(creates) || words.iter().any(|word| word.strip_prefix('>') == Some(wanted));
    let path = Path::new(wanted);
    if is_created || path.extension().is_some() { path.parent().unwrap_or(path) } else { path }.to_owned()
}

fn is_hidden(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"."))
}

fn stamp(metadata: &Metadata) -> Stamp {
    if metadata.is_dir() { FOLDER } else { (metadata.len(), metadata.mtime(), metadata.mtime_nsec()) }
}

/// Adds a file, or a folder with its contents.
fn add(root: &Path, relative: &Path, is_skipped: &dyn Fn(&Path) -> bool, listing: &mut Listing) {
    let path = root.join(relative);
    let Some(metadata) = fs::symlink_metadata(&path).ok().filter(|_| !is_skipped(&path)) else { return };
    listing.insert(relative.to_owned(), stamp(&metadata));
    if metadata.is_dir() {
        list(root, relative, is_skipped, listing);
    }
}

/// Adds the contents of a folder.
pub(crate) fn list(root: &Path, relative: &Path, is_skipped: &dyn Fn(&Path) -> bool, listing: &mut Listing) {
    for entry in fs::read_dir(root.join(relative)).into_iter().flatten().flatten() {
        add(root, &relative.join(entry.file_name()), is_skipped, listing);
    }
}

/// Makes a folder exist, without contents.
pub(crate) fn empty(path: &Path) -> io::Result<()> {
    match fs::read_dir(path).map(|mut entries| entries.next().is_some()) {
        Ok(false) => Ok(()),
        Ok(true) => remove(path).and_then(|()| fs::create_dir(path)),
        Err(_) => fs::create_dir_all(path),
    }
}

/// Removes a folder with its contents.
pub(crate) fn remove(path: &Path) -> io::Result<()> {
    fs::remove_dir_all(path).or_else(|_| unlock(path).and_then(|()| fs::remove_dir_all(path)))
}

/// Makes a folder and those below it writable: some programs leave folders that only root could empty.
fn unlock(folder: &Path) -> io::Result<()> {
    fs::set_permissions(folder, fs::Permissions::from_mode(0o700))?;
    let mut inner = fs::read_dir(folder)?.flatten().filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    inner.try_for_each(|entry| unlock(&entry.path()))
}
