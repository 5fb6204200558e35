//! Guesses which of a sink's files the source has renamed, from their sizes and times of modification.
//!
//! PostgreSQL, for example, renames up to a gigabyte of logs when it stops. A wrong guess only costs time, because the contents are
//! still compared.

use std::collections::BTreeMap;

use tree::{Kind, Source};

use super::walk::{Walk, allocated};
use crate::{
    Error,
    blocks::CHUNK,
    piece::{Piece, RelativePath},
};

type SizeAndTime = (u64, (i64, u32));
/// `None` stands for several files that can't be told apart.
type LargeFiles = BTreeMap<SizeAndTime, Option<RelativePath>>;

/// The files are listed when they are first needed.
#[derive(Default)]
pub(super) struct Renames(Option<LargeFiles>);

impl Renames {
    /// Returns the path of a file that probably has the contents of a new one.
    pub(super) fn earlier_name(&mut self, root: &Source, new: &Piece) -> Result<Option<RelativePath>, Error> {
        let Some(span) = new.span().filter(|span| span.file_size >= CHUNK) else { return Ok(None) };
        let files = match &mut self.0 {
            Some(files) => files,
            None => self.0.insert(large_files(root)?),
        };
        Ok(files.remove(&(span.file_size, new.attributes.modified)).flatten())
    }
}

fn large_files(root: &Source) -> Result<LargeFiles, Error> {
    let mut files = LargeFiles::new();
    let mut walk = Walk::new(root, RelativePath::default())?;
    while let Some((path, found)) = walk.next()? {
        if found.entry.kind == Kind::File && allocated(&found) >= CHUNK && !found.has_other_names {
            files
                .entry((found.entry.size, found.entry.attributes.modified.unwrap_or_default()))
                .and_modify(|path| *path = None)
                .or_insert(Some(path));
        }
    }
    Ok(files)
}
