//! Keeps each task in a private file, and what listings need in memory. Its functions block while the disk works.

use std::{
    collections::{BTreeMap, VecDeque},
    fs,
    path::PathBuf,
    sync::Arc,
};

use anyhow::Context as _;
use durable::{SmallFile, atomic};
use kernel::IntentId;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::task::{State, Task, timestamp};

/// The most tasks that haven't ended, which is more than the widest scatters have. Further ones are refused.
pub(crate) const MAX_ACTIVE: usize = 20_000;
/// The most ended tasks. Those that ended first are dropped, long after their engines have read them.
const MAX_ENDED: usize = 20_000;

pub(crate) struct Store {
    folder: PathBuf,
    index: Mutex<Index>,
}

/// What is stored about a task.
#[derive(Serialize, Deserialize)]
pub(crate) struct Record {
    pub(crate) task: Task,
    /// Its job, until that has been deleted or left to the user.
    pub(crate) job: Option<IntentId>,
}

/// A stored task.
pub(crate) struct Entry {
    /// Later tasks have higher ones.
    pub(crate) number: u64,
    pub(crate) id: String,
    pub(crate) name: String,
    pub(crate) tags: BTreeMap<String, String>,
    state: watch::Sender<State>,
    file: SmallFile,
    /// Held while the file is being changed.
    turn: Mutex<()>,
}

#[derive(Default)]
struct Index {
    entries: BTreeMap<u64, Arc<Entry>>,
    last_number: u64,
    /// In the order of their ends.
    ended: VecDeque<u64>,
}

impl Store {
    /// Opens a folder, and also returns the tasks for which something remains to be done.
    pub(crate) fn open(folder: PathBuf) -> anyhow::Result<(Self, Vec<Arc<Entry>>)> {
        let unreadable = || format!("cannot read the tasks in {}", folder.display());
        atomic::make_directory(&folder).with_context(unreadable)?;
        let mut index = Index::default();
        let mut unfinished = Vec::new();
        for found in fs::read_dir(&folder).with_context(unreadable)? {
            let name = found.with_context(unreadable)?.file_name();
            let Some(number) = name.to_str().and_then(|name| name.parse().ok()) else { continue };
            index.last_number = index.last_number.max(number);
            let file = SmallFile::one_of(&folder, name);
            let Some(Record { task, job }) = file.read_json()? else { continue };
            let entry = Arc::new(Entry::new(number, &task, file));
            if task.state.has_ended() && job.is_none() {
                index.ended.push_back(number);
            } else {
                unfinished.push(Arc::clone(&entry));
            }
            index.entries.insert(number, entry);
        }
        index.ended.make_contiguous().sort_unstable();
        unfinished.sort_by_key(|entry| entry.number);
        Ok((Self { folder, index: Mutex::new(index) }, unfinished))
    }

    /// Gives a task its id, and stores it; `None` if too many haven't ended.
    pub(crate) fn add(&self, mut task: Task) -> anyhow::Result<Option<Arc<Entry>>> {
        let number = {
            let mut index = self.index.lock();
            if index.entries.len().saturating_sub(index.ended.len()) >= MAX_ACTIVE {
                return Ok(None);
            }
            index.last_number += 1;
            index.last_number
        };
        // The id is also the name of the job, which no job from another machine may have.
        task.id = format!("tes-{number}-{:08x}", rand::random::<u32>());
        task.creation_time = timestamp(system::clock::wall());
        let entry = Arc::new(Entry::new(number, &task, SmallFile::one_of(&self.folder, number.to_string())));
        entry.write(&Record { task, job: None })?;
        self.index.lock().entries.insert(number, Arc::clone(&entry));
        Ok(Some(entry))
    }

    pub(crate) fn find(&self, id: &str) -> Option<Arc<Entry>> {
        let number: u64 = id.split('-').nth(1)?.parse().ok()?;
        self.index.lock().entries.get(&number).filter(|entry| entry.id == id).cloned()
    }

    /// Returns up to `count` wanted tasks with numbers below `before`, the newest first.
    pub(crate) fn list(&self, before: u64, count: usize, is_wanted: impl Fn(&Entry) -> bool) -> Vec<Arc<Entry>> {
        let index = self.index.lock();
        let entries = index.entries.range(..before).rev().map(|(_, entry)| entry);
        entries.filter(|entry| is_wanted(entry)).take(count).cloned().collect()
    }

    /// Notes that nothing remains to be done for a task.
    pub(crate) fn retire(&self, entry: &Entry) {
        let mut index = self.index.lock();
        index.ended.push_back(entry.number);
        if index.ended.len() > MAX_ENDED
            && let Some(number) = index.ended.pop_front()
            && let Some(oldest) = index.entries.remove(&number)
        {
            // If the file stays, so does the task, from the next start on.
            let _ = fs::remove_file(oldest.file.path());
        }
    }
}

impl Entry {
    fn new(number: u64, task: &Task, file: SmallFile) -> Self {
        Self {
            number,
            id: task.id.clone(),
            name: task.name.clone().unwrap_or_default(),
            tags: task.tags.clone(),
            state: watch::Sender::new(task.state),
            file,
            turn: Mutex::default(),
        }
    }

    pub(crate) fn state(&self) -> State {
        *self.state.borrow()
    }

    /// Waits until the user cancels the task.
    pub(crate) async fn cancelled(&self) {
        // The sender lives as long as this entry.
        let _ = self.state.subscribe().wait_for(|state| *state == State::Canceling).await;
    }

    pub(crate) fn read(&self) -> anyhow::Result<Record> {
        self.file.read_json()?.with_context(|| format!("{} is missing or damaged", self.file.path().display()))
    }

    /// Changes the record. A new state only shows once it is on the disk.
    pub(crate) fn update(&self, change: impl FnOnce(&mut Record)) -> anyhow::Result<()> {
        let _turn = self.turn.lock();
        let mut record = self.read()?;
        change(&mut record);
        self.write(&record)?;
        self.state.send_replace(record.task.state);
        Ok(())
    }

    /// Changes the state, unless the task has ended or is being cancelled.
    pub(crate) fn advance(&self, state: State) -> anyhow::Result<()> {
        let is_open = |now: State| now != state && now != State::Canceling && !now.has_ended();
        if !is_open(self.state()) {
            return Ok(());
        }
        self.update(|record| {
            if is_open(record.task.state) {
                record.task.state = state;
            }
        })
    }

    /// Shows a state that can't be stored, so that no engine waits for ever. After a restart, the task continues.
    pub(crate) fn show(&self, state: State) {
        self.state.send_replace(state);
    }

    fn write(&self, record: &Record) -> anyhow::Result<()> {
        let path = self.file.path().display();
        self.file.write_json(record).with_context(|| format!("cannot write {path}: free space on its disk"))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    #[test]
    fn unfinished_tasks_continue_after_a_restart() {
        let folder = tempfile::tempdir().unwrap();
        let open = || Store::open(folder.path().join("tasks")).unwrap();
        let (store, _) = open();
        let [cancelled, complete, damaged] = [(); 3].map(|()| store.add(Task::default()).unwrap().unwrap());
        cancelled.advance(State::Canceling).unwrap();
        cancelled.advance(State::Running).unwrap();
        complete.advance(State::Complete).unwrap();
        complete.advance(State::Canceling).unwrap();
        fs::write(damaged.file.path(), "{").unwrap();

        let (store, unfinished) = open();
        assert_eq!(Vec::from_iter(unfinished.iter().map(|entry| entry.state())), [State::Canceling]);
        assert_eq!(store.find(&complete.id).unwrap().state(), State::Complete);
        assert!(store.find("tes-2-other").is_none());
        assert_eq!(store.add(Task::default()).unwrap().unwrap().number, 4);
    }

    #[test]
    fn limits_refuse_new_tasks_and_drop_those_that_ended_first() {
        let folder = tempfile::tempdir().unwrap();
        let (store, _) = Store::open(folder.path().join("tasks")).unwrap();
        let [slow, quick] = [(); 2].map(|()| store.add(Task::default()).unwrap().unwrap());
        let others = 3..=MAX_ACTIVE as u64;
        store.index.lock().entries.extend(others.map(|number| (number, Arc::clone(&slow))));
        assert!(store.add(Task::default()).unwrap().is_none());

        store.retire(&quick);
        (0..MAX_ENDED).for_each(|_| store.retire(&slow));
        assert!(store.find(&quick.id).is_none());
        assert!(!quick.file.path().exists());
        assert!(store.find(&slow.id).is_some());
    }
}
