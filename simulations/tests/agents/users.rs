//! The users of one node: their limits, and their turns.

use agent::Command;
use federation::commands::OperatorCommand;
use kernel::{Resources, Span};
use orchestrator::{Intent, Phase, intent::Priority};
use rear_proto::operator::Quota;

use crate::agents::{
    line::{BORROWER, TERM, batch, phase, run_to_success, single, slots, watch_starts, world},
    world::{
        World,
        make::{id, intent},
    },
};

const MINUTE: Span = Span::secs(60);

fn submit(world: &mut World, number: u64, user: &str, intent: Intent) {
    world.submit(BORROWER, id(number), Intent { user: user.parse().ok(), ..intent });
    world.run(Span::secs(1));
}

fn limit_ana(world: &mut World, cpu: &str) {
    let limit = Resources { cpu: cpu.parse().unwrap(), ..Quota::whole().limit };
    world.command(BORROWER, Command::Operate(OperatorCommand::LimitUser("ana".parse().unwrap(), limit)));
}

#[test]
fn users_get_equal_shares_whatever_their_priority() {
    let mut world = world("3");
    for (number, user, priority, expected) in [
        (0, "ana", Priority::High, [6, 0, 0]),
        (1, "ben", Priority::Normal, [3, 3, 0]),
        (2, "cem", Priority::Normal, [2, 2, 2]),
    ] {
        submit(&mut world, number, user, batch(6, priority));
        world.run(MINUTE);
        assert_eq!([0, 1, 2].map(|number| slots(&world, number)), expected);
    }
}

#[test]
fn a_single_place_rotates() {
    let mut world = world("500m");
    submit(&mut world, 0, "ana", batch(2, Priority::Normal));
    submit(&mut world, 1, "ben", batch(2, Priority::Normal));
    for (minutes, expected) in [(9, [1, 0]), (3, [0, 1]), (11, [1, 0])] {
        world.run(MINUTE.times(minutes));
        assert_eq!([0, 1].map(|number| slots(&world, number)), expected);
    }
}

#[test]
fn a_large_job_gets_several_small_slots() {
    let mut world = world("2");
    submit(&mut world, 0, "ana", batch(4, Priority::Normal));
    world.run(MINUTE);
    let mut large = single(1);
    large.workloads[0].workload.resources.cpu = "1".parse().unwrap();
    submit(&mut world, 1, "ben", large);
    run_to_success(&mut world, 1..2, Span::secs(30));
}

#[test]
fn queued_intents_of_two_users_alternate() {
    let mut world = world("500m");
    let starts = watch_starts(&mut world);
    submit(&mut world, 99, "cem", intent("server", 1, TERM));
    (0..6).for_each(|number| submit(&mut world, number, if number < 4 { "ana" } else { "ben" }, single(number)));
    world.command(BORROWER, Command::Delete(id(99)));
    run_to_success(&mut world, 0..6, MINUTE);
    assert_eq!(*starts.borrow(), [0, 4, 1, 5, 2, 3]);
}

#[test]
fn a_job_follows_its_users_limit_also_after_a_restart() {
    let mut world = world("3");
    submit(&mut world, 0, "ana", batch(6, Priority::Normal));
    for (cpu, expected) in [("500m", 1), ("2", 4), ("1", 2)] {
        limit_ana(&mut world, cpu);
        world.run(MINUTE);
        assert_eq!(slots(&world, 0), expected);
    }
    world.kill(BORROWER);
    world.revive(BORROWER);
    world.run(MINUTE);
    assert_eq!(slots(&world, 0), 2);
    submit(&mut world, 1, "ana", single(1));
    run_to_success(&mut world, 1..2, Span::secs(30));
}

#[test]
fn an_intent_over_the_limit_waits_without_holding_up_others() {
    let mut world = world("3");
    limit_ana(&mut world, "1500m");
    for (number, user) in [(0, "ana"), (1, "ana"), (2, "ben")] {
        submit(&mut world, number, user, intent("server", 2, TERM));
    }
    assert_eq!([0, 1, 2].map(|number| slots(&world, number)), [2, 0, 2]);
    let problem = world.managers_of(BORROWER).orchestrator.standing(&id(1)).unwrap().problem.unwrap();
    assert!(problem.contains("would exceed ana's limit"), "{problem}");
    world.command(BORROWER, Command::Delete(id(0)));
    world.run(Span::secs(10));
    assert_eq!(phase(&world, 1), Phase::Running);
}
