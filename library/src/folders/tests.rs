//! Keeping and deleting folders at one node.

use std::collections::BTreeSet;

use kernel::{Digest, DomainKey, FlavourId, Key, Manager as _, NodeId, Span, Ticket, Time};
use rear_proto::{
    Request, Response, Signer, Table, library::FolderTerms, membership::Role, message::DeleteFolder, record::encrypted,
};

use super::{Borrower, Deletion, Folder, Lodger, Sent};
use crate::{Effect, FolderCommand, Input, Manager};

const NOW: Time = Time(1_000_000);
const SECRET: Digest = Digest([7; 32]);
const OFFER: FlavourId = FlavourId([1; 16]);
const NEIGHBOUR: NodeId = NodeId([2; 32]);
const OTHER_NEIGHBOUR: NodeId = NodeId([3; 32]);

fn signer() -> Signer {
    Signer::from_secret(&[1; 32])
}

fn manager() -> Manager {
    let mut manager = Manager::new(signer(), DomainKey([1; 32]));
    manager.start(NOW, 1);
    manager
}

fn folder(name: &str) -> Folder {
    Folder { item: format!("tombolo.folder/{name}").parse().unwrap(), manifest: Digest::of(name.as_bytes()) }
}

fn handle(manager: &mut Manager, now: Time, input: Input) -> Vec<Effect> {
    let mut out = Vec::new();
    manager.handle(now, input, &mut out);
    out
}

fn run(manager: &mut Manager, now: Time, command: FolderCommand) -> Vec<Effect> {
    handle(manager, now, Input::FolderCommand { ticket: Ticket(1), command })
}

fn keep(manager: &mut Manager, now: Time, name: &str, secret: Digest) {
    let terms = FolderTerms { lock: Digest::of(&secret.0), receipt: OFFER };
    let borrower = Some(Borrower::new(Key::derive("customer", &[]), Lodger::Node(NEIGHBOUR), terms));
    run(manager, now, FolderCommand::Keep { folder: folder(name), borrower, bytes: 1 });
}

fn request_deletion(manager: &mut Manager, role: Role, secret: Digest, hops: u8) -> Vec<Effect> {
    let request = DeleteFolder { secret, hops };
    handle(manager, NOW, Input::DeleteFolder { ticket: Ticket(2), from: NEIGHBOUR, role, request })
}

fn receipts(effects: &[Effect]) -> Option<Vec<FlavourId>> {
    effects.iter().find_map(|effect| {
        let Effect::Reply { answer, .. } = effect else { return None };
        let Response::Deleted(receipts) = &**answer else { return None };
        Some(receipts.clone())
    })
}

/// Names the neighbours if the effects ask for them, and returns the requests that follow.
fn requests(manager: &mut Manager, now: Time, effects: &[Effect], nodes: &[NodeId]) -> Vec<(NodeId, Request)> {
    let Some(&Effect::FindNeighbours(round)) = effects.last() else { return Vec::new() };
    let neighbours = nodes.iter().copied().collect();
    let mut requests = Vec::new();
    for effect in handle(manager, now, Input::Neighbours { round, neighbours }) {
        if let Effect::SendRequest { to, request, .. } = effect {
            requests.push((to, *request));
        }
    }
    requests
}

#[test]
fn only_its_secret_deletes_a_folder_and_the_receipt_follows_the_removal() {
    let mut manager = manager();
    keep(&mut manager, NOW, "images", SECRET);
    keep(&mut manager, NOW, "site", Digest([8; 32]));
    let lock = Digest::of(&SECRET.0);
    assert_eq!(receipts(&request_deletion(&mut manager, Role::Node, lock, 3)), Some(Vec::new()));
    assert_eq!(manager.folders().kept_manifests().count(), 2);

    // The first response may be lost, so the second must have the receipt too.
    for _ in 0..2 {
        let effects = request_deletion(&mut manager, Role::Node, SECRET, 3);
        assert_eq!(receipts(&effects), None);
        let Some(&Effect::RemoveFolders(removal)) = effects.last() else { panic!("no removal: {effects:?}") };
        assert_eq!(manager.folders().removable([folder("images")].into_iter()), []);
        let keys = manager.folders().removable(std::iter::empty()).into_iter().map(|(key, _)| key).collect();
        run(&mut manager, NOW, FolderCommand::Removed(keys));
        assert_eq!(receipts(&run(&mut manager, NOW, FolderCommand::FinishRemoval(removal))), Some(vec![OFFER]));
        assert_eq!(Vec::from_iter(manager.folders().kept().map(|kept| kept.folder.name())), ["site"]);
    }
}

#[test]
fn only_a_supernode_passes_a_secret_on_and_only_once() {
    let mut manager = manager();
    let mut passed_on = |role, hops| {
        let effects = request_deletion(&mut manager, role, SECRET, hops);
        requests(&mut manager, NOW, &effects, &[NEIGHBOUR, OTHER_NEIGHBOUR])
    };
    assert_eq!(passed_on(Role::Node, 3), []);
    assert_eq!(passed_on(Role::Supernode, 0), []);
    let request = Request::DeleteFolder(DeleteFolder { secret: SECRET, hops: 2 });
    assert_eq!(passed_on(Role::Supernode, 3), [(OTHER_NEIGHBOUR, request)]);
    assert_eq!(passed_on(Role::Supernode, 3), []);
}

#[test]
fn a_stored_deletion_is_repeated_soon_at_first_then_four_times_a_day_and_for_thirty_days() {
    let deletion = Some(Deletion { began: NOW, last_attempt: NOW });
    let sent = Sent { folder: folder("images"), bytes: 1, offers: BTreeSet::from([OFFER]), used: NOW, deletion };
    let row = encrypted::row(&signer(), "executor/sent-folders/", SECRET, &sent).unwrap();
    let mut manager = Manager::new(signer(), DomainKey([1; 32]));
    manager.restore(Table::Starts, &row.key, &row.value.unwrap()).unwrap();
    manager.start(NOW, 2);

    let mut attempts = Vec::new();
    while let Some((now, _)) = manager.next_wake() {
        let mut effects = Vec::new();
        manager.wake(now, &mut effects);
        assert!(matches!(effects.last(), Some(Effect::FindNeighbours(_))));
        requests(&mut manager, now, &effects, &[]);
        attempts.push(now.since(NOW).as_secs());
    }
    assert_eq!(attempts[..3], [10, 20, 30]);
    assert_eq!(attempts.iter().filter(|second| **second / 86_400 == 2).count(), 4);
    assert_eq!(attempts.last().unwrap() / 86_400, 30);
    assert_eq!(manager.folders().sent().count(), 0);
}

#[test]
fn a_folder_that_is_sent_again_after_its_deletion_gets_a_new_lock() {
    let mut manager = manager();
    let send = |manager: &mut Manager, secret| {
        run(manager, NOW, FolderCommand::Send { folder: folder("images"), offer: OFFER, bytes: 1, secret });
        manager.folders().terms(&folder("images"), OFFER).unwrap().lock
    };
    let lock = send(&mut manager, SECRET);
    assert_eq!(send(&mut manager, Digest([8; 32])), lock);
    run(&mut manager, NOW, FolderCommand::Delete(vec![(folder("images"), None)]));
    assert_ne!(send(&mut manager, Digest([9; 32])), lock);
    assert_eq!(manager.next_wake(), None);
}

#[test]
fn the_idle_folder_that_was_used_longest_ago_gives_way_first() {
    let mut manager = manager();
    for (seconds, name) in [(0, "hosted"), (1, "reused"), (2, "old"), (3, "reused")] {
        keep(&mut manager, NOW + Span::secs(seconds), name, SECRET);
    }
    let hosted = BTreeSet::from([folder("hosted").manifest]);
    let mut evicted = Vec::new();
    while let Some((key, kept)) = manager.folders().idle(&hosted).into_iter().next() {
        run(&mut manager, NOW, FolderCommand::Evict(key));
        evicted.push(kept.folder.name().to_owned());
    }
    assert_eq!(evicted, ["old", "reused"]);
    assert_eq!(BTreeSet::from_iter(manager.folders().kept_manifests()), hosted);
}
