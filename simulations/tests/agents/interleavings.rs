//! Two borrowers and one provider with all kinds of faults in the network and on the machines: capacity must never be
//! sold twice, both parties of a contract must agree, and in the end nothing may be reserved.

use agent::Command;
use kernel::Span;
use orchestrator::Phase;

use crate::agents::{
    random_actions::{Storm, storm},
    world::{
        CrashKind, Faults, World,
        make::{fast, id, impatient, intent, offer, resources},
    },
};

const TERM: Span = Span::secs(30);

/// Creates a provider with capacity for `room_for` replicas, and two borrowers without offers.
fn world(seed: u64, faults: Faults, room_for: u32) -> World {
    let base = resources(&format!("{}m", 500 * room_for), &format!("{}Mi", 64 * room_for));
    World::new(seed, faults, vec![vec![offer(base)], Vec::new(), Vec::new()], &fast())
}

#[test]
fn intent_runs_on_the_provider_and_leaves_nothing() {
    let mut world = world(1, Faults::default(), 3);
    world.run(Span::secs(1));
    world.submit(1, id(1), intent("web", 1, TERM));
    world.run(Span::secs(2));
    let view = world.managers_of(1).orchestrator.intent(&id(1)).unwrap();
    assert_eq!(view.phase, Phase::Running, "{view:#?}");
    assert_eq!(view.workloads[0].node, Some(world.id(0)));
    world.check_quiet();
}

#[test]
fn provider_refuses_intents_over_its_capacity() {
    let mut world = world(2, Faults::default(), 3);
    world.run(Span::secs(1));
    for number in 0..8 {
        world.submit(1 + (number % 2) as u32, id(number), impatient(&format!("web-{number}"), 1, TERM));
    }
    world.run(Span::secs(20));
    let phase =
        |number: u64| world.managers_of(1 + (number % 2) as u32).orchestrator.intent(&id(number)).unwrap().phase;
    let phases: Vec<_> = (0..8).map(phase).collect();
    assert_eq!(phases.iter().filter(|phase| **phase == Phase::Running).count(), 3, "{phases:?}");
    assert_eq!(phases.iter().filter(|phase| **phase == Phase::Failed).count(), 5, "{phases:?}");
    world.check_quiet();
}

#[test]
fn intent_runs_again_after_a_restart() {
    for kind in [CrashKind::Seen, CrashKind::Unseen] {
        for (seed, dies) in [(3, 0), (4, 1)] {
            let mut world = world(seed, Faults::default(), 3);
            world.run(Span::secs(1));
            world.submit(1, id(1), intent("web", 2, TERM));
            world.run(Span::secs(5));
            world.crash(dies, kind);
            world.run(Span::secs(60));
            let view = world.managers_of(1).orchestrator.intent(&id(1)).unwrap();
            assert_eq!(view.phase, Phase::Running, "the intent must run after a crash of node {dies}\n{view:#?}");
            world.check_quiet();
        }
    }
}

#[test]
fn same_seed_gives_the_same_run() {
    let run = || {
        let mut world = world(5, Faults { lose: 80, repeat: 150, crash: 10, fail: 0 }, 3);
        world.run(Span::secs(1));
        for number in 0..4 {
            world.submit(1, id(number), intent(&format!("web-{number}"), 1, Span::secs(5)));
            world.run(Span::secs(3));
            world.command(1, Command::Delete(id(number)));
        }
        world.run(Span::secs(10));
        let rows =
            |node| world.disk(node).iter().map(|(table, key, value)| (table, key.to_vec(), value.to_vec())).collect();
        (world.trace_hash(), (0..world.count()).map(rows).collect::<Vec<Vec<_>>>())
    };
    assert_eq!(run(), run());
}

#[test]
fn messages_that_are_lost_repeated_and_reordered_change_nothing() {
    storm(100..140, &Storm::mild(Faults { lose: 100, repeat: 200, crash: 0, fail: 0 }));
}

#[test]
fn crashes_between_any_two_events_leave_nothing_behind() {
    storm(200..240, &Storm::mild(Faults { lose: 0, repeat: 0, crash: 15, fail: 0 }));
}

#[test]
fn all_faults_at_once_leave_nothing_behind() {
    storm(300..340, &Storm::mild(Faults { lose: 80, repeat: 150, crash: 10, fail: 0 }));
}

#[test]
fn many_crashes_leave_nothing_behind() {
    storm(400..430, &Storm::mild(Faults { lose: 20, repeat: 50, crash: 50, fail: 5 }));
}

#[test]
#[cfg_attr(not(feature = "thorough"), ignore = "heavy: .ci/run simulator")]
fn rare_crashes_leave_nothing_behind() {
    storm(500..530, &Storm::mild(Faults { lose: 5, repeat: 5, crash: 1, fail: 5 }));
}

#[test]
fn random_operator_commands_leave_nothing_behind() {
    storm(600..640, &Storm::wild(Faults { lose: 30, repeat: 60, crash: 4, fail: 5 }));
}

#[test]
#[cfg_attr(not(feature = "thorough"), ignore = "heavy: .ci/run simulator")]
fn cuts_jumps_and_full_disks_leave_nothing_behind() {
    storm(700..740, &Storm::rough(Faults { lose: 10, repeat: 20, crash: 2, fail: 0 }));
}

#[test]
fn everything_at_once_leaves_nothing_behind() {
    storm(800..840, &Storm::worst(Faults { lose: 60, repeat: 120, crash: 8, fail: 5 }));
}
