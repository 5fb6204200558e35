//! Jobs with workers: the plans that answer their reports, also when the two cross on the way.

mod after;
mod allocations;
mod announcing;
mod collecting;
mod keeping;
mod notices;
mod providers;
mod retry;
mod sharing;
mod sizes;
mod stopping;
mod waits;

use manager_messages::{DataPlace, DataTerms, Keep, RemoteData};
use rear_proto::{
    tasks::{Attempt, Progress, TaskEnd},
    workload::Cause,
};

use super::*;
use crate::messages::{JobOrder, Repair, SlotNews};

/// A job whose slots all find a place, and the latest plan of each.
struct Batch {
    harness: Harness,
    slots: Vec<RequestId>,
    plans: BTreeMap<RequestId, Vec<u32>>,
    closed: Vec<RequestId>,
    /// The providers of the slots, in turn.
    providers: Vec<u8>,
    /// The status that new slots reach.
    status: Status,
    /// Whether providers keep data after a contract.
    keeps_data: bool,
    /// Whether providers keep data beyond its retention period of a day.
    becomes_overdue: bool,
    effects: Vec<Effect>,
}

impl Batch {
    fn new(tasks: &str) -> Self {
        Self::with(tasks, |_, _| {})
    }

    fn with(tasks: &str, prepare: impl FnOnce(&mut Self, &mut Intent)) -> Self {
        let workload = format!("{{name: a, image: box, resources: {{cpu: 1, memory: 1Gi}}, tasks: {{{tasks}}}}}");
        let text = format!(
            "{{apiVersion: tombolo/v1, kind: Intent, metadata: {{name: test}}, spec: {{workloads: [{workload}]}}}}"
        );
        let mut intent = parse(&text).unwrap().resolve(|_| Err(())).unwrap();
        let mut batch = Self {
            harness: Harness::new(),
            slots: Vec::new(),
            plans: BTreeMap::new(),
            closed: Vec::new(),
            providers: vec![2],
            status: Status::Running,
            keeps_data: true,
            becomes_overdue: false,
            effects: Vec::new(),
        };
        prepare(&mut batch, &mut intent);
        batch.handle(Input::Submit { ticket: Ticket(1), id: ID, intent, contract: None });
        batch
    }

    fn handle(&mut self, input: Input) {
        let out = self.harness.handle(input);
        self.follow(&out);
    }

    fn follow(&mut self, out: &[Effect]) {
        self.effects.extend_from_slice(out);
        for effect in out {
            match effect {
                Effect::Job(JobOrder::Give { request, plan, .. }) => {
                    self.plans.insert(*request, plan.tasks.iter().map(|attempt| attempt.task).collect());
                }
                Effect::Vfabric(ToVfabric::Undeploy { request, .. }) => self.closed.push(*request),
                _ => {}
            }
        }
        for effect in out {
            match *effect {
                Effect::Rear(ToRear::LookUp { request, .. }) => {
                    self.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: None }))
                }
                Effect::Rear(ToRear::Acquire { request, .. } | ToRear::Adopt { request, .. }) => self.sell(request),
                _ => {}
            }
        }
    }

    fn sell(&mut self, request: RequestId) {
        let provider = self.providers[self.slots.len() % self.providers.len()];
        let number = request.0.to_le_bytes()[0];
        self.slots.push(request);
        let data = RemoteData { origin: kernel::FlavourId([provider; 16]), channel: kernel::Key([number; 16]) };
        self.handle(Input::Manager(ToOrchestrator::Ready {
            request,
            contract: contract(number),
            provider: NodeId([provider; 32]),
            price: rate(),
            place: Some(DataPlace::Remote(data)),
            data: self.keeps_data.then_some(DataTerms {
                kept_for: Span::secs(86_400),
                is_there: true,
                becomes_overdue: self.becomes_overdue,
            }),
            notice: None,
        }));
        self.handle(Input::Manager(ToOrchestrator::Status { request, status: self.status.clone() }));
    }

    fn pass(&mut self, seconds: u64) {
        let until = self.harness.now + Span::secs(seconds);
        while self.harness.manager.next_wake().is_some_and(|wake| wake.0 <= until) {
            let out = self.harness.wake();
            self.follow(&out);
        }
        self.harness.now = until;
    }

    fn reason(&self) -> String {
        self.harness.view().reason.unwrap_or_default()
    }

    fn has_ended(&self) -> bool {
        self.harness.view().tasks.unwrap().has_ended
    }

    /// Returns what stays of each closed slot.
    fn kept(&self) -> Vec<Keep> {
        let keep = |effect: &Effect| {
            if let Effect::Vfabric(ToVfabric::Undeploy { keep, .. }) = effect { Some(*keep) } else { None }
        };
        self.effects.iter().filter_map(keep).collect()
    }

    /// Reports that the result of a task waits at its worker.
    fn finish(&mut self, slot: usize, task: u32) {
        self.report(slot, SlotNews::Progress(Progress { running: None, finished: vec![Attempt::first(task)] }));
    }

    fn control(&mut self, control: impl Into<Control>) {
        self.handle(Input::Control { ticket: Ticket(2), id: ID, control: control.into() });
    }

    fn report(&mut self, slot: usize, news: SlotNews) {
        self.control(ExecutorReport::Workers(vec![(self.slots[slot], news)]));
    }

    fn connect(&mut self, slot: usize) {
        self.report(slot, SlotNews::Connected { connection: 1, progress: Progress::default() });
    }

    fn begin(&mut self, slot: usize, task: Option<u32>) {
        self.report(slot, SlotNews::Progress(Progress { running: task.map(Attempt::first), finished: Vec::new() }));
    }

    fn end(&mut self, slot: usize, attempt: (u32, u32), code: i32) {
        let failure = (code != 0).then_some(Cause::Exited(code));
        self.report(slot, SlotNews::Ended(TaskEnd { attempt: attempt.into(), failure, duration: Span::secs(60) }));
    }

    fn plan(&self, slot: usize) -> &[u32] {
        &self.plans[&self.slots[slot]]
    }

    /// Returns the tasks that have succeeded, and those that have failed.
    fn counts(&self) -> (u32, u32) {
        let tasks = self.harness.view().tasks.unwrap();
        (tasks.succeeded, tasks.failed)
    }
}

#[test]
fn slots_get_the_tasks_in_order_and_close_when_none_is_left() {
    let mut batch = Batch::new("count: 3, atOnce: 2");
    (0..2).for_each(|slot| batch.connect(slot));
    assert_eq!((batch.slots.len(), batch.plan(0), batch.plan(1)), (2, &[1][..], &[2][..]));
    batch.end(1, (2, 1), 0);
    assert_eq!(batch.plan(1), [3]);
    batch.end(0, (1, 1), 0);
    assert_eq!((batch.harness.view().phase, &batch.closed[..]), (Phase::Running, &batch.slots[..1]));
    batch.end(1, (3, 1), 0);
    assert_eq!((batch.harness.view().phase, &batch.closed), (Phase::Succeeded, &batch.slots));
}

#[test]
fn task_fails_once_if_its_whole_container_runs_out_of_memory() {
    let mut batch = Batch::new("count: 2, atOnce: 1");
    batch.connect(0);
    batch.begin(0, Some(1));
    let reason = rear_proto::workload::Reason::new(Cause::OutOfMemory, "out of memory");
    for status in [Status::BackingOff { reason, delay: Span::secs(1) }, Status::Running] {
        batch.handle(Input::Manager(ToOrchestrator::Status { request: batch.slots[0], status }));
    }
    batch.connect(0);
    assert_eq!((batch.counts(), batch.plan(0)), ((0, 1), &[2][..]));
}

#[test]
fn task_on_a_machine_without_memory_resumes_after_a_pause_until_it_stops_making_progress() {
    let mut batch = Batch::new("count: 1");
    for slot in 0..12 {
        batch.connect(slot);
        assert_eq!((batch.counts(), batch.plan(slot)), ((0, 0), &[1][..]));
        batch.begin(slot, Some(1));
        if slot < 8 {
            batch.report(slot, SlotNews::Checkpoint(1));
        }
        (0..2).for_each(|_| batch.report(slot, SlotNews::MemoryShortage(Attempt::first(1))));
        batch.pass(25);
        assert_eq!(batch.slots.len(), slot + 1);
        batch.pass(10);
    }
    assert_eq!(batch.counts(), (0, 1));
}

#[test]
fn repeated_and_late_results_count_once() {
    let mut batch = Batch::new("count: 9, atOnce: 2");
    (0..2).for_each(|slot| batch.connect(slot));
    for (slot, code) in [(0, 0), (0, 0), (1, 0), (1, 3)] {
        batch.end(slot, (1, 1), code);
    }
    assert_eq!(batch.counts(), (1, 0));
}

#[test]
fn task_that_a_worker_has_begun_on_its_own_is_not_given_again() {
    let mut batch = Batch::new("count: 9, atOnce: 2");
    (0..2).for_each(|slot| batch.connect(slot));
    batch.report(1, SlotNews::Disconnected);
    let progress = Progress { running: Some(Attempt::first(4)), finished: vec![Attempt::first(2)] };
    batch.report(1, SlotNews::Connected { connection: 2, progress });
    batch.end(0, (1, 1), 0);
    batch.end(0, (3, 1), 0);
    assert_eq!((batch.plan(0), batch.plan(1)), (&[5][..], &[4][..]));
}

#[test]
fn task_that_a_crossed_plan_has_killed_runs_again() {
    let mut batch = Batch::new("count: 2, atOnce: 1");
    batch.connect(0);
    // The worker has begun a task of its share, and kills it when it reads the plan.
    batch.begin(0, Some(2));
    batch.begin(0, None);
    batch.end(0, (1, 1), 0);
    assert_eq!(batch.plan(0), [2]);
    batch.end(0, (2, 1), 0);
    assert_eq!(batch.harness.view().phase, Phase::Succeeded);
}

#[test]
fn job_stops_when_its_first_ten_tasks_fail() {
    let mut batch = Batch::new("count: 500, atOnce: 1, retries: 0");
    batch.connect(0);
    (1..=10).for_each(|task| batch.end(0, (task, 1), 127));
    let view = batch.harness.view();
    let why = "workload 'a' failed: its first 10 tasks all failed (1, 2, 3, 4, 5, …: exited with code 127)";
    assert_eq!((view.phase, view.reason.as_deref(), &batch.closed), (Phase::Failed, Some(why), &batch.slots));
}

#[test]
fn retry_after_a_restart_runs_only_the_failed_tasks() {
    let mut batch = Batch::new("count: 3, atOnce: 1, retries: 0");
    batch.connect(0);
    (1..=3).for_each(|task| batch.end(0, (task, 1), i32::from(task == 2)));
    batch.harness.restart();
    assert_eq!((batch.harness.view().phase, batch.counts()), (Phase::Failed, (2, 1)));
    batch.control(UserCommand::RetryTasks(Box::default()));
    batch.connect(1);
    assert_eq!(batch.plan(1), [2]);
    // The old failure is no failure of the new attempt.
    batch.end(1, (2, 1), 1);
    batch.end(1, (2, 2), 0);
    assert_eq!((batch.harness.view().phase, batch.counts()), (Phase::Succeeded, (3, 0)));
}

fn fail_pull(batch: &mut Batch, seconds: u64) {
    let reason = rear_proto::workload::Reason::new(Cause::NotStarted, "no image");
    let status = Status::BackingOff { reason, delay: Span::secs(seconds) };
    batch.handle(Input::Manager(ToOrchestrator::Status { request: batch.slots[0], status }));
}

#[test]
fn slot_that_cannot_start_is_deleted_before_its_contract_ends() {
    let mut batch = Batch::with("count: 1", |batch, _| batch.status = Status::Starting);
    (1..=3).for_each(|seconds| fail_pull(&mut batch, seconds));
    let is_released =
        |batch: &Batch| batch.effects.iter().any(|effect| matches!(effect, Effect::Rear(ToRear::Release { .. })));
    assert_eq!((batch.kept(), batch.slots.len()), (vec![data::DELETED], 2));
    assert!(!is_released(&batch));
    batch.handle(Input::Manager(ToOrchestrator::Undeployed { request: batch.slots[0], is_confirmed: true }));
    assert!(is_released(&batch));
}

#[test]
fn job_waits_for_room_in_a_library_but_not_for_one_that_is_too_small() {
    for (cause, has_failed) in [(Cause::NoRoom, false), (Cause::TooLarge, true)] {
        let mut batch = Batch::with("count: 1", |batch, _| batch.status = Status::Starting);
        for _ in 0..4 {
            let reason = rear_proto::workload::Reason::new(cause, "no space");
            let status = Status::BackingOff { reason, delay: Span::secs(1) };
            batch.handle(Input::Manager(ToOrchestrator::Status { request: *batch.slots.last().unwrap(), status }));
            batch.pass(2);
        }
        assert_eq!(batch.harness.view().phase == Phase::Failed, has_failed, "{cause:?}");
    }
}

#[test]
fn job_that_retries_a_pull_is_not_called_failed() {
    let mut batch = Batch::with("count: 1", |batch, _| batch.status = Status::Starting);
    fail_pull(&mut batch, 1);
    assert_eq!(batch.harness.view().standing.problem.unwrap(), "no image; a can't start; retrying in 1 s");
}

#[test]
fn long_task_still_waits_for_its_provider_after_a_restart() {
    for (reconnects, has_checkpoint) in [(false, false), (true, false), (false, true), (true, true)] {
        let mut batch = Batch::new("count: 1");
        batch.connect(0);
        batch.begin(0, Some(1));
        batch.pass(3600);
        if has_checkpoint {
            batch.report(0, SlotNews::Checkpoint(1));
        }
        let out = batch.harness.restart();
        batch.follow(&out);
        if reconnects {
            let progress = Progress { running: Some(Attempt::first(1)), finished: Vec::new() };
            batch.report(1, SlotNews::Connected { connection: 1, progress });
        }
        batch.pass(600);
        batch.handle(Input::Manager(ToOrchestrator::Silent { request: batch.slots[1], lasts: Span::secs(600) }));
        assert_eq!(batch.slots.len() > 2, has_checkpoint, "reconnects: {reconnects}");
    }
}
