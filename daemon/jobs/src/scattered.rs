//! Finds the scattered files of each task in the archives of its job's input.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    ops::Range,
    path::PathBuf,
    sync::{Arc, Weak},
};

use daemon_host::host::AgentHandle;
use daemon_library::Library;
use kernel::{Digest, IntentId, Quantity};
use orchestrator::intent::Worker;
use rear_proto::library::Reference;
use tokio::sync::Mutex;
use tree::tar_file;
use worker::{
    messages::SUPPLY_COPIES,
    values::{VALUES_FILE, Values},
};

/// The inputs that are in use, so that all slots of a job share one index.
pub(crate) struct Inputs {
    agent: AgentHandle,
    library: Option<Library>,
    open: Mutex<BTreeMap<String, Weak<Scattered>>>,
}

/// The scattered files of one input.
pub(crate) struct Scattered {
    library: Library,
    values: Values,
    files: BTreeMap<PathBuf, (Digest, Range<u64>)>,
}

/// Parts of files, which together form the archive for a task.
pub(crate) type Parts = Vec<(PathBuf, Range<u64>)>;

impl Inputs {
    pub(crate) fn new(agent: AgentHandle, library: Option<Library>) -> Self {
        Self { agent, library, open: Mutex::default() }
    }

    /// Returns the input of a job, if that scatters files.
    pub(crate) async fn find(&self, intent: IntentId) -> io::Result<Option<Reference>> {
        self.agent
            .read(move |managers, _| managers.orchestrator.scattered_input(&intent))
            .await
            .map_err(io::Error::other)
    }

    pub(crate) async fn open(&self, input: &Reference) -> io::Result<Arc<Scattered>> {
        let mut open = self.open.lock().await;
        open.retain(|_, known| known.strong_count() > 0);
        if let Some(known) = open.get(&input.to_string()).and_then(Weak::upgrade) {
            return Ok(known);
        }
        let library = self.library.clone().ok_or(io::ErrorKind::NotFound)?;
        let mut values = Values::default();
        let mut files = BTreeMap::new();
        for (name, digest) in list(&library, input).await? {
            if name == VALUES_FILE {
                values = read(&library, digest, parse_values).await?;
            } else if name.ends_with(Worker::SCATTERED) {
                let entries = read(&library, digest, |path| tar_file::members(&path)).await?;
                files.extend(entries.into_iter().map(|member| (member.entry.path, (digest, member.range))));
            }
        }
        let scattered = Arc::new(Scattered { library, values, files });
        open.insert(input.to_string(), Arc::downgrade(&scattered));
        Ok(scattered)
    }

    /// Returns the files and folders that a job's tasks get for themselves. This works even if their archives are lost.
    pub(crate) async fn paths(&self, intent: IntentId) -> io::Result<BTreeSet<PathBuf>> {
        let Some(input) = self.find(intent).await? else { return Ok(BTreeSet::new()) };
        Ok(self.values(&input).await?.all_paths())
    }

    pub(crate) async fn values(&self, input: &Reference) -> io::Result<Values> {
        let library = self.library.as_ref().ok_or(io::ErrorKind::NotFound)?;
        let digest = list(library, input).await?.remove(VALUES_FILE);
        read(library, digest.ok_or(io::ErrorKind::NotFound)?, parse_values).await
    }
}

impl Scattered {
    /// Returns the archive of a task in a slot with so much `storage`, or the reason why the task must fail.
    pub(crate) async fn of(&self, task: u32, storage: u64) -> Result<Parts, String> {
        let mut parts = Parts::new();
        for path in self.values.paths(task) {
            for (name, (digest, range)) in self.files.range(path.clone()..) {
                if !name.starts_with(&path) {
                    break;
                }
                parts.push((intact(&self.library, *digest).await.map_err(|error| unreadable(&error))?, range.clone()));
            }
        }
        let needed = SUPPLY_COPIES * size(&parts);
        if needed > storage {
            let needed = Quantity::bytes(needed.next_multiple_of(1 << 20));
            return Err(format!(
                "the task's input files need {needed} of disk space, not counting any other files: retry with a \
                 larger --disk"
            ));
        }
        Ok(parts)
    }
}

pub(crate) fn size(parts: &Parts) -> u64 {
    parts.iter().map(|(_, range)| range.end - range.start).sum()
}

pub(crate) fn unreadable(error: &io::Error) -> String {
    format!("your node can't read its copy of the task's input files ({error}): retry with --in to send them again")
}

async fn list(library: &Library, input: &Reference) -> io::Result<BTreeMap<String, Digest>> {
    library.input_files(input).await.map_err(|refusal| io::Error::other(refusal.text()))
}

/// Returns the path of a blob, which is verified first if its file has changed.
pub(crate) async fn intact(library: &Library, digest: Digest) -> io::Result<PathBuf> {
    library.check_blob(digest).await;
    library.store().file(digest).ok_or_else(|| io::Error::other("it is damaged or missing"))
}

/// Verifies a blob in full before parsing it, because no provider checks its digest.
pub(crate) async fn read<T: Send + 'static>(
    library: &Library,
    digest: Digest,
    parse: fn(PathBuf) -> io::Result<T>,
) -> io::Result<T> {
    let store = library.store().clone();
    tokio::task::spawn_blocking(move || store.verify(digest)).await??;
    let path = intact(library, digest).await?;
    tokio::task::spawn_blocking(move || parse(path)).await?
}

fn parse_values(path: PathBuf) -> io::Result<Values> {
    Ok(serde_json::from_slice(&fs::read(path)?)?)
}
