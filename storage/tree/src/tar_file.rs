//! Lists, filters and unpacks tar archives on disk, whose headers are trusted to fit into memory.

use std::{
    collections::BTreeMap,
    fs::File,
    io::{self, Read as _, Seek as _, SeekFrom, Write},
    ops::Range,
    path::{Path, PathBuf},
};

use crate::{Entry, Kind, Sink};

/// From this size on, it pays to clone a file instead of copying it.
pub const LARGE_FILE: u64 = 128 << 10;

/// An entry of an archive. A hard link has the size and the contents of the file that it names.
#[derive(Debug, Clone)]
pub struct Member {
    pub entry: Entry,
    /// Where its own headers and contents are.
    pub range: Range<u64>,
    /// Where the contents start.
    pub offset: u64,
}

pub fn members(archive: &Path) -> io::Result<Vec<Member>> {
    let mut members = Vec::new();
    archive::read_file(archive, &mut |entry, location| {
        members.push(Member { entry: Entry::from(&entry), range: location.whole, offset: location.offset });
        Ok(())
    })?;
    if members.iter().any(|member| matches!(member.entry.kind, Kind::HardLink(_))) {
        let mut files = BTreeMap::new();
        for Member { entry, offset, .. } in &mut members {
            match &entry.kind {
                Kind::File => {}
                Kind::HardLink(first) => (*offset, entry.size) = *files.get(first).ok_or(io::ErrorKind::InvalidData)?,
                Kind::Folder | Kind::Symlink(_) | Kind::Special | Kind::Outside => continue,
            }
            files.insert(entry.path.clone(), (*offset, entry.size));
        }
    }
    Ok(members)
}

/// Writes an archive with some members of another. If a file's first name is left out, the next one gets its contents.
pub fn write_members(archive: &Path, members: Vec<Member>, mut to: &mut dyn Write) -> io::Result<()> {
    let mut file = File::open(archive)?;
    // The first name of each file, by the offset of its contents.
    let mut first_names = BTreeMap::<u64, PathBuf>::new();
    for Member { mut entry, range, offset } in members {
        if matches!(entry.kind, Kind::HardLink(_)) {
            entry.kind = first_names.get(&offset).cloned().map_or(Kind::File, Kind::HardLink);
            file.seek(SeekFrom::Start(offset))?;
            entry.write_tar(&mut file, to)?;
        } else {
            file.seek(SeekFrom::Start(range.start))?;
            io::copy(&mut (&file).take(range.end - range.start), to)?;
        }
        first_names.entry(offset).or_insert(entry.path);
    }
    archive::write_end(&mut to)
}

/// Writes all entries to a sink. The kernel copies large files, and clones them if the file system allows it.
pub fn unpack(archive: &Path, sink: &mut Sink) -> io::Result<()> {
    let mut source = File::open(archive)?;
    archive::read_file(archive, &mut |entry, location| {
        if entry.size < LARGE_FILE {
            return sink.write(entry);
        }
        source.seek(SeekFrom::Start(location.offset))?;
        sink.create_with(&Entry::from(&entry), &mut |mut file| {
            io::copy(&mut (&source).take(entry.size), &mut file).map(drop)
        })
    })
}
