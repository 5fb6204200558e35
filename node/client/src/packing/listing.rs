//! Finds the files that travel below some paths, and checks that their links will work.

mod written;

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, Metadata},
    os::unix::fs::MetadataExt as _,
    path::{Component, Path, PathBuf},
};

use anyhow::{Context as _, bail, ensure};
use compose::Permitted;
use kernel::Digest;
use pod_files::Owner;
use system::files::Stamp;
use tree::MAX_DEPTH;

use super::{
    decisions::Undecided,
    rules::{Entry, Rules, Scope, Verdict},
    search, secrets,
    tally::Tally,
};
use crate::{
    stamps::{Stamps, Symlinks},
    text::{count, listed_paths, size},
};

pub(crate) use self::written::{Written, symlink_in, version_of};
pub use super::rules::{Purpose, RULES};

/// The most links that a path may lead through, as in Linux.
const MAX_HOPS: usize = 40;

/// A file, a link or a folder that travels.
#[derive(Debug, Clone, Default)]
pub struct File {
    /// Its path on this machine.
    pub path: PathBuf,
    /// Its path below the working folder or the mount.
    pub name: PathBuf,
    pub size: u64,
    pub is_folder: bool,
    pub mode: u32,
    pub(crate) owner: Owner,
    /// The state of a regular file when it was listed.
    pub(crate) stamp: Option<Stamp>,
    /// Whether it has been written to the disk since it last changed.
    pub(crate) is_synced: bool,
    /// Whether it has hard links, which are preserved if they are uploaded too.
    pub(crate) has_other_names: bool,
}

/// The contents of a working folder or a mount.
#[derive(Debug, Default)]
pub struct Listing {
    /// In the order of their paths, each folder before its contents.
    pub files: Vec<File>,
    pub left_out: Vec<PathBuf>,
    pub notes: Vec<String>,
}

/// A file or a folder to list.
pub struct Source {
    /// Without links.
    pub root: PathBuf,
    /// Its path in the listing.
    pub name: PathBuf,
    /// Whether the user has chosen that path, so that it may replace the files of earlier sources.
    pub replaces: bool,
    /// The paths below it that are left out, unless `.tomboloignore` includes them or their folder.
    pub results: BTreeSet<PathBuf>,
}

/// The links that are replaced by their targets.
enum Following {
    None,
    All,
    /// Those that wouldn't work as links, if their targets may travel.
    Permitted(Permitted),
}

/// What becomes of an entry of a folder.
struct Decision {
    verdict: Verdict,
    /// What is sent in the place of a link.
    target: Option<PathBuf>,
    is_folder: bool,
    /// Whether it is a link that must work at the provider.
    is_checked: bool,
}

/// Sorts like a path, but several times faster: its names are each followed by a zero byte.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Key(Vec<u8>);

/// Lists sources, one after another.
pub struct Walk<'a> {
    rules: Rules,
    following: Following,
    undecided: &'a mut Undecided,
    /// The names that need a decision unless another source has them, each with its source's root and its path below that.
    doubtful: Vec<(PathBuf, PathBuf, PathBuf)>,
    files: BTreeMap<Key, File>,
    /// The regular files of the current source, which travel unless they hold secrets, and the scope of each.
    unsearched: (Vec<File>, Vec<Scope>),
    left_out: Vec<PathBuf>,
    /// The links whose targets must arrive too.
    symlinks: Vec<File>,
    replaced: Option<PathBuf>,
    /// The folders that are being listed, without links.
    open: Vec<PathBuf>,
}

impl File {
    pub fn new(path: PathBuf, name: PathBuf, metadata: &Metadata) -> Self {
        let size = if metadata.is_file() { metadata.len() } else { 0 };
        let has_other_names = metadata.is_file() && metadata.nlink() > 1;
        let stamp = Stamp::of_file(metadata);
        Self {
            path,
            name,
            size,
            is_folder: metadata.is_dir(),
            mode: metadata.mode(),
            owner: Owner(metadata.uid(), metadata.gid()),
            stamp,
            is_synced: false,
            has_other_names,
        }
    }

    pub const fn is_symlink(&self) -> bool {
        !self.is_folder && self.stamp.is_none()
    }
}

impl Key {
    fn of(path: &Path) -> Self {
        let mut bytes = Vec::with_capacity(path.as_os_str().len() + 1);
        for name in path {
            bytes.extend_from_slice(name.as_encoded_bytes());
            bytes.push(0);
        }
        Self(bytes)
    }
}

impl Source {
    pub const fn new(root: PathBuf, name: PathBuf) -> Self {
        Self { root, name, replaces: false, results: BTreeSet::new() }
    }
}

pub(crate) fn bytes_of(files: &[File]) -> u64 {
    files.iter().map(|file| file.size).sum()
}

/// Returns the state that files had when they were listed.
pub(crate) fn stamps_of<'a>(files: impl IntoIterator<Item = &'a File>) -> Stamps {
    let regular = files.into_iter().filter(|file| file.stamp.is_some());
    Stamps::of(regular.map(|file| (file.path.clone(), file.stamp)), Symlinks::Kept)
}

impl Listing {
    pub fn bytes(&self) -> u64 {
        bytes_of(&self.files)
    }

    /// Returns a digest of the names, sizes and modification times of the files.
    pub fn digest(&self) -> anyhow::Result<Digest> {
        let states =
            self.files.iter().map(|file| (file.name.as_os_str(), file.size, file.stamp.map(|stamp| stamp.modified)));
        Ok(Digest::of(&serde_json::to_vec(&Vec::from_iter(states))?))
    }

    /// Describes the files, together with the `scattered` ones that have been taken out.
    pub fn describe(&self, scattered: &[File]) -> String {
        let files = self.files.iter().chain(scattered).filter(|file| !file.is_folder).count();
        let part = if scattered.is_empty() { String::new() } else { format!(" ({} scattered)", scattered.len()) };
        let names = listed_paths(&self.left_out);
        let left_out = if names.is_empty() { names } else { format!("; left out: {names}") };
        format!("{}{part}, {}{left_out}", count(files, "file"), size(self.bytes() + bytes_of(scattered)))
    }
}

impl<'a> Walk<'a> {
    pub const fn new(purpose: Purpose, follows_links: bool, undecided: &'a mut Undecided) -> Self {
        Self {
            rules: Rules::new(purpose),
            following: if follows_links { Following::All } else { Following::None },
            undecided,
            doubtful: Vec::new(),
            files: BTreeMap::new(),
            unsearched: (Vec::new(), Vec::new()),
            left_out: Vec::new(),
            symlinks: Vec::new(),
            replaced: None,
            open: Vec::new(),
        }
    }

    pub fn for_container(permitted: Permitted, undecided: &'a mut Undecided) -> Self {
        Self { following: Following::Permitted(permitted), ..Self::new(Purpose::Container, false, undecided) }
    }

    /// Includes hidden files and caches too. Credentials and version control then need a decision.
    pub(crate) const fn with_whole_folders(mut self) -> Self {
        self.rules.whole_folders = true;
        self
    }

    /// Adds a file or a folder that the user has named, and that travels unless it is one of Tombolo's own secrets.
    pub fn add_source(&mut self, source: &Source) -> anyhow::Result<()> {
        let root = &source.root;
        let metadata = fs::metadata(root).with_context(|| format!("cannot read {}", root.display()))?;
        secrets::ensure_not_own(root)?;
        if !source.name.is_empty() {
            self.insert(File::new(root.clone(), source.name.clone(), &metadata), source.replaces)?;
        }
        if metadata.is_dir() {
            let scope = self.rules.start_at(root)?;
            self.count(source, root, Path::new(""), scope, &mut Tally::default())?;
            self.add_contents(source, root, Path::new(""), scope)?;
            self.add_unsearched(source)?;
        }
        Ok(())
    }

    /// Returns whether a path would travel with the folder `root`.
    pub fn travels_with(&mut self, root: &Path, path: &Path) -> anyhow::Result<bool> {
        if !self.rules.travels_with(root, path)? {
            return Ok(false);
        }
        let Some(secret) = secrets::at(&path.canonicalize().unwrap_or_default()) else { return Ok(true) };
        let entry = Entry { path, real: path, is_folder: false };
        Ok(matches!(self.rules.decide_secret(&entry, Scope::Visible, secret)?, Verdict::Travels(_)))
    }

    /// Returns the names that stay at home, for a caller that sends the others itself.
    pub fn into_left_out(mut self) -> anyhow::Result<Vec<PathBuf>> {
        self.report_undecided()?;
        Ok(self.left_out)
    }

    fn report_undecided(&mut self) -> std::io::Result<()> {
        let mut open = self.doubtful.iter().filter(|(name, ..)| !self.files.contains_key(&Key::of(name)));
        open.try_for_each(|(_, root, below)| self.undecided.add(root, below))
    }

    pub fn finish(mut self) -> anyhow::Result<Listing> {
        self.report_undecided()?;
        self.check_symlinks()?;
        let Self { files, mut left_out, replaced, .. } = self;
        left_out.retain(|name| !files.contains_key(&Key::of(name)));
        left_out.sort();
        let mut notes = Vec::new();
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

    /// Adds the entries of a folder, whose path in the source is `below`.
    fn add_contents(&mut self, source: &Source, folder: &Path, below: &Path, scope: Scope) -> anyhow::Result<()> {
        self.open.push(folder.to_owned());
        self.rules.enter(&source.root.join(below))?;
        for entry in fs::read_dir(folder).with_context(|| unreadable(folder))? {
            let entry = entry.with_context(|| unreadable(folder))?;
            self.add(source, &entry, &below.join(entry.file_name()), scope)?;
        }
        self.open.pop();
        Ok(())
    }

    /// Adds the regular files that have been found in a source, except for secrets.
    fn add_unsearched(&mut self, source: &Source) -> anyhow::Result<()> {
        let (mut files, scopes) = std::mem::take(&mut self.unsearched);
        let found = search::secrets_in(&mut files);
        for ((file, scope), secret) in files.into_iter().zip(scopes).zip(found) {
            let Some(secret) = secret else {
                self.insert(file, source.replaces)?;
                continue;
            };
            let below = file.name.strip_prefix(&source.name)?.to_owned();
            let entry = Entry { path: &source.root.join(&below), real: &file.path, is_folder: false };
            match self.rules.decide_secret(&entry, scope, secret)? {
                Verdict::Travels(_) => self.insert(file, source.replaces)?,
                Verdict::Undecided => self.doubtful.push((file.name, source.root.clone(), below)),
                Verdict::Stays => self.left_out.push(file.name),
            }
        }
        Ok(())
    }

    /// Refuses a folder with too many files. This is much quicker than listing them, and takes no memory.
    fn count(
        &mut self,
        source: &Source,
        folder: &Path,
        below: &Path,
        scope: Scope,
        tally: &mut Tally,
    ) -> anyhow::Result<()> {
        self.open.push(folder.to_owned());
        self.rules.enter(&source.root.join(below))?;
        for entry in fs::read_dir(folder).with_context(|| unreadable(folder))? {
            let entry = entry.with_context(|| unreadable(folder))?;
            let below = below.join(entry.file_name());
            let Decision { verdict: Verdict::Travels(inner), target, is_folder, .. } =
                self.decide(source, &entry, &below, scope)?
            else {
                continue;
            };
            if !is_folder {
                tally.add(&source.name.join(below), self.rules.purpose)?;
            } else if below.iter().count() <= MAX_DEPTH {
                if let Some(target) = &target {
                    self.rules.start_at(target)?;
                }
                self.count(source, &target.unwrap_or_else(|| entry.path()), &below, inner, tally)?;
            }
        }
        self.open.pop();
        Ok(())
    }

    fn decide(
        &mut self,
        source: &Source,
        found: &fs::DirEntry,
        below: &Path,
        scope: Scope,
    ) -> anyhow::Result<Decision> {
        let real = found.path();
        let kind = found.file_type().with_context(|| unreadable(&real))?;
        let is_symlink_kept = self.rules.purpose == Purpose::Packages
            || self.rules.purpose == Purpose::Container && scope == Scope::Installed;
        let is_checked = kind.is_symlink() && !is_symlink_kept;
        let target = if is_checked { self.followed(source, &real, below)? } else { None };

        let is_folder = target.as_ref().map_or(kind.is_dir(), |target| target.is_dir());
        let is_special = !(kind.is_file() || kind.is_dir() || kind.is_symlink());
        let is_result =
            source.results.contains(&real) && !real.ancestors().take(2).any(|path| self.rules.includes(path));
        let entry = Entry { path: &source.root.join(below), real: &real, is_folder };
        let is_own = target.as_deref().is_some_and(secrets::is_in_data_directory);
        let verdict =
            if is_special || is_result || is_own { Verdict::Stays } else { self.rules.decide(&entry, scope)? };
        Ok(Decision { verdict, target, is_folder, is_checked })
    }

    fn add(&mut self, source: &Source, found: &fs::DirEntry, below: &Path, scope: Scope) -> anyhow::Result<()> {
        let real = found.path();
        let name = source.name.join(below);
        let Decision { verdict, target, is_folder, is_checked } = self.decide(source, found, below, scope)?;
        let inner = match verdict {
            Verdict::Travels(inner) => inner,
            Verdict::Undecided => {
                self.doubtful.push((name, source.root.clone(), below.to_owned()));
                return Ok(());
            }
            Verdict::Stays => {
                self.left_out.push(name);
                return Ok(());
            }
        };

        let is_followed = target.is_some();
        let metadata = target.as_ref().map_or_else(|| found.metadata(), fs::metadata);
        let metadata = metadata.with_context(|| unreadable(&real))?;
        let file = File::new(target.unwrap_or(real), name, &metadata);
        if is_folder {
            ensure!(
                file.name.iter().count() <= MAX_DEPTH,
                "{} has folders that are more than {MAX_DEPTH} levels deep: list it in {RULES}",
                source.root.join(below.iter().next().unwrap_or_default()).display()
            );
            if is_followed {
                self.rules.start_at(&file.path)?;
            }
            let before = (self.found(), self.left_out.len());
            self.add_contents(source, &file.path, below, inner)?;
            if inner == Scope::Excluded && self.found() == before.0 {
                self.left_out.truncate(before.1);
                self.left_out.push(file.name);
                return Ok(());
            }
        } else if is_checked && !is_followed && has_content(&file.path) {
            self.symlinks.push(file.clone());
        } else if !file.is_symlink() && self.rules.purpose != Purpose::Packages {
            self.unsearched.0.push(file);
            self.unsearched.1.push(inner);
            return Ok(());
        }
        self.insert(file, source.replaces)
    }

    /// Returns the number of entries so far.
    fn found(&self) -> usize {
        self.files.len() + self.unsearched.0.len()
    }

    /// Returns the target of a link, if that is sent in its place.
    fn followed(&mut self, source: &Source, symlink: &Path, below: &Path) -> anyhow::Result<Option<PathBuf>> {
        let target = if matches!(self.following, Following::None) { None } else { self.target_of(symlink) };
        let Some(target) = target.filter(|target| has_content(target)) else { return Ok(None) };
        if let Following::Permitted(Permitted { project, allowed }) = &self.following {
            let is_inside = archive::symlink_target(below, &fs::read_link(symlink)?).is_some();
            if is_inside && self.rules.travels_with(&source.root, &target)? {
                return Ok(None);
            }
            let is_allowed = allowed.iter().any(|allowed| target.starts_with(allowed));
            if !is_allowed && !project.as_ref().map_or(Ok(false), |root| self.rules.travels_with(root, &target))? {
                return Ok(None);
            }
        }
        Ok(Some(target))
    }

    /// Refuses links that work here, but wouldn't at the provider.
    fn check_symlinks(&mut self) -> anyhow::Result<()> {
        let is_sent =
            |symlink: &&File| self.files.get(&Key::of(&symlink.name)).is_some_and(|file| file.path == symlink.path);
        let broken = self.symlinks.iter().filter(is_sent).filter(|symlink| self.resolve(symlink, MAX_HOPS).is_none());
        let broken: Vec<_> = broken.map(|symlink| &symlink.path).collect();
        let Some(symlink) = broken.iter().min() else { return Ok(()) };
        let target = symlink.canonicalize()?;
        let target = target.display();
        let remedy = match self.following {
            Following::None => {
                // A line such as `data/` only matches a link that is followed.
                let mut lines = String::new();
                for (folder, name) in broken.iter().filter_map(|symlink| symlink.parent().zip(symlink.file_name())) {
                    if !self.rules.travels_with(folder, &folder.join(name))? {
                        lines += &format!("add !/{} to {} and ", name.display(), folder.join(RULES).display());
                    }
                }
                format!("{lines}pass --follow-links to send copies of the targets, or ")
            }
            Following::Permitted(_) if !symlink.starts_with(symlink.canonicalize()?) => {
                format!("add '--allow {target}' to send a copy, or ")
            }
            Following::Permitted(_) | Following::All => String::new(),
        };
        let others = if broken.len() > 1 { format!(", like {} more", broken.len() - 1) } else { String::new() };
        bail!(
            "the link {} to {target} would be broken at the provider{others}: {remedy}list the link in {RULES}",
            symlink.display()
        )
    }

    /// Returns the name that a link leads to among the listed files.
    fn resolve(&self, symlink: &File, hops: usize) -> Option<PathBuf> {
        let mut name = symlink.name.parent()?.to_owned();
        for part in fs::read_link(&symlink.path).ok()?.components() {
            match part {
                Component::CurDir => {}
                Component::ParentDir => name = name.parent()?.to_owned(),
                Component::Normal(part) => {
                    name.push(part);
                    let (_, file) =
                        self.files.range(Key::of(&name)..).next().filter(|(_, file)| file.name.starts_with(&name))?;
                    if file.name == name && file.is_symlink() {
                        name = self.resolve(file, hops.checked_sub(1)?)?;
                    }
                }
                Component::RootDir | Component::Prefix(_) => return None,
            }
        }
        Some(name)
    }

    /// Returns where a link leads; `None` for a folder above the link, which would be followed for ever.
    fn target_of(&self, symlink: &Path) -> Option<PathBuf> {
        let target = symlink.canonicalize().ok()?;
        if self.open.iter().any(|folder| folder.starts_with(&target)) { None } else { Some(target) }
    }

    fn insert(&mut self, file: File, replaces: bool) -> anyhow::Result<()> {
        let key = Key::of(&file.name);
        match self.files.get(&key) {
            Some(known) if known.is_folder && file.is_folder => return Ok(()),
            Some(known) if file.is_symlink() && file.path.canonicalize().is_ok_and(|path| path == known.path) => {
                return Ok(());
            }
            Some(known) if known.path.canonicalize().is_ok_and(|path| path == file.path) => {}
            Some(known) if replaces && !known.is_folder => self.replaced = Some(file.name.clone()),
            Some(known) if known.path != file.path => return Err(clash(known, &file)),
            Some(_) | None => {}
        }
        self.files.insert(key, file);

        // Folders count too, and so do the files of other sources.
        if self.files.len() > self.rules.purpose.max_files() {
            let mut tally = Tally::default();
            self.files.values().try_for_each(|file| tally.add(&file.name, self.rules.purpose))?;
        }
        Ok(())
    }
}

/// Returns whether a path leads to a file or a folder, unlike a dangling link or one to a device.
fn has_content(path: &Path) -> bool {
    fs::metadata(path).is_ok_and(|metadata| metadata.is_file() || metadata.is_dir())
}

fn unreadable(path: &Path) -> String {
    format!("cannot read {}; to leave it out, use {RULES}", path.display())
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

#[cfg(test)]
mod tests;
