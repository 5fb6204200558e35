//! The line of a node: intents start in their order, and jobs give up slots for those ahead of them.

use std::{cell::RefCell, rc::Rc};

use agent::{Command, Output};
use kernel::Span;
use orchestrator::{Intent, Phase, intent::Priority};
use rear_proto::workload::Restart;
use simulations::{
    observe::{Observer, WorldEvent},
    outcome::Violation,
    plan::NodeNo,
    scenario::{Range, TaskLoad},
    world::World as Engine,
};
use vfabric::messages::RuntimeCommand;

use crate::agents::world::{
    CrashKind, Faults, World,
    make::{fast_with_workers, id, intent, offer_for_workers, with_restart, with_tasks},
};

const PROVIDER: NodeNo = 0;
pub(super) const BORROWER: NodeNo = 1;
pub(super) const TERM: Span = Span::secs(3600);

/// Creates a provider with these processors, and a borrower without offers.
pub(super) fn world(cpu: &str) -> World {
    World::new(1, Faults::default(), vec![vec![offer_for_workers(cpu)], Vec::new()], &fast_with_workers(TERM))
}

/// Records the numbers of the workloads `single-N` as they start.
struct Starts(Rc<RefCell<Vec<u64>>>);

impl Observer for Starts {
    fn see(&mut self, _: &Engine, event: &WorldEvent<'_>) -> Option<Violation> {
        if let WorldEvent::Left { output: Output::Runtime(RuntimeCommand::Start { instance, .. }), .. } = event {
            let number = instance.workload.strip_prefix("single-")?.parse().ok()?;
            let mut starts = self.0.borrow_mut();
            // The first start waits for the component.
            if !starts.contains(&number) {
                starts.push(number);
            }
        }
        None
    }
}

pub(super) fn watch_starts(world: &mut World) -> Rc<RefCell<Vec<u64>>> {
    let starts = Rc::default();
    world.engine().add_observer(Box::new(Starts(Rc::clone(&starts))));
    starts
}

/// Returns a job without tasks that ends after a moment.
pub(super) fn single(number: u64) -> Intent {
    with_restart(intent(&format!("single-{number}"), 1, TERM), Restart::OnFailure)
}

pub(super) fn batch(at_once: u16, priority: Priority) -> Intent {
    let duration = Range { least: Span::secs(4), most: Span::secs(8) };
    with_tasks("batch", &TaskLoad { count: 100_000, duration, at_once, priority, ..TaskLoad::default() })
}

pub(super) fn phase(world: &World, number: u64) -> Phase {
    world.managers_of(BORROWER).orchestrator.phase(&id(number)).unwrap()
}

pub(super) fn slots(world: &World, number: u64) -> usize {
    let workloads = world.managers_of(BORROWER).orchestrator.workloads(&id(number));
    workloads.iter().filter(|workload| workload.status == "Running").count()
}

/// Runs the world until all these intents have succeeded.
#[track_caller]
pub(super) fn run_to_success(world: &mut World, numbers: std::ops::Range<u64>, within: Span) {
    let until = world.now() + within;
    while let Some(number) = numbers.clone().find(|number| phase(world, *number) != Phase::Succeeded) {
        if world.now() >= until {
            world.fail(format!("{:?}", world.managers_of(BORROWER).orchestrator.intent(&id(number))));
        }
        world.run(Span::millis(500));
    }
}

#[test]
#[cfg_attr(not(feature = "thorough"), ignore = "heavy: .ci/run simulator")]
fn two_hundred_intents_start_in_the_order_of_their_submission() {
    let mut world = world("500m");
    let starts = watch_starts(&mut world);
    // Intents that search at the same time may find a free place in any order, so there is none at first.
    world.submit(BORROWER, id(999), intent("server", 1, TERM));
    world.run(Span::secs(1));
    for number in 0..200 {
        world.submit(BORROWER, id(number), single(number));
        world.run(Span::millis(5));
    }
    world.command(BORROWER, Command::Delete(id(999)));
    run_to_success(&mut world, 0..200, Span::secs(300));
    assert_eq!(*starts.borrow(), (0..200).collect::<Vec<_>>());
}

#[test]
fn priority_comes_before_age_also_after_a_restart() {
    let mut world = world("500m");
    let starts = watch_starts(&mut world);
    world.submit(BORROWER, id(99), intent("server", 1, TERM));
    world.run(Span::secs(1));
    for (number, priority) in (0..12).zip([Priority::Low, Priority::Normal, Priority::High].into_iter().cycle()) {
        world.submit(BORROWER, id(number), Intent { priority, ..single(number) });
        world.run(Span::millis(200));
    }
    // The place becomes free while the borrower is off.
    world.crash(PROVIDER, CrashKind::Seen);
    world.kill(BORROWER);
    world.run(Span::secs(30));
    world.revive(BORROWER);
    world.command(BORROWER, Command::Delete(id(99)));
    run_to_success(&mut world, 0..12, Span::secs(120));
    assert_eq!(*starts.borrow(), [2, 5, 8, 11, 1, 4, 7, 10, 0, 3, 6, 9]);
}

#[test]
fn batch_lends_a_slot_to_a_short_job_and_gets_it_back() {
    let mut world = world("2");
    world.submit(BORROWER, id(1), batch(4, Priority::Normal));
    world.run(Span::secs(5));
    assert_eq!(slots(&world, 1), 4);
    world.submit(BORROWER, id(2), with_tasks("short", &TaskLoad::default()));
    run_to_success(&mut world, 2..3, Span::secs(15));
    world.run(Span::secs(10));
    assert_eq!(slots(&world, 1), 4);
    let tasks = world.managers_of(BORROWER).orchestrator.tasks(&id(1)).unwrap();
    let known = u64::from(tasks.succeeded) + tasks.running.len() as u64;
    assert!(world.task_runs() <= known + 1, "no task may be interrupted");
}

#[test]
fn job_takes_all_slots_of_one_with_a_lower_priority_and_none_of_one_with_a_higher() {
    for (first, second, expected) in
        [(Priority::Low, Priority::Normal, [0, 4]), (Priority::High, Priority::Normal, [4, 0])]
    {
        let mut world = world("2");
        world.submit(BORROWER, id(1), batch(4, first));
        world.run(Span::secs(5));
        world.submit(BORROWER, id(2), batch(4, second));
        world.run(Span::secs(60));
        assert_eq!([1, 2].map(|number| slots(&world, number)), expected);
    }
}

#[test]
fn large_intent_is_not_passed_for_ever() {
    let mut world = world("2");
    world.submit(BORROWER, id(1), batch(4, Priority::Normal));
    world.run(Span::secs(5));
    let mut large = single(2);
    large.workloads[0].workload.resources.cpu = "2".parse().unwrap();
    world.submit(BORROWER, id(2), large);
    world.run(Span::secs(300));
    assert_eq!(slots(&world, 1), 4, "smaller ones pass it at first");
    run_to_success(&mut world, 2..3, Span::secs(420));
    world.run(Span::secs(30));
    assert_eq!(slots(&world, 1), 4);
}
