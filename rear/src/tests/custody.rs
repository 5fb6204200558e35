//! Data that stays after its contract: for how long, and who may delete it.

use manager_messages::{Keep, LeftData, Share};
use rear_proto::data::Deletion;

use super::*;

const DAY: Span = Span::secs(86_400);
const WEEK: Span = Span::secs(7 * 86_400);
const EXPIRED: Keep = Keep::Nothing(Deletion::Expired);
pub(super) const GIB: u64 = 1 << 30;

/// Creates a node that offers containers with 10Gi of storage for free.
pub(super) fn provider() -> Node {
    let mut offer = offer("edge");
    (offer.base.storage, offer.price.amount.0) = ("10Gi".parse().unwrap(), 0);
    if let Kind::K8Slice(slice) = &mut offer.kind {
        slice.runtimes.push("oci".to_owned());
    }
    Node::new(Config { offers: vec![offer], ..Config::default() })
}

/// A provider that has set the period of a week itself, and so deletes data after it.
fn provider_with_period() -> Node {
    Node::new(Config { overdue: Some(false), ..provider().config })
}

pub(super) fn loan(partner: u8, storage: u64) -> Share {
    Share { partner: DomainKey([partner; 32]), zone: "laboratory".parse().unwrap(), storage, is_loan: true, cpu: 0 }
}

pub(super) fn part(storage: &str) -> Resources {
    Resources { storage: storage.parse().unwrap(), ..resources("500m", "512Mi") }
}

pub(super) fn order(n: &mut Node, id: AllocationId, borrower: &Borrower, partition: Resources) -> Vec<Effect> {
    n.handle(Input::Manager(ToRear::Reserve {
        holder: None,
        excess: None,
        domain: DomainKey([3; 32]),
        standby: None,
        is_probe: false,
        workload: None,
        allocation: id,
        buyer: node(7),
        flavour: n.edge(),
        partition,
        ceiling: rate("1EUR/h"),
        trace: Trace::None,
        name: id,
        borrower: Box::new(borrower.clone()),
    }))
}

/// Sells storage, and returns the terms that the borrower is told.
#[track_caller]
pub(super) fn sell(n: &mut Node, id: AllocationId, borrower: &Borrower, storage: &str) -> (Span, bool) {
    let out = order(n, id, borrower, part(storage));
    assert!(describe(&out).contains("Granted"), "{out:?}");
    n.handle(Input::Manager(ToRear::Bind { allocation: id, contract: ContractId(id.0) }));
    match n.handle(Input::Manager(ToRear::Peered { allocation: id, data: None, trace: Trace::None })).pop() {
        Some(Effect::Vfabric(ToVfabric::Activated { kept_for, becomes_overdue, .. })) => (kept_for, becomes_overdue),
        other => panic!("{other:?}"),
    }
}

fn close(n: &mut Node, allocation: AllocationId, reason: EndReason) -> Vec<Effect> {
    n.handle(Input::Manager(ToRear::Close { allocation, reason }))
}

fn cleared(n: &mut Node, allocation: AllocationId, bytes: u64, is_wanted: bool) -> Vec<Effect> {
    n.handle(Input::Manager(ToRear::Cleared { allocation, left: Some(LeftData { bytes, is_wanted }) }))
}

/// Sells storage, and ends the contract with wanted data left.
pub(super) fn leave_data(n: &mut Node, id: AllocationId, borrower: &Borrower, storage: &str, bytes: u64) {
    sell(n, id, borrower, storage);
    close(n, id, EndReason::Lost);
    assert_eq!(clears(&cleared(n, id, bytes, true)), []);
}

fn delete(n: &mut Node, number: u8) -> Vec<Effect> {
    n.handle(Input::OperatorRelease { ticket: Ticket(1), id: allocation(number).0, deletes_data: true })
}

/// Returns the numbers of the allocations that are cleared, each with the parts that stay.
pub(super) fn clears(out: &[Effect]) -> Vec<(u8, Keep)> {
    let clear = |effect: &Effect| match effect {
        Effect::Vfabric(ToVfabric::Clear { allocation, keep }) => Some((allocation.0[0], *keep)),
        _ => None,
    };
    out.iter().filter_map(clear).collect()
}

/// Runs the timers for up to this time; returns when the first data has expired.
fn expiry(n: &mut Node, within: Span) -> Option<Span> {
    let began = n.now;
    while let Some((at, _)) = n.manager.next_wake().filter(|(at, _)| *at <= began + within) {
        if let Some((_, keep)) = clears(&n.advance(n.now.until(at))).pop() {
            assert_eq!(keep, EXPIRED);
            return Some(n.now.since(began));
        }
    }
    None
}

#[test]
fn no_end_of_a_contract_removes_data() {
    for reason in [EndReason::Released, EndReason::Expired, EndReason::Lost, EndReason::Forgotten, EndReason::Removed] {
        let mut n = provider();
        sell(&mut n, allocation(1), &Borrower::Foreign, "1Gi");
        assert_eq!(clears(&close(&mut n, allocation(1), reason)), [(1, Keep::All)], "{reason:?}");
    }
}

#[test]
fn data_goes_after_the_period_that_its_provider_has_set() {
    let mut n = provider_with_period();
    leave_data(&mut n, allocation(1), &Borrower::Foreign, "1Gi", GIB);
    assert_eq!(clears(&n.handle(Input::Storage { ok: false })), []);
    assert_eq!(clears(&n.handle(Input::EngineDisk { has_room: false })), []);
    assert_eq!(expiry(&mut n, WEEK), Some(WEEK));
}

#[test]
fn without_a_time_data_expires_with_its_contract() {
    let mut n = Node::new(Config { keep_data: Span::ZERO, ..provider().config });
    assert_eq!(sell(&mut n, allocation(1), &Borrower::Domain, "1Gi"), (Span::ZERO, false));
    assert!(!n.manager.keeps_data(&allocation(1)));
    assert_eq!(clears(&close(&mut n, allocation(1), EndReason::Lost)), [(1, EXPIRED)]);
    check(&cleared(&mut n, allocation(1), 1, true), "");
    check(&n.handle(Input::Manager(ToRear::Cleared { allocation: allocation(1), left: None })), "Freed");
}

#[test]
fn wanted_data_becomes_overdue_unless_the_provider_sets_a_period() {
    let on_loan = Borrower::Partner(loan(8, GIB));
    let partner = Borrower::Partner(Share { is_loan: false, ..loan(8, GIB) });
    for (borrower, price, overdue, is_told) in [
        (&Borrower::Domain, 1000, None, true),
        (&Borrower::Domain, 0, Some(false), false),
        (&on_loan, 0, None, true),
        (&on_loan, 1000, None, true),
        (&on_loan, 1000, Some(false), false),
        (&partner, 1000, None, true),
        (&Borrower::Foreign, 1000, None, true),
    ] {
        for is_wanted in [false, true] {
            let mut config = Config { overdue, ..provider().config };
            config.offers[0].price.amount.0 = price;
            let mut n = Node::new(config);
            let announced =
                n.manager.flavours().next().unwrap().properties.additional.get(crate::KEEP_DATA_PROPERTY).cloned();
            assert_eq!(announced, (!is_told).then(|| WEEK.to_string()));
            assert_eq!(sell(&mut n, allocation(1), borrower, "1Gi"), (WEEK, is_told), "{borrower:?}");
            // Neither the end of the loan nor a new setting changes what the owner was told.
            n.config.keep_data = Span::ZERO;
            n.restart();
            n.handle(Input::Manager(ToRear::Shares(Vec::new())));
            close(&mut n, allocation(1), EndReason::Released);
            cleared(&mut n, allocation(1), 1, is_wanted);
            let stays = is_told && is_wanted;
            assert_eq!(expiry(&mut n, WEEK.times(9)), (!stays).then_some(WEEK), "{borrower:?}");
            assert_eq!(n.manager.kept().any(|allocation| allocation.kept.unwrap().is_overdue()), stays);
        }
    }
}

#[test]
fn a_restart_continues_a_removal_and_does_not_take_a_lapsed_hold_for_one() {
    let mut n = provider();
    leave_data(&mut n, allocation(1), &Borrower::Foreign, "1Gi", 1);
    leave_data(&mut n, allocation(2), &Borrower::Foreign, "1Gi", 1);
    order(&mut n, allocation(1), &Borrower::Foreign, part("1Gi"));
    close(&mut n, allocation(1), EndReason::Expired);
    delete(&mut n, 2);
    assert_eq!(clears(&n.restart()), [(1, Keep::All), (2, Keep::Nothing(Deletion::Administrator))]);
}

#[test]
fn a_restore_repeats_no_deletion_and_restarts_all_times_once() {
    let mut n = provider_with_period();
    leave_data(&mut n, allocation(1), &Borrower::Foreign, "1Gi", 1);
    leave_data(&mut n, allocation(2), &Borrower::Foreign, "1Gi", 1);
    assert_eq!(expiry(&mut n, DAY.times(6)), None);
    delete(&mut n, 2);
    n.config.restore = Some(Key([1; 16]));
    assert_eq!(clears(&n.restart()), [(2, Keep::All)]);
    cleared(&mut n, allocation(2), 1, true);
    assert_eq!(expiry(&mut n, WEEK.divided(2)), None);
    n.restart();
    assert_eq!(expiry(&mut n, WEEK), Some(WEEK.divided(2)));
}

#[test]
fn unknown_data_stays_until_its_owner_returns_or_the_administrator_deletes_it() {
    let mut n = Node::new(Config { keep_data: Span::ZERO, ..provider().config });
    for number in 1..=3 {
        let found = n.handle(Input::Manager(ToRear::DataFound { allocation: allocation(number) }));
        assert_eq!(clears(&found), [(number, Keep::All)]);
        cleared(&mut n, allocation(number), 3 * GIB, false);
    }
    n.restart();
    assert_eq!(expiry(&mut n, WEEK.times(9)), None);
    assert_eq!(n.statuses(), ["Found Kept"; 3]);

    sell(&mut n, allocation(1), &Borrower::Foreign, "8Gi");
    let selector = "cpu>=1, storage>=8Gi".parse().unwrap();
    let data = Some(allocation(2));
    let own = ToRear::LookUp {
        request: request(1),
        selector,
        data,
        origin: ORIGIN,
        trace: Trace::None,
        options: Default::default(),
    };
    check(&n.handle(Input::Manager(own)), "LookedUp(here)");
    assert_eq!(clears(&delete(&mut n, 3)), [(3, Keep::Nothing(Deletion::Administrator))]);
}

#[test]
fn a_sale_stored_without_custody_gets_a_name_and_the_same_terms() {
    let mut n = provider();
    let role =
        crate::Role::Node { flavour: n.edge(), buyer: node(7), price: rate("0EUR/h"), granted: Epoch::default() };
    let sale = crate::Allocation::new(allocation(1), role, part("1Gi"));
    let old = crate::Allocation { contract: Some(contract(1)), awaits_upgrade: true, ..sale };
    n.manager.capacity_mut().restore_allocation(old);
    n.manager.complete_sales(|_, _| (Borrower::Domain, Some(allocation(9))));
    let mut out = Vec::new();
    n.manager.start(NOW, 2, &mut out);
    n.store(&out);

    n.restart();
    assert!(n.manager.data_names().eq([(allocation(9), allocation(1))]));
    assert_eq!(clears(&close(&mut n, allocation(1), EndReason::Lost)), [(1, Keep::All)]);
    cleared(&mut n, allocation(1), 1, true);
    assert_eq!(expiry(&mut n, WEEK.times(2)), None);
}

/// Restarts a node with its sales as the crate `migrate` rewrites those of version 0.5.
fn upgrade(n: &mut Node) {
    for ((table, _), row) in &mut n.rows {
        if *table == Table::Allocations {
            let mut sale: crate::Allocation = rear_proto::record::decode(*table, row).unwrap();
            sale.awaits_upgrade = true;
            if let Some(kept) = &mut sale.kept {
                kept.expiry = crate::Expiry::Overdue;
            }
            *row = rear_proto::record::encode(&sale);
        }
    }
    n.restart();
}

#[test]
fn data_from_before_an_upgrade_outlasts_its_terms_until_its_owner_is_back() {
    for keep_data in [WEEK, Span::ZERO] {
        let mut n = Node::new(Config { keep_data, overdue: Some(false), ..provider().config });
        sell(&mut n, allocation(1), &Borrower::Foreign, "1Gi");
        upgrade(&mut n);
        assert_eq!(clears(&close(&mut n, allocation(1), EndReason::Expired)), [(1, Keep::All)]);
        // Earlier versions didn't count the results of a job as wanted.
        cleared(&mut n, allocation(1), 1, false);
        n.restart();
        assert_eq!(expiry(&mut n, WEEK.times(9)), None);
        assert!(n.manager.kept().any(|allocation| allocation.kept.unwrap().is_overdue()));

        // A contract that is never used doesn't show that the owner is back.
        order(&mut n, allocation(1), &Borrower::Foreign, Resources::default());
        n.handle(Input::Manager(ToRear::Bind { allocation: allocation(1), contract: contract(2) }));
        close(&mut n, allocation(1), EndReason::Expired);
        cleared(&mut n, allocation(1), 1, false);
        assert_eq!(expiry(&mut n, WEEK.times(9)), None);

        assert_eq!(sell(&mut n, allocation(1), &Borrower::Foreign, "1Gi"), (keep_data, false));
        n.restart();
        let closed = clears(&close(&mut n, allocation(1), EndReason::Released));
        if keep_data == Span::ZERO {
            assert_eq!(closed, [(1, EXPIRED)]);
        } else {
            cleared(&mut n, allocation(1), 1, true);
            assert_eq!(expiry(&mut n, WEEK), Some(WEEK));
        }
    }
}

#[test]
fn data_that_was_kept_before_an_upgrade_becomes_overdue() {
    let mut n = provider_with_period();
    leave_data(&mut n, allocation(1), &Borrower::Foreign, "1Gi", 1);
    assert_eq!(expiry(&mut n, DAY.times(6)), None);
    upgrade(&mut n);
    assert_eq!(expiry(&mut n, WEEK.times(9)), None);
    assert!(n.manager.kept().any(|allocation| allocation.kept.unwrap().is_overdue()));
}

/// Sells an empty partition for the data of allocation 1, and returns the time that the borrower is told.
fn visit(n: &mut Node) -> Span {
    let allocation = allocation(1);
    order(n, allocation, &Borrower::Foreign, Resources::default());
    n.handle(Input::Manager(ToRear::Bind { allocation, contract: contract(1) }));
    match n.handle(Input::Manager(ToRear::Peered { allocation, data: None, trace: Trace::None })).pop() {
        Some(Effect::Vfabric(ToVfabric::Activated { kept_for, .. })) => kept_for,
        other => panic!("{other:?}"),
    }
}

#[test]
fn without_an_offer_only_the_owner_of_data_gets_a_contract_and_no_storage() {
    let withdraw = Input::Withdraw { ticket: Ticket(1), flavour: provider().edge() };
    for input in [Some(Input::Drain { ticket: Ticket(1), on: true }), Some(withdraw), None] {
        let mut n = provider();
        leave_data(&mut n, allocation(1), &Borrower::Partner(loan(8, GIB)), "1Gi", 1);
        n.config.offers.clear();
        let out = match input {
            Some(input) => n.handle(input),
            None => n.restart(),
        };
        assert!(out.iter().any(
            |effect| matches!(effect, Effect::Discovery(ToDiscovery::OwnChanged(effect)) if effect.stub.is_some())
        ));
        check(&order(&mut n, allocation(1), &Borrower::Foreign, part("1Gi")), "Denied(NotFound)");
        check(&order(&mut n, allocation(2), &Borrower::Foreign, Resources::default()), "Denied(NotFound)");
        visit(&mut n);
        assert_eq!(n.manager.storage_limit(&allocation(1)), 0);
        assert!(n.manager.living().all(|allocation| allocation.share().is_some()));
        close(&mut n, allocation(1), EndReason::Released);
        check(&n.handle(Input::Manager(ToRear::Cleared { allocation: allocation(1), left: None })), "OwnGone Freed");
    }
}

#[test]
fn an_empty_contract_does_not_prolong_the_time_of_data() {
    let mut n = provider_with_period();
    let half = WEEK.divided(2);
    leave_data(&mut n, allocation(1), &Borrower::Foreign, "1Gi", 1);
    expiry(&mut n, half);
    visit(&mut n);
    close(&mut n, allocation(1), EndReason::Released);
    cleared(&mut n, allocation(1), 1, true);
    assert_eq!(visit(&mut n), half);
    n.restart();
    expiry(&mut n, half.minus(Span::secs(1)));
    check(&n.advance(DAY), "Evict");
    assert_eq!(clears(&close(&mut n, allocation(1), EndReason::Released)), [(1, EXPIRED)]);
}

#[test]
fn overdue_data_stays_so_until_its_owner_gives_it_up() {
    let mut n = provider();
    leave_data(&mut n, allocation(1), &Borrower::Domain, "1Gi", 1);
    expiry(&mut n, WEEK);
    for is_wanted in [true, false] {
        assert_eq!(visit(&mut n), WEEK);
        close(&mut n, allocation(1), EndReason::Released);
        cleared(&mut n, allocation(1), 1, is_wanted);
        assert_eq!(n.manager.kept().any(|allocation| allocation.kept.unwrap().is_overdue()), is_wanted);
    }
    assert_eq!(expiry(&mut n, WEEK), Some(WEEK));
}

#[test]
fn copies_and_larger_volumes_count_against_the_loan() {
    let mut n = provider();
    let borrower = Borrower::Partner(loan(8, 3 * GIB));
    leave_data(&mut n, allocation(1), &borrower, "1Gi", GIB);
    sell(&mut n, allocation(2), &borrower, "1Gi");
    assert_eq!(n.manager.storage_limit(&allocation(2)), 2 * GIB);
    check(&order(&mut n, allocation(1), &borrower, part("3Gi")), "Denied(QuotaExceeded)");
    sell(&mut n, allocation(1), &borrower, "2Gi");
}
