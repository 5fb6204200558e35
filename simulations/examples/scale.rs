//! Measures how the cost of intents, and the cost of idle nodes, grow with the number of nodes and domains.
//!
//! `cargo run --release -p simulations --example scale -- [FILE] [--only NAME]… [--most-nodes N] [--most-domains N]
//! [--least N] [--seeds N] [--patience S]`
//!
//! The parts are `default`, `few`, `with`, `without` and `sparse`; each figure is the mean over the seeds. Each world
//! runs in its own process, started with `--world …`, so that its memory can be measured. Each runs twice, with and
//! without intents: the difference is the cost of intents. There is no auditor, so that the figures are those of the
//! agents.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::cast_precision_loss)]

use std::{cell::RefCell, fmt::Write as _, fs, process::Command, rc::Rc};

use kernel::Span;
use serde_json::{Value, json};
use simulations::{
    measure::Meter,
    plan::{Plan, Trim},
    scenario::Scenario,
    search::Stopwatch,
    world::World,
};

/// Seconds during which intents arrive; afterwards there are quiet seconds, in which the remaining capacity is
/// released.
const LENGTH: u64 = 120;
const QUIET: u64 = 30;
/// Intents per second.
const RATE: f64 = 2.0;
/// Memory limit of a world, in KiB.
const MEMORY: u64 = 12 << 20;
/// Default limit for a world's processor time, in seconds; the sweep ends when the next larger world would probably
/// exceed it.
const PATIENCE: f64 = 60.0;
/// Default number of seeds for each world.
const SEEDS: u64 = 3;

/// A world to measure.
#[derive(Debug, Clone, Copy, PartialEq)]
struct Size {
    domains: u32,
    /// Nodes in each domain.
    nodes: u32,
    digests: bool,
    /// Whether each node keeps only a few connections, instead of the default number.
    few: bool,
    /// The least number of partners of each domain; 0 for all other domains.
    partners: u32,
    load: bool,
    seed: u64,
}

impl Size {
    /// Returns the scenario.
    ///
    /// With one domain, half of the nodes offer capacity, and intents arrive at the others, so that each has to find
    /// another node. With several domains, one in four has large machines, and the intents of all others fit only
    /// there.
    fn scenario(self) -> Scenario {
        let Self { domains, nodes, digests, few, partners, load, seed: _ } = self;
        let mut text = format!(
            "# A world of some size.\nlength = \"{LENGTH}s\"\nquiet = \"{QUIET}s\"\nsigning = \"cheap\"\nwire = \"values\"\n"
        );
        if domains > 1 {
            let all = partners == 0 || partners >= domains;
            let partners_text = if all { "\"all\"".to_owned() } else { format!("{{ drawn = {partners} }}") };
            let _ = writeln!(text, "partners = {partners_text}");
        }
        let _ = writeln!(text, "[settings]\ndiscovery = {{ digests = {digests} }}");
        // All nodes join at once, which needs more invitations than an issuer allows by default. The largest worlds
        // also exceed the default limits for members and partners.
        let few = if few { ", keep-connected = 4, peers = 4" } else { "" };
        let _ = writeln!(
            text,
            "federation = {{ tokens = 200000, members = 200000, partners = 4096, invitations = 4096{few} }}"
        );
        let members = nodes - 1;
        let mut domain = |name: &str, count: u32, cpu: &str, memory: &str| {
            let _ = writeln!(
                text,
                "[[domains]]\nname = \"{name}\"\ncount = {count}\nnodes = {members}\noffering = 0.5\ncpu = \"{cpu}\"\nmemory = \"{memory}\""
            );
        };
        if domains == 1 {
            domain("one", 1, "16", "64Gi");
        } else {
            let large = domains.div_ceil(4);
            domain("large", large, "64", "256Gi");
            domain("small", domains - large, "1", "1Gi");
        }
        if load {
            let (from, cpu) = if domains == 1 { ("", "200m") } else { ("from = \"small\"\n", "1500m") };
            let _ = writeln!(
                text,
                "[[load]]\nper-second = {RATE:.1}\n{from}cpu = \"{cpu}\"\nmemory = \"64Mi\"\nterm = \"5m\"\nlives = \"20s\""
            );
        }
        Scenario::read("scale", &text).unwrap_or_else(|error| panic!("{error}\n{text}"))
    }

    fn plan(self, scenario: &Scenario) -> Plan {
        let mut plan = Plan::new(scenario, self.seed, &Trim::default()).unwrap();
        // Intents go to nodes without offers: a node with free capacity of its own asks no other.
        let poor = |plan: &Plan, domain| {
            let nodes = (0..).zip(&plan.nodes);
            let poor = nodes.filter(|(_, node)| {
                node.domain == domain && node.offers.is_empty() && node.role == rear_proto::membership::Role::Node
            });
            poor.map(|(at, _)| at).collect::<Vec<u32>>()
        };
        let by_domain: Vec<Vec<u32>> = (0..plan.domains.len() as u32).map(|domain| poor(&plan, domain)).collect();
        for (arrival, number) in plan.arrivals.iter_mut().zip(0usize..) {
            let domain = plan.nodes[arrival.node as usize].domain as usize;
            if let Some(node) = by_domain[domain].get(number * 7919 % by_domain[domain].len().max(1)) {
                arrival.node = *node;
            }
        }
        plan
    }
}

/// Runs a world in this process, and returns its figures.
fn world(size: Size) -> Value {
    let scenario = size.scenario();
    let empty = memory("VmRSS");
    let wall = Stopwatch::start();
    let before = processor();
    let mut world = World::new(&scenario, size.plan(&scenario), size.seed).unwrap();
    let meter = Rc::new(RefCell::new(Meter::new(world.plan())));
    world.add_observer(Box::new(Rc::clone(&meter)));
    while world.run(world.begun(), u64::MAX) {}
    let setup_time = processor();
    let events = world.events();
    let until = world.begun() + Span::secs(LENGTH + QUIET);
    while world.run(until, u64::MAX) {}
    let took = processor() - setup_time;
    let (tally, measures) = meter.borrow_mut().finish(&world);
    let (messages, bytes) =
        measures.messages.values().fold((0, 0), |(n, sum), (count, bytes)| (n + count, sum + bytes));
    // Idle figures are from the second half of the run, long after the nodes have connected.
    let half = measures.series["messages"].len() / 2;
    let late = |name: &str| measures.series[name][half..].iter().sum::<f64>();
    let late_s = (measures.series["messages"].len() - half) as f64 * measures.bucket.0 as f64 / 1000.0;
    let all = f64::from(size.domains) * f64::from(size.nodes);
    json!({
        "intents": tally.total, "ran": tally.running, "refused": tally.refused, "failed": tally.failed,
        "messages": messages, "bytes": bytes,
        "lists": measures.messages.get("LIST_FLAVOURS").map_or(0, |count| count.0),
        "byName": measures.messages,
        "p50": measures.to_running().p50.map(|span| span.0), "p99": measures.to_running().p99.map(|span| span.0),
        "idleMessages": late("messages") / late_s / all, "idleBytes": late("bytes") / late_s / all,
        "events": world.events() - events, "cpu": took, "making": setup_time - before, "wall": wall.elapsed().as_secs_f64(),
        "rss": memory("VmRSS").saturating_sub(empty), "peak": memory("VmHWM").saturating_sub(empty),
        "violations": world.violations().len(),
    })
}

/// Returns the processor time of this thread in seconds; unlike wall time, it does not depend on other processes.
fn processor() -> f64 {
    let text = fs::read_to_string("/proc/thread-self/schedstat").unwrap_or_default();
    text.split(' ').next().and_then(|number| number.parse::<f64>().ok()).unwrap_or(0.0) / 1e9
}

/// Returns a figure of this process's memory, in KiB.
fn memory(name: &str) -> u64 {
    let text = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
    line.and_then(|line| line.trim().trim_end_matches(" kB").parse().ok()).unwrap_or(0)
}

/// Runs a world in its own process; returns the last line of its error output if it fails.
fn run_in_process(size: Size) -> Result<Value, String> {
    let Size { domains, nodes, digests, few, partners, load, seed } = size;
    let me = std::env::current_exe().unwrap();
    let call =
        format!("ulimit -v {MEMORY}; exec \"$0\" --world {domains} {nodes} {digests} {few} {partners} {load} {seed}");
    let out = Command::new("sh").arg("-c").arg(call).arg(me).output().unwrap();
    if !out.status.success() {
        let error = String::from_utf8_lossy(&out.stderr).lines().last().unwrap_or("nothing").to_owned();
        return Err(error);
    }
    serde_json::from_slice(&out.stdout).map_err(|error| error.to_string())
}

/// Runs a world with each seed, and returns the mean of each figure.
fn with_seeds(size: Size, seeds: u64) -> Result<Value, String> {
    let runs: Vec<Value> = (1..=seeds).map(|seed| run_in_process(Size { seed, ..size })).collect::<Result<_, _>>()?;
    let names: Vec<String> = runs[0].as_object().unwrap().keys().cloned().collect();
    let mean = |name: &str| {
        let known: Vec<f64> = runs.iter().filter_map(|run| run[name].as_f64()).collect();
        (!known.is_empty()).then(|| known.iter().sum::<f64>() / known.len() as f64)
    };
    Ok(names.into_iter().filter_map(|name| mean(&name).map(|mean| (name, json!(mean)))).collect())
}

/// A world with and without intents.
#[derive(Debug, Clone)]
struct Pair {
    x: f64,
    all: f64,
    loaded: Value,
    idle: Value,
}

impl Pair {
    /// Returns the difference of a figure with and without intents, per intent.
    fn per_intent(&self, name: &str) -> f64 {
        let of = |value: &Value| value[name].as_f64().unwrap_or(0.0);
        (of(&self.loaded) - of(&self.idle)) / of_intents(&self.loaded)
    }
}

fn of_intents(value: &Value) -> f64 {
    value["intents"].as_f64().unwrap_or(0.0).max(1.0)
}

/// Runs worlds of growing size, until one exceeds a limit.
fn sweep(sizes: &[u32], size: &dyn Fn(u32) -> Size, limits: (u64, f64), remarks: &mut String) -> Vec<Pair> {
    let (seeds, patience) = limits;
    let mut pairs: Vec<Pair> = Vec::new();
    for &x in sizes {
        let with = Size { load: true, ..size(x) };
        // Extrapolates the cost from the last two worlds.
        if let [.., a, b] = pairs.as_slice() {
            let cost = |pair: &Pair| {
                pair.loaded["cpu"].as_f64().unwrap_or(0.0) + pair.loaded["making"].as_f64().unwrap_or(0.0)
            };
            let steps = (f64::from(x) / b.x).ln() / (b.x / a.x).ln();
            let likely = cost(b) * (cost(b) / cost(a).max(1e-3)).powf(steps);
            if likely > patience {
                let _ =
                    writeln!(remarks, "- {with:?}: skipped, as it would need about {likely:.0} s of processor time.");
                break;
            }
        }
        eprintln!("{with:?}");
        let idle = || with_seeds(Size { load: false, ..with }, seeds);
        let both = with_seeds(with, seeds).and_then(|loaded| Ok((loaded, idle()?)));
        let both = both.and_then(|both| match both.0["intents"].as_f64() {
            Some(intents) if intents > 0.0 => Ok(both),
            _ => Err("no intent arrived; the nodes did not connect in time".to_owned()),
        });
        match both {
            Ok((loaded, idle)) => {
                eprintln!("  {loaded}\n  {idle}");
                pairs.push(Pair { x: x.into(), all: f64::from(with.domains) * f64::from(with.nodes), loaded, idle });
            }
            Err(error) => {
                let _ = writeln!(remarks, "- {with:?}: {error}");
                break;
            }
        }
    }
    pairs
}

/// Fits a power law `a · x^b` by least squares of the logarithms; returns `a`, `b` and R².
fn fit(points: impl Iterator<Item = (f64, f64)>) -> Option<(f64, f64, f64)> {
    let points: Vec<_> = points.filter(|(x, y)| *x > 0.0 && *y > 0.0).map(|(x, y)| (x.ln(), y.ln())).collect();
    let n = points.len() as f64;
    if points.len() < 3 {
        return None;
    }
    let mx = points.iter().map(|point| point.0).sum::<f64>() / n;
    let my = points.iter().map(|point| point.1).sum::<f64>() / n;
    let sxx: f64 = points.iter().map(|(x, _)| (x - mx).powi(2)).sum();
    let sxy: f64 = points.iter().map(|(x, y)| (x - mx) * (y - my)).sum();
    let syy: f64 = points.iter().map(|(_, y)| (y - my).powi(2)).sum();
    let b = sxy / sxx;
    let r2 = if syy > 0.0 { sxy * sxy / (sxx * syy) } else { 1.0 };
    Some(((my - b * mx).exp(), b, r2))
}

/// A column of the tables: its heading, and its value for a world.
type Column = (&'static str, fn(&Pair) -> f64);

const COLUMNS: &[Column] = &[
    ("messages per intent", |row| row.per_intent("messages")),
    ("bytes per intent", |row| row.per_intent("bytes")),
    ("LIST per intent", |row| row.per_intent("lists")),
    ("processor per intent, µs", |row| row.per_intent("cpu") * 1e6),
    ("p50, ms", |row| row.loaded["p50"].as_f64().unwrap_or(0.0)),
    ("p99, ms", |row| row.loaded["p99"].as_f64().unwrap_or(0.0)),
    ("idle messages per node and minute", |row| row.idle["idleMessages"].as_f64().unwrap_or(0.0) * 60.0),
    ("idle bytes per node and minute", |row| row.idle["idleBytes"].as_f64().unwrap_or(0.0) * 60.0),
    ("idle processor per node and hour, ms", |row| {
        row.idle["cpu"].as_f64().unwrap_or(0.0) * 1000.0 / row.all * 3600.0 / (LENGTH + QUIET) as f64
    }),
    ("memory per node, KiB", |row| row.idle["rss"].as_f64().unwrap_or(0.0) / row.all),
    ("making it, s", |row| row.idle["making"].as_f64().unwrap_or(0.0)),
    ("intents that ran, %", |row| 100.0 * row.loaded["ran"].as_f64().unwrap_or(0.0) / of_intents(&row.loaded)),
];

fn table(first: &str, pairs: &[Pair]) -> String {
    let mut text = format!("| {first} |");
    COLUMNS.iter().for_each(|(name, _)| text.push_str(&format!(" {name} |")));
    text.push_str("\n|---:|");
    COLUMNS.iter().for_each(|_| text.push_str("---:|"));
    text.push('\n');
    for pair in pairs {
        let _ = write!(text, "| {} |", pair.x);
        COLUMNS.iter().for_each(|(_, of)| text.push_str(&format!(" {} |", short(of(pair)))));
        text.push('\n');
    }
    text.push_str("\n| figure | fitted | R² |\n|---|---|---:|\n");
    for (name, of) in COLUMNS {
        if let Some((a, b, r2)) = fit(pairs.iter().map(|pair| (pair.x, of(pair)))) {
            let _ = writeln!(text, "| {name} | {} · n^{b:.2} | {r2:.3} |", short(a));
        }
    }
    text
}

fn short(value: f64) -> String {
    match value.abs() {
        number if number >= 100.0 => format!("{value:.0}"),
        number if number >= 10.0 => format!("{value:.1}"),
        number if number >= 1.0 || number == 0.0 => format!("{value:.2}"),
        _ => format!("{value:.3}"),
    }
}

fn main() {
    let args: Vec<String> = std::env::args().skip(1).collect();
    if let [flag, domains, nodes, digests, few, partners, load, seed] = args.as_slice()
        && flag == "--world"
    {
        let size = Size {
            domains: domains.parse().unwrap(),
            nodes: nodes.parse().unwrap(),
            digests: digests.parse().unwrap(),
            few: few.parse().unwrap(),
            partners: partners.parse().unwrap(),
            load: load.parse().unwrap(),
            seed: seed.parse().unwrap(),
        };
        println!("{}", world(size));
        return;
    }
    let given = |flag: &str| args.iter().position(|arg| arg == flag).and_then(|at| args.get(at + 1));
    let most = |flag: &str, usual: u32| given(flag).map_or(usual, |value| value.parse().unwrap());
    let limits = (
        given("--seeds").map_or(SEEDS, |value| value.parse().unwrap()),
        given("--patience").map_or(PATIENCE, |value| value.parse().unwrap()),
    );
    let parts: Vec<&str> = args.windows(2).filter(|two| two[0] == "--only").map(|two| two[1].as_str()).collect();
    let nodes = [10, 30, 100, 300, 1000, 3000, 10_000, 30_000, 100_000];
    let domains = [3, 10, 30, 100, 300, 1000];
    let size = Size { domains: 1, nodes: 5, digests: true, few: false, partners: 0, load: true, seed: 1 };
    let of_nodes = |few| move |nodes| Size { nodes, few, ..size };
    let of_domains = |digests, partners| move |domains| Size { domains, digests, partners, ..size };
    let least = most("--least", 1);
    let most_nodes = most("--most-nodes", 100_000);
    let most_domains = most("--most-domains", 1000);
    let mut remarks = String::new();
    let mut text = String::new();
    let mut part = |name: &str, title: &str, first: &str, sizes: &[u32], most: u32, of: &dyn Fn(u32) -> Size| {
        if !parts.is_empty() && !parts.contains(&name) {
            return;
        }
        let sizes: Vec<u32> = sizes.iter().copied().filter(|size| (least..=most).contains(size)).collect();
        let pairs = sweep(&sizes, of, limits, &mut remarks);
        let _ = writeln!(text, "## {title}\n\n{}", table(first, &pairs));
    };
    part("default", "By nodes, in one domain", "nodes", &nodes, most_nodes, &of_nodes(false));
    part("few", "By nodes, in one domain, each with few connections", "nodes", &nodes, most_nodes, &of_nodes(true));
    part("with", "By domains, all partners, with digests", "domains", &domains, most_domains, &of_domains(true, 0));
    part(
        "without",
        "By domains, all partners, without digests",
        "domains",
        &domains,
        most_domains,
        &of_domains(false, 0),
    );
    part(
        "sparse",
        "By domains, each with 16 partners or a few more",
        "domains",
        &domains,
        most_domains,
        &of_domains(true, 16),
    );
    let remarks = if remarks.is_empty() { "All worlds were measured.\n" } else { &remarks };
    let _ = write!(text, "## Not measured\n\n{remarks}");
    println!("{text}");
    if let Some(file) = args.first().filter(|arg| !arg.starts_with("--")) {
        fs::write(file, text).unwrap();
    }
}
