//! Lists the files in stored results. Blocks while the disk works.

use std::{
    collections::BTreeMap,
    fs::File,
    io::{self, Read, Seek},
    path::Path,
};

use base64::{Engine as _, prelude::BASE64_STANDARD};
use daemon_schema::{ArchivedFile, FileCount};
use tree::Kind;
use worker::{
    archive::{FILES, STREAMS},
    delta::Tally,
};

use crate::store::Folder;

/// A smaller file takes no longer to send than to describe.
const LEAST_FILE: u64 = 4 << 10;

/// Counts the files and links in the latest result of each task.
pub(crate) fn count(folder: &Folder) -> io::Result<FileCount> {
    let mut latest = BTreeMap::new();
    for found in folder.entries(0..u64::MAX)? {
        let (_, Some(entry)) = found? else { continue };
        let mut tally = Tally::default();
        // A damaged archive holds nothing that the user could still get.
        let _ = match entry.archive_file() {
            Some(digest) => File::open(folder.archive(digest)).and_then(|file| add_files(file, &mut tally)),
            None => add_files(io::Cursor::new(&entry.inline), &mut tally),
        };
        if entry.outcome.archive.is_some() {
            latest.insert(entry.outcome.end.attempt.task, tally);
        }
    }
    let mut total = FileCount::default();
    latest.into_values().for_each(|Tally { files, bytes, names }| total.add(&FileCount { files, bytes, names }));
    Ok(total)
}

/// Returns the larger files of an archive, with the digests of their chunks.
///
/// # Errors
/// If the archive can't be read.
pub fn chunks_in(path: &Path) -> io::Result<Vec<ArchivedFile>> {
    let mut files = Vec::new();
    // This reader limits the size of a provider's headers, which the one that can seek takes on trust.
    let checked = archive::read(io::BufReader::new(File::open(path)?), |_| anyhow::Ok(()));
    checked.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, format!("{error:#}")))?;
    archive::read_file(path, &mut |entry, location| {
        let is_result = entry.path.starts_with(FILES) || STREAMS.iter().any(|name| entry.path == Path::new(name));
        if let Some(name) =
            entry.path.to_str().filter(|_| is_result && entry.kind == Kind::File && entry.size >= LEAST_FILE)
        {
            let chunks = BASE64_STANDARD.encode(tree::digests_of(entry.size, entry.content)?.as_flattened());
            files.push(ArchivedFile { path: name.to_owned(), offset: location.offset, size: entry.size, chunks });
        }
        Ok(())
    })?;
    Ok(files)
}

fn add_files(archive: impl Read + Seek, tally: &mut Tally) -> io::Result<()> {
    // In raw mode, a provider's long file names aren't read into memory. Their starts are enough here.
    for member in tar::Archive::new(archive).entries_with_seek()?.raw(true) {
        let member = member?;
        let kind = member.header().entry_type();
        let path = member.path()?;
        if let Ok(name) = path.strip_prefix(FILES)
            && (kind.is_file() || kind.is_symlink())
        {
            tally.add(name, member.size());
        }
    }
    Ok(())
}
