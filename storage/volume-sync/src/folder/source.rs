//! Reads volumes, which a workload may be changing.

use std::{
    collections::BTreeMap,
    fs::File,
    io,
    os::unix::ffi::OsStrExt as _,
    path::{Path, PathBuf},
};

use tree::{Extended, Listed};

use super::{
    RECORD,
    cache::Cache,
    walk::{Walk, measure_readable},
};
use crate::{
    Error, VolumeId, VolumeInfo,
    blocks::{BLOCK, Blocks, CHUNK, Digests, Mask},
    contents,
    piece::{Attributes, Kind, Piece, RelativePath, Span},
    protocol::Scanned,
    server::Source,
};

pub(super) struct FolderSource {
    roots: BTreeMap<VolumeId, PathBuf>,
    records: BTreeMap<VolumeId, PathBuf>,
    cache: Cache,
    scan: Option<Scan>,
}

struct Scan {
    volume: tree::Source,
    walk: Walk,
    /// The file outside the folder that is read as its [`RECORD`], and whether the scan has yet to visit it.
    record: Option<PathBuf>,
    is_record_due: bool,
    /// The file with further pieces, and the offset of the next.
    unfinished: Option<(Found, u64)>,
    /// The first name of each inode that has several.
    linked: BTreeMap<(u64, u64), RelativePath>,
}

struct Found {
    path: RelativePath,
    listed: Listed,
    /// Only regular files and folders are opened.
    file: Option<File>,
}

impl FolderSource {
    pub(super) const fn new(
        roots: BTreeMap<VolumeId, PathBuf>,
        records: BTreeMap<VolumeId, PathBuf>,
        settled_before: Option<i64>,
    ) -> Self {
        Self { roots, records, cache: Cache::new(settled_before), scan: None }
    }
}

impl Source for FolderSource {
    fn list(&mut self) -> Result<Vec<VolumeInfo>, Error> {
        self.roots
            .iter()
            .map(|(id, root)| Ok(VolumeInfo { id: *id, bytes: measure_readable(root)?, is_incomplete: false }))
            .collect()
    }

    fn start_scan(&mut self, volume: VolumeId, below: RelativePath) -> Result<(), Error> {
        let record = self.records.get(&volume).filter(|record| record.is_file()).cloned();
        let mut volume = tree::Source::open(self.roots.get(&volume).ok_or(Error::NotFound)?)?;
        let is_record_due = record.is_some() && Path::new(RECORD).starts_with(&*below);
        if !is_record_due && volume.find(&below)?.is_none() {
            return Err(Error::NotFound);
        }
        let walk = Walk::new(&volume, below)?;
        self.scan = Some(Scan { volume, walk, record, is_record_due, unfinished: None, linked: BTreeMap::new() });
        Ok(())
    }

    fn scan(&mut self, with_blocks: bool) -> Result<Option<Scanned>, Error> {
        let scan = self.scan.as_mut().ok_or(Error::Protocol)?;
        if scan.unfinished.is_none() {
            scan.unfinished = scan.next()?.map(|found| (found, 0));
        }
        let Some((found, start)) = scan.unfinished.take() else { return Ok(None) };
        let mut kind = scan.describe(&found, start);
        let mut blocks = None;
        if let (Kind::File(span), Some(file)) = (&mut kind, &found.file)
            && span.length() == 0
        {
            span.end = span.file_size.min(start + CHUNK);
            let hashed = self.cache.digests(file, found.listed.stamp, start, span.length());
            let (digests, chunk) = hashed.map_err(|error| Error::from(error).at(&found.path))?;
            blocks = chunk.filter(|_| with_blocks).map(|chunk| Blocks::of(&digests, &chunk)).transpose()?;
            span.digests = digests;
        }
        let extended = found.file.as_ref().map(Extended::read).unwrap_or_default();
        let attributes = Attributes::new(found.listed.entry.attributes, extended);
        let piece = Piece { path: found.path.clone(), attributes, kind };
        scan.unfinished = piece.span().filter(|span| span.end < span.file_size).map(|span| (found, span.end));
        Ok(Some((piece, blocks)))
    }

    fn read(&mut self, path: &RelativePath, span: &Span, mask: Mask) -> Result<Option<Blocks>, Error> {
        let found = self.scan.as_mut().ok_or(Error::Protocol)?.open(path)?;
        let Some((file, _)) = found.filter(|(_, listed)| listed.entry.kind == tree::Kind::File) else {
            return Ok(None);
        };
        let blocks = Blocks::pack(span.digests.clone(), mask, |offset, block| {
            let length = BLOCK.min(span.length() as usize - offset);
            Ok(contents::read(&file, span.start + offset as u64, &mut block[..length])?)
        });
        blocks.map(Some)
    }
}

impl Scan {
    fn next(&mut self) -> Result<Option<Found>, Error> {
        while let Some((path, listed)) = self.walk.next()? {
            if self.record.is_some() && *path == *Path::new(RECORD) {
                self.walk.all.skip_contents();
            } else if !matches!(listed.entry.kind, tree::Kind::File | tree::Kind::Folder) {
                return Ok(Some(Found { path, listed, file: None }));
            } else if let Some((file, now)) = self.open(&path)?.filter(|(_, now)| now.entry.kind == listed.entry.kind) {
                return Ok(Some(Found { path, listed: now, file: Some(file) }));
            } else {
                self.walk.all.skip_contents();
            }
        }
        if !std::mem::take(&mut self.is_record_due) {
            return Ok(None);
        }
        let path = RelativePath::new(RECORD.as_ref())?;
        Ok(self.open(&path)?.map(|(file, listed)| Found { path, listed, file: Some(file) }))
    }

    /// Returns `None` if the path is gone, or is no longer a regular file or a folder.
    fn open(&mut self, path: &Path) -> Result<Option<(File, Listed)>, Error> {
        let opened = match self.record.as_ref().filter(|_| path == Path::new(RECORD)) {
            Some(record) => tree::Source::around(record).and_then(|(mut folder, name)| folder.read(name)),
            None => self.volume.read(path),
        };
        match opened {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            opened => opened.map(Some).map_err(|error| Error::from(error).at(path)),
        }
    }

    /// For a file, the span is the hole at `start`, which is empty if there is data.
    fn describe(&mut self, Found { path, listed, file }: &Found, start: u64) -> Kind {
        if listed.has_other_names && listed.entry.kind != tree::Kind::Special {
            let first = self.linked.entry(listed.stamp.inode).or_insert_with(|| path.clone());
            if first != path {
                return Kind::HardLink(first.clone());
            }
        }
        match (&listed.entry.kind, file) {
            (tree::Kind::File, Some(file)) => {
                let file_size = listed.entry.size;
                let end = contents::skip_hole(file, start, file_size);
                Kind::File(Span { file_size, start, end, digests: Digests::default() })
            }
            (tree::Kind::Folder, _) => Kind::Folder,
            (tree::Kind::Symlink(target), _) => Kind::Symlink(target.as_os_str().as_bytes().to_vec().into()),
            _ => Kind::Special,
        }
    }
}
