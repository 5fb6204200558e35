//! Jobs that wait for earlier jobs. The job of the harness is the first step.

use super::*;
use crate::messages::Gathered;

const SECOND: IntentId = IntentId([22; 16]);
const THIRD: IntentId = IntentId([33; 16]);
const WEEK: u64 = 7 * 86_400;

impl Batch {
    fn later_job(&self, name: &str, earlier: IntentId) -> Intent {
        let mut intent = self.harness.manager.definition(&ID).unwrap().clone();
        name.clone_into(&mut intent.name);
        intent.worker_mut().unwrap().after = vec![earlier];
        intent
    }

    fn submit_after(&mut self, id: IntentId, name: &str, earlier: IntentId) {
        let intent = self.later_job(name, earlier);
        self.handle(Input::Submit { ticket: Ticket(2), id, intent, contract: None });
    }

    fn tell(&mut self, id: IntentId, control: impl Into<crate::messages::Control>) {
        self.handle(Input::Control { ticket: Ticket(3), id, control: control.into() });
    }

    fn finish_gathering(&mut self, id: IntentId, size: u64) {
        self.tell(id, ExecutorReport::Gathered { original: None, result: Ok(Gathered { input: None, size }) });
    }

    /// Returns the jobs of the latest order to gather results for a job.
    fn gathers(&self, id: IntentId) -> Option<&[IntentId]> {
        self.effects.iter().rev().find_map(|effect| match effect {
            Effect::Job(JobOrder::Gather { intent, jobs, .. }) if *intent == id => Some(&jobs[..]),
            _ => None,
        })
    }

    fn is_blocked(&self, id: IntentId) -> bool {
        self.harness.manager.intent(&id).unwrap().tasks.unwrap().blocked.is_some()
    }

    fn reason_of(&self, id: IntentId) -> String {
        self.harness.manager.intent(&id).unwrap().reason.unwrap_or_default()
    }

    fn is_refused(&self) -> bool {
        let mut responses = self.effects.iter().filter_map(|effect| match effect {
            Effect::Respond { result, .. } => Some(result),
            _ => None,
        });
        responses.next_back().unwrap().is_err()
    }
}

#[test]
fn job_waits_through_a_failure_and_a_restart_without_capacity_or_deadline() {
    let mut batch = Batch::new("count: 1");
    batch.submit_after(SECOND, "second", ID);
    assert_eq!(batch.reason_of(SECOND), "waiting for test to succeed");
    batch.connect(0);
    batch.end(0, (1, 1), 1);
    batch.finish_gathering(SECOND, 0);
    batch.pass(WEEK);
    batch.harness.restart();
    assert!(batch.reason_of(SECOND).contains("test has failed"));
    assert_eq!(batch.harness.manager.intent(&SECOND).unwrap().standing.deadline, None);
    assert_eq!(batch.slots.len(), 1);
    assert!(batch.is_blocked(SECOND));

    batch.control(UserCommand::RetryTasks(Box::default()));
    assert!(!batch.is_blocked(SECOND));
    batch.connect(1);
    assert_eq!(batch.gathers(SECOND), None);
    let attempt = batch.effects.iter().rev().find_map(|effect| match effect {
        Effect::Job(JobOrder::Give { plan, .. }) => Some(plan.tasks.first()?.number),
        _ => None,
    });
    batch.end(1, (1, attempt.unwrap()), 0);
    assert_eq!(batch.gathers(SECOND), Some(&[ID][..]));
    assert_eq!(batch.slots.len(), 2);

    batch.finish_gathering(SECOND, 1 << 30);
    assert_eq!(batch.slots.len(), 3);
    assert_eq!(batch.harness.manager.arrived(&SECOND), Some(batch.harness.now));
    let storage =
        |id| batch.harness.manager.definition(&id).unwrap().workloads[0].workload.resources.storage.to_units();
    assert_eq!(storage(SECOND), storage(ID) + (1 << 30));
}

#[test]
fn results_stay_while_any_later_job_waits_for_them() {
    let mut batch = Batch::new("count: 1");
    batch.submit_after(SECOND, "second", ID);
    batch.submit_after(THIRD, "third", SECOND);
    batch.connect(0);
    batch.end(0, (1, 1), 0);
    let request = batch.slots[0];
    batch.handle(Input::Manager(ToOrchestrator::Undeployed { request, is_confirmed: true }));
    batch.handle(Input::Manager(ToOrchestrator::Released { request }));
    batch.control(UserCommand::NoteFetched);
    batch.tell(SECOND, UserCommand::StopTasks);
    assert!(batch.reason_of(THIRD).contains("second was stopped"));
    assert!(batch.is_blocked(THIRD));

    batch.handle(Input::Delete { ticket: Ticket(4), id: ID, deletes_data: false });
    assert!(batch.is_refused());
    batch.harness.restart();
    batch.pass(2 * WEEK);
    assert_eq!(batch.harness.view().tasks.unwrap().awaited_by.as_deref(), Some("third"));

    batch.tell(THIRD, UserCommand::StopTasks);
    batch.pass(1);
    assert_eq!(batch.harness.manager.tasks(&ID), None);
    batch.tell(SECOND, UserCommand::RetryTasks(Box::default()));
    assert!(batch.is_refused());
}

#[test]
fn job_cannot_wait_for_a_job_of_another_user_or_for_itself() {
    let mut batch = Batch::new("count: 1");
    let intent = Intent { user: "ana".parse().ok(), ..batch.later_job("second", ID) };
    batch.handle(Input::Submit { ticket: Ticket(2), id: SECOND, intent, contract: None });
    assert!(batch.is_refused());
    batch.submit_after(SECOND, "second", SECOND);
    assert!(batch.is_refused());
    let intent = batch.later_job("test", ID);
    batch.handle(Input::Update { ticket: Ticket(2), id: ID, intent });
    assert!(batch.is_refused());
}

#[test]
fn failure_only_holds_up_the_jobs_that_need_a_success() {
    let mut batch = Batch::new("count: 1");
    batch.submit_after(SECOND, "second", ID);
    let mut summary = batch.later_job("summary", ID);
    summary.worker_mut().unwrap().may_fail = vec![ID];
    batch.handle(Input::Submit { ticket: Ticket(2), id: THIRD, intent: summary, contract: None });
    assert_eq!(batch.reason_of(THIRD), "waiting for test to end");
    assert_eq!(batch.gathers(THIRD), None);

    batch.connect(0);
    batch.end(0, (1, 1), 1);
    assert_eq!(batch.gathers(THIRD), Some(&[ID][..]));
    assert!(batch.is_blocked(SECOND));
}
