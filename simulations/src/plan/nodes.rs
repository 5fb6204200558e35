//! Creates domains and their nodes, with their offers and partners.

use std::collections::BTreeSet;

use discovery::config::Expose;
use kernel::{Quantity, Resource, Resources, Rng, Span};
use orchestrator::intent::Ability;
use rear::offer::Offer;
use rear_proto::{
    Currency, Kind, Money, Period, Policies, Price, Properties,
    flavour::{K8Slice, Partitionable},
    tasks::WORKERS,
};

use super::{
    DomainNo, DomainPlan, NodePlan,
    arrivals::SERVICE,
    full_plan::{FullPlan, distinct},
    trim::KeptParts,
};
use crate::scenario::{DomainName, DomainSpec, Partners, Program, Range, Scenario, node_suffix};

/// The least part of an offer, and the step for larger parts.
const STEP_CPU: u64 = 100;
const STEP_MEMORY: u64 = 16 << 20;
/// The most workloads on a node: more than its processor and memory can hold.
const PODS: u64 = 100;
/// The storage of a node in a world with databases or workers: enough for a few of them.
const STORAGE: u64 = 64 << 20;

/// Creates the domains that the trim keeps.
pub(super) fn domains(scenario: &Scenario, whole: &FullPlan, kept: &KeptParts) -> Vec<DomainPlan> {
    let make = |domain: &DomainName| {
        let of = &scenario.domains[domain.kind];
        let mut config = scenario.settings.clone();
        config.discovery.margin = of.margin;
        config.vfabric.runtimes.extend(further_runtimes(scenario));
        if of.exposes {
            let rule = Expose { partners: vec!["*".to_owned()], what: Default::default(), resale: of.resells };
            config.discovery.expose.push(rule);
        } else if of.lends() {
            // Its borrowers' data becomes overdue even if the scenario shortens the time.
            config.rear.overdue = Some(true);
        }
        DomainPlan { name: domain.name.clone(), config }
    };
    kept.domains.iter().map(|domain| make(&whole.domains[*domain])).collect()
}

/// Creates the nodes that the trim keeps. Each has its own random generator.
pub(super) fn make(scenario: &Scenario, mut rng: Rng, whole: &FullPlan, kept: &KeptParts) -> Vec<NodePlan> {
    let mut nodes = Vec::with_capacity(kept.count);
    for (at, node) in whole.nodes.iter().enumerate() {
        let mut node_rng = rng.fork();
        if kept.node(at).is_none() {
            continue;
        }
        let domain = &whole.domains[node.domain];
        let of = &scenario.domains[domain.kind];
        nodes.push(NodePlan {
            name: format!("{}/{}", domain.name, node_suffix(node.role, node.number)),
            domain: kept.domain(node.domain).unwrap_or(0),
            role: node.role,
            dials_only: node.dials_only,
            offers: if node.offers { offers(scenario, of, &mut node_rng) } else { Vec::new() },
        });
    }
    nodes
}

/// Draws a node's offers: its machine, and a service in a world with clients.
fn offers(scenario: &Scenario, of: &DomainSpec, rng: &mut Rng) -> Vec<Offer> {
    let has_clients = scenario.load.iter().any(|load| load.program == Program::Client);
    [offer(scenario, of, rng)].into_iter().chain(has_clients.then(service).flatten()).collect()
}

fn service() -> Option<Offer> {
    let text = format!(
        r#"name = "{SERVICE}"
kind = "Service"
characteristics = {{ name = "{SERVICE}", seats = {PODS} }}
price = {{ amount = 0.01, currency = "EUR" }}
endpoints = [{{ name = "main", port = 5432, to = "127.0.0.1:9" }}]"#
    );
    toml::from_str(&text).ok()
}

/// Draws a node's offer, divisible into small parts.
fn offer(scenario: &Scenario, of: &DomainSpec, rng: &mut Rng) -> Offer {
    let part = |amount: u64, step: u64| (amount / step * step).max(step);
    let cpu = part(of.cpu.draw(rng).to_millis(), STEP_CPU);
    let bytes = Range { least: of.memory.least.to_units(), most: of.memory.most.to_units() };
    let memory = part(bytes.draw(rng), STEP_MEMORY);
    let mut offer = machine(Quantity::millis(cpu), Quantity::bytes(memory), Money(of.price.draw(rng)));
    let runtimes = further_runtimes(scenario);
    if !runtimes.is_empty() {
        offer.base.storage = Quantity::bytes(STORAGE);
        if let Kind::K8Slice(slice) = &mut offer.kind {
            slice.runtimes.extend(runtimes);
            slice.runtimes.extend((of.gpus > 0).then(|| Ability::SharedGpus.word().to_owned()));
        }
    }
    offer.base.gpu = Quantity::units(of.gpus.into());
    offer
}

/// Returns the runtimes that databases and workers need.
fn further_runtimes(scenario: &Scenario) -> Vec<String> {
    let programs = || scenario.load.iter().map(|load| load.program);
    let has_workers = programs().any(|program| matches!(program, Program::Tasks(tasks) if tasks.worker));
    let has_pods = has_workers || programs().any(|program| program == Program::Database);
    has_pods.then_some("oci").into_iter().chain(has_workers.then_some(WORKERS)).map(str::to_owned).collect()
}

/// Returns the offer of a node with this capacity at this price per hour, divisible into parts of 100m and 16Mi.
pub fn machine(cpu: Quantity, memory: Quantity, price: Money) -> Offer {
    let resources = |cpu, memory, pods| Resources { cpu, memory, pods: Quantity::units(pods), ..Resources::default() };
    let least = resources(Quantity::millis(STEP_CPU), Quantity::bytes(STEP_MEMORY), 1);
    Offer {
        name: "machine".to_owned(),
        kind: Kind::K8Slice(K8Slice {
            architecture: "amd64".to_owned(),
            gpu_model: None,
            runtimes: vec!["wasm".to_owned()],
        }),
        base: resources(cpu, memory, PODS),
        policies: Policies { partitionable: Some(Partitionable { min: least, step: least }), aggregatable: None },
        price: Price {
            amount: price,
            currency: Currency::EUR,
            period: Period::Hour,
            priced: vec![Resource::Cpu, Resource::Memory],
        },
        properties: Properties::default(),
        location: None,
        expires_in: Span::secs(60),
        access: None,
        gpu_price: None,
    }
}

/// Returns the pairs of partner domains, each once, the lower number first.
pub(super) fn partners(
    scenario: &Scenario,
    mut rng: Rng,
    whole: &FullPlan,
    kept: &KeptParts,
) -> Vec<(DomainNo, DomainNo)> {
    let count = kept.domains.len() as u64;
    let number = |domain: u64| DomainNo::try_from(domain).unwrap_or(0);
    let mut pairs = BTreeSet::new();
    let mut pair = |one: u64, other: u64| {
        if one != other {
            pairs.insert((number(one.min(other)), number(one.max(other))));
        }
    };
    match &scenario.partners {
        Partners::None => {}
        Partners::All => (0..count).for_each(|one| (0..one).for_each(|other| pair(one, other))),
        Partners::Ring => (0..count).for_each(|one| pair(one, (one + 1) % count)),
        Partners::Drawn(each) => {
            for one in 0..count {
                let mut domain_rng = rng.fork();
                let others = u64::from(*each).min(count - 1);
                for other in distinct(&mut domain_rng, count - 1, others) {
                    pair(one, other + u64::from(other >= one));
                }
            }
        }
        Partners::Pairs(named) => {
            let of = |name: &str| -> Vec<u64> {
                let named = |at: &u64| {
                    let domain = usize::try_from(*at).ok().and_then(|at| kept.domains.get(at));
                    domain.is_some_and(|domain| scenario.is_named(&whole.domains[*domain], name))
                };
                (0..count).filter(named).collect()
            };
            for (one, other) in named {
                let ones = of(one);
                let others = of(other);
                ones.iter().for_each(|one| others.iter().for_each(|other| pair(*one, *other)));
            }
        }
    }
    pairs.into_iter().collect()
}
