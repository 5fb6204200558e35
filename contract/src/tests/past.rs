//! Ended contracts leave the ledger: unused ones by themselves, others for an archive. An audit still tells gaps from fraud.

use kernel::{ClockCorrection, ContractId, Manager as _, Span, Time};
use rear_proto::{Code, Mode, Request, Response, Row, Table};

use super::{chain_world::*, samples::*, world::*};
use crate::{
    Config, Effect, Input,
    archive::{ArchiveError, NewArchive, pack},
    audit::{Comparison, LedgerCopy, ProblemKind, compare_copies, verify},
};

const DAY: Span = Span::secs(86_400);

/// Settings under which a buyer may release any number of unused contracts.
fn config() -> Config {
    Config { max_pause: Span::ZERO, ..Config::default() }
}

/// Buys a contract, renews it, and releases it a second later.
fn trade(world: &mut World, key: u8, is_used: bool) -> ContractId {
    let contract = world.buy_contract(key, Mode::Direct);
    if is_used {
        world.activate(contract);
    }
    world.input(C, Input::RenewByHand { ticket: kernel::Ticket(key.into()), contract });
    world.run(Span::secs(1));
    world.end(key);
    world.run(Span::secs(1));
    contract
}

fn stored(world: &World, node: usize, table: Table) -> usize {
    world.nodes[node].tables.keys().filter(|(of, _)| *of == table).count()
}

fn has(world: &World, node: usize, contract: ContractId) -> bool {
    world.nodes[node].tables.contains_key(&(Table::Contracts, contract.0.to_vec()))
}

fn compare(buyer: &[Row], seller: &[Row]) -> Comparison {
    let copy = |node, rows| LedgerCopy { owner: Some(id(node)), rows, until: None };
    let one_way = compare_copies(copy(C, buyer), copy(P, seller));
    let other_way = compare_copies(copy(P, seller), copy(C, buyer));
    assert_eq!((one_way.problems.len(), one_way.archived), (other_way.problems.len(), other_way.archived));
    one_way
}

fn kinds(found: &Comparison) -> Vec<ProblemKind> {
    found.problems.iter().map(|problem| problem.kind).collect()
}

fn without(rows: &[Row], contract: ContractId) -> Vec<Row> {
    rows.iter().filter(|row| !row.key.starts_with(&contract.0)).cloned().collect()
}

/// Archives the contracts that have ended before a time.
pub(super) fn archive(world: &mut World, node: usize, before: Time) -> Vec<NewArchive> {
    let key = signer(node as u8 + 1);
    let node = &mut world.nodes[node];
    let rows = node.tables.iter().map(|((table, key), value)| (*table, key.as_slice(), value.as_slice()));
    let archives: Vec<_> = pack(rows, before, &key).collect();
    for archive in &archives {
        for row in node.manager.remove_archived(&archive.manifest).unwrap() {
            match &row.value {
                Some(value) => node.tables.insert((row.table, row.key.clone()), value.clone()),
                None => node.tables.remove(&(row.table, row.key.clone())),
            };
            node.ledger.push(row);
        }
    }
    archives
}

fn with_archives(world: &World, node: usize, archives: &[NewArchive]) -> Vec<Row> {
    let archived = archives.iter().flat_map(|archive| archive.record.open(&archive.bytes, &id(node)).unwrap());
    world.nodes[node].ledger.iter().cloned().chain(archived).collect()
}

#[test]
fn unused_contracts_leave_the_ledger_after_a_week_and_used_ones_stay() {
    for restarts in [false, true] {
        // Most of them are in the ledger alone.
        let mut world = World::new(Config { ended_shown: 2, ..config() });
        let used = trade(&mut world, 1, true);
        let unused: Vec<_> = (2..8).map(|key| trade(&mut world, key, false)).collect();
        world.run(DAY.times(6));
        if restarts {
            [C, P].into_iter().for_each(|node| world.crash(node));
        }
        assert_eq!([Table::Contracts, Table::Renewals].map(|table| stored(&world, P, table)), [7, 7]);
        world.run(DAY.times(24));
        for node in [C, P] {
            assert!(has(&world, node, used));
            assert_eq!([Table::Contracts, Table::Renewals].map(|table| stored(&world, node, table)), [1, 1]);
            assert!(unused.iter().all(|contract| world.nodes[node].manager.contract(contract).is_none()));
            assert_eq!(world.nodes[node].manager.next_wake(), None);
            assert_eq!(verify(&world.nodes[node].ledger, Some(&domain_key())).problems, []);
        }
    }
}

#[test]
fn the_oldest_unused_contracts_go_beyond_either_number() {
    for config in [Config { max_unused_per_peer: 3, ..config() }, Config { max_unused: 3, ..config() }] {
        let mut world = World::new(config);
        let used = trade(&mut world, 1, true);
        let unused: Vec<_> = (2..10).map(|key| trade(&mut world, key, false)).collect();
        let left: Vec<_> = unused.iter().copied().filter(|contract| has(&world, P, *contract)).collect();
        assert_eq!(left, unused[5..]);
        assert!(has(&world, P, used));
    }
}

#[test]
fn the_order_of_a_dropped_contract_is_not_signed_again() {
    let mut world = World::new(Config { max_unused_per_peer: 0, ..config() });
    let contract = trade(&mut world, 1, false);
    assert!(!has(&world, P, contract));
    let reserve = world.sent_requests.iter().find_map(|(_, _, request)| match request {
        Request::Reserve(reserve) => Some(reserve.clone()),
        _ => None,
    });
    let mut reserve = reserve.unwrap();
    // While the order is young, its key refuses it; later its age does.
    for wait in [Span::ZERO, DAY] {
        world.run(wait);
        world.crash(P);
        reserve.now = world.now;
        let response = world.request(P, id(C), Request::Reserve(reserve.clone()));
        assert!(matches!(response, Some(Response::Refused(_))), "{response:?}");
        assert_eq!(stored(&world, P, Table::Contracts), 0);
    }
}

#[test]
fn contracts_of_an_earlier_program_stay_for_a_week_from_the_upgrade() {
    let mut world = World::new(Config { unused_kept: DAY.times(1000), ..config() });
    let earlier: Vec<_> = (1..6).map(|key| trade(&mut world, key, false)).collect();
    world.run(DAY.times(100));
    world.nodes[P].tables.retain(|(table, _), _| *table != Table::Starts);
    world.set_config(P, Config { max_unused_per_peer: 1, ..config() });
    world.run(DAY.times(3));
    let later = [6, 7].map(|key| trade(&mut world, key, false));
    world.crash(P);
    world.run(DAY.times(3));
    assert!(earlier.iter().all(|contract| world.nodes[P].manager.contract(contract).is_some()));
    assert_eq!((stored(&world, P, Table::Contracts), has(&world, P, later[1])), (6, true));
    world.run(DAY.times(2));
    assert_eq!((stored(&world, P, Table::Contracts), has(&world, P, later[1])), (1, true));
}

#[test]
fn a_corrected_clock_keeps_the_time_and_stores_no_removed_contract_again() {
    let mut world = World::new(config());
    trade(&mut world, 1, true);
    let before = world.now;
    archive(&mut world, P, before);
    trade(&mut world, 2, false);
    world.run(DAY);
    let (due, _) = world.nodes[P].manager.next_wake().unwrap();
    let set = ClockCorrection { since: NOW, before: world.now, after: world.now - DAY.times(50) };
    let mut effects = Vec::new();
    world.nodes[P].manager.clock_set(&set, &mut effects);
    assert_eq!(world.nodes[P].manager.next_wake().unwrap().0, due - DAY.times(50));
    let is_contract = |effect: &&Effect| matches!(effect, Effect::Keep(row) if row.table == Table::Contracts);
    assert_eq!(effects.iter().filter(is_contract).count(), 1);
}

#[test]
fn a_relay_drops_and_archives_both_of_its_contracts_together() {
    let mut world = World::chain(Config { max_unused: 3, ..config() });
    for key in 1..=4 {
        buy_through_chain(&mut world, key, Mode::Direct);
        if key == 1 {
            world.activate_chain();
        }
        world.end(key);
        world.run(Span::secs(2));
        assert_eq!(verify(&world.nodes[SC].ledger, None).problems, []);
    }
    assert_eq!(stored(&world, SC, Table::Contracts), 4);
    let before = world.now;
    let archives = archive(&mut world, SC, before);
    let audit = verify(&with_archives(&world, SC, &archives), None);
    assert_eq!((stored(&world, SC, Table::Contracts), audit.contracts, audit.problems), (0, 4, vec![]));
}

#[test]
fn a_dropped_contract_is_no_contradiction_but_a_missing_one_is() {
    let mut world = World::new(config());
    world.set_config(P, Config { max_unused: 1, ..config() });
    let used = trade(&mut world, 1, true);
    let unused = [2, 3, 4].map(|key| trade(&mut world, key, false));
    let buyer = &world.nodes[C].ledger;
    let seller = &world.nodes[P].ledger;
    assert_eq!(compare(buyer, seller), Comparison { problems: vec![], dropped: 2, archived: 0 });
    for missing in [used, unused[2]] {
        assert_eq!(kinds(&compare(buyer, &without(seller, missing))), [ProblemKind::Missing]);
    }
}

#[test]
fn an_archive_has_the_contracts_that_ended_before_its_time() {
    let mut world = World::new(config());
    let old = [trade(&mut world, 1, true), trade(&mut world, 2, false)];
    let before = world.now;
    let recent = trade(&mut world, 3, true);
    let live = world.buy_contract(4, Mode::Direct);
    world.activate(live);
    let archives = archive(&mut world, P, before);
    assert_eq!([old[0], old[1], recent, live].map(|contract| has(&world, P, contract)), [false, false, true, true]);
    assert_eq!(verify(&world.nodes[P].ledger, None).problems, []);
    let audit = verify(&with_archives(&world, P, &archives), Some(&domain_key()));
    assert_eq!((audit.contracts, audit.renewals, audit.problems), (4, 3, vec![]));
    world.crash(P);
    assert_eq!(world.nodes[P].manager.contracts().count(), 2);
    archive(&mut world, P, Time::MAX);
    assert_eq!((stored(&world, P, Table::Contracts), has(&world, P, live)), (1, true));
}

#[test]
fn an_archived_contract_is_no_contradiction_but_a_missing_one_is() {
    let mut world = World::new(config());
    trade(&mut world, 1, true);
    let between = trade(&mut world, 2, true);
    trade(&mut world, 3, true);
    let before = world.now;
    let recent = trade(&mut world, 4, true);
    let honest = (world.nodes[P].tables.clone(), world.nodes[P].ledger.clone());
    let archives = archive(&mut world, P, before);
    let buyer = world.nodes[C].ledger.clone();
    assert_eq!(compare(&buyer, &with_archives(&world, P, &archives)), Comparison::default());
    assert_eq!(compare(&buyer, &world.nodes[P].ledger), Comparison { problems: vec![], dropped: 0, archived: 3 });
    assert_eq!(kinds(&compare(&buyer, &without(&world.nodes[P].ledger, recent))), [ProblemKind::Missing]);

    // The seller leaves one out of its archive.
    (world.nodes[P].tables, world.nodes[P].ledger) = (honest.0, without(&honest.1, between));
    world.nodes[P].tables.retain(|(_, key), _| !key.starts_with(&between.0));
    let archives = archive(&mut world, P, before);
    for seller in [with_archives(&world, P, &archives), world.nodes[P].ledger.clone()] {
        assert_eq!(kinds(&compare(&buyer, &seller)), [ProblemKind::Missing]);
    }
}

#[test]
fn any_change_of_an_archive_is_noticed() {
    let mut world = World::new(config());
    trade(&mut world, 1, true);
    let NewArchive { bytes, record, .. } = archive(&mut world, P, Time::MAX).remove(0);
    for at in (0..bytes.len()).step_by(7) {
        let mut changed = bytes.clone();
        changed[at] ^= 1;
        assert!(record.open(&changed, &id(P)).is_err(), "{at}");
        assert!(record.open(&bytes[..at], &id(P)).is_err(), "{at}");
    }
    assert_eq!(record.open(&bytes, &id(C)), Err(ArchiveError::Signature));
    trade(&mut world, 2, true);
    let other = archive(&mut world, P, Time::MAX).remove(0);
    assert_eq!(record.open(&other.bytes, &id(P)), Err(ArchiveError::Changed));
}

#[test]
fn a_node_removes_only_ended_contracts_of_its_own_archives() {
    let mut world = World::new(config());
    let contract = world.buy_contract(1, Mode::Direct);
    world.activate(contract);
    let while_live = (world.nodes[P].tables.clone(), world.nodes[P].grants.clone());
    world.end(1);
    world.run(Span::secs(1));
    let [buyers, sellers] = [C, P].map(|node| archive(&mut world, node, Time::MAX).remove(0));
    // The seller goes back to a backup.
    (world.nodes[P].tables, world.nodes[P].grants) = while_live;
    world.crash(P);
    for manifest in [&buyers.manifest[..], &sellers.manifest[..], b"manifest"] {
        assert_eq!(world.nodes[P].manager.remove_archived(manifest).unwrap_err().code(), Code::Malformed);
    }
    assert_eq!(world.live(P).len(), 1);
}
