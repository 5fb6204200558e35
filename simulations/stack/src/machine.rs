//! A simulated machine. Its disk, its components and its clock persist while its node is restarted. Each run of the
//! node uses the daemon's own code on a simulated platform.

use std::{
    net::IpAddr,
    sync::{
        Arc,
        atomic::{AtomicI64, AtomicU64, Ordering},
    },
};

use agent::{Agent, Batch, Event, Identity, Managers, invariants::Grants};
use daemon::{
    bundles::Bundles,
    config::Config,
    decode::DecodePool,
    failpoint::Failpoint,
    host::Observer,
    node::{NodeRun, Platform, RunningNode, transport_config},
    services::WorkloadNetwork,
};
use kernel::Time;
use parking_lot::Mutex;
use rear_proto::{Row, Signer};
use sha2::{Digest as _, Sha256};
use simulations::{plan::NodeNo, scenario::Misbehaviour};
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

use crate::{
    clock::{START_MS, VirtualClock},
    disk::Disk,
    misbehaviour::{self, Observed, Witness},
    network::{Loopback, Network},
    trace::Trace,
    users::{Partnership, PlannedIntent},
    workloads::{ComponentStore, PageDriver, StoreAccess},
};

/// Capacity of the queue for events of the workload driver.
const DRIVER_QUEUE: usize = 1024;

/// A simulated machine with its node.
pub(crate) struct Machine {
    pub(crate) number: NodeNo,
    pub(crate) name: String,
    pub(crate) ip: IpAddr,
    pub(crate) signer: Signer,
    pub(crate) secret: [u8; 32],
    pub(crate) identity: Identity,
    pub(crate) config: Config,
    /// The rows on the disk at the first start, which contain the node's membership.
    pub(crate) membership: Vec<Row>,
    pub(crate) disk: Arc<Disk>,
    pub(crate) components: Arc<ComponentStore>,
    /// Milliseconds by which the wall clock is ahead.
    pub(crate) clock_offset_ms: Arc<AtomicI64>,
    /// The seed of all randomness on this machine.
    pub(crate) random_seed: [u8; 32],
    pub(crate) intents: Vec<PlannedIntent>,
    /// The partnerships for which this node's operator sends the invitation.
    pub(crate) invites: Vec<Arc<Partnership>>,
    /// The partnerships for which this node's operator accepts the invitation.
    pub(crate) accepts: Vec<Arc<Partnership>>,
    /// Its misbehaviour; empty if it is honest.
    pub(crate) misbehaviour: Vec<Misbehaviour>,
    /// Set in a world with misbehaviour.
    pub(crate) witness: Option<Arc<Witness>>,
    pub(crate) trace: Trace,
    pub(crate) state: Mutex<State>,
    pub(crate) events: Arc<AtomicU64>,
}

/// The part of a machine that changes during the simulation.
#[derive(Default)]
pub(crate) struct State {
    /// Number of the node's starts.
    starts: u64,
    /// Cancelled to shut the node down.
    stop: CancellationToken,
    /// The agent of the last run, after the node has shut down.
    pub(crate) final_agent: Option<Box<Agent>>,
    /// Violations of invariants: the time, the invariant's number, and a description.
    pub(crate) violations: Vec<(Time, u8, String)>,
}

impl Machine {
    pub(crate) fn observed(&self) -> Observed<'_> {
        Observed {
            number: self.number,
            name: &self.name,
            role: self.identity.role,
            is_honest: self.misbehaviour.is_empty(),
            config: &self.config,
            disk: &self.disk,
        }
    }

    /// Shuts the node down.
    pub(crate) fn end(&self) {
        self.state.lock().stop.cancel();
    }

    /// Runs the node from a start to a clean shutdown. A crash drops this future.
    ///
    /// # Errors
    /// If the node can't start, or ends by itself.
    pub(crate) async fn run_node(self: Arc<Self>) -> turmoil::Result {
        let (run_number, stop) = {
            let mut state = self.state.lock();
            state.starts += 1;
            state.stop = CancellationToken::new();
            (state.starts, state.stop.clone())
        };
        self.trace.note(format_args!("life {run_number}"));
        let derive = |purpose: &str| -> [u8; 32] {
            let mut hash = Sha256::new();
            hash.update(self.random_seed);
            hash.update(run_number.to_le_bytes());
            hash.update(purpose.as_bytes());
            hash.finalize().into()
        };
        let rows = self.disk.rows();
        let clock = VirtualClock::start(START_MS, Arc::clone(&self.clock_offset_ms));
        let run = NodeRun::next(&rows, Arc::new(clock))?;
        let (commit_log, mut durable) = self.disk.open();
        let witness = self.witness.as_ref().filter(|_| !self.misbehaviour.is_empty());
        let byzantine =
            witness.map(|witness| witness.intercept(&self.misbehaviour, derive("misbehaviour"), &mut durable));
        let (reporter, reports) = mpsc::channel(DRIVER_QUEUE);
        let mut config = transport_config(&self.config, self.secret);
        config.chance = derive("transport").iter().fold(0, |sum, byte| (sum << 8) ^ u64::from(*byte));
        config.instance = transport::NodeInstance { started: run.clock.now().0, nonce: config.chance };
        let network = Network { ip: self.ip, trace: self.trace.clone() };
        let platform = Platform {
            signer: self.signer.clone(),
            run,
            rows,
            commit_log,
            durable,
            external: watch::channel(Vec::new()).1,
            transport: transport::start_over(config, network).await?,
            components: Arc::new(PageDriver::new(Arc::clone(&self.components), reporter)),
            pods: None,
            cluster: None,
            reports,
            library: None,
            modules: Arc::new(StoreAccess(Arc::clone(&self.components))),
            bundles: Arc::new(Bundles::new(std::path::PathBuf::new())),
            folder: std::path::PathBuf::new(),
            old_files: Default::default(),
            results: std::path::PathBuf::new(),
            network: WorkloadNetwork::default(),
            port_binder: Arc::new(Loopback),
            decode_pool: DecodePool::without_threads(),
            seed: derive("mind"),
            observer: Box::new(InvariantWitness {
                machine: Arc::clone(&self),
                grants: Grants::default(),
                next_sample: Time(0),
            }),
            failpoint: Failpoint::default(),
        };
        let mut node = RunningNode::start(platform, &self.config).await?;
        for intent in &self.intents {
            node.tasks.spawn(stopped_by(node.stop(), intent.clone().follow(node.agent_handle.clone())));
        }
        if let Some(byzantine) = byzantine {
            node.tasks.spawn(stopped_by(node.stop(), misbehaviour::operate(byzantine, node.agent_handle.clone())));
        }
        for invite in &self.invites {
            node.tasks.spawn(stopped_by(node.stop(), Arc::clone(invite).invite(node.agent_handle.clone())));
        }
        for accept in &self.accepts {
            node.tasks.spawn(stopped_by(node.stop(), Arc::clone(accept).accept(node.agent_handle.clone())));
        }
        node.until(stop.cancelled()).await;
        let agent = node.end().await?;
        self.trace.note(format_args!("ended"));
        self.state.lock().final_agent = Some(agent);
        Ok(())
    }
}

async fn stopped_by(stop: CancellationToken, task: impl Future<Output = ()>) {
    tokio::select! {
        biased;
        () = stop.cancelled() => {}
        () = task => {}
    }
}

/// Traces all events and decisions of an agent, and records violations of invariants.
struct InvariantWitness {
    machine: Arc<Machine>,
    grants: Grants,
    next_sample: Time,
}

impl Observer for InvariantWitness {
    fn before_event(&mut self, now: Time, event: Option<&Event>) {
        self.machine.events.fetch_add(1, Ordering::Relaxed);
        self.machine.trace.note(format_args!("{} heard {event:?}", now.0));
    }

    fn after_decision(&mut self, now: Time, batch: &Batch, managers: &Managers) {
        self.machine.trace.note(format_args!("{} decided {batch:?}", now.0));
        if let Some(witness) = &self.machine.witness {
            witness.see(&self.machine.observed(), batch, managers, &mut self.next_sample);
        }
        if self.machine.misbehaviour.is_empty()
            && let Err(violation) = self.grants.check(managers)
        {
            self.machine.state.lock().violations.push((now, violation.number, violation.what));
        }
    }

    fn needs_all_outputs(&self) -> bool {
        !self.machine.misbehaviour.is_empty()
    }
}
