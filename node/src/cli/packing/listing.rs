//! Finds the files below some paths. `.tomboloignore` excludes files, or includes them again. `.gitignore` has no effect: it lists
//! data and weights that programs need.

use std::{
    collections::BTreeMap,
    ffi::OsStr,
    fs::{self, Metadata},
    os::unix::{ffi::OsStrExt as _, fs::MetadataExt as _},
    path::{Component, Path, PathBuf},
};

use anyhow::{Context as _, bail};
use daemon::text;
use ignore::{
    Match,
    gitignore::{Gitignore, GitignoreBuilder},
};

use crate::cli::{
    cells::{count, listed_paths, size},
    client::stamps::{Links, Stamp, Stamps},
};

/// The file with further rules, written like `.gitignore`.
pub(crate) const RULES: &str = ".tomboloignore";
const MAX_RULES: usize = 1 << 20;

/// What the files are for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// A job's working folder. Hidden names and caches stay at home.
    Input,
    /// A job's mount. Hidden files belong to it, as those of a Zarr store do.
    Mount,
    /// A mount that is written as for Docker, and so has every file and every link.
    BindMount,
}

/// A file, a link or a folder that travels.
#[derive(Debug, Clone, Default)]
pub(crate) struct File {
    /// Its path on this machine.
    pub(crate) path: PathBuf,
    /// Its path below the working folder or the mount.
    pub(crate) name: PathBuf,
    pub(crate) size: u64,
    pub(crate) is_folder: bool,
    pub(crate) mode: u32,
    /// The state of a regular file when it was listed.
    pub(crate) stamp: Option<Stamp>,
}

/// The contents of a working folder or a mount.
#[derive(Debug, Default)]
pub(crate) struct Listing {
    /// In the order of their paths, each folder before its contents.
    pub(crate) files: Vec<File>,
    pub(crate) left_out: Vec<PathBuf>,
    pub(crate) notes: Vec<String>,
}

/// A file or a folder to list.
pub(crate) struct Source {
    /// Without links.
    pub(crate) root: PathBuf,
    /// Its path in the listing.
    pub(crate) name: PathBuf,
    /// Whether the user has chosen that path, so that it may replace the files of earlier sources.
    pub(crate) replaces: bool,
    /// The folders below it that are left out, without links.
    pub(crate) results: Vec<PathBuf>,
}

/// Lists sources, one after another.
pub(crate) struct Walk {
    purpose: Purpose,
    follows_links: bool,
    /// Those of the current source.
    rules: Gitignore,
    files: BTreeMap<PathBuf, File>,
    left_out: Vec<PathBuf>,
    /// The links that are left out, although they could be followed.
    outer_links: Vec<PathBuf>,
    replaced: Option<PathBuf>,
    /// The folders that are being listed, without links.
    open: Vec<PathBuf>,
}

impl File {
    pub(crate) fn new(path: PathBuf, name: PathBuf, metadata: &Metadata) -> Self {
        let size = if metadata.is_file() { metadata.len() } else { 0 };
        Self { path, name, size, is_folder: metadata.is_dir(), mode: metadata.mode(), stamp: Stamp::read(metadata) }
    }
}

pub(crate) fn bytes_of(files: &[File]) -> u64 {
    files.iter().map(|file| file.size).sum()
}

/// Returns the state that files had when they were listed.
pub(crate) fn stamps_of<'a>(files: impl IntoIterator<Item = &'a File>) -> Stamps {
    let regular = files.into_iter().filter(|file| file.stamp.is_some());
    Stamps::of(regular.map(|file| (file.path.clone(), file.stamp)), Links::Kept)
}

impl Listing {
    pub(crate) fn bytes(&self) -> u64 {
        bytes_of(&self.files)
    }

    /// Describes the files, together with the `scattered` ones that have been taken out.
    pub(crate) fn describe(&self, scattered: &[File]) -> String {
        let files = self.files.iter().chain(scattered).filter(|file| !file.is_folder).count();
        let part = if scattered.is_empty() { String::new() } else { format!(" ({} scattered)", scattered.len()) };
        let names = listed_paths(&self.left_out);
        let left_out = if names.is_empty() { names } else { format!("; left out: {names}") };
        format!("{}{part}, {}{left_out}", count(files, "file"), size(self.bytes() + bytes_of(scattered)))
    }
}

impl Walk {
    pub(crate) fn new(purpose: Purpose, follows_links: bool) -> Self {
        Self {
            purpose,
            follows_links,
            rules: Gitignore::empty(),
            files: BTreeMap::new(),
            left_out: Vec::new(),
            outer_links: Vec::new(),
            replaced: None,
            open: Vec::new(),
        }
    }

    pub(crate) fn add_source(&mut self, source: &Source) -> anyhow::Result<()> {
        if self.purpose != Purpose::BindMount {
            self.rules = rules(&source.root)?;
        }
        self.add(source, source.root.clone(), Path::new(""), fs::symlink_metadata(&source.root))
    }

    pub(crate) fn finish(self) -> anyhow::Result<Listing> {
        let Self { files, mut left_out, replaced, outer_links, .. } = self;
        left_out.retain(|name| !files.contains_key(name));
        left_out.sort();
        let mut notes = Vec::new();
        if let Some(name) = outer_links.iter().filter(|name| !files.contains_key(*name)).min() {
            notes.push(format!("pass --follow-links to include the targets of links such as {}", name.display()));
        }
        if let Some(name) = replaced {
            notes.push(format!("a later --in replaces some files from an earlier --in, including {}", name.display()));
        }
        let files: Vec<_> = files.into_values().collect();
        if let Some([file, inner]) =
            files.array_windows().find(|[one, next]| !one.is_folder && next.name.starts_with(&one.name))
        {
            return Err(clash(file, inner));
        }
        Ok(Listing { files, left_out, notes })
    }

    /// Adds a file, or a folder with its contents. `below` is its path in the source, and `found` its own metadata.
    fn add(
        &mut self,
        source: &Source,
        mut path: PathBuf,
        below: &Path,
        found: std::io::Result<Metadata>,
    ) -> anyhow::Result<()> {
        let purpose = self.purpose;
        let unreadable = || unreadable(&source.root.join(below), purpose);
        let mut metadata = found.with_context(unreadable)?;
        let target = if metadata.is_symlink() { self.target_of(&path) } else { None };
        if let Some(target) = target.as_ref().filter(|_| self.follows_links) {
            metadata = fs::metadata(target).with_context(unreadable)?;
            path.clone_from(target);
        }
        let name: PathBuf = source.name.iter().chain(below).collect();
        let is_folder = metadata.is_dir();

        if below.file_name().is_some() {
            let stays = self.stays_at_home(&path, below, is_folder);
            let can_travel = if metadata.is_symlink() {
                purpose == Purpose::BindMount || is_inside(below, &fs::read_link(&path)?)
            } else {
                is_folder || metadata.is_file()
            };
            if stays || !can_travel || is_folder && source.results.contains(&path) {
                if !stays && metadata.is_symlink() && target.is_some() {
                    self.outer_links.push(name.clone());
                }
                self.left_out.push(name);
                return Ok(());
            }
        }
        if !name.as_os_str().is_empty() {
            self.insert(File::new(path.clone(), name, &metadata), source.replaces)?;
        }
        if is_folder {
            self.open.push(path.clone());
            for entry in fs::read_dir(path).with_context(unreadable)? {
                let entry = entry.with_context(unreadable)?;
                self.add(source, entry.path(), &below.join(entry.file_name()), entry.metadata())?;
            }
            self.open.pop();
        }
        Ok(())
    }

    /// Returns where a link leads; `None` for a folder above the link, which would be followed for ever.
    fn target_of(&self, link: &Path) -> Option<PathBuf> {
        let target = link.canonicalize().ok()?;
        if self.open.iter().any(|folder| folder.starts_with(&target)) { None } else { Some(target) }
    }

    fn stays_at_home(&self, path: &Path, below: &Path, is_folder: bool) -> bool {
        match self.rules.matched(below, is_folder) {
            Match::Ignore(_) => true,
            Match::None if self.purpose == Purpose::Input => {
                let is_hidden = below.file_name().is_some_and(|name| name.as_bytes().starts_with(b"."));
                is_hidden || is_folder && worker::is_cache(path)
            }
            Match::None | Match::Whitelist(_) => false,
        }
    }

    fn insert(&mut self, file: File, replaces: bool) -> anyhow::Result<()> {
        match self.files.get(&file.name) {
            Some(known) if known.is_folder && file.is_folder => return Ok(()),
            Some(known) if known.path.canonicalize().is_ok_and(|path| path == file.path) => {}
            Some(known) if replaces && !known.is_folder => self.replaced = Some(file.name.clone()),
            Some(known) if known.path != file.path => return Err(clash(known, &file)),
            Some(_) | None => {}
        }
        self.files.insert(file.name.clone(), file);

        let (most, what, remedy) = match self.purpose {
            Purpose::Input => (
                worker::archive::MAX_FILES,
                "the input",
                "leave some out with .tomboloignore, or send them with --mount",
            ),
            Purpose::Mount => (
                rear_proto::folders::MAX_FILES,
                "the mount",
                "leave some out with .tomboloignore, or mount its subfolders",
            ),
            Purpose::BindMount => (rear_proto::folders::MAX_FILES, "the mount", "mount its subfolders instead"),
        };
        if self.files.len() > most {
            let tops: Vec<_> = self.files.keys().filter_map(|name| name.iter().next()).collect();
            let largest = tops.chunk_by(PartialEq::eq).max_by_key(|files| files.len()).filter(|files| files.len() > 1);
            let folder = largest.map_or(OsStr::new("."), |files| files[0]).display();
            bail!("{what} has more than {most} files, most of them in {folder}: {remedy}");
        }
        Ok(())
    }
}

fn unreadable(path: &Path, purpose: Purpose) -> String {
    match purpose {
        Purpose::Input | Purpose::Mount => format!("cannot read {}; to leave it out, use {RULES}", path.display()),
        Purpose::BindMount => format!("cannot read {}", path.display()),
    }
}

fn clash(one: &File, other: &File) -> anyhow::Error {
    let name = one.name.display();
    let one = one.path.display();
    let other = other.path.display();
    anyhow::anyhow!(
        "{one} and {other} would both be copied to {name} in the working folder: give one of them another \
         destination with --in SOURCE:PATH"
    )
}

fn rules(root: &Path) -> anyhow::Result<Gitignore> {
    let file = root.join(RULES);
    let mut builder = GitignoreBuilder::new(root);
    if file.exists() {
        let text = text::read(&file, MAX_RULES).with_context(|| format!("cannot read {}", file.display()))?;
        for (line, number) in text.lines().zip(1_u32..) {
            builder.add_line(None, line).with_context(|| format!("{}, line {number}", file.display()))?;
        }
    }
    Ok(builder.build()?)
}

/// Returns whether the target of a link is below the folder, so that it travels, too.
fn is_inside(link: &Path, target: &Path) -> bool {
    let depth = |depth: usize, part| match part {
        Component::Normal(_) => Some(depth + 1),
        Component::CurDir => Some(depth),
        Component::ParentDir => depth.checked_sub(1),
        Component::RootDir | Component::Prefix(_) => None,
    };
    target.components().try_fold(link.components().count() - 1, depth).is_some()
}
