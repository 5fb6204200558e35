//! Tests of stored candidates: which ones are stored, the limits, and the state after a restart.

use crate::common;
use std::collections::BTreeMap;

use crate::common::*;
use discovery::{Config, Input};
use kernel::{Span, Time};
use manager_messages::{ToDiscovery, ToRear};
use proptest::prelude::*;
use rear_proto::{Row, Table, local::Realm, membership::Role};

/// Returns the table as the ledger stores it: the last row of each key.
fn table(rows: &[Row]) -> BTreeMap<Vec<u8>, Vec<u8>> {
    let mut table = BTreeMap::new();
    for Row { table: of, key, value } in rows {
        assert_eq!(*of, Table::Candidates);
        match value {
            Some(value) => table.insert(key.clone(), value.clone()),
            None => table.remove(key),
        };
    }
    table
}

fn reborn(world: &World, config: Config) -> World {
    let mut next = world_with(config);
    next.now = world.now;
    for (key, value) in table(&world.rows) {
        next.manager.restore(Table::Candidates, &key, &value).unwrap();
    }
    let mut out = Vec::new();
    next.manager.start(next.now, 2, &mut out);
    for effect in out {
        if let discovery::Effect::Keep(row) = effect {
            next.rows.push(row);
        }
    }
    next
}

#[test]
fn changes_are_stored_in_one_batch() {
    let mut world = world();
    world.up(2);
    for epoch in 1..=5 {
        world.receive_offers(2, vec![at_epoch(offer(2, 1, 4, 1), epoch), at_epoch(offer(2, 2, 4, 1), epoch)]);
        world.pass(Span::millis(100));
    }
    assert!(world.rows.is_empty(), "changes must be stored together after a second");
    world.pass(Span::secs(1));
    assert_eq!(world.rows.len(), 2);
    world.receive_offers(2, vec![at_epoch(offer(2, 1, 4, 1), 5), at_epoch(offer(2, 2, 4, 1), 5)]);
    world.pass(Span::secs(2));
    assert_eq!(world.rows.len(), 2, "an unchanged candidate must not be stored again at once");
    world.pass(Span::secs(28));
    world.receive_offers(2, vec![at_epoch(offer(2, 1, 4, 1), 5), at_epoch(offer(2, 2, 4, 1), 5)]);
    world.pass(Span::secs(2));
    assert_eq!(world.rows.len(), 4, "a candidate must be stored again before its row expires");
}

#[test]
fn candidates_survive_a_restart_with_the_same_expiry() {
    let mut world = world();
    world.up(2);
    world.receive_offers(2, vec![offer(2, 1, 4, 1), offer(2, 2, 4, 1)]);
    world.pass(Span::secs(30));
    let mut next = reborn(&world, Config::default());
    assert_eq!(next.find("cpu>=2", 9), [1, 2]);
    let ages: Vec<_> = next.manager.candidates(next.now).map(|view| view.age).collect();
    assert_eq!(ages, [Span::secs(30); 2]);
    next.pass(Span::secs(29));
    assert_eq!(next.find("", 9), [1, 2]);
    next.pass(Span::secs(1));
    assert_eq!(next.find("", 9), [0; 0]);
    next.pass(Span::secs(1));
    assert_eq!(
        next.rows.iter().filter(|row| row.value.is_none()).count(),
        2,
        "the rows of expired candidates must be deleted"
    );
    // After a longer downtime they are dropped at the start.
    world.now = world.now + Span::secs(60);
    let mut late = reborn(&world, Config::default());
    assert_eq!((late.find("", 9), late.rows.len()), (vec![], 2));
}

#[test]
fn rows_of_a_removed_endpoint_are_deleted() {
    let mut world = world();
    world.up(2);
    world.receive_offers(2, vec![offer(2, 1, 4, 1)]);
    world.pass(Span::secs(2));
    assert_eq!(table(&world.rows).len(), 1);
    world.handle(Input::Manager(ToDiscovery::EndpointGone { node: node(2) }));
    assert_eq!(table(&world.rows).len(), 0);
}

#[test]
fn earliest_expiry_is_dropped_over_the_limits() {
    let small = Config { candidates: 5, candidates_per_provider: 3, ..Config::default() };
    let mut world = world_with(small.clone());
    world.up(2);
    world.up(3);
    let living = |n, id, secs| rear_proto::Flavour { expires_in: Span::secs(secs), ..offer(n, id, 4, 1) };
    world.receive_offers(2, vec![living(2, 1, 30), living(2, 2, 10), living(2, 3, 40), living(2, 4, 20)]);
    assert_eq!(world.find("", 9), [1, 3, 4], "the limit of one provider must hold");
    world.receive_offers(3, vec![living(3, 5, 60), living(3, 6, 25), living(3, 7, 60)]);
    assert_eq!(world.find("", 9), [1, 3, 5, 6, 7], "the limit of all candidates must hold");
    world.pass(Span::secs(2));
    let mut next = reborn(&world, Config { candidates: 2, ..small });
    assert_eq!(next.find("", 9), [5, 7], "a lower limit must hold after a restart");
}

#[test]
fn damaged_rows_are_reported() {
    let mut world = world();
    world.up(2);
    world.receive_offers(2, vec![offer(2, 1, 4, 1)]);
    world.pass(Span::secs(2));
    let (key, value) = table(&world.rows).pop_first().unwrap();
    for (key, value) in [(&key[1..], &value[..]), (&key[..], &value[1..]), (&key[..], &[][..]), (&[][..], &value[..])] {
        let error = common::world().manager.restore(Table::Candidates, key, value).unwrap_err();
        assert!(error.to_string().contains("candidates"), "{error}");
    }
}

#[derive(Debug, Clone)]
enum Event {
    Hear(u8, Vec<(u8, u64, u64)>),
    Ask(u64, u8),
    Answer(usize, u8, u64),
    Silence(usize),
    Down(u8),
    Gone(u8),
    Up(u8),
    Pass(u64),
}

fn event() -> impl Strategy<Value = Event> {
    let offers = prop::collection::vec((0..4u8, 0..9u64, 0..4u64), 0..4);
    prop_oneof![
        (2..5u8, offers).prop_map(|(n, offers)| Event::Hear(n, offers)),
        (0..6u64, 1..9u8).prop_map(|(request, cpu)| Event::Ask(request, cpu)),
        (any::<prop::sample::Index>(), 0..4u8, 0..4u64).prop_map(|(n, id, epoch)| Event::Answer(
            n.index(64),
            id,
            epoch
        )),
        any::<prop::sample::Index>().prop_map(|n| Event::Silence(n.index(64))),
        (2..5u8).prop_map(Event::Down),
        (2..5u8).prop_map(Event::Gone),
        (2..5u8).prop_map(Event::Up),
        (0..40_000u64).prop_map(Event::Pass),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(400))]

    /// Each discovery ends exactly once and in time, a manager restored from its rows has the recent candidates, and in
    /// the end no state is left.
    #[test]
    fn every_discovery_ends_once_without_leftover_state(events in prop::collection::vec(event(), 0..60)) {
        let mut world = world();
        let mut open: Vec<(kernel::OutgoingRequestId, u8)> = Vec::new();
        let mut waiting: BTreeMap<u64, (u32, Time)> = BTreeMap::new();
        let mut asked = 0;
        let mut over = 0;
        let mut effects = Vec::new();
        for event in events {
            let new = match event {
                Event::Hear(n, offers) => {
                    world.receive_offers(n, offers.iter().map(|(id, cpu, e)| at_epoch(offer(n, *id, *cpu, 1), *e)).collect());
                    Vec::new()
                }
                Event::Ask(request, cpu) => {
                    if waiting.contains_key(&request) { continue }
                    asked += 1;
                    waiting.insert(request, (0, world.now + Span::secs(2)));
                    let new = world.discover(request, &format!("cpu>={cpu}"), 2);
                    open.extend(requests(&new).into_iter().map(|(request_id, to, _)| (request_id, to.0[0])));
                    new
                }
                Event::Answer(n, id, epoch) if !open.is_empty() => {
                    let (request_id, to) = open[n % open.len()];
                    world.answer(request_id, to, Ok(flavours(vec![at_epoch(offer(to, id, 4, 1), epoch)])))
                }
                Event::Silence(n) if !open.is_empty() => {
                    let (request_id, to) = open[n % open.len()];
                    world.answer(request_id, to, Err(timeout()))
                }
                Event::Answer(..) | Event::Silence(_) => Vec::new(),
                Event::Down(n) => world.handle(Input::Manager(ToDiscovery::EndpointDown { node: node(n) })),
                Event::Gone(n) => world.handle(Input::Manager(ToDiscovery::EndpointGone { node: node(n) })),
                Event::Up(n) => {
                    let up = Input::Manager(ToDiscovery::EndpointUp { party: party(n), role: Role::Node, realm: Realm::Own });
                    let new = world.handle(up);
                    open.extend(requests(&new).into_iter().map(|(request_id, to, _)| (request_id, to.0[0])));
                    new
                }
                Event::Pass(millis) => world.pass(Span::millis(millis)),
            };
            for effect in &new {
                if let discovery::Effect::Rear(ToRear::Discovered { request, .. }) = effect {
                    prop_assert!(waiting.remove(&request.0).is_some(), "a discovery must end only once");
                    over += 1;
                }
            }
            prop_assert!(waiting.values().all(|(_, until)| *until > world.now), "a discovery must end in time");
            effects.extend(new);
        }
        let told = |effects: &[discovery::Effect]| {
            effects.iter().filter(|effect| matches!(effect, discovery::Effect::Rear(ToRear::Discovered { .. }))).count()
        };
        over += told(&world.pass(Span::secs(4)));
        prop_assert_eq!(over, asked);
        // No candidate in the first half of its lifetime is lost; older ones may be, and removed ones do not return.
        let shown = |world: &World, age: u64| -> std::collections::BTreeSet<(u8, u8, u64)> {
            let young = world.manager.candidates(world.now).filter(|view| view.age < Span::secs(age));
            young
                .map(|view| (view.flavour.owner.0[0], view.flavour.id.0[0], view.flavour.epoch.changes))
                .collect()
        };
        let next = reborn(&world, Config::default());
        prop_assert!(shown(&next, 61).is_superset(&shown(&world, 30)));
        prop_assert!(shown(&next, 61).is_subset(&shown(&world, 61)));
        world.pass(Span::secs(700));
        prop_assert!(world.manager.candidates(Time(0)).next().is_none());
        prop_assert!(table(&world.rows).is_empty());
        prop_assert!(kernel::Manager::next_wake(&world.manager).is_none());
    }
}
