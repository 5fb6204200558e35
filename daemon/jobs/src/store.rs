//! The folder of a job at its customer.
//!
//! | file | contents |
//! |---|---|
//! | `journal` | an entry for each ended attempt: two lengths and a CRC-32 (`u32`, big-endian), its JSON, and its archive if that is small |
//! | `archives/DIGEST` | larger archives |
//! | `parts/` | archives that are on their way |
//! | `checkpoints/TASK` | the latest checkpoint of each task that has not succeeded |
//!
//! All functions block while the disk works.

use std::{
    collections::BTreeSet,
    fs::{self, DirBuilder, File, OpenOptions},
    io::{self, BufReader, Read as _, Seek as _, SeekFrom},
    ops::Range,
    os::unix::fs::{DirBuilderExt as _, FileExt as _},
    path::PathBuf,
};

use durable::SmallFile;
use kernel::{Digest, NodeId};
use rear_proto::tasks::Attempt;
use serde::{Deserialize, Serialize};
use worker::messages::Outcome;

/// The bytes before the JSON of an entry.
const HEADER: u64 = 12;
/// The most bytes of an entry: the log of a pod is the largest archive in the journal.
const MAX_ENTRY: u64 = 16 << 20;
/// A page ends after this many results, or after it has read so many bytes.
const PAGE: (usize, u64) = (1024, 4 << 20);

/// An ended attempt.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    pub outcome: Outcome,
    /// Its provider; `None` if that was lost.
    pub node: Option<NodeId>,
    /// Its archive, unless that has a file of its own.
    #[serde(skip)]
    pub inline: Vec<u8>,
}

/// A part of the journal.
#[derive(Debug, Default)]
pub struct Page {
    pub entries: Vec<Entry>,
    /// The cursor after it.
    pub next: u64,
    /// Whether the journal has more.
    pub has_more: bool,
}

/// The folder of a job.
#[derive(Debug, Clone)]
pub(crate) struct Folder(pub(crate) PathBuf);

impl Folder {
    pub(crate) fn archive(&self, digest: Digest) -> PathBuf {
        self.0.join("archives").join(digest.to_string())
    }

    pub(crate) fn part(&self, id: u64, digest: Digest) -> PathBuf {
        self.0.join("parts").join(format!("{id}-{digest}"))
    }

    pub(crate) fn checkpoint(&self, task: u32) -> PathBuf {
        self.0.join("checkpoints").join(task.to_string())
    }

    /// Returns the tasks that have a checkpoint.
    pub(crate) fn checkpoints(&self) -> BTreeSet<u32> {
        let files = fs::read_dir(self.0.join("checkpoints")).into_iter().flatten().flatten();
        files.filter_map(|file| file.file_name().to_str()?.parse().ok()).collect()
    }

    pub(crate) fn create(&self) -> io::Result<()> {
        // A file in the place of a folder, or the reverse, would keep all further results out.
        for name in ["journal", "archives", "parts", "checkpoints"] {
            let path = self.0.join(name);
            if path.exists() && path.is_dir() == (name == "journal") {
                SmallFile::one_of(self.0.parent().unwrap_or(&self.0), std::path::absolute(path)?)
                    .set_aside("it is of the wrong kind");
            }
        }
        let create = |name| DirBuilder::new().recursive(true).mode(0o700).create(self.0.join(name));
        ["archives", "parts", "checkpoints"].into_iter().try_for_each(create)
    }

    /// Returns the length of the journal.
    pub(crate) fn length(&self) -> u64 {
        fs::metadata(self.0.join("journal")).map_or(0, |file| file.len())
    }

    /// Reads entries of a part of the journal. A crash may have left an incomplete one at its end.
    pub(crate) fn read(&self, Range { start, end }: Range<u64>, task: Option<u32>) -> io::Result<Page> {
        let mut page = Page { next: start, ..Page::default() };
        if start >= end {
            return Ok(page);
        }
        let mut file = BufReader::new(File::open(self.0.join("journal"))?);
        file.seek(SeekFrom::Start(start))?;
        while page.next < end {
            if page.entries.len() >= PAGE.0 || page.next - start >= PAGE.1 {
                return Ok(Page { has_more: true, ..page });
            }
            let Some((entry, length)) = read_entry(&mut file)? else { break };
            page.next += length;
            page.entries
                .extend(Some(entry).filter(|entry| task.is_none_or(|task| entry.outcome.end.attempt.task == task)));
        }
        Ok(page)
    }
}

/// Reads an entry and returns its length; `None` if there is no complete one.
fn read_entry(file: &mut BufReader<File>) -> io::Result<Option<(Entry, u64)>> {
    let mut header = Vec::new();
    file.take(HEADER).read_to_end(&mut header)?;
    let ([text, inline, sum], []) = header.as_chunks() else { return Ok(None) };
    let [text, inline, sum] = [text, inline, sum].map(|bytes| u32::from_be_bytes(*bytes));
    let (length, mut body) = (u64::from(text) + u64::from(inline), Vec::new());
    file.take(length.min(MAX_ENTRY)).read_to_end(&mut body)?;
    if body.len() as u64 != length || crc32fast::hash(&body) != sum {
        return Ok(None);
    }
    let inline = body.split_off(text as usize);
    Ok(serde_json::from_slice(&body).ok().map(|entry| (Entry { inline, ..entry }, HEADER + length)))
}

/// The open journal of a job.
pub(crate) struct Journal {
    folder: Folder,
    file: File,
    length: u64,
    /// A bit for each task that has succeeded.
    succeeded: Vec<u64>,
    failed: BTreeSet<Attempt>,
}

impl Journal {
    /// Opens or creates the journal, and cuts off an incomplete entry.
    pub(crate) fn open(folder: Folder) -> io::Result<Self> {
        folder.create()?;
        let file = OpenOptions::new().create(true).truncate(false).write(true).open(folder.0.join("journal"))?;
        folder.0.ancestors().take(3).try_for_each(|folder| File::open(folder)?.sync_all())?;
        let mut journal = Self { folder, file, length: 0, succeeded: Vec::new(), failed: BTreeSet::new() };
        loop {
            let Page { entries, next, has_more } = journal.folder.read(journal.length..u64::MAX, None)?;
            for entry in &entries {
                journal.note(entry);
            }
            journal.length = next;
            if !has_more {
                if let bytes @ 1.. = journal.folder.length().saturating_sub(next) {
                    tracing::warn!(
                        bytes,
                        "removing the unreadable end of the results in {}",
                        journal.folder.0.display()
                    );
                }
                // A node that was killed may have left entries that only the kernel has.
                return journal.file.set_len(next).and_then(|()| journal.file.sync_data()).map(|()| journal);
            }
        }
    }

    /// Returns whether an entry is new: its task has not succeeded, and it is no known failure.
    fn note(&mut self, entry: &Entry) -> bool {
        let end = entry.outcome.end;
        let (word, bit) = (end.attempt.task as usize / 64, 1 << (end.attempt.task % 64));
        self.succeeded.resize(self.succeeded.len().max(word + 1), 0);
        if self.succeeded[word] & bit != 0 {
            return false;
        }
        if end.failure.is_none() {
            self.succeeded[word] |= bit;
        }
        end.failure.is_none() || self.failed.insert(end.attempt)
    }

    /// Appends the new ones of these entries, and returns the length once they are on the disk. After a failure, the journal must be
    /// opened again.
    pub(crate) fn append(&mut self, entries: &[Entry]) -> io::Result<u64> {
        let mut bytes = Vec::new();
        for entry in entries {
            if self.note(entry) {
                let body = [&serde_json::to_vec(entry)?[..], &entry.inline].concat();
                let lengths = [body.len() - entry.inline.len(), entry.inline.len()].map(|length| length as u32);
                bytes.extend([lengths[0], lengths[1], crc32fast::hash(&body)].into_iter().flat_map(u32::to_be_bytes));
                bytes.extend(body);
            }
        }
        self.file.write_all_at(&bytes, self.length)?;
        self.file.sync_data()?;
        self.length += bytes.len() as u64;
        for end in entries.iter().map(|entry| entry.outcome.end).filter(|end| end.failure.is_none()) {
            // Most tasks have none.
            let _ = fs::remove_file(self.folder.checkpoint(end.attempt.task));
        }
        Ok(self.length)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use kernel::{Span, Time};
    use rear_proto::{tasks::TaskEnd, workload::Cause};

    use super::*;

    fn entry(task: u32, failure: Option<Cause>) -> Entry {
        let end = TaskEnd { attempt: Attempt::first(task), failure, duration: Span(5) };
        let outcome = Outcome { run: 7, end, started: Time(1), value: "a".to_owned(), archive: None };
        Entry { outcome, node: None, inline: vec![1, 2, 3] }
    }

    fn stored(folder: &Folder) -> Vec<Entry> {
        folder.read(0..u64::MAX, None).unwrap().entries
    }

    #[test]
    fn each_end_is_stored_once_also_after_a_restart() {
        let directory = tempfile::tempdir().unwrap();
        let folder = Folder(directory.path().join("jobs/a"));
        let (failure, success) = (entry(1, Some(Cause::Exited(2))), entry(1, None));
        Journal::open(folder.clone()).unwrap().append(&[failure.clone(), failure.clone(), success.clone()]).unwrap();
        Journal::open(folder.clone()).unwrap().append(&[success.clone(), failure.clone(), entry(2, None)]).unwrap();
        assert_eq!(stored(&folder), [failure, success, entry(2, None)]);
        assert_eq!(folder.read(0..u64::MAX, Some(2)).unwrap().entries, [entry(2, None)]);
    }

    #[test]
    fn journal_that_is_cut_anywhere_keeps_its_whole_entries() {
        let directory = tempfile::tempdir().unwrap();
        let folder = Folder(directory.path().join("jobs/a"));
        let mut journal = Journal::open(folder.clone()).unwrap();
        let (first, whole) = (journal.append(&[entry(1, None)]).unwrap(), journal.append(&[entry(2, None)]).unwrap());
        for length in (first..whole).step_by(7) {
            journal.file.set_len(length).unwrap();
            assert_eq!(stored(&folder), [entry(1, None)]);
            assert_eq!(Journal::open(folder.clone()).unwrap().append(&[entry(2, None)]).unwrap(), whole);
        }
    }

    #[test]
    fn entries_keep_their_format() {
        let text = r#"{"outcome":{"run":7,"end":{"attempt":[1,1],"failure":{"Exited":2},"duration":"5ms"},"started":1,"value":"a","archive":null},"node":null}"#;
        assert_eq!(serde_json::to_string(&entry(1, Some(Cause::Exited(2)))).unwrap(), text);
    }
}
