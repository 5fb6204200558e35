//! Receives the scattered files of the tasks that are about to run.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, Read as _, Write as _},
    path::{Path, PathBuf},
};

use crate::messages::{SUPPLY_BYTES, Supply, new_id};

/// The archives that have arrived, or the reasons why they can't, by task.
#[derive(Default)]
pub(crate) struct Supplies(BTreeMap<u32, Result<Archive, String>>);

/// A file that is deleted when this is dropped.
pub(crate) struct Archive {
    pub(crate) path: PathBuf,
    size: u64,
}

impl Supplies {
    pub(crate) fn has(&self, task: u32) -> bool {
        self.0.contains_key(&task)
    }

    pub(crate) fn insert(&mut self, task: u32, archive: Result<Archive, String>) {
        self.0.insert(task, archive);
    }

    pub(crate) fn take(&mut self, task: u32) -> Option<Result<Archive, String>> {
        self.0.remove(&task)
    }

    /// Forgets all tasks but the `queued` ones, and returns those to ask for now.
    pub(crate) fn wanted(&mut self, mut queued: Vec<u32>) -> Vec<u32> {
        self.0.retain(|task, _| queued.contains(task));
        if self.0.values().flatten().map(|supply| supply.size).sum::<u64>() >= SUPPLY_BYTES {
            // The next task must never wait for later ones to make room.
            queued.truncate(1);
        }
        queued.retain(|task| !self.has(*task));
        queued
    }
}

impl Archive {
    /// Stores the bytes that follow a supply in a folder. The outer error is that of the connection.
    pub(crate) fn receive(supply: Supply, stream: &socket2::Socket, folder: &Path) -> io::Result<Result<Self, String>> {
        let size = match supply.size {
            Ok(size) => size,
            Err(reason) => return Ok(Err(reason)),
        };
        let archive = Self { path: folder.join(new_id().to_string()), size };
        let mut bytes = stream.take(size);
        let mut file = File::create(&archive.path);
        let mut piece = vec![0; 256 << 10];
        while let count @ 1.. = bytes.read(&mut piece)? {
            file = file.and_then(|mut file| file.write_all(&piece[..count]).map(|()| file));
        }
        if bytes.limit() > 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        Ok(file.map(|_| archive).map_err(|error| format!("cannot store the task's files: {error}; raise --disk")))
    }
}

impl Drop for Archive {
    fn drop(&mut self) {
        // The folder is emptied when the worker starts.
        let _ = fs::remove_file(&self.path);
    }
}
