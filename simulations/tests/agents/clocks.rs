//! Tests of clocks that were wrong and then corrected: the durations of all timers must stay the same.

use agent::Command;
use contract::ReservationState;
use kernel::{Key, Span, Time};
use orchestrator::Phase;
use rear_proto::{Mode, Selector};
use simulations::plan::NodeNo;

use crate::agents::world::{
    Faults, World,
    make::{fast, id, intent, offer, one, resources},
};

const TERM: Span = Span::secs(300);
const DAY: u64 = 86_400_000;
/// The error of the clocks: longer than all timers except the lifetime of certificates.
const OFF: Span = Span(5 * DAY);
const ALL: [NodeNo; 3] = [0, 1, 2];

/// Creates a provider with capacity for three replicas, and two borrowers.
fn world(seed: u64) -> World {
    let mut world =
        World::new(seed, Faults::default(), vec![vec![offer(resources("1500m", "192Mi"))], vec![], vec![]], &fast());
    world.run(Span::secs(1));
    world
}

fn phase(world: &World, number: u64) -> Phase {
    world.managers_of(1).orchestrator.intent(&id(number)).unwrap().phase
}

/// Returns whether node 2 still has its hold.
fn is_held(world: &World) -> bool {
    world
        .managers_of(2)
        .contract
        .reservations(world.now())
        .any(|reservation| reservation.state == ReservationState::Held)
}

/// Reserves capacity for node 2 with an operator's command.
fn hold(world: &mut World) {
    world.command(2, Command::Discover { selector: Selector::default(), k: 8, explain: false });
    world.run(Span::millis(100));
    let flavour = offer(resources("1500m", "192Mi")).flavour(&world.id(0));
    let provider = None;
    let need = one();
    let exactly = false;
    let mode = Mode::Hold;
    let activate_within = Span::secs(4);
    let key = Key([9; 16]);
    let reserve = Command::Reserve { flavour, provider, need, exactly, mode, term: TERM, activate_within, key };
    world.command(2, reserve);
    world.run(Span::millis(200));
}

/// Lets nodes run various tasks while all clocks are wrong.
fn live_ahead(world: &mut World) {
    ALL.into_iter().for_each(|node| world.jump(node, OFF, false));
    world.run(Span::secs(20));
    world.submit(1, id(1), intent("web", 1, TERM));
    world.submit(1, id(2), intent("gone", 1, TERM));
    world.run(Span::secs(2));
    world.command(1, Command::Delete(id(2)));
    world.run(Span::secs(8));
    assert_eq!(phase(world, 1), Phase::Running);
    hold(world);
}

/// Returns the times in a node's memory that still follow the wrong clock. Signed data is left out, and so are copies
/// of it. Past usage keeps its date, too.
fn left_behind(world: &World, node: NodeNo) -> Vec<String> {
    let text = format!("{:?}", world.managers_of(node));
    let now = world.now().0;
    let mut remaining = text.as_str();
    let mut found = Vec::new();
    while let Some(at) = remaining.find("Time(").into_iter().chain(remaining.find("Signed(")).min() {
        let (before, after) = remaining.split_at(at);
        if let Some(signed) = after.strip_prefix("Signed(") {
            let mut open = 1;
            let end = signed.find(|c| {
                open += i32::from(c == '(') - i32::from(c == ')');
                open == 0
            });
            remaining = &signed[end.unwrap()..];
            continue;
        }
        let (number, after) = after["Time(".len()..].split_once(')').unwrap();
        let is_copy = ["start: ", "placed: "].iter().any(|field| before.ends_with(field));
        let is_past_usage = before.rsplit_once("Sum { amounts").is_some_and(|(_, sum)| !sum.contains("ended"));
        if !is_copy && !is_past_usage && (now + 4 * DAY..now + 6 * DAY).contains(&number.parse().unwrap()) {
            let context: String = before.chars().rev().take(120).collect();
            found.push(context.chars().rev().collect());
        }
        remaining = after;
    }
    found
}

/// Checks that everything continues by the corrected clock.
fn check_lengths(world: &mut World) {
    for node in ALL {
        assert_eq!(left_behind(world, node), Vec::<String>::new(), "node {node}");
    }
    world.run(Span::secs(20));
    assert!(!is_held(world), "the hold must expire at its deadline plus the lease in which nothing expires");
    // The contract is renewed at two thirds of its term, again and again.
    world.run(TERM.times(3));
    assert_eq!(phase(world, 1), Phase::Running);
    world.command(1, Command::Delete(id(1)));
    world.run(Span::secs(30));
    assert!(world.managers_of(0).rear.books().all(|book| book.taken.is_zero()));
    world.check_quiet();
}

#[test]
fn timers_keep_their_length_after_a_correction() {
    let mut world = world(1);
    live_ahead(&mut world);
    assert!(is_held(&world));
    assert!(ALL.iter().all(|node| left_behind(&world, *node).len() > 10));
    ALL.into_iter().for_each(|node| world.jump(node, OFF, true));
    check_lengths(&mut world);
}

#[test]
fn restored_timers_keep_their_length_after_a_correction() {
    let mut world = world(2);
    live_ahead(&mut world);
    // Lets the pending syncs finish.
    world.run(Span::millis(50));
    ALL.into_iter().for_each(|node| world.kill(node));
    ALL.into_iter().for_each(|node| world.jump(node, OFF, true));
    ALL.into_iter().for_each(|node| world.revive(node));
    world.run(Span::secs(2));
    check_lengths(&mut world);
    // Rows that were stored by the corrected clock are restored as they are.
    ALL.into_iter().for_each(|node| world.kill(node));
    ALL.into_iter().for_each(|node| world.revive(node));
    assert_eq!(left_behind(&world, 1), Vec::<String>::new());
}

#[test]
fn timers_survive_a_temporary_clock_error() {
    let mut world = world(3);
    world.submit(1, id(1), intent("web", 1, TERM));
    world.run(Span::secs(2));
    let deadlines = |world: &World| -> Vec<Time> {
        world.managers_of(1).contract.contracts().map(|contract| contract.end).collect()
    };
    let before = deadlines(&world);
    for is_backwards in [false, true] {
        world.jump(1, Span::secs(3600), is_backwards);
    }
    assert_eq!(deadlines(&world), before);
    world.run(Span::secs(100));
    assert_eq!((phase(&world, 1), deadlines(&world)), (Phase::Running, before));
}

fn warnings(world: &World, node: NodeNo) -> String {
    let status = world.managers_of(node).federation.status(world.now()).unwrap();
    status.warnings.iter().map(ToString::to_string).collect()
}

#[test]
fn failed_intent_names_the_wrong_clock() {
    let mut world = world(4);
    world.jump(1, Span::secs(7200), false);
    world.run(Span::secs(2));
    world.submit(1, id(1), intent("web", 1, TERM));
    world.run(Span::secs(2));
    let reason = world.managers_of(1).orchestrator.intent(&id(1)).unwrap().reason.unwrap_or_default();
    let status = warnings(&world, 1);
    let trouble = "this node's clock is 2h ahead of the clocks of 2 of 2 connected nodes";
    assert!(reason.contains(trouble), "{reason}");
    assert!(reason.contains("NTP"), "{reason}");
    assert!(status.contains(trouble), "{status}");
    let other = warnings(&world, 0);
    assert!(other.contains("is 2h ahead of this node's clock, so the two nodes can't reserve"), "{other}");

    world.jump(1, Span::secs(7200), true);
    world.run(Span::secs(1));
    world.submit(1, id(2), intent("again", 1, TERM));
    world.run(Span::secs(2));
    assert_eq!(phase(&world, 2), Phase::Running);
    assert!(ALL.iter().all(|node| warnings(&world, *node).is_empty()));
}
