//! The manager's effects, input by input, from the arrival of an intent to its end.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

mod all_or_nothing;
mod applications;
mod capacity_intents;
mod copies;
mod data;
mod deletion;
mod failover;
mod homes;
mod idle_data;
mod image_needs;
mod image_volumes;
mod jobs;
mod local_images;
mod missing_volumes;
mod moves;
mod networks;
mod order;
mod ports;
mod preempted_files;
mod preemption;
mod queue;
mod restart;
mod restores;
mod running;
mod scaling;
mod schedules;
mod standing;
mod stops;
mod stories;
mod tasks;
mod unstarted;
mod updates;
mod uses;
mod volume_access;
mod volume_changes;
mod volumes;
mod waiting;
mod writable_files;

use kernel::{AllocationId, ContractId, Digest, Manager as _, RequestId, Span};
use manager_messages::{ToOrchestrator, ToRear, ToVfabric};
use rear_proto::{
    Code, Mode, Refusal, Row, Step,
    local::Placement,
    message::EndReason,
    price::Rate,
    story::{Action, StepNode},
    workload::Status,
};

use super::*;
use crate::{
    check_story,
    intent::{Intent, Port},
    messages::UserCommand,
    parse,
    view::Phase,
    volumes::{CopyAttempt, CopyFailure, CopyOrder},
};

pub(super) const ME: NodeId = NodeId([1; 32]);
pub(super) const PROVIDER: NodeId = NodeId([2; 32]);
pub(super) const ID: IntentId = IntentId([9; 16]);

/// Returns an intent with the given workloads and their numbers of replicas.
pub(super) fn intent(replicas: &[(&str, u16)]) -> Intent {
    let mut text =
        "{apiVersion: tombolo/v1, kind: Intent, metadata: {name: test}, spec: {price: {max: 1}, workloads: ["
            .to_owned();
    for (name, replicas) in replicas {
        text += &format!("{{name: {name}, wasm: a, replicas: {replicas}, resources: {{cpu: 1, memory: 1Mi}}}}, ");
    }
    parse(&(text + "]}}")).unwrap().resolve(|_| Ok::<_, ()>((Digest([7; 32]), 1234))).unwrap()
}

/// Like [`intent`], but doesn't wait for capacity.
pub(super) fn without_wait(replicas: &[(&str, u16)]) -> Intent {
    Intent { wait: Some(Span::ZERO), ..intent(replicas) }
}

pub(super) fn contract(number: u8) -> ContractId {
    ContractId([number; 16])
}

pub(super) fn rate() -> Rate {
    "0.1EUR/h".parse().unwrap()
}

pub(super) fn no_capacity() -> Refusal {
    Refusal::new(Code::Unavailable, "no node has capacity")
}

/// A manager with a clock and its rows. Feeds recorded steps back to the manager, as the agent does.
pub(super) struct Harness {
    pub(super) manager: Manager,
    pub(super) now: Time,
    pub(super) rows: BTreeMap<Vec<u8>, Vec<u8>>,
    /// The attempts to copy volumes that are running.
    pub(super) copies: Vec<CopyAttempt>,
}

impl Harness {
    pub(super) fn new() -> Self {
        let manager = Manager::new(Config::default(), ME);
        Self { manager, now: Time(1_000_000), rows: BTreeMap::new(), copies: Vec::new() }
    }

    pub(super) fn handle(&mut self, input: Input) -> Vec<Effect> {
        let mut out = Vec::new();
        self.manager.handle(self.now, input, &mut out);
        self.settle(out)
    }

    pub(super) fn wake(&mut self) -> Vec<Effect> {
        self.now = self.now.max(self.manager.next_wake().expect("a timer must be set").0);
        let mut out = Vec::new();
        self.manager.wake(self.now, &mut out);
        self.settle(out)
    }

    fn settle(&mut self, out: Vec<Effect>) -> Vec<Effect> {
        for effect in &out {
            match effect {
                Effect::Keep(Row { key, value: Some(value), .. }) => {
                    self.rows.insert(key.clone(), value.clone());
                }
                Effect::Keep(Row { key, value: None, .. }) => {
                    self.rows.remove(key);
                }
                Effect::Copy(CopyOrder::Start(attempt)) => self.copies.push((**attempt).clone()),
                Effect::Copy(CopyOrder::Cancel(number)) => self.copies.retain(|attempt| attempt.number != *number),
                _ => {}
            }
        }
        // The manager sees a step only after the rows written with it.
        for effect in &out {
            if let Effect::StepDone(trace, action) = effect {
                let step = step(*action, ME, Span::ZERO);
                assert!(self.handle(Input::Recorded { trace: *trace, step }).iter().all(is_notification));
            }
        }
        out
    }

    /// Ends the latest attempt to copy volumes.
    pub(super) fn end_copy(&mut self, result: Result<(), CopyFailure>) -> Vec<Effect> {
        let attempt = self.copies.pop().expect("a copy must be running").number;
        data::control(self, ExecutorReport::Copied { attempt, result })
    }

    /// Simulates a crash and a restart from the rows.
    pub(super) fn restart(&mut self) -> Vec<Effect> {
        self.restart_with(Config::default())
    }

    pub(super) fn restart_with(&mut self, config: Config) -> Vec<Effect> {
        self.copies.clear();
        self.manager = Manager::new(config, ME);
        for (key, value) in &self.rows {
            // The key of a row is the id of its intent, and a number with a length for each table.
            let table = match key.len() - ID.0.len() {
                0 => Table::Intents,
                4 => Table::Tasks,
                _ => Table::Ended,
            };
            self.manager.restore(table, key, value).unwrap();
        }
        let mut out = Vec::new();
        self.manager.start(self.now, 2, &mut out);
        self.settle(out)
    }

    pub(super) fn submit(&mut self, replicas: &[(&str, u16)]) -> Vec<RequestId> {
        self.submit_intent(intent(replicas))
    }

    pub(super) fn submit_intent(&mut self, intent: Intent) -> Vec<RequestId> {
        let out = self.handle(Input::Submit { ticket: Ticket(1), id: ID, intent, contract: None });
        out.iter()
            .filter_map(
                |effect| if let Effect::Rear(ToRear::LookUp { request, .. }) = effect { Some(*request) } else { None },
            )
            .collect()
    }

    pub(super) fn view(&self) -> IntentView {
        self.manager.intent(&ID).unwrap()
    }

    /// Runs an intent with one replica on the virtual node of a contract.
    pub(super) fn run(&mut self, number: u8) -> RequestId {
        let request = self.submit(&[("web", 1)])[0];
        self.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: None }));
        self.handle(ready(request, number));
        self.handle(Input::Manager(ToOrchestrator::Status { request, status: Status::Running }));
        assert_eq!(self.view().phase, Phase::Running);
        request
    }
}

/// Returns whether an effect only informs watchers or writes a row.
fn is_notification(effect: &Effect) -> bool {
    matches!(effect, Effect::Changed { .. } | Effect::Keep(_))
}

pub(super) fn ready(request: RequestId, number: u8) -> Input {
    Input::Manager(ToOrchestrator::Ready {
        request,
        contract: contract(number),
        provider: PROVIDER,
        price: rate(),
        data: None,
        place: None,
        notice: None,
    })
}

pub(super) fn ended(request: RequestId) -> Input {
    Input::Manager(ToOrchestrator::Ended {
        request,
        reason: EndReason::Lost,
        text: "the other party stopped responding".to_owned(),
    })
}

fn step(action: Action, node: NodeId, at: Span) -> Step {
    Step { action, node: StepNode::Node(node), manager: action.manager(), at }
}

/// Returns short descriptions of the requests to other managers.
pub(super) fn requests_in(out: &[Effect]) -> Vec<String> {
    out.iter().filter_map(short).collect()
}

fn short(effect: &Effect) -> Option<String> {
    let place = |on: &Placement| match on {
        Placement::Local(_) => "here".to_owned(),
        Placement::Remote(contract) => format!("contract {}", contract.0[0]),
    };
    Some(match effect {
        Effect::Rear(ToRear::LookUp { request, .. }) => format!("look up {}", request.0),
        Effect::FetchAccount(wanted) => format!("fetch account {}", wanted.request.0),
        Effect::Rear(ToRear::Acquire { request, mode, .. }) => format!("acquire {} {mode:?}", request.0),
        Effect::Rear(ToRear::Use { request, contract, .. }) => format!("use {} contract {}", request.0, contract.0[0]),
        Effect::Rear(ToRear::Adopt { request, on, .. }) => format!("adopt {} {}", request.0, place(on)),
        Effect::Rear(ToRear::Probe { request, on, .. }) => format!("probe {} {}", request.0, place(on)),
        Effect::Rear(ToRear::Purchase { request }) => format!("purchase {}", request.0),
        Effect::Rear(ToRear::EndStandby { .. }) => "end standby".to_owned(),
        Effect::Rear(ToRear::Avoid { request }) => format!("avoid {}", request.0),
        Effect::Rear(ToRear::Release { request }) => format!("release {}", request.0),
        Effect::Rear(ToRear::GiveUp { request }) => format!("give up {}", request.0),
        Effect::Vfabric(ToVfabric::Deploy { request, on, workload, .. }) => {
            format!("deploy {} {} {}", request.0, workload.name, place(on))
        }
        Effect::Vfabric(ToVfabric::Undeploy { request, on, workload, .. }) => {
            format!("undeploy {} {workload} {}", request.0, place(on))
        }
        Effect::Vfabric(ToVfabric::GiveUp { request, reason }) => format!("give up {}: {reason}", request.0),
        Effect::Vfabric(ToVfabric::Expose { request, ports }) => format!("expose {} {}", request.0, ports.join(" ")),
        Effect::Respond { ticket, result } => match result {
            Ok(_) => format!("respond {}", ticket.0),
            Err(refusal) => format!("respond {} {refusal}", ticket.0),
        },
        Effect::Changed { .. } | Effect::Keep(_) | Effect::StepDone(..) | Effect::Job(_) | Effect::Copy(_) => {
            return None;
        }
        other => panic!("unexpected effect: {other:?}"),
    })
}

/// Returns the recorded steps, in order.
fn recorded_steps(out: &[Effect]) -> Vec<Action> {
    out.iter()
        .filter_map(|effect| if let Effect::StepDone(_, action) = effect { Some(*action) } else { None })
        .collect()
}

// -- capacity on this node ------------------------------------------------------------------------------

#[test]
fn a_workload_on_this_node_has_story_0() {
    let mut harness = Harness::new();
    let out =
        harness.handle(Input::Submit { ticket: Ticket(1), id: ID, intent: intent(&[("web", 1)]), contract: None });
    assert_eq!(requests_in(&out), ["look up 1", "respond 1"]);
    assert_eq!(harness.view().phase, Phase::Pending);
    let request = RequestId(1);
    let out = harness.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: Some(AllocationId([3; 16])) }));
    assert_eq!(requests_in(&out), ["deploy 1 web here"]);
    assert_eq!(recorded_steps(&out), [Action::ResourcesLookedUp, Action::WorkloadDeployed]);
    assert_eq!(harness.view().phase, Phase::Deploying);
    harness.now = harness.now + Span::millis(30);
    harness.handle(Input::Manager(ToOrchestrator::Exposed {
        request,
        port: "http".to_owned(),
        url: "http://127.0.0.1:1/".to_owned(),
    }));
    harness.handle(Input::Manager(ToOrchestrator::Status { request, status: Status::Running }));
    let view = harness.view();
    assert_eq!((view.phase, view.story, view.reason), (Phase::Running, 0, None));
    assert_eq!(check_story(0, &view.steps), Ok(()));
    assert_eq!(view.workloads[0].node, Some(ME));
    assert_eq!(view.workloads[0].endpoints[0].url, "http://127.0.0.1:1/");
    assert_eq!(view.times.running, Some(Span::millis(30)));
    assert_eq!(harness.manager.request_of(&ID, Some("web")), Some(request));
}

#[test]
fn a_replica_with_a_port_runs_once_the_port_can_be_reached() {
    let mut harness = Harness::new();
    let mut with_port = intent(&[("web", 1)]);
    with_port.workloads[0].workload.ports = vec![Port::tcp("http", 80)];
    harness.handle(Input::Submit { ticket: Ticket(1), id: ID, intent: with_port, contract: None });
    let request = RequestId(1);
    harness.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: Some(AllocationId([3; 16])) }));
    harness.handle(Input::Manager(ToOrchestrator::Status { request, status: Status::Running }));
    assert_eq!(harness.view().phase, Phase::Deploying);
    harness.now = harness.now + Span::millis(30);
    harness.handle(Input::Manager(ToOrchestrator::Exposed {
        request,
        port: "http".to_owned(),
        url: "http://127.0.0.1:1/".to_owned(),
    }));
    assert_eq!(harness.view().phase, Phase::Running);
    assert_eq!(harness.view().times.running, Some(Span::millis(30)));
}

#[test]
fn selector_contains_no_price() {
    let mut harness = Harness::new();
    let out =
        harness.handle(Input::Submit { ticket: Ticket(1), id: ID, intent: intent(&[("web", 1)]), contract: None });
    let Some(Effect::Rear(ToRear::LookUp { selector, origin, .. })) =
        out.iter().find(|effect| matches!(effect, Effect::Rear(ToRear::LookUp { .. })))
    else {
        panic!("expected a LookUp")
    };
    assert_eq!(selector.to_string(), "kind=K8Slice, runtime=wasm, cpu>=1, memory>=1Mi, pods>=1");
    let elsewhere = harness.handle(Input::Manager(ToOrchestrator::LookedUp { request: RequestId(1), local: None }));
    let Some(Effect::Rear(ToRear::Acquire { selector: again, origin: same, ceiling, term, .. })) =
        elsewhere.iter().find(|effect| matches!(effect, Effect::Rear(ToRear::Acquire { .. })))
    else {
        panic!("expected an Acquire")
    };
    assert_eq!((again, same, ceiling.unwrap().to_string()), (selector, origin, "1EUR/h".to_owned()));
    assert_eq!(*term, Span::secs(3600));
}

// -- capacity on other nodes ----------------------------------------------------------------------------

#[test]
fn a_workload_on_another_node_has_story_1() {
    let mut harness = Harness::new();
    let request = harness.submit(&[("web", 1)])[0];
    let out = harness.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: None }));
    assert_eq!(requests_in(&out), ["acquire 1 Direct"]);
    let provider = [8, 9, 15, 16, 17, 18, 23, 24, 25, 26];
    // Steps of the other managers, one millisecond apart, up to this manager's own next step.
    for (at, action) in crate::story::tests::DEEDS[4..31].iter().enumerate() {
        let number = crate::story::tests::in_story_one(*action);
        let node = if provider.contains(&number) { PROVIDER } else { ME };
        let step = step(*action, node, Span::millis(at as u64 + 1));
        harness.handle(Input::Recorded { trace: Trace::Own(request.0), step });
        let expected = match number {
            ..12 => Phase::Discovering,
            12..18 => Phase::Reserving,
            18 | 19 if harness.view().times.reserved.is_none() => Phase::Reserving,
            _ => Phase::Peering,
        };
        assert_eq!(harness.view().phase, expected, "after {action:?}");
    }
    harness.now = harness.now + Span::millis(40);
    let out = harness.handle(ready(request, 7));
    assert_eq!(requests_in(&out), ["deploy 1 web contract 7"]);
    assert_eq!(recorded_steps(&out), [Action::ManagementResumed, Action::WorkloadDeployed]);
    // The agent sets the times of this manager's own steps.
    let view = harness.view();
    assert_eq!((view.phase, view.story), (Phase::Deploying, 1));
    assert_eq!((view.workloads[0].node, view.workloads[0].contract), (Some(PROVIDER), Some(contract(7))));
    let times = view.times;
    assert_eq!((times.discovered, times.reserved), (Some(Span::millis(8)), Some(Span::millis(16))));
    assert_eq!((times.peered, times.running), (Some(Span::millis(40)), None));
    assert_eq!(view.steps.len(), 33);
}

#[test]
fn an_intent_without_wait_fails_with_the_reason_if_no_node_has_capacity() {
    let mut harness = Harness::new();
    let request = harness.submit_intent(without_wait(&[("web", 1)]))[0];
    harness.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: None }));
    let out = harness.handle(Input::Manager(ToOrchestrator::Failed { request, refusal: no_capacity() }));
    assert!(requests_in(&out).is_empty());
    let view = harness.view();
    assert_eq!(
        (view.phase, view.reason.as_deref()),
        (Phase::Failed, Some("workload 'web': Unavailable: no node has capacity"))
    );
    assert_eq!(view.obstacle, Some(crate::view::Obstacle::Refused(Code::Unavailable)));
    assert!(harness.manager.next_wake().is_none());
}

#[test]
fn uses_contract_made_by_hand() {
    let mut harness = Harness::new();
    let submit = |replicas: u16| Input::Submit {
        ticket: Ticket(1),
        id: ID,
        intent: intent(&[("web", replicas)]),
        contract: Some(contract(5)),
    };
    let refused = "respond 1 Malformed: workload 'test' has 2 replicas, but a manually created contract runs only one; \
        submit each replica as a separate workload";
    assert_eq!(requests_in(&harness.handle(submit(2))), [refused]);
    assert_eq!(requests_in(&harness.handle(submit(1))), ["use 1 contract 5", "respond 1"]);
    assert_eq!(requests_in(&harness.handle(ready(RequestId(1), 5))), ["deploy 1 web contract 5"]);
    assert_eq!(harness.view().story, 1);
    // When the contract has ended, the intent looks for capacity like any other.
    let out = requests_in(&harness.handle(ended(RequestId(1))));
    assert_eq!(out, ["undeploy 1 web contract 5", "release 1", "look up 2"]);
}

// -- checks on submission -------------------------------------------------------------------------------

#[test]
fn submit_is_idempotent_and_enforces_limits() {
    let mut harness = Harness::new();
    harness.manager = Manager::new(Config { intents: 1, ..Config::default() }, ME);
    let submit =
        |id: u8, intent: Intent| Input::Submit { ticket: Ticket(1), id: IntentId([id; 16]), intent, contract: None };
    let good = intent(&[("web", 1)]);
    let mut bad = good.clone();
    bad.workloads[0].replicas = 65;
    let check =
        |harness: &mut Harness, input, expected: &str| assert_eq!(requests_in(&harness.handle(input)), [expected]);
    check(
        &mut harness,
        submit(1, bad),
        "respond 1 Malformed: spec.workloads[0].replicas: invalid number of replicas 65: it must be from 0 to 64",
    );
    assert_eq!(requests_in(&harness.handle(submit(1, good.clone()))), ["look up 1", "respond 1"]);
    check(&mut harness, submit(1, good.clone()), "respond 1");
    let reused = "respond 1 KeyReused: a different workload with id 01010101010101010101010101010101 already exists";
    check(&mut harness, submit(1, intent(&[("db", 1)])), reused);
    check(
        &mut harness,
        submit(2, good),
        "respond 1 Overloaded: this node has reached its limit of 1 workloads; delete some",
    );
}
