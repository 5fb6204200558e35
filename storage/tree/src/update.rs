//! Turns a folder for containers from one version of a tree into another, with work that follows the size of the change.
//!
//! A file is only changed in place if it has no other name, so the folder may share files with others. An interrupted update leaves a
//! mix of both versions, which the next one can start from after a [scan](Index::scan).

mod batch;
mod linking;
#[cfg(test)]
mod tests;

use std::{
    collections::BTreeMap,
    fs, io,
    os::unix::fs::FileExt as _,
    path::{Path, PathBuf},
    sync::Arc,
};

pub use self::{batch::Batch, linking::link_files};
use self::{batch::Batches, linking::Stash};
use crate::{
    ChunkDigest, Entry, Index, Kind, Sink, Source,
    index::{Item, Place, Type, chunk_size, digest_of, invalid, pairs},
};

/// A folder that only lacks the content of some [batches](Batch).
pub struct Update {
    folder: PathBuf,
    index: Arc<Index>,
    /// The files of several chunks that have changed. They get their attributes last.
    patched: Vec<Place>,
}

/// The work before any content arrives.
struct Preparation<'a> {
    folder: &'a Path,
    sink: Sink,
    batches: Batches,
    patched: Vec<Place>,
    /// The digest of a chunk of zeros, by its length.
    zeros: BTreeMap<u64, ChunkDigest>,
}

impl Update {
    /// Does all that needs no new content, in a folder that has `base`. `stash` is an unused path on the same file system.
    pub fn begin(folder: &Path, stash: &Path, base: &Index, index: Arc<Index>) -> io::Result<(Self, Vec<Batch>)> {
        let sink = Sink::readable(folder)?.updating();
        let mut preparation =
            Preparation { folder, sink, batches: Batches::default(), patched: Vec::new(), zeros: BTreeMap::new() };
        let stash = Stash::fill(folder, stash, base, &index)?;
        for pair in pairs(base, &index) {
            if let (Some(old), None) = pair {
                preparation.sink.remove(old.path)?;
            }
        }
        for (old, new) in pairs(base, &index) {
            let Some(new) = new.filter(|new| old != Some(*new)) else { continue };
            match new.kind {
                Type::Folder | Type::Symlink => preparation.sink.create(&new.entry(), io::empty())?,
                Type::HardLink => {}
                Type::File if let Some(moved) = stash.find(&new) => {
                    preparation.sink.adopt(&moved, new.path)?;
                    fs::remove_file(moved)?;
                    preparation.patch(&new, &new)?;
                }
                Type::File => preparation.add_file(old.filter(|old| old.kind == Type::File), &new)?,
            }
        }
        let Preparation { batches, patched, .. } = preparation;
        Ok((Self { folder: folder.to_owned(), index, patched }, batches.finish()))
    }

    /// Checks and writes the bytes of a batch. Several batches may be written at once, in any order.
    pub fn write(&self, batch: &Batch, mut bytes: &[u8]) -> io::Result<()> {
        let mismatch =
            || invalid("its stored copy is damaged: delete its workloads, and run `tombolo library forget` for it");
        let mut sink = Sink::readable(&self.folder)?.updating();
        let mut items = self.index.items_from(batch.first).peekable();
        for range in batch.ranges() {
            let mut position = range.start;
            while position < range.end {
                while items.next_if(|item| item.end().content <= position).is_some() {}
                let file = items.peek().ok_or_else(mismatch)?;
                let offset = position - file.place.content;
                let length = range.end.min(file.end().content) - position;
                let data = bytes.split_off(..length as usize).ok_or_else(mismatch)?;

                let chunk = chunk_size(file.size);
                let mut chunks = data.chunks(chunk as usize).zip(&file.digests[(offset / chunk) as usize..]);
                if !chunks.all(|(chunk, digest)| digest_of(chunk) == *digest) {
                    return Err(mismatch());
                }
                if file.digests.len() == 1 {
                    sink.create_with(&file.entry(), &mut |new| new.write_all_at(data, 0))?;
                } else {
                    sink.patch(file.path)?.write_all_at(data, offset)?;
                }
                position += length;
            }
        }
        Ok(())
    }

    /// Adds the hard links and the remaining attributes, once all batches are written.
    pub fn finish(&self) -> io::Result<()> {
        let mut sink = Sink::readable(&self.folder)?.updating();
        for item in self.index.items() {
            match item.kind {
                Type::File if self.patched.binary_search(&item.place).is_ok() => {
                    let file = sink.patch(item.path)?;
                    sink.set_attributes(&file, &item.entry())?;
                }
                Type::HardLink if inode_of(&mut sink, item.path)? == inode_of(&mut sink, item.target)? => {}
                Type::Folder | Type::HardLink => sink.create(&item.entry(), io::empty())?,
                Type::File | Type::Symlink => {}
            }
        }
        sink.finish()
    }
}

impl Preparation<'_> {
    fn add_file(&mut self, old: Option<Item<'_>>, new: &Item<'_>) -> io::Result<()> {
        match old {
            _ if new.size == 0 => self.sink.create(&new.entry(), io::empty()),
            Some(old) if new.digests.len() > 1 || old.digests == new.digests => self.patch(&old, new),
            _ if new.digests.len() == 1 => {
                self.batches.add(new.place, 0..new.size);
                Ok(())
            }
            _ => {
                self.sink.create_with(&Entry::new(new.path, Kind::File), &mut |file| file.set_len(new.size))?;
                self.request_chunks(0, &[], new);
                Ok(())
            }
        }
    }

    /// Prepares an existing file, which has the content of `old`.
    fn patch(&mut self, old: &Item<'_>, new: &Item<'_>) -> io::Result<()> {
        let (file, listed) = Source::open(self.folder)?.read(new.path)?;
        if listed.has_other_names {
            self.sink.create(&Entry::new(new.path, Kind::File), &file)?;
        }
        self.sink.patch(new.path)?.set_len(new.size)?;
        let is_aligned = chunk_size(old.size) == chunk_size(new.size);
        self.request_chunks(old.size, if is_aligned { old.digests } else { &[] }, new);
        Ok(())
    }

    /// Requests the chunks that differ from the old ones. Beyond the old size, the file has a hole.
    fn request_chunks(&mut self, old_size: u64, old: &[ChunkDigest], new: &Item<'_>) {
        let chunk = chunk_size(new.size);
        let zeros = *self.zeros.entry(chunk).or_insert_with(|| digest_of(&vec![0; chunk as usize]));
        for (number, digest) in new.digests.iter().enumerate() {
            let start = number as u64 * chunk;
            let is_hole = start >= old_size && *digest == zeros;
            if !is_hole && old.get(number) != Some(digest) {
                self.batches.add(new.place, start..new.size.min(start + chunk));
            }
        }
        self.patched.push(new.place);
    }
}

fn inode_of(sink: &mut Sink, path: &Path) -> io::Result<Option<(u64, u64)>> {
    Ok(sink.find(path)?.map(|found| found.stamp.inode))
}
