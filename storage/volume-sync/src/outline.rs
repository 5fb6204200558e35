//! Checks that a sequence of pieces describes a tree: files are whole, names are unique, and nothing is below a link.

use std::{collections::BTreeMap, os::unix::ffi::OsStrExt as _, path::Path};

use crate::{
    Error,
    blocks::{BLOCK, digest},
    error::printable,
    piece::{Kind, Piece, RelativePath},
};

/// Half as many again as a workload may have. They take about 30 MiB of memory.
pub(crate) const MAX_FILES: u64 = 1_500_000;
/// The disk space that providers count for an empty file or a link.
pub(crate) const LEAST_FILE: u64 = 512;
/// The unit in which most file systems allocate space.
const PAGE: u64 = 4096;
/// As many names as fit on a screen.
const MAX_NAMED: usize = 20;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Summary {
    /// The number of files, folders and links.
    pub files: u64,
    /// The disk space that they need.
    pub bytes: u64,
    pub skipped: Skipped,
    /// The folder that contains all entries of an archive, which its user may have meant to strip.
    pub top_folder: Option<String>,
}

/// The sockets, pipes, devices and extended attributes that were not copied.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Skipped {
    pub count: u64,
    /// The first few, safe to print.
    pub names: Vec<String>,
}

#[derive(Default)]
pub(crate) struct Outline {
    /// Whether each path is a folder, by the path's digest.
    paths: BTreeMap<[u8; 12], bool>,
    /// The file that the next piece must continue, with its size and the offset.
    unfinished: Option<(RelativePath, u64, u64)>,
    entries: u64,
    pub(crate) summary: Summary,
}

impl Outline {
    /// Returns `None` for a path that no piece has described.
    pub(crate) fn is_folder(&self, path: &Path) -> Option<bool> {
        if path.parent().is_none() { Some(true) } else { self.paths.get(&digest(path.as_os_str().as_bytes())).copied() }
    }

    pub(crate) fn add(&mut self, piece: &Piece) -> Result<(), Error> {
        piece.check()?;
        let continued = piece.span().filter(|span| span.start > 0);
        if self.unfinished.take() != continued.map(|span| (piece.path.clone(), span.file_size, span.start)) {
            return Err(Error::Protocol);
        }
        if continued.is_none() {
            self.add_name(piece)?;
        }
        let unfinished = piece.span().filter(|span| span.end < span.file_size);
        self.unfinished = unfinished.map(|span| (piece.path.clone(), span.file_size, span.end));
        self.summary.bytes += space_of(piece);
        Ok(())
    }

    pub(crate) fn finish(&self) -> Result<Summary, Error> {
        if self.unfinished.is_some() { Err(Error::Protocol) } else { Ok(self.summary.clone()) }
    }

    fn add_name(&mut self, Piece { path, attributes, kind }: &Piece) -> Result<(), Error> {
        self.entries += 1;
        if self.entries > MAX_FILES {
            return Err(Error::TooManyFiles);
        }
        if *kind == Kind::Special {
            self.skip(path, "");
            return Ok(());
        }
        let is_folder = *kind == Kind::Folder;
        let known = self.is_folder(path);
        // An archive may describe a folder after its contents.
        let is_unique = known.is_none_or(|was_folder| was_folder && is_folder);
        let has_parent = path.parent().is_none_or(|parent| self.is_folder(parent) == Some(true));
        let lacks_target = matches!(kind, Kind::HardLink(target) if self.is_folder(target) != Some(false));
        if !is_unique || !has_parent || lacks_target {
            return Err(Error::Protocol);
        }
        if attributes.is_partial {
            self.skip(path, "extended attributes of ");
        }
        self.paths.insert(digest(path.as_os_str().as_bytes()), is_folder);
        self.summary.files += u64::from(known.is_none());
        Ok(())
    }

    fn skip(&mut self, path: &Path, prefix: &str) {
        let skipped = &mut self.summary.skipped;
        skipped.count += 1;
        if skipped.names.len() < MAX_NAMED {
            skipped.names.push(printable(&format!("{prefix}{}", path.display())));
        }
    }
}

/// Estimates the disk space that a piece needs.
pub(crate) fn space_of(piece: &Piece) -> u64 {
    match &piece.kind {
        Kind::File(span) => {
            let stored = u64::from(span.digests.non_zero().count()) * BLOCK as u64;
            stored.min(span.length().next_multiple_of(PAGE)).max(if span.start == 0 { LEAST_FILE } else { 0 })
        }
        Kind::Folder => piece.path.parent().map_or(0, |_| PAGE),
        Kind::Symlink(_) | Kind::HardLink(_) => LEAST_FILE,
        Kind::Special => 0,
    }
}
