//! Checks the invariants of the crate `agent`: during the run on the contents of the disks, and at the end on the
//! agents of the stopped nodes.

use std::{sync::Arc, time::Duration};

use agent::{Agent, Managers, invariants};
use rear_proto::local::Side;
use simulations::outcome::Violation;

use crate::{input::SimulationInput, machine::Machine, membership::restore_agent, users::IntentOutcome};

/// Checks, during the run, that the synced records of a contract's two parties never contradict each other.
///
/// # Errors
/// If the rows on a disk can't be read.
pub(crate) fn check_running(
    machines: &[Arc<Machine>],
    age: Duration,
    violations: &mut Vec<Violation>,
) -> anyhow::Result<()> {
    let mut agents: Vec<Agent> = Vec::new();
    for machine in machines {
        agents.push(restore_agent(&machine.disk.rows(), machine.config.agent(), machine.identity.clone())?);
    }
    let managers: Vec<&Managers> = agents.iter().map(Agent::managers).collect();
    record(violations, age, "", invariants::check_agreement(&managers));
    check_saved_before_sent(machines, &managers, age, violations);
    Ok(())
}

/// Checks that each live contract on a buyer's disk is also on its seller's disk, since the seller must save it before
/// it sends it. Disks that lost their data are exempt.
fn check_saved_before_sent(
    machines: &[Arc<Machine>],
    managers: &[&Managers],
    age: Duration,
    violations: &mut Vec<Violation>,
) {
    for (buyer, buyer_managers) in machines.iter().zip(managers) {
        for contract in buyer_managers
            .contract
            .contracts()
            .filter(|contract| contract.role == Side::Consumer && contract.state.is_live())
        {
            let mut sellers = machines.iter().zip(managers);
            let Some((seller, seller_managers)) = sellers.find(|(machine, _)| machine.signer.id() == contract.seller)
            else {
                continue;
            };
            if !seller.disk.was_wiped() && !seller_managers.contract.contracts().any(|sold| sold.id == contract.id) {
                let detail = format!("contract {} with {} is not on the other party's disk", contract.id, seller.name);
                violations.push(violation("save, then speak", age, &buyer.name, detail));
            }
        }
    }
}

/// Checks the invariants that hold at the end, when all nodes have stopped.
pub(crate) fn check_ended(machines: &[Arc<Machine>], age: Duration, violations: &mut Vec<Violation>) {
    let states: Vec<_> = machines.iter().map(|machine| machine.state.lock()).collect();
    let mut managers: Vec<&Managers> = Vec::new();
    for (machine, state) in machines.iter().zip(&states) {
        match &state.final_agent {
            Some(agent) => {
                managers.push(agent.managers());
                record(violations, age, &machine.name, invariants::check_nothing_held(agent.managers()));
                record(violations, age, &machine.name, invariants::check_relay(agent.managers()));
            }
            None => violations.push(violation(
                "ending in order",
                age,
                &machine.name,
                "the node did not shut down".to_owned(),
            )),
        }
    }
    record(violations, age, "", invariants::check_agreement(&managers));
    record(violations, age, "", invariants::check_both_or_neither(&managers));
    for contract in invariants::without_far_end(&managers) {
        violations.push(violation(
            "invariant 2",
            age,
            "",
            format!("contract {contract} is missing at the other party"),
        ));
    }
}

/// Checks that enough intents ran, and that every intent that existed for long enough ran, failed or was refused.
pub(crate) fn check_liveness(
    outcomes: &[IntentOutcome],
    age: Duration,
    input: &SimulationInput,
    violations: &mut Vec<Violation>,
) {
    let ran = outcomes.iter().filter(|outcome| outcome.ran_at_ms.is_some()).count();
    if (ran as f64) < input.running * outcomes.len() as f64 {
        violations.push(violation("running", age, "", format!("{ran} of {} intents ran", outcomes.len())));
    }
    let limit = input.stated_within.to_std();
    let is_undecided =
        |outcome: &&IntentOutcome| outcome.ran_at_ms.is_none() && outcome.reason.is_none() && outcome.lives >= limit;
    for outcome in outcomes.iter().filter(is_undecided) {
        let detail = format!("intent {} never ran, and no reason was given: {:?}", outcome.number, outcome.phase);
        violations.push(violation("liveness", age, &outcome.node, detail));
    }
}

fn record(violations: &mut Vec<Violation>, age: Duration, node: &str, checked: Result<(), invariants::Violation>) {
    if let Err(violated) = checked {
        violations.push(violation(&format!("invariant {}", violated.number), age, node, violated.what));
    }
}

fn violation(what: &str, age: Duration, node: &str, detail: String) -> Violation {
    let at_ms = u64::try_from(age.as_millis()).unwrap_or(u64::MAX);
    Violation { what: what.to_owned(), at_ms, node: node.to_owned(), detail }
}
