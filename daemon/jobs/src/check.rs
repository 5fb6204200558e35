//! Compares a job's stored results with the tasks that the agent has counted. A restore, a crash or a failing disk can make them differ.

use std::{
    collections::BTreeSet,
    fs::{self, File},
    io,
};

use kernel::Digest;

use crate::store::Folder;

/// A task that has ended, with the number of its last attempt if it has failed.
pub(crate) type Ended = (u32, Option<u32>);

/// Returns the tasks that have no intact result, and withdraws the entries that would keep a new one out of the journal.
///
/// Archives are only read if they have been modified since their last check, or are `suspect`.
pub(crate) fn missing(folder: &Folder, ended: &[Ended], suspect: Option<Digest>) -> io::Result<BTreeSet<u32>> {
    let mut stored = BTreeSet::new();
    for found in folder.entries(0..u64::MAX)? {
        let (position, Some(entry)) = found? else { continue };
        let end = entry.outcome.end;
        if entry.archive_file().map_or(Ok(true), |digest| is_intact(folder, digest, suspect == Some(digest)))? {
            stored.insert((end.attempt.task, end.failure.map(|_| end.attempt.number)));
        } else if end.failure.is_none() {
            folder.withdraw(position.start)?;
            folder.checkpoints(end.attempt.task).remove()?;
        }
    }
    Ok(ended.iter().filter(|end| !stored.contains(end)).map(|(task, _)| *task).collect())
}

/// Checks an archive, and removes it if it is damaged. A file that merely can't be opened isn't lost, so that is an error.
fn is_intact(folder: &Folder, digest: Digest, is_suspect: bool) -> io::Result<bool> {
    let path = folder.archive(digest);
    let matches = if is_suspect {
        File::open(&path).and_then(|file| Digest::of_content(&file)).map(|found| found == digest)
    } else {
        durable::seal::has_digest(&path, digest)
    };
    match matches {
        Ok(false) => fs::remove_file(&path).or_else(|_| fs::remove_dir_all(&path)).map(|()| false),
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => Ok(false),
        Ok(true) | Err(_) => matches,
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use rear_proto::workload::Cause;
    use worker::messages::Packed;

    use super::*;
    use crate::store::{
        Entry, Journal,
        tests::{entry, stored},
    };

    #[test]
    fn counted_task_without_an_entry_is_missing() {
        let directory = tempfile::tempdir().unwrap();
        let folder = Folder(directory.path().join("jobs/a"));
        let ended = [(1, None), (2, None), (3, Some(1)), (4, Some(2))];
        let failure = Some(Cause::Exited(1));
        assert_eq!(missing(&folder, &ended, None).unwrap(), [1, 2, 3, 4].into());
        let entries = [entry(1, None), entry(2, failure), entry(3, failure), entry(4, failure)];
        Journal::open(folder.clone()).unwrap().append(&entries).unwrap();
        assert_eq!(missing(&folder, &ended, None).unwrap(), [2, 4].into());
    }

    #[test]
    fn new_result_replaces_one_with_a_damaged_archive() {
        let directory = tempfile::tempdir().unwrap();
        let folder = Folder(directory.path().join("jobs/a"));
        let digest = Digest::of(b"model");
        let path = folder.archive(digest);
        let mut large = Entry { inline: Vec::new(), ..entry(1, None) };
        large.outcome.archive = Some(Packed { size: 5, digest });
        for damage in ["removed", "overwritten", "decayed"] {
            let mut journal = Journal::open(folder.clone()).unwrap();
            fs::write(&path, "model").unwrap();
            journal.append(&[large.clone()]).unwrap();
            assert!(missing(&folder, &[(1, None)], None).unwrap().is_empty());
            assert_eq!(stored(&folder), [large.clone()]);
            fs::write(&path, "modeL").unwrap();
            match damage {
                "removed" => fs::remove_file(&path).unwrap(),
                "decayed" => durable::seal::seal(&File::open(&path).unwrap(), digest).unwrap(),
                _ => {}
            }
            assert_eq!(missing(&folder, &[(1, None)], (damage == "decayed").then_some(digest)).unwrap(), [1].into());
            assert_eq!(stored(&folder), []);
        }
    }
}
