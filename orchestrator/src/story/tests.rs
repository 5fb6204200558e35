//! Checks stories against their tables: correct ones, and every kind of mistake.

#![allow(clippy::unwrap_used)]

use std::collections::BTreeSet;

use rear_proto::{StepManager, Trace};

use super::{
    table::{Role, table},
    *,
};
use crate::record::fields::StoredStep;

const ME: NodeId = NodeId([1; 32]);
const PROVIDER: NodeId = NodeId([2; 32]);
const SUPERNODE: NodeId = NodeId([5; 32]);
const OTHER: NodeId = NodeId([9; 32]);

/// Steps of story 1 in the order of its table.
pub(crate) const DEEDS: [Action; 33] = [
    Action::IntentArrived,
    Action::IntentTranslated,
    Action::ResourcesLookedUp,
    Action::PassedToRear,
    Action::CandidatesLookedUp,
    Action::SelectorBuilt,
    Action::ListSent,
    Action::OffersLookedUp,
    Action::ListAnswered,
    Action::CandidatesPopulated,
    Action::DiscoveryOver,
    Action::CandidateFound,
    Action::ReservationStarted,
    Action::ReserveSent,
    Action::ContractDrawn,
    Action::FlavourReduced,
    Action::ReservedAtSeller,
    Action::ContractAnswered,
    Action::SellerRouterDeployed,
    Action::ContractStored,
    Action::BuyerRouterDeployed,
    Action::VirtualNodeAllocated,
    Action::PeeringStarted,
    Action::ResourceRequestSent,
    Action::ContractFound,
    Action::ProviderTold,
    Action::ProviderActivated,
    Action::ResourceOfferSent,
    Action::ConsumerTold,
    Action::ConsumerActivated,
    Action::PhasesOver,
    Action::ManagementResumed,
    Action::WorkloadDeployed,
];

/// Returns the number of a step in story 1.
pub(crate) fn in_story_one(action: Action) -> u8 {
    table(1).find(|(_, _, actions)| actions.contains(&action)).unwrap().0
}

/// The provider, and the path that the order takes to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OrderPath {
    Here,
    Direct,
    OfSupernode,
    BySupernode,
    ThroughSupernode,
    Abroad,
    Catalogue,
}

const PATHS: [OrderPath; 7] = [
    OrderPath::Here,
    OrderPath::Direct,
    OrderPath::OfSupernode,
    OrderPath::BySupernode,
    OrderPath::ThroughSupernode,
    OrderPath::Abroad,
    OrderPath::Catalogue,
];

impl OrderPath {
    fn story(self) -> u8 {
        match self {
            Self::Here => 0,
            Self::Direct => 1,
            Self::OfSupernode | Self::BySupernode | Self::ThroughSupernode => 2,
            Self::Abroad => 3,
            Self::Catalogue => 4,
        }
    }

    fn place(self, role: Role) -> StepNode {
        match (role, self) {
            (Role::C, _) => StepNode::Node(ME),
            (Role::S, _) | (Role::P, Self::OfSupernode) => StepNode::Node(SUPERNODE),
            (Role::P, Self::Abroad | Self::Catalogue) => StepNode::Behind("P".to_owned()),
            (Role::P, _) => StepNode::Node(PROVIDER),
            (Role::SP, _) => StepNode::Behind("SP".to_owned()),
            (Role::K, _) => StepNode::Behind("K".to_owned()),
        }
    }

    /// Returns the steps of this path as in the table, with their numbers.
    pub(crate) fn steps(self) -> Vec<(u8, Action, StepNode)> {
        let relays = |(number, role, _): &&table::TableEntry| {
            self.story() != 2 || self == Self::ThroughSupernode || *role != Role::S || *number < 14
        };
        let lines = table(self.story()).filter(relays);
        lines
            .flat_map(|(n, role, actions)| actions.iter().map(move |&action| (*n, action, self.place(*role))))
            .collect()
    }
}

/// Returns the views of one attempt's steps.
fn views<'a>(recorded: impl IntoIterator<Item = &'a (u8, Action, StepNode)>, is_remote: bool) -> (u8, Vec<StepView>) {
    let mut steps = Steps::default();
    for (_, action, node) in recorded {
        let node = node.clone();
        steps.add_step(&ME, RecordedStep { is_remote, ..step_at(*action, node, 0) });
    }
    (steps.story(&ME), steps.views(&ME, |_| None))
}

fn is_right(path: OrderPath, recorded: &[(u8, Action, StepNode)]) -> bool {
    let (story, steps) = views(recorded, path != OrderPath::Here);
    story == path.story() && check_story(story, &steps).is_ok()
}

/// Returns whether a step may repeat: other parties that are asked have the same letters.
fn may_repeat((number, _, node): &(u8, Action, StepNode)) -> bool {
    (11..=13).contains(number) && matches!(node, StepNode::Behind(_))
}

#[test]
fn stories_match_their_tables() {
    for path in PATHS {
        let (story, steps) = views(&path.steps(), path != OrderPath::Here);
        assert_eq!((story, check_story(path.story(), &steps)), (path.story(), Ok(())), "{path:?}");
        let numbers: Vec<_> = steps.iter().map(|step| (step.story, step.step)).collect();
        let expected: Vec<_> = path.steps().iter().map(|(number, ..)| (path.story(), *number)).collect();
        assert_eq!(numbers, expected, "{path:?}");
        // It matches no other story.
        for other in (0..=5).filter(|other| *other != path.story()) {
            assert!(check_story(other, &steps).is_err(), "{path:?} as story {other}");
        }
    }
}

/// Checks the role of each step, written as in `docs/reference/steps.md`: `11-13 SP` for several in a row.
#[track_caller]
fn check_roles(path: OrderPath, expected: &str) {
    let mut runs: Vec<(u8, u8, &str)> = Vec::new();
    for (number, role, _) in table(path.story()) {
        let name = match role {
            Role::C => "C",
            Role::P => "P",
            Role::S => "S",
            Role::SP => "SP",
            Role::K => "K",
        };
        match runs.last_mut() {
            Some((_, last, who)) if *who == name => *last = *number,
            _ => runs.push((*number, *number, name)),
        }
    }
    let run = |(first, last, name): (u8, u8, &str)| {
        if first == last { format!("{first} {name}") } else { format!("{first}-{last} {name}") }
    };
    assert_eq!(runs.into_iter().map(run).collect::<Vec<_>>().join(", "), expected);
}

#[test]
fn story_roles_match_docs() {
    check_roles(OrderPath::Direct, "1-7 C, 8-9 P, 10-14 C, 15-18 P, 19-22 C, 23-26 P, 27-31 C");
    check_roles(OrderPath::ThroughSupernode, "1-7 C, 8-10 S, 11-14 C, 15 S, 15-18 P, 18 S, 19-22 C, 23-26 P, 27-31 C");
    let agreed = "16-20 C, 21 S, 22 SP, 23-26 P, 27 SP, 28 S, 29-32 C, 33-36 P, 37-41 C";
    check_roles(OrderPath::Abroad, &format!("1-7 C, 8-10 S, 11-13 SP, 14-15 S, {agreed}"));
    check_roles(OrderPath::Catalogue, &format!("1-7 C, 8-10 S, 11-12 K, 13-15 S, {agreed}"));
}

#[test]
fn no_number_is_left_out() {
    for (path, last) in
        [(OrderPath::Direct, 31), (OrderPath::OfSupernode, 31), (OrderPath::Abroad, 41), (OrderPath::Catalogue, 41)]
    {
        let numbers: BTreeSet<_> = path.steps().iter().map(|(number, ..)| *number).collect();
        assert!(numbers.into_iter().eq(1..=last), "{path:?}");
    }
    assert_eq!(OrderPath::Direct.steps().iter().map(|(_, action, _)| *action).collect::<Vec<_>>(), DEEDS);
}

#[test]
fn missing_repeated_and_misplaced_steps_are_detected() {
    for path in PATHS {
        let recorded = path.steps();
        for at in 0..recorded.len() {
            let what = format!("{path:?}: {:?}", recorded[at]);
            let mut without = recorded.clone();
            without.remove(at);
            assert!(!is_right(path, &without), "{what}: a missing step must be an error");

            let mut twice = recorded.clone();
            twice.insert(at, recorded[at].clone());
            assert_eq!(is_right(path, &twice), may_repeat(&recorded[at]), "{what}: wrong result for a repeated step");

            if at > 0 {
                let joined = recorded[at].0 == recorded[at - 1].0 && recorded[at].2 == recorded[at - 1].2;
                let mut swapped = recorded.clone();
                swapped.swap(at, at - 1);
                assert_eq!(is_right(path, &swapped), joined, "{what}: wrong result for an early step");
            }
            for place in
                [StepNode::Node(ME), StepNode::Node(OTHER), StepNode::Node(SUPERNODE), StepNode::Behind("P".to_owned())]
            {
                if recorded[at].2 != place {
                    let mut wrong = recorded.clone();
                    wrong[at].2 = place;
                    assert!(!is_right(path, &wrong), "{what}: must not be accepted from {}", wrong[at].2);
                }
            }
        }
    }
}

#[test]
fn changed_step_views_are_detected() {
    for path in PATHS {
        let (story, right) = views(&path.steps(), path != OrderPath::Here);
        for at in 0..right.len() {
            let wrong = |change: &dyn Fn(&mut StepView)| {
                let mut steps = right.clone();
                change(&mut steps[at]);
                assert!(check_story(story, &steps).is_err(), "{path:?}: {:?}", steps[at]);
            };
            wrong(&|step| step.step += 1);
            wrong(&|step| step.story = 5 - step.story);
            wrong(&|step| step.node = OTHER.to_string());
            wrong(&|step| {
                step.manager = if step.manager == StepManager::NM { StepManager::SH } else { StepManager::NM }
            });
        }
    }
}

/// Checks the error message for a story after one change.
#[track_caller]
fn check(path: OrderPath, change: impl FnOnce(&mut Vec<StepView>), expected: &str) {
    let (story, mut steps) = views(&path.steps(), path != OrderPath::Here);
    change(&mut steps);
    let message = check_story(story, &steps).map_or_else(|why| why, |()| "ok".to_owned());
    assert_eq!(message.replace(&ME.to_string(), "C").replace(&PROVIDER.to_string(), "P"), expected);
}

#[test]
fn story_errors_are_one_sentence() {
    check(OrderPath::Direct, |steps| steps.swap(17, 18), "ok");
    check(
        OrderPath::Direct,
        |steps| steps.swap(18, 19),
        "expected step 18 by NM of the provider P, found step 19 (ContractStored) by CM of C",
    );
    check(
        OrderPath::Direct,
        |steps| steps.truncate(32),
        "expected step 31 by NO of the consumer C, but the story ends there",
    );
    check(
        OrderPath::Direct,
        |steps| steps[3].story = 0,
        "step 4 (PassedToRear) by NO of C is listed as part of story 0, not 1",
    );
    check(OrderPath::Direct, Vec::clear, "step 1 is missing: no intent arrived");
    check(
        OrderPath::Direct,
        |steps| steps.iter_mut().for_each(|step| step.node = ME.to_string()),
        "C is both consumer and provider",
    );
    check(
        OrderPath::Abroad,
        |steps| steps.iter_mut().filter(|step| step.node == "P").for_each(|step| step.node = PROVIDER.to_string()),
        "the provider is shown as P, but its id must be hidden behind the letter 'P'",
    );
}

/// Inserts steps of other nodes after a step of a story, and returns whether the story is still valid.
fn with(path: OrderPath, number: u8, more: &[(Action, StepNode)]) -> bool {
    let mut recorded = path.steps();
    let at = recorded.iter().rposition(|(n, ..)| *n == number).unwrap() + 1;
    recorded.splice(at..at, more.iter().map(|(action, place)| (0, *action, place.clone())));
    is_right(path, &recorded)
}

#[test]
fn check_skips_other_nodes_that_were_asked() {
    let other = || StepNode::Node(OTHER);
    let behind = |letter: &str| StepNode::Behind(letter.to_owned());
    let node = [(Action::OffersLookedUp, other()), (Action::ListAnswered, other())];
    assert!(with(OrderPath::Direct, 9, &node));
    assert!(with(OrderPath::Direct, 13, &node));
    // A second supernode that finds the same offers independently.
    let supernode = [
        (Action::OffersLookedUp, other()),
        (Action::AdvertisedLookedUp, other()),
        (Action::PartnersAsked, other()),
        (Action::OffersLookedUp, behind("SP")),
        (Action::AdvertisedLookedUp, behind("SP")),
        (Action::ListAnswered, behind("SP")),
        (Action::CandidatesPopulated, other()),
        (Action::ListAnswered, other()),
    ];
    for path in [OrderPath::BySupernode, OrderPath::OfSupernode, OrderPath::ThroughSupernode, OrderPath::Abroad] {
        assert!(with(path, 7, &supernode), "{path:?}");
        assert!(with(path, 10, &supernode), "{path:?}");
    }
    // Other actions are not skipped.
    assert!(!with(OrderPath::Direct, 13, &[(Action::ReserveSent, other())]));
    assert!(!with(OrderPath::Abroad, 22, &[(Action::ContractDrawn, behind("P"))]));
    assert!(!with(OrderPath::Abroad, 22, &[(Action::OffersLookedUp, StepNode::Node(ME))]));
}

#[test]
fn step_of_another_story_keeps_its_number() {
    let behind = |letter: &str| StepNode::Behind(letter.to_owned());
    let supernode = || StepNode::Node(SUPERNODE);
    let partner = [
        (Action::PartnersAsked, supernode()),
        (Action::OffersLookedUp, behind("SP")),
        (Action::AdvertisedLookedUp, behind("SP")),
        (Action::ListAnswered, behind("SP")),
        (Action::CandidatesPopulated, supernode()),
    ];
    let catalogue = [
        (Action::PublishedLookedUp, behind("K")),
        (Action::ListAnswered, behind("K")),
        (Action::SignaturesChecked, supernode()),
    ];
    // Partners and catalogues were asked, but the agreement is within the domain.
    assert!(with(OrderPath::BySupernode, 9, &[&partner[..4], &catalogue[..], &partner[4..]].concat()));
    // A catalogue was asked besides a partner.
    assert!(with(OrderPath::Abroad, 13, &catalogue));
    assert!(with(OrderPath::Abroad, 10, &catalogue));
    let mut recorded = OrderPath::BySupernode.steps();
    recorded.splice(9..9, partner.iter().chain(&catalogue).map(|(action, place)| (0, *action, place.clone())));
    let (story, steps) = views(&recorded, true);
    let numbers: Vec<_> = steps[9..17].iter().map(|step| (step.story, step.step)).collect();
    assert_eq!(numbers, [(3, 10), (3, 11), (3, 12), (3, 13), (3, 14), (4, 11), (4, 12), (4, 13)]);
    assert_eq!((story, steps[17].story, steps[17].step), (2, 2, 10));
}

#[test]
fn step_of_no_story_has_number_zero() {
    let recorded = [
        (0, Action::WorkloadDeployed, StepNode::Behind("P".to_owned())),
        (0, Action::ListSent, StepNode::Behind("X".to_owned())),
    ];
    let numbers: Vec<_> = views(&recorded, true).1.iter().map(|step| step.step).collect();
    assert_eq!(numbers, [0, 0]);
}

#[test]
fn a_story_across_a_border_names_no_node_beyond_it() {
    for path in [OrderPath::Abroad, OrderPath::Catalogue] {
        let (_, steps) = views(&path.steps(), true);
        let nodes: BTreeSet<_> = steps.into_iter().map(|step| step.node).collect();
        let known = [ME.to_string(), SUPERNODE.to_string(), "P".to_owned(), "SP".to_owned()];
        let mut expected: BTreeSet<_> = known.into();
        if path == OrderPath::Catalogue {
            expected.insert("K".to_owned());
        }
        assert_eq!(nodes, expected);
    }
}

#[test]
fn each_reply_of_the_longest_story_carries_all_of_its_steps() {
    // Remote steps arrive in three replies, each ending with a step of the node that was asked.
    for path in [OrderPath::Abroad, OrderPath::Catalogue, OrderPath::ThroughSupernode] {
        let recorded = path.steps();
        let elsewhere = recorded.split(|(_, _, node)| *node == StepNode::Node(ME)).map(<[_]>::len).max().unwrap();
        assert!(elsewhere > 7, "{elsewhere}");
        assert!(elsewhere < rear_proto::story::MAX_STEPS / 4, "{elsewhere}");
        assert!(recorded.len() * 5 <= MAX_STEPS, "five attempts of {} steps", recorded.len());
    }
}

fn step_at(action: Action, node: StepNode, at: u64) -> RecordedStep {
    RecordedStep { replica: 0, attempt: 0, is_remote: true, action, node, at: Span(at), details: Vec::new() }
}

fn in_order(recorded: impl IntoIterator<Item = RecordedStep>) -> Vec<(Action, u64)> {
    let mut steps = Steps::default();
    recorded.into_iter().for_each(|recorded| steps.add_step(&ME, recorded));
    steps.views(&ME, |_| None).iter().map(|step| (step.action, step.at_ms)).collect()
}

#[test]
fn steps_are_sorted_by_time_then_arrival() {
    let me = || StepNode::Node(ME);
    let other = || StepNode::Node(OTHER);
    // The reply arrives after some local steps, but its own steps happened before them.
    let order = in_order([
        step_at(Action::ListSent, me(), 3),
        step_at(Action::DiscoveryOver, me(), 5),
        step_at(Action::OffersLookedUp, other(), 4),
        step_at(Action::ListAnswered, other(), 5),
    ]);
    let actions: Vec<_> = order.iter().map(|(action, _)| *action).collect();
    assert_eq!(actions, [Action::ListSent, Action::OffersLookedUp, Action::DiscoveryOver, Action::ListAnswered]);
}

#[test]
fn steps_of_one_reply_keep_their_order() {
    let supernode = || StepNode::Node(SUPERNODE);
    let behind = |letter: &str| StepNode::Behind(letter.to_owned());
    let order = in_order([
        step_at(Action::ReserveSent, StepNode::Node(ME), 10),
        step_at(Action::ReserveSent, supernode(), 12),
        step_at(Action::ContractDrawn, behind("P"), 11),
        step_at(Action::ContractAnswered, behind("P"), 14),
        step_at(Action::ContractAnswered, supernode(), 13),
        step_at(Action::ContractStored, StepNode::Node(ME), 15),
    ]);
    let times: Vec<_> = order.iter().map(|(_, at)| *at).collect();
    assert_eq!(times, [10, 12, 12, 14, 14, 15]);
    assert_eq!((order[2].0, order[4].0), (Action::ContractDrawn, Action::ContractAnswered));
    // Two nodes asked at the same time keep their own times.
    let order = in_order([
        step_at(Action::OffersLookedUp, StepNode::Node(OTHER), 4),
        step_at(Action::ListAnswered, StepNode::Node(OTHER), 9),
        step_at(Action::OffersLookedUp, supernode(), 3),
        step_at(Action::ListAnswered, supernode(), 5),
    ]);
    assert_eq!(order.iter().map(|(_, at)| *at).collect::<Vec<_>>(), [3, 4, 5, 9]);
}

#[test]
fn each_attempt_is_its_own_story_and_the_latest_counts() {
    let mut steps = Steps::default();
    for (attempt, path) in [(0, OrderPath::Abroad), (1, OrderPath::Direct)] {
        for (_, action, node) in path.steps() {
            steps.add_step(&ME, RecordedStep { attempt, ..step_at(action, node, u64::from(attempt)) });
        }
    }
    assert_eq!(steps.story(&ME), 1);
    let views = steps.views(&ME, |_| None);
    let [abroad, direct] =
        [3, 1].map(|story| views.iter().filter(|step| step.story == story).cloned().collect::<Vec<_>>());
    assert_eq!((check_story(3, &abroad), check_story(1, &direct)), (Ok(()), Ok(())));
    assert_eq!(abroad.len() + direct.len(), views.len());
    // Of several replicas, the highest story counts.
    steps.add_step(&ME, RecordedStep { replica: 1, ..step_at(Action::ReserveSent, StepNode::Node(SUPERNODE), 9) });
    assert_eq!(steps.story(&ME), 2);
}

#[test]
fn recorded_steps_are_bounded() {
    let mut steps = Steps::default();
    for at in 0..1000 {
        steps.add_step(&ME, step_at(Action::ListSent, StepNode::Behind("\u{1b}[2J".repeat(99)), at));
    }
    assert_eq!(steps.recorded_steps().len(), MAX_STEPS);
    let views = steps.views(&ME, |_| None);
    assert!(views.iter().all(|step| step.node.len() <= MAX_LETTER && !step.node.contains('\u{1b}')));
    steps.remove_before(0, 1);
    assert!(steps.recorded_steps().is_empty());
}

#[test]
fn details_stay_with_their_own_step_and_survive_a_restart() {
    let details = |action, name: &str, value: &str| StepDetails::new(Trace::Own(1), action, &[(name, &value)]).unwrap();
    let mut steps = Steps::default();
    steps.add_step(&ME, step_at(Action::CandidatesLookedUp, StepNode::Node(ME), 1));
    steps.add_details(&ME, 0, 0, details(Action::CandidatesLookedUp, "selector", "cpu>=1"));
    steps.add_step(&ME, step_at(Action::ListSent, StepNode::Node(ME), 2));
    for (at, request) in [(3, "refused"), (5, "granted")] {
        steps.add_step(&ME, step_at(Action::ReserveSent, StepNode::Node(ME), at));
        steps.add_step(&ME, step_at(Action::ReserveSent, StepNode::Node(SUPERNODE), at + 1));
        steps.add_details(&ME, 0, 1, details(Action::ReserveSent, "request", "of another attempt"));
        steps.add_details(&ME, 0, 0, details(Action::ReserveSent, "request", request));
        steps.add_details(&ME, 0, 0, details(Action::ReserveSent, "request", "too late"));
    }

    let views = steps.views(&ME, |_| None);
    let values: Vec<_> = views.iter().map(|step| step.details.first().map(|(_, value)| value.as_str())).collect();
    assert_eq!(values, [Some("cpu>=1"), Some("cpu>=1"), Some("refused"), None, Some("granted"), None]);

    let stored = steps.recorded_steps().iter().cloned().map(StoredStep::from);
    let restored = Steps::restored(stored.map(Into::into).collect(), steps.stored_details());
    assert_eq!(restored.views(&ME, |_| None), views);
}
