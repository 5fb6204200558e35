//! Several replicas are placed all or nothing, for any order of the responses.

use std::collections::BTreeSet;

use manager_messages::{ToOrchestrator, ToRear, ToVfabric};
use proptest::prelude::*;

use super::{waiting::later, *};

#[test]
fn placement_is_all_or_nothing() {
    let mut harness = Harness::new();
    let requests = harness.submit(&[("web", 2), ("db", 1)]);
    let [web_1, web_2, db] = requests[..] else { panic!("{requests:?}") };
    assert_eq!(
        requests_in(&harness.handle(Input::Manager(ToOrchestrator::LookedUp { request: web_1, local: None }))),
        ["acquire 1 Hold"]
    );
    assert!(
        requests_in(
            &harness
                .handle(Input::Manager(ToOrchestrator::LookedUp { request: db, local: Some(AllocationId([3; 16])) }))
        )
        .is_empty()
    );
    assert!(requests_in(&harness.handle(Input::Manager(ToOrchestrator::Held { request: web_1 }))).is_empty());
    assert_eq!(
        requests_in(&harness.handle(Input::Manager(ToOrchestrator::LookedUp { request: web_2, local: None }))),
        ["acquire 2 Hold"]
    );
    assert_eq!(harness.view().phase, Phase::Discovering);
    assert_eq!(
        requests_in(&harness.handle(Input::Manager(ToOrchestrator::Held { request: web_2 }))),
        ["purchase 1", "purchase 2"]
    );
    assert_eq!(harness.view().phase, Phase::Reserving);
    assert!(requests_in(&harness.handle(ready(web_2, 2))).is_empty());
    let deployed = ["deploy 1 web-1 contract 1", "deploy 2 web-2 contract 2", "deploy 3 db here"];
    assert_eq!(requests_in(&harness.handle(ready(web_1, 1))), deployed);
    for request in requests {
        assert_ne!(harness.view().phase, Phase::Running);
        harness.handle(Input::Manager(ToOrchestrator::Status { request, status: Status::Running }));
    }
    let view = harness.view();
    assert_eq!((view.phase, view.story), (Phase::Running, 1));
    let arrived = view.steps.iter().filter(|step| step.action == Action::IntentArrived).count();
    assert_eq!(arrived, 1, "the arrival must be recorded once");
    let of_db: Vec<_> = view.steps.iter().filter(|step| step.workload.as_deref() == Some("db")).collect();
    assert!(of_db.iter().all(|step| step.story == 0));
    assert!(view.steps.iter().filter(|step| step.workload.as_deref() == Some("web-2")).all(|step| step.story == 1));
    assert_eq!(harness.manager.request_of(&ID, Some("web")), Some(web_1));
    assert_eq!(harness.manager.request_of(&ID, Some("web-2")), Some(web_2));
    assert_eq!(harness.manager.request_of(&ID, Some("cache")), None);
}

#[test]
fn one_refusal_releases_all_replicas() {
    let mut harness = Harness::new();
    let requests = harness.submit_intent(without_wait(&[("web", 3)]));
    harness
        .handle(Input::Manager(ToOrchestrator::LookedUp { request: requests[0], local: Some(AllocationId([3; 16])) }));
    harness.handle(Input::Manager(ToOrchestrator::LookedUp { request: requests[1], local: None }));
    harness.handle(Input::Manager(ToOrchestrator::Held { request: requests[1] }));
    harness.handle(Input::Manager(ToOrchestrator::LookedUp { request: requests[2], local: None }));
    let out = harness.handle(Input::Manager(ToOrchestrator::Failed { request: requests[2], refusal: no_capacity() }));
    assert_eq!(requests_in(&out), ["release 1", "release 2"]);
    assert_eq!(harness.view().reason.as_deref(), Some("workload 'web-3': Unavailable: no node has capacity"));
}

#[test]
fn expired_reservation_is_replaced_before_purchase() {
    let mut harness = Harness::new();
    harness.submit(&[("web", 2)]);
    harness.handle(Input::Manager(ToOrchestrator::LookedUp { request: RequestId(1), local: None }));
    harness.handle(Input::Manager(ToOrchestrator::Held { request: RequestId(1) }));
    assert_eq!(requests_in(&harness.handle(ended(RequestId(1)))), ["release 1", "look up 3"]);
    assert_eq!(
        requests_in(&harness.handle(Input::Manager(ToOrchestrator::LookedUp { request: RequestId(3), local: None }))),
        ["acquire 3 Hold"]
    );
    harness.handle(Input::Manager(ToOrchestrator::LookedUp { request: RequestId(2), local: None }));
    assert!(requests_in(&harness.handle(Input::Manager(ToOrchestrator::Held { request: RequestId(2) }))).is_empty());
    assert_eq!(
        requests_in(&harness.handle(Input::Manager(ToOrchestrator::Held { request: RequestId(3) }))),
        ["purchase 3", "purchase 2"]
    );
}

#[test]
fn replacement_reservation_is_purchased() {
    let mut harness = Harness::new();
    for request in harness.submit(&[("web", 2)]) {
        harness.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: None }));
        harness.handle(Input::Manager(ToOrchestrator::Held { request }));
    }
    harness.handle(ready(RequestId(1), 1));
    assert_eq!(
        requests_in(&harness.handle(Input::Manager(ToOrchestrator::Held { request: RequestId(2) }))),
        ["purchase 2"]
    );
    let deployed = ["deploy 1 web-1 contract 1", "deploy 2 web-2 contract 2"];
    assert_eq!(requests_in(&harness.handle(ready(RequestId(2), 2))), deployed);
}

#[test]
fn running_replicas_are_replaced_individually() {
    let mut harness = Harness::new();
    for request in harness.submit(&[("web", 2)]) {
        harness.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: None }));
        harness.handle(Input::Manager(ToOrchestrator::Held { request }));
    }
    harness.handle(ready(RequestId(1), 1));
    harness.handle(ready(RequestId(2), 2));
    assert_eq!(
        requests_in(&harness.handle(ended(RequestId(2)))),
        ["undeploy 2 web-2 contract 2", "release 2", "look up 3"]
    );
    assert_eq!(
        requests_in(&harness.handle(Input::Manager(ToOrchestrator::LookedUp { request: RequestId(3), local: None }))),
        ["acquire 3 Direct"]
    );
    assert_eq!(requests_in(&harness.handle(ready(RequestId(3), 3))), ["deploy 3 web-2 contract 3"]);
}

/// A model of REAR and the Virtual Fabric, with the requests that they have not answered yet.
#[derive(Default)]
struct World {
    looking: BTreeSet<RequestId>,
    acquiring: BTreeSet<(RequestId, bool)>,
    held: BTreeSet<RequestId>,
    purchasing: BTreeSet<RequestId>,
    ready: BTreeSet<RequestId>,
    deployed: BTreeSet<RequestId>,
    undeploying: BTreeSet<RequestId>,
    releasing: BTreeSet<RequestId>,
    replicas: usize,
    /// Whether a first deployment has happened; from then on, each replica is replaced individually.
    established: bool,
}

impl World {
    fn takes(&mut self, out: &[Effect]) {
        for effect in out {
            match effect {
                Effect::Rear(ToRear::LookUp { request, .. }) => assert!(self.looking.insert(*request)),
                Effect::Rear(ToRear::Acquire { request, mode, .. }) => {
                    assert!(self.acquiring.insert((*request, *mode == Mode::Hold)));
                }
                Effect::Rear(ToRear::Purchase { request }) => {
                    assert!(self.held.remove(request), "{request:?} must be held before its purchase");
                    assert!(self.looking.is_empty(), "all replicas must be held before the first purchase");
                    assert!(self.acquiring.is_empty(), "all replicas must be held before the first purchase");
                    self.purchasing.insert(*request);
                }
                Effect::Vfabric(ToVfabric::Deploy { request, .. }) => {
                    let missing = [&self.looking, &self.held, &self.purchasing];
                    let complete = missing.iter().all(|set| set.is_empty()) && self.ready.len() == self.replicas;
                    assert!(complete || self.established, "all replicas must have a place before the first deployment");
                    self.established = true;
                    assert!(self.ready.contains(request));
                    assert!(self.deployed.insert(*request));
                }
                Effect::Vfabric(ToVfabric::Undeploy { request, .. }) => {
                    assert!(self.deployed.remove(request));
                    assert!(self.undeploying.insert(*request));
                }
                Effect::Rear(ToRear::Release { request }) => {
                    assert!(!self.deployed.contains(request), "a workload must stop before its release");
                    self.forget(*request);
                    assert!(self.releasing.insert(*request), "released twice");
                }
                Effect::Rear(ToRear::Use { .. } | ToRear::Adopt { .. }) => {
                    panic!("unexpected Use or Adopt")
                }
                Effect::Respond { .. } | Effect::Changed { .. } | Effect::Keep(_) | Effect::StepDone(..) => {}
                other => panic!("unexpected effect: {other:?}"),
            }
        }
    }

    fn forget(&mut self, request: RequestId) {
        for set in [&mut self.looking, &mut self.held, &mut self.purchasing, &mut self.ready] {
            set.remove(&request);
        }
        self.acquiring.retain(|(acquiring, _)| *acquiring != request);
    }

    /// Returns all possible next responses.
    fn answers(&self) -> Vec<Input> {
        let mut answers = Vec::new();
        for &request in &self.looking {
            let allocation = AllocationId([request.0 as u8; 16]);
            answers.push(Input::Manager(ToOrchestrator::LookedUp { request, local: None }));
            answers.push(Input::Manager(ToOrchestrator::LookedUp { request, local: Some(allocation) }));
        }
        for &(request, hold) in &self.acquiring {
            answers.push(if hold {
                Input::Manager(ToOrchestrator::Held { request })
            } else {
                ready(request, request.0 as u8)
            });
            answers.push(Input::Manager(ToOrchestrator::Failed { request, refusal: no_capacity() }));
            answers.push(Input::Manager(ToOrchestrator::Failed { request, refusal: later() }));
        }
        for &request in &self.purchasing {
            answers.push(ready(request, request.0 as u8));
            answers.push(Input::Manager(ToOrchestrator::Held { request }));
            answers.push(Input::Manager(ToOrchestrator::Failed { request, refusal: no_capacity() }));
        }
        answers.extend(self.held.iter().chain(&self.ready).map(|&request| ended(request)));
        for &request in &self.deployed {
            answers.push(Input::Manager(ToOrchestrator::Status { request, status: Status::Running }));
            answers.push(Input::Manager(ToOrchestrator::Status {
                request,
                status: Status::Failed { reason: "exit 1".into() },
            }));
            answers.push(Input::Manager(ToOrchestrator::LastLines { request, lines: Vec::new() }));
        }
        answers.extend(
            self.undeploying
                .iter()
                .map(|&request| Input::Manager(ToOrchestrator::Undeployed { request, is_confirmed: true })),
        );
        answers.extend(self.releasing.iter().map(|&request| Input::Manager(ToOrchestrator::Released { request })));
        answers
    }

    /// Updates the model for a response that it sends.
    fn says(&mut self, input: &Input) {
        match input {
            Input::Manager(ToOrchestrator::LookedUp { request, local }) => {
                self.forget(*request);
                if local.is_some() {
                    self.ready.insert(*request);
                }
            }
            Input::Manager(ToOrchestrator::Held { request }) => {
                self.forget(*request);
                self.held.insert(*request);
            }
            Input::Manager(ToOrchestrator::Ready { request, .. }) => {
                self.forget(*request);
                self.ready.insert(*request);
            }
            Input::Manager(ToOrchestrator::Failed { request, .. }) => self.forget(*request),
            Input::Manager(ToOrchestrator::Ended { request, .. }) => self.forget(*request),
            Input::Manager(ToOrchestrator::Undeployed { request, .. }) => drop(self.undeploying.remove(request)),
            Input::Manager(ToOrchestrator::Released { request }) => drop(self.releasing.remove(request)),
            _ => {}
        }
    }

    fn has_nothing(&self) -> bool {
        let sets = [&self.looking, &self.held, &self.purchasing, &self.ready, &self.deployed];
        sets.iter().all(|set| set.is_empty()) && self.acquiring.is_empty()
    }
}

/// Lets the model confirm all outstanding stops and releases.
fn drain(harness: &mut Harness, world: &mut World) {
    while let Some(input) = world.answers().into_iter().find(|input| {
        matches!(input, Input::Manager(ToOrchestrator::Undeployed { .. } | ToOrchestrator::Released { .. }))
    }) {
        world.says(&input);
        let out = harness.handle(input);
        world.takes(&out);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(512))]

    #[test]
    fn placement_is_all_or_nothing_for_any_response_order(
        replicas in 1u16..5,
        choices in proptest::collection::vec(any::<u16>(), 1..60),
        delete in any::<bool>(),
        waits in any::<bool>(),
    ) {
        let mut harness = Harness::new();
        let mut world = World { replicas: usize::from(replicas), ..World::default() };
        let intent = if waits { intent(&[("web", replicas)]) } else { without_wait(&[("web", replicas)]) };
        let out = harness.handle(Input::Submit { ticket: Ticket(1), id: ID, intent, contract: None });
        world.takes(&out);
        for choice in choices {
            let answers = world.answers();
            if answers.is_empty() {
                if harness.manager.next_wake().is_none() {
                    break;
                }
                let out = harness.wake();
                world.takes(&out);
                continue;
            }
            let input = answers[usize::from(choice) % answers.len()].clone();
            world.says(&input);
            let out = harness.handle(input);
            world.takes(&out);
            if harness.view().phase == Phase::Failed {
                drain(&mut harness, &mut world);
                prop_assert!(world.has_nothing());
                prop_assert_eq!(harness.manager.requests.len(), 0);
            }
        }
        if delete {
            let out = harness.handle(Input::Delete { ticket: Ticket(2), id: ID, deletes_data: false });
            world.takes(&out);
            drain(&mut harness, &mut world);
            prop_assert!(world.has_nothing());
            prop_assert_eq!(harness.view().phase, Phase::Deleted);
            prop_assert_eq!((harness.manager.requests.len(), harness.rows.len()), (0, 0));
            prop_assert_eq!(harness.manager.next_wake(), None);
        }
    }
}
