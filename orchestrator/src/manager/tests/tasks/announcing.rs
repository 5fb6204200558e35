//! Which ends of jobs are announced, and for how long they are kept.

use super::*;
use crate::{
    intent::NotifyOn,
    job_ends::{JobEnd, Outcome},
};

fn with_command() -> Config {
    Config { notify: Some(NotifyOn::Fail), ..Config::default() }
}

/// Starts a job of two tasks on a node with a command.
fn start(notify: Option<NotifyOn>) -> Batch {
    let mut batch = Batch::with("count: 2, atOnce: 1", |batch, intent| {
        batch.harness.manager = Manager::new(with_command(), ME);
        intent.notify = notify;
    });
    batch.connect(0);
    batch
}

/// Lets the first task succeed, and the second exit with this code.
fn finish(batch: &mut Batch, code: i32) {
    batch.end(0, (1, 1), 0);
    batch.end(0, (2, 1), code);
    release(batch, 0);
    assert!(batch.has_ended());
}

fn release(batch: &mut Batch, slot: usize) {
    let request = batch.slots[slot];
    batch.handle(Input::Manager(ToOrchestrator::Undeployed { request, is_confirmed: true }));
    batch.handle(Input::Manager(ToOrchestrator::Released { request }));
}

fn ends(batch: &Batch) -> Vec<JobEnd> {
    batch.harness.manager.announcements().into_iter().map(|announcement| announcement.end).collect()
}

fn outcomes(batch: &Batch) -> Vec<Outcome> {
    ends(batch).iter().map(|end| end.outcome).collect()
}

fn delete(batch: &mut Batch) {
    batch.handle(Input::Delete { ticket: Ticket(3), id: ID, deletes_data: true });
}

#[test]
fn choice_of_the_job_overrules_the_default_of_the_node() {
    for (notify, code, wanted) in [
        (None, 0, None),
        (None, 3, Some(Outcome::Failed)),
        (Some(NotifyOn::End), 0, Some(Outcome::Succeeded)),
        (Some(NotifyOn::End), 3, Some(Outcome::Failed)),
        (Some(NotifyOn::Never), 3, None),
    ] {
        let mut batch = start(notify);
        finish(&mut batch, code);
        assert_eq!(outcomes(&batch), Vec::from_iter(wanted), "{notify:?}, exit code {code}");
    }
}

#[test]
fn stop_by_the_user_is_no_failure() {
    for (notify, wanted) in [(NotifyOn::Fail, None), (NotifyOn::End, Some(Outcome::Stopped))] {
        let mut batch = start(Some(notify));
        batch.control(UserCommand::StopTasks);
        batch.pass(700);
        assert!(batch.has_ended());
        assert_eq!(outcomes(&batch), Vec::from_iter(wanted));
    }
}

#[test]
fn end_outlasts_restarts_until_it_is_confirmed() {
    let mut batch = start(None);
    finish(&mut batch, 3);
    let before = ends(&batch);
    let end = &before[0];
    assert_eq!((end.tasks, end.succeeded, end.failed), (2, 1, 1));
    assert!(end.reason.as_ref().unwrap().contains("code 3"), "{end:?}");

    batch.harness.restart_with(with_command());
    assert_eq!(ends(&batch), before);
    batch.control(ExecutorReport::Announced(end.ended));
    batch.harness.restart_with(with_command());
    assert!(ends(&batch).is_empty());
}

#[test]
fn retried_job_is_announced_again_even_before_the_first_confirmation() {
    let mut batch = start(Some(NotifyOn::End));
    finish(&mut batch, 3);
    batch.control(UserCommand::RetryTasks(Box::default()));
    batch.connect(1);
    batch.end(1, (2, 2), 0);
    assert_eq!(outcomes(&batch), [Outcome::Failed, Outcome::Succeeded]);

    let first = ends(&batch)[0].ended;
    batch.control(ExecutorReport::Announced(first));
    assert_eq!(outcomes(&batch), [Outcome::Succeeded]);
}

#[test]
fn job_keeps_only_its_latest_ends() {
    let mut batch = start(None);
    finish(&mut batch, 3);
    let first = ends(&batch)[0].ended;
    for (slot, attempt) in (1..=8).zip(2..) {
        batch.control(UserCommand::RetryTasks(Box::default()));
        batch.connect(slot);
        batch.end(slot, (2, attempt), 3);
        release(&mut batch, slot);
    }
    assert_eq!(ends(&batch).len(), 8);
    assert!(ends(&batch)[0].ended > first);
}

#[test]
fn deleted_job_stays_until_its_end_is_confirmed() {
    let mut batch = start(None);
    finish(&mut batch, 3);
    delete(&mut batch);
    batch.harness.restart_with(with_command());
    assert_eq!(batch.harness.view().phase, Phase::Deleted);
    assert_eq!(outcomes(&batch), [Outcome::Failed]);

    let ended = ends(&batch)[0].ended;
    batch.control(ExecutorReport::Announced(ended));
    assert!(!batch.harness.rows.contains_key(&ID.0[..]));
}

#[test]
fn deleting_a_running_job_announces_nothing() {
    let mut batch = start(Some(NotifyOn::End));
    delete(&mut batch);
    release(&mut batch, 0);
    assert!(ends(&batch).is_empty());
}

#[test]
fn job_that_ended_without_a_command_is_never_announced() {
    let mut batch = Batch::new("count: 2, atOnce: 1");
    batch.connect(0);
    finish(&mut batch, 0);
    batch.harness.restart_with(with_command());
    batch.control(ExecutorReport::LoseResults(vec![1]));
    assert_eq!(batch.harness.view().phase, Phase::Failed);
    assert!(ends(&batch).is_empty());
}

#[test]
fn removing_the_command_drops_the_ends() {
    let mut batch = start(None);
    finish(&mut batch, 3);
    batch.harness.restart();
    batch.harness.restart_with(with_command());
    assert!(ends(&batch).is_empty());
}
