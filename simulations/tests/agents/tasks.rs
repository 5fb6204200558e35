//! Jobs with tasks: all results arrive despite crashes and absences, and tasks that wait cost nothing.

use std::{cell::RefCell, collections::BTreeSet, rc::Rc};

use agent::Command;
use kernel::{Rng, Span};
use orchestrator::{Phase, messages::UserCommand, view::TasksView};
use rear_proto::Table;
use simulations::{
    audit::Auditor,
    observe::{Observer, WorldEvent},
    outcome::Violation,
    plan::{NodeNo, Plan, Trim},
    scenario::{Range, TaskLoad},
    shipped,
    world::World as Engine,
};

use crate::agents::world::{
    CrashKind, Faults, World,
    make::{fast_with_workers, id, offer_for_workers, with_tasks},
    quiet::QUIET,
    seeds::{self, PrintsRepeat},
};

const BORROWER: NodeNo = 3;
/// How long providers keep results: longer than any absence of the borrower.
const KEPT: Span = Span::secs(900);

/// Creates three providers with room for two slots each, and submits a job at a fourth node.
fn submitted(seed: u64, tasks: &TaskLoad) -> World {
    let offers = (0..4).map(|node| (node != BORROWER).then(|| offer_for_workers("1")).into_iter().collect());
    let mut world = World::new(seed, Faults::default(), offers.collect(), &fast_with_workers(KEPT));
    world.submit(BORROWER, id(1), with_tasks("batch", tasks));
    world
}

fn load(count: u32, worker: bool) -> TaskLoad {
    TaskLoad { count, at_once: 4, worker, ..TaskLoad::default() }
}

fn counts(world: &World) -> Option<TasksView> {
    world.managers(BORROWER)?.orchestrator.tasks(&id(1))
}

/// Runs the world until the job has ended, and returns its counts.
#[track_caller]
fn ended_within(world: &mut World, within: Span) -> TasksView {
    let until = world.now() + within;
    while world.now() < until {
        match counts(world).filter(|tasks| tasks.has_ended) {
            Some(tasks) => return tasks,
            None => world.run(Span::millis(100)),
        }
    }
    world.fail(format!("the job has not ended: {:?}", world.managers_of(BORROWER).orchestrator.intent(&id(1))))
}

/// Returns the number of tasks whose success the borrower has stored.
fn results(world: &World) -> usize {
    let ends = world.task_ends(BORROWER, id(1)).iter().filter(|end| end.failure.is_none());
    ends.map(|end| end.attempt.task).collect::<BTreeSet<_>>().len()
}

fn check_quiet(world: &mut World) {
    world.run(QUIET);
    // After a crash, a provider may keep results that its borrower has given up.
    if world.up().any(|(_, managers)| managers.rear.living().next().is_some()) {
        world.run(KEPT);
    }
    world.check_quiet();
}

#[test]
fn each_task_runs_once_in_at_most_so_many_slots() {
    for worker in [true, false] {
        let mut world = submitted(1, &load(40, worker));
        let began = world.now();
        let mut most = 0;
        while !counts(&world).unwrap().has_ended && world.now() < began + Span::secs(15) {
            world.run(Span::millis(10));
            most = most.max((0..BORROWER).map(|node| world.instances(node).count()).sum());
        }
        assert_eq!((counts(&world).unwrap().succeeded, world.task_runs(), results(&world), most), (40, 40, 40, 4));
        assert_eq!(world.managers_of(BORROWER).contract.contracts().count(), 4, "a contract buys a slot");
        assert_eq!(world.managers_of(BORROWER).orchestrator.phase(&id(1)), Some(Phase::Succeeded));
        check_quiet(&mut world);
    }
}

#[test]
fn failed_tasks_repeat_up_to_their_limit() {
    for worker in [true, false] {
        let mut world = submitted(1, &TaskLoad { failures: 1000, retries: 2, ..load(6, worker) });
        let tasks = ended_within(&mut world, Span::secs(60));
        assert_eq!((tasks.succeeded, tasks.failed, world.task_runs()), (0, 6, 18));
        check_quiet(&mut world);
    }
}

/// Crashes any node every few seconds; returns the world and the final counts.
fn with_crashes(seed: u64, tasks: &TaskLoad) -> (World, TasksView) {
    let mut world = submitted(seed, tasks);
    let mut rng = Rng::from_number(seed);
    for victim in [BORROWER, 0, 1, BORROWER, 2, rng.below(4) as NodeNo] {
        world.run(Span::millis(100 + rng.below(4000)));
        world.crash(victim, if rng.below(3) == 0 { CrashKind::Unseen } else { CrashKind::Seen });
    }
    let tasks = ended_within(&mut world, Span::secs(180));
    (world, tasks)
}

#[test]
fn all_tasks_succeed_although_borrower_and_providers_crash() {
    for seed in seeds::seeds(0..12) {
        let _repeat = PrintsRepeat { seed };
        for worker in [true, false] {
            let duration = Range { least: Span::millis(100), most: Span::secs(2) };
            let (mut world, tasks) =
                with_crashes(seed, &TaskLoad { duration, failures: 50, retries: 9, ..load(60, worker) });
            assert_eq!(tasks.succeeded, 60, "{tasks:?}");
            assert!(!worker || results(&world) == 60);
            check_quiet(&mut world);
        }
    }
}

#[test]
fn tasks_that_must_not_repeat_run_at_most_once_despite_crashes() {
    for seed in seeds::seeds(0..12) {
        let _repeat = PrintsRepeat { seed };
        for worker in [true, false] {
            let (mut world, tasks) = with_crashes(seed, &TaskLoad { once: true, ..load(60, worker) });
            assert!(tasks.succeeded + tasks.failed == 60, "{tasks:?}");
            assert!(tasks.succeeded >= 40, "{tasks:?}");
            assert!(world.task_runs() <= 60, "{tasks:?}");
            check_quiet(&mut world);
        }
    }
}

/// Runs three jobs that wait for each other, while nodes crash and their user retries the jobs that fail. The auditor
/// checks their order.
fn run_chain(seed: u64) {
    let tasks = TaskLoad { failures: 300, ..load(6, true) };
    let mut world = submitted(seed, &tasks);
    for step in [2, 3] {
        let mut later = with_tasks(&format!("step-{step}"), &tasks);
        later.worker_mut().unwrap().after = vec![id(step - 1)];
        world.submit(BORROWER, id(step), later);
    }
    let mut rng = Rng::from_number(seed);
    for _ in 0..200 {
        world.run(Span::millis(500 + rng.below(3000)));
        let Some(managers) = world.managers(BORROWER) else { continue };
        let phases = [1, 2, 3].map(|step| (id(step), managers.orchestrator.phase(&id(step))));
        if phases.iter().all(|(_, phase)| *phase == Some(Phase::Succeeded)) {
            return check_quiet(&mut world);
        }
        if rng.below(3) == 0 {
            let victim = if rng.below(2) == 0 { BORROWER } else { rng.below(3) as NodeNo };
            world.crash(victim, if rng.below(3) == 0 { CrashKind::Unseen } else { CrashKind::Seen });
        } else if let Some((job, _)) = phases.iter().find(|(_, phase)| *phase == Some(Phase::Failed)) {
            world.command(BORROWER, Command::Control(*job, UserCommand::RetryTasks(Box::default()).into()));
        }
    }
    world.fail("the last job has not succeeded")
}

#[test]
fn job_only_starts_once_its_earlier_job_has_succeeded_despite_crashes() {
    for seed in seeds::seeds(0..12) {
        let _repeat = PrintsRepeat { seed };
        run_chain(seed);
    }
}

#[test]
#[should_panic(expected = "has started before job")]
fn the_check_finds_a_job_that_skips_its_wait() {
    let mut world = submitted(1, &load(6, true));
    let mut later = with_tasks("later", &load(6, true));
    let worker = later.worker_mut().unwrap();
    worker.after = vec![id(1)];
    worker.has_earlier_results = true;
    world.submit(BORROWER, id(2), later);
    world.run(Span::secs(5));
}

#[cfg(feature = "planted")]
#[test]
#[should_panic(expected = "has started before job")]
fn the_check_finds_a_job_that_starts_after_a_failure() {
    let _bug = kernel::planted::Bug::FollowFailure.plant();
    (0..4).for_each(run_chain);
}

#[test]
fn tasks_of_a_provider_that_has_left_run_elsewhere() {
    for worker in [true, false] {
        let mut world = submitted(1, &TaskLoad { at_once: 6, ..load(60, worker) });
        world.run(Span::secs(4));
        world.kill(1);
        assert_eq!((ended_within(&mut world, Span::secs(60)).succeeded, results(&world)), (60, 60));
    }
}

/// Returns a world in which each of six slots is in the middle of its first task.
fn with_long_tasks(seed: u64, worker: bool) -> World {
    let duration = Range { least: Span::secs(60), most: Span::secs(60) };
    let mut world = submitted(seed, &TaskLoad { at_once: 6, duration, retries: 0, ..load(8, worker) });
    world.run(Span::secs(10));
    world
}

fn tasks_with_output(world: &World) -> usize {
    world.task_ends(BORROWER, id(1)).iter().map(|end| end.attempt.task).collect::<BTreeSet<_>>().len()
}

#[test]
fn stopped_job_collects_its_running_tasks_although_its_node_crashes() {
    for seed in seeds::seeds(0..8) {
        let _repeat = PrintsRepeat { seed };
        for worker in [true, false] {
            let mut world = with_long_tasks(seed, worker);
            let ticket = world.command(BORROWER, Command::Control(id(1), UserCommand::StopTasks.into()));
            while world.response(BORROWER, ticket).is_none() {
                world.run(Span::millis(1));
            }
            world.run(Span::millis(seed % 8 * 70));
            world.crash(BORROWER, CrashKind::Seen);
            let tasks = ended_within(&mut world, Span::secs(30));
            assert_eq!((tasks.succeeded, tasks.failed, tasks_with_output(&world)), (0, 0, 6));
            world.command(BORROWER, Command::Control(id(1), UserCommand::RetryTasks(Box::default()).into()));
            world.run(Span::secs(1));
            assert_eq!(ended_within(&mut world, Span::secs(200)).succeeded, 8);
            check_quiet(&mut world);
        }
    }
}

#[test]
fn drained_provider_hands_over_its_interrupted_tasks() {
    let mut world = with_long_tasks(1, true);
    world.command(1, Command::Drain(true));
    world.run(Span::secs(3));
    assert_eq!((tasks_with_output(&world), world.instances(1).count()), (2, 0));
    assert_eq!((ended_within(&mut world, Span::secs(200)).succeeded, world.task_runs()), (8, 10));
    world.command(1, Command::Drain(false));
    check_quiet(&mut world);
}

#[test]
fn workers_go_on_while_their_borrower_is_off() {
    // In the first case the workers still run when it returns; in the second they have long ended.
    for (count, absence, runs) in [(200, Span::secs(30), 120), (200, Span::secs(600), 200)] {
        let mut world = submitted(1, &load(count, true));
        world.run(Span::secs(5));
        world.kill(BORROWER);
        world.run(absence);
        assert!(world.task_runs() >= runs, "{} runs", world.task_runs());
        world.revive(BORROWER);
        assert_eq!((ended_within(&mut world, Span::secs(60)).succeeded, results(&world)), (count, count as usize));
        assert!(world.task_runs() <= u64::from(count) + 8, "{} runs after {absence}", world.task_runs());
        check_quiet(&mut world);
    }
}

#[test]
fn workers_go_on_while_their_borrower_sleeps() {
    let mut world = submitted(1, &load(200, true));
    world.run(Span::secs(5));
    world.sleep(BORROWER, Span::secs(600));
    assert!(world.task_runs() >= 200, "{} runs", world.task_runs());
    assert_eq!((ended_within(&mut world, Span::secs(60)).succeeded, results(&world)), (200, 200));
    assert!(world.task_runs() <= 208, "{} runs", world.task_runs());
    check_quiet(&mut world);
}

/// The rows that a node writes, and their bytes.
#[derive(Debug, Clone, Copy, Default)]
struct Written {
    rows: usize,
    bytes: usize,
}

struct Counter(NodeNo, Rc<RefCell<Written>>);

impl Observer for Counter {
    fn see(&mut self, _: &Engine, event: &WorldEvent<'_>) -> Option<Violation> {
        if let WorldEvent::Settled { node, batch, .. } = event
            && *node == self.0
        {
            let mut written = self.1.borrow_mut();
            written.rows += batch.rows.len();
            written.bytes +=
                batch.rows.iter().map(|row| row.key.len() + row.value.as_ref().map_or(0, Vec::len)).sum::<usize>();
        }
        None
    }
}

fn count_rows(engine: &mut Engine, node: NodeNo) -> Rc<RefCell<Written>> {
    let written = Rc::default();
    engine.add_observer(Box::new(Counter(node, Rc::clone(&written))));
    written
}

#[test]
fn rows_and_memory_do_not_grow_with_waiting_tasks() {
    for worker in [true, false] {
        let [few, many] = [200, 100_000].map(|count| {
            let mut world = submitted(1, &load(count, worker));
            let written = count_rows(world.engine(), BORROWER);
            world.run(Span::secs(20));
            assert!(counts(&world).unwrap().succeeded > 50);
            // The text has all the state of the manager.
            let memory = format!("{:?}", world.managers_of(BORROWER).orchestrator).len();
            let Written { rows, bytes } = *written.borrow();
            [world.disk(BORROWER).iter().count(), rows, bytes, memory]
        });
        assert!(few.iter().zip(many).all(|(few, many)| many <= few + few / 20), "{few:?}, {many:?}");
    }
}

#[test]
#[ignore = "a measurement for release builds"]
fn hundred_thousand_tasks_end_with_a_hundred_rows() {
    let scenario = shipped::by_name("hundred-thousand-tasks").unwrap();
    let plan = Plan::new(&scenario, 1, &Trim::default()).unwrap();
    let large = plan.arrivals.iter().find(|arrival| arrival.program == scenario.load[0].program).unwrap();
    let borrower = large.node;
    let job = Engine::intent(large.number);
    let nodes = plan.nodes.len();
    let mut engine = Engine::new(&scenario, plan, 1).unwrap();
    engine.add_observer(Box::new(Auditor::new(&scenario, nodes)));
    let written = count_rows(&mut engine, borrower);
    let tasks = |engine: &Engine| engine.managers(borrower)?.orchestrator.tasks(&job).filter(|tasks| tasks.has_ended);
    while tasks(&engine).is_none() && engine.age() < scenario.length && engine.violations().is_empty() {
        engine.run(engine.now() + Span::secs(1), u64::MAX);
    }
    assert_eq!((engine.violations(), tasks(&engine).map(|tasks| tasks.succeeded)), (&[][..], Some(100_000)));
    let rows: Vec<_> = engine.disk(borrower).iter().filter(|(table, ..)| *table == Table::Tasks).collect();
    let bytes: usize = rows.iter().map(|(_, key, value)| key.len() + value.len()).sum();
    println!(
        "{} runs in {}; {} rows of tasks with {bytes} bytes; {:?}",
        engine.task_runs(),
        engine.age(),
        rows.len(),
        written.borrow()
    );
    assert!(engine.disk(borrower).count(Table::Tasks, job.as_bytes()) <= 100);
}
