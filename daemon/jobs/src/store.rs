//! The folder of a job at its borrower.
//!
//! | file | contents |
//! |---|---|
//! | `journal` | an entry for each ended attempt: two lengths and a CRC-32 (`u32`, big-endian), its JSON, and its archive if that is small |
//! | `archives/DIGEST` | larger archives |
//! | `parts/` | archives that are on their way |
//! | `saved/TASK/` | a task's [`Checkpoints`] |
//!
//! An entry with an inverted CRC is withdrawn. Readers skip it, as they skip damaged entries.
//!
//! All functions block while the disk works.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, DirBuilder, File, OpenOptions},
    io::{self, BufReader, Read as _, Seek as _, SeekFrom},
    ops::Range,
    os::unix::fs::{DirBuilderExt as _, FileExt as _},
    path::PathBuf,
};

use base64::{Engine as _, prelude::BASE64_STANDARD};
use daemon_schema::{Failure, ResultArchive, TaskResult};
use durable::SmallFile;
use kernel::{Digest, NodeId};
use rear_proto::tasks::Attempt;
use serde::{Deserialize, Serialize};
use worker::messages::Outcome;

use crate::checkpoints::{Checkpoints, Description, migration};

/// The bytes before the JSON of an entry.
const HEADER: u64 = 12;
/// The start of every entry's JSON, by which readers find the entry after a damaged one.
const OPENING: &[u8] = br#"{"outcome":"#;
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

impl Entry {
    /// Returns the digest of its archive, if that has a file of its own.
    pub(crate) fn archive_file(&self) -> Option<Digest> {
        self.outcome.archive.filter(|archive| archive.size > self.inline.len() as u64).map(|archive| archive.digest)
    }
}

impl From<Entry> for TaskResult {
    fn from(Entry { outcome, node, inline }: Entry) -> Self {
        let data = (!inline.is_empty()).then(|| BASE64_STANDARD.encode(inline));
        let details = outcome.details;
        let failure = outcome.end.failure.map(daemon_views::jobs::failure);
        let interruption = |failure| Failure { reason: "was interrupted".to_owned(), ..failure };
        Self {
            task: outcome.end.attempt.task,
            attempt: outcome.end.attempt.number,
            run: outcome.run,
            value: outcome.value,
            failure: if details.is_interrupted { failure.map(interruption) } else { failure },
            node,
            started_at: outcome.started,
            duration_ms: outcome.end.duration.0,
            archive: outcome.archive.map(|archive| ResultArchive { digest: archive.digest, size: archive.size, data }),
            interrupted: details.is_interrupted,
            resumable: details.is_resumable,
            resumed: details.has_resumed,
            whole_output: details.has_whole_output,
            incomplete: details.is_incomplete,
            peak_memory: details.peak_memory,
            cpu_ms: details.used.cpu_ms,
            throttled_ms: details.used.throttled_ms,
            peak_gpu_memory: details.used.peak_gpu_memory,
            card_memory: details.card.and_then(|card| card.memory),
            notes: details.notes,
            input: details.replacements.saturating_add(1),
        }
    }
}

/// The position of an entry in the journal, and the entry unless it is withdrawn.
type Found = (Range<u64>, Option<Entry>);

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

    pub(crate) fn checkpoints(&self, task: u32) -> Checkpoints {
        Checkpoints(self.0.join("saved").join(task.to_string()))
    }

    /// Describes the checkpoint of each task that has one.
    pub(crate) fn describe_checkpoints(&self) -> BTreeMap<u32, Description> {
        self.tasks_in("saved").filter_map(|task| Some((task, self.checkpoints(task).describe()?))).collect()
    }

    /// Converts the checkpoints that an earlier version has stored.
    pub(crate) fn migrate(&self) {
        for task in self.tasks_in(migration::FOLDER) {
            let archive = self.0.join(migration::FOLDER).join(task.to_string());
            if let Err(error) = self.checkpoints(task).migrate(&archive) {
                tracing::warn!(%error, "cannot convert the checkpoint {}, so its task starts over", archive.display());
            }
        }
        // It stays if it isn't empty.
        let _ = fs::remove_dir(self.0.join(migration::FOLDER));
    }

    fn tasks_in(&self, folder: &str) -> impl Iterator<Item = u32> + use<> {
        let entries = fs::read_dir(self.0.join(folder)).into_iter().flatten().flatten();
        entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok())
    }

    pub(crate) fn create(&self) -> io::Result<()> {
        // A file in the place of a folder, or the reverse, would keep all further results out.
        for name in ["journal", "archives", "parts", "saved"] {
            let path = self.0.join(name);
            if path.exists() && path.is_dir() == (name == "journal") {
                SmallFile::one_of(self.0.parent().unwrap_or(&self.0), std::path::absolute(path)?)
                    .set_aside("expected a file but found a folder, or the other way round");
            }
        }
        let create = |name| DirBuilder::new().recursive(true).mode(0o700).create(self.0.join(name));
        ["archives", "parts", "saved"].into_iter().try_for_each(create)
    }

    /// Returns the length of the journal.
    pub(crate) fn length(&self) -> u64 {
        fs::metadata(self.0.join("journal")).map_or(0, |file| file.len())
    }

    /// Reads the intact entries that start in a part of the journal.
    pub(crate) fn entries(&self, mut part: Range<u64>) -> io::Result<impl Iterator<Item = io::Result<Found>> + use<>> {
        let path = self.0.join("journal");
        let mut file = None;
        if !part.is_empty() && path.try_exists()? && !path.is_dir() {
            file.insert(BufReader::new(File::open(path)?)).seek(SeekFrom::Start(part.start))?;
        }
        Ok(std::iter::from_fn(move || next_entry(file.as_mut()?, &mut part).transpose()))
    }

    /// Reads the first page of a part of the journal.
    pub(crate) fn read(&self, part: Range<u64>, task: Option<u32>) -> io::Result<Page> {
        let start = part.start;
        let mut page = Page { next: part.start, ..Page::default() };
        for found in self.entries(part)? {
            if page.entries.len() >= PAGE.0 || page.next - start >= PAGE.1 {
                return Ok(Page { has_more: true, ..page });
            }
            let (position, entry) = found?;
            page.next = position.end;
            page.entries.extend(entry.filter(|entry| task.is_none_or(|task| entry.outcome.end.attempt.task == task)));
        }
        Ok(page)
    }

    /// Withdraws the entry at an offset. It keeps its length, so the cursors of readers stay valid.
    pub(crate) fn withdraw(&self, offset: u64) -> io::Result<()> {
        let file = OpenOptions::new().read(true).write(true).open(self.0.join("journal"))?;
        let mut sum = [0; 4];
        let offset = offset + HEADER - sum.len() as u64;
        file.read_exact_at(&mut sum, offset)?;
        file.write_all_at(&sum.map(|byte| !byte), offset)?;
        file.sync_data()
    }
}

/// Takes the first intact entry from `part`. The file's position must be at the start of that.
fn next_entry(file: &mut BufReader<File>, part: &mut Range<u64>) -> io::Result<Option<Found>> {
    while !part.is_empty() {
        let start = part.start;
        if let Some((entry, length)) = read_entry(file)? {
            part.start += length;
            return Ok(Some((start..part.start, entry)));
        }
        let Some(opening) = find_opening(file, start + HEADER + 1)? else { break };
        part.start = file.seek(SeekFrom::Start(opening - HEADER))?;
    }
    Ok(None)
}

/// Returns the offset of the next [`OPENING`].
fn find_opening(file: &mut BufReader<File>, from: u64) -> io::Result<Option<u64>> {
    file.seek(SeekFrom::Start(from))?;
    let mut matched = 0;
    for (byte, end) in file.bytes().zip(from + 1..) {
        let byte = byte?;
        matched = if byte == OPENING[matched] { matched + 1 } else { usize::from(byte == OPENING[0]) };
        if matched == OPENING.len() {
            return Ok(Some(end - matched as u64));
        }
    }
    Ok(None)
}

/// Reads an entry and returns its length; `None` if it is incomplete or damaged.
fn read_entry(file: &mut BufReader<File>) -> io::Result<Option<(Option<Entry>, u64)>> {
    let mut header = Vec::new();
    file.take(HEADER).read_to_end(&mut header)?;
    let ([text, inline, sum], []) = header.as_chunks() else { return Ok(None) };
    let [text, inline, sum] = [text, inline, sum].map(|bytes| u32::from_be_bytes(*bytes));
    let length = u64::from(text) + u64::from(inline);
    let mut body = Vec::new();
    if length > MAX_ENTRY || file.take(length).read_to_end(&mut body)? as u64 != length {
        return Ok(None);
    }
    let found = crc32fast::hash(&body);
    let inline = body.split_off(text as usize);
    let entry = serde_json::from_slice(&body).ok().filter(|_| found == sum || found == !sum);
    Ok(entry.map(|entry| ((found == sum).then_some(Entry { inline, ..entry }), HEADER + length)))
}

/// The open journal of a job.
pub(crate) struct Journal {
    folder: Folder,
    file: File,
    length: u64,
    /// A bit for each task that has succeeded.
    succeeded: Vec<u64>,
    /// The runs that have failed. An attempt has several if it was interrupted, or its result was lost.
    failed: BTreeSet<(Attempt, u64)>,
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
                        "removing unreadable data from the end of the results journal in {}",
                        journal.folder.0.display()
                    );
                }
                // A node that was killed may have left entries that only the kernel has.
                return journal.file.set_len(next).and_then(|()| journal.file.sync_data()).map(|()| journal);
            }
        }
    }

    fn has_succeeded(&self, task: u32) -> bool {
        self.succeeded.get(task as usize / 64).is_some_and(|word| word & (1 << (task % 64)) != 0)
    }

    /// Returns whether an entry is new: its task has not succeeded, and it is no known failure.
    fn note(&mut self, entry: &Entry) -> bool {
        let end = entry.outcome.end;
        let word = end.attempt.task as usize / 64;
        let bit = 1 << (end.attempt.task % 64);
        self.succeeded.resize(self.succeeded.len().max(word + 1), 0);
        if self.has_succeeded(end.attempt.task) {
            return false;
        }
        if end.failure.is_none() {
            self.succeeded[word] |= bit;
        }
        end.failure.is_none() || self.failed.insert((end.attempt, entry.outcome.run))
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
            if let Some(digest) = entry.archive_file() {
                // It was verified on arrival. Without a seal, the next check reads it again.
                let _ = File::open(self.folder.archive(digest)).and_then(|file| durable::seal::seal(&file, digest));
            }
        }
        self.file.write_all_at(&bytes, self.length)?;
        self.file.sync_data()?;
        self.length += bytes.len() as u64;
        for task in entries.iter().map(|entry| entry.outcome.end.attempt.task) {
            self.folder.checkpoints(task).end_run(self.has_succeeded(task));
        }
        Ok(self.length)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    #![allow(clippy::unwrap_used)]

    use kernel::{Span, Time};
    use rear_proto::{tasks::TaskEnd, workload::Cause};

    use super::*;

    pub(crate) fn entry(task: u32, failure: Option<Cause>) -> Entry {
        let end = TaskEnd { attempt: Attempt::first(task), failure, duration: Span(5) };
        let outcome = Outcome {
            run: 7,
            end,
            started: Time(1),
            value: "a".to_owned(),
            archive: None,
            details: Default::default(),
        };
        Entry { outcome, node: None, inline: vec![1, 2, 3] }
    }

    pub(crate) fn stored(folder: &Folder) -> Vec<Entry> {
        folder.read(0..u64::MAX, None).unwrap().entries
    }

    #[test]
    fn each_end_is_stored_once_also_after_a_restart() {
        let directory = tempfile::tempdir().unwrap();
        let folder = Folder(directory.path().join("jobs/a"));
        let failure = entry(1, Some(Cause::Exited(2)));
        let success = entry(1, None);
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
        let first = journal.append(&[entry(1, None)]).unwrap();
        let whole = journal.append(&[entry(2, None)]).unwrap();
        for length in (first..whole).step_by(7) {
            journal.file.set_len(length).unwrap();
            assert_eq!(stored(&folder), [entry(1, None)]);
            assert_eq!(Journal::open(folder.clone()).unwrap().append(&[entry(2, None)]).unwrap(), whole);
        }
    }

    #[test]
    fn damage_in_the_middle_loses_only_that_entry() {
        let directory = tempfile::tempdir().unwrap();
        let folder = Folder(directory.path().join("jobs/a"));
        let mut journal = Journal::open(folder.clone()).unwrap();
        let [first, second, _] = [1, 2, 3].map(|task| journal.append(&[entry(task, None)]).unwrap() as usize);
        let whole = fs::read(folder.0.join("journal")).unwrap();
        for offset in first..second {
            let mut damaged = whole.clone();
            damaged[offset] ^= 1;
            journal.file.write_all_at(&damaged, 0).unwrap();
            assert_eq!(stored(&folder), [1, 3].map(|task| entry(task, None)), "{offset}");
        }
        Journal::open(folder.clone()).unwrap().append(&[entry(2, None)]).unwrap();
        assert_eq!(stored(&folder), [1, 3, 2].map(|task| entry(task, None)));
    }

    #[test]
    fn each_run_of_an_interrupted_attempt_is_stored() {
        let directory = tempfile::tempdir().unwrap();
        let folder = Folder(directory.path().join("jobs/a"));
        let mut runs = [entry(1, Some(Cause::Lost)), entry(1, Some(Cause::Exited(1)))];
        (runs[0].outcome.run, runs[0].outcome.details.is_interrupted) = (6, true);
        Journal::open(folder.clone()).unwrap().append(&runs).unwrap();
        assert_eq!(stored(&folder), runs);
    }

    #[test]
    fn entries_keep_their_format() {
        let text = r#"{"outcome":{"run":7,"end":{"attempt":[1,1],"failure":{"Exited":2},"duration":"5ms"},"started":1,"value":"a","archive":null},"node":null}"#;
        assert_eq!(serde_json::to_string(&entry(1, Some(Cause::Exited(2)))).unwrap(), text);
    }
}
