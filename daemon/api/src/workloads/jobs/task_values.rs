//! The values that a job's tasks get from `--each`. Only results carry them, so those of other tasks are read from the job's input.

use std::{collections::VecDeque, io::BufReader, sync::Arc};

use daemon_jobs::{VALUES_FILE, Values};
use daemon_library::Library;
use kernel::Digest;
use parking_lot::Mutex;

/// How many jobs keep their values in memory, so that an open page doesn't parse them every second.
const KEPT: usize = 4;
/// Larger files are not read, to limit that memory.
const MAX_FILE: u64 = 16 << 20;

/// The files that were read last, most recent first.
#[derive(Default)]
pub(crate) struct Cache(Mutex<VecDeque<(Digest, Arc<Values>)>>);

impl Cache {
    /// Returns the values in an input; `None` if it has none, or they can't be read.
    pub(crate) async fn read(&self, library: &Library, input: &str) -> Option<Arc<Values>> {
        let digest = library.input_files(&input.parse().ok()?).await.ok()?.remove(VALUES_FILE)?;
        if let Some((_, values)) = self.0.lock().iter().find(|(known, _)| *known == digest) {
            return Some(Arc::clone(values));
        }
        let store = library.store().clone();
        let parse = move || {
            let file = store
                .open_blob(digest)
                .ok()
                .filter(|file| file.metadata().is_ok_and(|metadata| metadata.len() <= MAX_FILE))?;
            serde_json::from_reader::<_, Values>(BufReader::new(file)).ok()
        };
        let values = Arc::new(tokio::task::spawn_blocking(parse).await.ok()??);
        let mut kept = self.0.lock();
        kept.push_front((digest, Arc::clone(&values)));
        kept.truncate(KEPT);
        Some(values)
    }
}

/// Returns the values of a task in the form that its result has.
pub(crate) fn text(values: &Values, task: u32) -> String {
    values.of(task).into_iter().map(|(_, value)| value).collect::<Vec<_>>().join(" ")
}
