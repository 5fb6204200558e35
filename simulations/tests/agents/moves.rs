//! A database moves between its owner's node and two providers, or changes its size, while nodes fail and its owner interferes.

mod database;

use agent::Command;
use kernel::{Rng, Span};
use orchestrator::{Phase, messages::UserCommand};
use simulations::plan::NodeNo;

use self::database::{Database, OWNER, database};
use crate::agents::world::{
    CrashKind, Faults,
    make::{id, intent},
    seeds::{PrintsRepeat, moments, seeds},
};

/// The distance between the steps of a move that one seed disturbs. Other seeds take those in between.
const STRIDE: usize = 8;

#[derive(Debug, Clone, Copy)]
enum Disturbance {
    Crash(NodeNo),
    /// It lasts longer than a move waits.
    Outage(NodeNo),
    Partition,
    Storm,
    FailedCopy,
    Stop,
    Delete,
    Resubmit,
    Cancel,
    MoveTo(NodeNo),
    Resize,
}

impl Database {
    /// Returns where the database must end up now, if that is certain.
    fn disturb(
        &mut self,
        disturbance: Disturbance,
        [from, to]: [NodeNo; 2],
        goal: Option<NodeNo>,
        rng: &mut Rng,
    ) -> Option<NodeNo> {
        // A command that has no response may be lost.
        let goal = goal.filter(|_| self.world.managers(OWNER).is_some() && self.world.commands(OWNER) == 0);
        match disturbance {
            Disturbance::Crash(node) => {
                self.world.crash(node, if rng.below(2) == 0 { CrashKind::Seen } else { CrashKind::Unseen });
            }
            Disturbance::Outage(node) => {
                self.world.kill(node);
                // A copy may stall for five minutes, and the move may then wait as long for another contract.
                self.run(Span::secs(620));
                assert!(node == OWNER || !self.view().is_moving, "the move never ends");
                self.world.revive(node);
            }
            Disturbance::Partition => self.world.cut(OWNER, 1 + rng.below(2) as NodeNo, Span::secs(1 + rng.below(150))),
            Disturbance::Storm => {
                self.world.set_faults(Faults { lose: 150, repeat: 100, crash: 10, fail: 0 });
                self.run(Span::secs(20));
                self.world.heal();
            }
            Disturbance::FailedCopy => self.fail_copy(),
            Disturbance::Stop => self.control(UserCommand::Stop(Vec::new())),
            Disturbance::Delete => self.delete(),
            Disturbance::Resubmit => self.submit(database(to, "1")),
            Disturbance::Cancel => self.submit(database(from, "1")),
            Disturbance::MoveTo(node) => self.move_to(node),
            Disturbance::Resize => self.submit(database(to, "2")),
        }
        match disturbance {
            Disturbance::Crash(_) | Disturbance::Stop => goal,
            Disturbance::Resubmit | Disturbance::Resize => goal.and(Some(to)),
            Disturbance::Cancel => goal.and(Some(from)),
            Disturbance::MoveTo(node) => goal.and(Some(node)),
            _ => None,
        }
    }
}

#[test]
#[cfg_attr(not(feature = "thorough"), ignore = "heavy: .ci/run simulator")]
fn a_disturbed_move_ends_with_one_copy_running_on_the_newest_data() {
    use Disturbance::*;
    let mut all = vec![Partition, Storm, FailedCopy, Stop, Delete, Resubmit, Cancel, Resize];
    all.extend((0..3).flat_map(|node| [Crash(node), Outage(node), MoveTo(node)]));
    for seed in seeds(0..all.len() as u64) {
        let _tells = PrintsRepeat { seed };
        let mut rng = Rng::from_number(seed);
        let mut database = Database::new(seed);
        for (round, moment) in moments(STRIDE).enumerate() {
            let from = database.settle();
            let to = (from + 1 + rng.below(2) as NodeNo) % 3;
            database.move_to(to);
            database.steps(moment + seed as usize / all.len() % STRIDE);
            let is_last = database.place() == Some(to) && from != OWNER && to != OWNER;
            let first = all[(seed as usize + round) % all.len()];
            let second = all.get(rng.below(2 * all.len() as u64) as usize).copied();
            let mut goal = Some(to);
            for disturbance in std::iter::once(first).chain(second) {
                println!("{}: {disturbance:?} in a move from {from} to {to}", database.world.age());
                goal = database.disturb(disturbance, [from, to], goal, &mut rng);
                database.steps(rng.below(40) as usize);
            }
            let end = database.settle();
            let failure = database.view().move_failure;
            assert!(goal.is_none_or(|goal| goal == end), "it runs on node {end}: {failure:?}");
            assert!(end == from || second.is_some() || failure.is_none(), "{failure:?}");
            if is_last {
                break;
            }
        }
        database.finish();
    }
}

#[test]
fn a_start_after_an_import_waits_for_the_provider_without_being_refused() {
    let mut database = Database::new(1);
    database.move_to(OWNER);
    database.settle();
    database.control(UserCommand::Stop(Vec::new()));
    database.run(Span::secs(1));
    database.import();
    database.control(UserCommand::Start(Vec::new()));
    assert_eq!(database.view().obstacle, None);
    database.run(Span::millis(150));
    assert_eq!(database.place(), Some(OWNER));
}

#[test]
fn a_database_that_loses_its_room_in_a_resize_can_wait_or_move() {
    for moves in [false, true] {
        let mut db = Database::new(1);
        db.submit(database(1, "2"));
        while db.world.managers_of(1).rear.kept().next().is_none() {
            db.steps(1);
        }
        db.world.submit(1, id(2), intent("rival", 8, Span::secs(300)));
        db.run(Span::secs(60));
        let problem = db.view().standing.problem.unwrap();
        assert!(problem.contains("full"), "{problem}");
        assert!(problem.contains("`tombolo move db --to DOMAIN`"), "{problem}");
        if moves {
            db.move_to(2);
        } else {
            db.world.command(1, Command::Delete(id(2)));
        }
        assert_eq!(db.settle(), if moves { 2 } else { 1 });
    }
}

#[test]
fn a_resized_database_goes_before_the_waiting_intents_of_its_owner() {
    for seed in seeds(0..16) {
        let _tells = PrintsRepeat { seed };
        let node = seed as NodeNo % 2;
        let mut db = Database::new(seed);
        db.move_to(node);
        db.settle();
        let mut rival = database(node, "4");
        rival.name = "rival".into();
        rival.workloads[0].workload.name = "rival".into();
        db.world.submit(OWNER, id(2), rival);
        db.run(Span::secs(20));
        db.submit(database(node, "2"));
        db.run(Span::secs(5));
        assert_eq!(db.view().phase, Phase::Running);
    }
}
