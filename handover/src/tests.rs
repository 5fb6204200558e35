//! The copy, through the manager's inputs and effects.

use kernel::{IntentId, Key, Manager as _, NodeId, Ticket, Time};
use rear_proto::Signer;

use crate::{Command, Effect, Input, Job, Manager, Mark, Origin, Stage, Update};

const FIRST: Mark = Mark { origin: Origin { node: NodeId([1; 32]), restore: None }, run: 1, change: 1 };
const RESTARTED: Mark = Mark { run: 2, ..FIRST };
const RESTORED: Mark = Mark { origin: Origin { restore: Some(Key([7; 16])), ..FIRST.origin }, ..FIRST };

fn job(number: u8, stage: Stage) -> Job {
    Job { id: IntentId([number; 16]), stage, entry: String::new() }
}

fn run(manager: &mut Manager, command: Command) -> Vec<Effect> {
    let mut effects = Vec::new();
    manager.handle(Time(0), Input { ticket: Ticket(1), command }, &mut effects);
    effects
}

fn whole(after: Option<Mark>, mark: Mark, jobs: Vec<Job>) -> Command {
    Command::Update(Update { after, mark, is_whole: true, jobs, gone: Vec::new() })
}

fn change(change: u64, job: Job) -> Command {
    let mark = Mark { change, ..FIRST };
    Command::Update(Update { after: Some(FIRST), mark, is_whole: false, jobs: vec![job], gone: Vec::new() })
}

/// Returns a copy with one job in each stage that a lab's node lists.
fn copy() -> Manager {
    let mut manager = Manager::new(Signer::from_secret(&[2; 32]), None);
    let jobs = (1..).zip([Stage::Live, Stage::Unfetched, Stage::Fetched, Stage::Deleted]);
    run(&mut manager, whole(None, FIRST, jobs.map(|(number, stage)| job(number, stage)).collect()));
    manager
}

fn jobs(manager: &Manager) -> Vec<Job> {
    manager.jobs().cloned().collect()
}

#[test]
fn jobs_that_were_deleted_before_a_restart_of_the_lab_are_dropped() {
    let mut manager = copy();
    run(&mut manager, whole(Some(FIRST), RESTARTED, Vec::new()));
    assert_eq!(jobs(&manager), []);
}

#[test]
fn a_job_that_a_restore_has_lost_stays_until_its_user_deletes_it() {
    let mut manager = copy();
    run(&mut manager, whole(Some(FIRST), RESTORED, Vec::new()));
    run(&mut manager, whole(Some(RESTORED), Mark { run: 9, ..RESTORED }, Vec::new()));
    assert_eq!(jobs(&manager), [job(1, Stage::Lost), job(2, Stage::Lost)]);
    run(&mut manager, Command::Forget(IntentId([1; 16])));
    assert_eq!(jobs(&manager), [job(2, Stage::Lost)]);
}

#[test]
fn a_late_list_of_an_earlier_run_changes_nothing() {
    let mut manager = copy();
    run(&mut manager, whole(Some(FIRST), RESTORED, vec![job(5, Stage::Live)]));
    run(&mut manager, whole(None, FIRST, Vec::new()));
    assert_eq!(manager.job(&IntentId([5; 16])), Some(&job(5, Stage::Live)));
}

#[test]
fn only_a_new_stage_is_stored() {
    let mut manager = copy();
    let has_row = |effects: Vec<Effect>| effects.iter().any(|effect| matches!(effect, Effect::Keep(_)));
    assert!(!has_row(run(&mut manager, change(2, Job { entry: "progress".to_owned(), ..job(1, Stage::Live) }))));
    assert!(has_row(run(&mut manager, change(3, job(1, Stage::Unfetched)))));
}
