//! A pool forms quickly, and invalid pools are refused.

use std::{cell::RefCell, collections::BTreeMap, rc::Rc};

use kernel::{Span, Time};
use rear_proto::Request;
use simulations::{
    observe::{Observer, WorldEvent},
    outcome::Violation,
    plan::{Plan, Trim},
    scenario::Scenario,
    world::World,
};

const LABS: &str = r#"length = "10m"
signing = "cheap"
links.between.latency = "5ms..40ms"
domains = [{ name = "lab", count = 32, nodes = 0, price = 0, exposes = false }]
pool = { join-every = "90s", join-count = 1 }
"#;

#[derive(Default)]
struct Traffic {
    last_join: Time,
    /// The number and the bytes of the messages since then, by name.
    messages: BTreeMap<&'static str, (u64, u64)>,
}

struct Counter(Rc<RefCell<Traffic>>);

impl Observer for Counter {
    fn see(&mut self, world: &World, seen: &WorldEvent<'_>) -> Option<Violation> {
        let mut traffic = self.0.borrow_mut();
        match seen {
            WorldEvent::Request { node: 0, request: Request::Accept(_), .. } => {
                *traffic = Traffic { last_join: world.now(), messages: BTreeMap::new() };
            }
            WorldEvent::Sent { what, bytes, .. } => {
                let sum = traffic.messages.entry(what).or_default();
                *sum = (sum.0 + 1, sum.1 + u64::from(*bytes));
            }
            _ => {}
        }
        None
    }
}

#[test]
fn labs_are_partners_within_a_minute_of_the_last_join() {
    form_pool(6);
}

#[test]
#[ignore = "a measurement for release builds"]
fn the_largest_pool_forms_within_a_minute() {
    form_pool(32);
}

/// Lets all labs but one join at the same moment, and the last one later.
fn form_pool(count: usize) {
    let text = LABS.replace("32", &count.to_string()).replace("join-count = 1", &format!("join-count = {}", count - 2));
    let scenario = Scenario::read("labs", &text).unwrap();
    let plan = Plan::new(&scenario, 1, &Trim::default()).unwrap();
    let mut world = World::new(&scenario, plan, 1).unwrap();
    let traffic = Rc::new(RefCell::new(Traffic::default()));
    world.add_observer(Box::new(Counter(Rc::clone(&traffic))));
    for labs in [count - 1, count] {
        let knows_all = |world: &World, node| {
            world.managers(node).is_some_and(|managers| managers.federation.partners(world.now()).count() == labs - 1)
        };
        while (0..world.count()).filter(|node| knows_all(&world, *node)).count() < labs {
            world.run(world.now() + Span::millis(50), u64::MAX);
            assert!(world.age() < scenario.length, "{:?}", world.violations());
            assert!(world.violations().is_empty(), "{:?}", world.violations());
        }
        let Traffic { last_join, messages } = traffic.take();
        let took = world.now().since(last_join);
        println!("{labs} labs are partners after {took}: {messages:?}");
        assert!(took < Span::secs(60), "{labs} labs: {took}");
    }
}

#[test]
fn invalid_pools_are_refused_with_their_line() {
    assert!(Scenario::read("test", LABS).unwrap().needs_simulator());
    for (from, to, error) in [
        ("32", "33", "line 4, domains: 33 exceeds"),
        ("false", "true", "line 4, domains[0].exposes: "),
        ("nodes = 0", "nodes = 1, supernodes = 0", "line 4, domains[0].supernodes: "),
        ("signing", "partners = 'all'\nsigning", "line 2, partners: "),
        ("signing", "faults = [{ kind = 'deal', at = '1s' }]\nsigning", "line 2, faults[0].kind: "),
        ("\"90s\"", "'0s'", "line 5, pool.join-every: "),
        ("join-count = 1", "join-count = 0", "line 5, pool.join-count: "),
        ("join-count = 1", "crashes = 2", "line 5, pool.crashes: "),
    ] {
        let what = Scenario::read("test", &LABS.replace(from, to)).unwrap_err().what;
        assert!(what.starts_with(error), "{what}");
    }
}
