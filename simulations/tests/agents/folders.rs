//! The deletion of a folder whose copies are in two domains, while nodes crash and messages are lost.

use std::collections::BTreeSet;

use agent::Command;
use kernel::{Digest, FlavourId, Key, NodeId, Rng, Span};
use library::{Borrower, Folder, FolderCommand, Lodger};
use simulations::plan::NodeNo;

use crate::agents::world::{
    CrashKind, Faults, World,
    domains::{alike, node, open, supernode},
    seeds::{PrintsRepeat, seeds},
};

const SUPERNODE: NodeNo = 0;
const OWNER: NodeNo = 1;
const OTHER_OWNER: NodeNo = 2;
const PARTNER: NodeNo = 3;
const PROVIDERS: [NodeNo; 5] = [SUPERNODE, OTHER_OWNER, PARTNER, 4, 5];

fn folder(name: &str) -> Folder {
    Folder { item: format!("tombolo.folder/{name}").parse().unwrap(), manifest: Digest::of(name.as_bytes()) }
}

fn lodger(owner: NodeNo) -> Lodger {
    Lodger::Node(NodeId(Digest::of(&owner.to_le_bytes()).0))
}

fn run(world: &mut World, node: NodeNo, command: FolderCommand) {
    world.command(node, Command::Folders(command));
    world.run(Span::secs(1));
}

/// Does what the daemons do when a provider mounts a folder.
fn mount(world: &mut World, owner: NodeNo, name: &str, provider: NodeNo) {
    let offer = FlavourId([u8::try_from(provider).unwrap(); 16]);
    let secret = Digest::of(format!("{owner} {name} {provider}").as_bytes());
    run(world, owner, FolderCommand::Send { folder: folder(name), offer, bytes: 1, secret });
    let terms = world.managers_of(owner).library.folders().terms(&folder(name), offer).unwrap();
    let borrower = Some(Borrower::new(Key::derive("customer", &[&owner.to_le_bytes()]), lodger(owner), terms));
    run(world, provider, FolderCommand::Keep { folder: folder(name), borrower, bytes: 1 });
}

/// Returns all copies, each with its provider, its owner and its name.
fn copies(world: &World) -> BTreeSet<(NodeNo, NodeNo, String)> {
    let mut copies = BTreeSet::new();
    for provider in PROVIDERS {
        for kept in world.managers_of(provider).library.folders().kept() {
            let owner = if kept.lodger() == Some(lodger(OWNER)) { OWNER } else { OTHER_OWNER };
            copies.insert((provider, owner, kept.folder.name().to_owned()));
        }
    }
    copies
}

/// Creates a world in which all providers have two folders of the owner, and some have another owner's with the same name.
fn world_with_copies(seed: u64) -> World {
    let domain = || vec![supernode(), node(), node()];
    let mut world = World::of_domains(seed, Faults::default(), alike(&open(), [domain(), domain()]));
    world.partner(SUPERNODE, PARTNER);
    world.settle_in();
    for provider in PROVIDERS {
        mount(&mut world, OWNER, "images", provider);
        mount(&mut world, OWNER, "site", provider);
        if provider != OTHER_OWNER {
            mount(&mut world, OTHER_OWNER, "images", provider);
        }
    }
    world
}

#[track_caller]
fn check_only_the_images_are_gone(world: &World, mut expected: BTreeSet<(NodeNo, NodeNo, String)>) {
    assert_eq!(expected.len(), 14);
    expected.retain(|(_, owner, name)| !(*owner == OWNER && name == "images"));
    assert_eq!(copies(world), expected);
    let sent = |owner| {
        let sent = world.managers_of(owner).library.folders().sent();
        Vec::from_iter(sent.map(|sent| (sent.folder.name(), sent.offers.len())))
    };
    assert_eq!(sent(OWNER), [("site", 5)]);
    assert_eq!(sent(OTHER_OWNER), [("images", 4)]);
}

#[test]
fn one_attempt_deletes_all_copies_of_a_folder() {
    let mut world = world_with_copies(1);
    let before = copies(&world);
    run(&mut world, OWNER, FolderCommand::Delete(vec![(folder("images"), None)]));
    let ticket = world.command(OWNER, Command::Folders(FolderCommand::AskProviders(vec![folder("images")])));
    world.run(Span::secs(5));
    assert!(matches!(world.response(OWNER, ticket), Some(Ok(_))));
    check_only_the_images_are_gone(&world, before);
}

#[test]
fn a_deletion_during_crashes_removes_every_copy_and_nothing_else() {
    for seed in seeds(0..8) {
        let _tells = PrintsRepeat { seed };
        let mut rng = Rng::from_number(seed);
        let mut world = world_with_copies(seed);
        let before = copies(&world);

        let absent = PROVIDERS[usize::try_from(seed % 5).unwrap()];
        world.kill(absent);
        let ticket = world.command(OWNER, Command::Folders(FolderCommand::Delete(vec![(folder("images"), None)])));
        world.run(Span::secs(1));
        assert!(matches!(world.response(OWNER, ticket), Some(Ok(_))));

        world.set_faults(Faults { lose: 100, repeat: 100, ..Faults::default() });
        world.command(OWNER, Command::Folders(FolderCommand::AskProviders(vec![folder("images")])));
        for _ in 0..20 {
            world.run(Span::millis(rng.below(3000)));
            let victim = NodeNo::try_from(rng.below(6)).unwrap();
            if victim != absent && world.managers(victim).is_some() {
                world.crash(victim, if rng.below(2) == 0 { CrashKind::Seen } else { CrashKind::Unseen });
            }
        }
        world.revive(absent);
        world.heal();
        world.run(Span::secs(180));
        check_only_the_images_are_gone(&world, before);
    }
}
