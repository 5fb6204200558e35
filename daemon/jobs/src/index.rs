//! Finds the latest result of a task without reading its job's whole journal again. Blocks while the disk works.

use std::{
    collections::{BTreeMap, VecDeque},
    io,
    path::PathBuf,
};

use parking_lot::Mutex;

use crate::store::{Entry, Folder};

/// How many jobs keep their index. One for 100,000 tasks takes about 3 MB.
const KEPT: usize = 8;

/// The indexes of the jobs that were read last, most recent first.
#[derive(Default)]
pub(crate) struct Indexes(Mutex<VecDeque<(PathBuf, Index)>>);

#[derive(Default)]
struct Index {
    /// The offset of each task's latest entry.
    offsets: BTreeMap<u32, u64>,
    /// How many bytes of the journal are indexed.
    length: u64,
    /// The offset and run of the last entry, which tell whether the journal has been replaced.
    last: Option<(u64, u64)>,
}

impl Indexes {
    /// Returns the offset of each task's latest entry in the first `length` bytes of the journal.
    pub(crate) fn find(&self, folder: &Folder, length: u64, tasks: &[u32]) -> io::Result<Vec<Option<u64>>> {
        let mut all = self.0.lock();
        let position = all.iter().position(|(path, _)| *path == folder.0);
        let mut index = position.and_then(|at| all.remove(at)).map(|(_, index)| index).unwrap_or_default();
        index.update(folder, length)?;
        let offsets = tasks.iter().map(|task| index.offsets.get(task).copied()).collect();
        all.push_front((folder.0.clone(), index));
        all.truncate(KEPT);
        Ok(offsets)
    }
}

impl Index {
    fn update(&mut self, folder: &Folder, length: u64) -> io::Result<()> {
        if let Some((offset, run)) = self.last
            && entry_at(folder, offset)?.is_none_or(|entry| entry.outcome.run != run)
        {
            *self = Self::default();
        }
        for found in folder.entries(self.length..length)? {
            let (position, Some(entry)) = found? else { continue };
            self.offsets.insert(entry.outcome.end.attempt.task, position.start);
            self.last = Some((position.start, entry.outcome.run));
            self.length = position.end;
        }
        Ok(())
    }
}

/// Reads the entry at an offset, unless it is damaged or withdrawn.
pub(crate) fn entry_at(folder: &Folder, offset: u64) -> io::Result<Option<Entry>> {
    Ok(folder.entries(offset..offset + 1)?.next().transpose()?.and_then(|(_, entry)| entry))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use rear_proto::workload::Cause;

    use super::*;
    use crate::store::{Journal, tests::entry};

    #[test]
    fn index_follows_a_journal_that_grows_or_is_replaced() {
        let directory = tempfile::tempdir().unwrap();
        let folder = Folder(directory.path().join("jobs/a"));
        let indexes = Indexes::default();
        let append = |entries: &[Entry]| -> Vec<_> {
            let length = Journal::open(folder.clone()).unwrap().append(entries).unwrap();
            let offsets = indexes.find(&folder, length, &[1, 2]).unwrap();
            offsets.into_iter().map(|offset| entry_at(&folder, offset?).unwrap()).collect()
        };
        let failure = || entry(1, Some(Cause::Exited(2)));
        assert_eq!(append(&[failure()]), [Some(failure()), None]);
        assert_eq!(append(&[entry(1, None)]), [Some(entry(1, None)), None]);

        std::fs::remove_dir_all(&folder.0).unwrap();
        assert_eq!(append(&[2, 3, 4].map(|task| entry(task, None))), [None, Some(entry(2, None))]);
    }
}
