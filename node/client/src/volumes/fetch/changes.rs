//! Applies the changes in a volume to the folder or file that it stands for.
//!
//! The *base* of a file is the last version that both sides had: the one that came home, or else the one that was sent. A file of
//! the user is only replaced or removed if it still is that version. One that has no base, such as a cache that stayed at home, moves
//! to the earlier versions, unless the user has changed it since the workload was submitted.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File, Permissions},
    io::{self, Read, Seek as _},
    os::unix::{
        ffi::OsStrExt as _,
        fs::{MetadataExt as _, PermissionsExt as _},
    },
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use archive::{Details, Entry, Kind};
use compose::SINGLE_FILE;
use kernel::Digest;
use pod_files::{
    Owner,
    merge::{Access, FOLDER, Fetched, RECORD, Record, digest_of_record, digest_of_symlink, is_reserved},
};
use serde::{Deserialize, Serialize};

use super::{home::Home, owners::Owners};
use crate::{
    delivery::{Delivery, cannot_write, history::Batch, list, versions},
    text::count,
};

/// Digests by paths in the volume.
type Versions = BTreeMap<PathBuf, Digest>;
/// Permissions by paths in the volume.
type Modes = BTreeMap<PathBuf, u32>;

/// What has come home from a volume.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Known {
    pub(super) fetched: Fetched,
    /// The latest version of each file that a container has written, even if the user has submitted it since.
    written: BTreeMap<String, Digest>,
    /// The permissions that each file had in the volume, and those that it had been sent with.
    #[serde(default)]
    modes: BTreeMap<String, (u32, Option<u32>)>,
    /// The versions of the user's files that a container has changed, but that stay because her tools trust them.
    #[serde(default)]
    pub(super) superseded: BTreeMap<String, Digest>,
    /// They outlast the volume, and so are stored apart.
    #[serde(skip)]
    pub(super) owners: Owners,
}

/// The contents of a volume.
#[derive(Default)]
struct Contents {
    files: Versions,
    modes: Modes,
    /// When each regular file was modified, in seconds since 1970 and nanoseconds.
    times: BTreeMap<PathBuf, (i64, u32)>,
    folders: BTreeSet<PathBuf>,
    /// The further names of files with hard links.
    aliases: BTreeMap<PathBuf, Vec<PathBuf>>,
    sent: Record,
    owners: Owners,
}

impl Contents {
    fn read(input: impl Read) -> anyhow::Result<Self> {
        let mut contents = Self::default();
        archive::read(input, |Entry { path, kind, mode, modified, details, content, .. }| {
            if let (Ok(user), Ok(group), Some(mode)) = (details.user.try_into(), details.group.try_into(), mode)
                && matches!(kind, Kind::File | Kind::Folder)
                && !is_reserved(&path)
            {
                contents.owners.add(&path, Access { owner: Owner(user, group), mode }, kind == Kind::Folder);
            }
            let digest = match kind {
                Kind::File if path == Path::new(RECORD) => {
                    contents.sent = serde_json::from_reader(io::BufReader::new(content)).unwrap_or_default();
                    None
                }
                _ if is_reserved(&path) => None,
                Kind::File => {
                    contents.modes.extend(mode.map(|mode| (path.clone(), mode)));
                    let time = details.modified.or(modified.map(|seconds| (seconds, 0)));
                    contents.times.extend(time.map(|time| (path.clone(), time)));
                    Some(Digest::of_content(content)?)
                }
                Kind::Symlink(target) => Some(digest_of_symlink(&target)),
                Kind::HardLink(first) => {
                    contents.aliases.entry(first.clone()).or_default().push(path.clone());
                    let mode = contents.modes.get(&first).copied();
                    contents.modes.extend(mode.map(|mode| (path.clone(), mode)));
                    contents.files.get(&first).copied()
                }
                Kind::Folder => {
                    contents.folders.extend(path.parent().map(|_| path.clone()));
                    None
                }
                Kind::Special | Kind::Outside => None,
            };
            contents.files.extend(digest.map(|digest| (path, digest)));
            anyhow::Ok(())
        })?;
        Ok(contents)
    }

    /// Returns the digest that a record would have for a path.
    fn digest(&self, name: &Path) -> Option<Digest> {
        self.files.get(name).copied().or(self.folders.contains(name).then_some(FOLDER))
    }

    fn sent_mode(&self, name: &Path) -> Option<u32> {
        self.sent.get(name.to_str()?).map(|(_, mode)| mode & 0o777)
    }
}

impl Known {
    pub(super) fn all_written(&self) -> impl Iterator<Item = (&Path, Digest)> {
        self.written.iter().map(|(name, digest)| (Path::new(name), *digest))
    }

    fn written(&self, name: &Path) -> Option<Digest> {
        self.written.get(name.to_str()?).copied()
    }

    /// Returns the permissions that a file had in the volume before a container changed them.
    fn base_mode(&self, name: &Path, volume: &Contents) -> Option<u32> {
        let sent = volume.sent_mode(name);
        let last = self.modes.get(name.to_str()?);
        let last = last.filter(|(mode, sent_then)| *sent_then == sent || volume.modes.get(name) == Some(mode));
        last.map(|(mode, _)| *mode).or(sent)
    }
}

impl Home {
    /// Applies the changes in the archive that `open` reads, and adds them to what is `known`. Returns notes for the user.
    ///
    /// If `open` gets the names of files, it may leave out the others.
    pub(super) fn apply<R: Read>(
        &self,
        open: impl Fn(Option<BTreeSet<PathBuf>>) -> io::Result<R>,
        known: &mut Known,
        delivery: &mut Delivery,
    ) -> anyhow::Result<Vec<String>> {
        let mut volume = Contents::read(open(None)?)?;
        if self.is_file {
            volume.files.retain(|name, _| name == Path::new(SINGLE_FILE));
            volume.modes.retain(|name, _| name == Path::new(SINGLE_FILE));
            volume.folders.clear();
        }
        let mut record = volume.sent.clone();
        let sent = versions_in(&record);
        known.fetched.apply(&mut record, &Record::new());
        let mut base = versions_in(&record);
        // A file that came home and was never sent back is in no later record.
        for name in volume.files.keys().filter(|name| !sent.contains_key(*name) && !self.is_trusted(name)) {
            if let Some(digest) = known.written(name) {
                base.entry(name.clone()).or_insert(digest);
            }
        }

        // A result that the user has removed comes again, since the workload may have written it again.
        let is_empty = !self.is_file && fs::read_dir(&self.path).map_or(true, |mut all| all.next().is_none());
        base.retain(|_, digest| *digest != FOLDER || !is_empty);
        let is_wanted = |name: &PathBuf, digest: &Digest| {
            is_empty || base.get(name) != Some(digest) || sent.get(name) != Some(digest) && !self.has(name)
        };
        let mut wanted = volume.files.clone();
        wanted.retain(|name, digest| is_wanted(name, digest));
        self.add_linked(&volume, &mut wanted);
        let is_conflict = |(name, digest): &(&PathBuf, &Digest)| {
            let base = base.get(*name).filter(|_| !self.is_trusted(name));
            base.is_some_and(|base| self.version(name).is_some_and(|own| own != **digest && own != *base))
        };
        // A program has then run on both copies, and a mix of them would be a corrupt database.
        let has_diverged = wanted.iter().filter(is_conflict).nth(1).is_some();

        let is_apart = !self.is_file && (has_diverged || self.is_outdated);
        let allowed = allowed_by_umask()?;
        let modes = self.modes(&volume, &wanted, known, allowed);
        let mode_of = |name: &Path, mode: Option<u32>| modes.get(name).copied().or(mode.map(|mode| mode & allowed));
        let mut notes = Vec::new();
        if is_apart {
            let path = versions::new_earlier(&self.path).with_context(|| cannot_write(&self.path))?;
            let shown = self.path.display();
            notes.push(format!("{shown} has changed here too, so the provider's copy was saved in {}", path.display()));
            let apart = Self { path, ..*self };
            apart.write(open(None)?, &volume, (&volume.files, mode_of), &Versions::new(), known, delivery)?;
        } else {
            notes.extend(self.remove_deleted(&volume, &base, known).with_context(|| cannot_write(&self.path))?);
            let needed = wanted.keys().chain(volume.aliases.keys()).cloned().collect();
            self.write(open(Some(needed))?, &volume, (&wanted, mode_of), &base, known, delivery)?;
            notes.extend(list("could not set the permissions of", self.set_modes(&volume, &modes, known), 3));
            self.set_times(&volume);
            let files = count(wanted.len(), "file");
            notes.extend((!wanted.is_empty()).then(|| format!("fetched {files} to {}", self.path.display())));
        }

        self.remember(&volume, &sent, is_apart, known);
        known.owners = volume.owners;
        Ok(notes)
    }

    /// Notes how a volume differs from what was `sent` to it. It `is_apart` if it was saved among the earlier versions.
    fn remember(&self, volume: &Contents, sent: &Versions, is_apart: bool, known: &mut Known) {
        let seen = |(name, mode): (&PathBuf, &u32)| Some((name.to_str()?.to_owned(), (*mode, volume.sent_mode(name))));
        known.modes = volume.modes.iter().filter_map(seen).collect();
        known.written.retain(|name, _| volume.files.contains_key(Path::new(name)));
        known.fetched = Fetched { follows: Some(digest_of_record(&volume.sent)), changes: BTreeMap::new() };
        for name in sent.keys().chain(volume.files.keys()).chain(&volume.folders) {
            let digest = volume.digest(name);
            let Some(text) = name.to_str().filter(|_| digest != sent.get(name).copied()) else { continue };
            known.written.extend(volume.files.get(name).map(|digest| (text.to_owned(), *digest)));

            let is_set_aside = || digest.is_some() && self.set_aside(name).map(|(_, copy)| copy) == digest;
            let is_trusted = self.is_trusted(name);
            let is_base = !is_trusted && (is_apart || digest.is_none() || self.has(name)) || is_set_aside();
            if is_base {
                known.fetched.changes.insert(text.to_owned(), digest);
            }
            if is_base && is_trusted && self.version(name) == sent.get(name).copied() {
                known.superseded.extend(sent.get(name).map(|own| (text.to_owned(), *own)));
            }
        }
    }

    /// Adds the other names of the `wanted` files with hard links, where that replaces nothing but the same content.
    fn add_linked(&self, volume: &Contents, wanted: &mut Versions) {
        for (first, aliases) in &volume.aliases {
            let names = || aliases.iter().chain([first]);
            let Some(digest) = names().find_map(|name| wanted.get(name)).copied() else { continue };
            for name in names().filter(|name| !self.is_trusted(name) && self.version(name) == Some(digest)) {
                wanted.insert(name.clone(), digest);
            }
        }
    }

    /// Gives the user's files the later times of their equal copies, as after `touch`.
    fn set_times(&self, volume: &Contents) {
        let Ok(root) = self.path.canonicalize() else { return };
        for (name, &(seconds, nanoseconds)) in &volume.times {
            let path = self.local(name);
            let time = (seconds, i64::from(nanoseconds));
            let is_earlier = path.symlink_metadata().is_ok_and(|own| (own.mtime(), own.mtime_nsec()) < time);
            if is_earlier && self.is_own_copy(&root, name, volume) {
                // Users may choose a disk that refuses this.
                let _ = versions::set_time(&path, time.0, time.1);
            }
        }
    }

    /// Returns whether the user has a file with the content that it has in the volume, which a container may change.
    fn is_own_copy(&self, root: &Path, name: &Path, volume: &Contents) -> bool {
        let is_direct = self.is_file || self.local(name).canonicalize().is_ok_and(|real| real == root.join(name));
        is_direct && !self.is_trusted(name) && self.version(name).as_ref() == volume.files.get(name)
    }

    /// Returns the permissions for the files that the user has too: her own, with the changes of containers. Nobody else gains the
    /// right to read or write.
    fn modes(&self, volume: &Contents, wanted: &Versions, known: &Known, allowed: u32) -> Modes {
        let merge = |(name, new): (&PathBuf, &u32)| {
            let own = self.mode(name)?;
            let base = known.base_mode(name, volume).unwrap_or(own);
            let kept = own & !(base & !new) & if wanted.contains_key(name) { allowed | 0o555 } else { 0o777 };
            let may_gain = 0o700 | ((kept & 0o044) >> 2);
            Some((name.clone(), kept | (new & !base & may_gain)))
        };
        volume.modes.iter().filter_map(merge).collect()
    }

    /// Sets the permissions that containers have changed on files with the same content. Returns the files where that fails.
    fn set_modes(&self, volume: &Contents, modes: &Modes, known: &Known) -> Vec<PathBuf> {
        let Ok(root) = self.path.canonicalize() else { return Vec::new() };
        let mut failed = Vec::new();
        for (name, mode) in modes {
            let is_changed = known.base_mode(name, volume).is_some_and(|base| volume.modes.get(name) != Some(&base));
            if !is_changed || self.mode(name).is_none_or(|own| own == *mode) || !self.is_own_copy(&root, name, volume) {
                continue;
            }
            let path = self.local(name);
            let changed = fs::set_permissions(&path, Permissions::from_mode(*mode));
            failed.extend(changed.err().map(|_| path));
        }
        failed
    }

    /// Removes the files that containers have deleted. The user's own move to the earlier versions.
    fn remove_deleted(&self, volume: &Contents, base: &Versions, known: &Known) -> io::Result<Option<String>> {
        let root = self.path.canonicalize().ok().filter(|_| !self.is_file);
        let Some(root) = root else { return Ok(None) };
        let mut own = Vec::new();
        let mut folders = BTreeSet::new();
        for (name, digest) in base.iter().filter(|(name, _)| !volume.files.contains_key(*name)) {
            if let Some((copy, _)) = self.set_aside(name).filter(|(_, copy)| copy == digest) {
                fs::remove_file(copy)?;
            }
            let path = root.join(name);
            let is_direct = path.parent().is_some_and(|parent| parent.canonicalize().is_ok_and(|real| real == parent));
            if !is_direct || self.is_trusted(name) {
                continue;
            }
            if *digest == FOLDER {
                folders.insert(name.as_path());
            }
            if self.version(name) != Some(*digest) {
                continue;
            }
            if known.written(name) == Some(*digest) {
                fs::remove_file(path)?;
            } else {
                own.push(name.clone());
            }
            folders.extend(name.ancestors().skip(1).filter(|folder| folder.parent().is_some()));
        }
        let earlier = versions::move_to_earlier(&self.path, &own)?;
        for folder in folders.into_iter().rev().filter(|folder| !volume.folders.contains(*folder)) {
            // It stays if it has other files.
            let _ = fs::remove_dir(root.join(folder));
        }
        let deleted = list("a container has deleted", &own, 3).zip(earlier);
        Ok(deleted.map(|(deleted, earlier)| format!("{deleted}; yours moved to {}", earlier.display())))
    }

    /// Writes the `wanted` files and the new folders, and waits until they are on the disk.
    fn write(
        &self,
        input: impl Read,
        volume: &Contents,
        (wanted, mode_of): (&Versions, impl Fn(&Path, Option<u32>) -> Option<u32>),
        base: &Versions,
        known: &Known,
        delivery: &mut Delivery,
    ) -> anyhow::Result<()> {
        let has_below = |files: &Versions, folder: &PathBuf| {
            files.range(folder.clone()..).next().is_some_and(|(name, _)| name.starts_with(folder))
        };
        delivery.rules.is_source = true;
        let mut stage = |mut entry: Entry<'_>| {
            entry.details.replaces = self.replaced(&entry.path, base, known);
            entry.mode = mode_of(&entry.path, entry.mode);
            delivery.stage(&self.place(&entry.path), entry)
        };
        archive::read(input, |entry| match (&entry.kind, volume.aliases.get(&entry.path)) {
            (Kind::Folder, _) if volume.folders.contains(&entry.path) => {
                let is_new = !has_below(base, &entry.path) && !self.has(&entry.path);
                if is_new || has_below(wanted, &entry.path) { stage(entry) } else { Ok(()) }
            }
            (Kind::File | Kind::Symlink(_), None) if wanted.contains_key(&entry.path) => stage(entry),
            (Kind::File | Kind::Symlink(_), Some(aliases)) => {
                let Entry { path, kind, mode, modified, size, content, .. } = entry;
                let mut copy = tempfile::tempfile()?;
                io::copy(content, &mut copy)?;
                let mut first = None;
                for path in aliases.iter().chain([&path]).filter(|path| wanted.contains_key(*path)).cloned() {
                    copy.rewind()?;
                    let kind =
                        first.clone().filter(|_| kind == Kind::File).map_or_else(|| kind.clone(), Kind::HardLink);
                    first.get_or_insert_with(|| path.clone());
                    let details = Details::default();
                    stage(Entry {
                        path,
                        kind,
                        mode,
                        modified,
                        details,
                        size,
                        extents: Vec::new(),
                        content: &mut copy,
                    })?;
                }
                Ok(())
            }
            _ => Ok(()),
        })?;
        delivery.finish(false)?;
        delivery.rules.history.note_written(Batch::Other, std::mem::take(&mut delivery.placed));
        let folder = File::open(&self.path).ok().filter(|_| !wanted.is_empty());
        Ok(folder.map_or(Ok(()), |folder| system::files::sync_file_system(&folder))?)
    }

    /// Returns the version that a new one may replace, as a [`Delivery`] names it.
    fn replaced(&self, name: &Path, base: &Versions, known: &Known) -> Option<Digest> {
        let base = base.get(name).copied().filter(|digest| *digest != FOLDER);
        match fs::read_link(self.local(name)) {
            Ok(target) if base == Some(digest_of_symlink(&target)) => Some(Digest::of(target.as_os_str().as_bytes())),
            _ if self.is_trusted(name) => known.written(name).or(base).or(Some(Digest([0; 32]))),
            _ => base,
        }
    }
}

/// Returns the permissions that new files may have. The umask itself can only be read by changing it for all threads.
fn allowed_by_umask() -> io::Result<u32> {
    let probe = tempfile::Builder::new().permissions(Permissions::from_mode(0o777)).tempdir()?;
    Ok((probe.path().metadata()?.mode() & 0o777) | 0o700)
}

/// Returns the files and folders of a record, which a container may have written.
fn versions_in(record: &Record) -> Versions {
    let files = record.iter().filter_map(|(name, (digest, _))| Some((archive::inside(name.as_ref())?, *digest)));
    files.filter(|(name, _)| !is_reserved(name)).collect()
}

#[cfg(test)]
mod tests;
