//! Applies the write-ahead log of an SQLite database to it. Otherwise, the first program that reads the database does that, and the
//! file then looks like an edit.
//!
//! The format is described at <https://www.sqlite.org/fileformat2.html#the_write_ahead_log>.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, BufReader, Read as _},
    os::unix::fs::FileExt as _,
    path::Path,
};

use worker::sqlite;

/// That of a log whose checksums are little-endian.
const MAGIC: u32 = 0x377f_0682;
const HEADER: usize = 32;
const FRAME_HEADER: usize = 24;
const PAGE_SIZES: std::ops::RangeInclusive<usize> = 512..=65_536;

/// The committed part of a log.
#[derive(Default)]
struct Log {
    page_size: usize,
    /// The offset of the latest version of each page, by its number.
    pages: BTreeMap<u32, u64>,
    /// The number of pages that the database then has.
    size: u32,
}

/// Returns whether a file that SQLite keeps beside a database may have any of its data. Readers create the others too.
pub(super) fn has_data(journal: &Path) -> bool {
    let is_index = sqlite::split(journal).is_some_and(|(_, suffix)| suffix == "-shm");
    !is_index && journal.symlink_metadata().is_ok_and(|file| file.len() > 0)
}

/// Writes the committed transactions of a database's log into it, and removes the log and its index.
///
/// # Errors
/// If it has no valid log. What it has written by then is harmless, since the log stays.
pub(super) fn apply_log(database: &Path) -> io::Result<()> {
    let [_, log_path, index] = sqlite::journals(database);
    if !log_path.symlink_metadata()?.is_file() {
        return Err(io::ErrorKind::InvalidData.into());
    }
    let source = File::open(&log_path)?;
    let log = if has_data(&log_path) { Log::read(&source)? } else { Log::default() };
    if !log.pages.is_empty() {
        let target = File::options().write(true).open(database)?;
        let before = target.metadata()?;
        let bytes = |pages: u32| u64::from(pages) * log.page_size as u64;
        if bytes(log.size) > before.len() + source.metadata()?.len() {
            return Err(io::ErrorKind::InvalidData.into());
        }
        let mut page = vec![0; log.page_size];
        for (number, offset) in log.pages.range(1..=log.size) {
            source.read_exact_at(&mut page, *offset)?;
            target.write_all_at(&page, bytes(number - 1))?;
        }
        target.set_len(bytes(log.size))?;
        target.set_modified(before.modified()?)?;
    }
    // Without a log, it has no meaning, and it may be missing.
    let _ = fs::remove_file(index);
    fs::remove_file(log_path)
}

impl Log {
    fn read(file: &File) -> io::Result<Self> {
        let mut reader = BufReader::new(file);
        let mut header = [0; HEADER];
        reader.read_exact(&mut header)?;
        let page_size = word(&header, 2) as usize;
        let mut sum = checksum([0; 2], &header[..24]);
        if word(&header, 0) != MAGIC || !PAGE_SIZES.contains(&page_size) || sum != [6, 7].map(|at| word(&header, at)) {
            return Err(io::ErrorKind::InvalidData.into());
        }

        let mut log = Self { page_size, ..Self::default() };
        let mut uncommitted = BTreeMap::new();
        let mut frame = vec![0; FRAME_HEADER + page_size];
        for start in (HEADER as u64..).step_by(frame.len()) {
            match reader.read_exact(&mut frame) {
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => break,
                read => read?,
            }
            sum = checksum(checksum(sum, &frame[..8]), &frame[FRAME_HEADER..]);
            // Frames with another salt are left from before the log started over.
            if frame[8..16] != header[16..24] || sum != [4, 5].map(|at| word(&frame, at)) {
                break;
            }
            uncommitted.insert(word(&frame, 0), start + FRAME_HEADER as u64);
            if word(&frame, 1) > 0 {
                log.size = word(&frame, 1);
                log.pages.extend(std::mem::take(&mut uncommitted));
            }
        }
        Ok(log)
    }
}

fn word(bytes: &[u8], position: usize) -> u32 {
    u32::from_be_bytes(bytes.as_chunks().0[position])
}

fn checksum(start: [u32; 2], bytes: &[u8]) -> [u32; 2] {
    let pairs = bytes.as_chunks::<4>().0.as_chunks::<2>().0;
    pairs.iter().map(|pair| pair.map(u32::from_le_bytes)).fold(start, |[first, second], [a, b]| {
        let first = first.wrapping_add(a).wrapping_add(second);
        [first, second.wrapping_add(b).wrapping_add(first)]
    })
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn database_gets_the_committed_rows_and_then_stays_the_same_when_it_is_read() {
        let folder = tempfile::tempdir().unwrap();
        let python = |code: &str| {
            let code = format!("import os, sqlite3; db = sqlite3.connect('a.db'); run = db.execute\n{code}");
            let output = Command::new("python3").args(["-c", &code]).current_dir(&folder).output().unwrap();
            assert!(output.status.success(), "{output:?}");
            String::from_utf8(output.stdout).unwrap()
        };
        // The log starts over several times, and ends with an open transaction.
        python(
            "run('pragma journal_mode=wal'); run('pragma synchronous=off'); run('pragma wal_autocheckpoint=50')\n\
             run('pragma cache_size=2'); run('create table t(text)')\n\
             for n in range(110):\n run('insert into t values(zeroblob(9000))')\n if n < 100: db.commit()\n\
             os._exit(0)",
        );
        let database = folder.path().join("a.db");
        apply_log(&database).unwrap();
        assert_eq!(fs::read_dir(&folder).unwrap().count(), 1);
        let applied = fs::read(&database).unwrap();
        let found =
            python("print(*run('select count(*) from t').fetchone(), *run('pragma integrity_check').fetchone())");
        assert_eq!(found, "100 ok\n");
        assert!(fs::read(&database).unwrap() == applied);
    }
}
