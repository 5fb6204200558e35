//! Property test: in any order of responses from sellers and peerings, a released request ends without leaving any
//! state.

use manager_messages::{ToContract, ToDiscovery, ToOrchestrator, ToRear};
use proptest::prelude::*;
use rear_proto::Code;

use super::*;

/// A model of the Contract Manager and the Virtual Fabric. Each order is signed, held or refused, or ends; each
/// requested end happens.
#[derive(Default)]
struct World {
    /// Orders without a response.
    ordered: Vec<(RequestId, Key)>,
    held: Vec<(RequestId, Key)>,
    purchasing: Vec<(RequestId, Key)>,
    /// Contracts that have not ended, with the numbers of their allocations.
    live: Vec<(Key, u8)>,
    ending: Vec<Key>,
    finding: Vec<RequestId>,
    discovering: Vec<RequestId>,
    signed: u8,
    released: Vec<RequestId>,
}

#[derive(Debug, Clone, Copy)]
enum Act {
    Acquire(u64, bool),
    Purchase(u64),
    Release(u64),
    Find(u8),
    Discover,
    Sign(usize),
    Hold(usize),
    Refuse(usize),
    Peer(usize),
    Unpeer(usize),
    NotRenew(usize),
    Lose(usize),
    End(usize),
    Settle,
}

fn act() -> impl Strategy<Value = Act> {
    let some = 0usize..5;
    let few = 1u64..4;
    prop_oneof![
        4 => (few.clone(), any::<bool>()).prop_map(|(id, hold)| Act::Acquire(id, hold)),
        1 => few.clone().prop_map(Act::Purchase),
        1 => few.prop_map(Act::Release),
        4 => (0u8..5).prop_map(Act::Find),
        3 => Just(Act::Discover),
        3 => some.clone().prop_map(Act::Sign),
        2 => some.clone().prop_map(Act::Hold),
        2 => some.clone().prop_map(Act::Refuse),
        3 => some.clone().prop_map(Act::Peer),
        1 => some.clone().prop_map(Act::Unpeer),
        1 => some.clone().prop_map(Act::NotRenew),
        1 => some.clone().prop_map(Act::Lose),
        2 => some.prop_map(Act::End),
        1 => Just(Act::Settle),
    ]
}

/// Removes and returns one element, if there is any.
fn pick<T>(from: &mut Vec<T>, at: usize) -> Option<T> {
    (!from.is_empty()).then(|| from.remove(at % from.len()))
}

impl World {
    /// Records the manager's requests.
    fn record(&mut self, out: &[Effect]) {
        for effect in out {
            match effect {
                Effect::Discovery(ToDiscovery::Find { request, .. }) => self.finding.push(*request),
                Effect::Discovery(ToDiscovery::Discover { request, .. }) => self.discovering.push(*request),
                Effect::Contract(ToContract::Start { request, wish, .. }) => self.ordered.push((*request, wish.key)),
                Effect::Contract(ToContract::Purchase { request, key, .. }) => {
                    self.held.retain(|(_, held)| held != key);
                    self.purchasing.push((*request, *key));
                }
                Effect::Contract(ToContract::End { key, .. }) => {
                    for open in [&mut self.ordered, &mut self.held, &mut self.purchasing] {
                        open.retain(|(_, other)| other != key);
                    }
                    self.live.retain(|(other, _)| other != key);
                    assert!(!self.ending.contains(key), "{key} is ended twice");
                    self.ending.push(*key);
                }
                Effect::Orchestrator(ToOrchestrator::Released { request }) => self.released.push(*request),
                _ => {}
            }
        }
    }

    /// Turns an act into the manager's input.
    fn input(&mut self, act: Act) -> Option<Input> {
        let refusal = || Refusal::new(Code::Unavailable, "full");
        Some(match act {
            Act::Acquire(id, hold) => {
                let Input::Manager(ToRear::Acquire { selector, mode: _, term, ceiling, origin, trace, .. }) =
                    acquire("cpu>=1", Mode::Direct)
                else {
                    unreachable!()
                };
                let mode = if hold { Mode::Hold } else { Mode::Direct };
                Input::Manager(ToRear::Acquire {
                    request: request(id),
                    selector,
                    mode,
                    term,
                    away: Span::ZERO,
                    ceiling,
                    origin,
                    trace,
                    data: None,
                    options: Default::default(),
                    preferences: Box::default(),
                })
            }
            Act::Purchase(id) => Input::Manager(ToRear::Purchase { request: request(id) }),
            Act::Release(id) => Input::Manager(ToRear::Release { request: request(id) }),
            Act::Find(count) => {
                let request = pick(&mut self.finding, 0)?;
                Input::Manager(ToRear::Found { request, candidates: (2..2 + count).map(candidate).collect() })
            }
            Act::Discover => {
                let request = pick(&mut self.discovering, 0)?;
                Input::Manager(ToRear::Discovered { request, partial: false, silent: 0 })
            }
            Act::Sign(at) => {
                let (request, key) = pick(&mut self.purchasing, at).or_else(|| pick(&mut self.ordered, at))?;
                self.signed += 1;
                self.live.push((key, self.signed));
                Input::Manager(ToRear::Signed { request, key, contract: bought(self.signed, node(2)), trace: OWN })
            }
            Act::Hold(at) => {
                let (request, key) = pick(&mut self.ordered, at)?;
                self.held.push((request, key));
                Input::Manager(ToRear::Held { request, key, price: rate("0.2EUR/h"), purchase_within: Span::secs(30) })
            }
            Act::Refuse(at) => {
                let (request, key) = pick(&mut self.purchasing, at).or_else(|| pick(&mut self.ordered, at))?;
                Input::Manager(ToRear::Refused { request, key, refusal: refusal() })
            }
            Act::Peer(at) => {
                let (_, number) = *self.live.get(at)?;
                Input::Manager(ToRear::Peered { allocation: allocation(number), trace: OWN, data: None })
            }
            Act::Unpeer(at) => {
                let (_, number) = *self.live.get(at)?;
                Input::Manager(ToRear::Unpeered { allocation: allocation(number), refusal: refusal() })
            }
            Act::NotRenew(at) => Input::Manager(ToRear::NotRenewed { key: self.live.get(at)?.0, refusal: refusal() }),
            Act::Lose(at) => {
                let (_, key) = pick(&mut self.held, at).or_else(|| {
                    let (key, _) = pick(&mut self.live, at)?;
                    Some((request(0), key))
                })?;
                Input::Manager(ToRear::Ended { key, allocation: allocation(0), reason: EndReason::Lost })
            }
            Act::End(at) => {
                let key = pick(&mut self.ending, at)?;
                Input::Manager(ToRear::Ended { key, allocation: allocation(0), reason: EndReason::Released })
            }
            Act::Settle => return None,
        })
    }

    fn run(&mut self, n: &mut Node, act: Act) {
        let out = match self.input(act) {
            Some(input) => n.handle(input),
            None if matches!(act, Act::Settle) => n.advance(Span::secs(5)),
            None => return,
        };
        self.record(&out);
    }
}

proptest! {
    #[test]
    fn released_request_leaves_no_state(acts in proptest::collection::vec(act(), 1..80)) {
        let mut n = Node::new(Config::default());
        let mut world = World::default();
        for act in acts {
            world.run(&mut n, act);
            // A request that waits for nothing has ended and is removed, so no state can leak.
            let busy = world.ordered.len() + world.held.len() + world.purchasing.len() + world.live.len();
            let waits = world.finding.len() + world.discovering.len() + world.ending.len();
            prop_assert!(n.manager.pending() == 0 || busy + waits > 0);
            // The manager knows the order of every live contract.
            for (key, _) in &world.live {
                prop_assert!(n.manager.buyer().has_bought(key));
            }
        }
        world.released.clear();
        for id in 1..4 {
            world.run(&mut n, Act::Release(id));
        }
        while !world.ending.is_empty() {
            world.run(&mut n, Act::End(0));
        }
        world.released.sort_unstable();
        prop_assert_eq!(world.released, (1..4).map(request).collect::<Vec<_>>());
        prop_assert!(world.ordered.is_empty());
        prop_assert!(world.held.is_empty());
        prop_assert!(world.live.is_empty());
        prop_assert_eq!((n.manager.pending(), n.row_count(Table::Allocations)), (0, 0));
        prop_assert!(n.manager.buyer().has_empty_indexes());
    }
}
