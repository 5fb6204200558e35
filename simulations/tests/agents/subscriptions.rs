//! Tests of subscriptions by polling, which partners don't know of: new, changed and vanished offers must be noticed
//! within an interval.

use crate::agents::world::{
    CrashKind, Faults, World,
    domains::story_three::{self, P, SC, SP},
    make::{offer, resources},
};
use agent::{Command, CommandResponse};
use discovery::{
    messages::PullCommand,
    pulls::{Changes, Detail, Failure, Interval, Pull, PullId},
};
use kernel::Span;
use rear_proto::Refusal;

/// Creates a provider with one flavour; the other domain's supernode subscribes to its partner's offers.
fn subscribed(seed: u64, interval: Interval) -> World {
    let mut world = story_three::world(seed, Faults::default(), offer(resources("1500m", "192Mi")));
    let pull = Pull {
        partner: world.domain_key(SP),
        selector: "cpu>=100m".parse().unwrap(),
        interval,
        detail: Detail::Offers,
        flavour: None,
    };
    assert_eq!(follow(&mut world, PullCommand::Put(pull)), Ok(PullId(1)));
    world
}

fn follow(world: &mut World, what: PullCommand) -> Result<PullId, Refusal> {
    let ticket = world.command(SC, Command::Follow(what));
    world.run(Span::secs(3));
    match world.response(SC, ticket) {
        Some(Ok(CommandResponse::Followed(id))) => Ok(id),
        Some(Err(refusal)) => Err(refusal),
        other => world.fail(format!("the command must get a response: {other:?}")),
    }
}

/// Returns the result of the last poll: the numbers of new, changed and vanished offers.
fn last(world: &World) -> Result<(usize, usize, usize), Failure> {
    let known = world.managers_of(SC).discovery.pulls().get(PullId(1)).unwrap().clone();
    known
        .last
        .expect("the subscription must have polled")
        .map(|Changes { new, changed, vanished }| (new.len(), changed.len(), vanished.len()))
}

fn candidates(world: &World) -> usize {
    world.managers_of(SC).discovery.candidates(world.now()).count()
}

#[test]
fn vanished_offer_is_noticed_within_an_interval() {
    let mut world = subscribed(1, Interval::Every(Span::secs(5)));
    assert_eq!((last(&world), candidates(&world)), (Ok((1, 0, 0)), 1));
    let flavour = world.managers_of(P).rear.flavours().next().unwrap().id;
    world.command(P, Command::Withdraw(flavour));
    // The provider's own domain needs a second to learn of the change.
    world.run(Span::secs(6));
    assert_eq!((last(&world), candidates(&world)), (Ok((0, 0, 1)), 0));
    world.command(P, Command::Offer(Box::new(offer(resources("2", "256Mi")))));
    world.run(Span::secs(7));
    assert_eq!(candidates(&world), 1);
}

#[test]
fn manual_subscription_polls_on_command() {
    let mut world = subscribed(2, Interval::Manual);
    world.run(Span::secs(60));
    assert!(world.managers_of(SC).discovery.pulls().get(PullId(1)).unwrap().last.is_none());
    assert_eq!(follow(&mut world, PullCommand::Run(PullId(1))), Ok(PullId(1)));
    assert_eq!(last(&world), Ok((1, 0, 0)));
    assert!(follow(&mut world, PullCommand::Run(PullId(2))).is_err());
    // The subscription survives a restart of its node, until it is removed.
    world.crash(SC, CrashKind::Seen);
    world.run(Span::secs(10));
    assert_eq!(follow(&mut world, PullCommand::Run(PullId(1))), Ok(PullId(1)));
    assert_eq!(follow(&mut world, PullCommand::Remove(PullId(1))), Ok(PullId(1)));
    world.crash(SC, CrashKind::Seen);
    world.run(Span::secs(10));
    assert_eq!(world.managers_of(SC).discovery.pulls().iter().count(), 0);
}

#[test]
fn failed_poll_names_the_subscription() {
    let mut world = subscribed(3, Interval::Manual);
    world.kill(SP);
    world.run(Span::secs(2));
    let refusal = follow(&mut world, PullCommand::Run(PullId(1))).unwrap_err();
    let text = refusal.text();
    assert!(text.starts_with("cannot update the subscription to 'cpu>=100m' of domain-1: "), "{text}");
    world.revive(SP);
    world.run(Span::secs(10));
    assert_eq!(follow(&mut world, PullCommand::Run(PullId(1))), Ok(PullId(1)));
}

#[test]
fn a_subscription_ends_with_the_partnership() {
    let mut world = subscribed(5, Interval::Every(Span::secs(5)));
    let partner = world.domain_name(SP);
    world.command(SC, Command::PartnerRemove { name: partner, force: true });
    world.run(Span::secs(2));
    assert_eq!(world.managers_of(SC).discovery.pulls().iter().count(), 0);
    world.crash(SC, CrashKind::Seen);
    world.run(Span::secs(10));
    assert_eq!(world.managers_of(SC).discovery.pulls().iter().count(), 0);
}
