//! Changes volumes in place, or [stages](super::staging) their new files. Nothing else may write to them meanwhile.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::File,
    io,
    os::unix::fs::FileExt as _,
    path::{Path, PathBuf},
    sync::Arc,
};

use durable::atomic;
use rustix::fs::{AtFlags, Mode, OFlags, linkat, mkdirat, renameat, symlinkat};
use tree::{Root, Source};

use super::{
    attributes::{self, keeping_time, remove_keeping_time},
    renames::Renames,
    staging::{self, STAGING_FOLDER},
    walk::{Walk, allocated, has_data, measure},
};
use crate::{
    Error, VolumeId,
    blocks::{BLOCK, Blocks, CHUNK, Digests, Mask},
    contents,
    outline::{LEAST_FILE, Outline},
    piece::{Kind, KnownChunks, Piece, RelativePath, Span},
    server::Sink,
};

/// The same files take more space in some file systems, so a copy may exceed the limit by one of this many parts.
const TOLERANCE: u64 = 16;
/// Free space for the next chunk, and for what a file system sets aside while it writes.
const SPARE: u64 = CHUNK + (16 << 20);

pub(super) struct FolderSink {
    roots: BTreeMap<VolumeId, PathBuf>,
    records: BTreeMap<VolumeId, PathBuf>,
    limit: u64,
    /// The bytes in each volume, including those that are not written.
    used: BTreeMap<VolumeId, u64>,
    /// The volumes to write, each with its chunks if its latest pass has ended.
    prepared: BTreeMap<VolumeId, Option<KnownChunks>>,
    /// Whether the prepared volumes keep their old files until they are swapped.
    is_staged: bool,
    /// The staged volumes that have been committed.
    swappable: Vec<VolumeId>,
    pass: Option<Pass>,
}

struct Pass {
    volume: VolumeId,
    folder: PathBuf,
    files: Source,
    /// The volume itself, if the pass writes to its staging folder.
    old_files: Option<Source>,
    outline: Outline,
    /// The inodes with several names that already hold an offered file.
    claimed: BTreeSet<(u64, u64)>,
    /// The chunks after the previous pass, and after this one.
    before: KnownChunks,
    after: KnownChunks,
    renames: Renames,
    /// The file that was used last. Its blocks usually follow its offer at once.
    open: Option<(RelativePath, Arc<File>)>,
    /// Where the current file comes from.
    origin: Origin,
    /// The number of blocks that were asked for, but have not arrived.
    missing: u64,
    /// Whether the old files have had to make room.
    is_cleared: bool,
}

#[derive(PartialEq, Eq)]
enum Origin {
    /// It was at the same path after the previous pass, so its chunks may be known.
    Kept,
    Renamed,
    Created,
}

impl FolderSink {
    pub(super) const fn new(
        roots: BTreeMap<VolumeId, PathBuf>,
        records: BTreeMap<VolumeId, PathBuf>,
        limit: u64,
    ) -> Self {
        Self {
            roots,
            records,
            limit,
            used: BTreeMap::new(),
            prepared: BTreeMap::new(),
            is_staged: false,
            swappable: Vec::new(),
            pass: None,
        }
    }

    fn root(&self, volume: VolumeId) -> Result<&Path, Error> {
        Ok(self.roots.get(&volume).ok_or(Error::NotFound)?)
    }

    fn remove_record(&self, volume: VolumeId) -> Result<(), Error> {
        let Some(record) = self.records.get(&volume).filter(|record| record.exists()) else { return Ok(()) };
        atomic::remove(record)?;
        Ok(atomic::sync_parent(record)?)
    }

    /// Starts to expect passes for these volumes.
    fn expect(&mut self, volumes: &[(VolumeId, u64)], is_staged: bool) {
        let mut earlier = std::mem::take(&mut self.prepared);
        if self.is_staged != is_staged {
            earlier.clear();
        }
        self.prepared = volumes.iter().map(|(id, _)| (*id, earlier.remove(id).flatten())).collect();
        self.is_staged = is_staged;
        self.swappable.clear();
        self.pass = None;
    }

    fn check_use(&self, excess: u64) -> Result<(), Error> {
        let needed = self.used.values().sum::<u64>();
        let most = self.limit.saturating_add(self.limit / TOLERANCE).saturating_add(excess);
        if needed > most { Err(Error::TooLarge { needed, limit: self.limit }) } else { Ok(()) }
    }

    /// Makes a change to one path, and accounts for its space. A failure ends the pass.
    fn change<T>(&mut self, piece: &Piece, change: impl FnOnce(&mut Pass) -> Result<T, Error>) -> Result<T, Error> {
        let mut pass = self.pass.take().ok_or(Error::Protocol)?;
        let before = pass.files.find(&piece.path)?;
        let result = change(&mut pass);
        let growth = match (before, pass.files.find(&piece.path)?) {
            (_, None) => 0,
            (Some(old), Some(new)) if old.stamp.inode == new.stamp.inode => {
                allocated(&new).saturating_sub(allocated(&old))
            }
            (_, Some(new)) if new.has_other_names => LEAST_FILE,
            (_, Some(new)) => allocated(&new),
        };
        if growth > 0 {
            *self.used.entry(pass.volume).or_default() += growth;
            // Files that the copy replaces stay until the end of the pass.
            self.check_use(self.limit)?;
        }
        self.pass = result.is_ok().then_some(pass);
        result
    }
}

impl Sink for FolderSink {
    fn prepare(&mut self, volumes: Vec<(VolumeId, u64)>) -> Result<(), Error> {
        for (id, root) in &self.roots {
            if volumes.iter().any(|(written, _)| written == id) {
                staging::discard(root)?;
            }
            let used = measure(root)?;
            self.used.insert(*id, used);
            let limit = used.saturating_add(free_bytes(Root::open(root)?.top())?);
            if let Some((_, needed)) = volumes.iter().find(|(other, needed)| other == id && *needed > limit) {
                return Err(Error::TooLarge { needed: *needed, limit });
            }
        }
        self.expect(&volumes, false);
        Ok(())
    }

    fn stage(&mut self, volumes: Vec<(VolumeId, u64)>) -> Result<(), Error> {
        for (id, root) in &self.roots {
            self.used.insert(*id, measure(root)?);
        }
        for (id, needed) in &volumes {
            let root = self.root(*id)?;
            staging::create(root)?;
            let arrived = measure(&staging::new_files(root))?;
            if *needed > arrived.saturating_add(free_bytes(Root::open(root)?.top())?) {
                return Err(Error::DiskFull);
            }
            // The limit applies to the files that the volume will have in the end.
            self.used.insert(*id, arrived);
        }
        self.expect(&volumes, true);
        Ok(())
    }

    fn start_pass(&mut self, volume: VolumeId) -> Result<bool, Error> {
        let mut folder = self.root(volume)?.to_owned();
        let mut old_files = None;
        if self.is_staged {
            old_files = Some(Source::open(&folder)?);
            folder = staging::new_files(&folder);
        }
        // Each failed pass may have added a little.
        self.check_use(self.limit.saturating_add(self.limit / 2))?;
        let files = Source::open(&folder)?;
        let is_empty = !has_data(&files)? && !old_files.as_ref().map_or(Ok(false), has_data)?;
        self.pass = Some(Pass {
            volume,
            files,
            folder,
            old_files,
            outline: Outline::default(),
            claimed: BTreeSet::new(),
            before: self.prepared.get_mut(&volume).ok_or(Error::Protocol)?.take().unwrap_or_default(),
            after: KnownChunks::default(),
            renames: Renames::default(),
            open: None,
            origin: Origin::Kept,
            missing: 0,
            is_cleared: false,
        });
        Ok(is_empty)
    }

    fn offer(&mut self, piece: &Piece) -> Result<Mask, Error> {
        self.change(piece, |pass| pass.offer(piece))
    }

    fn write(&mut self, piece: &Piece, span: &Span, blocks: Blocks) -> Result<(), Error> {
        self.change(piece, |pass| {
            if pass.outline.is_folder(&piece.path) != Some(false) {
                return Err(Error::Protocol);
            }
            pass.missing = pass.missing.checked_sub(blocks.mask.count().into()).ok_or(Error::Protocol)?;
            let file = pass.file(&piece.path)?;
            contents::write(&file, span.start, span.length(), &blocks)?;
            pass.after.insert(&piece.path, span, blocks.digests.id());
            attributes::apply(&file, &piece.attributes)
        })
    }

    fn end_pass(&mut self) -> Result<(), Error> {
        let mut pass = self.pass.take().ok_or(Error::Protocol)?;
        pass.outline.finish()?;
        pass.remove_unoffered()?;
        // After every pass, so that the last one has little to wait for.
        system::files::sync_file_system(pass.files.root().top())?;
        self.used.insert(pass.volume, measure(&pass.folder)?);
        self.prepared.insert(pass.volume, (pass.missing == 0).then_some(pass.after));
        Ok(())
    }

    fn commit(&mut self) -> Result<(), Error> {
        if self.prepared.values().any(Option::is_none) {
            return Err(Error::Protocol);
        }
        self.check_use(0)?;
        let committed = std::mem::take(&mut self.prepared);
        if self.is_staged {
            self.swappable = committed.into_keys().collect();
            return Ok(());
        }
        committed.into_keys().try_for_each(|volume| self.remove_record(volume))
    }

    fn swap(&mut self) -> Result<(), Error> {
        if self.swappable.is_empty() {
            return Err(Error::Protocol);
        }
        for volume in std::mem::take(&mut self.swappable) {
            staging::swap(self.root(volume)?)?;
            self.remove_record(volume)?;
        }
        Ok(())
    }

    fn discard(&mut self, volume: VolumeId) -> Result<(), Error> {
        self.expect(&[], false);
        staging::discard(self.root(volume)?)
    }
}

impl Pass {
    fn offer(&mut self, piece: &Piece) -> Result<Mask, Error> {
        self.outline.add(piece)?;
        self.make_room()?;
        if piece.path.starts_with(STAGING_FOLDER) {
            return Err(Error::Failed("this name is reserved: rename or remove it".to_owned()));
        }
        if self.volume.is_single_file && piece.span().is_none() && piece.path.parent().is_some() {
            return Err(Error::Failed("a volume for a single mounted file can only hold regular files".to_owned()));
        }
        if piece.kind != Kind::Special && piece.span().is_none_or(|span| span.start == 0) {
            self.origin = self.create(piece)?;
        }
        match &piece.kind {
            Kind::File(span) => return self.compare(piece, span),
            Kind::Folder => {
                attributes::apply(&self.files.root().file(&piece.path, OFlags::DIRECTORY)?, &piece.attributes)?
            }
            Kind::Symlink(_) | Kind::HardLink(_) | Kind::Special => {}
        }
        Ok(Mask::default())
    }

    /// Opens a file that has been offered. A pass never replaces such a file.
    fn file(&mut self, path: &RelativePath) -> io::Result<Arc<File>> {
        if let Some((_, file)) = self.open.as_ref().filter(|(open, _)| open == path) {
            return Ok(Arc::clone(file));
        }
        let file = Arc::new(self.files.root().file(path, OFlags::RDWR)?);
        self.open = Some((path.clone(), Arc::clone(&file)));
        Ok(file)
    }

    /// Keeps the file or folder at the piece's path, or replaces whatever else is there.
    fn create(&mut self, piece: &Piece) -> Result<Origin, Error> {
        let Piece { path, attributes, kind } = piece;
        let present = self.files.find(path)?;
        let is_kept = present.as_ref().is_some_and(|present| match kind {
            Kind::Folder => present.entry.kind == tree::Kind::Folder,
            Kind::File(_) => {
                present.entry.kind == tree::Kind::File
                    && (!present.has_other_names || self.claimed.insert(present.stamp.inode))
            }
            Kind::Symlink(_) | Kind::HardLink(_) | Kind::Special => false,
        });
        if is_kept {
            return Ok(Origin::Kept);
        }
        if present.is_some() {
            remove_keeping_time(&mut self.files, path)?;
        }
        let (folder, name) = self.files.root().locate(path)?;
        let folder = folder.try_clone()?;
        if let Some(earlier) = self.renames.earlier_name(&self.files, piece)?
            && self.outline.is_folder(&earlier).is_none()
            && self.files.find(&earlier)?.is_some_and(|found| found.entry.kind == tree::Kind::File)
        {
            let (from, earlier) = self.files.root().locate(&earlier)?;
            keeping_time(&folder, || keeping_time(from, || Ok(renameat(from, earlier, &folder, name)?)))?;
            return Ok(Origin::Renamed);
        }
        keeping_time(&folder, || match kind {
            Kind::Folder => Ok(mkdirat(&folder, name, Mode::RWXU)?),
            Kind::File(_) => {
                let file = self.files.root().file(path, OFlags::RDWR | OFlags::CREATE | OFlags::EXCL)?;
                self.open = Some((path.clone(), Arc::new(file)));
                Ok(())
            }
            Kind::Symlink(target) => {
                symlinkat(target.as_slice(), &folder, name)?;
                attributes.plain().apply_to_symlink(&folder, name)
            }
            Kind::HardLink(target) => {
                let (target_folder, target) = self.files.root().locate(target)?;
                Ok(linkat(target_folder, target, &folder, name, AtFlags::empty())?)
            }
            Kind::Special => Ok(()),
        })?;
        Ok(Origin::Created)
    }

    fn compare(&mut self, Piece { path, attributes, .. }: &Piece, span: &Span) -> Result<Mask, Error> {
        let file = self.file(path)?;
        if file.metadata()?.len() != span.file_size {
            file.set_len(span.file_size)?;
        }
        let id = span.digests.id();
        let mut missing = if self.origin == Origin::Created {
            span.digests.non_zero()
        } else if span.is_zero() {
            contents::clear(&file, span.start, span.end)?;
            Mask::default()
        } else if self.origin == Origin::Kept && self.before.get(path, span) == Some(id) {
            Mask::default()
        } else {
            span.digests.missing_in(&contents::digests(&file, span.start, span.length())?)
        };
        if missing.count() > 0 {
            missing = self.reuse_old_blocks(path, span, missing, &file)?;
        }
        self.missing += u64::from(missing.count());
        if missing.count() == 0 {
            self.after.insert(path, span, id);
            attributes::apply(&file, attributes)?;
        }
        Ok(missing)
    }

    /// Copies those of the missing blocks that the old file with this path has, so that they needn't travel. Returns the others.
    fn reuse_old_blocks(&mut self, path: &Path, span: &Span, missing: Mask, file: &File) -> Result<Mask, Error> {
        let Some(old_files) = &mut self.old_files else { return Ok(missing) };
        if !old_files.find(path)?.is_some_and(|found| found.entry.kind == tree::Kind::File) {
            return Ok(missing);
        }
        let length = span.length() as usize;
        let chunk = contents::chunk(&old_files.read(path)?.0, span.start, span.length())?;
        let reusable = missing.without(span.digests.missing_in(&Digests::of(&chunk)));
        for offset in reusable.offsets() {
            file.write_all_at(&chunk[offset..length.min(offset + BLOCK)], span.start + offset as u64)?;
        }
        Ok(missing.without(reusable))
    }

    /// Removes the old files early if the blocks that are on their way would not fit beside them. Those that the source still has
    /// are then sent again.
    fn make_room(&mut self) -> Result<(), Error> {
        if !self.is_cleared && free_bytes(self.files.root().top())? < self.missing * BLOCK as u64 + SPARE {
            self.remove_unoffered()?;
            self.is_cleared = true;
        }
        Ok(())
    }

    fn remove_unoffered(&mut self) -> Result<(), Error> {
        let mut walk = Walk::new(&self.files, RelativePath::default())?;
        while let Some((path, _)) = walk.next()? {
            if self.outline.is_folder(&path).is_none() {
                walk.all.skip_contents();
                remove_keeping_time(&mut self.files, &path).map_err(|error| error.at(&path))?;
            }
        }
        Ok(())
    }
}

/// Returns the free space of a file system, including the part that only root may use; `u64::MAX` if it has no size.
fn free_bytes(folder: &File) -> io::Result<u64> {
    let found = rustix::fs::fstatvfs(folder)?;
    Ok(if found.f_blocks == 0 { u64::MAX } else { found.f_bfree.saturating_mul(found.f_frsize) })
}
