//! Turns the listed files of a folder into an index and packs. It only reads those that may have changed, or that the node lacks.

use std::{
    collections::BTreeMap,
    fs,
    io::{self, Read as _, Seek as _},
    path::Path,
    sync::Arc,
};

use kernel::Digest;
use tree::{Attributes, ChunkDigest, Entry, Index, Kind, PackWriter, Packed, Salt, Stamp, implied_folders};

use super::cache::{Cache, Digests};
use crate::packing::{
    digest_cache::Settling,
    listing::{File, bytes_of},
    parts::PART_BYTES,
};

/// A large folder gets larger packs, so that it has no more than this. Each has a record at the node.
const MAX_PACKS: u64 = 4096;
/// Several packs are in memory at once.
const MAX_PACK: u64 = 256 << 20;

pub(super) struct Reading {
    pub(super) files: Arc<Vec<File>>,
    pub(super) base: Option<Index>,
    pub(super) salt: Salt,
    pub(super) cache: Cache,
    /// Whether the index has the files' own permissions. A mount only has those that it shows, so that changing the others makes no new
    /// version.
    pub(super) keeps_modes: bool,
}

pub(super) struct Outcome {
    /// The digest of the index.
    pub(super) index: Digest,
    /// `None` if the base has the same index.
    pub(super) changes: Option<Vec<u8>>,
}

/// Finds the files that have several names.
#[derive(Default)]
struct FirstNames<'a> {
    /// How often each path has been listed. A folder that is sent twice becomes two independent copies.
    copies: BTreeMap<&'a Path, usize>,
    /// The first name of each copy of a file, and the number of the others so far.
    names: BTreeMap<(Stamp, usize), (&'a Path, usize)>,
}

impl Reading {
    pub(super) fn run(&self, output: &mut dyn FnMut(Packed) -> io::Result<()>) -> io::Result<Outcome> {
        let empty = Index::default();
        let pack_size = (bytes_of(&self.files) / MAX_PACKS).clamp(PART_BYTES, MAX_PACK) as usize;
        let mut writer = PackWriter::new(self.base.as_ref().unwrap_or(&empty), self.salt, pack_size, output);
        let before = self.cache.digests();
        let known = before.lookup();
        let mut after = Digests::default();
        let mut settling = Settling::default();
        let mut first_names = FirstNames::default();
        let mut previous = Path::new("");
        for file in self.files.iter() {
            let at_path = |error: io::Error| io::Error::new(error.kind(), format!("{}: {error}", file.path.display()));
            for folder in implied_folders(std::mem::replace(&mut previous, &file.name), &file.name) {
                let stamp = Stamp::of(&fs::symlink_metadata(&file.path).map_err(at_path)?);
                writer.add(&Entry { attributes: attributes(0o755, stamp), ..Entry::new(folder, Kind::Folder) })?;
            }
            let mode = self.mode_of(file);
            let Some(stamp) = file.stamp else {
                writer.add(&other_entry(file, mode).map_err(at_path)?)?;
                continue;
            };
            if let Some(first) = first_names.find(file, stamp) {
                writer.add(&Entry::new(&file.name, Kind::HardLink(first.to_owned())))?;
            } else if let Some(digests) = known.find(stamp).filter(|digests| writer.knows(digests)) {
                writer.add_known(&file_entry(file, mode, stamp), digests)?;
                after.add(stamp, digests);
            } else {
                let is_settled = settling.is_settled(file);
                let (opened, digests) = read_file(file, mode, &mut writer).map_err(at_path)?;
                if is_settled && opened == stamp {
                    after.add(stamp, &digests);
                }
            }
        }
        let (index, changes) = writer
            .finish()
            .map_err(|error| io::Error::new(error.kind(), format!("cannot pack the folder: {error}")))?;

        if after != before {
            self.cache.store_digests(&after);
        }
        self.cache.store_index(&index);
        let changes = (self.base.as_ref() != Some(&index)).then(|| changes.encode());
        Ok(Outcome { index: Digest::of(index.as_bytes()), changes })
    }

    const fn mode_of(&self, file: &File) -> u32 {
        if self.keeps_modes {
            file.mode
        } else if file.is_folder {
            0o755
        } else {
            file.mode & 0o200 | if file.mode & 0o100 == 0 { 0o444 } else { 0o555 }
        }
    }
}

impl<'a> FirstNames<'a> {
    /// Returns the earlier name of a file, or else notes this one.
    fn find(&mut self, file: &'a File, stamp: Stamp) -> Option<&'a Path> {
        if !file.has_other_names {
            return None;
        }
        let copy = self.copies.entry(&file.path).or_default();
        *copy += 1;
        let key = (stamp, *copy);
        if let Some((first, others)) = self.names.get_mut(&key).filter(|(_, others)| *others < Index::MAX_LINKS) {
            *others += 1;
            return Some(*first);
        }
        self.names.insert(key, (&file.name, 0));
        None
    }
}

/// Adds a file as it is now, and returns its stamp and its digests.
fn read_file(file: &File, mode: u32, writer: &mut PackWriter<'_>) -> io::Result<(Stamp, Vec<ChunkDigest>)> {
    let mut content = fs::File::open(&file.path)?;
    let stamp = Stamp::of_file(&content.metadata()?).ok_or(io::ErrorKind::NotFound)?;
    let added = writer.add_file(&file_entry(file, mode, stamp), &mut content);
    // This explains why a file doesn't have the size that it claims.
    if stamp.size == 0 || added.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::UnexpectedEof) {
        content.rewind()?;
        archive::copy_contents(content.take(stamp.size), &mut io::sink())?;
    }
    Ok((stamp, added?))
}

fn file_entry(file: &File, mode: u32, stamp: Stamp) -> Entry {
    Entry { size: stamp.size, attributes: attributes(mode, stamp), ..Entry::new(&file.name, Kind::File) }
}

fn other_entry(file: &File, mode: u32) -> io::Result<Entry> {
    let stamp = Stamp::of(&fs::symlink_metadata(&file.path)?);
    let kind = if file.is_folder { Kind::Folder } else { Kind::Symlink(fs::read_link(&file.path)?) };
    Ok(Entry { attributes: attributes(mode, stamp), ..Entry::new(&file.name, kind) })
}

const fn attributes(mode: u32, Stamp { modified: (seconds, nanoseconds), .. }: Stamp) -> Attributes {
    Attributes { mode: Some(mode), modified: Some((seconds, nanoseconds as u32)), owner: None }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::FileExt as _;

    use super::*;

    #[test]
    fn a_folder_that_is_sent_twice_has_no_hard_links_between_its_copies() {
        let stamp = Stamp { inode: (1, 1), size: 0, modified: (0, 0), changed: (0, 0) };
        let file = |path: &str, name: &str| File {
            path: path.into(),
            name: name.into(),
            has_other_names: true,
            ..File::default()
        };
        let files = [file("a", "x/a"), file("b", "x/b"), file("a", "y/a"), file("b", "y/b")];
        let mut first_names = FirstNames::default();
        let found = files.each_ref().map(|file| first_names.find(file, stamp));
        assert_eq!(found, [None, Some(Path::new("x/a")), None, Some(Path::new("y/a"))]);
    }

    #[test]
    fn an_unchanged_file_is_not_read_but_an_edit_that_keeps_its_size_and_time_is_sent() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("data");
        let data = fs::File::create(&path).unwrap();
        data.set_len(1 << 20).unwrap();
        let cache = Cache(Some(folder.path().join("cache")));
        let list = || Arc::new(vec![File::new(path.clone(), "data".into(), &data.metadata().unwrap())]);
        let run = |files, base: Option<Digest>| {
            let base = base.and_then(|digest| cache.index(digest));
            Reading { files, base, salt: Salt::default(), cache: cache.clone(), keeps_modes: false }
                .run(&mut |_| Ok(()))
        };
        let first = run(list(), None).unwrap();

        let modified = data.metadata().unwrap().modified().unwrap();
        data.write_all_at(b"edit", 0).unwrap();
        data.set_modified(modified).unwrap();
        let files = list();
        let second = run(Arc::clone(&files), Some(first.index)).unwrap();
        assert!(second.changes.is_some());

        if system::files::has_reliable_times(&data) {
            fs::remove_file(&path).unwrap();
        }
        assert!(run(Arc::clone(&files), Some(second.index)).unwrap().changes.is_none());
    }
}
