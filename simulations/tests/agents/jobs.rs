//! Tests of jobs: a finished job must not run again after any restart; its capacity is released, and its log stays with
//! the intent.

use agent::{Command, CommandResponse};
use kernel::Span;
use orchestrator::{Intent, Phase};
use rear_proto::workload::Restart;
use simulations::plan::NodeNo;

use crate::agents::world::{
    CrashKind, Faults, World,
    make::{fast, id, intent, offer, resources, with_restart},
    seeds,
};

const TERM: Span = Span::secs(300);
/// The time within which a job must be placed and done, including retries.
const DONE_WITHIN: Span = Span::secs(60);

/// Creates a provider, and a borrower without offers, a second after their start.
fn world(seed: u64) -> World {
    let mut world =
        World::new(seed, Faults::default(), vec![vec![offer(resources("1500m", "192Mi"))], Vec::new()], &fast());
    world.run(Span::secs(1));
    world
}

fn job(restart: Restart) -> Intent {
    with_restart(intent("job", 1, TERM), restart)
}

fn phase(world: &World) -> Option<Phase> {
    world.managers(1)?.orchestrator.phase(&id(1))
}

fn has_ended(world: &World) -> bool {
    matches!(phase(world), Some(Phase::Succeeded | Phase::Failed))
}

/// Runs the world until the job has ended, or its submission was lost.
fn run_to_the_end(world: &mut World) {
    let until = world.now() + DONE_WITHIN;
    while !has_ended(world) && phase(world).is_some() && world.now() < until {
        world.run(Span::millis(50));
    }
}

/// Returns the log as the borrower's operator sees it.
fn log(world: &mut World) -> Vec<String> {
    let ticket = world.command(1, Command::Logs { intent: id(1), workload: None, from: 0, wait: Span::ZERO });
    world.run(Span::millis(500));
    match world.response(1, ticket) {
        Some(Ok(CommandResponse::Logs(lines, _))) => lines.into_iter().map(|line| line.text).collect(),
        other => world.fail(format!("{other:?}")),
    }
}

fn check_ended(world: &mut World) {
    world.run(Span::secs(30));
    let managers = world.all_managers();
    let provider = world.managers_of(0);
    let live = managers
        .iter()
        .flat_map(|manager| manager.contract.contracts())
        .filter(|contract| contract.state.is_live())
        .count();
    let taken = provider.rear.books().any(|book| !book.taken.is_zero());
    if live > 0 || taken || provider.vfabric.provider().workloads().count() > 0 {
        world.fail(format!("the job has ended, but it left {live} live contracts, capacity or workloads"));
    }
    let rows = |table| world.disk(0).count(table, &[]);
    assert_eq!(rows(rear_proto::Table::Workloads), 0, "the provider must delete the rows of an ended contract");
}

#[test]
fn finished_job_frees_capacity_and_keeps_its_log() {
    let mut world = world(1);
    world.submit(1, id(1), job(Restart::OnFailure));
    run_to_the_end(&mut world);
    assert_eq!(phase(&world), Some(Phase::Succeeded));
    assert_eq!(log(&mut world), ["run 1"]);
    assert_eq!(world.disk(0).count(rear_proto::Table::Workloads, &[]), 0, "a result that has arrived is not kept");
    check_ended(&mut world);
    for node in [0, 1] {
        world.crash(node, CrashKind::Seen);
        world.run(Span::secs(20));
    }
    assert_eq!((phase(&world), world.outputs.borrow().runs["job"]), (Some(Phase::Succeeded), 1));
    assert_eq!(log(&mut world), ["run 1"]);

    let ticket = world.command(1, Command::Delete(id(1)));
    world.run(Span::millis(10));
    assert!(world.response(1, ticket).is_some());
    assert_eq!(phase(&world), Some(Phase::Deleted));
    world.check_quiet();
}

/// Stops a party after each of its batches in turn, from the submission of a job until it is over. The world fails if a
/// job that may run only once is started again.
fn restart_at_each_step(victim: NodeNo, restart: Restart) {
    let mut moments = 0;
    let mut succeeded = 0;
    let mut lost = 0;
    for after in seeds::moments(1) {
        let mut world = world(2);
        world.kill_after = Some((victim, after));
        world.submit(1, id(1), job(restart));
        let until = world.now() + Span::secs(3);
        while world.managers(victim).is_some() && world.now() < until {
            world.run(Span::millis(1));
        }
        if world.managers(victim).is_some() {
            break;
        }
        moments += 1;
        world.run(Span::millis(300));
        world.revive(victim);
        run_to_the_end(&mut world);
        let phase = phase(&world);
        let runs = world.outputs.borrow().runs.get("job").copied().unwrap_or(0);
        match phase {
            Some(Phase::Succeeded) => {
                succeeded += 1;
                let lines = log(&mut world);
                // A provider that crashes between the end of the job and the reading of its log loses the log.
                lost += usize::from(lines.is_empty() && victim == 0);
                if lines != [format!("run {runs}")] && !(lines.is_empty() && victim == 0) {
                    world.fail(format!("{lines:?} after {runs} runs; node {victim} restarted after its batch {after}"));
                }
            }
            // The submission was lost, there was no capacity at that moment, or the job may not be repeated.
            None | Some(Phase::Failed) => {}
            other => world.fail(format!("{other:?} after node {victim} restarted after its batch {after}")),
        }
        check_ended(&mut world);
    }
    assert!(moments > 8, "the job succeeded too seldom: {moments} moments, {succeeded} successes");
    assert!(succeeded > 2, "the job succeeded too seldom: {moments} moments, {succeeded} successes");
    assert!(lost <= 3, "too many logs were lost: {lost}");
}

#[test]
fn single_run_job_runs_once_despite_provider_restarts() {
    restart_at_each_step(0, Restart::Never);
}

#[test]
fn single_run_job_runs_once_despite_borrower_restarts() {
    restart_at_each_step(1, Restart::Never);
}

#[test]
fn retried_job_succeeds_despite_provider_restarts() {
    restart_at_each_step(0, Restart::OnFailure);
}

#[test]
fn retried_job_succeeds_despite_borrower_restarts() {
    restart_at_each_step(1, Restart::OnFailure);
}
