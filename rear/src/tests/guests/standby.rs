//! Standby orders of owners and borrowers.

use super::*;
use crate::StandbyOrder;

impl Node {
    fn finish_task(&mut self, number: u8) -> String {
        self.tell(ToRear::Yielded { allocation: allocation(number) })
    }
}

#[test]
fn owners_preempt_the_youngest_guests_once_and_get_their_room_in_order() {
    let mut n = lent(&["1"; 4]);
    assert_eq!(n.order_as(10, OWNER, cores("1")), "Standby Notice(4,Owner)");
    assert_eq!(n.order_as(10, OWNER, cores("1")), "Standby");
    assert_eq!(n.order_as(11, OWNER, cores("1")), "Standby Notice(3,Owner)");
    assert_eq!(n.shown_terms().preemptible.cpu.to_units(), 2);
    assert_eq!(n.order_as(12, OWNER, cores("3")), DENIED);
    n.leave(3, None);
    assert_eq!([n.order_as(5, MIRA, cores("1")), n.order_as(10, MIRA, cores("1"))], [DENIED; 2]);
    assert_eq!([n.order_as(11, OWNER, cores("1")), n.order_as(10, OWNER, cores("1"))], ["Standby", GRANTED]);
}

#[test]
fn kept_room_returns_after_a_lapse_or_a_withdrawal() {
    let mut n = lent(&["4"]);
    n.order_as(10, OWNER, cores("2"));
    n.order_as(11, OWNER, cores("2"));
    n.leave(1, None);
    n.tell(ToRear::Withdrawn { standby: Key([10; 16]) });
    n.pass(89);
    assert_eq!(n.available(), resources("2", "7680Mi").to_string());
    n.pass(1);
    assert_eq!((n.available(), n.manager.pending()), (resources("4", "8Gi").to_string(), 0));
}

#[test]
fn guests_wait_for_room_that_an_owner_has_just_given_back() {
    let mut n = lent(&["4"]);
    n.order_as(10, OWNER, cores("4"));
    n.leave(1, None);
    for _ in 0..3 {
        assert_eq!(n.order_as(10, OWNER, cores("4")), GRANTED);
        n.leave(10, None);
        n.pass(10);
        assert_eq!(n.order_as(2, MIRA, cores("1")), DENIED);
    }
    n.pass(5);
    assert_eq!(n.order_as(2, MIRA, cores("1")), GRANTED);
}

#[test]
fn first_idle_slot_gives_way_and_the_others_go_on() {
    let mut n = lent(&["2", "2"]);
    assert_eq!(n.order_as(10, CARLA, cores("2")), "Standby Yield(1,true) Yield(2,true)");
    assert_eq!([n.finish_task(1), n.finish_task(2)], ["Yield(2,false) Notice(1,Turn)", ""]);
    n.leave(1, None);
    assert_eq!([n.order_as(3, MIRA, cores("2")), n.order_as(20, DAN, cores("2"))], [DENIED; 2]);
    n.start_slot(10, CARLA, cores("2"));
    n.pass(3600);
    assert_eq!([n.order_as(3, MIRA, cores("2")), n.order_as(11, CARLA, cores("2"))], [DENIED; 2]);
}

#[test]
fn owner_goes_before_the_borrower_who_is_next() {
    let mut n = lent(&["2", "2"]);
    n.order_as(10, CARLA, cores("2"));
    n.finish_task(1);
    n.leave(1, None);
    assert_eq!(n.order_as(20, OWNER, cores("2")), GRANTED);
}

#[test]
fn servers_take_no_turns() {
    let mut n = lent(&[]);
    n.start_server(1, MIRA, cores("4"));
    assert_eq!(n.order_as(10, CARLA, cores("1")), DENIED);
}

#[test]
fn one_place_rotates_among_three_borrowers() {
    let mut n = lent(&[]);
    let mut holders = vec![MIRA];
    n.start_slot(MIRA, MIRA, cores("4"));
    while n.now < NOW + Span::secs(3600) {
        let holder = *holders.last().unwrap();
        if n.finish_task(holder).contains("Turn") {
            n.leave(holder, None);
        }
        for domain in [MIRA, CARLA, DAN].into_iter().filter(|other| *other != holder) {
            if n.order_as(domain, domain, cores("4")) == GRANTED {
                n.start_slot(domain, domain, cores("4"));
                holders.push(domain);
            }
        }
        n.pass(20);
    }
    assert_eq!(holders, [MIRA, CARLA, DAN, MIRA, CARLA, DAN]);
}

#[test]
fn borrower_whose_order_has_lapsed_goes_behind_the_others() {
    let mut n = lent(&["2", "2"]);
    n.order_as(10, CARLA, cores("2"));
    assert_eq!(n.order_as(20, DAN, cores("2")), DENIED);
    n.pass(90);
    n.order_as(10, CARLA, cores("2"));
    assert_eq!([n.order_as(20, DAN, cores("2")), n.order_as(10, CARLA, cores("2"))], ["Standby", DENIED]);
}

#[test]
fn the_number_of_standby_orders_is_limited() {
    let mut n = lent(&["4"]);
    let order = |id: u128| StandbyOrder::new(n.now, Key(id.to_le_bytes()), n.edge(), resources("1m", "0"), None);
    for order in (0..1025).map(order).collect::<Vec<_>>() {
        n.manager.capacity_mut().stand_by(&mut kernel::Context::new(n.now, &mut Vec::new()), order);
    }
    assert_eq!(n.manager.standbys().count(), 1024);
}

#[test]
fn borrower_sits_out_after_keeping_a_slot_idle_in_vain() {
    let mut n = lent(&["2", "2"]);
    n.pass(600);
    n.order_as(10, CARLA, cores("4"));
    assert_eq!(n.finish_task(1), "");
    for _ in 0..59 {
        assert_eq!([n.pass(60), n.order_as(10, CARLA, cores("4"))], ["", "Standby"]);
    }
    assert_eq!(n.pass(60), "Yield(1,false) Yield(2,false)");
    n.pass(3599);
    assert_eq!(n.order_as(11, CARLA, cores("4")), DENIED);
    n.pass(1);
    assert!(n.order_as(11, CARLA, cores("4")).starts_with("Standby"));
}

#[test]
fn an_owners_workload_may_grow_into_the_room_of_guests() {
    for (selector, expected) in [("cpu>=4", "Holding"), ("cpu>=5", "Failed(Unavailable)")] {
        let mut n = lent(&["3"]);
        check(&n.handle(look_up(1, "cpu>=1")), "LookedUp(here)");
        let on = rear_proto::local::Placement::Local(
            n.manager.living().find(|allocation| allocation.is_local()).unwrap().id,
        );
        let selector = selector.parse().unwrap();
        assert_eq!(n.tell(ToRear::Probe { request: request(2), on, selector, term: NOTICE, ceiling: None }), expected);
    }
}

#[test]
fn only_slots_and_stateless_guests_are_preempted_for_storage() {
    let part = Resources { storage: kernel::Quantity::bytes(2 << 30), ..cores("1") };
    let mut config = config();
    config.offers[0].base.storage = kernel::Quantity::bytes(5 << 30);
    let mut n = Node::new(config);
    n.start_slot(1, MIRA, part);
    n.start_server(2, MIRA, part);
    assert_eq!(n.shown_terms().preemptible.storage, part.storage);
    for (on, gibibytes) in [(true, 4), (false, 2)] {
        n.tell(ToRear::Stateless { allocation: allocation(2), on });
        assert_eq!(n.shown_terms().preemptible.storage, kernel::Quantity::bytes(gibibytes << 30));
    }
    assert_eq!(n.order_as(10, OWNER, part), "Standby Notice(1,Owner)");
    assert_eq!(n.order_as(11, OWNER, part), DENIED);
    assert_eq!(n.order_as(12, OWNER, cores("3")), "Standby Notice(2,Owner)");
}

#[test]
fn a_workload_that_is_tied_to_this_node_gets_a_members_slot_between_two_tasks() {
    let mut n = lent(&[]);
    n.start_slot(1, OWNER, cores("2"));
    n.start_slot(2, OWNER, cores("2"));
    let look_up = |request| ToRear::LookUp {
        request: kernel::RequestId(request),
        selector: "kind=K8Slice, cpu>=2".parse().unwrap(),
        data: None,
        options: manager_messages::SearchOptions { stands_by: true, ..Default::default() },
        origin: Key([9; 16]),
        trace: Trace::None,
    };
    assert!(n.tell(look_up(1)).ends_with("Yield(1,true) Yield(2,true)"));
    assert_eq!(n.finish_task(1), "Yield(2,false) Notice(1,Turn)");
    n.leave(1, None);
    assert_eq!(n.order_as(3, OWNER, cores("2")), DENIED);
    n.tell(look_up(2));
    assert!(n.manager.living().any(crate::Allocation::is_local));
}
