//! Allocations whose room a cluster has taken back.

use super::*;

const WEB: Option<Key> = Some(Key([1; 16]));
const OTHER: Option<Key> = Some(Key([2; 16]));

impl Node {
    /// Sells two cores to the own domain, and returns the effects of a report that the cluster has no room for them.
    fn sell_in_vain(&mut self, number: u8) -> String {
        assert_eq!(self.order_for(number, OWNER, cores("2"), WEB), GRANTED);
        self.tell(ToRear::Bind { allocation: allocation(number), contract: contract(number) });
        self.tell(ToRear::Peered { allocation: allocation(number), data: None, trace: Trace::None });
        describe(&self.handle(Input::NoRoom(allocation(number))))
    }

    fn offer_cores(&mut self, name: &str, cpu: &str) {
        let offer = Offer { name: name.to_owned(), base: resources(cpu, "8Gi"), ..config().offers.remove(0) };
        self.handle(Input::Offer { ticket: Ticket(1), offer: Box::new(offer) });
    }
}

#[test]
fn preempted_guest_gets_notice_once_and_may_return() {
    let mut n = lent(&["1", "1"]);
    check(&n.handle(Input::Preempted(allocation(1))), "Notice(1,Owner)");
    check(&n.handle(Input::Preempted(allocation(1))), "");
    check(&n.handle(Input::NoRoom(allocation(1))), "");
    assert_eq!(n.pass(NOTICE.as_secs() - 1), "");
    assert_eq!(n.pass(1), "Evict");
    n.leave(1, None);
    assert_eq!(n.order_as(3, MIRA, cores("1")), GRANTED);
}

#[test]
fn firm_contract_without_room_ends_and_only_the_same_order_is_refused() {
    let mut n = lent(&[]);
    assert_eq!(n.sell_in_vain(1), "Evicted(1) Vacate");
    check(&n.handle(Input::NoRoom(allocation(1))), "");
    check(&n.handle(Input::Vacated { allocation: allocation(1) }), "Evict");
    n.leave(1, None);
    assert_eq!(n.order_for(2, OWNER, cores("2"), WEB), "Banned");
    assert_eq!(n.order_for(3, OWNER, cores("1"), WEB), GRANTED);
    assert_eq!(n.order_for(4, OWNER, cores("2"), OTHER), GRANTED);
}

#[test]
fn pause_before_the_same_order_doubles() {
    let mut n = lent(&[]);
    for (number, pause) in [(1, 120), (2, 240), (3, 480)] {
        n.sell_in_vain(number);
        n.leave(number, None);
        n.pass(pause - 1);
        assert_eq!(n.order_for(9, OWNER, cores("2"), WEB), "Banned");
        n.pass(1);
    }
}

#[test]
fn same_order_is_accepted_once_another_machine_has_room() {
    let mut n = lent(&[]);
    n.sell_in_vain(1);
    n.leave(1, None);
    n.offer_cores("other", "1");
    assert_eq!(n.order_for(2, OWNER, cores("2"), WEB), "Banned");
    n.offer_cores("other", "2");
    assert_eq!(n.order_for(2, OWNER, cores("2"), WEB), GRANTED);
}

#[test]
fn order_beyond_the_present_offer_of_a_cluster_is_not_too_large_for_ever() {
    let mut config = config();
    let (name, value) = rear_proto::flavour::FROM_CLUSTER;
    config.offers[0].properties.additional.insert(name.to_owned(), value.to_owned());
    assert_eq!(Node::new(config).order_as(1, MIRA, cores("5")), DENIED);
    assert_eq!(lent(&[]).order_as(1, MIRA, cores("5")), "Denied(TooLarge)");
}

#[test]
fn own_workload_without_room_looks_for_another_place() {
    let mut n = lent(&[]);
    n.handle(look_up(1, "cpu>=1"));
    let id = n.manager.allocations().next().unwrap().id;
    assert_eq!(refusal_text(&n.handle(Input::NoRoom(id))), "the cluster has no room for the workload");
}
