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
use layout::{EARLIER, Place, Scope, is_trusted};
use pod_files::merge::{Fetched, RECORD, Record, digest_of_record, digest_of_symlink, is_reserved};
use serde::{Deserialize, Serialize};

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
}

/// The user's side of a mount.
#[derive(Clone)]
pub(super) struct Home {
    pub(super) path: PathBuf,
    pub(super) is_file: bool,
    /// Whether the workload has gone on with another copy of the volume.
    pub(super) is_outdated: bool,
}

/// The contents of a volume.
#[derive(Default)]
struct Contents {
    files: Versions,
    modes: Modes,
    folders: BTreeSet<PathBuf>,
    /// The further names of files with hard links.
    aliases: BTreeMap<PathBuf, Vec<PathBuf>>,
    sent: Record,
}

impl Contents {
    fn read(input: impl Read) -> anyhow::Result<Self> {
        let mut contents = Self::default();
        archive::read(input, |Entry { path, kind, mode, content, .. }| {
            let digest = match kind {
                Kind::File if path == Path::new(RECORD) => {
                    contents.sent = serde_json::from_reader(io::BufReader::new(content)).unwrap_or_default();
                    None
                }
                _ if is_reserved(&path) => None,
                Kind::File => {
                    contents.modes.extend(mode.map(|mode| (path.clone(), mode)));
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
        let is_wanted = |name: &PathBuf, digest: &Digest| {
            is_empty || base.get(name) != Some(digest) || sent.get(name) != Some(digest) && !self.has(name)
        };
        let mut wanted = volume.files.clone();
        wanted.retain(|name, digest| is_wanted(name, digest));
        let is_conflict = |(name, digest): &(&PathBuf, &Digest)| {
            base.get(*name).is_some_and(|base| self.version(name).is_some_and(|own| own != **digest && own != *base))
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
            let files = count(wanted.len(), "file");
            notes.extend((!wanted.is_empty()).then(|| format!("fetched {files} to {}", self.path.display())));
        }

        let seen = |(name, mode): (&PathBuf, &u32)| Some((name.to_str()?.to_owned(), (*mode, volume.sent_mode(name))));
        known.modes = volume.modes.iter().filter_map(seen).collect();
        known.written.retain(|name, _| volume.files.contains_key(Path::new(name)));
        known.fetched = Fetched { follows: Some(digest_of_record(&volume.sent)), changes: BTreeMap::new() };
        for name in sent.keys().chain(volume.files.keys()) {
            let digest = volume.files.get(name).copied();
            let Some(text) = name.to_str().filter(|_| digest != sent.get(name).copied()) else { continue };
            known.written.extend(digest.map(|digest| (text.to_owned(), digest)));
            // What was set aside isn't the start of the user's next version.
            if !self.is_trusted(name) && (is_apart || digest.is_none() || self.has(name)) {
                known.fetched.changes.insert(text.to_owned(), digest);
            }
        }
        Ok(notes)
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
            if !is_changed || self.is_trusted(name) || self.mode(name).is_none_or(|own| own == *mode) {
                continue;
            }
            let path = self.local(name);
            let is_direct = self.is_file || path.canonicalize().is_ok_and(|real| real == root.join(name));
            if is_direct
                && self.version(name).as_ref() == volume.files.get(name)
                && fs::set_permissions(&path, Permissions::from_mode(*mode)).is_err()
            {
                failed.push(path);
            }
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
            let path = root.join(name);
            let is_direct = path.parent().is_some_and(|parent| parent.canonicalize().is_ok_and(|real| real == parent));
            if !is_direct || self.is_trusted(name) || self.version(name) != Some(*digest) {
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
                for path in aliases.iter().chain([&path]).filter(|path| wanted.contains_key(*path)).cloned() {
                    copy.rewind()?;
                    let (kind, details, extents) = (kind.clone(), Details::default(), Vec::new());
                    stage(Entry { path, kind, mode, modified, details, size, extents, content: &mut copy })?;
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
        let base = base.get(name).copied();
        match fs::read_link(self.local(name)) {
            Ok(target) if base == Some(digest_of_symlink(&target)) => Some(Digest::of(target.as_os_str().as_bytes())),
            _ if self.is_trusted(name) => known.written(name).or(base).or(Some(Digest([0; 32]))),
            _ => base,
        }
    }

    /// Returns where a file goes. A mount that the user's tools trust, such as `~/.ssh`, is set aside as a whole.
    fn place(&self, name: &Path) -> Place {
        let root = if self.is_file { self.path.parent().unwrap_or(&self.path) } else { &self.path };
        let is_plain = |part: &&std::ffi::OsStr| !is_trusted(part) || *part == EARLIER;
        let folder: PathBuf = root.iter().take_while(is_plain).collect();
        let name = self.local(name).iter().skip(folder.iter().count()).collect();
        Place { folder, in_project: PathBuf::new(), inner: PathBuf::new(), name, scope: Scope::Project }
    }

    fn is_trusted(&self, name: &Path) -> bool {
        self.local(name).iter().any(is_trusted)
    }

    pub(super) fn local(&self, name: &Path) -> PathBuf {
        if self.is_file { self.path.clone() } else { self.path.join(name) }
    }

    fn has(&self, name: &Path) -> bool {
        self.local(name).symlink_metadata().is_ok()
    }

    /// Returns the permissions of the user's file, if it is a regular one.
    fn mode(&self, name: &Path) -> Option<u32> {
        self.local(name).symlink_metadata().ok().filter(fs::Metadata::is_file).map(|file| file.mode() & 0o777)
    }

    /// Returns the digest of the user's file or link.
    pub(super) fn version(&self, name: &Path) -> Option<Digest> {
        let path = self.local(name);
        match fs::read_link(&path) {
            Ok(target) => Some(digest_of_symlink(&target)),
            Err(_) if path.is_file() => Digest::of_content(File::open(path).ok()?).ok(),
            Err(_) => None,
        }
    }
}

/// Returns the permissions that new files may have. The umask itself can only be read by changing it for all threads.
fn allowed_by_umask() -> io::Result<u32> {
    let probe = tempfile::Builder::new().permissions(Permissions::from_mode(0o777)).tempdir()?;
    Ok((probe.path().metadata()?.mode() & 0o777) | 0o700)
}

/// Returns the files of a record, which a container may have written.
fn versions_in(record: &Record) -> Versions {
    let files = record.iter().filter_map(|(name, (digest, _))| Some((archive::inside(name.as_ref())?, *digest)));
    files.filter(|(name, _)| !is_reserved(name)).collect()
}

#[cfg(test)]
mod tests;
