//! Adds to a mount what earlier containers have written to it, so that the next one finds all of its files under their names.
//!
//! Such files need no decision, since they came from a provider. A name alone doesn't show that: a provider could choose the name of
//! one of the user's secrets. So a file counts only if it has the content that was fetched, or if it was set aside.

use std::{
    collections::{BTreeMap, BTreeSet},
    ffi::OsStr,
    fs, io,
    os::unix::{ffi::OsStrExt as _, fs::symlink},
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use ignore::WalkBuilder;
use kernel::Digest;
use layout::{name_in_mount, name_in_volume};
use pod_files::merge::digest_of_symlink;

use super::{File, Key, Source, Walk, unreadable};
use crate::packing::secrets::{self, Secret};

/// The longest target of a link, as in Linux.
const MAX_TARGET: u64 = 4096;

/// What has been fetched to a mount, by paths in its volumes.
#[derive(Default)]
pub(crate) struct Written {
    pub(crate) versions: BTreeMap<PathBuf, BTreeSet<Digest>>,
    /// The versions of the user's own files for which a container's newer one was set aside.
    pub(crate) superseded: BTreeSet<(PathBuf, Digest)>,
    /// The copy of the whole mount, if the user's tools trust its own path.
    pub(crate) set_aside: Option<PathBuf>,
    /// A folder for links. Those that lead out of the mount were saved as text.
    pub(crate) symlinks: PathBuf,
}

impl Walk<'_> {
    /// Adds what containers have written to the only source of this walk.
    pub(crate) fn add_written(&mut self, source: &Source, written: &Written) -> anyhow::Result<()> {
        let root = &source.root;
        if let Some(copy) = &written.set_aside {
            self.add_set_aside(copy, &source.name, written)?;
        }
        if !root.is_dir() {
            return Ok(());
        }

        let listed = self.files.extract_if(.., |_, file| name_in_volume(&file.name).is_some());
        let mut saved: BTreeSet<_> = listed.map(|(_, file)| file.name).collect();
        saved.extend(self.left_out.extract_if(.., |name| name_in_volume(name).is_some()));
        for (name, versions) in &written.versions {
            if !self.files.contains_key(&Key::of(name)) {
                self.add_unchanged(root, name, versions)?;
                saved.extend([false, true].map(|is_symlink| name_in_mount(root, name, is_symlink)));
            }
        }
        self.settle_doubtful(root)?;

        let tops: BTreeSet<_> = saved.iter().filter_map(|name| top_of(name)).collect();
        for top in tops.into_iter().filter(|top| is_direct(root, top)) {
            let Some(name) = name_in_volume(top) else { continue };
            let is_open = self.doubtful.iter().any(|(doubtful, ..)| name.starts_with(doubtful));
            if is_open || self.rules.excludes(root, top.parent().unwrap_or(top))? {
                continue;
            }
            // Otherwise the copy is from a mount at another path, such as a subfolder's, and may be meant for another provider.
            let is_own = written.versions.range(name.clone()..).next().is_some_and(|(next, _)| next.starts_with(&name));
            if is_own || self.rules.includes(&root.join(top)) {
                self.add_parents(root, &name)?;
                self.add_set_aside(&root.join(top), &name, written)?;
            } else if self.rules.excludes(root, top)? || has_only_folders(&root.join(top)) {
                self.left_out.push(top.to_owned());
            } else {
                self.doubtful.push((top.to_owned(), root.clone(), top.to_owned()));
            }
        }
        Ok(())
    }

    /// Adds a file that was left out, if it is one of the `versions` that containers have written.
    fn add_unchanged(&mut self, root: &Path, name: &Path, versions: &BTreeSet<Digest>) -> anyhow::Result<()> {
        let path = root.join(name);
        if !is_direct(root, name) || self.rules.excludes(root, name)? || has_own_secret(&path) {
            return Ok(());
        }
        if version_of(&path).is_some_and(|version| versions.contains(&version)) {
            self.add_parents(root, name)?;
            self.insert(listed(path, name)?, false)?;
        }
        Ok(())
    }

    /// Drops the questions about files and folders that have nothing but what containers have written.
    fn settle_doubtful(&mut self, root: &Path) -> anyhow::Result<()> {
        for doubt in std::mem::take(&mut self.doubtful) {
            let key = Key::of(&doubt.0);
            let top = root.join(&doubt.0);
            let mut folders = Vec::new();
            let mut is_written = !top.is_symlink() || self.files.contains_key(&key);
            for entry in WalkBuilder::new(&top).standard_filters(false).build().take_while(|_| !top.is_symlink()) {
                let path = entry.with_context(|| unreadable(&top))?.into_path();
                let name = path.strip_prefix(root)?.to_owned();
                if name_in_volume(&name).is_some() || self.files.contains_key(&Key::of(&name)) {
                    continue;
                }
                let file = listed(path, &name)?;
                is_written &= file.is_folder;
                if !is_written {
                    break;
                }
                folders.push(file);
            }
            if is_written {
                folders.into_iter().try_for_each(|folder| self.insert(folder, false))?;
            } else {
                self.files.remove(&key);
                self.doubtful.push(doubt);
            }
        }
        Ok(())
    }

    /// Adds a file or a folder that was set aside, under its `name`. The user's own files win if she has changed them since.
    fn add_set_aside(&mut self, copy: &Path, name: &Path, written: &Written) -> anyhow::Result<()> {
        for entry in WalkBuilder::new(copy).standard_filters(false).build() {
            let path = entry.with_context(|| unreadable(copy))?.into_path();
            let Some(file) = original(&path, copy, name, &written.symlinks)? else { continue };
            let is_newer = self.files.get(&Key::of(&file.name)).is_none_or(|own| {
                let version = version_of(&own.path).filter(|_| !file.is_folder);
                version.is_some_and(|version| written.superseded.contains(&(file.name.clone(), version)))
            });
            if is_newer && !file.name.is_empty() && !has_own_secret(&path) {
                self.files.remove(&Key::of(&file.name));
                self.insert(file, false)?;
            }
        }
        Ok(())
    }

    fn add_parents(&mut self, root: &Path, name: &Path) -> anyhow::Result<()> {
        for parent in name.ancestors().skip(1).filter(|parent| !parent.is_empty()) {
            if !self.files.contains_key(&Key::of(parent)) {
                self.insert(listed(root.join(parent), parent)?, false)?;
            }
        }
        Ok(())
    }
}

/// Returns what a volume had for an entry of the `copy` that stands for `top`; `None` if Tombolo itself has added the entry, as it does
/// to a Git repository.
fn original(path: &Path, copy: &Path, top: &Path, symlinks: &Path) -> anyhow::Result<Option<File>> {
    let folder = copy.parent().unwrap_or(copy);
    let saved = path.strip_prefix(folder)?;
    let own = name_in_volume(saved).unwrap_or_else(|| saved.to_owned());
    let name: PathBuf = top.iter().chain(own.iter().skip(1)).collect();
    let file = listed(path.to_owned(), &name)?;
    if name_in_mount(folder, &own, false) == saved || own == saved {
        return Ok(Some(file).filter(|file| !file.is_symlink()));
    }
    if file.stamp.is_none() || name_in_mount(folder, &own, true) != saved {
        return Ok(None);
    }

    let target = symlink_in(path).with_context(|| unreadable(path))?;
    let symlink_path = symlinks.join(digest_of_symlink(&target).to_string());
    let created = fs::create_dir_all(symlinks).and_then(|()| symlink(target, &symlink_path));
    if !symlink_path.is_symlink() {
        created.with_context(|| format!("cannot create the link that {} stands for", path.display()))?;
    }
    listed(symlink_path, &name).map(Some)
}

/// Returns the start of a path that was set aside, if there is one.
fn top_of(saved: &Path) -> Option<&Path> {
    saved.ancestors().filter(|start| name_in_volume(start).is_some()).last()
}

/// Returns whether something exists at a path below `root`, with no link on the way to it.
fn is_direct(root: &Path, name: &Path) -> bool {
    let path = root.join(name);
    path.symlink_metadata().is_ok()
        && path.parent().is_some_and(|parent| parent.canonicalize().is_ok_and(|real| real == parent))
}

fn has_only_folders(top: &Path) -> bool {
    let mut entries = WalkBuilder::new(top).standard_filters(false).build();
    entries.all(|entry| entry.is_ok_and(|entry| entry.file_type().is_some_and(|kind| kind.is_dir())))
}

fn has_own_secret(path: &Path) -> bool {
    matches!(secrets::at(path), Some(Secret::Own | Secret::Embedded))
}

fn listed(path: PathBuf, name: &Path) -> anyhow::Result<File> {
    let metadata = path.symlink_metadata().with_context(|| unreadable(&path))?;
    Ok(File::new(path, name.to_owned(), &metadata))
}

/// Returns the target of a link that was saved as a text file.
pub(crate) fn symlink_in(file: &Path) -> io::Result<PathBuf> {
    if !file.symlink_metadata().is_ok_and(|found| found.is_file() && found.len() <= MAX_TARGET + 1) {
        return Err(io::Error::other("it doesn't hold the target of a link"));
    }
    let text = fs::read(file)?;
    Ok(OsStr::from_bytes(text.strip_suffix(b"\n").unwrap_or(&text)).into())
}

/// Returns the digest that a file or a link has in the record of a volume.
pub(crate) fn version_of(path: &Path) -> Option<Digest> {
    match fs::read_link(path) {
        Ok(target) => Some(digest_of_symlink(&target)),
        Err(_) if path.is_file() => Digest::of_content(fs::File::open(path).ok()?).ok(),
        Err(_) => None,
    }
}
