//! Workloads that the machine's owner has evicted.

use super::*;
use crate::{EvictionCommand, EvictionOrder};

const WEB: Option<Key> = Some(Key([1; 16]));
const OTHER: Option<Key> = Some(Key([2; 16]));

impl Node {
    fn evict(&mut self, number: u8, reason: &str) -> String {
        self.change(EvictionCommand::Evict(EvictionOrder {
            allocation: allocation(number),
            owner: "mira".to_owned(),
            name: "web".to_owned(),
            fingerprints: vec![Key([9; 16])],
            reason: Some(reason.to_owned()),
        }))
    }

    fn undo(&mut self) -> String {
        let id = self.manager.evictions().next().unwrap().id();
        self.change(EvictionCommand::Undo(id))
    }

    fn change(&mut self, command: EvictionCommand) -> String {
        describe(&self.handle(Input::Eviction { ticket: Ticket(1), command: Box::new(command) }))
    }

    fn host(&mut self, number: u8, domain: u8, workload: Option<Key>) -> String {
        assert_eq!(self.order_for(number, domain, cores("1"), workload), GRANTED);
        self.tell(ToRear::Bind { allocation: allocation(number), contract: contract(number) });
        self.tell(ToRear::Peered { allocation: allocation(number), data: None, trace: Trace::None })
    }
}

#[test]
fn eviction_covers_all_replicas_and_holds_across_restarts_until_it_is_undone() {
    let mut n = lent(&[]);
    for (number, workload) in [(1, WEB), (2, WEB), (3, OTHER)] {
        n.host(number, MIRA, workload);
    }
    assert_eq!(n.evict(1, "too loud"), "Evicted(1) Vacate Evicted(2) Vacate");
    check(&n.restart(), "Evicted(1) Evict Evicted(2) Evict");
    n.leave(1, None);
    n.leave(2, None);
    assert_eq!(n.order_for(4, MIRA, cores("2"), WEB), "Banned");
    n.host(5, MIRA, OTHER);
    n.host(6, MIRA, None);
    n.undo();
    n.restart();
    n.host(4, MIRA, WEB);
}

#[test]
fn workload_without_an_id_is_sent_elsewhere_and_then_refused_at_its_start() {
    let mut n = lent(&[]);
    n.host(1, MIRA, None);
    n.evict(1, "");
    n.leave(1, None);
    assert_eq!([n.order_as(2, MIRA, cores("1")), n.order_as(3, MIRA, cores("2"))], ["Banned", GRANTED]);
    assert_eq!(n.host(4, CARLA, None), "Activated");
    n.pass(45);
    assert_eq!(n.host(2, MIRA, None), "Barred(1) Activated");
    assert_eq!(n.undo(), "Barred(0) Ok(LendingChanged)");
}

#[test]
fn bad_reason_or_too_many_evictions_stop_nothing() {
    let mut n = lent(&[]);
    for number in 0..=1024_u16 {
        n.host(1, MIRA, Some(Key::derive("test", &[&number.to_le_bytes()])));
        assert_eq!([n.evict(1, "a\u{1b}[2J"), n.evict(1, &"x".repeat(161))], ["Err(Malformed)"; 2]);
        assert_eq!(n.evict(1, ""), if number < 1024 { "Evicted(1) Vacate" } else { "Err(TooLarge)" });
        n.leave(1, None);
    }
}
