//! Runs a simulation from the start until all resources are released: machines, the network between them, and faults.
//!
//! ```text
//!  0 ────────── settle ──────────────────── settle + length ──────────── + quiet ─────────── end
//!    nodes connect,      intents come and go,      faults end, intents       nodes shut
//!    partners agree      faults occur              are deleted               down; audit
//! ```

use std::{
    collections::BTreeMap,
    net::{IpAddr, Ipv4Addr},
    sync::{
        Arc,
        atomic::{AtomicI64, AtomicU64, Ordering},
    },
    time::{Duration, UNIX_EPOCH},
};

use agent::Identity;
use anyhow::Context as _;
use daemon::config::Config;
use kernel::{Digest, DomainKey, IntentId, Rng, Time};
use parking_lot::Mutex;
use rear_proto::membership::Role;
use simulations::{
    misbehaviour::{Misbehaving, Watch},
    outcome::{Measures, Outcome, Tally, Violation},
    plan::{NodeNo, Plan},
    scenario::LinkSpec,
};
use system::clock::Stopwatch;

use crate::{
    audit,
    clock::START_MS,
    disk::Disk,
    fault_schedule::{FaultSchedule, ScheduledChange},
    input::SimulationInput,
    machine::Machine,
    membership,
    misbehaviour::{Witness, intent_times},
    trace::{Text, Trace},
    users::{IntentOutcome, Partnership, PlannedIntent},
    workloads::ComponentStore,
};

/// The port on which every node listens.
const PORT: u16 = 4001;
/// Maximum number of connections that wait to be accepted, and of segments that wait on each. turmoil panics if a queue
/// is full.
const TCP_CAPACITY: usize = 4096;
/// Timeout for shutting all nodes down.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(15);
/// The component of all workloads.
const COMPONENT: &[u8] = b"a component that a simulated driver takes for one";

/// The result of a simulation.
pub struct Report {
    /// The outcome, in the format of the simulator.
    pub outcome: Outcome,
    /// The outcome of each intent.
    pub intents: Vec<IntentOutcome>,
    /// The parts of the plan that were left out, because they have no effect over TCP or are not simulated here.
    pub left_out: Vec<String>,
}

/// Runs a simulation with a seed; writes the trace to `text`, if given. One with misbehaviour is compared with a second run, in
/// which all nodes are honest.
///
/// # Errors
/// If the simulation can't be created, or a node fails for a reason other than a simulated fault.
pub fn run(input: &SimulationInput, seed: u64, text: Option<Text>) -> anyhow::Result<Report> {
    let stopwatch = Stopwatch::start();
    let mut world = World::new(input, seed, text)?;
    let settle = input.phases.settle.to_std();
    let quiet = input.phases.quiet.to_std();
    let length = settle + input.plan.length.to_std();
    let honest: Vec<_> = world.machines.iter().filter(|machine| machine.misbehaviour.is_empty()).cloned().collect();
    let mut violations = Vec::new();
    let mut schedule = FaultSchedule::new(&input.plan, settle, length);
    while world.age() < length + quiet {
        while let Some(change) = schedule.next_due(world.age()) {
            world.apply_change(&change, input);
        }
        world.step()?;
        if world.age().as_millis() % 1000 == 0 {
            audit::check_running(&honest, world.age(), &mut violations)?;
        }
    }
    world.end()?;
    audit::check_ended(&honest, world.age(), &mut violations);
    let intents = world.intent_outcomes();
    let is_judged = |intent: &&IntentOutcome| honest.iter().any(|machine| machine.name == intent.node);
    let judged: Vec<_> = intents.iter().filter(is_judged).cloned().collect();
    audit::check_liveness(&judged, world.age(), input, &mut violations);
    let mut measures = Measures::default();
    if let Some(witness) = world.machines.first().and_then(|machine| machine.witness.as_ref()) {
        let usual = run(&SimulationInput { misbehaving: Misbehaving::default(), ..input.clone() }, seed, None)?;
        let (watch, exceeded) = witness.finish(world.machines.iter().map(|machine| machine.observed()));
        let (mut costs, unrated) = watch.finish();
        let with = intent_times(input, &intents);
        let without = intent_times(input, &usual.intents);
        let late = costs.compare(&with, &without, input.plan.length);
        violations.extend([exceeded, late, unrated].into_iter().flatten());
        measures.misbehaviour = Some(costs);
    }
    violations.extend(world.machines.iter().flat_map(|machine| {
        let state = std::mem::take(&mut machine.state.lock().violations);
        state.into_iter().map(|(at, number, detail)| Violation {
            what: format!("invariant {number}"),
            at_ms: at.since(Time(START_MS)).0,
            node: machine.name.clone(),
            detail,
        })
    }));
    let outcome = Outcome {
        scenario: input.name.clone(),
        seed,
        nodes: u32::try_from(world.machines.len()).unwrap_or(u32::MAX),
        virtual_s: world.age().as_secs_f64(),
        wall_s: stopwatch.elapsed().as_secs_f64(),
        events: world.events.load(Ordering::Relaxed),
        trace_hash: world.trace.hash(),
        violations,
        intents: tally(&intents),
        measures,
    };
    Ok(Report { outcome, intents, left_out: schedule.left_out })
}

/// The simulated machines and their network.
struct World {
    sim: turmoil::Sim<'static>,
    machines: Vec<Arc<Machine>>,
    trace: Trace,
    events: Arc<AtomicU64>,
}

impl World {
    fn new(input: &SimulationInput, seed: u64, text: Option<Text>) -> anyhow::Result<Self> {
        let SimulationInput { links, phases, .. } = input;
        let mut rng = Rng::from_number(seed);
        let mut sim = turmoil::Builder::new()
            .rng_seed(rng.number())
            .epoch(UNIX_EPOCH + Duration::from_millis(START_MS))
            .simulation_duration(Duration::MAX)
            .tick_duration(phases.tick.to_std())
            .min_message_latency(links.inside.latency.least.min(links.between.latency.least).to_std())
            .max_message_latency(links.inside.latency.most.to_std())
            .tcp_capacity(TCP_CAPACITY)
            .enable_random_order()
            .build();
        let trace = Trace::new(text);
        let events = Arc::new(AtomicU64::new(0));
        let machines = machines(input, &trace, &events, &mut rng)?;
        for machine in &machines {
            let machine = Arc::clone(machine);
            sim.host(machine.ip, move || Arc::clone(&machine).run_node());
        }
        let world = Self { sim, machines, trace, events };
        for (a, b) in world.pairs() {
            let link = world.usual_link(a, b, input);
            world.sim.set_link_max_message_latency(a.ip, b.ip, link.latency.most.to_std());
        }
        Ok(world)
    }

    fn age(&self) -> Duration {
        self.sim.elapsed()
    }

    fn step(&mut self) -> anyhow::Result<()> {
        self.sim.step().map_err(|error| anyhow::anyhow!("{error}")).context("a node has failed")?;
        Ok(())
    }

    /// Returns all pairs of machines, each pair once.
    fn pairs(&self) -> impl Iterator<Item = (&Machine, &Machine)> {
        self.machines
            .iter()
            .enumerate()
            .flat_map(|(number, later)| self.machines[..number].iter().map(move |earlier| (&**earlier, &**later)))
    }

    /// Returns the usual properties of the network between two machines, without faults.
    fn usual_link<'a>(&self, a: &Machine, b: &Machine, input: &'a SimulationInput) -> &'a LinkSpec {
        let domain = |machine: &Machine| input.plan.nodes[machine.number as usize].domain;
        if domain(a) == domain(b) { &input.links.inside } else { &input.links.between }
    }

    /// Returns the addresses of the machines in `side`, and those of all others.
    fn sides(&self, side: &[NodeNo]) -> (Vec<IpAddr>, Vec<IpAddr>) {
        let of = |inside: bool| {
            let machines = self.machines.iter().filter(move |machine| side.contains(&machine.number) == inside);
            machines.map(|machine| machine.ip).collect()
        };
        (of(true), of(false))
    }

    fn apply_change(&mut self, change: &ScheduledChange, input: &SimulationInput) {
        self.trace.note_at(self.age(), format_args!("{change:?}"));
        let age = self.age();
        match change {
            ScheduledChange::Partition(side) => {
                let (inside, outside) = self.sides(side);
                for_each_pair(&inside, &outside, |a, b| self.sim.partition(a, b));
            }
            ScheduledChange::EndPartition(side) => {
                let (inside, outside) = self.sides(side);
                for_each_pair(&inside, &outside, |a, b| self.sim.repair(a, b));
            }
            ScheduledChange::Hold(side) => {
                let (inside, outside) = self.sides(side);
                for_each_pair(&inside, &outside, |a, b| self.sim.hold(a, b));
            }
            ScheduledChange::Release(side) => {
                let (inside, outside) = self.sides(side);
                for_each_pair(&inside, &outside, |a, b| self.sim.release(a, b));
            }
            ScheduledChange::SetLatency(nodes, latency) => {
                for (a, b) in self
                    .pairs()
                    .filter(|(first, second)| nodes.contains(&first.number) || nodes.contains(&second.number))
                {
                    let most = latency.unwrap_or(self.usual_link(a, b, input).latency).most;
                    self.sim.set_link_max_message_latency(a.ip, b.ip, most.to_std());
                }
            }
            ScheduledChange::Crash { node, loses_disk } => {
                let machine = Arc::clone(&self.machines[*node as usize]);
                self.sim.crash(machine.ip);
                machine.disk.crash();
                if *loses_disk {
                    machine.disk.wipe(machine.membership.clone());
                }
            }
            ScheduledChange::End(node) => self.machines[*node as usize].end(),
            ScheduledChange::Start(node) => {
                let machine = Arc::clone(&self.machines[*node as usize]);
                if !self.sim.is_host_running(machine.ip) {
                    self.sim.bounce(machine.ip);
                }
            }
            ScheduledChange::SetClock(node, millis) => {
                self.machines[*node as usize].clock_offset_ms.store(*millis, Ordering::Relaxed)
            }
            ScheduledChange::SetDiskFull(node, full) => self.machines[*node as usize].disk.set_full(*full),
            ScheduledChange::SetSyncTime(node, sync) => {
                self.machines[*node as usize].disk.set_sync(sync.unwrap_or(input.disks.sync));
            }
        }
        tracing::info!(?age, ?change, "applied a scheduled change");
    }

    /// Shuts all nodes down.
    fn end(&mut self) -> anyhow::Result<()> {
        self.machines.iter().for_each(|machine| machine.end());
        let until = self.age() + SHUTDOWN_TIMEOUT;
        while self.machines.iter().any(|machine| machine.state.lock().final_agent.is_none()) && self.age() < until {
            self.step()?;
        }
        Ok(())
    }

    fn intent_outcomes(&self) -> Vec<IntentOutcome> {
        let intents = self.machines.iter().flat_map(|machine| &machine.intents);
        let mut outcomes: Vec<_> = intents.map(|intent| intent.update_outcome(|outcome| outcome.clone())).collect();
        outcomes.sort_by_key(|outcome| outcome.number);
        outcomes
    }
}

fn for_each_pair(inside: &[IpAddr], outside: &[IpAddr], apply: impl Fn(IpAddr, IpAddr)) {
    for a in inside {
        for b in outside {
            apply(*a, *b);
        }
    }
}

/// Creates the machines of a plan.
fn machines(
    input: &SimulationInput,
    trace: &Trace,
    events: &Arc<AtomicU64>,
    rng: &mut Rng,
) -> anyhow::Result<Vec<Arc<Machine>>> {
    let mut plan = input.plan.clone();
    let disks = &input.disks;
    let settle = input.phases.settle.to_std();
    input.misbehaving.add_offers(&mut plan);
    let plan = &plan;
    let ips: Vec<IpAddr> = (0..plan.nodes.len()).map(ip).collect();
    let addresses: Vec<Vec<String>> = plan
        .nodes
        .iter()
        .zip(&ips)
        .map(|(node, ip)| if node.dials_only { Vec::new() } else { vec![format!("/ip4/{ip}/tcp/{PORT}")] })
        .collect();
    let created = membership::create_nodes(plan, &addresses, Time(START_MS), rng)?;
    let keys = domains(plan, &created)?;
    let catalogues: Vec<String> = plan
        .nodes
        .iter()
        .zip(created.iter().zip(&addresses))
        .filter(|(node, (_, addresses))| node.role == Role::Catalogue && !addresses.is_empty())
        .map(|(_, (created, addresses))| format!("{}/p2p/{}", addresses[0], created.id()))
        .collect();
    let first = |domain: u32| {
        let mut nodes = plan.nodes.iter().enumerate();
        nodes.find(|(_, node)| node.domain == domain && node.role == Role::Supernode).map(|(number, _)| number)
    };
    let partnerships: Vec<_> = plan
        .partners
        .iter()
        .filter_map(|&(left, right)| {
            let name = |domain: u32| plan.domains[domain as usize].name.clone();
            Some((first(left)?, first(right)?, Partnership::new(name(left), name(right))))
        })
        .collect();

    let watch = || Watch::new(&input.misbehaving, plan, |node| created[node as usize].signer.id());
    let witness = (!input.misbehaving.is_empty()).then(|| Arc::new(Witness::new(watch(), input)));

    let mut machines = Vec::new();
    for (number, (created, node)) in created.into_iter().zip(&plan.nodes).enumerate() {
        let settings = &plan.domains[node.domain as usize].config;
        let mut config = Config {
            role: node.role,
            listen: addresses[number].clone(),
            announce: !node.dials_only,
            mdns: false,
            offer: node.offers.clone(),
            orchestrator: settings.orchestrator.clone(),
            rear: settings.rear.clone(),
            discovery: settings.discovery.clone(),
            contract: settings.contract.clone(),
            network: settings.network.clone(),
            vfabric: settings.vfabric.clone(),
            federation: settings.federation.clone(),
            ..Config::default()
        };
        if node.role == Role::Supernode {
            let addresses = catalogues.iter().map(|address| address.parse());
            config.federation.catalogues =
                addresses.collect::<Result<_, _>>().map_err(|error| anyhow::anyhow!("{error}"))?;
        }
        let intents = intents_of(plan, number, settle);
        let components = ComponentStore::default();
        if !intents.is_empty() {
            components.put(COMPONENT.to_vec());
        }
        let identity = Identity { signer: created.signer.clone(), domain: keys[node.domain as usize], role: node.role };
        let node_number = u32::try_from(number).context("there are too many nodes")?;
        machines.push(Arc::new(Machine {
            number: node_number,
            misbehaviour: input.misbehaving.of(node_number).unwrap_or_default().to_vec(),
            witness: witness.clone(),
            name: node.name.clone(),
            ip: ips[number],
            secret: created.secret,
            identity,
            config,
            disk: Disk::new(created.rows.clone(), disks.sync, rng.fork()),
            membership: created.rows,
            signer: created.signer,
            components: Arc::new(components),
            clock_offset_ms: Arc::new(AtomicI64::new(0)),
            random_seed: rng.bytes(),
            intents,
            invites: partnerships
                .iter()
                .filter(|(from, _, _)| *from == number)
                .map(|partnership| Arc::clone(&partnership.2))
                .collect(),
            accepts: partnerships
                .iter()
                .filter(|(_, to, _)| *to == number)
                .map(|partnership| Arc::clone(&partnership.2))
                .collect(),
            trace: trace.for_machine(&node.name),
            state: Mutex::default(),
            events: Arc::clone(events),
        }));
    }
    Ok(machines)
}

/// Returns the key of each domain.
fn domains(plan: &Plan, created: &[membership::InitialNode]) -> anyhow::Result<Vec<DomainKey>> {
    let mut keys: BTreeMap<u32, DomainKey> = BTreeMap::new();
    for (node, created) in plan.nodes.iter().zip(created) {
        keys.entry(node.domain).or_insert(created.domain);
    }
    let of = |domain: usize| keys.get(&u32::try_from(domain).ok()?).copied();
    (0..plan.domains.len()).map(|domain| of(domain).context("a domain has no nodes")).collect()
}

/// Returns the intents that a node receives.
fn intents_of(plan: &Plan, node: usize, settle: Duration) -> Vec<PlannedIntent> {
    let here = plan.arrivals.iter().filter(|arrival| arrival.node as usize == node);
    here.map(|arrival| {
        let number = arrival.number;
        let home = &plan.domains[plan.nodes[node].domain as usize].name;
        let name = format!("intent-{number}");
        let intent = arrival.intent_for(&name, home, Digest::of(COMPONENT), COMPONENT.len() as u64);
        let at = settle + arrival.at.to_std();
        let until = (at + arrival.lives.to_std()).min(settle + plan.length.to_std());
        let outcome = IntentOutcome {
            number,
            node: plan.nodes[node].name.clone(),
            taken: false,
            reason: None,
            ran_at_ms: None,
            story: None,
            page: None,
            phase: None,
            lives: until.saturating_sub(at),
            deleted: false,
        };
        let id = IntentId::derive("stack", &[&number.to_le_bytes()]);
        PlannedIntent { at, until, id, intent, outcome: Arc::new(Mutex::new(outcome)) }
    })
    .collect()
}

fn ip(number: usize) -> IpAddr {
    let number = u32::try_from(number).unwrap_or(u32::MAX - 0x0a00_0001);
    IpAddr::V4(Ipv4Addr::from_bits(0x0a00_0001 + number))
}

fn tally(intents: &[IntentOutcome]) -> Tally {
    let count =
        |matches: &dyn Fn(&IntentOutcome) -> bool| intents.iter().filter(|intent| matches(intent)).count() as u64;
    let ran = |intent: &IntentOutcome| intent.ran_at_ms.is_some();
    Tally {
        total: intents.len() as u64,
        running: count(&ran),
        refused: count(&|intent| !ran(intent) && intent.reason.is_some()),
        failed: count(&|intent| !ran(intent) && intent.reason.is_none()),
    }
}
