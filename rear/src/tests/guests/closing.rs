//! Pauses, lending hours, and the deadline of a notice.

use kernel::ClockCorrection;
use rear_proto::wire::codec;

use super::*;

#[test]
fn pause_and_deadline_survive_a_restart() {
    let mut n = lent(&["1"]);
    assert_eq!(n.lend(LendingChange::Pause(Some(Span::secs(100)))), "Notice(1,Pause) Ok(LendingChanged)");
    n.pass(30);
    check(&n.restart(), "Notice(1,Pause)");
    assert_eq!([n.pass(29), n.pass(1)], ["", "Evict"]);
    assert_eq!([n.order_as(2, MIRA, cores("1")), n.order_as(3, OWNER, cores("1"))], [DENIED, GRANTED]);
    assert_eq!(n.shown_terms().lendable, Some(Resources::default()));
    n.pass(40);
    assert_eq!((n.shown_terms().closed, n.manager.lending().pause), (None, None));
    assert_eq!(n.order_as(2, MIRA, cores("1")), GRANTED);
}

#[test]
fn notice_keeps_its_length_whatever_happens_to_terms_and_clock() {
    let mut n = lent(&["1"]);
    assert_eq!(n.lend(LendingChange::Notice(Some(Span::secs(3601)))), "Err(Malformed)");
    n.lend(LendingChange::Notice(Some(Span::ZERO)));
    n.lend(LendingChange::Pause(None));
    n.lend(LendingChange::Resume);
    let set = ClockCorrection { since: NOW, before: n.now, after: n.now + Span::secs(7200) };
    n.manager.clock_set(&set, &mut Vec::new());
    n.now = set.after;
    assert_eq!([n.pass(59), n.pass(1)], ["", "Evict"]);
}

#[test]
fn terms_and_notices_keep_their_encoding() {
    let mut n = lent(&["1"]);
    n.lend(LendingChange::Hours(Some("Tue".parse().unwrap())));
    n.lend(LendingChange::Pause(Some(NOTICE)));
    let stored = [codec::encode(n.manager.lending()), codec::encode(&n.manager.guest(&allocation(1)))];
    assert_eq!(stored.map(hex::encode).join("\n"), include_str!("../rows/lending.hex").trim());
}

#[test]
fn holds_and_vacated_guests_end_before_the_deadline() {
    let mut n = lent(&["1"]);
    n.order_as(2, MIRA, cores("1"));
    assert_eq!(n.lend(LendingChange::Pause(None)), "Notice(1,Pause) Evict Ok(LendingChanged)");
    check(&n.handle(Input::Vacated { allocation: allocation(1) }), "Evict");
}

#[test]
fn contracts_are_firm_with_a_price_or_without_notice_or_kept_data() {
    let mut marked = config();
    marked.offers[0].properties.additional.insert(crate::FIRM_PROPERTY.to_owned(), true.to_string());
    for config in [
        marked,
        Config { offers: vec![offer("edge")], ..config() },
        Config { lending: Lending::default(), ..config() },
        Config { keep_data: Span::ZERO, ..config() },
    ] {
        let mut n = Node::new(config);
        n.start_slot(1, MIRA, cores("3"));
        n.lend(LendingChange::Notice(Some(NOTICE)));
        assert_eq!(n.order_as(2, OWNER, cores("2")), DENIED);
        assert_eq!(n.lend(LendingChange::Pause(None)), "Ok(LendingChanged)");
        assert_eq!(n.order_as(3, MIRA, cores("1")), DENIED);
        assert_eq!(n.manager.guests().count(), 1);
    }
}

#[test]
fn machine_is_free_when_the_hours_end() {
    // It is 22:13:21.
    let mut n = lent(&["1"]);
    n.lend(LendingChange::Hours(Some("22:00-22:15".parse().unwrap())));
    assert_eq!([n.pass(38), n.pass(1)], ["", "Notice(1,Hours)"]);
    assert_eq!(n.order_as(2, MIRA, cores("1")), DENIED);
    assert_eq!([n.pass(59), n.pass(1)], ["", "Evict"]);
    let closed_for = 24 * 3600 - 15 * 60;
    assert_eq!(n.shown_terms().closed.unwrap().until, Some(n.now + Span::secs(closed_for)));
    n.pass(closed_for);
    assert_eq!(n.shown_terms().closed, None);
    // The machine sleeps through the next end.
    n.now = n.now + Span::secs(3600);
    assert_eq!(n.order_as(2, MIRA, cores("1")), DENIED);
}

#[test]
fn periods_within_the_notice_are_not_announced() {
    // It is 22:13:20.
    let mut n = lent(&[]);
    for (hours, wait) in [("22:14-22:15, 22:20-22:22", Some(400)), ("22:14-22:15", None)] {
        n.lend(LendingChange::Hours(Some(hours.parse().unwrap())));
        assert_eq!(n.shown_terms().closed.unwrap().until, wait.map(|wait| n.now + Span::secs(wait)));
    }
}

#[test]
fn pause_admits_visits_and_collectors_but_no_work() {
    let mut n = lent(&["1"]);
    n.start_server(2, MIRA, cores("500m"));
    n.lend(LendingChange::Pause(None));
    for number in [1, 2] {
        n.leave(number, Some(LeftData { bytes: 0, is_wanted: true }));
    }
    assert_eq!([n.order_as(1, MIRA, cores("1")), n.order_as(2, MIRA, cores("500m"))], [DENIED; 2]);
    assert_eq!(n.order_as(2, MIRA, Resources::default()), GRANTED);
    n.start_server(1, MIRA, cores("500m"));
    assert_eq!(n.tell(ToRear::Slot { allocation: allocation(1) }), "Yield(1,true)");
    assert_eq!(n.manager.guests().count(), 0);
    assert_eq!([n.pass(1798), n.pass(1)], ["", "Notice(1,Pause)"]);
}

#[test]
fn full_machine_admits_a_few_collectors_for_a_limited_time() {
    let storage = kernel::Quantity::bytes(1 << 20);
    let mut config = config();
    config.offers[0].base.storage = kernel::Quantity::bytes(1 << 30);
    let mut n = Node::new(config);
    for number in 1..=5 {
        n.start_slot(number, MIRA, Resources { storage, ..cores("1") });
        n.leave(number, Some(LeftData { bytes: 1, is_wanted: false }));
    }
    n.start_server(6, OWNER, cores("4"));
    let part = Resources { storage, ..Resources::default() };
    assert_eq!(n.order_as(7, MIRA, part), "Denied(BelowMinimum)");
    (1..=4).for_each(|number| n.start_slot(number, MIRA, part));
    assert_eq!(n.order_as(5, MIRA, part), DENIED);
    (1..=4).for_each(|number| n.leave(number, None));
    n.start_slot(5, MIRA, part);
    assert_eq!([n.pass(1798), n.pass(1)], ["", "Notice(5,Owner)"]);
}

#[test]
fn probe_for_more_storage_is_no_collector_and_gets_no_notice() {
    let mut config = config();
    config.offers[0].base.storage = kernel::Quantity::bytes(1 << 30);
    let mut n = Node::new(config);
    let granted = n.tell(ToRear::Reserve {
        holder: None,
        excess: None,
        allocation: allocation(1),
        buyer: node(MIRA),
        flavour: n.edge(),
        partition: Resources { storage: kernel::Quantity::bytes(1 << 20), ..Resources::default() },
        ceiling: rate("9EUR/h"),
        is_probe: true,
        workload: None,
        name: allocation(1),
        borrower: Box::new(Borrower::Foreign),
        domain: DomainKey([MIRA; 32]),
        standby: None,
        trace: Trace::None,
    });
    assert_eq!([granted, n.pass(1)], [GRANTED, ""]);
}
