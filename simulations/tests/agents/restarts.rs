//! Story 3 with a restart of one of its four parties at any moment, from submission until well after the start: the
//! workload must run without waiting for a lease to expire.

use agent::Config;
use kernel::Span;
use orchestrator::Phase;
use simulations::plan::NodeNo;

use crate::agents::world::{
    Faults, World,
    domains::{
        open, story_three,
        story_three::{C, P, SC, SP},
    },
    make::{id, intent, offer, resources},
    seeds::moments,
};

/// Longer than any of these runs.
const TERM: Span = Span::secs(3000);
/// The time until the party restarts.
const AWAY: Span = Span::millis(500);
/// The time within which the workload must run after the restart.
const SOON: Span = Span::secs(2);
/// The same limit for restarts of relays: a lost request must time out first, since nobody reports the loss.
const GIVEN_UP: Span = Span::secs(7);

/// The default timers: a lease of a minute, and a check of peerings every twenty seconds.
fn usual() -> Config {
    Config { discovery: open().discovery, ..Config::default() }
}

/// Returns the intent's phase at the borrower.
fn phase(world: &World) -> Option<Phase> {
    world.managers_of(C).orchestrator.intent(&id(1)).map(|intent| intent.phase)
}

/// Returns whether the intent runs at the borrower and its instance at the provider.
fn runs(world: &World) -> bool {
    phase(world) == Some(Phase::Running) && world.instances(P).count() == 1
}

/// Stops a party after each of its batches in turn, and checks the time until the workload runs.
fn restart_at_each_step(victim: NodeNo, limit: Span) {
    let mut failed = 0;
    for after in moments(1) {
        let mut world = story_three::with(31, Faults::default(), &usual(), offer(resources("1500m", "192Mi")));
        world.kill_after = Some((victim, after));
        world.submit(C, id(1), intent("web", 1, TERM));
        let until = world.now() + Span::secs(4);
        while world.managers(victim).is_some() && world.now() < until {
            world.run(Span::millis(1));
        }
        if world.managers(victim).is_some() {
            assert!(after > 7, "too few moments or too many failures: {after} moments, {failed} failures");
            assert!(failed <= 2, "too few moments or too many failures: {after} moments, {failed} failures");
            return;
        }
        world.run(AWAY);
        world.revive(victim);
        let until = world.now() + limit;
        while !runs(&world) && world.now() < until {
            world.run(Span::millis(100));
        }
        match phase(&world) {
            Some(Phase::Running) if runs(&world) => {}
            // The submission was lost, or all providers with capacity were down at that moment, and the intent says so.
            None | Some(Phase::Failed) => failed += 1,
            other => world.fail(format!("{other:?} after node {victim} restarted after its batch {after}")),
        }
    }
}

#[test]
fn the_borrower_may_restart_at_any_moment() {
    restart_at_each_step(C, SOON);
}

#[test]
fn the_borrowers_supernode_may_restart_at_any_moment() {
    restart_at_each_step(SC, GIVEN_UP);
}

#[test]
fn the_providers_supernode_may_restart_at_any_moment() {
    restart_at_each_step(SP, GIVEN_UP);
}

#[test]
fn the_provider_may_restart_at_any_moment() {
    restart_at_each_step(P, SOON);
}
