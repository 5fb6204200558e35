//! Writes untrusted entries into a folder. No link is followed, so nothing outside of it can change.

use std::{
    collections::{BTreeMap, BTreeSet},
    ffi::{OsStr, OsString},
    fs::File,
    io::{self, Read},
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

use kernel::Digest;
use rustix::{
    fs::{AtFlags, CWD, Mode, OFlags, RawMode, fchmod, linkat, mkdirat, renameat, symlinkat, unlinkat},
    io::Errno,
};

use crate::{
    Attributes, Entry, Kind, Listed, Root, holes,
    root::{open_file, open_folder, split},
    source::find,
};

/// The most levels of folders. `std` takes a file descriptor for each to remove them.
pub const MAX_DEPTH: usize = 256;
/// Lets the contents of a shared folder inherit its group.
const SET_GROUP: u32 = 0o2000;

/// A folder that is being filled. It creates missing folders, and replaces files and links. Several sinks may work on one folder.
///
/// Call [`Self::finish`] after the last entry.
pub struct Sink {
    root: Root,
    policy: Policy,
    /// The files that it has written, which hard links may name; `None` if it is [updating](Self::updating).
    files: Option<BTreeSet<OsString>>,
    is_atomic: bool,
    /// What [`Self::finish`] gives to folders.
    folders: BTreeMap<PathBuf, Attributes>,
    new_folders: u64,
    lacks_attributes: bool,
    buffer: Vec<u8>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Policy {
    Readable,
    Exact,
}

impl Sink {
    /// Opens an existing folder for containers, which run as any user. Everybody may read what it creates, and only the owner may write.
    pub fn readable(folder: &Path) -> io::Result<Self> {
        Self::open(folder, Policy::Readable)
    }

    /// Opens an existing folder, in which entries keep their permissions, except for the setuid, setgid and sticky bits.
    pub fn exact(folder: &Path) -> io::Result<Self> {
        Self::open(folder, Policy::Exact)
    }

    fn open(folder: &Path, policy: Policy) -> io::Result<Self> {
        Ok(Self {
            root: Root::open(folder)?,
            policy,
            files: Some(BTreeSet::new()),
            is_atomic: false,
            folders: BTreeMap::new(),
            new_folders: 0,
            lacks_attributes: false,
            buffer: Vec::new(),
        })
    }

    /// Declares that all files in the folder are an earlier version of the same tree. A hard link may then name any of them, and a
    /// folder and a file can replace each other. Create the entry of a folder before changing its contents.
    #[must_use]
    pub fn updating(self) -> Self {
        Self { files: None, ..self }
    }

    /// Makes each file keep a temporary name until it is whole. An older one stays until then.
    #[must_use]
    pub fn atomic(self) -> Self {
        Self { is_atomic: true, ..self }
    }

    /// Returns how many folders it has created since the last call.
    pub fn take_new_folders(&mut self) -> u64 {
        std::mem::take(&mut self.new_folders)
    }

    /// Returns whether the file system has refused [exact](Self::exact) permissions or times, as FAT does.
    pub const fn lacks_attributes(&self) -> bool {
        self.lacks_attributes
    }

    /// Returns whether a hard link may name a path.
    pub fn has_written(&self, path: &Path) -> bool {
        self.files.as_ref().is_none_or(|files| files.contains(path.as_os_str()))
    }

    /// Writes an entry of an archive.
    pub fn write(&mut self, entry: archive::Entry<'_>) -> io::Result<()> {
        self.create(&Entry::from(&entry), entry.content)
    }

    /// Creates an entry. Only a file uses `content`, whose long runs of zeros become holes. An existing folder keeps its contents.
    ///
    /// # Errors
    /// `InvalidData` for a special file, a path that leads outside, or a hard link to anything but an earlier file.
    pub fn create(&mut self, entry: &Entry, mut content: impl Read) -> io::Result<()> {
        let mut buffer = std::mem::take(&mut self.buffer);
        let created = self.create_with(entry, &mut |file| holes::fill(file, &mut content, &mut buffer).map(drop));
        self.buffer = buffer;
        created
    }

    /// Like [`Self::create`], with a function that fills an empty file. The file is removed if that fails.
    pub fn create_with(&mut self, entry: &Entry, fill: &mut dyn FnMut(&File) -> io::Result<()>) -> io::Result<()> {
        if let Some(files) = &mut self.files {
            files.remove(entry.path.as_os_str());
        }
        match &entry.kind {
            Kind::Folder => return self.create_folder(entry),
            Kind::File => self.create_file(entry, fill)?,
            Kind::HardLink(first) => self.create_hard_link(first, &entry.path)?,
            Kind::Symlink(target) => {
                self.replacing(&entry.path, &|folder, name| Ok(symlinkat(target, folder, name)?))?;
                let attributes = self.allowed(entry);
                let (folder, name) = self.root.locate(&entry.path)?;
                let applied = attributes.apply_to_symlink(folder, name);
                return self.tolerate(applied);
            }
            Kind::Special | Kind::Outside => return Err(io::ErrorKind::InvalidData.into()),
        }
        if let Some(files) = &mut self.files {
            files.insert(entry.path.clone().into());
        }
        Ok(())
    }

    /// Opens an existing file to read it, and to change it in place. All of its names show the change, even those in other folders.
    /// Call [`Self::set_attributes`] afterwards.
    pub fn patch(&mut self, path: &Path) -> io::Result<File> {
        let mut opened = self.root.file(path, OFlags::RDWR);
        if opened.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::PermissionDenied) {
            fchmod(self.root.file(path, OFlags::RDONLY)?, Mode::RUSR | Mode::WUSR)?;
            opened = self.root.file(path, OFlags::RDWR);
        }
        let file = opened?;
        if file.metadata()?.is_file() { Ok(file) } else { Err(io::ErrorKind::InvalidData.into()) }
    }

    /// Gives the attributes of an entry to its open file.
    pub fn set_attributes(&mut self, file: &File, entry: &Entry) -> io::Result<()> {
        let applied = self.allowed(entry).apply(file);
        self.tolerate(applied)
    }

    /// Gives a file from elsewhere a further name in the folder.
    pub fn adopt(&mut self, file: &Path, path: &Path) -> io::Result<()> {
        self.replacing(path, &|folder, name| Ok(linkat(CWD, file, folder, name, AtFlags::empty())?))
    }

    /// Moves a file or a link.
    pub fn rename(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        let (folder, name) = self.root.locate(from)?;
        let folder = folder.try_clone()?;
        let (new_folder, new_name) = self.place_of(to)?;
        renameat(folder, name, new_folder, new_name)?;
        if let Some(files) = &mut self.files
            && files.take(from.as_os_str()).is_some()
        {
            files.insert(to.into());
        }
        Ok(())
    }

    /// Removes whatever is at a path, with its contents.
    pub fn remove(&mut self, path: &Path) -> io::Result<()> {
        if path.file_name().is_none() {
            return Err(io::ErrorKind::InvalidData.into());
        }
        let below = self.folders.range(path.to_owned()..).take_while(|(name, _)| name.starts_with(path)).count();
        self.folders.extract_if(path.to_owned().., |_, _| true).take(below).for_each(drop);
        if self.find(path)?.is_some() { self.root.remove(path) } else { Ok(()) }
    }

    /// Returns what is at a path, if anything is, and no link is on the way.
    pub fn find(&mut self, path: &Path) -> io::Result<Option<Listed>> {
        find(&mut self.root, path)
    }

    /// Gives folders their permissions and times. This comes last, because new contents need write access, and change the time.
    pub fn finish(&mut self) -> io::Result<()> {
        while let Some((path, attributes)) = self.folders.pop_last() {
            let applied = attributes.apply(self.root.folder(&path)?);
            self.tolerate(applied)?;
        }
        Ok(())
    }

    fn create_folder(&mut self, entry: &Entry) -> io::Result<()> {
        if self.files.is_none() && self.find(&entry.path)?.is_some_and(|old| old.entry.kind != Kind::Folder) {
            self.root.remove(&entry.path)?;
        }
        let mut attributes = self.allowed(entry);
        let policy = self.policy;
        let folder = self.enter(&entry.path)?;
        let present = folder.metadata()?.mode() & 0o7777;
        let inherited = if policy == Policy::Exact { present & SET_GROUP } else { 0 };
        attributes.mode = attributes.mode.map(|mode| mode | inherited);
        let meanwhile = attributes.mode.map(|mode| mode | 0o700).filter(|mode| *mode != present);
        let applied = Attributes { mode: meanwhile, ..Attributes::default() }.apply(folder);
        attributes.mode = attributes.mode.filter(|mode| mode & 0o700 != 0o700);
        self.folders.insert(entry.path.clone(), attributes);
        self.tolerate(applied)
    }

    fn create_file(&mut self, entry: &Entry, fill: &mut dyn FnMut(&File) -> io::Result<()>) -> io::Result<()> {
        // The name is the same for each attempt, so the next one removes what a killed one has left.
        let temporary = self.is_atomic.then(|| {
            let digest = Digest::of(entry.path.file_name().unwrap_or_default().as_encoded_bytes());
            entry.path.with_file_name(format!(".tombolo-{:016x}", u64::from_be_bytes(digest.0.as_chunks().0[0])))
        });
        let path = temporary.as_ref().unwrap_or(&entry.path);
        // Only a new file is opened. An existing one might be a link to a file elsewhere.
        let flags = OFlags::RDWR | OFlags::CREATE | OFlags::EXCL;
        let mode = Mode::from_raw_mode((self.allowed(entry).mode.unwrap_or(0o666) & 0o777) as RawMode);
        let file = self.replacing(path, &|folder, name| open_file(folder, name, flags, mode))?;
        let mut written = fill(&file).and_then(|()| self.set_attributes(&file, entry));
        if written.is_ok() && temporary.is_some() {
            written = self.rename(path, &entry.path);
        }
        if written.is_err() {
            let _ = self.root.remove(path);
        }
        written
    }

    fn create_hard_link(&mut self, first: &Path, path: &Path) -> io::Result<()> {
        let is_earlier = first != path && self.has_written(first);
        // A symbolic link would lead elsewhere from another folder.
        let found = self.find(first)?.filter(|found| is_earlier && found.entry.kind == Kind::File);
        let Some(found) = found else {
            return Err(io::Error::new(io::ErrorKind::InvalidData, "a hard link doesn't name an earlier file"));
        };
        let (first_folder, first_name) = self.root.locate(first)?;
        let first_folder = first_folder.try_clone()?;
        let linked = self
            .replacing(path, &|folder, name| Ok(linkat(&first_folder, first_name, folder, name, AtFlags::empty())?));
        match linked.as_ref().err().and_then(Errno::from_io_error) {
            // The file system has no hard links, or no more of them, or isn't that of the first name.
            Some(Errno::PERM | Errno::NOTSUP | Errno::NOSYS | Errno::MLINK | Errno::XDEV) => {
                let original = open_file(&first_folder, first_name, OFlags::RDONLY, Mode::empty())?;
                let entry = Entry { path: path.to_owned(), ..found.entry };
                self.create_file(&entry, &mut |mut file| io::copy(&mut &original, &mut file).map(drop))
            }
            _ => linked,
        }
    }

    /// Returns the attributes that the policy lets an entry have.
    fn allowed(&self, Entry { kind, attributes, .. }: &Entry) -> Attributes {
        let mode = match self.policy {
            Policy::Exact => attributes.mode.map(|mode| mode & 0o777),
            Policy::Readable if *kind == Kind::Folder => Some(0o755),
            Policy::Readable => {
                let mode = attributes.mode.unwrap_or(0o644);
                Some(mode & 0o200 | if mode & 0o100 == 0 { 0o444 } else { 0o555 })
            }
        };
        Attributes { mode, modified: attributes.modified, owner: None }
    }

    /// Users may choose a disk that has no permissions.
    fn tolerate(&mut self, applied: io::Result<()>) -> io::Result<()> {
        self.lacks_attributes |= applied.is_err();
        if self.policy == Policy::Exact { Ok(()) } else { applied }
    }

    /// Creates something at a path, after removing what is there.
    fn replacing<T>(&mut self, path: &Path, create: &dyn Fn(&File, &OsStr) -> io::Result<T>) -> io::Result<T> {
        let is_updating = self.files.is_none();
        let (folder, name) = self.place_of(path)?;
        match create(folder, name) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            created => return created,
        }
        if is_updating {
            self.remove(path)?;
        } else {
            unlinkat(folder, name, AtFlags::empty())?;
        }
        let (folder, name) = self.place_of(path)?;
        create(folder, name)
    }

    /// Returns the folder of a path, and its name there.
    fn place_of<'a>(&mut self, path: &'a Path) -> io::Result<(&File, &'a OsStr)> {
        match split(path)? {
            (_, name) if name == "." => Err(io::ErrorKind::InvalidData.into()),
            (parent, name) => Ok((self.enter(parent)?, name)),
        }
    }

    /// Opens a folder, and creates it if it is missing.
    fn enter(&mut self, path: &Path) -> io::Result<&File> {
        let Self { root, policy, new_folders, .. } = self;
        if path.as_os_str().len() > MAX_DEPTH && path.components().count() > MAX_DEPTH {
            return Err(io::ErrorKind::InvalidFilename.into());
        }
        let mode = Mode::from_raw_mode(if *policy == Policy::Exact { 0o777 } else { 0o755 });
        root.folder_with(path, &mut |parent, name| {
            let is_new = match mkdirat(parent, name, mode) {
                Ok(()) => true,
                Err(Errno::EXIST) => false,
                Err(error) => return Err(error.into()),
            };
            let folder = open_folder(parent, name)?;
            *new_folders += u64::from(is_new);
            // The umask may have removed permissions.
            if is_new && *policy == Policy::Readable {
                fchmod(&folder, mode)?;
            }
            Ok(folder)
        })
    }
}
