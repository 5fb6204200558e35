//! Makes the index of a folder whose state is uncertain, as after an interrupted update.

use std::{
    io::{self, Read as _},
    path::Path,
};

use super::{ChunkDigest, Index, Type, chunk_lengths, digest_of, encode};
use crate::{Entry, HardLinks, Kind, Source};

impl Index {
    /// Lists a folder, and reads its files, except those that `known` has with the same size and time.
    pub fn scan(folder: &Path, known: &Self) -> io::Result<Self> {
        let mut walk = Source::open(folder)?.walk(Path::new(""))?;
        let mut known = known.items().peekable();
        let mut hard_links = HardLinks::default();
        let mut bytes = Vec::new();
        let mut buffer = Vec::new();
        while let Some(mut listed) = walk.next().transpose()? {
            hard_links.resolve(&mut listed);
            let entry = listed.entry;
            while known.next_if(|item| item.path < entry.path).is_some() {}
            let same = known.peek().filter(|item| {
                let has_same_time = Some(item.modified) == entry.attributes.modified;
                item.kind == Type::File && item.path == entry.path && item.size == entry.size && has_same_time
            });
            match (&entry.kind, same) {
                _ if entry.path.is_empty() => {}
                (Kind::Special | Kind::Outside, _) => {}
                (Kind::File, Some(same)) => encode(&entry, same.digests, &mut bytes)?,
                (Kind::File, None) => encode(&entry, &read(walk.source(), &entry, &mut buffer)?, &mut bytes)?,
                (Kind::Folder | Kind::Symlink(_) | Kind::HardLink(_), _) => encode(&entry, &[], &mut bytes)?,
            }
        }
        Self::decode(bytes)
    }
}

fn read(source: &mut Source, entry: &Entry, buffer: &mut Vec<u8>) -> io::Result<Vec<ChunkDigest>> {
    let (mut file, _) = source.read(&entry.path)?;
    let mut digests = Vec::new();
    for length in chunk_lengths(entry.size) {
        buffer.resize(length as usize, 0);
        file.read_exact(buffer)?;
        digests.push(digest_of(buffer));
    }
    Ok(digests)
}
