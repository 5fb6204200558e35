//! The executor of jobs at their borrower: stays connected to workers, stores their results, and reports them to the agent.
//!
//! ```text
//!  worker ── result ──► slot ──► journal of the job ── on the disk ──► agent ── in the ledger ──► worker removes it
//! ```
//! It decides nothing: the agent says which workers exist, and which tasks they get.
//!
//! | file | purpose |
//! |---|---|
//! | `slot.rs`, `calls.rs` | the connection to one worker; single requests to it |
//! | `fetch.rs`, `live.rs` | copies a large result; keeps its live output for that |
//! | `streams.rs` | finds the output in a result, and leaves out what a reader has |
//! | `delivery.rs` | results that have outlasted their allocation, at both ends |
//! | `job.rs` | stores the results of all slots in batches, and reports them |
//! | `scattered.rs` | finds the input files that only single tasks get |
//! | `hold.rs` | at the provider: keeps a worker from starting tasks |
//! | `store.rs` | the folder of a job, with its journal |
//! | `index.rs`, `tail.rs` | finds a task's latest result; reads the end of its output |
//! | `records.rs` | says what made the results of a job, also after they have expired |
//! | `download.rs` | joins the results of all tasks into one archive |
//! | `after.rs` | adds the results of earlier jobs to the input of a job |
//! | `upload.rs` | stores files for that input |
//! | `check.rs` | finds results that are missing or damaged |
//! | `checkpoints.rs` | stores the checkpoints of a task |
//! | `files.rs` | lists the files in results |
//! | `sizes.rs` | measures the folders of jobs |

mod after;
mod calls;
mod check;
mod checkpoints;
mod delivery;
mod download;
mod fetch;
mod files;
mod hold;
mod index;
mod job;
mod live;
mod records;
mod scattered;
mod sizes;
mod slot;
mod store;
mod streams;
mod tail;
mod upload;

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::PathBuf,
    sync::Arc,
    time::Duration,
};

use agent::{Command, Managers};
use daemon_channels::expose::Opener;
use daemon_host::{clock::Clock, host::AgentHandle};
use futures::{future::BoxFuture, stream::BoxStream};
use kernel::{Digest, IntentId, Key, NodeId, RequestId, Time};
use orchestrator::{
    messages::{ExecutorReport, JobOrder, WorkerPlace},
    view::TasksView,
};
use parking_lot::Mutex;
use rear_proto::{
    local::Placement,
    tasks::{Brief, TaskEnd},
    workload::LogLine,
};
use tokio::sync::{Notify, watch};
use tokio_util::{sync::CancellationToken, task::TaskTracker};
use vfabric::messages::{Instance, Target};
use worker::messages::{Assignment, Call, Details, MAX_OUTPUT, Outcome, Packed, new_id};

pub use worker::{
    delta::{Stage, Tally},
    values::{VALUES_FILE, Values},
};

pub use self::{
    calls::LiveOutput,
    checkpoints::{Checkpoints, Description},
    download::{Download, stream as stream_written},
    files::chunks_in,
    hold::hold_worker,
    store::{Entry, Page},
    tail::Tail,
};
use self::{calls::Worker, index::Indexes, job::Job, scattered::Inputs, slot::SlotSession, store::Folder};

/// A result, with the end of its standard output and of its standard error.
pub type WithOutput = (Entry, [Tail; 2]);

/// The parts of a node that the executor uses.
pub struct Parts {
    /// The folder for all results.
    pub folder: PathBuf,
    /// Transfers pause while the disk has fewer free bytes.
    pub floor: u64,
    pub agent: AgentHandle,
    pub library: Option<daemon_library::Library>,
    pub opener: Arc<dyn Opener>,
    pub transport: transport::Handle,
    pub clock: Arc<Clock>,
    pub tasks: TaskTracker,
    pub stop: CancellationToken,
}

/// The executor; cheap to clone.
#[derive(Clone)]
pub struct Jobs(Arc<Inner>);

struct Inner {
    parts: Parts,
    jobs: Mutex<BTreeMap<IntentId, Arc<Job>>>,
    slots: Mutex<BTreeMap<RequestId, Served>>,
    indexes: Indexes,
    unmeasured: sizes::Unmeasured,
    inputs: Arc<Inputs>,
    /// The results that this node is delivering, by the key of their job.
    offered: Mutex<BTreeMap<Key, worker::Undelivered>>,
    /// Signals that the results of some job are being removed.
    forgetting: Notify,
    /// Lets one job at a time gather earlier results, since many jobs may wait for the same ones.
    passed: tokio::sync::Mutex<after::Passed>,
    /// Held while a record is changed.
    recording: tokio::sync::Mutex<()>,
}

/// A slot whose worker this node follows.
struct Served {
    intent: IntentId,
    workload: String,
    worker: Worker,
    /// The latest plan, with the number of its connection.
    plans: watch::Sender<Option<(u64, Assignment)>>,
    _task: tokio_util::sync::DropGuard,
}

impl Jobs {
    pub fn new(parts: Parts) -> Self {
        for entry in fs::read_dir(&parts.folder).into_iter().flatten().flatten() {
            Folder(entry.path()).migrate();
        }
        let inputs = Arc::new(Inputs::new(parts.agent.clone(), parts.library.clone()));
        Self(Arc::new(Inner {
            parts,
            inputs,
            jobs: Mutex::default(),
            slots: Mutex::default(),
            indexes: Indexes::default(),
            unmeasured: sizes::Unmeasured::default(),
            offered: Mutex::default(),
            forgetting: Notify::new(),
            passed: tokio::sync::Mutex::default(),
            recording: tokio::sync::Mutex::default(),
        }))
    }

    /// Carries out an order of the agent, without waiting.
    pub fn perform(&self, order: JobOrder) {
        match order {
            JobOrder::Serve { intent, request, worker, brief } => self.serve(intent, request, worker, *brief),
            JobOrder::Give { request, connection, plan, interrupts } => {
                let plan = Assignment { plan, interrupts };
                self.0.slots.lock().get(&request).map(|slot| slot.plans.send_replace(Some((connection, plan))));
            }
            JobOrder::Leave { request } => drop(self.0.slots.lock().remove(&request)),
            JobOrder::Record { intent, end, node, lines, is_interrupted } => {
                self.record(intent, end, node, &lines, is_interrupted)
            }
            JobOrder::Gather { intent, input, jobs } => {
                let Parts { tasks, stop, .. } = &self.0.parts;
                tasks.spawn(stop.clone().run_until_cancelled_owned(Box::pin(self.clone().gather(intent, input, jobs))));
            }
            JobOrder::Forget { intent } => {
                self.0.forgetting.notify_waiters();
                self.job(intent).forget();
            }
        }
    }

    fn folder(&self, intent: IntentId) -> Folder {
        Folder(self.0.parts.folder.join(intent.to_string()))
    }

    fn job(&self, intent: IntentId) -> Arc<Job> {
        self.0.unmeasured.add(intent);
        let mut jobs = self.0.jobs.lock();
        jobs.retain(|_, job| !job.is_unused());
        let Parts { agent, tasks, stop, floor, .. } = &self.0.parts;
        let start = || {
            let (job, writing) = Job::new(intent, self.folder(intent), *floor, agent.clone());
            tasks.spawn(stop.clone().run_until_cancelled_owned(writing));
            job
        };
        Arc::clone(jobs.entry(intent).or_insert_with(start))
    }

    fn serve(
        &self,
        intent: IntentId,
        request: RequestId,
        WorkerPlace { on, workload, node }: WorkerPlace,
        brief: Brief,
    ) {
        let target = match on {
            Placement::Local(allocation) => Target::Here(Instance { allocation, workload: workload.clone() }),
            Placement::Remote(contract) => Target::There { contract, workload: workload.clone() },
        };
        let worker = Worker::in_slot(brief.key, Arc::clone(&self.0.parts.opener), target);
        let plans = watch::Sender::new(None);
        let stop = self.0.parts.stop.child_token();
        let slot = SlotSession::new(self.job(intent), request, node, worker.clone(), brief, plans.subscribe());
        self.0
            .parts
            .tasks
            .spawn(stop.clone().run_until_cancelled_owned(Box::pin(slot.follow(Arc::clone(&self.0.inputs), intent))));
        self.0.slots.lock().insert(request, Served { intent, workload, worker, plans, _task: stop.drop_guard() });
    }

    fn record(&self, intent: IntentId, end: TaskEnd, node: Option<NodeId>, lines: &[LogLine], is_interrupted: bool) {
        let stream =
            |stderr| lines.iter().filter(|line| line.stderr == stderr).map(|line| line.text.clone() + "\n").collect();
        let streams: [String; 2] = [false, true].map(stream);
        let bytes =
            worker::archive::of_output(streams.each_ref().map(String::as_bytes)).ok().filter(|_| !lines.is_empty());
        let archive = bytes.as_ref().map(|bytes| Packed { size: bytes.len() as u64, digest: Digest::of(bytes) });
        let started: Time = self.0.parts.clock.read() - end.duration;
        let checkpoint = self.checkpoints(intent, end.attempt.task).describe().filter(|_| end.failure.is_some());
        let is_resumable = checkpoint.is_some_and(|checkpoint| checkpoint.is_resumed(false));
        let details =
            Details { is_interrupted, is_resumable, has_whole_output: end.failure.is_none(), ..Details::default() };
        let outcome = Outcome { run: new_id(), end, started, value: String::new(), archive, details };
        self.job(intent).record(Entry { outcome, node, inline: bytes.unwrap_or_default() });
    }

    /// Removes the results of jobs that a crash has left, and checks those of all other jobs.
    pub fn clean(self) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            // Listed first, so that a new job's folder is not among them.
            let folders = fs::read_dir(&self.0.parts.folder).into_iter().flatten().flatten();
            let found: Vec<IntentId> = folders.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect();
            let known =
                self.0.parts.agent.read(|managers, _| managers.orchestrator.jobs().collect::<BTreeSet<_>>()).await;
            let Ok(known) = known else { return };
            found.into_iter().filter(|intent| !known.contains(intent)).for_each(|intent| self.job(intent).forget());
            for intent in known {
                if let Err(error) = self.check(intent, None).await {
                    tracing::warn!(%intent, %error, "cannot check the results of a job");
                }
            }
        })
    }

    /// Returns the ended tasks whose results are missing or damaged; they no longer count as succeeded. The archive `suspect` is
    /// read even if it seems unchanged. Returns `None` while the agent takes no commands, as with a full disk.
    ///
    /// # Errors
    /// If the results can't be read, or the agent doesn't respond.
    pub fn check(&self, intent: IntentId, suspect: Option<Digest>) -> BoxFuture<'_, io::Result<Option<Vec<u32>>>> {
        Box::pin(async move {
            let agent = &self.0.parts.agent;
            let read_ended = || agent.read(move |managers, _| managers.orchestrator.ended_tasks(&intent));
            let ended = read_ended().await.map_err(io::Error::other)?;
            if ended.is_empty() && self.folder(intent).length() == 0 {
                return Ok(Some(Vec::new()));
            }
            // The response follows all orders to store these ends.
            if agent.command(Command::Control(intent, ExecutorReport::Workers(Vec::new()).into())).await.is_err() {
                return Ok(None);
            }
            let missing = self.job(intent).check(ended, suspect).await?;
            // A running job repeats its lost tasks by itself.
            let ended = read_ended().await.map_err(io::Error::other)?;
            Ok(Some(ended.into_iter().map(|(task, _)| task).filter(|task| missing.contains(task)).collect()))
        })
    }

    /// Returns the files and folders of a job's input that only single tasks get.
    ///
    /// # Errors
    /// If the values of its tasks can't be read.
    pub fn scattered(&self, intent: IntentId) -> BoxFuture<'_, io::Result<BTreeSet<PathBuf>>> {
        Box::pin(self.0.inputs.paths(intent))
    }

    pub fn checkpoints(&self, intent: IntentId, task: u32) -> Checkpoints {
        self.folder(intent).checkpoints(task)
    }

    /// Describes the checkpoint of each task that has one.
    pub async fn describe_checkpoints(&self, intent: IntentId) -> BTreeMap<u32, Description> {
        let folder = self.folder(intent);
        tokio::task::spawn_blocking(move || folder.describe_checkpoints()).await.unwrap_or_default()
    }

    /// Counts the files in the latest result of each task.
    ///
    /// # Errors
    /// If the journal can't be read.
    pub async fn count_files(&self, intent: IntentId) -> io::Result<daemon_schema::FileCount> {
        self.settled(intent).await;
        let folder = self.folder(intent);
        tokio::task::spawn_blocking(move || files::count(&folder)).await?
    }

    /// Asks the worker of a replica for a preview of a task's outputs, without waiting.
    pub fn request_preview(&self, intent: IntentId, workload: &str, task: u32) {
        let Some(worker) = self.worker(intent, workload) else { return };
        let Parts { tasks, stop, .. } = &self.0.parts;
        // If this fails, the caller's next request repeats it.
        let asking = async move {
            let mut stream = worker.call(Call::Preview { task }).await?;
            tokio::time::timeout(calls::PAUSE_TIMEOUT, calls::read::<()>(&mut stream)).await?
        };
        tasks.spawn(stop.clone().run_until_cancelled_owned(Box::pin(asking)));
    }

    fn worker(&self, intent: IntentId, workload: &str) -> Option<Worker> {
        let slots = self.0.slots.lock();
        slots.values().find(|slot| slot.intent == intent && slot.workload == workload).map(|slot| slot.worker.clone())
    }

    /// Returns stored results in the order of their arrival, from a cursor on; only those of `task`, if it names one. Waits up to
    /// `wait` for the first one.
    ///
    /// # Errors
    /// If the journal can't be read.
    pub fn results(
        &self,
        intent: IntentId,
        after: u64,
        task: Option<u32>,
        wait: Duration,
    ) -> BoxFuture<'static, io::Result<Page>> {
        let job = self.job(intent);
        let folder = self.folder(intent);
        Box::pin(async move {
            let end = job.stored_beyond(after, wait).await;
            tokio::task::spawn_blocking(move || folder.read(after..end, task)).await?
        })
    }

    /// Returns the latest result of each of these tasks, without its archive.
    ///
    /// # Errors
    /// If the journal can't be read.
    pub fn latest(&self, intent: IntentId, tasks: Vec<u32>) -> BoxFuture<'_, io::Result<Vec<Option<Entry>>>> {
        Box::pin(self.read_latest(intent, tasks, |_, entry| Ok(Entry { inline: Vec::new(), ..entry })))
    }

    /// Returns a task's latest result, with the end of its standard output and error instead of its archive.
    ///
    /// # Errors
    /// If the journal or the archive can't be read.
    pub fn latest_output(&self, intent: IntentId, task: u32) -> BoxFuture<'_, io::Result<Option<WithOutput>>> {
        let reading = self.read_latest(intent, vec![task], |folder, entry| {
            let tails = tail::read(folder, &entry)?;
            Ok((Entry { inline: Vec::new(), ..entry }, tails))
        });
        Box::pin(async move { Ok(reading.await?.pop().flatten()) })
    }

    /// Returns what a download needs to know about a job; `None` if there is no such job.
    ///
    /// # Errors
    /// If the job's record can't be read, or the agent doesn't respond.
    pub async fn describe(&self, job: IntentId) -> io::Result<Option<Download>> {
        let record = self.record_of(job).await?;
        let read = move |managers: &Managers, now: Time| {
            let TasksView { count, is_sweep, out, is_shell, has_ended, .. } = managers.orchestrator.tasks(&job)?;
            let name = managers.orchestrator.name(&job)?.to_owned();
            let mut providers = managers.federation.own_domain().names();
            for partner in managers.federation.partners(now) {
                providers.extend(partner.supernodes.iter().map(|(party, _)| (party.node, partner.name.clone())));
            }
            let providers = providers.into_iter().map(|(node, name)| (node.to_string(), name)).collect();
            Some(Download {
                job,
                top: PathBuf::from(&name),
                name,
                count,
                is_sweep,
                outs: out,
                is_shell,
                has_ended,
                is_for_user: true,
                providers,
                record,
            })
        };
        self.0.parts.agent.read(read).await.map_err(io::Error::other)
    }

    /// Returns the pieces of a tar archive with the results that are stored now.
    pub async fn download(&self, download: Download) -> BoxStream<'static, io::Result<Vec<u8>>> {
        let length = self.job(download.job).stored_beyond(0, Duration::ZERO).await;
        let folder = self.folder(download.job);
        let now = self.0.parts.clock.read();
        download::stream(move |output| download.write(&folder, length, now, output).map(drop).map_err(io::Error::other))
    }

    async fn read_latest<T: Send + 'static>(
        &self,
        intent: IntentId,
        tasks: Vec<u32>,
        convert: fn(&Folder, Entry) -> io::Result<T>,
    ) -> io::Result<Vec<Option<T>>> {
        let length = self.job(intent).stored_beyond(0, Duration::ZERO).await;
        let folder = self.folder(intent);
        let inner = Arc::clone(&self.0);
        let read_all = move || -> io::Result<Vec<Option<T>>> {
            let read = |offset: u64| -> io::Result<Option<T>> {
                index::entry_at(&folder, offset)?.map(|entry| convert(&folder, entry)).transpose()
            };
            let offsets = inner.indexes.find(&folder, length, &tasks)?;
            offsets.into_iter().map(|offset| offset.map_or(Ok(None), read)).collect()
        };
        tokio::task::spawn_blocking(read_all).await?
    }

    /// Waits until the journal of an ended job has all results that have arrived.
    pub async fn settled(&self, intent: IntentId) {
        self.job(intent).settled().await;
    }

    /// Returns the path of a result that is too large for the journal.
    pub fn archive(&self, intent: IntentId, digest: Digest) -> PathBuf {
        self.folder(intent).archive(digest)
    }

    /// Returns the pieces of a result's archive, without the starts of its streams that a reader has. Damage breaks them off.
    pub fn rest_of(archive: fs::File, digest: Digest, known: [u64; 2]) -> BoxStream<'static, io::Result<Vec<u8>>> {
        download::stream(move |to| streams::write_rest(archive, digest, known, to))
    }

    /// Returns new output of a task from the worker of a replica; `None` if the task doesn't run there.
    ///
    /// # Errors
    /// If the worker can't be reached.
    pub fn output(
        &self,
        intent: IntentId,
        workload: &str,
        task: u32,
        run: Option<u64>,
        from: [u64; 2],
    ) -> BoxFuture<'static, io::Result<Option<LiveOutput>>> {
        let job = self.job(intent);
        let worker = self.worker(intent, workload);
        Box::pin(async move {
            let Some(worker) = worker else { return Ok(None) };
            let Some(output) = worker.output(task, run, from).await? else { return Ok(None) };
            if job.lacks_room_for(2 * MAX_OUTPUT) {
                worker.live.discard().await;
                return Ok(Some(output));
            }
            let from = if run == Some(output.run) { from } else { [0; 2] };
            worker.live.keep(job.folder.0.clone(), from, output).await.map(Some)
        })
    }
}
