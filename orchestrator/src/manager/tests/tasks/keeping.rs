//! Results stay, on this node and at providers, until the user has them.

use rear_proto::{tasks::SHELL_PROGRAM, workload::Restart};

use super::*;
use crate::messages::Transfer;

const DAY: u64 = 86_400;

fn failed_job() -> Batch {
    let mut batch = Batch::new("count: 1, retries: 0");
    batch.connect(0);
    end(&mut batch, 0, 1);
    batch
}

/// Lets an attempt of the only task fail, and confirms the release of its slot.
fn end(batch: &mut Batch, slot: usize, attempt: u32) {
    batch.end(slot, (1, attempt), 1);
    let request = batch.slots[slot];
    batch.handle(Input::Manager(ToOrchestrator::Undeployed { request, is_confirmed: true }));
    batch.handle(Input::Manager(ToOrchestrator::Released { request }));
    assert!(batch.has_ended());
}

/// Restarts the node, and returns whether the job still exists after some days.
fn outlasts(batch: &mut Batch, days: u64) -> bool {
    batch.harness.restart();
    batch.pass(days * DAY);
    batch.harness.manager.tasks(&ID).is_some()
}

#[test]
fn job_expires_a_week_after_its_results_were_fetched() {
    let mut batch = failed_job();
    assert!(outlasts(&mut batch, 400));
    assert_eq!(batch.harness.manager.unfetched_jobs().count(), 1);
    batch.control(UserCommand::NoteFetched);
    assert_eq!(batch.harness.manager.unfetched_jobs().count(), 0);
    assert!(outlasts(&mut batch, 6));
    assert!(!outlasts(&mut batch, 2));
}

#[test]
fn results_of_a_retry_have_to_be_fetched_again() {
    let mut batch = failed_job();
    batch.control(UserCommand::NoteFetched);
    batch.control(UserCommand::RetryTasks(Box::default()));
    batch.control(UserCommand::NoteFetched);
    batch.control(UserCommand::StopTasks);
    let request = batch.slots[1];
    batch.handle(Input::Manager(ToOrchestrator::Undeployed { request, is_confirmed: true }));
    batch.handle(Input::Manager(ToOrchestrator::Released { request }));
    batch.pass(30 * DAY);
    assert!(batch.harness.view().tasks.unwrap().is_unfetched);
}

#[test]
fn job_with_results_at_a_provider_never_counts_as_fetched() {
    let mut batch = Batch::new("count: 1");
    batch.connect(0);
    batch.finish(0, 1);
    batch.report(0, SlotNews::Disconnected);
    batch.control(UserCommand::StopTasks);
    batch.pass(100);
    batch.control(UserCommand::NoteFetched);
    let tasks = batch.harness.view().tasks.unwrap();
    assert!(tasks.has_ended && tasks.has_uncollected_results && tasks.is_unfetched, "{tasks:?}");
}

#[test]
fn deleting_a_stopped_job_reaches_its_overdue_results() {
    let mut batch = Batch::with("count: 1", |batch, _| batch.becomes_overdue = true);
    batch.connect(0);
    batch.finish(0, 1);
    batch.report(0, SlotNews::Disconnected);
    batch.control(UserCommand::StopTasks);
    batch.pass(100);
    let request = batch.slots[0];
    batch.handle(Input::Manager(ToOrchestrator::Undeployed { request, is_confirmed: false }));
    batch.handle(Input::Manager(ToOrchestrator::Released { request }));
    batch.pass(30 * DAY);
    assert!(batch.harness.view().tasks.unwrap().has_uncollected_results);
    assert_eq!(batch.harness.view().data_expiry, None);
    let out = batch.harness.handle(Input::Delete { ticket: Ticket(3), id: ID, deletes_data: false });
    assert!(out.iter().any(|effect| matches!(effect, Effect::Rear(ToRear::Acquire { data: Some(_), .. }))), "{out:?}");
}

#[test]
fn full_node_refuses_a_workload_rather_than_drop_unfetched_results() {
    let mut batch = failed_job();
    batch.harness.manager.config.intents = 1;
    for is_fetched in [false, true] {
        let submission =
            Input::Submit { ticket: Ticket(3), id: IntentId([3; 16]), intent: intent(&[("b", 1)]), contract: None };
        let out = batch.harness.handle(submission);
        assert_eq!(out.iter().any(|effect| matches!(effect, Effect::Respond { result: Ok(_), .. })), is_fetched);
        batch.control(UserCommand::NoteFetched);
    }
}

/// Returns a shell and a task that must not run twice, both running at a provider that doesn't delete their data.
fn unique_work() -> [Batch; 2] {
    [true, false].map(|is_shell| {
        let mut batch = Batch::with("count: 1", |batch, intent| {
            batch.becomes_overdue = true;
            let workload = &mut intent.workloads[0].workload;
            if is_shell {
                workload.args = vec![SHELL_PROGRAM.to_owned()];
            } else {
                workload.restart = Restart::Never;
            }
        });
        batch.connect(0);
        batch.begin(0, Some(1));
        batch
    })
}

#[test]
fn shell_waits_for_its_worker_without_a_deadline() {
    for news in [SlotNews::Disconnected, SlotNews::Transfer(Transfer::Stalls)] {
        let [mut shell, _] = unique_work();
        shell.report(0, news);
        shell.pass(1000);
        assert!(shell.closed.is_empty(), "{}", shell.reason());
    }
}

#[test]
fn work_that_cannot_be_repeated_stays_with_a_silent_provider() {
    for mut batch in unique_work() {
        batch.handle(Input::Manager(ToOrchestrator::Silent { request: batch.slots[0], lasts: Span::secs(DAY) }));
        assert_eq!(batch.slots.len(), 1);
    }
}

#[test]
fn work_that_cannot_be_repeated_is_sought_while_its_provider_keeps_it() {
    for mut batch in unique_work() {
        batch.harness.now = batch.harness.now + Span::secs(30 * DAY);
        let mut effects = batch.harness.restart();
        for step in 0..200 {
            if step == 100 {
                batch.harness.now = batch.harness.now + Span::secs(2 * DAY);
            }
            assert!(!batch.has_ended(), "{}", batch.reason());
            let answer = effects.iter().find_map(|effect| match *effect {
                Effect::Rear(ToRear::Adopt { request, .. }) => {
                    Some(ToOrchestrator::Ended { request, reason: EndReason::Forgotten, text: String::new() })
                }
                Effect::Rear(ToRear::Acquire { request, data: Some(_), .. }) => {
                    Some(ToOrchestrator::Failed { request, refusal: rear_proto::Code::Timeout.into() })
                }
                Effect::Rear(ToRear::LookUp { .. }) => panic!("the slot has given up its results"),
                _ => None,
            });
            effects = match answer {
                Some(answer) => batch.harness.handle(Input::Manager(answer)),
                None => batch.harness.wake(),
            };
        }
        assert!(batch.reason().contains("retention period has ended"), "{}", batch.reason());
    }
}
