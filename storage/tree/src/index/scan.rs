//! Makes the index of a folder whose state is uncertain, as after an interrupted update.

use std::{io, path::Path};

use super::{Index, Type, digests_of, encode};
use crate::{HardLinks, Kind, Source};

impl Index {
    /// Lists a folder, and reads its files, except those that `known` has with the same size and time.
    pub fn scan(folder: &Path, known: &Self) -> io::Result<Self> {
        let mut walk = Source::open(folder)?.walk(Path::new(""))?;
        let mut known = known.items().peekable();
        let mut hard_links = HardLinks::default();
        let mut bytes = Vec::new();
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
                (Kind::File, None) => {
                    let (mut file, _) = walk.source().read(&entry.path)?;
                    encode(&entry, &digests_of(entry.size, &mut file)?, &mut bytes)?;
                }
                (Kind::Folder | Kind::Symlink(_) | Kind::HardLink(_), _) => encode(&entry, &[], &mut bytes)?,
            }
        }
        Self::decode(bytes)
    }
}
