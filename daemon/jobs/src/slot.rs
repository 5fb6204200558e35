//! The connection to the worker of one slot: sends the plans, and fetches results and checkpoints. It is opened again after any failure.

use std::{
    collections::BTreeSet,
    convert::Infallible,
    io,
    sync::{Arc, Mutex},
    time::Duration,
};

use kernel::{Digest, NodeId, RequestId};
use orchestrator::messages::SlotNews;
use rear_proto::{
    tasks::{Attempt, Brief, Plan},
    workload::Cause,
};
use tokio::{
    io::{AsyncRead, AsyncWrite, AsyncWriteExt as _, BufReader, split},
    sync::{Semaphore, mpsc, watch},
    time::{sleep, timeout},
};
use worker::messages::{Call, MAX_INLINE, Order, Outcome, Packed, Report, WINDOW, encode, heartbeat, new_id};

use crate::{
    calls::{Worker, read, read_bytes},
    job::{Job, News},
    lock,
    store::Entry,
};

/// The pause before another connection.
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// How long the bytes of a small result may take after its report.
const INLINE_TIMEOUT: Duration = Duration::from_secs(60);
/// The most characters of a task's values that are stored.
const MAX_VALUE: usize = 4096;

/// An archive that needs a request of its own.
enum Wanted {
    Result(Outcome, Packed),
    Checkpoint { task: u32, id: u64, archive: Packed },
}

/// Why a connection has ended.
#[derive(Debug)]
enum End {
    Broken(io::Error),
    /// The result with this id is damaged or gone. Once the worker has forgotten it, its task runs again.
    Damaged(u64),
}

impl<E: Into<io::Error>> From<E> for End {
    fn from(error: E) -> Self {
        Self::Broken(error.into())
    }
}

pub(crate) struct Slot {
    job: Arc<Job>,
    request: RequestId,
    node: NodeId,
    worker: Worker,
    brief: Brief,
    plans: watch::Receiver<Option<(u64, Plan)>>,
    /// Limits the news that waits for the disk.
    permits: Arc<Semaphore>,
    /// The attempt that the worker has reported last as running.
    running: Mutex<Option<Attempt>>,
}

impl Slot {
    pub(crate) fn new(
        job: Arc<Job>,
        request: RequestId,
        node: NodeId,
        worker: Worker,
        brief: Brief,
        plans: watch::Receiver<Option<(u64, Plan)>>,
    ) -> Self {
        Self {
            job,
            request,
            node,
            worker,
            brief,
            plans,
            permits: Arc::new(Semaphore::new(WINDOW / 4)),
            running: Mutex::default(),
        }
    }

    /// Stays connected for ever.
    pub(crate) async fn follow(self) {
        loop {
            let Err(error) = self.connect().await;
            tracing::debug!(request = self.request.0, %error, "the connection to a worker has ended");
            sleep(RETRY_PAUSE).await;
        }
    }

    async fn report(&self, news: SlotNews, result: Option<(Entry, mpsc::Sender<u64>)>) {
        if let Ok(permit) = Arc::clone(&self.permits).acquire_owned().await {
            self.job.report(News { request: self.request, news, result, permit });
        }
    }

    async fn connect(&self) -> io::Result<Infallible> {
        self.job.folder.create()?;
        let (reader, mut writer) = split(self.worker.call(Call::Control(self.brief.clone())).await?);
        let mut reader = BufReader::new(reader);
        let Report::Progress(progress) = timeout(self.silence(), read(&mut reader)).await?? else {
            return Err(io::ErrorKind::InvalidData.into());
        };
        let connection = new_id();
        *lock(&self.running) = progress.running;
        self.report(SlotNews::Connected { connection, progress }, None).await;
        // At most the results in the worker's window, and a checkpoint for each, wait in these.
        let ((confirm, confirmed), (want, wanted)) = (mpsc::channel(2 * WINDOW), mpsc::channel(2 * WINDOW));
        let (plan, planned) = mpsc::channel(1);
        let Err(end) = tokio::select! {
            end = self.receive(&mut reader, &confirm, want) => end,
            end = self.fetch(wanted, &confirm) => end,
            end = self.prepare(connection, plan) => end,
            end = self.send(&mut writer, confirmed, planned) => end,
        };
        self.report(SlotNews::Disconnected, None).await;
        match end {
            End::Broken(error) => Err(error),
            End::Damaged(id) => {
                tracing::warn!(node = %self.node, "a provider has sent a damaged result; its task runs again");
                timeout(self.silence(), write(&mut writer, &Order::Remove(vec![id]))).await??;
                // The worker must read it before the connection closes.
                sleep(RETRY_PAUSE).await;
                Err(io::ErrorKind::InvalidData.into())
            }
        }
    }

    /// Returns the longest time without a message.
    fn silence(&self) -> Duration {
        heartbeat(self.brief.lease) * 3
    }

    async fn receive(
        &self,
        reader: &mut (impl AsyncRead + Unpin),
        confirm: &mpsc::Sender<u64>,
        want: mpsc::Sender<Wanted>,
    ) -> Result<Infallible, End> {
        loop {
            let wanted = match timeout(self.silence(), read(reader)).await?? {
                Report::Alive => continue,
                Report::Progress(progress) => {
                    *lock(&self.running) = progress.running;
                    self.report(SlotNews::Progress(progress), None).await;
                    continue;
                }
                Report::Checkpoint { task, id, archive } => Wanted::Checkpoint { task, id, archive },
                Report::Ended(outcome) => match (outcome.archive, outcome.inline()) {
                    (Some(archive), None) => Wanted::Result(outcome, archive),
                    (archive, size) => {
                        let inline =
                            timeout(INLINE_TIMEOUT, read_bytes(reader, size.unwrap_or(0), MAX_INLINE)).await??;
                        if archive.is_some_and(|archive| archive.digest != Digest::of(&inline)) {
                            return Err(End::Damaged(outcome.run));
                        }
                        self.job.wait_for_room(0).await;
                        self.store(outcome, inline, confirm).await?;
                        continue;
                    }
                },
            };
            want.try_send(wanted).map_err(|_| io::ErrorKind::InvalidData)?;
        }
    }

    async fn store(&self, mut outcome: Outcome, inline: Vec<u8>, confirm: &mpsc::Sender<u64>) -> io::Result<()> {
        if !(1..=self.brief.count).contains(&outcome.end.attempt.task) {
            return Err(io::ErrorKind::InvalidData.into());
        }
        outcome.value.truncate(outcome.value.floor_char_boundary(MAX_VALUE));
        let news = SlotNews::Ended(outcome.end);
        self.report(news, Some((Entry { outcome, node: Some(self.node), inline }, confirm.clone()))).await;
        Ok(())
    }

    /// Fetches large archives, one after the other. None may be larger than the contract's storage.
    async fn fetch(&self, mut wanted: mpsc::Receiver<Wanted>, confirm: &mpsc::Sender<u64>) -> Result<Infallible, End> {
        let folder = &self.job.folder;
        let fetch = async |id, archive: Packed, whole: std::path::PathBuf| {
            self.job.wait_for_room(archive.size).await;
            self.worker.fetch(id, archive, &folder.part(id, archive.digest), &whole).await
        };
        loop {
            match wanted.recv().await.ok_or(io::ErrorKind::BrokenPipe)? {
                Wanted::Result(mut outcome, archive) => {
                    if archive.size > self.brief.storage {
                        (outcome.archive, outcome.end.failure) = (None, Some(Cause::DiskLimit));
                    } else if !fetch(outcome.run, archive, folder.archive(archive.digest)).await? {
                        return Err(End::Damaged(outcome.run));
                    }
                    self.store(outcome, Vec::new(), confirm).await?;
                }
                Wanted::Checkpoint { task, id, archive } => {
                    let runs = lock(&self.running).is_some_and(|running| running.task == task);
                    if runs && archive.size <= self.brief.storage && fetch(id, archive, folder.checkpoint(task)).await?
                    {
                        self.report(SlotNews::Checkpoint(task), None).await;
                    }
                    let _ = confirm.try_send(id);
                }
            }
        }
    }

    /// Passes on each plan for this connection, once the worker has the checkpoints of its tasks.
    async fn prepare(&self, connection: u64, planned: mpsc::Sender<Plan>) -> Result<Infallible, End> {
        let (mut plans, mut restored) = (self.plans.clone(), BTreeSet::new());
        loop {
            plans.changed().await.map_err(io::Error::other)?;
            let Some((_, plan)) = plans.borrow_and_update().clone().filter(|(of, _)| *of == connection) else {
                continue;
            };
            let checkpoints = self.job.folder.checkpoints();
            restored.extend(lock(&self.running).filter(|running| checkpoints.contains(&running.task)));
            for attempt in plan.tasks.iter().filter(|attempt| checkpoints.contains(&attempt.task)) {
                if restored.insert(*attempt) {
                    self.worker.restore(attempt.task, &self.job.folder.checkpoint(attempt.task)).await?;
                }
            }
            planned.send(plan).await.map_err(io::Error::other)?;
        }
    }

    async fn send(
        &self,
        writer: &mut (impl AsyncWrite + Unpin),
        mut confirmed: mpsc::Receiver<u64>,
        mut planned: mpsc::Receiver<Plan>,
    ) -> Result<Infallible, End> {
        loop {
            let mut ids = Vec::new();
            let order = tokio::select! {
                biased;
                Some(plan) = planned.recv() => Order::Plan(plan),
                1.. = confirmed.recv_many(&mut ids, WINDOW) => Order::Remove(ids),
                () = sleep(heartbeat(self.brief.lease)) => Order::Alive,
            };
            write(writer, &order).await?;
        }
    }
}

async fn write(writer: &mut (impl AsyncWrite + Unpin), order: &Order) -> io::Result<()> {
    writer.write_all(&encode(order)).await?;
    writer.flush().await
}
