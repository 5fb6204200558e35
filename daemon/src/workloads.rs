//! The workload executor: passes the agent's orders to the driver, and the driver's reports to the agent.

mod data;
mod pod;
mod start_log;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Weak},
    time::Duration,
};

use agent::{Event, Managers};
use daemon_channels::{backends::Backends, bundles::Bundles};
use daemon_host::host::AgentHandle;
use driver::{
    StartError,
    backend::Start,
    data::{DataOptions, PodOptions},
    pod::{Place, PodSpec, Pull},
};
use futures::{
    FutureExt as _,
    future::{BoxFuture, Shared, join_all},
};
use kernel::{Key, NodeId, Resources, Span, Time};
use rear_proto::{
    pod::Bundle,
    workload::{Cause, LogLine, Reason, Status},
};
use tokio::sync::mpsc;
use tokio_util::{
    sync::{CancellationToken, DropGuard},
    task::TaskTracker,
};
use vfabric::{
    Deployment, Program,
    messages::{Instance, Keep, RuntimeEvent},
};

pub use self::pod::Policy;
use self::{pod::limits, start_log::StartLine};
use crate::cluster::Places;

/// Pause between two searches for workloads of earlier runs whose allocation has ended.
const CLEAN_INTERVAL: Duration = Duration::from_secs(30);
/// Queues of instances to keep before idle ones are dropped.
const QUEUES: usize = 1024;

/// Runs workloads for the agent.
///
/// Orders for one instance run one after the other, in the order given; orders for different instances run at once. All
/// of them wait for the sweep that was ordered before them.
pub struct WorkloadExecutor {
    names: Names,
    backends: Arc<Backends>,
    agent: AgentHandle,
    tasks: TaskTracker,
    policy: Policy,
    bundles: Arc<Bundles>,
    /// The machines of pods, if they run in a cluster.
    places: Option<Places>,
    /// The completion of the last order for each instance.
    last: BTreeMap<Instance, Done>,
    /// The completion of the last sweep.
    swept: Done,
    /// Each of these holds a worker until it is dropped.
    holds: BTreeMap<Instance, DropGuard>,
}

/// Completes when an order has been carried out, successfully or not.
type Done = Shared<BoxFuture<'static, ()>>;

/// The names that workloads may learn of their host.
#[derive(Debug, Clone)]
pub struct Names {
    /// This node, for workloads of its own domain.
    pub node: NodeId,
    /// The name of its domain, for workloads of other domains.
    pub domain: String,
}

impl WorkloadExecutor {
    /// Creates the executor on the drivers of a node.
    pub fn new(
        names: Names,
        backends: Arc<Backends>,
        agent: AgentHandle,
        tasks: TaskTracker,
        policy: Policy,
        bundles: Arc<Bundles>,
        places: Option<Places>,
    ) -> Self {
        let swept = async {}.boxed().shared();
        Self {
            names,
            backends,
            agent,
            tasks,
            policy,
            bundles,
            places,
            last: BTreeMap::new(),
            swept,
            holds: BTreeMap::new(),
        }
    }

    /// Passes the driver's reports to the agent, until the driver has ended or `stop` is cancelled.
    pub async fn listen(
        agent: AgentHandle,
        backends: Weak<Backends>,
        mut events: mpsc::Receiver<driver::Event>,
        stop: CancellationToken,
    ) {
        let mut reports = data::Reports::new(backends, agent.clone());
        loop {
            let event = tokio::select! {
                biased;
                () = stop.cancelled() => return,
                event = events.recv() => event,
                () = reports.due() => {
                    reports.send_changed().await;
                    continue;
                }
            };
            let Some(driver::Event { id, status }) = event else { return };
            let Some(instance) = Instance::parse(&id) else { continue };
            reports.send(&instance).await;
            if agent.send_event(Event::Runtime(RuntimeEvent::Status { instance, status })).await.is_err() {
                return;
            }
        }
    }

    /// Starts an instance; `abroad` if the borrower belongs to another domain.
    pub fn start(
        &mut self,
        instance: Instance,
        mut workload: Deployment,
        within: Resources,
        abroad: bool,
        options: PodOptions,
    ) {
        let host_name = if abroad { self.names.domain.clone() } else { self.names.node.to_string() };
        let needed = workload.needs();
        let line = StartLine::new(&self.agent, &instance, &workload, &options);
        match workload.program.clone() {
            Program::Component { digest, mounts, .. } => {
                workload.env.insert(rear_proto::pod::NODE_VARIABLE.to_owned(), host_name);
                let spec = self.spec(&instance, workload, within, digest, abroad);
                self.start_with(instance, Some(digest), async move |backends| {
                    backends.start(Start::Component { spec, mounts }).await?;
                    line.write(line.owner().await.as_deref());
                    Ok(())
                });
            }
            Program::Container(_) | Program::Pod(_) | Program::Account { .. } => {
                match pod::pod(&instance, workload, within, abroad, &self.policy, host_name) {
                    Ok(mut pod) => {
                        let bundles = Arc::clone(&self.bundles);
                        let places = self.places.clone();
                        let agent = self.agent.clone();
                        let allocation = instance.allocation;
                        let shared_images = self.policy.shared_images.clone();
                        self.start_with(instance.clone(), needed, async move |backends| {
                            let is_for_somebody_else =
                                agent.read(move |managers, _| pod::is_for_somebody_else(managers, &instance)).await;
                            if is_for_somebody_else.map_err(|_| StartError::ShuttingDown)? {
                                pod.pull = Pull::Always;
                                pod.local_images = shared_images;
                            }
                            if let Some(places) = places {
                                places.check_isolation(abroad).await.map_err(StartError::Invalid)?;
                                pod.place = Place { gpus: pod.place.gpus, ..places.of(allocation, &agent).await };
                            }
                            if pod.place.gpus > 0 {
                                let found = agent.read(move |managers, _| pod::gpus_of(managers, &allocation));
                                let (devices, kind) = found.await.map_err(|_| StartError::ShuttingDown)?;
                                pod.place.devices = devices;
                                pod::describe_gpus(&mut pod, kind);
                            }
                            let owner = line.owner().await;
                            pod.options = PodOptions { owner: owner.clone(), ..options };
                            start_pod(&backends, pod, &bundles).await?;
                            line.write(owner.as_deref());
                            Ok(())
                        });
                    }
                    Err(reason) => {
                        let reason = Reason::new(Cause::NotStarted, reason);
                        self.report(Event::Runtime(RuntimeEvent::Status {
                            instance,
                            status: Status::Failed { reason },
                        }));
                    }
                }
            }
        }
    }

    /// Starts an instance after its earlier orders. `module` is the component or the bundle that this node may lack.
    fn start_with<F>(
        &mut self,
        instance: Instance,
        module: Option<kernel::Digest>,
        start: impl FnOnce(Arc<Backends>) -> F + Send + 'static,
    ) where
        F: Future<Output = Result<(), StartError>> + Send,
    {
        let backends = Arc::clone(&self.backends);
        let agent = self.agent.clone();
        self.enqueue(instance.clone(), async move {
            let event = match (start(backends).await, module) {
                (Ok(()), _) => return,
                // Either a repeated order for a running instance, or the node is shutting down: an instance that never
                // started has not ended.
                (Err(StartError::AlreadyExists(_) | StartError::ShuttingDown), _) => return,
                (Err(StartError::UnknownModule(_)), Some(digest)) => {
                    Event::Runtime(RuntimeEvent::Missing { instance, digest })
                }
                (Err(error @ (StartError::Invalid(_) | StartError::UnknownModule(_))), _) => {
                    let reason = Reason::new(Cause::NotStarted, error.to_string());
                    Event::Runtime(RuntimeEvent::Status { instance, status: Status::Failed { reason } })
                }
            };
            let _ = agent.send_event(event).await;
        });
    }

    /// Restores the network of a guest's pod. If that fails, the pod stops without it.
    pub fn reconnect(&mut self, instance: Instance, workload: Deployment, options: PodOptions) {
        let within = workload.resources;
        if let Ok(pod) = pod::pod(&instance, workload, within, true, &self.policy, self.names.domain.clone()) {
            self.start_with(instance, None, async move |backends| {
                backends.start(Start::Pod(PodSpec { options, ..pod })).await
            });
        }
    }

    /// Restores the network of a guest's pod that has outlived the previous run of this node, until its borrower returns.
    pub fn restore_network(&mut self, instance: Instance, workload: Deployment) {
        let within = workload.resources;
        if let Ok(pod) = pod::pod(&instance, workload, within, true, &self.policy, self.names.domain.clone()) {
            let backends = Arc::clone(&self.backends);
            self.enqueue(instance, async move { backends.for_pods().restore_network(pod).await });
        }
    }

    /// Changes the options of an instance.
    pub fn adjust(&mut self, instance: Instance, options: DataOptions) {
        let backends = Arc::clone(&self.backends);
        let id = instance.to_string();
        self.enqueue(instance, async move { backends.for_pods().adjust(&id, options).await });
    }

    /// Keeps a worker from starting tasks.
    pub fn hold(&mut self, instance: Instance, key: Key, grace: Span) {
        let end = CancellationToken::new();
        self.holds.insert(instance.clone(), end.clone().drop_guard());
        let hold = daemon_jobs::hold_worker(Arc::clone(&self.backends), self.agent.clone(), instance, key, grace);
        self.tasks.spawn(end.run_until_cancelled_owned(hold));
    }

    pub fn resume(&mut self, instance: &Instance) {
        self.holds.remove(instance);
    }

    pub fn restore_priority(&self, instance: &Instance) {
        self.backends.for_pods().restore_priority(&instance.to_string());
    }

    /// Stops an instance, and reports when only the parts in `keep` are left.
    pub fn stop(&mut self, instance: Instance, grace: Span, keep: Keep) {
        let backends = Arc::clone(&self.backends);
        let agent = self.agent.clone();
        let hold = self.holds.remove(&instance);
        self.enqueue(instance.clone(), async move {
            let Some(halted) = data::stop(&backends, &agent, &instance, grace, keep).await else { return };
            drop(hold);
            let lines = halted.log.into_iter().map(line_of).collect();
            let last_lines = RuntimeEvent::LastLines { instance: instance.clone(), lines };
            let _ = agent.send_event(Event::Runtime(last_lines)).await;
            let _ = agent.send_event(Event::Runtime(RuntimeEvent::Gone { instance, data: halted.data })).await;
        });
    }

    /// Reads lines of a log; waits a while for the first one if there is none yet.
    pub fn read_logs(&self, inquiry: u64, instance: Instance, from: u64, wait: Span) {
        let backends = Arc::clone(&self.backends);
        let agent = self.agent.clone();
        self.tasks.spawn(async move {
            let id = instance.to_string();
            let mut chunk = backends.read_log(&id, from);
            // A log that ends before `from` has begun again. The reader must learn that before it grows beyond `from`.
            if chunk.lines.is_empty()
                && chunk.next >= from
                && let Some(mut next_line) = backends.follow_log(&id)
            {
                let first_line = tokio::time::timeout(wait.to_std(), next_line.wait_for(|next| *next > from));
                // No line in time, or the workload has ended: the response is empty.
                let _ = first_line.await;
                chunk = backends.read_log(&id, from);
            }
            // The driver has no line numbers for a removed workload. Without `from` the reader would start at the first
            // line again.
            let next = if backends.follow_log(&id).is_some() { chunk.next } else { chunk.next.max(from) };
            let lines = chunk.lines.into_iter().map(line_of).collect();
            let _ = agent.send_event(Event::Runtime(RuntimeEvent::LogsRead { inquiry, lines, next })).await;
        });
    }

    /// Stops all instances that are not in `keep`; later orders wait for this.
    pub fn sweep(&mut self, keep: &[Instance]) {
        let keep = keep.iter().map(ToString::to_string).collect();
        let backends = Arc::clone(&self.backends);
        let agent = self.agent.clone();
        let before: Vec<_> = std::mem::take(&mut self.last).into_values().chain([self.swept.clone()]).collect();
        self.tasks.spawn(data::report_stored(Arc::clone(&backends), agent.clone()));
        self.swept = self.spawn(async move {
            join_all(before).await;
            join_all(backends.all().map(|backend| backend.sweep(&keep))).await;
            remove_leftovers(&backends, &agent).await;
        });
        let backends = Arc::clone(&self.backends);
        let agent = self.agent.clone();
        let swept = self.swept.clone();
        self.tasks.spawn(async move {
            swept.await;
            loop {
                tokio::select! {
                    () = tokio::time::sleep(CLEAN_INTERVAL) => {}
                    () = agent.closed() => return,
                }
                remove_leftovers(&backends, &agent).await;
            }
        });
    }

    /// Carries out an order after the earlier ones for the same instance.
    fn enqueue(&mut self, instance: Instance, order: impl Future<Output = ()> + Send + 'static) {
        if self.last.len() >= QUEUES {
            self.last.retain(|_, done| done.peek().is_none());
        }
        let before = self.last.get(&instance).cloned().unwrap_or_else(|| self.swept.clone());
        let done = self.spawn(async move {
            before.await;
            order.await;
        });
        self.last.insert(instance, done);
    }

    fn spawn(&self, order: impl Future<Output = ()> + Send + 'static) -> Done {
        let task = self.tasks.spawn(order);
        // A panic also completes an order, so that the next one doesn't wait forever.
        task.map(|_| ()).boxed().shared()
    }

    fn report(&self, event: Event) {
        let agent = self.agent.clone();
        self.tasks.spawn(async move {
            let _ = agent.send_event(event).await;
        });
    }

    fn spec(
        &self,
        instance: &Instance,
        workload: Deployment,
        within: Resources,
        digest: kernel::Digest,
        abroad: bool,
    ) -> driver::spec::Spec {
        let limits = limits(&workload, within);
        let Deployment { resources, ports, args, env, restart, reach, .. } = workload;
        let network = self.policy.hosts(&reach, abroad);
        driver::spec::Spec {
            id: instance.to_string(),
            component: digest,
            args,
            env: env.into_iter().collect::<BTreeMap<_, _>>(),
            ports: ports.into_iter().map(|port| port.port).collect(),
            limits,
            restart,
            allow: driver::spec::Allow { network, scratch: self.policy.scratch && !resources.storage.is_zero() },
        }
    }
}

/// Removes leftovers of earlier runs from workloads whose allocation has ended. Their persistent data stays.
async fn remove_leftovers(backends: &Backends, agent: &AgentHandle) {
    keep_local_builds(backends, agent).await;
    let query = |managers: &Managers, _: Time| {
        let live = managers.rear.allocations().filter(|allocation| allocation.status != rear::Status::Released);
        let stored = managers.vfabric.provider().stored().map(|instance| instance.allocation);
        live.map(|allocation| allocation.id).chain(stored).collect::<BTreeSet<_>>()
    };
    if let Ok(live) = agent.read(query).await {
        backends
            .remove_leftovers(&move |id| {
                Instance::parse(id).is_none_or(|instance| !live.contains(&instance.allocation))
            })
            .await;
    }
}

/// Names the builds that intents still need, so that the driver doesn't take them for leftovers.
async fn keep_local_builds(backends: &Backends, agent: &AgentHandle) {
    let query = |managers: &Managers, _: Time| {
        managers.orchestrator.local_builds().map(|build| build.engine_id()).collect::<BTreeSet<_>>()
    };
    let ids = agent.read(query).await.unwrap_or_default();
    join_all(ids.iter().map(|id| backends.for_pods().keep_image(id))).await;
}

/// Starts a pod with the bundle that it needs.
async fn start_pod(backends: &Backends, mut pod: PodSpec, bundles: &Bundles) -> Result<(), StartError> {
    if let Some(digest) = pod.pod.bundle {
        let bytes = bundles.load(&digest).ok_or(StartError::UnknownModule(digest))?;
        let bundle = Bundle::decode(&bytes).map_err(|refusal| StartError::Invalid(refusal.text()))?;
        pod.bundle = Some(Arc::new(bundle));
    }
    backends.start(Start::Pod(pod)).await
}

fn line_of(line: driver::logs::LogLine) -> LogLine {
    let stderr = match line.stream {
        driver::logs::LogStream::Stdout => false,
        driver::logs::LogStream::Stderr | driver::logs::LogStream::Driver => true,
    };
    LogLine { seq: line.seq, stderr, text: line.text }
}
