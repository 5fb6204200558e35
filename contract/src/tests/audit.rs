//! The problems that the audit reports, and the ledgers that it accepts.

use std::collections::BTreeMap;

use kernel::{Span, Time};
use rear_proto::{Contract, Mode, Renewal, RenewalRequest, Row, Signed, Table, local::Side, record::decode};

use super::{samples::*, world::*};
use crate::{
    Config,
    audit::{LedgerCopy, Problem, ProblemKind, contradictions, contradictions_between, contradictions_of, verify},
    record::{ContractRecord, HoldRecord, RenewalRecord},
};

/// Returns two ledgers with a contract that began as a hold and was renewed twice, and a direct one that has ended.
fn ledgers() -> (Vec<Row>, Vec<Row>) {
    let mut world = World::new(Config::default());
    world.buy_contract(1, Mode::Direct);
    world.end(1);
    world.deliver_all();
    world.buy(order_plan(id(P), 2, Mode::Hold));
    world.deliver_all();
    world.purchase(2);
    world.deliver_all();
    let contract = world.live(C)[0].id;
    world.activate(contract);
    for ticket in [1, 2] {
        world.input(C, crate::Input::RenewByHand { ticket: kernel::Ticket(ticket), contract });
        world.deliver_all();
    }
    let Ok([borrower, provider]) = <[Node; 2]>::try_from(world.nodes) else { panic!("two nodes") };
    (borrower.ledger, provider.ledger)
}

fn kinds(problems: &[Problem]) -> Vec<ProblemKind> {
    problems.iter().map(|problem| problem.kind).collect()
}

/// Replaces the last contract of a ledger, as a forger with the seller's key could.
fn forged(rows: &[Row], by: u8, change: impl FnOnce(&mut Contract)) -> Vec<Row> {
    let mut rows = rows.to_vec();
    let at = rows.iter().rposition(|row| row.table == Table::Contracts).unwrap();
    let mut record: ContractRecord = decode(Table::Contracts, rows[at].value.as_ref().unwrap()).unwrap();
    let old = rows[at].key.clone();
    let mut contract = record.contract.claimed().cloned().unwrap();
    change(&mut contract);
    record.contract = Signed::new(contract, &signer(by));
    rows.retain(|row| row.key != old && row.table != Table::Renewals);
    rows.push(Row::put(Table::Contracts, kernel::ContractId::from(record.contract.digest()).as_bytes(), &record));
    rows
}

fn change_renewals(rows: &[Row], change: impl Fn(&mut Row, Renewal)) -> Vec<Row> {
    let mut rows = rows.to_vec();
    for row in rows.iter_mut().filter(|row| row.table == Table::Renewals) {
        let record: RenewalRecord = decode(Table::Renewals, row.value.as_ref().unwrap()).unwrap();
        change(row, record.renewal.claimed().cloned().unwrap());
    }
    rows
}

#[test]
fn matching_ledgers_have_no_problems() {
    let (borrower, provider) = ledgers();
    for rows in [&borrower, &provider] {
        let audit = verify(rows, Some(&domain_key()));
        assert_eq!(audit.problems, []);
        assert_eq!((audit.contracts, audit.renewals), (2, 2));
    }
    assert_eq!(contradictions(&borrower, &provider), []);
    assert_eq!(contradictions(&provider, &borrower), []);
}

#[test]
fn empty_ledger_contradicts_only_its_owners_partners() {
    let (borrower, provider) = ledgers();
    let missing = ProblemKind::Missing;
    let empty = &[];
    // The other party's ledger is empty: live contracts and bought ones are missing there.
    assert_eq!(kinds(&contradictions_of(None, &provider, Some(id(C)), empty)), [missing]);
    assert_eq!(kinds(&contradictions_of(None, &borrower, Some(id(P)), empty)), [missing, missing]);
    assert_eq!(kinds(&contradictions_of(Some(id(P)), empty, None, &borrower)), [missing, missing]);
    // An empty ledger of another or an unknown node says nothing about these contracts.
    for (rows, own) in [(&provider, P), (&borrower, C)] {
        assert_eq!(contradictions_of(Some(id(own)), rows, Some(id(7)), empty), []);
        assert_eq!(contradictions_of(Some(id(7)), empty, Some(id(own)), rows), []);
        assert_eq!((contradictions(rows, empty), contradictions(empty, rows)), (vec![], vec![]));
    }
}

#[test]
fn invalid_contract_is_reported() {
    type Change = fn(&mut Contract);
    let changes: [(&str, u8, Change, ProblemKind); 5] = [
        ("signed by another node", 9, |_| {}, ProblemKind::BadContract),
        ("above the ceiling", 2, |contract| contract.price = rate("1EUR/h"), ProblemKind::BadContract),
        ("started late", 2, |contract| contract.start = contract.start + Span::secs(3600), ProblemKind::BadContract),
        ("without its hold", 2, |contract| contract.held = None, ProblemKind::BadContract),
        (
            "with another node's endorsement",
            2,
            |contract| contract.endorsement = rear_proto::Endorsement::Member(credentials(id(C))),
            ProblemKind::BadEndorsement,
        ),
    ];
    let (_, provider) = ledgers();
    for (what, by, change, kind) in changes {
        let audit = verify(&forged(&provider, by, change), Some(&domain_key()));
        assert_eq!(kinds(&audit.problems), [kind], "{what}: {:?}", audit.problems);
    }
}

#[test]
fn two_contracts_over_one_order_are_reported() {
    let (borrower, provider) = ledgers();
    let second = forged(&provider, 2, |contract| contract.tunnel_key = [9; 32]);
    let both: Vec<Row> = provider.iter().chain(&second).cloned().collect();
    assert_eq!(kinds(&verify(&both, None).problems), [ProblemKind::TwoContracts]);
    let found = contradictions(&borrower, &second);
    assert!(kinds(&found).contains(&ProblemKind::TwoContracts), "{found:?}");
    assert!(found[0].text.contains("in the other"), "{}", found[0]);
}

#[test]
fn invalid_hold_is_reported() {
    let (_, mut provider) = ledgers();
    let at = provider.iter().rposition(|row| row.table == Table::Reservations).unwrap();
    let mut hold: HoldRecord = decode(Table::Reservations, provider[at].value.as_ref().unwrap()).unwrap();
    let reserved = hold.reserved.claimed().cloned().unwrap();
    hold.reserved = Signed::new(reserved, &signer(9));
    let key = provider[at].key.clone();
    provider[at] = Row::put(Table::Reservations, key, &hold);
    assert_eq!(kinds(&verify(&provider, None).problems), [ProblemKind::BadHold]);
}

#[test]
fn invalid_renewals_are_reported() {
    let (borrower, provider) = ledgers();
    let signed_by = |row: &mut Row, renewal: Renewal, by: u8| {
        *row =
            Row::put(Table::Renewals, row.key.clone(), &RenewalRecord { renewal: Signed::new(renewal, &signer(by)) });
    };
    let number = |row: &Row| row.key[19];
    let bad = |rows: &[Row]| kinds(&verify(rows, None).problems);
    let by_another = change_renewals(&provider, |row, renewal| {
        if number(row) == 2 {
            signed_by(row, renewal, 9);
        }
    });
    assert_eq!(bad(&by_another), [ProblemKind::BadRenewal]);
    let late = change_renewals(&provider, |row, renewal| {
        if number(row) == 1 {
            let at = renewal.at + Span::secs(7200);
            signed_by(row, Renewal { at, ..renewal }, 2);
        }
    });
    assert_eq!(bad(&late), [ProblemKind::BadRenewal]);
    let gap: Vec<Row> =
        provider.iter().filter(|row| row.table != Table::Renewals || number(row) != 1).cloned().collect();
    assert_eq!(bad(&gap), [ProblemKind::BadRenewal]);
    let orphans: Vec<Row> = provider.iter().filter(|row| row.table == Table::Renewals).cloned().collect();
    assert_eq!(bad(&orphans), [ProblemKind::BadRenewal]);
    let twice = change_renewals(&provider, |row, renewal| {
        if number(row) == 2 {
            let request = renewal.request.claimed().cloned().unwrap();
            let request = Signed::new(RenewalRequest { n: 1, ..request }, &signer(1));
            signed_by(row, Renewal { request, ..renewal }, 2);
        }
    });
    assert_eq!(bad(&twice), [ProblemKind::BadRenewal]);
    // The seller must have the same renewals as the buyer.
    let dearer = change_renewals(&provider, |row, renewal| {
        if number(row) == 2 {
            signed_by(row, Renewal { price: rate("0.1EUR/h"), ..renewal }, 2);
        }
    });
    assert_eq!(kinds(&contradictions(&borrower, &dearer)), [ProblemKind::TwoContracts]);
    let lost: Vec<Row> =
        provider.iter().filter(|row| row.table != Table::Renewals || number(row) != 2).cloned().collect();
    assert_eq!(kinds(&contradictions(&borrower, &lost)), [ProblemKind::Missing]);
    assert_eq!(kinds(&contradictions(&lost, &borrower)), [ProblemKind::Missing]);
    assert_eq!(
        contradictions(&provider, &borrower_without_renewals(&borrower)),
        [],
        "a lost response is no contradiction"
    );
}

fn borrower_without_renewals(rows: &[Row]) -> Vec<Row> {
    rows.iter().filter(|row| row.table != Table::Renewals).cloned().collect()
}

#[test]
fn a_damaged_row_is_reported() {
    let (_, provider) = ledgers();
    for table in [Table::Contracts, Table::Renewals, Table::Reservations] {
        let mut rows = provider.clone();
        let at = rows.iter().rposition(|row| row.table == table).unwrap();
        rows[at].value = Some(vec![1, 0, 99]);
        assert!(kinds(&verify(&rows, None).problems).contains(&ProblemKind::Damaged), "{table:?}");
    }
    let mut rows = provider.clone();
    let at = rows.iter().rposition(|row| row.table == Table::Contracts).unwrap();
    rows[at].key = vec![0; 16];
    assert!(kinds(&verify(&rows, None).problems).contains(&ProblemKind::Damaged));
}

#[test]
fn contract_live_at_one_party_is_a_contradiction() {
    let (borrower, provider) = ledgers();
    // The provider's ledger, as it was before the first contract ended.
    let mut last: BTreeMap<Vec<u8>, Row> = BTreeMap::new();
    for row in provider.iter().filter(|row| row.table == Table::Contracts) {
        let record: ContractRecord = decode(Table::Contracts, row.value.as_ref().unwrap()).unwrap();
        if record.end.is_none() {
            last.insert(row.key.clone(), row.clone());
        }
    }
    let live_contracts: Vec<Row> = last.into_values().chain(provider_renewals(&provider)).collect();
    let found = contradictions(&borrower, &live_contracts);
    assert_eq!(kinds(&found), [ProblemKind::EndMismatch]);
    assert!(found[0].text.ends_with("is live in the other"), "{}", found[0]);
    // The seller stores a contract before the buyer gets it.
    let other = alive_alone(&live_contracts);
    assert!(kinds(&contradictions(&borrower, &other)).contains(&ProblemKind::Missing));
    // A contract that only the seller has is a contradiction while it is live, but not after its end.
    let found = contradictions(&live_contracts, &alive_alone(&borrower));
    assert!(kinds(&found).contains(&ProblemKind::Missing), "{found:?}");
}

#[test]
fn events_after_a_copy_are_no_contradiction() {
    let (borrower, provider) = ledgers();
    let ours = Some(id(C));
    let theirs = Some(id(P));
    let between = |rows: &[Row], until| {
        let full = LedgerCopy { owner: ours, rows: &borrower, until: None };
        let copy = LedgerCopy { owner: theirs, rows, until };
        let found = kinds(&contradictions_between(full, copy));
        assert_eq!(found, kinds(&contradictions_between(copy, full)), "the order of the ledgers must not matter");
        found
    };
    // The provider's ledger is empty. Depending on its time, everything happened later, or nothing did.
    assert_eq!(between(&[], Some(Time::default())), []);
    assert_eq!(between(&[], Some(Time(u64::MAX))), [ProblemKind::Missing, ProblemKind::Missing]);
    // The provider's ledger before the second contract was renewed.
    let early: Vec<Row> = provider.iter().take_while(|row| row.table != Table::Renewals).cloned().collect();
    assert_eq!(between(&early, Some(Time::default())), []);
    assert!(!between(&early, Some(Time(u64::MAX))).is_empty());
}

fn provider_renewals(rows: &[Row]) -> Vec<Row> {
    rows.iter().filter(|row| row.table == Table::Renewals).cloned().collect()
}

/// Keeps a single contract of a ledger.
fn alive_alone(rows: &[Row]) -> Vec<Row> {
    let key = rows.iter().find(|row| row.table == Table::Contracts).unwrap().key.clone();
    rows.iter().filter(|row| row.key == key).cloned().collect()
}

#[test]
fn expired_grant_without_response_is_no_contradiction() {
    let mut world = World::new(Config::default());
    world.buy_contract(1, Mode::Direct);
    world.buy(order_plan(id(P), 2, Mode::Direct));
    let request = world.in_transit.pop_front().unwrap();
    world.deliver(request);
    world.crash(C);
    let found = contradictions(&world.nodes[C].ledger, &world.nodes[P].ledger);
    assert_eq!(kinds(&found), [ProblemKind::Missing], "a live contract must not be missing at the buyer");
    world.run(Span::secs(61));
    assert_eq!(contradictions(&world.nodes[C].ledger, &world.nodes[P].ledger), []);
    let sides: Vec<Side> = world.nodes[P].manager.contracts().map(|view| view.role).collect();
    assert_eq!(sides, [Side::Provider, Side::Provider]);
}
