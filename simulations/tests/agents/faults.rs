//! Tests of single faults and their exact consequences: each was a bug once, or is a promise of the design.

use agent::{Command, Config};
use kernel::{ContractId, Key, Span};
use orchestrator::Phase;
use rear_proto::{Mode, message::EndReason};
use simulations::plan::NodeNo;

use crate::agents::world::{
    CrashKind, Faults, World,
    make::{fast, id, impatient, intent, offer, one, resources, slow},
    seeds::moments,
};

const TERM: Span = Span::secs(300);

/// Creates a provider with capacity for three replicas, and two borrowers, a second after their start.
fn world(seed: u64, config: &Config) -> World {
    let offers = vec![vec![offer(resources("1500m", "192Mi"))], Vec::new(), Vec::new()];
    let mut world = World::new(seed, Faults::default(), offers, config);
    world.run(Span::secs(1));
    world
}

/// Creates the same world with an intent of one replica of node 1 that runs on node 0; returns its contract.
fn running(seed: u64, config: &Config) -> (World, ContractId) {
    let mut world = world(seed, config);
    world.submit(1, id(1), intent("web", 1, TERM));
    world.run(Span::secs(2));
    let contract = contract(&world).expect("the intent must have a contract");
    assert_eq!(world.instances(0).count(), 1);
    (world, contract)
}

fn contract(world: &World) -> Option<ContractId> {
    world.managers_of(1).orchestrator.intent(&id(1)).unwrap().workloads[0].contract
}

/// Returns the reason for the end of a contract at a node, if it has ended.
fn ended(world: &World, node: NodeNo, contract: ContractId) -> Option<EndReason> {
    world.managers_of(node).contract.contract(&contract).unwrap().reason
}

/// Returns whether the provider's offer is completely free.
fn is_unused(world: &World) -> bool {
    world.managers_of(0).rear.books().all(|book| book.taken.is_zero())
}

fn reserve(world: &mut World, node: NodeNo, key: Key, mode: Mode, activate_within: Span) {
    world.command(node, Command::Discover { selector: rear_proto::Selector::default(), k: 8, explain: false });
    world.run(Span::millis(100));
    let flavour = offer(resources("1500m", "192Mi")).flavour(&world.id(0));
    let need = one();
    let provider = None;
    let exactly = false;
    let term = TERM;
    let reserve = Command::Reserve { flavour, provider, need, exactly, mode, term, activate_within, key };
    let ticket = world.command(node, reserve);
    world.run(Span::millis(200));
    let response = world.response(node, ticket);
    assert!(matches!(response, Some(Ok(_))), "{response:?}");
}

#[test]
fn contract_survives_an_unnoticed_provider_restart() {
    let (mut world, before) = running(1, &fast());
    world.crash(0, CrashKind::Unseen);
    world.run(Span::secs(2));
    assert_eq!((contract(&world), world.instances(0).count()), (Some(before), 1));
    world.run(Span::secs(20));
    assert_eq!(contract(&world), Some(before));
    world.check_quiet();
}

#[test]
fn refusal_does_not_lower_the_rating() {
    let mut world = world(2, &fast());
    world.submit(1, id(1), impatient("two", 2, TERM));
    world.submit(2, id(2), impatient("three", 3, TERM));
    world.run(Span::secs(2));
    // The second one was refused, which must not lower its rating of the provider.
    let failed =
        |node: NodeNo, number| world.managers_of(node).orchestrator.intent(&id(number)).unwrap().phase == Phase::Failed;
    let refused = if failed(1, 1) { 1 } else { 2 };
    assert!(failed(refused, u64::from(refused)));
    let provider = world.id(0);
    let rating = world.managers_of(refused).rear.ratings().find(|(node, _)| *node == provider);
    assert!(rating.is_some_and(|(_, rating)| rating.score_millis() > 500));
}

#[test]
fn partly_placed_intent_releases_its_holds_at_once() {
    let mut world = world(3, &slow());
    world.submit(1, id(1), impatient("four", 4, TERM));
    world.run(Span::secs(2));
    assert_eq!(world.managers_of(1).orchestrator.intent(&id(1)).unwrap().phase, Phase::Failed);
    assert!(is_unused(&world));
}

#[test]
fn lost_grant_is_released_when_the_buyer_gives_up() {
    for replicas in [1, 2] {
        let mut world = world(4, &slow());
        world.outputs.borrow_mut().lose_grants = true;
        world.submit(1, id(1), impatient("web", replicas, TERM));
        world.run(Span::secs(1));
        assert!(!is_unused(&world));
        world.run(Span::secs(9));
        assert!(is_unused(&world));
    }
}

#[test]
fn lost_release_is_retried() {
    // The first KEEPALIVE would reveal a dead contract, but nothing reveals a dead hold.
    let mut world = world(5, &slow());
    let key = Key([5; 16]);
    reserve(&mut world, 1, key, Mode::Hold, Span::secs(5));
    assert!(!is_unused(&world));
    world.cut(0, 1, Span::millis(300));
    world.command(1, Command::Release(key.0));
    world.run(Span::secs(5));
    assert!(is_unused(&world));
}

#[test]
fn pending_release_is_sent_after_a_restart() {
    let mut world = world(6, &slow());
    let key = Key([6; 16]);
    reserve(&mut world, 1, key, Mode::Hold, Span::secs(5));
    world.cut(0, 1, Span::secs(30));
    world.command(1, Command::Release(key.0));
    world.run(Span::secs(1));
    world.crash(1, CrashKind::Seen);
    world.run(Span::secs(40));
    assert!(is_unused(&world));
}

#[test]
fn unused_contract_after_a_restart_ends_as_lost() {
    let (mut world, contract) = running(7, &fast());
    world.cut(0, 1, Span::secs(20));
    world.run(Span::secs(1));
    world.crash(0, CrashKind::Seen);
    world.run(Span::secs(15));
    assert_eq!(ended(&world, 0, contract), Some(EndReason::Lost));
}

#[test]
fn unused_contract_expires_at_both_parties() {
    let mut config = slow();
    config.contract.answer_within = Span::secs(1);
    let mut world = world(8, &config);
    reserve(&mut world, 1, Key([8; 16]), Mode::Direct, Span::secs(3));
    let contract = world.managers_of(1).contract.contracts().next().unwrap().id;
    world.cut(0, 1, Span::secs(100));
    world.run(Span::secs(5));
    for node in [0, 1] {
        assert_eq!(ended(&world, node, contract), Some(EndReason::NotActivated), "node {node}");
    }
    assert!(is_unused(&world));
}

#[test]
fn removed_member_leaves_nothing() {
    let mut config = slow();
    config.contract.answer_within = Span::secs(1);
    let (mut world, contract) = running(9, &config);
    reserve(&mut world, 1, Key([9; 16]), Mode::Hold, Span::secs(5));
    assert_eq!(world.managers_of(0).rear.living().count(), 2);
    let node = world.id(1);
    world.command(0, Command::Remove(node));
    world.run(Span::secs(4));
    assert_eq!(ended(&world, 0, contract), Some(EndReason::Removed));
    assert!(is_unused(&world));
    // The removed node's contract does not return after a restart of the issuer either.
    world.crash(0, CrashKind::Seen);
    world.run(Span::secs(10));
    assert!(!world.managers_of(0).federation.own_domain().is_live(world.now(), &node));
    assert!(is_unused(&world));
}

#[test]
fn clock_jump_keeps_contracts() {
    for node in [0, 1] {
        for (by, is_backwards) in [(45, false), (45, true)] {
            let (mut world, before) = running(10, &fast());
            world.jump(node, Span::secs(by), is_backwards);
            world.run(Span::secs(20));
            assert_eq!(contract(&world), Some(before), "node {node} by {by} s, back: {is_backwards}");
            assert_eq!((ended(&world, 0, before), ended(&world, 1, before)), (None, None));
        }
    }
}

#[test]
fn full_disk_refuses_promises_until_there_is_room() {
    for full_node in [0, 1] {
        let mut world = world(11, &fast());
        world.fill_disk(full_node, true);
        world.submit(1, id(1), impatient("web", 1, TERM));
        world.run(Span::secs(3));
        let view = world.managers_of(1).orchestrator.intent(&id(1)).unwrap();
        assert_eq!(view.phase, Phase::Failed, "{:?}", view.reason);
        assert!(is_unused(&world));
        world.fill_disk(full_node, false);
        world.submit(1, id(2), intent("web-2", 1, TERM));
        world.run(Span::secs(3));
        assert_eq!(world.managers_of(1).orchestrator.intent(&id(2)).unwrap().phase, Phase::Running);
        world.check_quiet();
    }
}

#[test]
fn lost_undeploy_is_retried() {
    let (mut world, contract) = running(12, &slow());
    world.cut(0, 1, Span::millis(300));
    world.command(1, Command::Delete(id(1)));
    world.run(Span::secs(8));
    assert_eq!(ended(&world, 0, contract), Some(EndReason::Released));
    assert!(is_unused(&world));
    assert_eq!(world.managers_of(1).orchestrator.intent(&id(1)).unwrap().phase, Phase::Deleted);
}

/// Runs the world for a while, and once more if a node crashed.
fn run_up(world: &mut World) {
    let crashes = world.crashes;
    world.run(Span::secs(12));
    if world.crashes > crashes {
        world.run(Span::secs(12));
    }
}

/// Crashes each of the two nodes after each of its batches. Leases never expire here, yet the intent must run soon, and
/// nothing may be left after its deletion.
#[test]
fn crash_at_any_moment_is_corrected_by_messages_alone() {
    // A hold whose buyer crashed expires, by design.
    let mut config = slow();
    config.contract.purchase_within = Span::secs(3);
    let mut tried = 0;
    for node in [0, 1] {
        for after in moments(1) {
            let mut world = world(13, &config);
            world.crash_after = Some((node, after));
            world.submit(1, id(1), intent("web", 2, TERM));
            run_up(&mut world);
            let fail = |what: &str| panic!("node {node} crashed after {after} batches: {what}");
            let phase = world.managers_of(1).orchestrator.intent(&id(1)).map(|intent| intent.phase);
            // The submission may be lost, or the intent may have failed because the provider was down.
            let runs = match phase {
                None | Some(Phase::Failed) => 0,
                Some(_) => 2,
            };
            let taken = world.managers_of(0).rear.living().count();
            let instances = world.instances(0).count();
            if (taken, instances) != (runs, runs) {
                fail(&format!("{phase:?}, {taken} allocations, {instances} instances"));
            }
            if phase.is_some() {
                world.command(1, Command::Delete(id(1)));
            }
            run_up(&mut world);
            // The deletion may be lost too.
            if world.managers_of(1).orchestrator.intent(&id(1)).is_some_and(|intent| intent.phase != Phase::Deleted) {
                world.command(1, Command::Delete(id(1)));
                run_up(&mut world);
            }
            if !is_unused(&world) || world.instances(0).next().is_some() {
                fail("capacity or instances are left");
            }
            if world.crash_after.is_some() {
                break;
            }
            tried += 1;
        }
    }
    assert!(tried > 40, "{tried}");
}
