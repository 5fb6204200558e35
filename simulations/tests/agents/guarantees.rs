//! Tests of guaranteed quotas: capacity guaranteed to one partner is not shown or sold to the other, nor guaranteed
//! twice.

use agent::{Command, CommandResponse};
use federation::commands::{CommandResult, OperatorCommand};
use kernel::{Quantity, Resources, Span};
use orchestrator::Phase;
use rear_proto::{Code, Refusal, operator::Quota};
use simulations::plan::NodeNo;

use crate::agents::world::{
    Faults, World,
    domains::{alike, node, supernode, zone},
    make::{fast, id, intent, offer, resources},
};

/// The supernode and the node of each partner; then the supernode and the two nodes of the domain with the zones.
const ONE: (NodeNo, NodeNo) = (0, 1);
const OTHER: (NodeNo, NodeNo) = (2, 3);
const HOME: NodeNo = 4;
const WIDE: NodeNo = 5;
const SMALL: NodeNo = 6;

fn world() -> World {
    let provider =
        vec![supernode(), node().offering(offer(resources("2", "1Gi"))), node().offering(offer(resources("1", "1Gi")))];
    let nodes = [vec![supernode(), node()], vec![supernode(), node()], provider];
    let mut world = World::of_domains(5, Faults::default(), alike(&fast(), nodes));
    world.partner(ONE.0, HOME);
    world.partner(OTHER.0, HOME);
    world.settle_in();
    world
}

fn create(world: &mut World, name: &str, nodes: &[NodeNo]) {
    let command = OperatorCommand::CreateZone(zone(name, nodes.iter().map(|node| world.id(*node))));
    assert_eq!(world.operate(HOME, command), Ok(CommandResult::Done));
}

fn share(world: &mut World, name: &str, with: (NodeNo, NodeNo), cores: u64) -> Result<CommandResult, Refusal> {
    let guaranteed = Resources { cpu: Quantity::units(cores), ..Resources::default() };
    let quota = Some(Quota { guaranteed, ..Quota::whole() });
    let partner = world.domain_name(with.0);
    world.operate(HOME, OperatorCommand::Share { zone: name.parse().unwrap(), partner, quota })
}

fn register(world: &mut World, name: &str, by: (NodeNo, NodeNo)) {
    let command = OperatorCommand::RegisterZone { zone: name.parse().unwrap(), partner: world.domain_name(HOME) };
    assert_eq!(world.operate(by.0, command), Ok(CommandResult::Done));
}

/// Returns the thousandths of a core that a partner finds in the zones.
fn found(world: &mut World, by: (NodeNo, NodeNo)) -> u64 {
    let ticket = world.command(by.0, Command::Discover { selector: Default::default(), k: 16, explain: false });
    world.run(Span::secs(3));
    let Some(Ok(CommandResponse::Discovered(found))) = world.response(by.0, ticket) else {
        panic!("the command must get a response")
    };
    found.candidates.iter().map(|candidate| candidate.flavour.available.cpu.to_millis()).sum()
}

fn run(world: &mut World, number: u64, by: (NodeNo, NodeNo)) -> Phase {
    world.submit(by.1, id(number), intent(&format!("web-{number}"), 1, Span::secs(300)));
    world.run(Span::secs(15));
    world.managers_of(by.1).orchestrator.intent(&id(number)).unwrap().phase
}

#[test]
fn guaranteed_capacity_is_hidden_from_other_partners() {
    let mut world = world();
    create(&mut world, "wide-zone", &[WIDE]);
    assert_eq!(share(&mut world, "wide-zone", ONE, 1), Ok(CommandResult::Done));
    assert_eq!(share(&mut world, "wide-zone", OTHER, 0), Ok(CommandResult::Done));
    register(&mut world, "wide-zone", ONE);
    register(&mut world, "wide-zone", OTHER);
    assert_eq!((found(&mut world, ONE), found(&mut world, OTHER)), (2000, 1000));
    // Each intent takes half a core: the other partner has one core in total.
    assert_eq!([1, 2].map(|number| run(&mut world, number, OTHER)), [Phase::Running; 2]);
    assert_eq!((found(&mut world, ONE), found(&mut world, OTHER)), (1000, 0));
    assert_ne!(run(&mut world, 3, OTHER), Phase::Running);
    assert_eq!([4, 5].map(|number| run(&mut world, number, ONE)), [Phase::Running; 2]);
}

#[test]
fn capacity_is_guaranteed_once_across_zones() {
    let mut world = world();
    create(&mut world, "wide-zone", &[WIDE]);
    create(&mut world, "both-nodes", &[WIDE, SMALL]);
    assert_eq!(share(&mut world, "wide-zone", ONE, 2), Ok(CommandResult::Done));
    let refusal = share(&mut world, "wide-zone", OTHER, 2).unwrap_err();
    let text = refusal.text();
    assert!(refusal.code() == Code::Closed, "{text}");
    assert!(text.contains("cpu 2 wanted, 0 left"), "{text}");
    assert!(text.contains("cpu 2 to domain-0 in zone wide-zone"), "{text}");
    // The other zone has one more core.
    let refusal = share(&mut world, "both-nodes", OTHER, 2).unwrap_err();
    assert!(refusal.text().contains("cpu 2 wanted, 1 left"), "{refusal:?}");
    assert_eq!(share(&mut world, "both-nodes", OTHER, 1), Ok(CommandResult::Done));
    // A new quota replaces the previous one.
    assert_eq!(share(&mut world, "wide-zone", ONE, 1), Ok(CommandResult::Done));
    assert_eq!(share(&mut world, "both-nodes", OTHER, 2), Ok(CommandResult::Done));
    assert!(share(&mut world, "wide-zone", ONE, 2).is_err());
    // An unshared zone guarantees nothing; sharing it again with its old quota needs enough capacity.
    let partner = world.domain_name(ONE.0);
    let quota = None;
    let unshare = OperatorCommand::Unshare { zone: "wide-zone".parse().unwrap(), partner: partner.clone() };
    assert_eq!(world.operate(HOME, unshare), Ok(CommandResult::Done));
    assert_eq!(share(&mut world, "both-nodes", OTHER, 3), Ok(CommandResult::Done));
    let share = OperatorCommand::Share { zone: "wide-zone".parse().unwrap(), partner, quota };
    assert!(world.operate(HOME, share).unwrap_err().text().contains("cpu 1 wanted, 0 left"));
}

#[test]
fn guarantees_prefer_nodes_without_other_guarantees() {
    let mut world = world();
    create(&mut world, "wide-zone", &[WIDE]);
    create(&mut world, "both-nodes", &[WIDE, SMALL]);
    assert_eq!(share(&mut world, "wide-zone", ONE, 1), Ok(CommandResult::Done));
    assert_eq!(share(&mut world, "both-nodes", OTHER, 2), Ok(CommandResult::Done));
    register(&mut world, "wide-zone", ONE);
    register(&mut world, "both-nodes", OTHER);
    // The other partner gets one core of each node, though its guarantee covers both nodes and the wide one has two
    // cores.
    assert_eq!((found(&mut world, ONE), found(&mut world, OTHER)), (1000, 2000));
    assert_eq!([1, 2, 3, 4].map(|number| run(&mut world, number, OTHER)), [Phase::Running; 4]);
    assert_eq!([5, 6].map(|number| run(&mut world, number, ONE)), [Phase::Running; 2]);
}
