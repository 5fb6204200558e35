//! Tests which states the auditor reports, and when.

#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

use daemon::api::schema::{
    Allocation, AllocationKind, AllocationStatus, Amounts, Contract, ContractState, Flavour, Rate, Reservation,
    ReservationState, Router,
};
use kernel::{AllocationId, ContractId, Digest, FlavourId, Key, NodeId, Quantity, Resources, Span, Time};
use serde_json::json;

use super::{super::tables::Tables, Auditor};

const BOUND: Span = Span::secs(5);

fn cores(cores: u64) -> Amounts {
    Amounts(Resources { cpu: Quantity::units(cores), ..Resources::default() })
}

fn node(name: &str) -> NodeId {
    NodeId(Digest::of(name.as_bytes()).0)
}

fn contract(id: &str, buyer: &str, seller: &str, backed_by: Option<&str>) -> Contract {
    let digest = |id: &str| Digest::derive("the bytes", &[id.as_bytes()]);
    Contract {
        request: None,
        id: ContractId::derive("contract", &[id.as_bytes()]),
        digest: digest(id),
        buyer: node(buyer),
        seller: node(seller),
        flavour: FOUR,
        partition: cores(1),
        price: Rate::from(&"0.1EUR/h".parse().unwrap()),
        start: Time(0),
        end: Time::MAX,
        state: ContractState::Active,
        reason: None,
        ended: None,
        notice: None,
        backed_by: backed_by.map(digest),
        role: "consumer".into(),
    }
}

fn allocation(kind: AllocationKind, contract: &str, flavour: Option<FlavourId>) -> Allocation {
    Allocation {
        id: AllocationId::derive("allocation", &[contract.as_bytes()]),
        kind,
        status: AllocationStatus::Active,
        contract: Some(ContractId::derive("contract", &[contract.as_bytes()])),
        flavour,
        resources: cores(1),
        kept: None,
    }
}

const FOUR: FlavourId = FlavourId([4; 16]);

/// Returns a flavour of four cores, of which `available` are free.
fn four(available: u64) -> Flavour {
    let nothing = json!({});
    serde_json::from_value(json!({
        "id": FOUR, "epoch": "1", "kind": "K8Slice", "owner": node("provider"), "domain": "home",
        "provider": node("provider"), "characteristics": cores(4), "available": cores(available), "policies": nothing,
        "properties": { "securityStandards": [], "tags": [], "additional": nothing },
        "price": { "amount": "0.1", "currency": "EUR", "period": "hour", "priced": ["cpu"] }, "expiresInS": 60,
    }))
    .unwrap()
}

/// Returns the tables of a borrower, a relay, and a provider with four cores, one of which the borrower uses.
fn chain() -> [Tables; 3] {
    let front = contract("front", "consumer", "relay", Some("back"));
    let back = contract("back", "relay", "provider", None);
    let tables = Tables { is_consistent: true, ..Tables::default() };
    [
        Tables {
            contracts: vec![front.clone()],
            allocations: vec![allocation(AllocationKind::VirtualNode, "front", None)],
            ..tables.clone()
        },
        Tables {
            contracts: vec![front, back.clone()],
            allocations: vec![allocation(AllocationKind::Forwarding, "front", None)],
            ..tables.clone()
        },
        Tables {
            contracts: vec![back],
            allocations: vec![allocation(AllocationKind::Node, "back", Some(FOUR))],
            flavours: vec![four(3)],
            ..tables
        },
    ]
}

fn auditor() -> Auditor {
    let names = ["consumer", "relay", "provider"];
    Auditor::new(names.map(|name| (name.to_owned(), node(name))), BOUND)
}

fn show(auditor: &mut Auditor, chain: &[Tables; 3], at: u64) {
    for (node, tables) in chain.iter().enumerate() {
        auditor.record_tables(node, tables.clone(), Span::secs(at));
    }
    auditor.compare(Span::secs(at));
}

/// Shows the auditor a valid chain, then repeatedly a changed one. Returns the violations that it reports at once, and
/// those that it reports only after the bound.
fn found(change: impl Fn(&mut [Tables; 3])) -> (Vec<String>, Vec<String>) {
    let mut auditor = auditor();
    show(&mut auditor, &chain(), 0);
    assert!(auditor.violations().is_empty(), "{:?}", auditor.violations());
    let mut lying = chain();
    change(&mut lying);
    let violations = |auditor: &Auditor| -> Vec<String> {
        auditor.violations().iter().map(|violation| format!("{} at {}", violation.what, violation.node)).collect()
    };
    show(&mut auditor, &lying, 1);
    let soon = violations(&auditor);
    show(&mut auditor, &lying, 6);
    assert_eq!(violations(&auditor), soon, "nothing more is reported within the bound");
    show(&mut auditor, &lying, 7);
    let later = violations(&auditor)[soon.len()..].to_vec();
    (soon, later)
}

#[test]
fn a_node_that_exceeds_its_capacity_is_found_at_once() {
    let (soon, _) = found(|[_, _, provider]| provider.flavours[0].available = cores(4));
    assert_eq!(soon, ["invariant 1 at provider"]);
    let (soon, _) = found(|[_, _, provider]| provider.allocations[0].resources = cores(5));
    assert_eq!(soon, ["invariant 1 at provider"]);
    let (soon, _) = found(|[_, _, provider]| {
        provider.allocations.push(allocation(AllocationKind::Local, "none", Some(FOUR)));
    });
    assert_eq!(soon, ["invariant 1 at provider"], "local allocations count, too");
}

#[test]
fn less_available_than_is_left_is_a_workload_that_is_ending() {
    let (soon, later) = found(|[_, _, provider]| provider.flavours[0].available = cores(2));
    assert!(soon.is_empty(), "{soon:?} {later:?}");
    assert!(later.is_empty(), "{soon:?} {later:?}");
}

#[test]
fn tables_of_different_moments_are_not_held_against_each_other() {
    let (soon, _) = found(|[_, _, provider]| {
        provider.flavours[0].available = cores(4);
        provider.is_consistent = false;
    });
    assert!(soon.is_empty(), "{soon:?}");
}

#[test]
fn a_virtual_node_without_a_far_end_is_found_when_it_stays_so() {
    for change in [
        (|provider: &mut Tables| provider.allocations[0].status = AllocationStatus::Inactive) as fn(&mut Tables),
        |provider| provider.allocations.clear(),
    ] {
        let (soon, later) = found(|[_, _, provider]| change(provider));
        assert!(soon.is_empty(), "{soon:?}");
        assert_eq!(later, ["invariant 2 at consumer"]);
    }
}

#[test]
fn a_contract_that_lives_at_one_party_alone_is_found_when_it_stays_so() {
    let (soon, later) = found(|[borrower, _, _]| borrower.contracts[0].state = ContractState::Lost);
    assert!(soon.is_empty(), "{soon:?}");
    assert_eq!(later, ["invariant 4 at relay"]);
    let (_, later) = found(|[_, relay, provider]| {
        relay.contracts.truncate(1);
        provider.allocations.clear();
    });
    assert_eq!(later, ["invariant 2 at consumer", "invariant 4 at provider"]);
}

#[test]
fn another_digest_or_other_terms_at_one_party_are_found_at_once() {
    let (soon, _) = found(|[borrower, _, _]| borrower.contracts[0].digest = Digest([9; 32]));
    assert_eq!(soon, ["invariant 4 at consumer"]);
    let (soon, _) = found(|[_, _, provider]| provider.contracts[0].price.period = "day".into());
    assert_eq!(soon, ["invariant 4 at provider"]);
}

#[test]
fn a_difference_that_ends_within_the_bound_is_no_violation() {
    let mut auditor = auditor();
    let mut changed = chain();
    changed[2].allocations.clear();
    for (at, chain) in [(0, &changed), (4, &chain()), (5, &changed), (9, &changed)] {
        show(&mut auditor, chain, at);
    }
    assert!(auditor.has_temporary(), "{:?}", auditor.violations());
    assert!(auditor.violations().is_empty(), "{:?}", auditor.violations());
    // After a restart, the allocation needs another lease to become active, so the bound starts again.
    auditor.record_restart(2);
    show(&mut auditor, &changed, 11);
    assert!(auditor.violations().is_empty(), "{:?}", auditor.violations());
}

#[test]
fn a_stopped_node_is_no_far_end_and_has_none() {
    let mut auditor = auditor();
    let chain = chain();
    show(&mut auditor, &chain, 0);
    for at in [1, 7] {
        auditor.record_tables(0, chain[0].clone(), Span::secs(at));
        auditor.record_tables(1, chain[1].clone(), Span::secs(at));
        auditor.record_down(2);
        auditor.compare(Span::secs(at));
    }
    let violations: Vec<_> =
        auditor.violations().iter().map(|violation| format!("{} at {}", violation.what, violation.node)).collect();
    assert_eq!(violations, ["invariant 2 at consumer", "invariant 4 at relay"]);
}

#[test]
fn capacity_held_after_the_end_is_found() {
    let quiet = |change: fn(&mut Tables)| {
        let mut auditor = auditor();
        let mut tables = Tables { flavours: vec![four(4)], ..Tables::default() };
        auditor.record_initial(2, &tables);
        change(&mut tables);
        auditor.check_quiet(2, &tables, Span::secs(9));
        auditor.violations().iter().map(|violation| violation.what.clone()).collect::<Vec<_>>()
    };
    assert!(quiet(|_| ()).is_empty());
    assert!(quiet(|tables| tables.flavours[0].epoch = "2".to_owned()).is_empty(), "a new epoch is allowed");
    for change in [
        (|tables: &mut Tables| tables.flavours[0].available = cores(3)) as fn(&mut Tables),
        |tables| tables.flavours[0].characteristics.base = cores(5),
        |tables| tables.flavours.clear(),
        |tables| tables.contracts.push(contract("c", "a", "b", None)),
        |tables| tables.allocations.push(allocation(AllocationKind::Node, "c", None)),
        |tables| tables.reservations.push(held()),
        |tables| tables.routers.push(router()),
    ] {
        assert!(!quiet(change).is_empty());
    }
}

fn held() -> Reservation {
    let buyer = node("a");
    let seller = node("b");
    let partition = cores(1);
    Reservation {
        request: None,
        id: Key([1; 16]),
        flavour: FOUR,
        partition,
        buyer,
        seller,
        purchase_within_s: 9,
        purchase_by: None,
        state: ReservationState::Held,
    }
}

fn router() -> Router {
    let here = || "here".to_owned();
    Router {
        contract: ContractId([1; 16]),
        backed_by: None,
        towards_borrower: here(),
        towards_provider: here(),
        streams: 0,
        max_streams: None,
        bytes_up: 0,
        bytes_down: 0,
    }
}
