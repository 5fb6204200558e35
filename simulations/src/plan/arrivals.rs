//! Draws the intents: their times, nodes and sizes.

use kernel::{Digest, Quantity, Resources, Rng, Span};
use orchestrator::intent::{
    Component, Constraints, Deployment, Image, Intent, KEPT_RUNS, Overlap, Port, Schedule, UsedService, Workload,
};
use rear_proto::{
    Currency, Money, Period,
    membership::Role,
    pod::{Container, Mount, Pod, Volume, VolumeSource},
    price::Rate,
    workload::Restart,
};

use super::{Arrival, NodeNo, full_plan::FullPlan};
use crate::scenario::{Load, Pattern, Placement, Program, Range, Scenario};

/// The component of all intents; its bytes are never run by the simulator.
pub const COMPONENT: &[u8] = b"web";

/// The name of the service that clients use.
pub(super) const SERVICE: &str = "store";

/// The argument of workloads that end by themselves in a simulated world.
const ENDS: &str = "ends";

/// The size of a database's volume.
const DATABASE_BYTES: u64 = 16 << 20;

/// One mebibyte, the unit in which larger amounts of memory are drawn.
const MEBI: u64 = 1 << 20;

/// Draws all intents, sorted by time; node numbers are those of the whole plan.
pub(super) fn draw(scenario: &Scenario, mut rng: Rng, whole: &FullPlan) -> Vec<Arrival> {
    let mut arrivals = Vec::new();
    for load in &scenario.load {
        stream(scenario, load, rng.fork(), whole, &mut arrivals);
    }
    // The sort is stable: of intents at the same time, those of the first load come first.
    arrivals.sort_by_key(|arrival: &Arrival| arrival.at);
    for (number, arrival) in (0..).zip(&mut arrivals) {
        arrival.number = number;
    }
    arrivals
}

/// Draws the intents of one load: a Poisson process by thinning (Lewis and Shedler, 1979).
fn stream(scenario: &Scenario, load: &Load, mut rng: Rng, whole: &FullPlan, arrivals: &mut Vec<Arrival>) {
    let is_borrower = |node: &super::full_plan::FullPlanNode| {
        let domain = &whole.domains[node.domain];
        node.role == Role::Node && load.from.as_ref().is_none_or(|from| scenario.is_named(domain, from))
    };
    let at = (0..).zip(&whole.nodes).filter(|(_, node)| is_borrower(node));
    let borrowers: Vec<NodeNo> = at.map(|(at, _)| at).collect();
    let most = load.per_second * load.pattern.most();
    if borrowers.is_empty() || most <= 0.0 {
        return;
    }
    let end = scenario.length.0 as f64;
    // The times and the intents have separate generators: each intent takes one fork.
    let mut clock = rng.fork();
    let mut at = 0.0;
    let last = if let Pattern::First(count) = load.pattern { arrivals.len() + count as usize } else { usize::MAX };
    while arrivals.len() < last {
        at += exponential(&mut clock) * 1000.0 / most;
        if at >= end {
            return;
        }
        if unit(&mut clock) * load.pattern.most() >= load.pattern.times(at) {
            continue;
        }
        let mut arrival_rng = rng.fork();
        let node = load.pattern.borrower(&mut arrival_rng, &borrowers);
        arrivals.push(Arrival {
            number: 0,
            at: Span::millis(at as u64),
            node,
            replicas: load.replicas.draw(&mut arrival_rng),
            need: Resources {
                cpu: load.cpu.draw(&mut arrival_rng),
                memory: memory(&load.memory, &mut arrival_rng),
                storage: if load.program == Program::Database {
                    Quantity::bytes(DATABASE_BYTES)
                } else {
                    Quantity::ZERO
                },
                ..Resources::default()
            },
            term: load.term.draw(&mut arrival_rng),
            lives: load.lives.draw(&mut arrival_rng),
            ceiling: load.ceiling.map(|ceiling| ceiling.draw(&mut arrival_rng)),
            place: load.place,
            program: load.program,
            away: load.away,
        });
    }
}

/// Returns whether a workload exits with code 0 after a while.
pub(crate) fn ends_by_itself(workload: &Deployment) -> bool {
    match workload.pod() {
        Some(pod) => pod.containers.iter().all(|container| container.args == [ENDS]),
        None => workload.args == [ENDS],
    }
}

/// Returns a pod with a volume that outlives it.
fn database(ends: bool) -> Pod {
    let mount = Mount { volume: "data".to_owned(), path: "/data".to_owned(), sub_path: None, read_only: false };
    let container = Container {
        name: "database".to_owned(),
        image: "database:1".to_owned(),
        args: ends.then(|| ENDS.to_owned()).into_iter().collect(),
        mounts: vec![mount],
        ..Container::default()
    };
    let data = Volume { name: "data".to_owned(), source: VolumeSource::Kept { size: DATABASE_BYTES } };
    Pod { volumes: vec![data], ..Pod::single(container) }
}

/// Draws an amount of memory, in whole mebibytes if the least amount is at least one.
fn memory(range: &Range<Quantity>, rng: &mut Rng) -> Quantity {
    let least = range.least.to_units();
    let most = range.most.to_units();
    if least < MEBI {
        return range.draw(rng);
    }
    Quantity::bytes(Range { least: least / MEBI, most: most / MEBI }.draw(rng).saturating_mul(MEBI))
}

impl Pattern {
    /// Returns the factor by which the rate differs from the usual one at this time, in milliseconds.
    fn times(&self, at: f64) -> f64 {
        match *self {
            Self::Steady | Self::Hotspot { .. } | Self::First(_) => 1.0,
            Self::Burst { at: from, lasts, times } => {
                let is_on = at >= from.0 as f64 && at < from.plus(lasts).0 as f64;
                if is_on { times } else { 1.0 }
            }
            Self::Diurnal { day } => {
                // From midnight: a smooth step up to noon and down again, with a mean of a half. Unlike a cosine, it
                // has the same bits on every machine.
                let day = day.0.max(1) as f64;
                let light = 1.0 - (2.0 * (at % day) / day - 1.0).abs();
                2.0 * light * light * (3.0 - 2.0 * light)
            }
        }
    }

    /// Draws the node to which an intent is submitted.
    fn borrower(&self, rng: &mut Rng, borrowers: &[NodeNo]) -> NodeNo {
        let all = borrowers.len() as u64;
        let index = match *self {
            Self::Hotspot { share } if unit(rng) < share => {
                // The first of each hundred nodes, so that worlds with fewer nodes have a hotspot too.
                100 * rng.below(all.div_ceil(100))
            }
            Self::Steady | Self::Burst { .. } | Self::Hotspot { .. } | Self::Diurnal { .. } | Self::First(_) => {
                rng.below(all)
            }
        };
        usize::try_from(index).ok().and_then(|at| borrowers.get(at)).copied().unwrap_or(0)
    }
}

/// Draws a number in the range from 0 to 1, excluding 1.
fn unit(rng: &mut Rng) -> f64 {
    // A float has a precision of 53 bits.
    (rng.number() >> 11) as f64 / (1u64 << 53) as f64
}

/// Draws an exponentially distributed waiting time with a mean of 1, using comparisons only (von Neumann, 1951): the
/// last bit of a logarithm differs between machines.
fn exponential(rng: &mut Rng) -> f64 {
    let mut whole = 0.0;
    loop {
        let first = rng.number() >> 11;
        let mut last = first;
        let mut run = 1u32;
        loop {
            let next = rng.number() >> 11;
            if next >= last {
                break;
            }
            (last, run) = (next, run + 1);
        }
        if run % 2 == 1 {
            return whole + first as f64 / (1u64 << 53) as f64;
        }
        whole += 1.0;
    }
}

impl Arrival {
    /// Returns whether its user deletes its data, too, as for one database in five.
    pub(crate) fn is_deleted_with_data(&self) -> bool {
        self.program == Program::Database && self.number % 5 == 4
    }

    /// Returns the intent under a name that is valid for users; `home` is the name of its node's domain.
    pub fn intent(&self, name: &str, home: &str) -> Intent {
        self.intent_for(name, home, Digest::of(COMPONENT), COMPONENT.len() as u64)
    }

    /// Returns the same intent with another component of this digest and size.
    pub fn intent_for(&self, name: &str, home: &str, digest: Digest, size: u64) -> Intent {
        let home = || vec![home.to_owned()];
        let (domains, not_domains) = match self.place {
            Placement::Anywhere => (Vec::new(), Vec::new()),
            Placement::Home => (home(), Vec::new()),
            Placement::Abroad => (Vec::new(), home()),
        };
        // One database in four exits with code 0: in turn as a server that shuts down, and as a job without ports.
        let ends = self.number % 4 == 3;
        let is_job = self.number % 8 == 7;
        let image = match self.program {
            Program::Page | Program::Job | Program::Schedule | Program::Client | Program::Tasks(_) => {
                Image::Wasm { digest, size, mounts: Default::default() }
            }
            Program::Database => Image::Pod(Box::new(database(ends))),
        };
        let mut workload = Workload::new(name, image, self.need);
        match self.program {
            Program::Job => workload.restart = Restart::Never,
            Program::Schedule => workload.args = vec![ENDS.to_owned()],
            Program::Tasks(_) => {}
            Program::Database if is_job => workload.restart = Restart::OnFailure,
            Program::Database if ends => {
                (workload.restart, workload.ports) = (Restart::OnFailure, vec![Port::tcp("http", 80)])
            }
            Program::Page | Program::Database | Program::Client => {
                workload.ports = vec![Port::tcp("http", 80)];
            }
        }
        let ceiling = |micros| Rate { amount: Money(micros), currency: Currency::EUR, period: Period::Hour };
        let replicas = u16::try_from(self.replicas).unwrap_or(u16::MAX);
        let mut intent = Intent {
            place: Constraints { domains, not_domains, ..Constraints::default() },
            ceiling: self.ceiling.map(ceiling),
            term: self.term,
            away: Some(self.away),
            ..Intent::new(name, vec![Component::new(workload, replicas)])
        };
        match self.program {
            Program::Schedule => intent.schedules = vec![each_minute(name, std::mem::take(&mut intent.workloads))],
            Program::Client => {
                intent.uses =
                    vec![UsedService { name: SERVICE.to_owned(), service: SERVICE.to_owned(), ceiling: None }];
            }
            Program::Tasks(tasks) => tasks.apply_to(&mut intent),
            Program::Page | Program::Database | Program::Job => {}
        }
        intent
    }
}

fn each_minute(name: &str, workloads: Vec<Component>) -> Schedule {
    Schedule {
        name: name.to_owned(),
        times: "* * * * *".to_owned(),
        time_zone: None,
        workloads,
        overlap: Overlap::Forbid,
        start_within: None,
        keep_succeeded: KEPT_RUNS.0,
        keep_failed: KEPT_RUNS.1,
        suspended: false,
    }
}
