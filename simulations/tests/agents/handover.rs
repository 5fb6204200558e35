//! A member's copy of its jobs at the lab's node, while both crash, responses overtake each other, and the lab's node is restored.
//!
//! The test plays the two daemons: it carries each request and response between the agents.

use std::collections::{BTreeMap, BTreeSet};

use agent::Command;
use handover::{Job, Mark, Stage, Update};
use kernel::{IntentId, Rng, Span};
use orchestrator::{Intent, Phase, messages::UserCommand};
use rear_proto::user::UserName;
use simulations::{
    plan::{FaultAct, NodeNo},
    scenario::TaskLoad,
};

use crate::agents::world::{
    CrashKind, Faults, World,
    make::{fast_with_workers, id, offer_for_workers, with_tasks},
    seeds::{PrintsRepeat, seeds},
};

pub(super) const LAB: NodeNo = 1;
const LAPTOP: NodeNo = 2;
const ROUNDS: u64 = 150;

/// The daemons of a lab's node and of a laptop.
struct Daemons {
    world: World,
    rng: Rng,
    /// The responses that have yet to reach the laptop.
    in_flight: Vec<Update>,
    /// The laptop and the lab's node can't reach each other before this round.
    cut_until: u64,
}

fn ana() -> Option<UserName> {
    "ana".parse().ok()
}

/// Creates a server, a lab's node that stores so many intents, and a laptop.
pub(super) fn lab(seed: u64, intents: usize) -> World {
    let mut config = fast_with_workers(Span::secs(60));
    config.orchestrator.intents = intents;
    config.orchestrator.deleted_shown = 2;
    World::new(seed, Faults::default(), vec![vec![offer_for_workers("2")], Vec::new(), Vec::new()], &config)
}

pub(super) fn job_of(user: &str) -> Intent {
    let tasks = TaskLoad { count: 2, at_once: 1, worker: true, ..TaskLoad::default() };
    Intent { user: user.parse().ok(), ..with_tasks("job", &tasks) }
}

/// Restores the lab's node from its backup, and waits until it runs again.
pub(super) fn restore(world: &mut World) {
    world.engine().strike_now(FaultAct::LostDisk { node: LAB, back_after: Span::secs(1) });
    world.run(Span::secs(5));
}

/// Returns a job as the API of the lab's node lists it.
fn listed(world: &World, id: IntentId) -> Option<Job> {
    let view = world.managers(LAB)?.orchestrator.intent(&id)?;
    let tasks = view.tasks?;
    let stage = match view.phase {
        Phase::Deleted => Stage::Deleted,
        phase if !phase.has_ended() => Stage::Live,
        _ if tasks.is_unfetched => Stage::Unfetched,
        _ => Stage::Fetched,
    };
    Some(Job { id, stage, entry: format!("{} {}", view.phase, tasks.succeeded) })
}

fn response(world: &World, after: Option<Mark>) -> Option<Update> {
    let (changes, mark) = world.managers(LAB)?.changes_for_member(ana(), after);
    let jobs = changes.changed.iter().chain(&changes.waiting).filter_map(|id| listed(world, *id)).collect();
    Some(Update { after, mark, is_whole: changes.is_whole, jobs, gone: changes.gone })
}

impl Daemons {
    fn copy(&self) -> BTreeMap<IntentId, Job> {
        self.world.managers_of(LAPTOP).handover.jobs().map(|job| (job.id, job.clone())).collect()
    }

    fn ask(&mut self) {
        let Some(laptop) = self.world.managers(LAPTOP) else { return };
        self.in_flight.extend(response(&self.world, laptop.handover.mark()));
    }

    fn deliver(&mut self, index: usize) {
        let update = self.in_flight.remove(index);
        let mark = |world: &World| world.managers(LAPTOP).and_then(|laptop| laptop.handover.mark());
        let before = mark(&self.world);
        self.world.command(LAPTOP, Command::Handover(handover::Command::Update(update)));
        if let Some((before, after)) = before.zip(mark(&self.world)) {
            let is_older = before.is_of_same_run(&after) && after.change < before.change;
            assert!(!is_older, "the copy has gone back to an older state");
        }
    }

    fn play(&mut self, round: u64) {
        let earlier = id(self.rng.below(round + 1));
        match self.rng.below(20) {
            0..4 => drop(self.world.submit(LAB, id(round), job_of("ana"))),
            4 => drop(self.world.submit(LAB, id(round), job_of("ben"))),
            5..9 => drop(self.world.command(LAB, Command::DeleteWithData(earlier))),
            9..13 => drop(self.world.command(LAB, Command::Control(earlier, UserCommand::NoteFetched.into()))),
            13 => self.world.crash(LAB, CrashKind::Seen),
            14 => {
                self.world.crash(LAPTOP, CrashKind::Unseen);
                self.in_flight.clear();
            }
            15 if round >= self.cut_until => {
                self.world.cut(LAB, LAPTOP, Span::secs(5));
                self.cut_until = round + 10;
                self.in_flight.clear();
            }
            _ => {}
        }
        if round >= self.cut_until {
            self.ask();
        }
        self.world.run(Span::millis(self.rng.below(1000)));
        while !self.in_flight.is_empty() && self.rng.below(2) == 0 {
            let index = self.rng.below(self.in_flight.len() as u64);
            self.deliver(usize::try_from(index).unwrap());
        }
    }

    /// Lets the jobs end, and the copy catch up. Returns the jobs that the copy has as lost.
    fn settle(&mut self) -> BTreeSet<IntentId> {
        self.world.heal();
        self.world.run(Span::secs(60));
        self.ask();
        while let Some(last) = self.in_flight.len().checked_sub(1) {
            self.deliver(last);
        }
        self.world.run(Span::secs(1));

        let truth = response(&self.world, None).unwrap().jobs;
        let (lost, others): (BTreeMap<_, _>, _) =
            self.copy().into_iter().partition(|(_, job)| job.stage == Stage::Lost);
        assert_eq!(others, truth.into_iter().map(|job| (job.id, job)).collect(), "the copy differs from the list");
        let next = response(&self.world, self.world.managers_of(LAPTOP).handover.mark()).unwrap();
        assert!(!next.is_whole && next.jobs.is_empty(), "a current copy gets {next:?}");
        lost.into_keys().collect()
    }
}

fn run(seed: u64) {
    let _tells = PrintsRepeat { seed };
    let world = lab(seed, 4096);
    let rng = Rng::from_number(seed);
    let mut daemons = Daemons { world, rng, in_flight: Vec::new(), cut_until: 0 };
    (0..ROUNDS / 2).for_each(|round| daemons.play(round));
    assert_eq!(daemons.settle(), BTreeSet::new(), "a job counts as lost without a restore");

    daemons.world.engine().back_up(LAB);
    let backed_up = daemons.copy();
    (ROUNDS / 2..ROUNDS).for_each(|round| daemons.play(round));
    daemons.settle();
    let newer = daemons.copy().into_values().filter(|job| !backed_up.contains_key(&job.id));
    let wanted = newer.filter(|job| matches!(job.stage, Stage::Live | Stage::Unfetched));
    let wanted: BTreeSet<_> = wanted.map(|job| job.id).collect();
    assert!(!wanted.is_empty());

    daemons.world.kill(LAPTOP);
    restore(&mut daemons.world);
    daemons.world.revive(LAPTOP);
    assert_eq!(daemons.settle(), wanted, "the laptop doesn't list the lost jobs");
    daemons.world.crash(LAPTOP, CrashKind::Seen);
    daemons.world.crash(LAB, CrashKind::Seen);
    assert_eq!(daemons.settle(), wanted, "the laptop doesn't list the lost jobs");
}

#[test]
fn the_copy_follows_the_lab_and_keeps_the_jobs_that_a_restore_has_lost() {
    seeds(0..2).for_each(run);
}

#[cfg(feature = "planted")]
#[test]
#[should_panic(expected = "gone back to an older state")]
fn the_check_finds_a_late_response_that_counts() {
    let _bug = kernel::planted::Bug::TakeLateList.plant();
    run(0);
}

#[cfg(feature = "planted")]
#[test]
#[should_panic(expected = "doesn't list the lost jobs")]
fn the_check_finds_a_lost_job_that_vanishes() {
    let _bug = kernel::planted::Bug::DropLostJob.plant();
    run(0);
}
