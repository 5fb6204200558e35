//! Members derive the same state in spite of lost messages and simultaneous events.

use kernel::Span;
use proptest::prelude::*;
use rear_proto::governance::Policy;

use super::{DAY, world::World};

/// An event in the test.
#[derive(Debug, Clone, Copy)]
enum Event {
    Add(usize, usize),
    Remove(usize, usize),
    Agree(usize),
    Sync(usize, usize),
    Split(u64),
    Heal,
    Restart(usize),
    Advance(u64),
}

fn event(count: usize) -> impl Strategy<Value = Event> {
    let one = move || 0..count;
    prop_oneof![
        2 => (one(), one()).prop_map(|(by, who)| Event::Add(by, who)),
        2 => (one(), one()).prop_map(|(by, who)| Event::Remove(by, who)),
        6 => one().prop_map(Event::Agree),
        12 => (one(), one()).prop_map(|(from, to)| Event::Sync(from, to)),
        1 => any::<u64>().prop_map(Event::Split),
        1 => Just(Event::Heal),
        1 => one().prop_map(Event::Restart),
        1 => (1..50_000_u64).prop_map(Event::Advance),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn members_converge_and_decisions_are_final(
        events in prop::collection::vec(event(6), 0..120),
    ) {
        let mut world = World::new(6);
        let id = world.federation(Policy::Majority, 4);
        let mut decided = std::collections::BTreeMap::new();
        for event in events {
            match event {
                Event::Add(by, who) => { let _ = world.propose(by, Some(id), world.add(who)); }
                Event::Remove(by, who) => { let _ = world.propose(by, Some(id), world.remove(who)); }
                Event::Agree(n) => {
                    let me = world.key(n);
                    let proposals: Vec<_> = world.domains[n].governance.open(&id)
                        .filter(|(_, _, ballot, _)| ballot.electorate.contains(&me))
                        .map(|(digest, ..)| digest).collect();
                    for proposal in proposals { let _ = world.vote(n, proposal, true); }
                }
                Event::Sync(from, to) if from != to && world.side[from] == world.side[to] => { world.sync(from, to); }
                Event::Sync(..) => {}
                Event::Split(bits) => (0..6).for_each(|n| world.side[n] = usize::from(bits >> n & 1 == 1)),
                Event::Heal => world.side = vec![0; 6],
                Event::Restart(n) => world.restart(n),
                Event::Advance(seconds) => world.advance(Span::secs(seconds)),
            }
            for domain in &world.domains[..6] {
                let Ok(log) = domain.governance.chronicle(&id) else { continue };
                for (by, decision) in log.decisions() {
                    let outcome = decision.claimed().unwrap().outcome;
                    prop_assert_eq!(*decided.entry(*by).or_insert(outcome), outcome, "a decision must not change");
                }
            }
        }
        world.side = vec![0; 6];
        world.sync_all();
        world.advance(DAY.times(2));
        world.sync_all();
        let members = (0..6).find_map(|n| {
            let members = world.members(n, id);
            members.contains(&world.key(n)).then_some(members)
        });
        let Some(members) = members else { return Ok(()) };
        let mut seen = Vec::new();
        for n in (0..6).filter(|n| members.contains(&world.key(*n))) {
            prop_assert_eq!(world.domains[n].governance.open(&id).count(), 0, "no proposal may stay open");
            seen.push(world.domains[n].governance.chronicle(&id).unwrap().membership().clone());
        }
        prop_assert!(seen.iter().all(|one| *one == seen[0]));
        // Removed domains know that they were removed.
        for n in 0..6 {
            let knows = world.domains[n].governance.chronicle(&id).map(|chronicle| chronicle.is_member(&world.key(n))).unwrap_or(false);
            prop_assert_eq!(knows, members.contains(&world.key(n)), "domain {}", n);
        }
    }
}
