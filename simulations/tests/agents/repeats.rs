//! Invariant 8: repeating any message changes nothing. In a world without other faults, all messages are delivered
//! again, at once or much later, and no row, order or response may differ.

use std::collections::BTreeMap;

use agent::Command;
use kernel::{Key, Span};
use orchestrator::Phase;
use rear_proto::{Mode, Table};
use simulations::{plan::NodeNo, world::Rows};

use crate::agents::world::{
    CrashKind, World,
    domains::{story_three, story_three::C},
    make::{fast, id, intent, offer, one, resources},
    seeds::{PrintsRepeat, seeds},
};

/// The way in which messages are repeated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Repeat {
    Never,
    /// Each message at once.
    AtOnce,
    /// All messages so far in random order, after each step.
    Later,
}

/// The rows on the nodes' disks, and the responses to their operators.
type End = (Vec<BTreeMap<(Table, Vec<u8>), Vec<u8>>>, Vec<String>);

/// Runs one step of each kind: intents with one and with several replicas, holds that are purchased and that expire,
/// renewals, releases, refusals for lack of capacity, a removal. Returns the final state and the number of repeated
/// messages.
fn live(seed: u64, repeat: Repeat) -> (End, usize) {
    let offers = vec![vec![offer(resources("1500m", "192Mi"))], Vec::new(), Vec::new()];
    let mut world = World::in_order(seed, offers, &fast());
    match repeat {
        Repeat::Never => {}
        Repeat::AtOnce => world.repeat_at_once(),
        Repeat::Later => world.remember_all(),
    }
    for act in acts(&world) {
        act(&mut world);
        world.run(Span::millis(1700));
        if repeat == Repeat::Later {
            world.repeat_all(false);
        }
    }
    let phase = |node: NodeNo, number| world.managers_of(node).orchestrator.intent(&id(number)).map(|view| view.phase);
    assert_eq!((phase(1, 1), phase(2, 2)), (Some(Phase::Running), Some(Phase::Deleted)), "seed {seed}, {repeat:?}");
    let rows = (0..world.count()).map(|node| stored_rows(world.disk(node))).collect();
    let responses = world.responses().values().map(|response| format!("{response:?}")).collect();
    ((rows, responses), world.repeats.count)
}

type Act = Box<dyn FnOnce(&mut World)>;

fn acts(world: &World) -> Vec<Act> {
    let flavour = offer(resources("1500m", "192Mi")).flavour(&world.id(0));
    let reserve = move |world: &mut World, node: NodeNo, key: u8, mode| {
        let selector = rear_proto::Selector::default();
        world.command(node, Command::Discover { selector, k: 8, explain: false });
        world.run(Span::millis(100));
        world.command(
            node,
            Command::Reserve {
                flavour,
                provider: None,
                need: one(),
                exactly: false,
                mode,
                term: Span::secs(4),
                activate_within: Span::secs(3),
                key: Key([key; 16]),
            },
        );
    };
    let third = world.id(2);
    vec![
        Box::new(|_| {}),
        Box::new(|world| {
            world.submit(1, id(1), intent("one", 1, Span::secs(3)));
        }),
        Box::new(|world| {
            world.submit(2, id(2), intent("two", 2, Span::secs(5)));
        }),
        Box::new(|world| {
            world.submit(1, id(3), intent("none", 1, Span::secs(5)));
        }),
        Box::new(|world| {
            world.command(2, Command::Delete(id(2)));
        }),
        Box::new(move |world| reserve(world, 1, 1, Mode::Hold)),
        Box::new(|world| {
            world.command(1, Command::Purchase(Key([1; 16])));
        }),
        Box::new(move |world| reserve(world, 2, 2, Mode::Hold)),
        Box::new(|_| {}),
        Box::new(|world| {
            world.command(2, Command::Purchase(Key([2; 16])));
        }),
        Box::new(move |world| reserve(world, 2, 3, Mode::Direct)),
        Box::new(|world| {
            world.command(2, Command::Release([3; 16]));
        }),
        Box::new(move |world| {
            world.command(0, Command::Remove(third));
        }),
        Box::new(|_| {}),
        Box::new(|_| {}),
    ]
}

/// Returns the rows that must be equal: all but ratings and candidates, which depend on times and on the number of
/// responses.
fn stored_rows(rows: &Rows) -> BTreeMap<(Table, Vec<u8>), Vec<u8>> {
    let rows = rows.iter().filter(|(table, ..)| !matches!(table, Table::Ratings | Table::Candidates));
    rows.map(|(table, key, value)| ((table, key.to_vec()), value.to_vec())).collect()
}

#[track_caller]
fn check(given: std::ops::Range<u64>, repeat: Repeat) {
    for seed in seeds(given) {
        let _tells = PrintsRepeat { seed };
        let (without, _) = live(seed, Repeat::Never);
        let (with, count) = live(seed, repeat);
        assert!(count > 100, "too few messages were repeated: {count}");
        for (node, (without, with)) in without.0.iter().zip(&with.0).enumerate() {
            let differs = |key: &&(Table, Vec<u8>)| without.get(key) != with.get(key);
            let keys: Vec<_> =
                without.keys().chain(with.keys()).filter(differs).map(|(table, _)| table.name()).collect();
            assert!(keys.is_empty(), "seed {seed}: at node {node} tables {keys:?} must not differ");
        }
        assert_eq!(without.1, with.1, "seed {seed}: responses to operators must not differ");
    }
}

#[test]
fn repeating_any_message_at_once_changes_nothing() {
    check(1..6, Repeat::AtOnce);
}

#[test]
fn repeating_every_message_later_changes_nothing() {
    check(11..16, Repeat::Later);
}

#[test]
fn repeating_messages_after_a_restart_changes_nothing() {
    for seed in seeds(21..26) {
        let _tells = PrintsRepeat { seed };
        let offers = vec![vec![offer(resources("1500m", "192Mi"))], Vec::new(), Vec::new()];
        let mut world = World::in_order(seed, offers, &fast());
        world.remember_all();
        world.run(Span::secs(1));
        world.submit(1, id(1), intent("one", 1, Span::secs(3)));
        world.submit(2, id(2), intent("two", 2, Span::secs(5)));
        world.run(Span::secs(5));
        world.command(2, Command::Delete(id(2)));
        world.run(Span::secs(5));
        world.crash(0, CrashKind::Seen);
        world.run(Span::secs(8));
        world.repeat_all(true);
        assert!(world.repeats.count > 50);
        world.stop_repeating();
        world.run(Span::secs(20));
        world.check_quiet();
    }
}

#[test]
fn repeating_messages_between_domains_changes_nothing() {
    for seed in seeds(31..34) {
        for remembers in [false, true] {
            let _tells = PrintsRepeat { seed };
            let mut world = story_three::in_order(seed, offer(resources("1500m", "192Mi")));
            if remembers {
                world.remember_all();
            } else {
                world.repeat_at_once();
            }
            let acts: [Act; 5] = [
                Box::new(|world| {
                    world.submit(C, id(1), intent("one", 1, Span::secs(4)));
                }),
                Box::new(|world| {
                    world.submit(C, id(2), intent("two", 2, Span::secs(6)));
                }),
                Box::new(|world| {
                    world.submit(C, id(3), intent("none", 1, Span::secs(6)));
                }),
                Box::new(|world| {
                    world.command(C, Command::Delete(id(2)));
                }),
                Box::new(|_| {}),
            ];
            for act in acts {
                act(&mut world);
                world.run(Span::secs(3));
                if remembers {
                    world.repeat_all(false);
                }
            }
            let phase = |number| world.managers_of(C).orchestrator.intent(&id(number)).map(|view| view.phase);
            assert_eq!((phase(1), phase(2)), (Some(Phase::Running), Some(Phase::Deleted)), "seed {seed}");
            assert!(world.repeats.count > 50, "{}", world.repeats.count);
            world.stop_repeating();
            world.run(Span::secs(10));
            world.check_quiet();
        }
    }
}
