//! Stores the results of one job, and reports the news of its slots to the agent.
//!
//! All news that has arrived meanwhile forms one batch: one sync of the journal, and one of the ledger. A worker learns that it may
//! remove a result only after both.

use std::{collections::BTreeSet, fs, io, sync::Arc, time::Duration};

use agent::Command;
use daemon_host::host::AgentHandle;
use kernel::{Digest, IntentId, RequestId};
use orchestrator::messages::{ExecutorReport, SlotNews};
use rear_proto::Code;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot, watch},
    task::spawn_blocking,
    time::{sleep, timeout},
};

use crate::{
    check::{self, Ended},
    store::{Entry, Folder, Journal},
};

/// The most items of a batch.
const BATCH: usize = 512;
/// The journal is closed after this time without news.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// The pause after the disk or the agent could not take a batch.
pub(crate) const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// How long a reader waits for entries that the agent has counted already.
const RECORD_TIMEOUT: Duration = Duration::from_secs(10);

/// News of a slot.
pub(crate) struct News {
    pub(crate) request: RequestId,
    pub(crate) news: SlotNews,
    /// The result to store first, and the receiver of its id once it counts.
    pub(crate) result: Option<(Entry, mpsc::Sender<u64>)>,
    /// Limits the news of one slot that waits here.
    pub(crate) permit: OwnedSemaphorePermit,
}

enum Item {
    News(News),
    /// A task result that is already in the ledger, and only needs a journal entry. Each slot has one at a time.
    Record(Entry),
    Check(Check),
    Forget,
}

/// A request to find the ended tasks whose results are missing.
struct Check {
    ended: Vec<Ended>,
    suspect: Option<Digest>,
    missing: oneshot::Sender<io::Result<BTreeSet<u32>>>,
}

/// The state of a journal, for its readers.
#[derive(Debug, Clone, Copy)]
struct Stored {
    length: u64,
    /// The items that are not carried out yet.
    waiting: usize,
}

/// A job whose results are being stored or read.
pub(crate) struct Job {
    pub(crate) folder: Folder,
    /// Admits one delivery at a time, since two nodes may offer the same results.
    pub(crate) deliveries: Arc<Semaphore>,
    floor: u64,
    items: mpsc::UnboundedSender<Item>,
    stored: watch::Sender<Stored>,
}

impl Job {
    /// Returns the job, and the task that writes its journal until the job is dropped.
    pub(crate) fn new(
        intent: IntentId,
        folder: Folder,
        floor: u64,
        agent: AgentHandle,
    ) -> (Arc<Self>, impl Future<Output = ()>) {
        #[allow(clippy::disallowed_methods, reason = "the host must not wait; permits limit the news of each slot")]
        let (items, received) = mpsc::unbounded_channel();
        let stored = watch::Sender::new(Stored { length: folder.length(), waiting: 0 });
        let writer = Writer { intent, folder: folder.clone(), journal: None, agent, stored: stored.clone() };
        (Arc::new(Self { folder, deliveries: Arc::new(Semaphore::new(1)), floor, items, stored }), writer.run(received))
    }

    /// Returns whether nothing but the table of jobs needs it: it has no results, and none on the way.
    pub(crate) fn is_unused(self: &Arc<Self>) -> bool {
        !self.is_in_use() && self.stored.borrow().length == 0
    }

    /// Returns whether a slot, a delivery or a reader has it, or items are waiting.
    pub(crate) fn is_in_use(self: &Arc<Self>) -> bool {
        Arc::strong_count(self) > 1 || self.stored.borrow().waiting > 0
    }

    fn send(&self, item: Item) {
        self.stored.send_if_modified(|stored| {
            stored.waiting += 1;
            false
        });
        // Fails only when the node is shutting down.
        let _ = self.items.send(item);
    }

    pub(crate) fn report(&self, news: News) {
        self.send(Item::News(news));
    }

    pub(crate) fn record(&self, entry: Entry) {
        self.send(Item::Record(entry));
    }

    /// Returns those of these tasks whose results are missing, once the agent no longer counts them as succeeded.
    pub(crate) async fn check(&self, ended: Vec<Ended>, suspect: Option<Digest>) -> io::Result<BTreeSet<u32>> {
        let (missing, found) = oneshot::channel();
        self.send(Item::Check(Check { ended, suspect, missing }));
        found.await.map_err(io::Error::other)?
    }

    pub(crate) fn forget(&self) {
        self.send(Item::Forget);
    }

    /// Returns the length of the journal, once it exceeds `after` or `wait` is over.
    pub(crate) async fn stored_beyond(&self, after: u64, wait: Duration) -> u64 {
        let mut stored = self.stored.subscribe();
        let _ = timeout(wait, stored.wait_for(|stored| stored.length > after)).await.is_ok();
        stored.borrow().length
    }

    /// Waits until all items so far are carried out.
    pub(crate) async fn settled(&self) {
        let _ = timeout(RECORD_TIMEOUT, self.stored.subscribe().wait_for(|stored| stored.waiting == 0)).await.is_ok();
    }

    pub(crate) fn lacks_room_for(&self, bytes: u64) -> bool {
        let free = rustix::fs::statvfs(&self.folder.0).map(|disk| disk.f_bavail.saturating_mul(disk.f_frsize));
        free.is_ok_and(|free| free < self.floor.saturating_add(bytes))
    }

    /// Waits until the disk has room for so many bytes.
    pub(crate) async fn wait_for_room(&self, bytes: u64) {
        let mut has_warned = false;
        while self.lacks_room_for(bytes) {
            if !std::mem::replace(&mut has_warned, true) {
                let folder = self.folder.0.display();
                tracing::warn!(
                    "a job's results can't be downloaded from their provider, because the disk that holds {folder} is \
                     nearly full: free some space on that disk"
                );
            }
            sleep(RETRY_PAUSE).await;
        }
    }
}

struct Writer {
    intent: IntentId,
    folder: Folder,
    journal: Option<Journal>,
    agent: AgentHandle,
    stored: watch::Sender<Stored>,
}

impl Writer {
    async fn run(mut self, mut items: mpsc::UnboundedReceiver<Item>) {
        let mut batch = Vec::new();
        loop {
            let receiving = items.recv_many(&mut batch, BATCH);
            let count =
                if self.journal.is_some() { timeout(IDLE_TIMEOUT, receiving).await } else { Ok(receiving.await) };
            match count {
                Ok(0) => return,
                Ok(count) => {
                    self.carry_out(std::mem::take(&mut batch)).await;
                    self.stored.send_modify(|stored| stored.waiting -= count);
                }
                Err(_) => self.journal = None,
            }
        }
    }

    async fn carry_out(&mut self, batch: Vec<Item>) {
        let mut entries = Vec::new();
        let mut all_news = Vec::new();
        let mut confirmations = Vec::new();
        let mut permits = Vec::new();
        let mut checks = Vec::new();
        for item in batch {
            match item {
                Item::Record(entry) => entries.push(entry),
                Item::News(News { request, news, result, permit }) => {
                    all_news.push((request, news));
                    permits.push(permit);
                    if let Some((entry, confirm)) = result {
                        confirmations.push((entry.outcome.run, confirm));
                        entries.push(entry);
                    }
                }
                Item::Check(check) => checks.push(check),
                Item::Forget => {
                    // A changed intent may have a new job, for which the news before doesn't count.
                    (entries, all_news) = (Vec::new(), Vec::new());
                    self.remove().await;
                }
            }
        }
        if !entries.is_empty() {
            self.store(entries).await;
        }
        if !all_news.is_empty() && report(&self.agent, self.intent, ExecutorReport::Workers(all_news)).await {
            // The connection may have ended; the worker then reports the result again.
            for (run, confirm) in confirmations {
                let _ = confirm.try_send(run);
            }
        }
        for Check { ended, suspect, missing } in checks {
            if !missing.is_closed() {
                let _ = missing.send(self.check(ended, suspect).await);
            }
        }
    }

    async fn check(&mut self, ended: Vec<Ended>, suspect: Option<Digest>) -> io::Result<BTreeSet<u32>> {
        // What the open journal remembers may no longer be on the disk.
        self.journal = None;
        let folder = self.folder.clone();
        let (missing, ended) =
            spawn_blocking(move || check::missing(&folder, &ended, suspect).map(|missing| (missing, ended))).await??;
        self.stored.send_modify(|stored| stored.length = self.folder.length());
        let succeeded = ended.into_iter().filter(|(_, failed)| failed.is_none()).map(|(task, _)| task);
        let lost: Vec<_> = succeeded.filter(|task| missing.contains(task)).collect();
        if !lost.is_empty() {
            tracing::warn!(tasks = lost.len(), "results in {} are missing or damaged", self.folder.0.display());
            report(&self.agent, self.intent, ExecutorReport::LoseResults(lost)).await;
        }
        Ok(missing)
    }

    async fn store(&mut self, entries: Vec<Entry>) {
        let entries = Arc::new(entries);
        loop {
            let journal = self.journal.take();
            let folder = self.folder.clone();
            let entries = Arc::clone(&entries);
            let appending = move || {
                let mut journal = journal.map_or_else(|| Journal::open(folder), Ok)?;
                journal.append(&entries).map(|length| (journal, length))
            };
            match spawn_blocking(appending).await.map_err(io::Error::other).flatten() {
                Ok((journal, length)) => {
                    self.journal = Some(journal);
                    return self.stored.send_modify(|stored| stored.length = length);
                }
                Err(error) => tracing::warn!(%error, "cannot store results in {}", self.folder.0.display()),
            }
            sleep(RETRY_PAUSE * 10).await;
        }
    }

    async fn remove(&mut self) {
        self.journal = None;
        self.stored.send_modify(|stored| stored.length = 0);
        let folder = self.folder.0.clone();
        match spawn_blocking(move || fs::remove_dir_all(folder)).await.map_err(io::Error::other).flatten() {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                tracing::warn!(%error, "cannot remove {}", self.folder.0.display())
            }
            Ok(()) | Err(_) => {}
        }
    }
}

/// Returns whether the agent has stored the news.
pub(crate) async fn report(agent: &AgentHandle, intent: IntentId, news: ExecutorReport) -> bool {
    loop {
        match agent.command(Command::Control(intent, news.clone().into())).await {
            Err(refusal) if matches!(refusal.code(), Code::Overloaded | Code::Storage) => sleep(RETRY_PAUSE).await,
            response => return response.is_ok(),
        }
    }
}
