//! Pools whose members vanish, are cut off for a while, or return with a new key.

use agent::{Command, CommandResponse, Config};
use federation::{
    PoolView,
    commands::{FederationAction, OperatorCommand},
    governance::ABSENCE_PERIOD,
};
use kernel::{DomainKey, Span};
use rear_proto::Refusal;
use simulations::plan::NodeNo;

use crate::agents::world::{
    Faults, World,
    domains::{alike, supernode},
};

const FOUNDER: NodeNo = 0;
const HOUR: Span = Span::secs(3600);

/// Returns a world with six labs, the first five of which are in a pool. Lab 5 is outside.
fn campus() -> World {
    let labs = alike(&Config::default(), (0..6).map(|_| vec![supernode()]));
    let mut world = World::of_domains(1, Faults::default(), labs);
    world.operate(FOUNDER, OperatorCommand::FoundPool("campus".to_owned())).unwrap();
    for lab in 1..5 {
        let name = world.domain_name(lab);
        join(&mut world, lab, &name);
    }
    assert_eq!(pool(&world, 4).members.len(), 4);
    world
}

fn pool(world: &World, lab: NodeNo) -> PoolView {
    world.managers_of(lab).federation.find_pool("campus").unwrap()
}

fn members(world: &World, lab: NodeNo) -> Vec<String> {
    pool(world, lab).members.into_iter().map(|(name, _)| name).collect()
}

fn call(world: &mut World, lab: NodeNo, command: Command) -> Result<CommandResponse, Refusal> {
    let ticket = world.command(lab, command);
    world.run(Span::secs(30));
    world.response(lab, ticket).unwrap()
}

fn join(world: &mut World, lab: NodeNo, name: &str) {
    let invite = OperatorCommand::InviteToPool { pool: pool(world, FOUNDER).id, name: name.to_owned(), ttl: HOUR };
    let Ok(CommandResponse::PartnerInvited(token)) = call(world, FOUNDER, Command::Operate(invite)) else {
        panic!("expected an invitation");
    };
    let name = world.domain_name(FOUNDER);
    call(world, lab, Command::PartnerAccept { token, name }).unwrap();
}

fn key_of(world: &World, by: NodeNo, lab: NodeNo) -> DomainKey {
    world.managers_of(by).federation.interconnect().named(&world.domain_name(lab)).unwrap()
}

fn declare_absent(world: &mut World, by: NodeNo, labs: &[NodeNo]) {
    for lab in labs {
        let member = key_of(world, by, *lab);
        let action = FederationAction::RemoveAbsent { pool: pool(world, by).id, member, lasts: ABSENCE_PERIOD };
        call(world, by, Command::Govern(action)).unwrap();
    }
}

fn split(world: &mut World, minority: NodeNo, lasts: Span) {
    for other in (0..5).filter(|other| *other != minority) {
        world.cut(minority, other, lasts);
    }
}

#[test]
#[cfg_attr(not(feature = "thorough"), ignore = "heavy: .ci/run simulator")]
fn pool_goes_on_after_most_members_have_vanished() {
    let mut world = campus();
    for lab in [1, 2, 3] {
        world.kill(lab);
    }
    join(&mut world, 5, "domain-5");
    declare_absent(&mut world, 4, &[1, 2, 3]);
    world.run(ABSENCE_PERIOD);
    assert!(!pool(&world, 5).is_member);

    world.run(HOUR.times(3));
    assert_eq!(members(&world, 5), ["domain-0", "domain-4"]);
    assert_eq!(members(&world, FOUNDER), ["domain-4", "domain-5"]);
    world.revive(1);
    world.run(HOUR);
    assert_eq!(world.managers_of(1).federation.pools(), []);
}

#[test]
fn lab_that_is_cut_off_for_an_hour_removes_nobody() {
    let mut world = campus();
    split(&mut world, 4, HOUR);
    declare_absent(&mut world, 4, &[0, 1, 2, 3]);
    world.run(HOUR.plus(Span::secs(600)));

    let id = pool(&world, 4).id;
    for lab in 0..5 {
        assert_eq!(world.managers_of(lab).federation.governance().unwrap().open(&id).count(), 0);
        assert_eq!(members(&world, lab).len(), 4);
    }
}

#[test]
#[cfg_attr(not(feature = "thorough"), ignore = "heavy: .ci/run simulator")]
fn proposer_that_was_off_until_the_deadline_removes_nobody() {
    let mut world = campus();
    split(&mut world, 4, HOUR);
    declare_absent(&mut world, 4, &[0, 1, 2, 3]);
    world.kill(4);
    world.run(ABSENCE_PERIOD.plus(HOUR.times(5)));
    split(&mut world, 4, HOUR);
    world.revive(4);
    world.run(HOUR.times(4));

    let id = pool(&world, 4).id;
    assert_eq!(world.managers_of(4).federation.governance().unwrap().open(&id).count(), 0);
    for lab in 0..5 {
        assert_eq!(members(&world, lab).len(), 4);
    }
}

#[test]
fn replaced_lab_gets_its_name_back_at_every_member() {
    let mut world = campus();
    let old_key = key_of(&world, 2, 1);
    world.kill(1);
    let replace = OperatorCommand::ReplaceInPool { pool: pool(&world, FOUNDER).id, name: "domain-1".to_owned() };
    world.operate(FOUNDER, replace.clone()).unwrap();
    world.operate(FOUNDER, replace).unwrap();
    join(&mut world, 5, "domain-1");

    let old_name = format!("domain-1-{:.4}", old_key.to_string());
    for lab in [FOUNDER, 2, 3, 4] {
        assert_ne!(key_of(&world, lab, 1), old_key);
        assert!(members(&world, lab).contains(&old_name), "{:?}", members(&world, lab));
    }
    let id = pool(&world, FOUNDER).id;
    assert_eq!(world.managers_of(2).federation.governance().unwrap().open(&id).count(), 1);
}
