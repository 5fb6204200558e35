//! Tests of the four stories in worlds with several domains, and of the messages between domains.

use agent::{Command, CommandResponse};
use discovery::messages::Why;
use kernel::{ContractId, Span};
use orchestrator::{IntentView, Phase, check_story};
use rear_proto::Response;
use simulations::plan::NodeNo;

use crate::agents::world::{
    Faults, World,
    domains::{
        Member, alike, catalogue, node, open, story_three,
        story_three::{C, P, SC, SP},
        supernode,
    },
    make::{fast, id, impatient, intent, offer, one, resources},
    message_filter::change_responses,
};

const TERM: Span = Span::secs(300);

fn small_offer() -> rear::offer::Offer {
    offer(resources("1500m", "192Mi"))
}

/// Creates a domain with these nodes.
fn domain(seed: u64, nodes: Vec<Member>) -> World {
    let mut world = World::of_domains_in_order(seed, alike(&fast(), [nodes]));
    world.settle_in();
    world
}

/// Runs an intent at a node, and returns its view.
fn run(world: &mut World, at: NodeNo, number: u64) -> IntentView {
    world.submit(at, id(number), intent(&format!("web-{number}"), 1, TERM));
    world.run(Span::secs(3));
    let view = view(world, at, number);
    if view.phase != Phase::Running {
        world.fail(format!("the intent must run: {view:#?}"));
    }
    view
}

fn view(world: &World, at: NodeNo, number: u64) -> IntentView {
    world.managers_of(at).orchestrator.intent(&id(number)).unwrap()
}

fn contract(view: &IntentView) -> ContractId {
    view.workloads[0].contract.unwrap()
}

#[track_caller]
fn check_steps(world: &World, story: u8, view: &IntentView) {
    assert_eq!(view.story, story, "{:#?}", view.steps);
    if let Err(reason) = check_story(story, &view.steps) {
        let lines: Vec<_> =
            view.steps.iter().map(|step| format!("{} {:?} {}", step.step, step.action, step.node)).collect();
        world.fail(format!("story {story}: {reason}\n{}", lines.join("\n")));
    }
}

#[test]
fn supernode_sells_its_own_capacity_by_story_2() {
    let mut world = domain(1, vec![supernode().offering(small_offer()), node()]);
    let view = run(&mut world, 1, 1);
    check_steps(&world, 2, &view);
    assert_eq!(world.provider_of(1, contract(&view)).unwrap().0, 0);
    world.check_quiet();
}

#[test]
fn supernode_refers_borrowers_to_reachable_nodes() {
    let mut world = domain(2, vec![supernode(), node(), node().offering(small_offer())]);
    let view = run(&mut world, 1, 1);
    check_steps(&world, 2, &view);
    let before = contract(&view);
    assert_eq!(world.provider_of(1, before).unwrap().0, 2);
    assert!(world.junctions(0) == 0);
    // Nor does a crash of the supernode change anything.
    world.kill(0);
    world.run(Span::secs(30));
    let view = self::view(&world, 1, 1);
    assert_eq!((view.phase, contract(&view)), (Phase::Running, before));
    world.revive(0);
    world.run(Span::secs(5));
    world.check_quiet();
}

#[test]
fn a_supernode_relays_to_a_node_that_can_only_dial_out() {
    let mut world = domain(3, vec![supernode(), node(), node().offering(small_offer()).dialling_only()]);
    let view = run(&mut world, 1, 1);
    check_steps(&world, 2, &view);
    assert_eq!(world.provider_of(1, contract(&view)).unwrap().0, 2);
    assert_eq!(world.junctions(0), 2);
    world.run(Span::secs(30));
    let later = self::view(&world, 1, 1);
    assert_eq!((later.phase, contract(&later)), (Phase::Running, contract(&view)));
    world.check_quiet();
}

#[test]
fn story_3_hides_the_provider() {
    let mut world = story_three::in_order(4, small_offer());
    let view = run(&mut world, C, 1);
    check_steps(&world, 3, &view);
    let numbers: std::collections::BTreeSet<u8> = view.steps.iter().map(|step| step.step).collect();
    assert_eq!(numbers, (1..=41).collect());
    assert_eq!(world.provider_of(C, contract(&view)).unwrap().0, P);
    assert_eq!((world.junctions(SC), world.junctions(SP)), (2, 2));
    let logs = Command::Logs { intent: id(1), workload: None, from: 0, wait: Span::ZERO };
    let ticket = world.command(C, logs);
    world.run(Span::secs(30));
    assert!(matches!(world.response(C, ticket), Some(Ok(CommandResponse::Logs(..)))));
    assert_eq!(self::view(&world, C, 1).phase, Phase::Running);
    for node in [C, SC, P, SP] {
        world.check_keeps_no_secrets(node);
    }
    world.check_exposed();
    world.check_quiet();
    for node in [C, SC, P, SP] {
        world.check_keeps_no_secrets(node);
    }
}

#[test]
fn used_contract_between_domains_is_renewed() {
    let mut world = story_three::world(5, Faults::default(), small_offer());
    world.submit(C, id(1), intent("web", 1, Span::secs(8)));
    world.run(Span::secs(3));
    let before = contract(&view(&world, C, 1));
    world.run(Span::secs(60));
    let after = view(&world, C, 1);
    assert_eq!((after.phase, contract(&after)), (Phase::Running, before));
    for node in [C, SC, SP, P] {
        let managers = world.managers_of(node);
        let live = managers.contract.contracts().filter(|contract| contract.state.is_live());
        assert!(live.into_iter().all(|contract| contract.renewals > 4), "node {node}");
    }
    world.check_quiet();
}

/// Creates two partner domains that know each other's offers through a catalogue of a third.
fn with_catalogue(seed: u64) -> World {
    let plans = [vec![supernode(), node()], vec![supernode(), node().offering(small_offer())], vec![catalogue()]];
    let mut world = World::of_domains_in_order(seed, alike(&open(), plans));
    world.watch_borders();
    world
}

const K: NodeNo = 4;

#[test]
fn story_4_does_not_depend_on_the_catalogue_afterwards() {
    let mut world = with_catalogue(6);
    world.partner(SC, SP);
    world.settle_in();
    // The partner's own responses to LIST are dropped, so only the catalogue responds.
    world.outputs.borrow_mut().message_filter = change_responses(SP, |_, _, response| match response {
        Response::Flavours(_) => None,
        other => Some(other),
    });
    let view = run(&mut world, C, 1);
    check_steps(&world, 4, &view);
    let before = contract(&view);
    assert_eq!(world.provider_of(C, before).unwrap().0, P);
    assert!(world.junctions(K) == 0);
    world.kill(K);
    world.run(Span::secs(60));
    let at = |world: &World| world.managers_of(C).orchestrator.intent(&id(1)).unwrap();
    assert_eq!((at(&world).phase, contract(&at(&world))), (Phase::Running, before));
    world.revive(K);
    world.run(Span::secs(5));
    world.check_exposed();
    world.check_quiet();
}

/// Returns the numbers of candidates that an operator finds at a node, and of offers that were not believed.
fn discover(world: &mut World, at: NodeNo) -> (usize, usize) {
    let selector = rear_proto::Selector::default();
    let ticket = world.command(at, Command::Discover { selector, k: 8, explain: true });
    world.run(Span::secs(3));
    let Some(Ok(CommandResponse::Discovered(found))) = world.response(at, ticket) else {
        world.fail("the command must get a response")
    };
    let rejected = found.ruled_out.iter().filter(|(_, reason)| matches!(reason, Why::Rejected(_))).count();
    (found.candidates.len(), rejected)
}

#[test]
fn catalogue_hides_offers_of_non_partners() {
    let mut world = with_catalogue(7);
    world.settle_in();
    for at in [SC, C] {
        assert_eq!(discover(&mut world, at), (0, 0), "node {at}");
    }
    world.submit(C, id(1), impatient("web", 1, TERM));
    world.run(Span::secs(20));
    assert_eq!(view(&world, C, 1).phase, Phase::Failed);
    world.check_clean();
    world.check_exposed();
}

#[test]
fn offers_of_former_partners_are_ruled_out() {
    let mut world = with_catalogue(11);
    world.partner(SC, SP);
    world.settle_in();
    assert_eq!(discover(&mut world, SC), (1, 0));
    // One side ends the partnership; the other one still publishes offers for it.
    world.command(SC, Command::PartnerRemove { name: world.domain_name(SP), force: false });
    world.run(Span::secs(2));
    let (candidates, rejected) = discover(&mut world, SC);
    assert_eq!(candidates, 0);
    assert!(rejected > 0);
    world.submit(C, id(1), impatient("web", 1, TERM));
    world.run(Span::secs(20));
    assert_eq!(view(&world, C, 1).phase, Phase::Failed);
    world.check_clean();
}

#[test]
fn unexposed_offers_are_hidden_from_partners() {
    let nodes = [vec![supernode(), node()], vec![supernode(), node().offering(small_offer())]];
    let mut world = World::of_domains(8, Faults::default(), alike(&fast(), nodes));
    world.watch_borders();
    world.partner(SC, SP);
    world.settle_in();
    world.submit(C, id(1), impatient("web", 1, TERM));
    world.run(Span::secs(20));
    assert_eq!(view(&world, C, 1).phase, Phase::Failed);
    world.check_exposed();
    world.check_clean();
}

#[test]
fn suspended_partner_keeps_its_contracts_but_gets_no_more() {
    let mut world = story_three::world(9, Faults::default(), small_offer());
    let before = contract(&run(&mut world, C, 1));
    world.command(SP, Command::PartnerSwitch { name: world.domain_name(SC), on: false });
    world.run(Span::secs(1));
    let after = view(&world, C, 1);
    assert_eq!((after.phase, contract(&after)), (Phase::Running, before));
    world.submit(C, id(2), impatient("more", 1, TERM));
    world.run(Span::secs(20));
    assert_eq!(view(&world, C, 2).phase, Phase::Failed);
    world.command(SP, Command::PartnerSwitch { name: world.domain_name(SC), on: true });
    world.run(Span::secs(5));
    run(&mut world, C, 3);
    world.check_quiet();
}

#[test]
fn removing_a_partner_ends_all_contracts() {
    let mut world = story_three::world(10, Faults::default(), small_offer());
    run(&mut world, C, 1);
    world.command(SP, Command::PartnerRemove { name: world.domain_name(SC), force: false });
    world.run(Span::secs(40));
    world.check_clean();
    let need = one();
    assert!(world.managers_of(P).rear.books().all(|book| book.available == book.base), "{need}");
}
