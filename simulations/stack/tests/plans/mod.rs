//! Small simulations for the four stories, built by hand.
#![allow(dead_code, reason = "no test uses all of it")]

use kernel::{Quantity, Resources, Span};
use rear::offer::Offer;
use rear_proto::{Money, membership::Role};
use simulations::{
    plan::{Arrival, DomainPlan, FaultAct, NodePlan, Plan, PlannedAct, machine},
    scenario::{Disks, Links, Placement, Program},
};
use stack::{PhaseDurations, Report, SimulationInput};

/// Timeouts of a few seconds, so that a run reaches all of them.
pub(crate) fn fast() -> agent::Config {
    let mut config = agent::Config::default();
    config.contract.lease = Span::secs(6);
    config.contract.activate_within = Span::secs(4);
    config.contract.purchase_within = Span::secs(3);
    config.contract.release_answer_within = Span::secs(2);
    config.contract.capacity_back_within = Span::millis(1500);
    config.vfabric.grace = Span::secs(1);
    // Expose all offers to all partners.
    config.discovery.expose =
        vec![discovery::config::Expose { partners: vec!["*".to_owned()], what: Default::default(), resale: false }];
    config
}

/// Returns a provider's offer: four cores, sold in steps of 0.1.
pub(crate) fn offer() -> Offer {
    machine(Quantity::units(4), Quantity::bytes(8 << 30), Money(400_000))
}

/// Builds a simulation.
#[derive(Clone)]
pub(crate) struct PlanBuilder(SimulationInput);

impl PlanBuilder {
    /// Creates domains, each with its name and one letter per node: `S` is a supernode, `K` a catalogue, `P` a
    /// provider, and any other letter a plain node.
    pub(crate) fn new(domains: &[(&str, &str)]) -> Self {
        let mut plan = Plan {
            domains: Vec::new(),
            nodes: Vec::new(),
            partners: Vec::new(),
            arrivals: Vec::new(),
            acts: Vec::new(),
            length: Span::secs(20),
        };
        for (domain, (name, nodes)) in (0..).zip(domains) {
            plan.domains.push(DomainPlan { name: (*name).to_owned(), config: fast() });
            for (number, letter) in nodes.chars().enumerate() {
                let role = match letter {
                    'S' => Role::Supernode,
                    'K' => Role::Catalogue,
                    _ => Role::Node,
                };
                let offers = if letter == 'P' { vec![offer()] } else { Vec::new() };
                let name = format!("{name}/{letter}{number}");
                plan.nodes.push(NodePlan { name, domain, role, dials_only: false, offers });
            }
        }
        Self(SimulationInput {
            name: "plan".to_owned(),
            plan,
            misbehaving: Default::default(),
            links: Links::default(),
            disks: Disks::default(),
            phases: PhaseDurations::default(),
            running: 0.0,
            stated_within: Span::secs(25),
        })
    }

    /// Makes two domains partners.
    pub(crate) fn partners(mut self, a: u32, b: u32) -> Self {
        self.0.plan.partners.push((a, b));
        self
    }

    /// Changes the settings of a domain.
    pub(crate) fn set(mut self, domain: usize, change: impl FnOnce(&mut agent::Config)) -> Self {
        change(&mut self.0.plan.domains[domain].config);
        self
    }

    /// Sets how long all intents so far exist, in seconds.
    pub(crate) fn with_lifetime(mut self, secs: u64) -> Self {
        self.0.plan.arrivals.iter_mut().for_each(|arrival| arrival.lives = Span::secs(secs));
        self
    }

    /// Sets the length of the run in seconds.
    pub(crate) fn with_length(mut self, secs: u64) -> Self {
        self.0.plan.length = Span::secs(secs);
        self
    }

    /// Adds an intent with one replica. `after` is when the node receives it, and `lives` how long it exists, both in
    /// milliseconds.
    pub(crate) fn with_intent(mut self, node: &str, after: u64, lives: u64) -> Self {
        let node = self.number(node);
        let number = u32::try_from(self.0.plan.arrivals.len()).unwrap();
        self.0.plan.arrivals.push(Arrival {
            number,
            at: Span::millis(after),
            node,
            replicas: 1,
            need: Resources { cpu: Quantity::millis(500), memory: Quantity::bytes(64 << 20), ..Resources::default() },
            term: Span::secs(30),
            lives: Span::millis(lives),
            ceiling: None,
            place: Placement::Anywhere,
            program: Program::Page,
            away: Span::ZERO,
        });
        self
    }

    /// Adds a fault. `after` is its time in milliseconds.
    pub(crate) fn with_fault(mut self, after: u64, act: impl FnOnce(&dyn Fn(&str) -> u32) -> FaultAct) -> Self {
        let act = act(&|name| self.number(name));
        let number = u32::try_from(self.0.plan.acts.len()).unwrap();
        self.0.plan.acts.push(PlannedAct { number, at: Span::millis(after), fault: 0, act });
        self
    }

    /// Returns whether there is a node with this name.
    pub(crate) fn has(&self, name: &str) -> bool {
        self.0.plan.nodes.iter().any(|node| node.name == name)
    }

    /// Returns the number of a node. Names consist of the domain, the letter, and the place in the domain, such as
    /// `alpha/S0`.
    pub(crate) fn number(&self, name: &str) -> u32 {
        let place = self.0.plan.nodes.iter().position(|node| node.name == name);
        u32::try_from(place.unwrap_or_else(|| panic!("there is no node {name}"))).unwrap()
    }

    /// Runs the simulation.
    pub(crate) fn run(&self, seed: u64) -> Report {
        // `STACK_TRACE` names a file for the trace, to see where two runs differ.
        let text = std::env::var_os("STACK_TRACE").map(|path| {
            let file = std::fs::File::create(path).unwrap();
            Box::new(std::io::BufWriter::new(file)) as stack::Text
        });
        stack::run(&self.0, seed, text).unwrap()
    }

    /// Runs the simulation, and checks that there were no violations.
    pub(crate) fn run_checked(&self, seed: u64) -> Report {
        let report = self.run(seed);
        let outcome = serde_json::to_string(&report.outcome).unwrap();
        assert!(report.outcome.violations.is_empty(), "seed {seed}: {outcome}\n{:#?}", report.intents);
        report
    }
}

/// Story 1: one domain without a supernode.
pub(crate) fn story_one() -> PlanBuilder {
    PlanBuilder::new(&[("alpha", "CPP")]).with_intent("alpha/C0", 500, 12_000)
}

/// Story 2: one domain with a supernode.
pub(crate) fn story_two() -> PlanBuilder {
    PlanBuilder::new(&[("alpha", "SCPP")]).with_intent("alpha/C1", 500, 12_000)
}

/// Story 3: two partner domains.
pub(crate) fn story_three() -> PlanBuilder {
    PlanBuilder::new(&[("alpha", "SC"), ("beta", "SP")]).partners(0, 1).with_intent("alpha/C1", 500, 12_000)
}

/// Story 4: two domains and a catalogue.
pub(crate) fn story_four() -> PlanBuilder {
    PlanBuilder::new(&[("market", "K"), ("alpha", "SC"), ("beta", "SP")])
        .partners(1, 2)
        .set(1, |config| config.discovery.ask_partners = false)
        .with_intent("alpha/C1", 3_000, 12_000)
}
