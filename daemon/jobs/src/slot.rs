//! The connection to the worker of one slot: sends the plans, and fetches results and checkpoints. It is opened again after any failure.

use std::{collections::BTreeSet, convert::Infallible, io, path::Path, pin::pin, sync::Arc, time::Duration};

use kernel::{Digest, IntentId, NodeId, RequestId};
use orchestrator::messages::{SlotNews, Transfer};
use parking_lot::Mutex;
use rear_proto::{
    library::Reference,
    tasks::{Attempt, Brief},
    workload::Cause,
};
use tokio::{
    io::{AsyncRead, AsyncWrite, BufReader, split},
    sync::{Semaphore, mpsc, watch},
    task::spawn_blocking,
    time::{sleep, timeout},
};
use worker::{
    archive::max_size,
    delta::Stage,
    messages::{
        Assignment, Call, Hello, MAX_INLINE, Order, Outcome, Packed, Report, VERSION, WINDOW, heartbeat, new_id,
    },
};

use crate::{
    calls::{Worker, read, read_bytes, supply, write},
    checkpoints::Version,
    fetch::Known,
    job::{Job, News},
    scattered::Inputs,
    store::Entry,
};

/// The pause before another connection.
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// How long the bytes of a small result may take after its report.
const INLINE_TIMEOUT: Duration = Duration::from_secs(60);
/// The most characters of a task's values that are stored.
const MAX_VALUE: usize = 4096;
/// The most notes of a result that are stored, and the most bytes of each: a screenful.
const MAX_NOTES: (usize, usize) = (16, 1024);
/// The time between two reports on a long transfer; well below the agent's deadlines.
const TRANSFER_INTERVAL: Duration = Duration::from_secs(5);

/// The number of broken connections in a row from which the agent limits the time for sending scattered files.
const STALLED_AFTER: u32 = 3;

/// An archive that needs a request of its own.
enum Wanted {
    /// With the bytes of a small archive, if only the checkpoint is missing.
    Result(Box<Outcome>, Vec<u8>),
    Checkpoint {
        task: u32,
        id: u64,
        archive: Packed,
    },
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

pub(crate) struct SlotSession {
    job: Arc<Job>,
    request: RequestId,
    node: NodeId,
    worker: Worker,
    brief: Brief,
    plans: watch::Receiver<Option<(u64, Assignment)>>,
    /// Limits the news that waits for the disk.
    permits: Arc<Semaphore>,
    /// The attempt that the worker has reported last as running.
    running: Mutex<Option<Attempt>>,
    /// The state of the transfers that the agent knows.
    transfer: Mutex<Transfer>,
}

impl SlotSession {
    pub(crate) fn new(
        job: Arc<Job>,
        request: RequestId,
        node: NodeId,
        worker: Worker,
        brief: Brief,
        plans: watch::Receiver<Option<(u64, Assignment)>>,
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
            transfer: Mutex::default(),
        }
    }

    /// Stays connected until the agent gives up the slot.
    pub(crate) async fn follow(self, inputs: Arc<Inputs>, intent: IntentId) {
        // Fails only when the node is shutting down.
        let Ok(scattered) = inputs.find(intent).await else { return };
        loop {
            let Err(error) = self.connect(&inputs, scattered.as_ref()).await;
            tracing::debug!(request = self.request.0, %error, "the connection to a worker has ended");
            sleep(RETRY_PAUSE).await;
        }
    }

    async fn report(&self, news: SlotNews, result: Option<(Entry, mpsc::Sender<u64>)>) {
        if let Ok(permit) = Arc::clone(&self.permits).acquire_owned().await {
            self.job.report(News { request: self.request, news, result, permit });
        }
    }

    pub(crate) async fn connect(&self, inputs: &Inputs, scattered: Option<&Reference>) -> io::Result<Infallible> {
        self.job.folder.create()?;
        let hello = Hello { brief: self.brief.clone(), version: VERSION, scatters: scattered.is_some() };
        let (reader, mut writer) = split(self.worker.call(Call::Control(hello)).await?);
        let mut reader = BufReader::new(reader);
        let Report::Progress(progress) = timeout(self.silence(), read(&mut reader)).await?? else {
            return Err(io::ErrorKind::InvalidData.into());
        };
        let connection = new_id();
        *self.running.lock() = progress.running;
        self.report(SlotNews::Connected { connection, progress }, None).await;
        // At most the results in the worker's window, and a checkpoint for each, wait in these.
        let (confirm, confirmed) = mpsc::channel(2 * WINDOW);
        let (want, wanted) = mpsc::channel(2 * WINDOW);
        let (order, orders) = mpsc::channel(1);
        let Err(end) = tokio::select! {
            end = self.receive(&mut reader, &confirm, want) => end,
            end = self.fetch(wanted, &confirm, &order) => end,
            end = self.prepare(connection, &order) => end,
            end = self.supply(inputs, scattered) => end,
            end = self.send(&mut writer, confirmed, orders) => end,
        };
        self.report(SlotNews::Disconnected, None).await;
        match end {
            End::Broken(error) => Err(error),
            End::Damaged(id) => {
                tracing::warn!(node = %self.node, "a provider has sent a damaged result, so the task will run again");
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
                Report::Leaving => {
                    self.report(SlotNews::Leaving, None).await;
                    continue;
                }
                Report::Progress(progress) => {
                    *self.running.lock() = progress.running;
                    self.report(SlotNews::Progress(progress), None).await;
                    continue;
                }
                Report::Checkpoint { task, id, archive } => Wanted::Checkpoint { task, id, archive },
                Report::Ended(outcome) => match (outcome.archive, outcome.inline()) {
                    (Some(_), None) => Wanted::Result(Box::new(outcome), Vec::new()),
                    (archive, size) => {
                        let inline =
                            timeout(INLINE_TIMEOUT, read_bytes(reader, size.unwrap_or(0), MAX_INLINE)).await??;
                        if archive.is_some_and(|archive| archive.digest != Digest::of(&inline)) {
                            return Err(End::Damaged(outcome.run));
                        }
                        if outcome.details.checkpoint.is_none() {
                            self.wait_for_room(0).await;
                            self.store(outcome, inline, confirm).await?;
                            continue;
                        }
                        Wanted::Result(Box::new(outcome), inline)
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
        let is_reference = |text: &str| text.chars().all(|c| c.is_ascii_alphanumeric() || "._-/:@".contains(c));
        outcome.details.image.take_if(|image| image.len() > MAX_NOTES.1 || !is_reference(image));
        for text in outcome.details.card.iter_mut().flat_map(|card| [&mut card.model, &mut card.driver]) {
            text.take_if(|text| text.len() > MAX_NOTES.1 || text.contains(char::is_control));
        }
        outcome.details.notes.truncate(MAX_NOTES.0);
        outcome.details.notes.iter_mut().for_each(|note| note.truncate(note.floor_char_boundary(MAX_NOTES.1)));
        let attempt = outcome.end.attempt;
        outcome.details.overlaps.clear();
        outcome.details.is_resumable = outcome.end.failure.is_some() && self.is_resumed(attempt.task);
        let news = if outcome.details.is_interrupted {
            outcome.end.failure = Some(Cause::Lost);
            if outcome.details.is_shortage { SlotNews::MemoryShortage(attempt) } else { SlotNews::Interrupted(attempt) }
        } else {
            SlotNews::Ended(outcome.end)
        };
        self.report(news, Some((Entry { outcome, node: Some(self.node), inline }, confirm.clone()))).await;
        Ok(())
    }

    /// Returns whether an honest worker can have made an archive of this size.
    const fn fits(&self, archive: Packed) -> bool {
        archive.size <= max_size(self.brief.storage)
    }

    async fn report_transfer(&self, transfer: Transfer) {
        if let Ok(permit) = Arc::clone(&self.permits).acquire_owned().await {
            *self.transfer.lock() = transfer;
            self.job.report(News { request: self.request, news: SlotNews::Transfer(transfer), result: None, permit });
        }
    }

    /// Tells the agent that a reported wait is over.
    async fn end_wait(&self) {
        if *self.transfer.lock() != Transfer::Advances {
            self.report_transfer(Transfer::Advances).await;
        }
    }

    /// Awaits a step of a transfer, and reports its state at intervals.
    async fn watch<T>(&self, step: impl Future<Output = T>, mut state: impl FnMut() -> Transfer) -> T {
        let mut step = pin!(step);
        loop {
            match timeout(TRANSFER_INTERVAL, &mut step).await {
                Ok(value) => return value,
                Err(_) => self.report_transfer(state()).await,
            }
        }
    }

    async fn wait_for_room(&self, bytes: u64) {
        if self.job.lacks_room_for(bytes) {
            self.worker.live.discard().await;
        }
        self.watch(self.job.wait_for_room(bytes), || Transfer::LacksSpace).await;
        if *self.transfer.lock() == Transfer::LacksSpace {
            self.end_wait().await;
        }
    }

    /// Copies an archive to `whole`. Returns `false` if the worker no longer has it, or has sent other bytes.
    async fn download(&self, id: u64, archive: Packed, whole: &Path, known: Option<&Known>) -> bool {
        let part = self.job.folder.part(id, archive.digest);
        let copied = || part.metadata().map_or(0, |file| file.len());
        loop {
            let mut size = copied();
            self.wait_for_room(archive.size.saturating_sub(size)).await;
            let state = || {
                let before = std::mem::replace(&mut size, copied());
                // A complete copy is being synced.
                if size > before || size == archive.size { Transfer::Advances } else { Transfer::Stalls }
            };
            match self.watch(self.worker.fetch(id, archive, &part, whole, known), state).await {
                Ok(is_whole) => {
                    self.end_wait().await;
                    return is_whole;
                }
                Err(error) => tracing::warn!(%error, "cannot store {} (will retry)", whole.display()),
            }
            self.report_transfer(Transfer::Stalls).await;
            sleep(TRANSFER_INTERVAL).await;
            // Somebody may have removed the folder to free space. The next try reports any failure.
            let _ = self.job.folder.create();
        }
    }

    /// Returns whether the next run of a task starts from a checkpoint.
    fn is_resumed(&self, task: u32) -> bool {
        self.job.folder.checkpoints(task).describe().is_some_and(|kept| kept.is_resumed(self.brief.resumes))
    }

    /// Stores a checkpoint. If that fails, the task keeps its previous one.
    async fn download_checkpoint(&self, task: u32, id: u64, archive: Packed) -> Option<Version> {
        let path = self.job.folder.part(id, archive.digest).with_extension("delta");
        let is_valid = (1..=self.brief.count).contains(&task) && self.fits(archive);
        if !is_valid || !self.download(id, archive, &path, None).await {
            return None;
        }
        let checkpoints = self.job.folder.checkpoints(task);
        let max_size = max_size(self.brief.storage);
        let accepting = spawn_blocking(move || {
            checkpoints.prune();
            checkpoints.accept(&path, max_size)
        });
        let accepted = self.watch(accepting, || Transfer::Advances).await.map_err(io::Error::other).flatten();
        accepted.inspect_err(|error| tracing::warn!(%error, task, "cannot store a checkpoint")).ok()
    }

    /// Sends the checkpoint of a task, unless it is damaged.
    async fn restore(&self, task: u32) -> io::Result<()> {
        let checkpoints = self.job.folder.checkpoints(task);
        let opened = checkpoints.clone();
        let sending = async { self.worker.restore(task, spawn_blocking(move || opened.kept()).await??).await };
        match sending.await {
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                tracing::warn!("the checkpoint {} is damaged, so its task starts over", checkpoints.0.display());
                checkpoints.remove()
            }
            sent => sent,
        }
    }

    /// Fetches large archives, one after the other, so that an older checkpoint never replaces a task's last one.
    async fn fetch(
        &self,
        mut wanted: mpsc::Receiver<Wanted>,
        confirm: &mpsc::Sender<u64>,
        orders: &mpsc::Sender<Order>,
    ) -> Result<Infallible, End> {
        loop {
            match wanted.recv().await.ok_or(io::ErrorKind::BrokenPipe)? {
                Wanted::Result(mut outcome, inline) => {
                    self.fetch_result(&mut outcome).await?;
                    self.store(*outcome, inline, confirm).await?;
                }
                Wanted::Checkpoint { task, id, archive } => {
                    let runs = self.running.lock().is_some_and(|running| running.task == task);
                    let stored = if runs { self.download_checkpoint(task, id, archive).await } else { None };
                    let stage = stored.map(|stored| stored.description.summary.stage);
                    if stage == Some(Stage::Running) {
                        self.report(SlotNews::Checkpoint(task), None).await;
                    }
                    let response = if stage.is_some() { Order::Remove(vec![id]) } else { Order::Reject(id) };
                    orders.send(response).await.map_err(io::Error::other)?;
                }
            }
        }
    }

    /// Fetches the checkpoint and the archive of a result. The checkpoint comes first, since the provider may have little time left.
    async fn fetch_result(&self, outcome: &mut Outcome) -> Result<(), End> {
        let attempt = outcome.end.attempt;
        let mut checkpoint = None;
        if let Some((id, archive)) = outcome.details.checkpoint.take() {
            self.running.lock().take_if(|running| *running == attempt);
            checkpoint = self.download_checkpoint(attempt.task, id, archive).await;
        }
        let resumes = checkpoint.as_ref().is_some_and(|checkpoint| checkpoint.description.summary.resumes);
        if resumes && outcome.details.is_interrupted {
            self.report(SlotNews::Checkpoint(attempt.task), None).await;
        }
        let Some(archive) = outcome.archive.filter(|_| outcome.inline().is_none()) else { return Ok(()) };
        if !self.fits(archive) {
            (outcome.archive, outcome.end.failure) = (None, Some(Cause::DiskLimit));
            return Ok(());
        }
        let overlaps = std::mem::take(&mut outcome.details.overlaps);
        let known = checkpoint.map(|checkpoint| Known { checkpoint: Arc::new(checkpoint), overlaps });
        let is_whole =
            self.download(outcome.run, archive, &self.job.folder.archive(archive.digest), known.as_ref()).await;
        if is_whole { Ok(()) } else { Err(End::Damaged(outcome.run)) }
    }

    /// Sends the scattered files that the worker asks for.
    async fn supply(&self, inputs: &Inputs, scattered: Option<&Reference>) -> Result<Infallible, End> {
        let Some(reference) = scattered else { return std::future::pending().await };
        let input = inputs.open(reference).await;
        let mut failures = 0;
        loop {
            if let Ok(mut stream) = self.worker.call(Call::Supply).await {
                while supply(&mut stream, &input, self.brief.storage).await.is_ok() {
                    if std::mem::take(&mut failures) >= STALLED_AFTER {
                        self.end_wait().await;
                    }
                }
            }
            failures += 1;
            if failures >= STALLED_AFTER {
                self.report_transfer(Transfer::Stalls).await;
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Passes on each plan for this connection, once the worker has the checkpoints of its tasks.
    async fn prepare(&self, connection: u64, orders: &mpsc::Sender<Order>) -> Result<Infallible, End> {
        let mut plans = self.plans.clone();
        let mut restored = BTreeSet::new();
        let mut is_first = true;
        loop {
            plans.changed().await.map_err(io::Error::other)?;
            let Some((_, assignment)) = plans.borrow_and_update().clone().filter(|(of, _)| *of == connection) else {
                continue;
            };
            // An attempt that returns to this worker needs its checkpoint again.
            restored.retain(|attempt| assignment.plan.tasks.contains(attempt));
            restored.extend(*self.running.lock());
            for attempt in assignment.plan.tasks.iter().filter(|attempt| self.is_resumed(attempt.task)) {
                if restored.insert(*attempt)
                    && let Err(error) = self.restore(attempt.task).await
                {
                    self.report_transfer(Transfer::Stalls).await;
                    return Err(error.into());
                }
            }
            orders.send(Order::Plan(assignment)).await.map_err(io::Error::other)?;
            // Waits of the previous connection are over, or will be reported again.
            if std::mem::take(&mut is_first) {
                self.end_wait().await;
            }
        }
    }

    async fn send(
        &self,
        writer: &mut (impl AsyncWrite + Unpin),
        mut confirmed: mpsc::Receiver<u64>,
        mut orders: mpsc::Receiver<Order>,
    ) -> Result<Infallible, End> {
        loop {
            let mut ids = Vec::new();
            let order = tokio::select! {
                biased;
                Some(order) = orders.recv() => order,
                1.. = confirmed.recv_many(&mut ids, WINDOW) => Order::Remove(ids),
                () = sleep(heartbeat(self.brief.lease)) => Order::Alive,
            };
            write(writer, &order).await?;
        }
    }
}
