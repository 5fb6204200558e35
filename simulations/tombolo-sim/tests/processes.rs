//! Runs scenarios with real daemons: the invariants hold while nodes are killed, shut down, suspended or out of disk
//! space, and afterwards.

mod plans;

use std::ops::ControlFlow;

use daemon::api::schema::{
    Allocation, AllocationKind, AllocationStatus, Amounts, Contract, ContractState, Rate, Router,
};
use kernel::{AllocationId, ContractId, Digest, FlavourId, NodeId, Rng, Span, Time};
use plans::{acts, arrivals, domain, exposing, fast, node};
use rear_proto::membership::Role;
use simulations::{
    plan::{FaultAct, Plan, Trim},
    scenario::{Placement, Scenario},
};
use tombolo_sim::processes::{Processes, RunResult};

/// A domain with a supernode and three nodes, two of which make offers; a fault hits each of them.
fn small_city(seed: u64) -> Plan {
    let mut rng = Rng::from_number(seed);
    let length = Span::secs(18);
    let from = |rng: &mut Rng, at: u64| at + rng.below(1500);
    let lasts = |rng: &mut Rng| Span(500 + rng.below(2500));
    let faults = vec![
        (from(&mut rng, 2000), FaultAct::Crash { node: 1, back_after: lasts(&mut rng) }),
        (from(&mut rng, 5000), FaultAct::Hold { side: vec![2], lasts: lasts(&mut rng) }),
        (from(&mut rng, 7500), FaultAct::Bounce { node: 3 }),
        (from(&mut rng, 9000), FaultAct::FullDisk { node: 1, lasts: Span::secs(4) }),
        (from(&mut rng, 11_000), FaultAct::Crash { node: 0, back_after: lasts(&mut rng) }),
        (from(&mut rng, 14_000), FaultAct::Crash { node: 2, back_after: lasts(&mut rng) }),
    ];
    Plan {
        domains: vec![domain("city", fast())],
        nodes: vec![
            node("city/s1", 0, Role::Supernode, 0),
            node("city/1", 0, Role::Node, 2),
            node("city/2", 0, Role::Node, 2),
            node("city/3", 0, Role::Node, 0),
        ],
        partners: Vec::new(),
        arrivals: arrivals(&mut rng, &[0, 2, 3], 500, length, Placement::Anywhere),
        acts: acts(faults),
        length,
    }
}

/// Two partner domains; the provider's supernode is killed and restarted, then the borrower's.
fn two_domains(seed: u64) -> Plan {
    let mut rng = Rng::from_number(seed);
    let length = Span::secs(15);
    let from = |rng: &mut Rng, at: u64| at + rng.below(1500);
    let faults = vec![
        (from(&mut rng, 3000), FaultAct::Crash { node: 2, back_after: Span(500 + rng.below(3000)) }),
        (from(&mut rng, 9000), FaultAct::Crash { node: 0, back_after: Span(500 + rng.below(2000)) }),
    ];
    Plan {
        domains: vec![domain("alpha", fast()), domain("beta", exposing())],
        nodes: vec![
            node("alpha/s1", 0, Role::Supernode, 0),
            node("alpha/1", 0, Role::Node, 0),
            node("beta/s1", 1, Role::Supernode, 0),
            node("beta/1", 1, Role::Node, 4),
        ],
        partners: vec![(0, 1)],
        arrivals: arrivals(&mut rng, &[1], 600, length, Placement::Abroad),
        acts: acts(faults),
        length,
    }
}

async fn run_plan(processes: Processes, name: &str, seed: u64, plan: &Plan) -> RunResult {
    let mut watch = |_| ControlFlow::Continue(());
    let result = processes.run(name, seed, plan, &mut watch).await.unwrap();
    eprintln!("{name} {seed}: {}", serde_json::to_string(&result.outcome).unwrap());
    eprintln!("not run: {:?}; not as planned: {:?}", result.outcome.measures.refusals, result.left_out);
    result
}

fn processes() -> Processes {
    Processes::of(crate::tombolo()).release_within(Span::secs(90))
}

/// Runs a plan, and checks that all invariants held and that some intents ran.
async fn check_plan(name: &str, seed: u64, plan: &Plan) {
    let RunResult { outcome, left_out } = run_plan(processes().keeping_data(), name, seed, plan).await;
    assert!(outcome.violations.is_empty(), "{name}, seed {seed}: {:#?}\n{left_out:?}", outcome.violations);
    assert!(outcome.intents.running > 0, "{name}, seed {seed}: {:?}", outcome.intents);
    assert_eq!(outcome.intents.total, plan.arrivals.len() as u64);
}

#[tokio::test(flavor = "multi_thread")]
async fn invariants_hold_while_each_node_has_a_fault() {
    for seed in [1, 2] {
        check_plan("small city", seed, &small_city(seed)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn two_partners_hold_while_the_supernodes_between_them_are_killed() {
    for seed in [1, 2] {
        check_plan("two domains", seed, &two_domains(seed)).await;
    }
}

/// Tests the auditor: the daemons work correctly, but the test falsifies their tables.
#[tokio::test(flavor = "multi_thread")]
async fn auditor_finds_falsified_tables() {
    let mut plan = small_city(3);
    plan.acts.clear();
    plan.arrivals.retain(|arrival| arrival.at < Span::secs(3));
    plan.length = Span::secs(4);
    let contract = |bytes: &str| Contract {
        request: None,
        id: ContractId([1; 16]),
        digest: Digest::of(bytes.as_bytes()),
        buyer: NodeId([1; 32]),
        seller: NodeId([2; 32]),
        flavour: FlavourId([1; 16]),
        partition: Amounts::default(),
        price: Rate::from(&"0.1EUR/h".parse().unwrap()),
        start: Time(0),
        end: Time(0),
        ended: None,
        notice: None,
        state: ContractState::Released,
        reason: None,
        backed_by: None,
        role: "consumer".into(),
    };
    let router = Router {
        contract: ContractId([1; 16]),
        backed_by: None,
        towards_borrower: "here".to_owned(),
        towards_provider: "here".to_owned(),
        streams: 0,
        max_streams: None,
        bytes_up: 0,
        bytes_down: 0,
    };
    let lying = processes().release_within(Span::secs(10)).with_filter(move |node, tables| match node {
        // Shows more capacity as available than the allocations leave.
        1 => {
            let taken = tables.flavours.first().map(|flavour| Allocation {
                id: AllocationId([1; 16]),
                kind: AllocationKind::Local,
                status: AllocationStatus::Active,
                contract: None,
                flavour: Some(flavour.id),
                resources: flavour.characteristics.base,
                kept: None,
            });
            tables.flavours.iter_mut().for_each(|flavour| flavour.available = flavour.characteristics.base);
            tables.allocations.extend(taken);
            tables.contracts.push(contract("the bytes that were signed"));
        }
        // Shows the same contract with other signed bytes.
        2 => tables.contracts.push(contract("other bytes")),
        // Shows a virtual router that never ends.
        3 => tables.routers.push(router.clone()),
        _ => {}
    });
    let RunResult { outcome, .. } = run_plan(lying, "lying", 3, &plan).await;
    for (what, nodes) in [
        ("invariant 1", &["city/1"][..]),
        ("invariant 3", &["city/1", "city/3"]),
        ("invariant 4", &["city/1", "city/2"]),
    ] {
        let found: Vec<_> = outcome.violations.iter().filter(|violation| violation.what == what).collect();
        assert!(!found.is_empty(), "{what}: {:#?}", outcome.violations);
        assert!(found.iter().all(|violation| nodes.contains(&violation.node.as_str())), "{found:#?}");
    }
}

/// A scenario file with a fault that processes can't have (a skewed clock), and a share that is not checked here.
const WRITTEN: &str = r#"# A village in which somebody is always away.
length = "14s"
quiet = "90s"

[settings]
contract = { lease = "3s", activate-within = "3s", purchase-within = "2s", capacity-back-within = "3s" }
vfabric = { grace = "500ms" }
rear = { settle = "1s" }
orchestrator = { longest-retry = "2s" }

[[domains]]
name = "village"
supernodes = 1
nodes = 3
offering = 0.7

[[load]]
per-second = 1.0
cpu = "200m..500m"
memory = "64Mi..128Mi"
term = "1m"
lives = "4s..8s"

[[faults]]
kind = "crash"
every = "2s..4s"
lasts = "500ms..2s"

[[faults]]
kind = "withdraw"
at = "3s"
lasts = "5s"

[[faults]]
kind = "skewed-clock"
at = "5s"
by = "1s"
lasts = "2s"

[hold]
running = 0.5
"#;

#[tokio::test(flavor = "multi_thread")]
async fn a_scenario_runs_and_reports_its_omitted_faults() {
    let scenario = Scenario::read("village", WRITTEN).unwrap();
    let mut watch = |_| ControlFlow::Continue(());
    let result = processes().run_scenario(&scenario, 5, &Trim::default(), &mut watch).await.unwrap();
    eprintln!("{}\n{:?}", serde_json::to_string(&result.outcome).unwrap(), result.left_out);
    assert!(result.outcome.violations.is_empty(), "{:#?}", result.outcome.violations);
    assert!(result.outcome.intents.running > 0, "{:?}", result.outcome.intents);
    for sentence in ["skew (1): left out", "hold: success rates"] {
        assert!(result.left_out.iter().any(|line| line.starts_with(sentence)), "{sentence}: {:?}", result.left_out);
    }
}
