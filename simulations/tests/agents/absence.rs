//! Long absences, with the default times: work goes on under the same contracts while any node of its path is away.

use agent::Config;
use kernel::{ContractId, Span};
use orchestrator::{Intent, Phase};
use rear_proto::workload::Restart;

use crate::agents::world::{
    CrashKind, Faults, World,
    domains::{
        open,
        story_three::{self, C, P, SC, SP},
    },
    make::{id, intent, offer, resources},
};

const NIGHT: Span = Span::secs(8 * 3600);
/// The time within which everybody is in contact again.
const RECOVERY: Span = Span::secs(120);

/// Returns a world in which a workload that may run only once runs in another domain, and its contract.
fn running() -> (World, ContractId) {
    let config = Config { discovery: open().discovery, ..Config::default() };
    let mut world = story_three::with(1, Faults::default(), &config, offer(resources("1", "1Gi")));
    let mut once = Intent { away: None, ..intent("training", 1, Span::secs(3600)) };
    once.workloads[0].workload.restart = Restart::Never;
    world.submit(C, id(1), once);
    world.run(Span::secs(5));
    let contract = contract_that_runs(&world);
    (world, contract)
}

fn contract_that_runs(world: &World) -> ContractId {
    let intent = world.managers_of(C).orchestrator.intent(&id(1)).unwrap();
    assert_eq!((intent.phase, intent.workloads[0].silence), (Phase::Running, None), "{:?}", intent.reason);
    intent.workloads[0].contract.unwrap()
}

#[test]
fn work_goes_on_while_any_node_sleeps_for_a_night() {
    let sleepers: &[_] = if cfg!(feature = "thorough") { &[C, SC, SP, P] } else { &[C] };
    for &sleeper in sleepers {
        let (mut world, contract) = running();
        world.sleep(sleeper, NIGHT);
        world.run(RECOVERY);
        assert_eq!(contract_that_runs(&world), contract, "node {sleeper}");
    }
}

#[test]
fn a_borrower_that_starts_without_a_network_keeps_its_contract() {
    let (mut world, contract) = running();
    let offline = Span::secs(600);
    world.cut(C, SC, offline);
    world.crash(C, CrashKind::Seen);
    world.run(offline.divided(2));
    let waiting = world.managers_of(C).orchestrator.workloads(&id(1));
    assert!(waiting[0].silence.is_some(), "{waiting:?}");
    world.run(offline);
    assert_eq!(contract_that_runs(&world), contract);
}
