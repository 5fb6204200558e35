//! Records the state of some folders, and undoes later changes. It compares metadata, so it never reads an unchanged file.

use std::{
    collections::{BTreeMap, BTreeSet},
    ffi::OsString,
    fs::{self, File, Metadata, Permissions},
    io::{self, Read as _, Seek as _, SeekFrom},
    os::unix::fs::{MetadataExt as _, PermissionsExt as _, lchown, symlink},
    path::{Path, PathBuf},
    sync::Arc,
    thread,
    time::Duration,
};

use rustix::fs::{AtFlags, CWD, Timespec, Timestamps, futimens, utimensat};
use system::files::Stamp;

use crate::{disk, input::Extent, sudo};

/// The longest tick of the clock with which Linux stamps files.
const TICK: Duration = Duration::from_millis(11);
/// The most passes of a restore. Each further one looks into folders whose permissions had hidden their contents.
const PASSES: usize = 16;

/// Files and folders by their paths. A folder comes before its contents.
type Tree<T> = BTreeMap<OsString, T>;

/// The metadata that shows a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct State {
    mode: u32,
    owner: (u32, u32),
    /// The number of a file's names.
    hard_links: u64,
    /// `None` for a folder.
    file: Option<Stamp>,
}

#[derive(Debug, Clone)]
enum Content {
    Folder,
    Symlink(PathBuf),
    File(Extent),
    /// A special file, or one for whose copy there was no room.
    Unsaved,
}

/// The state of some folders, without the file systems that are mounted in them.
pub(crate) struct Snapshot {
    roots: Vec<PathBuf>,
    entries: Tree<(State, Content)>,
}

impl State {
    fn of(found: &Metadata) -> Self {
        let file = (!found.is_dir()).then(|| Stamp::of(found));
        let hard_links = if found.is_dir() { 1 } else { found.nlink() };
        Self { mode: found.mode(), owner: (found.uid(), found.gid()), hard_links, file }
    }

    fn size(&self) -> u64 {
        self.file.map_or(0, |file| file.size)
    }

    fn times(&self) -> Timestamps {
        let (tv_sec, tv_nsec) = self.file.map(|file| file.modified).unwrap_or_default();
        let time = Timespec { tv_sec, tv_nsec };
        Timestamps { last_access: time, last_modification: time }
    }
}

impl Snapshot {
    /// Records folders. Files that aren't in `archived` are copied to the file `store`, smallest first, up to `room` bytes.
    pub(crate) fn take(roots: Vec<PathBuf>, archived: &Tree<Extent>, store: &Path, room: u64) -> io::Result<Self> {
        Self::take_with(roots, |path, _| archived.get(path).cloned().map(Content::File), store, room)
    }

    /// Records the same folders again, and copies only the files that have changed.
    pub(crate) fn take_again(&self, store: &Path, room: u64) -> io::Result<Self> {
        let known = |path: &OsString, now: &State| {
            let unchanged = self.entries.get(path).filter(|entry| entry.0 == *now).map(|entry| entry.1.clone());
            // A copy would no longer be linked to the file's other names.
            unchanged.or_else(|| (now.hard_links > 1).then_some(Content::Unsaved))
        };
        Self::take_with(self.roots.clone(), known, store, room)
    }

    fn take_with(
        roots: Vec<PathBuf>,
        known: impl Fn(&OsString, &State) -> Option<Content>,
        store: &Path,
        room: u64,
    ) -> io::Result<Self> {
        let mut found: Vec<_> = scan(&roots).into_iter().collect();
        found.sort_by_key(|(_, state)| state.size());
        let mut copies = File::create(store)?;
        let store = Arc::<Path>::from(store);
        let mut save = |path: &OsString| {
            let found = fs::symlink_metadata(path)?;
            let offset = copies.stream_position()?;
            io::Result::Ok(if found.is_dir() {
                Content::Folder
            } else if found.is_symlink() {
                Content::Symlink(fs::read_link(path)?)
            } else if found.is_file() && offset + found.len() <= room {
                let size = io::copy(&mut File::open(path)?.take(found.len()), &mut copies)?;
                Content::File(Extent { file: Arc::clone(&store), offset, size })
            } else {
                Content::Unsaved
            })
        };
        let entry = |(path, state)| {
            let content = known(&path, &state).or_else(|| save(&path).ok()).unwrap_or(Content::Unsaved);
            (path, (state, content))
        };
        let entries = found.into_iter().map(entry).collect();
        // A change within the same tick could leave a state as it is.
        thread::sleep(TICK);
        Ok(Self { roots, entries })
    }

    pub(crate) fn has(&self, path: &Path) -> bool {
        self.entries.contains_key(path.as_os_str())
    }

    /// Returns the folders whose contents it couldn't record.
    pub(crate) fn unreadable_folders(&self) -> Vec<PathBuf> {
        let folders = self.entries.iter().filter(|(_, (state, _))| state.file.is_none());
        folders.map(|(path, _)| PathBuf::from(path)).filter(|path| disk::is_unreadable(path)).collect()
    }

    pub(crate) fn can_restore(&self, path: &Path) -> bool {
        !matches!(self.entries.get(path.as_os_str()), Some((_, Content::Unsaved)))
    }

    /// Returns the paths that are new, changed or gone, folders before their contents. It leaves out the `spared` files, and the
    /// folders above them.
    pub(crate) fn changes(&self, spared: &BTreeSet<PathBuf>) -> Vec<PathBuf> {
        let mut now = scan(&self.roots);
        let changed = self.entries.iter().filter(|(path, (state, _))| now.remove(*path) != Some(*state));
        let mut changes: Vec<_> = changed.map(|(path, _)| PathBuf::from(path)).collect();
        changes.extend(now.into_keys().map(PathBuf::from));
        changes.retain(|path| !spared.iter().any(|file| file.starts_with(path)));
        changes.sort();
        changes
    }

    /// Undoes these [changes](Self::changes).
    pub(crate) fn restore(&mut self, mut changes: Vec<PathBuf>, spared: &BTreeSet<PathBuf>) -> io::Result<()> {
        for _ in 0..PASSES {
            let was_folder = |path: &Path| matches!(self.entries.get(path.as_os_str()), Some((_, Content::Folder)));
            let mut is_unfinished = changes.iter().any(|path| was_folder(path));
            // All removals come first, so that none of them follows a restored link.
            for path in changes.iter().filter(|path| self.can_restore(path)) {
                is_unfinished |= with_access(path, || remove(path, was_folder(path)))?;
            }
            // A change shows under all names of a file, so they are restored together.
            let mut first_names = BTreeMap::new();
            for path in &changes {
                let Some((state, content)) = self.entries.get(path.as_os_str()) else { continue };
                let first =
                    state.file.filter(|_| state.hard_links > 1).map(|file| *first_names.entry(file).or_insert(path));
                is_unfinished |= match first.filter(|first| *first != path) {
                    Some(first) => {
                        with_access(path, || fs::hard_link(first, path).or_else(|_| create(path, state, content)))?
                    }
                    None => with_access(path, || create(path, state, content))?,
                };
            }
            for path in &changes {
                if let Some((state, _)) = self.entries.get_mut(path.as_os_str()) {
                    *state = State::of(&fs::symlink_metadata(path)?);
                }
            }
            if !is_unfinished {
                return Ok(());
            }
            changes = self.changes(spared);
        }
        Err(io::Error::other("a running program keeps changing the folders while they are being restored"))
    }
}

fn scan(roots: &[PathBuf]) -> Tree<State> {
    let mut states = Vec::new();
    let mut open: Vec<_> =
        roots.iter().filter_map(|root| Some((root.clone(), fs::symlink_metadata(root).ok()?))).collect();
    while let Some((path, found)) = open.pop() {
        if found.is_dir() {
            let inside = fs::read_dir(&path).into_iter().flatten().flatten();
            let inside = inside.filter_map(|entry| Some((entry.path(), entry.metadata().ok()?)));
            open.extend(inside.filter(|(_, inner)| !inner.is_dir() || inner.dev() == found.dev()));
        }
        states.push((path.into_os_string(), State::of(&found)));
    }
    states.into_iter().collect()
}

/// Changes a path, even in a read-only folder. Returns whether it had to make that folder writable.
fn with_access(path: &Path, change: impl Fn() -> io::Result<()>) -> io::Result<bool> {
    let changed = match (change(), path.parent()) {
        (Err(error), Some(parent)) if error.kind() == io::ErrorKind::PermissionDenied => {
            make_writable(parent).and_then(|()| change()).map(|()| true)
        }
        (changed, _) => changed.map(|()| false),
    };
    changed.map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", path.display())))
}

fn make_writable(folder: &Path) -> io::Result<()> {
    sudo::take(folder);
    fs::set_permissions(folder, Permissions::from_mode(fs::metadata(folder)?.mode() | 0o700))
}

fn remove(path: &Path, keeps_folder: bool) -> io::Result<()> {
    match fs::symlink_metadata(path) {
        Ok(found) if found.is_dir() && keeps_folder => make_writable(path),
        Ok(found) if found.is_dir() => disk::remove(path),
        Ok(_) => fs::remove_file(path).or_else(|error| sudo::remove_if_denied(path, error)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error),
    }
}

fn create(path: &Path, state: &State, content: &Content) -> io::Result<()> {
    match content {
        Content::Folder => fs::create_dir_all(path)?,
        Content::Symlink(target) => {
            symlink(target, path)?;
            // With another time, it would pass for a link that the setup has made.
            return Ok(utimensat(CWD, path, &state.times(), AtFlags::SYMLINK_NOFOLLOW)?);
        }
        Content::File(Extent { file, offset, size }) => {
            let mut from = File::open(file)?;
            let mut to = File::create_new(path)?;
            from.seek(SeekFrom::Start(*offset))?;
            if io::copy(&mut from.take(*size), &mut to)? != *size {
                return Err(io::Error::other("its copy is damaged"));
            }
            futimens(&to, &state.times())?;
        }
        Content::Unsaved => {
            return Err(io::Error::other("this file comes from the image, and there is no copy to restore it from"));
        }
    }
    // Only root can give a file away.
    let has_owner = lchown(path, Some(state.owner.0), Some(state.owner.1)).is_ok();
    fs::set_permissions(path, Permissions::from_mode(state.mode))?;
    if !has_owner {
        sudo::give(&[path], state.owner);
    }
    Ok(())
}
