//! Story 3 with a permanent crash of any of its four parties after any of its batches: the others release everything
//! within a lease, nothing is sold twice, the intent runs again if there is a second path, and all parties agree after
//! a restart.
//!
//! `TOMBOLO_EVERY=1 cargo test -p simulations --test all path_crashes` tests every batch; by default only some are tested.

use agent::Command;
use kernel::{Rng, Span};
use orchestrator::Phase;
use simulations::plan::NodeNo;

use crate::agents::world::{
    CrashKind, Faults, World,
    domains::{
        node, story_three,
        story_three::{C, P, SC, SP},
        supernode,
    },
    make::{hasty, id, intent, offer, resources},
    seeds::{PrintsRepeat, moments, seeds},
};

const TERM: Span = Span::secs(300);
/// Longer than a lease, the messages after it, and the grace period of a workload.
const LEASES: Span = Span::secs(20);

fn small_offer() -> rear::offer::Offer {
    offer(resources("1500m", "192Mi"))
}

/// Returns the distance between tested batches.
fn every(default: usize) -> usize {
    std::env::var("TOMBOLO_EVERY").map_or(default, |every| every.parse().expect("TOMBOLO_EVERY must be a number"))
}

fn phase(world: &World, number: u64) -> Option<Phase> {
    world.managers(C)?.orchestrator.intent(&id(number)).map(|view| view.phase)
}

/// Crashes one of the four parties for good, in a world with a single path.
fn crash_on_single_path(dies: NodeNo, step: usize) {
    // Several replicas are first held, and purchased when all are held.
    for seed in seeds(20..22) {
        let _tells = PrintsRepeat { seed };
        let replicas = 1 + u32::try_from(seed % 2).unwrap();
        crash_after_each_batch(seed, dies, step, replicas);
    }
}

fn crash_after_each_batch(seed: u64, dies: NodeNo, step: usize, replicas: u32) {
    let mut tried = 0;
    for after in moments(every(step)) {
        let mut world = story_three::world(seed, Faults::default(), small_offer());
        world.kill_after = Some((dies, after));
        world.submit(C, id(1), intent("web", replicas, TERM));
        world.run(Span::secs(6));
        if world.kill_after.is_some() {
            // The intent runs; test its deletion too.
            world.command(C, Command::Delete(id(1)));
            world.run(Span::secs(6));
        }
        let done = world.kill_after.take().is_some();
        world.run(LEASES);
        if !done {
            // The remaining nodes may retry, but can't succeed.
            for (node, managers) in world.up() {
                if let Some(live) = managers.contract.contracts().find(|contract| contract.state.is_live()) {
                    world.fail(format!("node {node} still has contract {} after the crash", live.id));
                }
            }
            world.command(C, Command::Delete(id(1)));
            world.run(Span::secs(12));
            world.check_clean();
        }
        world.revive(dies);
        world.run(LEASES);
        world.check_relays();
        // All nodes must agree again, and the next intent must run as usual.
        world.submit(C, id(2), intent("again", 1, TERM));
        world.run(Span::secs(6));
        if phase(&world, 2) != Some(Phase::Running) {
            let view = world.managers_of(C).orchestrator.intent(&id(2));
            world.fail(format!(
                "no intent runs after node {dies} crashed after {after} batches and restarted: {view:#?}"
            ));
        }
        world.check_quiet();
        if done {
            break;
        }
        tried += 1;
    }
    assert!(tried * every(step) > 10, "{tried}");
}

#[test]
fn crashed_borrower_leaves_nothing() {
    crash_on_single_path(C, 7);
}

#[test]
fn crashed_borrower_supernode_leaves_nothing() {
    crash_on_single_path(SC, 7);
}

#[test]
fn crashed_provider_supernode_leaves_nothing() {
    crash_on_single_path(SP, 7);
}

#[test]
fn crashed_provider_leaves_nothing() {
    crash_on_single_path(P, 7);
}

/// Creates domains with two supernodes each and two providers, so that there is a path around any single node.
fn two_paths(seed: u64, faults: Faults) -> World {
    let alpha = vec![supernode(), node(), supernode()];
    let beta = vec![supernode(), node().offering(small_offer()), supernode(), node().offering(small_offer())];
    story_three::build_world(seed, faults, [alpha, beta])
}

/// Returns the path of an intent of node [`C`], from its seller to its provider.
fn path_of(world: &World, number: u64) -> Vec<NodeNo> {
    let mut contract = world.managers_of(C).orchestrator.intent(&id(number)).unwrap().workloads[0].contract.unwrap();
    let mut at = C;
    let mut path = Vec::new();
    loop {
        let seller = world.managers_of(at).contract.contract(&contract).unwrap().seller;
        at = world.index(&seller).unwrap();
        path.push(at);
        match world.junction(at, &contract) {
            Some(junction) => contract = junction.back,
            None => return path,
        }
    }
}

#[test]
#[cfg_attr(not(feature = "thorough"), ignore = "heavy: .ci/run simulator")]
fn intent_runs_again_over_a_second_path() {
    for seed in seeds(30..31) {
        let _tells = PrintsRepeat { seed };
        crash_with_second_path(seed);
    }
}

fn crash_with_second_path(seed: u64) {
    // Finds the path without crashes.
    let chosen = {
        let mut world = two_paths(seed, Faults::default());
        world.submit(C, id(1), intent("web", 1, TERM));
        world.run(Span::secs(6));
        assert_eq!(phase(&world, 1), Some(Phase::Running));
        path_of(&world, 1)
    };
    assert_eq!(chosen.len(), 3, "{chosen:?}");
    for dies in chosen {
        for after in moments(every(9)) {
            let mut world = two_paths(seed, Faults::default());
            world.kill_after = Some((dies, after));
            world.submit(C, id(1), intent("web", 1, TERM));
            world.run(Span::secs(8));
            let done = world.kill_after.take().is_some();
            if done {
                break;
            }
            world.run(LEASES.times(2));
            if phase(&world, 1) != Some(Phase::Running) {
                let view = world.managers_of(C).orchestrator.intent(&id(1));
                world.fail(format!(
                    "the intent does not run after node {dies} crashed after {after} batches: {view:#?}"
                ));
            }
            world.revive(dies);
            world.run(LEASES);
            assert_eq!(
                phase(&world, 1),
                Some(Phase::Running),
                "the intent must run after a restart of node {dies}, which crashed after {after} batches"
            );
            world.check_quiet();
        }
    }
}

/// Runs storms over two domains: the actions of operators and all faults are drawn from the seed.
fn storm(range: std::ops::Range<u64>, faults: Faults, acts: usize, crashes: bool) {
    let mut contracts = 0;
    for seed in seeds(range) {
        let _tells = PrintsRepeat { seed };
        let mut rng = Rng::from_number(seed ^ 0xabba);
        let mut below = |end: u64| rng.below(end);
        let mut world = two_paths(seed, Faults::default());
        world.set_faults(faults);
        let mut intents = Vec::new();
        for act in 0..acts as u64 {
            match below(if crashes { 13 } else { 9 }) {
                0..5 => {
                    let term = Span::secs(3 + below(20));
                    let replicas = 1 + below(2) as u32;
                    world.submit(C, id(act), hasty(&format!("web-{act}"), replicas, term));
                    intents.push(act);
                }
                5..8 => {
                    if !intents.is_empty() {
                        let at = below(intents.len() as u64) as usize;
                        world.command(C, Command::Delete(id(intents.swap_remove(at))));
                    }
                }
                8 => {
                    let (a, b) = [(C, SC), (SC, 3), (SC, 5), (3, 4), (3, 6), (2, 3)][below(6) as usize];
                    world.cut(a, b, Span::millis(100 + below(14_000)));
                }
                9 => world.fill_disk(below(7) as NodeNo, true),
                10 => (0..7).for_each(|node| world.fill_disk(node, false)),
                11 => world.slow_disks(1 + below(800)),
                _ => {
                    let kind = if below(2) == 0 { CrashKind::Unseen } else { CrashKind::Seen };
                    world.crash(below(7) as NodeNo, kind);
                }
            }
            let most = if below(4) == 0 { 8000 } else { 1500 };
            world.run(Span::millis(below(most)));
        }
        world.heal();
        world.run(crate::agents::world::quiet::QUIET);
        world.check_quiet();
        contracts += world.seen().get("contracts").copied().unwrap_or(0);
    }
    assert!(contracts > 0);
}

#[test]
fn unreliable_links_between_domains_change_nothing() {
    storm(900..908, Faults { lose: 80, repeat: 150, crash: 0, fail: 0 }, 10, false);
}

#[test]
fn crashes_across_domains_leave_nothing_behind() {
    storm(910..918, Faults { lose: 0, repeat: 0, crash: 8, fail: 0 }, 10, false);
}

#[test]
fn all_faults_across_domains_leave_nothing_behind() {
    storm(920..928, Faults { lose: 40, repeat: 80, crash: 3, fail: 3 }, 14, true);
}
