//! Stories recorded step by step: the views show them, and ignore false claims of other nodes.

use manager_messages::ToOrchestrator;
use rear_proto::StepManager;

use super::*;
use crate::{story::tests::OrderPath, view::Phase};

const SUPERNODE: NodeId = NodeId([5; 32]);

/// Runs an intent through the steps of a story up to the deployment.
fn run_story(harness: &mut Harness, path: OrderPath) -> RequestId {
    let request = harness.submit(&[("web", 1)])[0];
    harness.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: None }));
    let others = |action: &Action| !matches!(action.manager(), StepManager::SH | StepManager::NO);
    for (at, (_, action, node)) in path.steps().into_iter().filter(|(_, action, _)| others(action)).enumerate() {
        let step = Step { action, node, manager: action.manager(), at: Span::millis(at as u64 + 1) };
        harness.handle(Input::Recorded { trace: Trace::Own(request.0), step });
    }
    harness.now = harness.now + Span::millis(60);
    // A borrower only knows its contract with the neighbouring node.
    let price = rate();
    harness.handle(Input::Manager(ToOrchestrator::Ready {
        request,
        contract: contract(7),
        provider: SUPERNODE,
        price,
        data: None,
        place: None,
        notice: None,
    }));
    request
}

/// Checks the views against the table. The steps of this manager have no times in this test.
#[track_caller]
fn check(harness: &Harness, path: OrderPath, story: u8) {
    let view = harness.view();
    assert_eq!(view.story, story, "{path:?}");
    let mut numbers: Vec<_> = view.steps.iter().map(|step| (step.story, step.step)).collect();
    let mut expected: Vec<_> = path.steps().iter().map(|(number, ..)| (story, *number)).collect();
    numbers.sort_unstable();
    expected.sort_unstable();
    assert_eq!(numbers, expected, "{path:?}");
}

#[test]
fn story_number_matches_order_path() {
    for (path, story) in [
        (OrderPath::Direct, 1),
        (OrderPath::OfSupernode, 2),
        (OrderPath::BySupernode, 2),
        (OrderPath::ThroughSupernode, 2),
        (OrderPath::Abroad, 3),
        (OrderPath::Catalogue, 4),
    ] {
        let mut harness = Harness::new();
        run_story(&mut harness, path);
        check(&harness, path, story);
    }
}

#[test]
fn a_borrower_shows_no_node_beyond_the_border() {
    for path in [OrderPath::Abroad, OrderPath::Catalogue] {
        let mut harness = Harness::new();
        run_story(&mut harness, path);
        let json = serde_json::to_string(&harness.view()).unwrap();
        assert!(!json.contains(&PROVIDER.to_string()), "{json}");
        assert!(json.contains("\"P\""), "{json}");
        assert_eq!(harness.view().workloads[0].node, Some(SUPERNODE));
    }
}

#[test]
fn a_story_is_complete_after_a_restart() {
    let mut harness = Harness::new();
    run_story(&mut harness, OrderPath::Abroad);
    harness.restart();
    check(&harness, OrderPath::Abroad, 3);
}

#[test]
fn phases_over_a_border_end_with_the_borrowers_own_steps() {
    let mut harness = Harness::new();
    run_story(&mut harness, OrderPath::Abroad);
    let times = harness.view().times;
    let at = |action: Action| {
        harness.view().steps.iter().find(|step| step.action == action).map(|step| Span::millis(step.at_ms))
    };
    assert_eq!((times.discovered, times.reserved), (at(Action::CandidateFound), at(Action::ContractStored)));
    assert_eq!(times.peered, Some(Span::millis(60)));
}

#[test]
fn remote_steps_do_not_change_phase() {
    let mut harness = Harness::new();
    let request = harness.submit(&[("web", 1)])[0];
    harness.handle(Input::Manager(ToOrchestrator::LookedUp { request, local: None }));
    for action in [Action::CandidateFound, Action::ContractStored, Action::PeeringStarted] {
        for node in [StepNode::Node(PROVIDER), StepNode::Behind("P".to_owned())] {
            let step = Step { action, node, manager: action.manager(), at: Span::millis(1) };
            harness.handle(Input::Recorded { trace: Trace::Own(request.0), step });
        }
    }
    let view = harness.view();
    assert_eq!((view.phase, view.times.discovered, view.times.reserved), (Phase::Discovering, None, None));
    assert!(view.steps.iter().filter(|step| step.node != ME.to_string()).all(|step| step.step == 0));
}
