//! The accounts of storage, and orders that return to data.

use manager_messages::{DiskUse, OfferQuery, RemoteData};

use super::{
    custody::{GIB, leave_data, loan, order, part, provider, sell},
    *,
};
use crate::Excess;

fn borrower(number: u8) -> Borrower {
    Borrower::Partner(loan(number, u64::MAX))
}

/// Returns the rooms that are reported, in GiB.
fn rooms(out: &[Effect]) -> Vec<(u8, u64)> {
    let room = |effect: &Effect| match effect {
        Effect::Vfabric(ToVfabric::Room { allocation, bytes }) => Some((allocation.0[0], bytes / GIB)),
        _ => None,
    };
    out.iter().filter_map(room).collect()
}

fn write(n: &mut Node, number: u8, bytes: u64) -> Vec<(u8, u64)> {
    rooms(&n.handle(Input::Manager(ToRear::Written { allocation: allocation(number), bytes })))
}

#[test]
fn kept_data_counts_by_its_bytes_in_the_offer_and_in_the_quota() {
    let mut n = provider();
    let mira = Borrower::Partner(loan(8, 4 * GIB));
    leave_data(&mut n, allocation(1), &mira, "4Gi", GIB);
    assert!(n.available().ends_with("storage 9Gi"), "{}", n.available());
    assert!(
        refusal_text(&order(&mut n, allocation(2), &mira, part("4Gi")))
            .contains("quota exceeded: the storage limit is 4Gi, and 1024Mi is in use, including kept data")
    );
    sell(&mut n, allocation(2), &mira, "3Gi");
}

#[test]
fn those_who_keep_the_most_get_no_new_volumes() {
    let mut n = provider();
    leave_data(&mut n, allocation(1), &borrower(7), "1Gi", GIB);
    leave_data(&mut n, allocation(2), &borrower(8), "5Gi", 5 * GIB);
    assert!(n.manager.excesses().eq([Excess::Storage("edge".to_owned())]));
    check(&order(&mut n, allocation(3), &borrower(8), part("1Gi")), "Denied(QuotaExceeded)");
    sell(&mut n, allocation(3), &borrower(8), "0");
    sell(&mut n, allocation(4), &borrower(7), "1Gi");
    sell(&mut n, allocation(2), &borrower(8), "5Gi");
}

#[test]
fn the_number_of_kept_allocations_is_limited() {
    let mut n = provider();
    leave_data(&mut n, allocation(1), &borrower(8), "0", 0);
    let kept = n.manager.kept().next().unwrap().clone();
    for number in 1..4096_u128 {
        n.manager
            .capacity_mut()
            .restore_allocation(crate::Allocation { id: AllocationId(number.to_le_bytes()), ..kept.clone() });
    }
    assert!(n.manager.excesses().eq([Excess::Number(4096)]));
    check(&order(&mut n, allocation(2), &borrower(8), part("0")), "Denied(QuotaExceeded)");
    leave_data(&mut n, allocation(2), &borrower(7), "1Gi", 1);
    sell(&mut n, allocation(1), &borrower(8), "0");
}

#[test]
fn an_owner_gets_its_former_storage_whatever_is_sold_or_full() {
    let mut n = provider();
    let mira = Borrower::Partner(loan(8, 10 * GIB));
    leave_data(&mut n, allocation(1), &mira, "4Gi", GIB);
    sell(&mut n, allocation(2), &mira, "9Gi");
    check(&n.handle(Input::EngineDisk { has_room: false }), "");
    assert!(n.manager.flavours().next().unwrap().available.is_zero());
    check(&order(&mut n, allocation(3), &mira, part("0")), "Denied(Unavailable)");
    check(&order(&mut n, allocation(1), &mira, part("5Gi")), "Denied(QuotaExceeded)");
    leave_data(&mut n, allocation(1), &mira, "0", GIB);
    sell(&mut n, allocation(1), &mira, "4Gi");
}

#[test]
fn only_an_owner_may_order_an_empty_partition() {
    let mut n = provider();
    leave_data(&mut n, allocation(1), &borrower(8), "1Gi", 1);
    order(&mut n, allocation(2), &borrower(7), resources("4", "8Gi"));
    check(&order(&mut n, allocation(3), &borrower(8), Resources::default()), "Denied(BelowMinimum)");
    assert!(describe(&order(&mut n, allocation(1), &borrower(8), Resources::default())).contains("Granted"));
}

#[test]
fn room_is_the_rest_of_offer_and_quota() {
    let mut n = provider();
    sell(&mut n, allocation(1), &Borrower::Partner(loan(8, 4 * GIB)), "1Gi");
    sell(&mut n, allocation(2), &Borrower::Domain, "0");
    assert_eq!(write(&mut n, 1, 0), [(1, 3)]);
    assert_eq!(write(&mut n, 2, 1 << 20), [(2, 9)]);
    assert!(n.available().ends_with("storage 9Gi"), "small files take nothing from others");
    assert_eq!(write(&mut n, 1, 3 * GIB), [(1, 3), (2, 7)]);
    assert!(n.available().ends_with("storage 7Gi"));
    // A lower limit leaves the written bytes, and writing more earns no room.
    assert_eq!(rooms(&n.handle(Input::Manager(ToRear::Shares(vec![loan(8, GIB)])))), [(1, 2)]);
    assert_eq!(write(&mut n, 1, 4 * GIB), [(1, 2), (2, 6)]);
}

#[test]
fn an_offer_without_storage_does_not_limit_the_room() {
    let mut n = Node::offering();
    sell(&mut n, allocation(1), &Borrower::Domain, "0");
    assert_eq!(write(&mut n, 1, 0), [(1, u64::MAX / GIB)]);
}

#[test]
fn a_search_for_data_orders_from_its_offer_even_if_that_shows_no_room() {
    let origin = FlavourId([20; 16]);
    let nothing = Resources::default();
    for (selector, available, expected) in [
        ("storage>=1Gi", resources("1", "1Gi"), part("1Gi")),
        ("storage>=1Gi", nothing, part("1Gi")),
        ("kind=K8Slice", resources("0", "1Gi"), nothing),
    ] {
        let mut n = Node::new(Config::default());
        let Input::Manager(mut message) = acquire(selector, Mode::Direct) else { unreachable!() };
        if let ToRear::Acquire { data, .. } = &mut message {
            *data = Some(RemoteData { origin, channel: ORIGIN });
        }
        let asked = n.handle(Input::Manager(message)).pop();
        assert!(
            matches!(asked, Some(Effect::Discovery(ToDiscovery::Find { pick: OfferQuery::WithData(of), .. })) if of == origin)
        );
        let mut found = candidate(20);
        (found.flavour.base.storage, found.flavour.available) = ("10Gi".parse().unwrap(), available);
        let out = n.handle(Input::Manager(ToRear::Found { request: request(1), candidates: vec![found] }));
        assert_eq!(placed_order(&out).partition, expected, "{selector}");
    }
}

#[test]
fn a_deletion_that_finds_no_room_orders_an_empty_partition() {
    let mut n = Node::new(Config::default());
    let Input::Manager(mut message) = acquire("kind=K8Slice", Mode::Direct) else { unreachable!() };
    if let ToRear::Acquire { data, .. } = &mut message {
        *data = Some(RemoteData { origin: FlavourId([20; 16]), channel: ORIGIN });
    }
    n.handle(Input::Manager(message));
    let mut found = candidate(20);
    found.flavour.base.pods = "8".parse().unwrap();
    // The pause that the offer shows may be over.
    found.flavour.available = Resources::default();
    let first = placed_order(&n.handle(Input::Manager(ToRear::Found { request: request(1), candidates: vec![found] })));
    assert!(!first.partition.is_zero());
    let refusal = rear_proto::Code::QuotaExceeded.into();
    let out = n.handle(Input::Manager(ToRear::Refused { request: request(1), key: first.key, refusal }));
    assert!(placed_order(&out).partition.is_zero());
}

/// Returns the budgets that a message changes, each with its limit and its stopped data in GiB.
fn budgets(n: &mut Node, message: ToRear) -> Vec<(u8, Option<(u64, u64)>)> {
    let budget = |effect| match effect {
        Effect::Vfabric(ToVfabric::Budget { allocation, budget }) => {
            Some((allocation.0[0], budget.map(|budget| (budget.limit / GIB, budget.stopped / GIB))))
        }
        _ => None,
    };
    n.handle(Input::Manager(message)).into_iter().filter_map(budget).collect()
}

#[test]
fn budget_follows_the_limit_and_the_data_of_stopped_workloads() {
    let mut n = provider();
    leave_data(&mut n, allocation(1), &borrower(8), "2Gi", GIB);
    sell(&mut n, allocation(2), &borrower(8), "0");
    sell(&mut n, allocation(3), &borrower(7), "0");
    let limit = |bytes| ToRear::SharesUpdated(vec![loan(8, bytes)]);
    assert_eq!(budgets(&mut n, limit(5 * GIB)), [(2, Some((5, 1)))]);
    assert_eq!(budgets(&mut n, limit(5 * GIB)), []);
    let used = DiskUse { running: GIB, stopped: 2 * GIB, shared: GIB };
    assert_eq!(budgets(&mut n, ToRear::Occupied { allocation: allocation(2), used }), [(2, Some((5, 3)))]);
    assert_eq!(budgets(&mut n, limit(u64::MAX)), [(2, None)]);
}

#[test]
fn small_files_and_images_leave_less_to_reserve() {
    let mut n = provider();
    let mira = Borrower::Partner(loan(8, 2 * GIB));
    for number in [1, 2] {
        sell(&mut n, allocation(number), &mira, "0");
        let used = DiskUse { running: 1 << 20, stopped: 0, shared: GIB };
        budgets(&mut n, ToRear::Occupied { allocation: allocation(number), used });
    }
    assert!(refusal_text(&order(&mut n, allocation(3), &mira, part("1Gi"))).contains("1026Mi is in use"));
    assert_eq!(n.manager.storage_limit(&allocation(1)), 1023 << 20);
}
